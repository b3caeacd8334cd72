import { describe, expect, test } from '@jest/globals';
import { encodeOp, type RecordInput } from '#wire';
import type { ViewChange } from '../map/change-listeners.js';
import { MapView, type MapViewOptions } from '../map/map-view.js';
import { restoreMapView } from '../testing/snapshot-bytes.js';
import { BatchSource } from '../testing/batch-source.js';
import { TypedEntry } from '../testing/typed-entry.js';
import { BUILT_IN_TYPES } from './built-in-types.js';

const DAY_MS = 86_400_000;

describe('touch, expire and persist', () => {
  test('return 1 if they had an effect and 0 otherwise, as in Redis', () => {
    const e = new TypedEntry(BUILT_IN_TYPES);
    expect([e.run('touch'), e.run('expire', 1000), e.run('persist')]).toEqual([0, 0, 0]);
    e.put('v');
    expect([e.run('touch'), e.run('persist'), e.run('expire', 1000), e.run('persist'), e.run('persist')]).toEqual([
      1, 0, 1, 1, 0,
    ]);
  });

  test('leave value, type, content type and ETag as they are, and work on entries of every type', () => {
    const e = new TypedEntry(BUILT_IN_TYPES);
    e.put('{"a":1}', 'application/json');
    const before = e.entry!;
    e.source.logTime += 50;
    expect(e.apply('expire', [1000])).toMatchObject({ value: { value: 1 }, entryOffset: before.offset });
    expect(e.entry).toEqual({ ...before, logTime: before.logTime + 50, expiresAt: before.logTime + 1050 });
    expect(e.run('json.get', '/a')).toBe(1);
    for (const [name, ...args] of [
      ['hset', 'f', 'v'],
      ['zadd', 1, 'm'],
      ['lpush', 'x'],
      ['sadd', 'y'],
    ] as const) {
      const own = new TypedEntry(BUILT_IN_TYPES);
      own.run(name, ...args);
      const { offset, value } = own.entry!;
      expect([own.run('expire', 50), own.run('touch'), own.run('persist')]).toEqual([1, 1, 1]);
      expect(own.entry).toMatchObject({ offset, value, expiresAt: null });
      expect(own.run('incr')).toBe('wrong-type');
    }
  });

  test('expire sets a TTL from the command on, under a condition if one is given, and 0 ends the entry', () => {
    const e = new TypedEntry(BUILT_IN_TYPES);
    e.put('v');
    const ttl = (): number | null => (e.entry?.expiresAt == null ? null : e.entry.expiresAt - e.source.logTime);
    const steps: [string, number, number | null][] = [
      ['xx', 0, null],
      ['gt', 0, null],
      ['nx', 1, 100],
      ['NX', 0, 100],
    ];
    for (const [condition, result, expected] of steps) {
      expect([condition, e.run('expire', 100, condition), ttl()]).toEqual([condition, result, expected]);
    }
    expect([e.run('expire', 50, 'gt'), e.run('expire', 200, 'gt'), ttl()]).toEqual([0, 1, 200]);
    expect([e.run('expire', 300, 'lt'), e.run('expire', 20, 'lt'), ttl()]).toEqual([0, 1, 20]);
    expect([e.run('expire', 0), e.entry, e.run('touch')]).toEqual([1, null, 0]);
  });

  test('are refused before the append if their arguments are invalid', () => {
    const e = new TypedEntry(BUILT_IN_TYPES);
    for (const [code, ...args] of [
      ['bad-request'],
      ['not-an-integer', '1.5'],
      ['not-an-integer', 101 * 365 * DAY_MS],
      ['syntax', 5, 'maybe'],
      ['syntax', 5, 'nx', 'xx'],
    ])
      expect([args, e.problem('expire', ...args)]).toEqual([args, code]);
    expect([e.problem('touch', 1), e.problem('persist', 1), e.problem('expire', 5, 'NX')]).toEqual([
      'bad-request',
      'bad-request',
      null,
    ]);
  });

  test('touch takes over the TTL of its record, if it has one', () => {
    const e = new TypedEntry(BUILT_IN_TYPES);
    e.apply('set', ['v'], 1000);
    e.source.logTime += 10;
    e.run('touch');
    expect(e.entry?.expiresAt).toBe(e.source.logTime + 990);
    e.apply('touch', [], 5000);
    expect(e.entry?.expiresAt).toBe(e.source.logTime + 5000);
  });
});

const setUp = (options: MapViewOptions) => {
  const source = new BatchSource(1000);
  const view = new MapView({ dataTypes: BUILT_IN_TYPES, ...options });
  const changes: ViewChange[] = [];
  view.onChange((change) => changes.push(change));
  const applyAt = (logTime: number, ...records: RecordInput[]): void => {
    source.logTime = logTime;
    view.applyBatches(records.length === 0 ? source.timeRecord() : source.records(records));
  };
  const liveKeys = (): string =>
    view
      .scan({ prefix: Buffer.alloc(0), after: null, limit: 99, bytesMax: 1e9, values: false, time: view.logTime })
      .entries.map(({ key }) => String(key))
      .join('');
  return { source, view, changes, applyAt, liveKeys };
};
const put = (key: string, value = 'v', ttlMs?: number): RecordInput => ({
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

describe('a view with an idle timeout', () => {
  test('keeps entries that are written or touched, but not those that are only read', () => {
    const { view, applyAt, liveKeys } = setUp({ maxIdleMs: 100 });
    applyAt(1000, put('a'), put('b'), put('c'), put('d', 'v', 30));
    applyAt(1080, command('a', 'touch'), put('b', 'new'), command('d', 'touch'));
    expect(view.get(Buffer.from('c'), view.logTime)?.expiresAt).toBe(1100);
    expect(view.get(Buffer.from('a'), view.logTime)?.expiresAt).toBe(1180);
    applyAt(1100);
    expect(liveKeys()).toBe('ab');
    applyAt(1180);
    expect(liveKeys()).toBe('');
    expect(view.expire({ until: view.logTime, max: 10 })).toBe(4);
  });

  test('expires an entry at its TTL despite touches, and an idle entry without a TTL too', () => {
    const { view, applyAt, liveKeys } = setUp({ maxIdleMs: 100 });
    applyAt(1000, put('a', 'v', 150), put('b'));
    applyAt(1090, command('a', 'touch'), command('b', 'expire', '1000'));
    expect(view.get(Buffer.from('a'), view.logTime)?.expiresAt).toBe(1150);
    expect(view.get(Buffer.from('b'), view.logTime)?.expiresAt).toBe(1190);
    applyAt(1149, command('a', 'touch'), command('b', 'persist'));
    applyAt(1150);
    expect(liveKeys()).toBe('b');
    applyAt(1249);
    expect(liveKeys()).toBe('');
  });

  test('keeps its idle deadlines across a snapshot', () => {
    const { view, applyAt, source } = setUp({ maxIdleMs: 100 });
    applyAt(1000, put('a'), put('b', 'v', 500));
    applyAt(1050, command('a', 'touch'));
    const other = restoreMapView(view.freeze(), { maxIdleMs: 100, dataTypes: BUILT_IN_TYPES });
    expect([other.digest, other.nextExpiry()]).toEqual([view.digest, view.nextExpiry()]);
    source.logTime = 1100;
    const batch = source.records([command('b', 'touch'), command('a', 'touch')]);
    for (const each of [view, other]) each.applyBatches(batch);
    expect(other.digest).toBe(view.digest);
    expect(other.get(Buffer.from('b'), other.logTime)).toBeNull();
    expect(other.get(Buffer.from('a'), other.logTime)?.expiresAt).toBe(1200);
  });
});

describe('a view with a default TTL', () => {
  test('applies it to writes without a TTL and entries that commands create, but not to persisted ones', () => {
    const { view, applyAt } = setUp({ defaultTtlMs: 100 });
    const ttl = (key: string): number | null | undefined => view.get(Buffer.from(key), view.logTime)?.expiresAt;
    applyAt(1000, put('a'), put('b', 'v', 30), command('n', 'incr'), command('s', 'set', 'v'), put('p'));
    expect(['a', 'b', 'n', 's'].map(ttl)).toEqual([1100, 1030, 1100, 1100]);
    applyAt(1010, command('n', 'incr'), command('s', 'set', 'w'), command('p', 'persist'), command('p', 'append', '!'));
    expect(['n', 's', 'p'].map(ttl)).toEqual([1100, 1110, null]);
    applyAt(1020, put('p'));
    expect(ttl('p')).toBe(1120);
  });
});

describe('a view with a size limit', () => {
  test('evicts the least recently written or touched entry, and notifies listeners', () => {
    const { view, applyAt, liveKeys, changes } = setUp({ maxEntries: 3 });
    applyAt(1000, put('a'), put('b'), put('c'));
    applyAt(1001, command('a', 'touch'));
    applyAt(1002, put('d'));
    expect(liveKeys()).toBe('acd');
    expect(changes.at(-1)).toEqual({ type: 'expire', key: Buffer.from('b'), offset: 2, evicted: true });
    applyAt(1003, command('c', 'append', '!'), put('e'));
    expect(liveKeys()).toBe('cde');
    expect(view.evictedCount).toBe(2);
  });

  test('counts key, value and a fixed overhead per entry, and keeps the last entry whatever its size', () => {
    const { applyAt, liveKeys } = setUp({ maxBytes: 3 * (48 + 2) });
    applyAt(1000, put('a'), put('b'), put('c'));
    expect(liveKeys()).toBe('abc');
    applyAt(1001, put('b', 'vv'));
    expect(liveKeys()).toBe('bc');
    applyAt(1002, put('c', ''), put('d', 'x'.repeat(1000)));
    expect(liveKeys()).toBe('d');
  });

  test('does not count expired entries towards the limit, whether they are removed or not', () => {
    for (const removed of [true, false]) {
      const { view, applyAt, liveKeys } = setUp({ maxEntries: 3 });
      applyAt(1000, put('a'), put('b', 'v', 10), put('c', 'v', 10));
      applyAt(1020);
      if (removed) view.expire({ until: view.logTime, max: 10 });
      applyAt(1021, put('d'), put('e'));
      expect([liveKeys(), view.evictedCount, view.entries]).toEqual(['ade', 0, 3]);
      applyAt(1022, put('f'));
      expect([liveKeys(), view.evictedCount]).toEqual(['def', 1]);
    }
  });

  test('archives evicted entries, after those that expired earlier', () => {
    const { view, applyAt, liveKeys } = setUp({ maxEntries: 2, archive: true });
    applyAt(1000, put('a'), put('b', 'v', 10));
    applyAt(1020, put('c'), put('d'));
    expect(liveKeys()).toBe('cd');
    const due = view.toArchive({ max: 10, bytesMax: 1e9 });
    expect(due.map(({ key, evicted, expiresAt, offset }) => [String(key), evicted, expiresAt, offset])).toEqual([
      ['b', false, 1010, 2],
      ['a', true, 1020, 1],
    ]);
    expect(view.archiveQueueBytes).toBeGreaterThan(0);
    view.archived(due);
    expect(view.archiveQueueBytes).toBe(0);
  });
});
