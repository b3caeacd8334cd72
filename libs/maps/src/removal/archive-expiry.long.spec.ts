import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { describe, expect, test } from '@jest/globals';
import { SeededRng, asLogTime, hashKey, randomBelow, randomChance } from '#kernel';
import type { RecordInput } from '#wire';
import type { EntryToArchive } from '#wire';
import { MapView } from '../map/map-view.js';
import type { Entry } from '../state/entries.js';
import { BatchSource } from '../testing/batch-source.js';

const put = (key: string, value: string, ttlMs?: number): RecordInput => ({
  key: Buffer.from(key),
  value: Buffer.from(value),
  ttlMs,
});
const remove = (key: string): RecordInput => ({ key: Buffer.from(key), value: null });
const randomOf = (rng: SeededRng, names: readonly string[]): string => names[randomBelow(rng, names.length)];
/** Returns the next entries to archive. */
const due = (view: MapView, max = 1000, bytesMax = 1e9): readonly EntryToArchive[] => view.toArchive({ max, bytesMax });
const shown = (entries: readonly Entry[]): string[] =>
  entries.map(({ key, value }) => `${String(key)}=${String(value)}`);

const start = (): { source: BatchSource; view: MapView; apply(at: number, ...records: RecordInput[]): void } => {
  const source = new BatchSource(1000);
  const view = new MapView({ archive: true });
  return {
    source,
    view,
    apply: (at, ...records) => {
      source.logTime = at;
      view.applyBatches(records.length === 0 ? source.timeRecord() : source.records(records));
    },
  };
};

// Comparisons that are made thousands of times use `node:assert`: `expect` takes a hundred times as long.

/** Two keys with the same hash. */
const keysOfOneHash = (): readonly [string, string] => {
  const names = new Map<number, string>();
  for (let n = 0; ; n++) {
    const name = `k${n}`;
    const hash = hashKey(Buffer.from(name));
    const twin = names.get(hash);
    if (twin !== undefined) return [twin, name];
    names.set(hash, name);
  }
};

describe('a view with an archive', () => {
  test('lists due entries earliest first, and keeps them hidden in memory until they are archived', () => {
    const { view, apply } = start();
    const gone: string[] = [];
    view.onChange((change) => change.type !== 'put' && gone.push(`${change.type} ${String(change.key)}`));
    apply(1000, put('c', '3', 30), put('a', '1', 10), put('b', '2', 20), put('d', '4'));
    expect(due(view)).toEqual([]);
    apply(1025);
    expect(view.earliestToArchive()).toBe(1010);
    expect(view.get(Buffer.from('a'), view.logTime)).toBeNull();
    expect(shown(due(view))).toEqual(['a=1', 'b=2']);
    expect([view.entries, view.earliestToArchive(), gone]).toEqual([4, 1010, []]);
    expect(view.archived(due(view, 1))).toBe(1);
    expect(shown(due(view))).toEqual(['b=2']);
    expect(view.archived(due(view))).toBe(1);
    expect(gone).toEqual(['expire a', 'expire b']);
    expect([view.entries, due(view), view.earliestToArchive()]).toEqual([2, [], 1030]);
    expect(() => view.expire({ until: view.logTime, max: 1 })).toThrow(/archive/);
  });

  test('lists an entry that was overwritten or deleted after expiry before later ones of its key', () => {
    const { view, apply } = start();
    apply(1000, put('a', '1', 10), put('b', '1', 10), put('alive', '1', 500));
    apply(1010, put('a', '2', 10), remove('b'), put('alive', '2'));
    expect(view.archiveQueueBytes).toBeGreaterThan(0);
    apply(1020);
    expect(shown(due(view))).toEqual(['a=1', 'b=1', 'a=2']);
    expect(view.archived(due(view))).toBe(3);
    expect([due(view), view.archiveQueueBytes]).toEqual([[], 0]);
    expect(String(view.get(Buffer.from('alive'), view.logTime)?.value)).toBe('2');
  });

  test('keeps entries that were rewritten while the archive was being written', () => {
    const { view, apply } = start();
    apply(1000, put('a', '1', 10), put('b', '1', 10));
    apply(1010);
    const archiving = due(view);
    apply(1011, put('a', '2', 10), remove('b'));
    expect(view.archived(archiving)).toBe(0);
    expect(String(view.get(Buffer.from('a'), view.logTime)?.value)).toBe('2');
    apply(1030);
    expect(shown(due(view))).toEqual(['a=1', 'b=1', 'a=2']);
  });

  test('gives pages of bounded size, at least one entry', () => {
    const { view, apply } = start();
    apply(1000, put('a', 'x'.repeat(5000), 1), put('b', 'x', 2), put('c', 'x', 3));
    apply(1010);
    expect(due(view, 1000, 1000).map(({ key }) => String(key))).toEqual(['a']);
    expect(due(view, 2)).toHaveLength(2);
  });

  test('lists two keys of the same hash that expire at the same time', () => {
    const twins = keysOfOneHash();
    const { view, apply } = start();
    apply(1000, ...twins.map((name) => put(name, '1', 10)));
    apply(1010);
    const names = due(view).map(({ key }) => String(key));
    expect(names.toSorted()).toEqual(twins.toSorted());
    expect([view.archived(due(view)), view.entries]).toEqual([2, 0]);
  });

  test('stops collecting entries at its deadline', () => {
    const { view, apply } = start();
    apply(1000, ...Array.from({ length: 500 }, (_, n) => put(`k${n}`, '1', 10)));
    apply(1010);
    let checks = 0;
    expect(view.toArchive({ max: 1000, bytesMax: 1e9, isOverdue: () => ++checks === 300 })).toHaveLength(300);
    expect(due(view)).toHaveLength(500);
  });

  test('archives every expired entry at least once and in order per key, despite a slow, faulty archive', () => {
    const names = [...keysOfOneHash(), ...Array.from({ length: 10 }, (_, n) => `k${n}`)];
    for (let seed = 1; seed <= 20; seed++) {
      const rng = new SeededRng(seed);
      const { view, source, apply } = start();
      const alive = new Map<string, { offset: number; expiresAt: number }>();
      const expired: string[] = [];
      const archived = new Set<string>();
      const newest = new Map<string, number>();
      const overtake = (key: string, at: number): void => {
        const old = alive.get(key);
        if (old && old.expiresAt <= at) expired.push(`${key} ${old.offset}`);
        alive.delete(key);
      };
      const write = (batch: readonly EntryToArchive[]): void => {
        for (const { key, offset } of batch) {
          const name = `${String(key)} ${offset}`;
          // An entry that is new to the archive is later than all archived entries of its key.
          if (!archived.has(name)) ok(offset > (newest.get(String(key)) ?? 0));
          newest.set(String(key), Math.max(offset, newest.get(String(key)) ?? 0));
          archived.add(name);
        }
        view.archived(batch);
      };
      /** Checks that the key's newest expired entry is found in memory or in the archive, and that memory returns no other. */
      const expectNewestFound = (key: string): void => {
        const own = alive.get(key);
        const offsets = expired
          .filter((name) => name.startsWith(`${key} `))
          .map((name) => Number(name.slice(key.length)));
        const last = Math.max(0, ...offsets, own && own.expiresAt <= view.logTime ? own.offset : 0);
        strictEqual(view.awaitingArchive(Buffer.from(key), view.logTime)?.offset ?? newest.get(key) ?? 0, last);
      };
      let inFlight: readonly EntryToArchive[] = [];
      for (let step = 0; step < 400; step++) {
        const at = source.logTime + randomBelow(rng, 5);
        const key = randomOf(rng, names);
        const offset = source.nextOffset;
        const ttl = randomChance(rng, 0.8) ? randomBelow(rng, 20) : undefined;
        overtake(key, at);
        if (randomChance(rng, 0.2)) apply(at, remove(key));
        else {
          apply(at, put(key, 'v', ttl));
          alive.set(key, { offset, expiresAt: ttl === undefined ? Infinity : at + ttl });
        }
        if (inFlight.length === 0) inFlight = view.toArchive({ max: 1 + randomBelow(rng, 6), bytesMax: 1e9 });
        else if (randomChance(rng, 0.3)) {
          if (randomChance(rng, 0.5)) write(inFlight);
          inFlight = [];
        }
        if (randomChance(rng, 0.05)) view.reclaim(1e6);
        expectNewestFound(randomOf(rng, names));
      }
      apply(source.logTime + 1000);
      for (const key of alive.keys()) overtake(key, source.logTime);
      while (due(view).length > 0) write(due(view, 5));
      expect([...archived].toSorted()).toEqual(expired.toSorted());
    }
  });
});

describe('a view with an archive and a size limit', () => {
  const MAX_ENTRIES = 5;
  const names = [...keysOfOneHash(), 'a', 'b', 'c', 'd', 'e', 'f'];
  const liveKeys = (view: MapView): string => names.filter((name) => view.get(Buffer.from(name), view.logTime)).join();
  const describeEntry = ({ key, offset, expiresAt, evicted }: EntryToArchive): string =>
    `${String(key)} ${offset} ${expiresAt} ${evicted}`;

  test('removes expired entries before it evicts live ones', () => {
    const source = new BatchSource(1000);
    const view = new MapView({ archive: true, maxEntries: 3 });
    const apply = (at: number, ...records: RecordInput[]): void => {
      source.logTime = at;
      view.applyBatches(source.records(records));
    };
    apply(1000, put('alive', '1'), put('a', '1', 10), put('b', '1', 10));
    apply(1010, put('alive', '2'));
    apply(1011, put('c', '1'), put('d', '1'));
    expect([view.entries, view.evictedCount]).toEqual([3, 0]);
    expect(String(view.get(Buffer.from('alive'), view.logTime)?.value)).toBe('2');
    expect(due(view).map(describeEntry).toSorted()).toEqual(['a 2 1010 false', 'b 3 1010 false']);
  });

  test('holds the same live entries however far archiving has progressed', () => {
    for (let seed = 1; seed <= 30; seed++) {
      const rng = new SeededRng(seed);
      const source = new BatchSource(1000);
      const busy = new MapView({ archive: true, maxEntries: MAX_ENTRIES });
      const idle = new MapView({ archive: true, maxEntries: MAX_ENTRIES });
      const archived = new Set<string>();
      const write = (batch: readonly EntryToArchive[]): void => {
        for (const entry of batch) archived.add(describeEntry(entry));
        busy.archived(batch);
      };
      let inFlight: readonly EntryToArchive[] = [];
      for (let step = 0; step < 300; step++) {
        source.logTime += randomBelow(rng, 6);
        const name = randomOf(rng, names);
        const ttl = randomChance(rng, 0.7) ? 1 + randomBelow(rng, 20) : undefined;
        const batch = source.records([randomChance(rng, 0.1) ? remove(name) : put(name, 'v', ttl)]);
        for (const view of [busy, idle]) view.applyBatches(batch);
        if (inFlight.length === 0) inFlight = due(busy, 1 + randomBelow(rng, 4));
        else if (randomChance(rng, 0.4)) {
          if (randomChance(rng, 0.5)) write(inFlight);
          inFlight = [];
        }
        const [busyState, idleState] = [busy, idle].map((view) => [liveKeys(view), view.digest, view.evictedCount]);
        deepStrictEqual(busyState, idleState);
      }
      write(due(busy));
      expect([...archived].toSorted()).toEqual(due(idle).map(describeEntry).toSorted());
    }
  });
});

describe('the entry of a key that awaits archiving', () => {
  const awaiting = (view: MapView, key: string, time = view.logTime): string | null => {
    const entry = view.awaitingArchive(Buffer.from(key), time);
    return entry === null ? null : `${shown([entry]).join()} ${entry.expiresAt}${entry.evicted ? ' evicted' : ''}`;
  };

  test('is found from its expiry until it is archived, even before a batch advances log time', () => {
    const { view, apply } = start();
    apply(1000, put('a', '1', 10), put('b', '2'));
    expect([awaiting(view, 'a'), awaiting(view, 'a', asLogTime(1009))]).toEqual([null, null]);
    // A read may have a later time than the view's log time.
    expect(awaiting(view, 'a', asLogTime(1010))).toBe('a=1 1010');
    apply(1010);
    expect(awaiting(view, 'a')).toBe('a=1 1010');
    expect(view.archived(due(view))).toBe(1);
    expect([awaiting(view, 'a'), awaiting(view, 'b'), awaiting(view, 'never')]).toEqual([null, null, null]);
  });

  test('is the newest, also when that was overwritten or deleted after it had expired', () => {
    const { view, apply } = start();
    apply(1000, put('a', '1', 10), put('b', '1', 10));
    apply(1010, put('a', '2', 10), remove('b'));
    expect([awaiting(view, 'a'), awaiting(view, 'b')]).toEqual(['a=1 1010', 'b=1 1010']);
    apply(1020);
    expect(awaiting(view, 'a')).toBe('a=2 1020');
    apply(1021, put('a', '3', 100));
    expect(awaiting(view, 'a')).toBe('a=2 1020');
    view.archived(due(view, 1));
    expect([awaiting(view, 'a'), awaiting(view, 'b')]).toEqual(['a=2 1020', 'b=1 1010']);
    view.archived(due(view));
    expect([awaiting(view, 'a'), awaiting(view, 'b')]).toEqual([null, null]);
  });

  test('is null if the entry was deleted or overwritten before it expired', () => {
    const { view, apply } = start();
    apply(1000, put('a', '1', 10), put('b', '1', 10));
    apply(1005, remove('a'), put('b', '2'));
    apply(1010, put('a', '2', 100));
    apply(1020, remove('a'));
    expect([awaiting(view, 'a'), awaiting(view, 'b')]).toEqual([null, null]);
  });

  test('can be an evicted entry, with the time of its eviction', () => {
    const source = new BatchSource(1000);
    const view = new MapView({ archive: true, maxEntries: 2 });
    view.applyBatches(source.records(['a', 'b', 'c'].map((key) => put(key, '1', 500))));
    expect([awaiting(view, 'a'), awaiting(view, 'b')]).toEqual(['a=1 1000 evicted', null]);
  });

  test('is told apart from another key of the same hash', () => {
    const [one, other] = keysOfOneHash();
    const { view, apply } = start();
    apply(1000, put(one, '1', 10), put(other, '2', 10));
    apply(1010, remove(one), remove(other));
    expect([awaiting(view, one), awaiting(view, other)]).toEqual([`${one}=1 1010`, `${other}=2 1010`]);
    view.archived(due(view, 1));
    expect([awaiting(view, one), awaiting(view, other)]).toEqual([null, `${other}=2 1010`]);
    apply(1020, put(one, '3', 1));
    apply(1030, remove(one));
    expect([awaiting(view, one), awaiting(view, other)]).toEqual([`${one}=3 1021`, `${other}=2 1010`]);
  });

  test('is null in a view without an archive', () => {
    const source = new BatchSource(1000);
    const view = new MapView();
    view.applyBatches(source.records([put('a', '1', 10)]));
    source.logTime = 1010;
    view.applyBatches(source.timeRecord());
    expect([view.get(Buffer.from('a'), view.logTime), awaiting(view, 'a')]).toEqual([null, null]);
  });
});
