import { describe, expect, test } from '@jest/globals';
import { allowLarge, encodeOp, resultToJson } from '#wire';
import { BatchSource } from '../testing/batch-source.js';
import { blocksOf, restoreMapView } from '../testing/snapshot-bytes.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';
import { COLLECTION_BYTES_MAX } from '../types/data-type.js';
import { MapView } from './map-view.js';

const KEY = Buffer.from('k');
const SNAPSHOT_BLOCK_BYTES = 1024 * 1024;

class Collection {
  readonly source = new BatchSource();
  readonly nearlyFull: (readonly [number, number])[] = [];
  readonly options = {
    dataTypes: BUILT_IN_TYPES,
    onNearlyFull: (_key: Buffer, bytes: number, bytesMax: number) => void this.nearlyFull.push([bytes, bytesMax]),
  };
  view = new MapView(this.options);

  /** Returns the code with which the command was rejected, '' if it was not. */
  run(allowsLarge: boolean, name: string, ...args: readonly (string | Buffer)[]): string {
    const op = encodeOp(
      name,
      args.map((arg) => Buffer.from(arg)),
    );
    this.view.applyBatches(this.source.records([{ key: KEY, op: allowsLarge ? allowLarge(op) : op }]));
    const { offset } = this.view;
    return this.view.results({ firstOffset: offset, lastOffset: offset })[0].code;
  }

  get length(): number {
    return this.view.get(KEY, this.view.logTime)!.value.length;
  }
}

const numbered = (count: number, from = 0): string[] => Array.from({ length: count }, (_, n) => `member ${from + n}`);

describe('a collection', () => {
  test('may exceed 1 MiB only if the record of the command allows it', () => {
    const set = new Collection();
    expect(set.run(false, 'sadd', ...numbered(70_000))).toBe('');
    expect(set.run(false, 'sadd', ...numbered(20_000, 70_000))).toBe('record-too-large');
    expect(set.run(true, 'sadd', ...numbered(20_000, 70_000))).toBe('');
    expect(set.length).toBeGreaterThan(1024 * 1024);
    expect(set.run(false, 'srem', 'member 1')).toBe('record-too-large');
    expect(set.run(true, 'srem', 'member 1')).toBe('');
  });

  test('is limited to 16 MiB, and is reported as nearly full before that', () => {
    const list = new Collection();
    const element = Buffer.alloc(1_000_000);
    for (let n = 0; n < 16; n++) expect(list.run(true, 'rpush', element)).toBe('');
    expect(list.run(true, 'rpush', element)).toBe('record-too-large');
    expect(list.nearlyFull).toEqual([[expect.any(Number), COLLECTION_BYTES_MAX]]);
    expect(list.run(true, 'lpop')).toBe('');
  });

  test('of any size is written to a snapshot in bounded blocks, also right after a restore', () => {
    const sorted = new Collection();
    for (let from = 0; from < 60_000; from += 20_000) {
      const pairs = numbered(20_000, from).flatMap((member, n) => [String(n % 1000), member]);
      expect(sorted.run(true, 'zadd', ...pairs)).toBe('');
    }
    const { digest } = sorted.view;
    for (let start = 0; start < 2; start++) {
      const blocks = blocksOf(sorted.view.freeze());
      expect(Math.max(...blocks.map(({ length }) => length))).toBeLessThanOrEqual(SNAPSHOT_BLOCK_BYTES);
      sorted.view = restoreMapView(blocks, sorted.options);
      expect(sorted.view.digest).toBe(digest);
    }
    expect(sorted.run(true, 'zrem', 'member 7')).toBe('');
    expect(sorted.run(false, 'append', 'x')).toBe('wrong-type');
  });

  test.each([
    ['hash', 'hset', 2],
    ['set', 'sadd', 1],
    ['sorted-set', 'zadd', 2],
  ])('of several megabytes is scanned in pages: a %s returns each original item once', (type, name, step) => {
    const collection = new Collection();
    const item = (n: number): Buffer[] => {
      const element = Buffer.alloc(20_000, `${n} `);
      return step === 1 ? [element] : type === 'hash' ? [element, Buffer.from('v')] : [Buffer.from(String(n)), element];
    };
    for (let n = 0; n < 300; n++) expect(collection.run(true, name, ...item(n))).toBe('');
    const found: number[] = [];
    let cursor = 0;
    do {
      const scanCommand = { key: KEY, name: 'scan-items', args: [Buffer.from(type), Buffer.from(String(cursor))] };
      const [{ value }] = collection.view.readCommands([scanCommand], collection.view.logTime);
      const [next, items] = JSON.parse(resultToJson(value!)) as [number, [string][]];
      found.push(...items.map(([element]) => parseInt(element, 10)));
      cursor = next;
      // Other items are added during the scan.
      expect(collection.run(true, name, ...item(1000 + cursor))).toBe('');
    } while (cursor !== 0);
    const originalItems = found.filter((n) => n < 300).toSorted((a, b) => a - b);
    expect(originalItems).toEqual(Array.from({ length: 300 }, (_, n) => n));
  });

  test('is the only value that may be that large: a string is limited to 1 MiB', () => {
    const text = new Collection();
    expect(text.run(true, 'append', Buffer.alloc(1_000_000))).toBe('');
    expect(text.run(true, 'append', Buffer.alloc(1_000_000))).toBe('record-too-large');
  });
});
