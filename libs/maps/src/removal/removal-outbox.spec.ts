import { deepStrictEqual } from 'node:assert/strict';
import { describe, expect, test } from '@jest/globals';
import { SeededRng, asLogTime, asOffset, partitionOf, randomBelow, randomChance } from '#kernel';
import { encodeOp, type EntryToArchive, type RecordInput } from '#wire';
import { MapView, type MapViewOptions } from '../map/map-view.js';
import { BatchSource, keysOfSlot } from '../testing/batch-source.js';
import { restoreMapView, snapshotOf } from '../testing/snapshot-bytes.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';
import { expiryRecordOf } from '../map/expiry-record.js';
import type { RemovalOutbox } from './removal-outbox.js';
import { comparePlaces, type RemovalPlace } from './removal-place.js';

const put = (key: string, value: string, ttlMs?: number): RecordInput => ({
  key: Buffer.from(key),
  value: Buffer.from(value),
  ttlMs,
});
const command = (key: string, name: string, ...args: string[]): RecordInput => ({
  key: Buffer.from(key),
  op: encodeOp(
    name,
    args.map((arg) => Buffer.from(arg)),
  ),
});

/** Forwards one round to a topic of one partition. `meanwhile` runs between the steps. */
const forward = (view: MapView, outbox: RemovalOutbox, meanwhile = (): void => undefined) => {
  const steps = outbox.collect(1);
  let step = steps.next();
  for (; step.done !== true; step = steps.next()) meanwhile();
  meanwhile();
  const removals = (step.value.byPartition.get(0) ?? []).map((removal) => ({
    ...removal,
    entry: outbox.entryOf(removal),
  }));
  outbox.release(step.value);
  view.removals.dropForwarded();
  return removals;
};
const shown = ({ entry }: { readonly entry: EntryToArchive }): string =>
  `${String(entry.key)}=${String(entry.value)} ${entry.evicted ? 'evicted' : 'expired'} ${entry.expiresAt}`;

const start = (options: MapViewOptions = {}, since = 0) => {
  const source = new BatchSource(1000);
  const view = new MapView({ dataTypes: BUILT_IN_TYPES, ...options });
  const outbox = view.removals.openOutbox(since);
  const apply = (at: number, ...records: RecordInput[]): void => {
    source.logTime = at;
    view.applyBatches(records.length === 0 ? source.timeRecord() : source.records(records));
  };
  const expire = (): number => view.expire({ until: view.logTime, max: Infinity });
  return { view, outbox, apply, expire, next: () => forward(view, outbox) };
};

describe('an outbox', () => {
  test('sorts the many entries of one millisecond in steps, and counts their list as memory', () => {
    const { view, outbox, apply } = start();
    const keys = keysOfSlot(0, 200).concat(Array.from({ length: 20_000 }, (_, i) => Buffer.from(`k${i}`)));
    apply(1000, ...keys.map((key) => put(String(key), '', 10)));
    apply(1010);
    let [steps, heapBytes] = [0, 0];
    const removals = forward(view, outbox, () => {
      [steps, heapBytes] = [steps + 1, view.heapBytes];
      // An entry that moves to the queue meanwhile is found twice.
      if (steps === 1) apply(1010, put(String(keys[0]), 'again'));
    });
    deepStrictEqual(
      removals.map(({ entry }) => String(entry.key)),
      keys.map(String),
    );
    expect([steps > 256 + 15, heapBytes > 20_000 * 50, view.heapBytes]).toEqual([true, true, 0]);
  });

  test('keeps expired entries in memory until they are forwarded, in the order of their writes', () => {
    const { view, apply, expire, next } = start();
    apply(
      1000,
      put('z', '1', 10),
      put('a', '2', 10),
      put('early', '3', 5),
      put('deleted', '4', 10),
      put('late', '5', 99),
    );
    apply(1005, { key: Buffer.from('deleted'), value: null });
    apply(1010, put('z', 'again'));
    expect(expire()).toBe(0);
    expect(next().map(shown)).toEqual(['early=3 expired 1005', 'z=1 expired 1010', 'a=2 expired 1010']);
    expect([expire(), view.archiveQueueBytes, next()]).toEqual([2, 0, []]);
  });

  test('lists evictions without waiting for the next millisecond, also of entries that were written earlier', () => {
    const { apply, next } = start({ maxEntries: 2 });
    apply(1000, put('a', '1'), put('b', '2'), command('a', 'expire', '5000'), put('c', '3'));
    const first = next();
    apply(1000, put('d', '4'));
    const second = next();
    expect([...first, ...second].map(shown)).toEqual(['b=2 evicted 1000', 'a=1 evicted 1000']);
    expect(comparePlaces(first[0], second[0])).toBeLessThan(0);
  });

  test('leaves out what was removed before it began', () => {
    const { apply, next } = start({}, 1010);
    apply(1000, put('a', '1', 9), put('b', '2', 10));
    apply(1020);
    expect(next().map(shown)).toEqual(['b=2 expired 1010']);
  });

  test('passes an entry to the archive only after it is forwarded', () => {
    const { view, apply, next } = start({ archive: true, maxEntries: 2 });
    const toArchive = (): string[] => view.toArchive({ max: 10, bytesMax: 1e6 }).map(({ key }) => String(key));
    apply(1000, put('a', '1'), put('b', '2', 10), put('c', '3'));
    apply(1010);
    expect(toArchive()).toEqual([]);
    expect(next()).toHaveLength(2);
    expect(toArchive()).toEqual(['a', 'b']);
  });

  test('cuts a large backlog into rounds, and divides each by the partitions of the target', () => {
    const { view, outbox, apply, next } = start();
    const count = 24_000;
    apply(1000, ...Array.from({ length: count }, (_, n) => put(`k${n}`, '', 1 + n)));
    apply(1000 + count);
    const steps = outbox.collect(3);
    let step = steps.next();
    while (step.done !== true) step = steps.next();
    const misplaced = [...step.value.byPartition].filter(([partition, removals]) =>
      removals.some((removal) => partitionOf(outbox.entryOf(removal).key, 3) !== partition),
    );
    expect([step.value.byPartition.size, misplaced]).toEqual([3, []]);
    const rounds: number[] = [];
    while (outbox.forwarded.time < view.logTime) rounds.push(next().length);
    expect(rounds.length).toBeGreaterThan(1);
    expect(rounds.reduce((sum, length) => sum + length)).toBe(count);
  });

  test.each([1, 2, 3, 4, 5, 6])(
    'lists the same removals whenever rounds, snapshots and replays happen (seed %i)',
    (seed) => {
      const rng = new SeededRng(seed);
      const options = {
        dataTypes: BUILT_IN_TYPES,
        maxEntries: seed % 2 === 0 ? 8 : null,
        maxIdleMs: seed % 3 === 0 ? 30 : null,
      };
      const source = new BatchSource(1000);
      const batches = Array.from({ length: 400 }, (_, n) => {
        source.logTime += randomBelow(rng, 3);
        const key = (): string => `k${randomBelow(rng, 20)}`;
        const ttl = (): number => 1 + randomBelow(rng, 25);
        const records = [
          put(key(), `${n}`, ttl()),
          put(key(), `${n}`),
          command(key(), 'expire', `${ttl()}`),
          command(key(), 'del'),
        ];
        return source.records([records[0], records[randomBelow(rng, records.length)]]);
      });
      const expected: string[] = [];
      const plain = new MapView(options);
      plain.onChange((change) => change.type === 'expire' && expected.push(`${change.offset} ${change.evicted}`));
      plain.applyBatches(Buffer.concat(batches));
      plain.expire({ until: plain.logTime, max: Infinity });

      const arrived: string[] = [];
      let bookmark: RemovalPlace = { time: 0, rank: 0 };
      let view = new MapView(options);
      let outbox = view.removals.openOutbox(0);
      let applied = 0;
      let snapshot = { bytes: snapshotOf(view), applied };
      const applyNext = (): void => {
        if (applied < batches.length) view.applyBatches(batches[applied++]);
        if (randomChance(rng, 0.3)) view.expire({ until: view.logTime, max: Infinity });
      };
      const send = (): void => {
        for (const removal of forward(view, outbox, applyNext)) {
          if (comparePlaces(removal, bookmark) <= 0) continue;
          arrived.push(`${removal.entry.offset} ${removal.entry.evicted}`);
          bookmark = removal;
        }
      };
      while (applied < batches.length) {
        applyNext();
        if (randomChance(rng, 0.3)) send();
        if (view.archiveQueueBytes === 0 && randomChance(rng, 0.2)) snapshot = { bytes: snapshotOf(view), applied };
        if (!randomChance(rng, 0.02)) continue;
        view = restoreMapView([snapshot.bytes], options);
        outbox = view.removals.openOutbox(0);
        ({ applied } = snapshot);
      }
      send();
      expect(expected.length).toBeGreaterThan(50);
      deepStrictEqual(arrived.toSorted(), expected.toSorted());
    },
  );
});

describe('the record of a removed entry', () => {
  const textsOf = ({ value, headers }: ReturnType<typeof expiryRecordOf>) => ({
    value: String(value),
    ...Object.fromEntries(headers!.map((header) => [header.name, String(header.value)])),
  });
  const entry = (value: Buffer, contentType: string): EntryToArchive => ({
    key: Buffer.from('k'),
    value,
    contentType,
    offset: asOffset(7),
    logTime: asLogTime(1),
    expiresAt: asLogTime(2),
    evicted: false,
  });

  test.each([
    [['hset', 'tea', '2', '__proto__', '1'], '{"__proto__":"1","tea":"2"}'],
    [['rpush', 'b', 'a'], '["b","a"]'],
    [['sadd', 'a'], '["a"]'],
    [['zadd', '1.5', 'a', 'inf', 'b'], '[{"member":"a","score":1.5},{"member":"b","score":"inf"}]'],
  ])('has the collection of %j as JSON', ([name, ...args], value) => {
    const { apply, next } = start();
    apply(1000, command('k', name, ...args), command('k', 'expire', '5'));
    apply(1005);
    expect(textsOf(expiryRecordOf(next()[0].entry, 'carts'))).toMatchObject({
      value,
      'content-type': 'application/json',
    });
  });

  test('keeps bytes that only claim to be a collection', () => {
    const type = 'application/vnd.tideline.hash';
    const record = expiryRecordOf(entry(Buffer.from('no hash'), type), 'carts');
    expect(textsOf(record)).toMatchObject({ value: 'no hash', 'content-type': type });
  });

  test('names the size of a value that is too large, in place of the value', () => {
    const record = expiryRecordOf(entry(Buffer.alloc(9_000_000), 'text/plain'), 'carts');
    expect(textsOf(record)).toMatchObject({ value: '', 'tideline-omitted-bytes': '9000000' });
  });
});
