import { expect, test } from '@jest/globals';
import { LEVEL_OF } from '#kernel';
import { COPY_ENTRY, encodeOp, flaggedOp, resultToJson } from '#wire';
import { SnapshotReader } from '../snapshots/snapshot-reader.js';
import { assertHasValue } from '../state/omitted-value.js';
import { blocksOf } from '../state/view-state.js';
import { BatchSource } from '../testing/batch-source.js';
import { snapshotOf } from '../testing/snapshot-bytes.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';
import { copiedState, hugeLengthOf } from '../types/steps/entry-copies.js';
import { cutCollections } from './huge-collections.js';
import { MapView } from './map-view.js';

const MIB = 2 ** 20;
const KEY = Buffer.from('k');
type Argument = string | number | Buffer;
const bytesOf = (args: readonly Argument[]): Buffer[] =>
  args.map((arg) => (Buffer.isBuffer(arg) ? arg : Buffer.from(String(arg))));
const filled = (n: number): Buffer => Buffer.alloc(MIB - 64, n);

class Collection {
  readonly source = new BatchSource();
  level: number = LEVEL_OF.hugeCollections;
  nearlyFull = 0;
  readonly options = { dataTypes: BUILT_IN_TYPES, onNearlyFull: () => void this.nearlyFull++ };
  view = new MapView(this.options);

  /** Returns the message with which the command was rejected, '' if it was not. */
  write(name: string, args: readonly Argument[]): string {
    const op = flaggedOp(encodeOp(name, bytesOf(args)), this.level);
    this.view.applyBatches(this.source.records([{ key: KEY, op }]));
    const { offset } = this.view;
    return this.view.results({ firstOffset: offset, lastOffset: offset })[0].message;
  }

  read(name: string, ...args: readonly Argument[]) {
    return this.view.readCommands([{ key: KEY, name, args: bytesOf(args) }], this.view.logTime)[0];
  }
}

test('a collection grows beyond 16 MiB only at its level, and ends at 64 MiB', () => {
  const list = new Collection();
  list.level = LEVEL_OF.largeValues;
  for (let n = 0; n < 16; n++) expect(list.write('rpush', [filled(n)])).toBe('');
  expect(list.write('rpush', [filled(16)])).toContain('the limit is 16777216');
  list.level = LEVEL_OF.hugeCollections;
  for (let n = 16; n < 64; n++) expect(list.write('rpush', [filled(n)])).toBe('');
  expect(list.write('rpush', [filled(64)])).toContain('the limit is 67108864');
  expect([list.nearlyFull, list.write('lpop', [])]).toEqual([2, '']);
});

test('a collection of very many elements stays within 16 MiB, and is reported before that', () => {
  const list = new Collection();
  const empty = Array<Buffer>(100_000).fill(Buffer.alloc(0));
  for (let n = 0; n < 21; n++) expect(list.write('rpush', empty)).toBe('');
  for (let n = 0; n < 13; n++) expect(list.write('rpush', [filled(n)])).toBe('');
  expect(list.write('rpush', [filled(13)])).toBe('the entry would have 2100014 elements, the limit is 2097152');
  expect(list.nearlyFull).toBe(1);
});

test.each([
  ['list', 'rpush', (n: number) => [filled(n)], ['lrange', 0, -1], ['lrange', 17, 17]],
  ['sorted set', 'zadd', (n: number) => [n, filled(n)], ['zrange', 0, -1], ['zrangebyscore', 0, 99, 'limit', 17, 1]],
  ['stream', 'xadd', (n: number) => [n + 1, 'f', filled(n)], ['xrange', '-', '+'], ['xrange', 18, '+', 'count', 1]],
] as const)(
  'a huge %s is restored in blocks, and read only in parts',
  (_, add, argsOf, [whole, ...all], [part, ...one]) => {
    const huge = new Collection();
    for (let n = 0; n < 18; n++) expect(huge.write(add, argsOf(n))).toBe('');
    const { digest } = huge.view;
    const before = resultToJson(huge.read(part, ...one).value!);
    const reader = new SnapshotReader();
    reader.push(snapshotOf(huge.view));
    const state = reader.finish();
    expect([...cutCollections(state, reader.hugeKeys)].length).toBeGreaterThan(3);
    huge.view = new MapView(huge.options, state);
    expect(huge.view.digest).toBe(digest);

    const entry = huge.view.get(KEY, huge.view.logTime)!;
    expect([entry.value.length, entry.contentType]).toEqual([0, 'application/vnd.tideline.omitted']);
    expect(() => assertHasValue(entry)).toThrow('read it in parts');
    expect(huge.read(whole, ...all).code).toBe('record-too-large');
    expect(JSON.stringify(resultToJson(huge.read(part, ...one).value!)) === JSON.stringify(before)).toBe(true);

    const copies = [huge.read(COPY_ENTRY).value!, huge.read(COPY_ENTRY, 16 * MIB).value!];
    const stored = blocksOf(entry)!.toBuffer();
    expect(copies.map(hugeLengthOf)).toEqual([stored.length, stored.length]);
    expect(Buffer.concat(copies.map((copy) => copiedState(copy)!.value)).equals(stored)).toBe(true);
    expect(huge.write(add, argsOf(18))).toBe('');
  },
);
