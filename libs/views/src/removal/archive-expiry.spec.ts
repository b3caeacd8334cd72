import { deepStrictEqual, ok, strictEqual } from 'node:assert/strict';
import { describe, expect, test } from '@jest/globals';
import { SeededRng, asLogTime, hashKey, randomBelow, randomChance } from '#kernel';
import type { RecordInput } from '#wire';
import type { EntryToArchive } from '#wire';
import { MapView } from '../map/map-view.js';
import { BatchSource } from '../testing/batch-source.js';
import type { Entry } from '../state/view-query.js';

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
  test('lists what is due, earliest first, and keeps it unseen until it is archived', () => {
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

  test('lists an entry that was overwritten or deleted after it had expired, before what is due of the same key', () => {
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

  test('does not let go of what was written while the archive was being written', () => {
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

  test('takes what there is time for', () => {
    const { view, apply } = start();
    apply(1000, ...Array.from({ length: 500 }, (_, n) => put(`k${n}`, '1', 10)));
    apply(1010);
    let asked = 0;
    expect(view.toArchive({ max: 1000, bytesMax: 1e9, isOverdue: () => ++asked === 300 })).toHaveLength(300);
    expect(due(view)).toHaveLength(500);
  });

  test('archives every entry that expired, once at least and in order per key, however slow and faulty the archive is', () => {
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
      const findsNewest = (key: string): void => {
        const own = alive.get(key);
        const offsets = expired
          .filter((name) => name.startsWith(`${key} `))
          .map((name) => Number(name.slice(key.length)));
        const last = Math.max(0, ...offsets, own && own.expiresAt <= view.logTime ? own.offset : 0);
        strictEqual(view.awaitingArchive(Buffer.from(key), view.logTime)?.offset ?? newest.get(key) ?? 0, last);
      };
      let underWay: readonly EntryToArchive[] = [];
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
        if (underWay.length === 0) underWay = view.toArchive({ max: 1 + randomBelow(rng, 6), bytesMax: 1e9 });
        else if (randomChance(rng, 0.3)) {
          if (randomChance(rng, 0.5)) write(underWay);
          underWay = [];
        }
        if (randomChance(rng, 0.05)) view.reclaim(1e6);
        findsNewest(randomOf(rng, names));
      }
      apply(source.logTime + 1000);
      for (const key of alive.keys()) overtake(key, source.logTime);
      while (due(view).length > 0) write(due(view, 5));
      expect([...archived].toSorted()).toEqual(expired.toSorted());
    }
  });
});

describe('a view with an archive that may hold only so much', () => {
  const CAN_HOLD = 5;
  const names = [...keysOfOneHash(), 'a', 'b', 'c', 'd', 'e', 'f'];
  const kept = (view: MapView): string => names.filter((name) => view.get(Buffer.from(name), view.logTime)).join();
  const named = ({ key, offset, expiresAt, evicted }: EntryToArchive): string =>
    `${String(key)} ${offset} ${expiresAt} ${evicted}`;

  test('lets go of what has expired before anything that is alive', () => {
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
    expect(due(view).map(named).toSorted()).toEqual(['a 2 1010 false', 'b 3 1010 false']);
  });

  test('holds the same whatever has left for the archive or is there', () => {
    for (let seed = 1; seed <= 30; seed++) {
      const rng = new SeededRng(seed);
      const source = new BatchSource(1000);
      const busy = new MapView({ archive: true, maxEntries: CAN_HOLD });
      const idle = new MapView({ archive: true, maxEntries: CAN_HOLD });
      const archived = new Set<string>();
      const write = (batch: readonly EntryToArchive[]): void => {
        for (const entry of batch) archived.add(named(entry));
        busy.archived(batch);
      };
      let underWay: readonly EntryToArchive[] = [];
      for (let step = 0; step < 300; step++) {
        source.logTime += randomBelow(rng, 6);
        const name = randomOf(rng, names);
        const ttl = randomChance(rng, 0.7) ? 1 + randomBelow(rng, 20) : undefined;
        const batch = source.records([randomChance(rng, 0.1) ? remove(name) : put(name, 'v', ttl)]);
        for (const view of [busy, idle]) view.applyBatches(batch);
        if (underWay.length === 0) underWay = due(busy, 1 + randomBelow(rng, 4));
        else if (randomChance(rng, 0.4)) {
          if (randomChance(rng, 0.5)) write(underWay);
          underWay = [];
        }
        const [ofBusy, ofIdle] = [busy, idle].map((view) => [kept(view), view.digest, view.evictedCount]);
        deepStrictEqual(ofBusy, ofIdle);
      }
      write(due(busy));
      expect([...archived].toSorted()).toEqual(due(idle).map(named).toSorted());
    }
  });
});

describe('what is on its way to the archive, by key', () => {
  const leaving = (view: MapView, key: string, time = view.logTime): string | null => {
    const entry = view.awaitingArchive(Buffer.from(key), time);
    return entry === null ? null : `${shown([entry]).join()} ${entry.expiresAt}${entry.evicted ? ' evicted' : ''}`;
  };

  test('is found from the moment it has expired until it is archived, whether a batch has it or not', () => {
    const { view, apply } = start();
    apply(1000, put('a', '1', 10), put('b', '2'));
    expect([leaving(view, 'a'), leaving(view, 'a', asLogTime(1009))]).toEqual([null, null]);
    // A read may have a later time than the view's log time.
    expect(leaving(view, 'a', asLogTime(1010))).toBe('a=1 1010');
    apply(1010);
    expect(leaving(view, 'a')).toBe('a=1 1010');
    expect(view.archived(due(view))).toBe(1);
    expect([leaving(view, 'a'), leaving(view, 'b'), leaving(view, 'never')]).toEqual([null, null, null]);
  });

  test('is the newest, also when that was overwritten or deleted after it had expired', () => {
    const { view, apply } = start();
    apply(1000, put('a', '1', 10), put('b', '1', 10));
    apply(1010, put('a', '2', 10), remove('b'));
    expect([leaving(view, 'a'), leaving(view, 'b')]).toEqual(['a=1 1010', 'b=1 1010']);
    apply(1020);
    expect(leaving(view, 'a')).toBe('a=2 1020');
    apply(1021, put('a', '3', 100));
    expect(leaving(view, 'a')).toBe('a=2 1020');
    view.archived(due(view, 1));
    expect([leaving(view, 'a'), leaving(view, 'b')]).toEqual(['a=2 1020', 'b=1 1010']);
    view.archived(due(view));
    expect([leaving(view, 'a'), leaving(view, 'b')]).toEqual([null, null]);
  });

  test('is nothing that was deleted or overwritten alive', () => {
    const { view, apply } = start();
    apply(1000, put('a', '1', 10), put('b', '1', 10));
    apply(1005, remove('a'), put('b', '2'));
    apply(1010, put('a', '2', 100));
    apply(1020, remove('a'));
    expect([leaving(view, 'a'), leaving(view, 'b')]).toEqual([null, null]);
  });

  test('is an entry that had to make room, with when that was', () => {
    const source = new BatchSource(1000);
    const view = new MapView({ archive: true, maxEntries: 2 });
    view.applyBatches(source.records(['a', 'b', 'c'].map((key) => put(key, '1', 500))));
    expect([leaving(view, 'a'), leaving(view, 'b')]).toEqual(['a=1 1000 evicted', null]);
  });

  test('is told apart from another key of the same hash', () => {
    const [one, other] = keysOfOneHash();
    const { view, apply } = start();
    apply(1000, put(one, '1', 10), put(other, '2', 10));
    apply(1010, remove(one), remove(other));
    expect([leaving(view, one), leaving(view, other)]).toEqual([`${one}=1 1010`, `${other}=2 1010`]);
    view.archived(due(view, 1));
    expect([leaving(view, one), leaving(view, other)]).toEqual([null, `${other}=2 1010`]);
    apply(1020, put(one, '3', 1));
    apply(1030, remove(one));
    expect([leaving(view, one), leaving(view, other)]).toEqual([`${one}=3 1021`, `${other}=2 1010`]);
  });

  test('is nothing in a view without an archive', () => {
    const source = new BatchSource(1000);
    const view = new MapView();
    view.applyBatches(source.records([put('a', '1', 10)]));
    source.logTime = 1010;
    view.applyBatches(source.timeRecord());
    expect([view.get(Buffer.from('a'), view.logTime), leaving(view, 'a')]).toEqual([null, null]);
  });
});
