import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asLogTime, asOffset, type Compaction } from '#kernel';
import {
  batchFirstOffset,
  batchLastOffset,
  decodeFrom,
  encodeEntryDeletion,
  encodeOp,
  forEachBatch,
  type LogRecord,
  type RecordInput,
} from '#wire';
import { BatchSource } from '../testing/batch-source.js';
import { restoreMapView, snapshotOf } from '../testing/snapshot-bytes.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';
import { READER_HOLD_MS } from './compacted-log.js';
import { MapView } from './map-view.js';

const OPTIONS = { dataTypes: BUILT_IN_TYPES };
const COMPACTED: Compaction = { historyMs: 1000, tombstoneMs: 60_000, keptMs: null, needsKeys: true, isImplied: false };

const text = (value: string): Buffer => Buffer.from(value);
const put = (key: string, value: string | null): RecordInput => ({
  key: text(key),
  value: value === null ? null : text(value),
});
const command = (key: string, name: string, ...args: string[]): RecordInput => ({
  key: text(key),
  op: encodeOp(name, args.map(text)),
});
const pairsOf = (records: readonly LogRecord[]): string[] =>
  records.map(({ key, value }) => `${String(key)}=${String(value)}`);

class Topic {
  readonly source = new BatchSource();
  view: MapView;

  constructor(private readonly compaction: Compaction | null = COMPACTED) {
    this.view = new MapView({ ...OPTIONS, defaultTtlMs: compaction?.keptMs ?? null });
    this.view.compacted.configure(compaction);
  }

  /** Returns the offset of the last record. */
  write(...records: RecordInput[]): number {
    this.view.applyBatches(this.source.records(records));
    return this.view.offset;
  }

  pass(ms: number): void {
    this.source.logTime += ms;
    this.view.applyBatches(this.source.timeRecord());
  }

  restart(): void {
    this.view = restoreMapView([snapshotOf(this.view)], OPTIONS);
    this.view.compacted.configure(this.compaction);
  }

  page(from: number, below: number, bytesMax = 1 << 20): { records: LogRecord[]; nextOffset: number } {
    const range = { from: asOffset(from), below: asOffset(below), notBefore: 0, bytesMax };
    while (!this.view.compacted.prepare(range, 0));
    const { batches, nextOffset } = this.view.compacted.page(range);
    let next = from;
    forEachBatch(batches, (at) => {
      expect(batchFirstOffset(batches, at)).toBe(next);
      next = batchLastOffset(batches, at) + 1;
    });
    expect(next).toBe(nextOffset);
    return { records: [...decodeFrom(batches, 0, {})].flat(), nextOffset };
  }

  read(from = 1, below = this.view.offset + 1): LogRecord[] {
    const { records, nextOffset } = this.page(from, below);
    return nextOffset < below ? [...records, ...this.read(nextOffset, below)] : records;
  }

  effectOf(key: string, offset: number): string | null | undefined {
    const [effect] = this.view.compacted.effects([{ key: text(key), offset: asOffset(offset) }], 1000, 0);
    return effect === null ? undefined : effect.value && String(effect.value);
  }
}

test('a record comes back with its offset, timestamp, type, headers and TTL, also after a touch and a restart', () => {
  const topic = new Topic();
  const headers = [
    { name: 'trace', value: text('7') },
    { name: 'content-type', value: text('text/plain') },
  ];
  const details = { timestamp: 42, type: 'placed', headers };
  topic.write(put('a', 'old'), { ...put('a', 'new'), ...details, ttlMs: 5000 }, { ...put('b', null), ...details });
  topic.write(command('a', 'touch'));
  topic.restart();
  expect(topic.read()).toMatchObject([
    { offset: 2, key: text('a'), value: text('new'), ttlMs: 5000, ...details },
    { offset: 3, key: text('b'), value: null, ...details },
  ]);
});

test('details and tombstones change neither the digest nor what a view without them reads from the snapshot', () => {
  const [compacted, plain] = [new Topic(), new Topic(null)];
  for (const topic of [compacted, plain]) {
    topic.write(put('a', '1'), put('b', '2'), put('a', null), command('n', 'incrby', '2'));
    topic.restart();
  }
  expect(compacted.view.digest).toBe(plain.view.digest);
  expect(plain.view.bytes).toBeLessThan(compacted.view.bytes);
});

test('the result of a command is a plain record, and a collection of any size has an empty value and its type', () => {
  const topic = new Topic();
  topic.write(command('n', 'incrby', '2'), command('n', 'incrby', '3'));
  for (let i = 0; i < 100; i++) topic.write(command('list', 'rpush', 'x'.repeat(1000)));
  topic.restart();
  const shown = topic
    .read()
    .map(({ value, op, headers }) => [
      String(value),
      op,
      Object.fromEntries(headers.map((h) => [h.name, String(h.value)])),
    ]);
  expect(shown).toMatchObject([
    ['5', undefined, { 'tideline-op': 'incrby' }],
    ['', undefined, { 'tideline-op': 'rpush', 'tideline-data-type': 'list' }],
  ]);
});

test('a key has one tombstone, which goes when the key is written or after the history and its own time', () => {
  const topic = new Topic();
  topic.write(put('a', null), put('a', null), put('b', null), put('b', '1'));
  topic.pass(61_000 - 1);
  while (topic.view.compacted.tidy(0));
  expect(pairsOf(topic.read())).toEqual(['a=null', 'b=1']);
  topic.pass(1);
  while (topic.view.compacted.tidy(0));
  expect(pairsOf(topic.read())).toEqual(['b=1']);
});

test('a tombstone stays for as long as it is the last record, also across restarts', () => {
  const topic = new Topic();
  const tidied = (): string[] => {
    topic.restart();
    while (topic.view.compacted.tidy(0));
    return pairsOf(topic.read());
  };
  topic.write(put('a', '1'), put('b', null), ...Array.from({ length: 300 }, () => put('c', null)));
  topic.pass(61_000);
  while (topic.view.compacted.tidy(0));
  expect(tidied()).toEqual(['a=1', 'c=null']);
  topic.write(put('d', '1'));
  expect(tidied()).toEqual(['a=1', 'd=1']);
});

test.each(['1', null])('a last record with the value %s outlives the retention until the log deletes it', (value) => {
  const topic = new Topic({ ...COMPACTED, keptMs: 5000 });
  const { view } = topic;
  const last = topic.write(put('a', '1'), put('b', null), put('c', value));
  topic.pass(5000);
  expect(pairsOf(topic.read())).toContain(`c=${value}`);
  view.expire({ until: view.logTime, max: 10 });
  while (view.compacted.tidy(0));
  expect(pairsOf(topic.read())).toEqual([`c=${value}`]);
  expect(view.compacted.endOfRecordsUntil(view.compacted.expiredUntil(view.logTime))).toBe(last + 1);
  view.applyBatches(topic.source.control(encodeEntryDeletion(last + 1)));
  expect(() => topic.read()).toThrow(`below the log start ${last + 1}`);
  expect(view.compacted.isEmpty).toBe(true);
});

test('the empty key has an entry and a tombstone like any other, also in a snapshot', () => {
  const topic = new Topic();
  topic.write(put('', '1'), put('a', '1'), put('', '2'));
  topic.restart();
  expect(pairsOf(topic.read())).toEqual(['a=1', '=2']);
  topic.write(put('', null));
  topic.restart();
  expect(pairsOf(topic.read())).toEqual(['a=1', '=null']);
});

test('expired entries are left out, and entries from before the compaction show their log time', () => {
  const topic = new Topic(null);
  topic.write({ ...put('old', '1'), timestamp: 5 }, { ...put('brief', '2'), ttlMs: 10 });
  topic.view.compacted.configure(COMPACTED);
  topic.pass(10);
  expect(topic.read()).toMatchObject([{ key: text('old'), timestamp: topic.source.logTime - 10 }]);
});

test('a view that was not compacted from its first record needs a rebuild, also after a restart', () => {
  const [whole, late] = [new Topic(), new Topic()];
  late.view.compacted.configure(null);
  for (const topic of [whole, late]) {
    topic.write(put('a', '1'));
    topic.restart();
  }
  expect([whole, late].map(({ view }) => view.compacted.isReadable)).toEqual([true, false]);
  late.view.compacted.convertAsItIs();
  late.restart();
  expect(late.view.compacted.needsRebuild).toBe(false);
});

test('a reader that stops at an earlier end gets a key that was overwritten meanwhile, but not one that was deleted', () => {
  const topic = new Topic();
  const end = topic.write(put('a', '1'), put('b', '1'), put('c', '1')) + 1;
  topic.page(1, 1);
  topic.write(put('b', '2'), put('c', null));
  expect(pairsOf(topic.read(1, end))).toEqual(['a=1', 'b=1']);
  topic.view.compacted.tidy(READER_HOLD_MS + 1);
  expect(pairsOf(topic.read())).toEqual(['a=1', 'b=2', 'c=null']);
});

test('a reader of effects gets every result of a busy counter, and nothing for a command that changed nothing', () => {
  const topic = new Topic(null);
  const [first, second] = [1, 2].map(() => topic.write(command('n', 'incrby', '1')));
  expect([topic.effectOf('n', first), topic.effectOf('n', second)]).toEqual([undefined, '2']);
  const later = [command('n', 'incrby', '1'), command('n', 'rpush', 'x'), command('n', 'incrby', '1')].map((each) =>
    topic.write(each),
  );
  expect(later.map((offset) => topic.effectOf('n', offset))).toEqual(['3', undefined, '4']);
  expect(topic.effectOf('n', topic.write(command('n', 'del')))).toBeNull();
});

test('the view of a topic with the retention state keeps tombstones only for its readers, and not in snapshots', () => {
  const topic = new Topic({ ...COMPACTED, historyMs: null, tombstoneMs: 0, isImplied: true });
  topic.write(put('a', '1'), put('b', '1'), put('a', null));
  expect(pairsOf(topic.read())).toEqual(['b=1']);
  const deleted = topic.write(put('b', null));
  expect(pairsOf(topic.read(deleted))).toEqual(['b=null']);
  topic.restart();
  expect(topic.read()).toEqual([]);
});

test('a reader ends with the table of the view, whatever is written and restarted between its pages', async () => {
  const key = fc.constantFrom(...'abcdef');
  const step = fc.oneof(
    fc.tuple(key, fc.option(fc.nat(99).map(String), { freq: 3 })).map(([name, value]) => put(name, value)),
    key.map((name) => command(name, 'incrby', '1')),
    key.map((name) => command(name, 'del')),
    fc.constantFrom('read' as const, 'read' as const, 'restart' as const),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
      const topic = new Topic();
      const table = new Map<string, string>();
      let from = 1;
      const readOne = (): void => {
        const { records, nextOffset } = topic.page(from, topic.view.offset + 1, 1);
        for (const { key: name, value } of records)
          if (value === null) table.delete(String(name));
          else table.set(String(name), String(value));
        from = nextOffset;
      };
      for (const each of steps)
        if (each === 'read') readOne();
        else if (each === 'restart') topic.restart();
        else topic.write(each);
      while (from <= topic.view.offset) readOne();
      for (const name of 'abcdef')
        expect(table.get(name)).toBe(topic.view.get(text(name), asLogTime(0))?.value.toString());
    }),
    { seed: 1, numRuns: 60 },
  );
});
