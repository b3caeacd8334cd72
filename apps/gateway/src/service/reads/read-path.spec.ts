import { describe, expect, test } from '@jest/globals';
import {
  GET_KEYS_MAX,
  TidelineError,
  asLogTime,
  asNodeId,
  asOffset,
  asTerm,
  systemScheduler,
  type TopicReads,
} from '#kernel';
import type { Entry } from '#maps';
import { LINEARIZABLE, consistencyOf } from '#view-reads';
import { readAllFound } from '#wire';
import { ReadPath } from './read-path.js';
import { ClusterLevel } from '../cluster-level.js';
import { SYSTEM_USER } from '../../access/user.js';

const entryOf = (key: string): Entry => ({
  key: Buffer.from(key),
  value: Buffer.alloc(0),
  contentType: null,
  offset: asOffset(1),
  logTime: asLogTime(1),
  expiresAt: null,
});

describe('a requested consistency', () => {
  const none = { minOffset: null, maxLagMs: null };
  test('is parsed with its own fields', () => {
    expect(consistencyOf({ consistency: 'linearizable', ...none })).toEqual({ kind: 'linearizable' });
    expect(consistencyOf({ consistency: 'session', minOffset: asOffset(5), maxLagMs: null })).toEqual({
      kind: 'session',
      after: 5,
    });
    expect(consistencyOf({ consistency: 'bounded', minOffset: null, maxLagMs: 10 })).toEqual({
      kind: 'bounded',
      maxLagMs: 10,
    });
    expect(consistencyOf({ minOffset: asOffset(5), maxLagMs: null })).toEqual({ kind: 'default', after: 5 });
  });

  test('is rejected if maxLagMs is missing for bounded or given for session', () => {
    expect(() => consistencyOf({ consistency: 'bounded', ...none })).toThrow('maxLagMs');
    expect(() => consistencyOf({ consistency: 'session', minOffset: null, maxLagMs: 1 })).toThrow('maxLagMs');
  });
});

describe('a scan of several partitions', () => {
  const scanOf = (keysByPartition: readonly (readonly string[])[]) => {
    const requests: { partition: number; limit: number; timeoutMs: number }[] = [];
    let nowMs = 0;
    const reads = new ReadPath({
      level: new ClusterLevel(null),
      log: {
        barrier: () => {
          nowMs = 60;
          return Promise.resolve({ offset: asOffset(10), time: asLogTime(1) });
        },
      },
      views: {
        page: (request: { partition: number; limit: number; timeoutMs: number; after: Buffer | null }) => {
          requests.push(request);
          const all = keysByPartition[request.partition].map(entryOf);
          const left = all.filter(({ key }) => request.after === null || key.compare(request.after) > 0);
          const entries = left.slice(0, request.limit);
          const position = { offset: asOffset(10), logTime: asLogTime(1) };
          return Promise.resolve({ entries, more: left.length > entries.length, position });
        },
      },
      topics: {
        readable: (view: string) =>
          Promise.resolve({
            view,
            topic: { name: 'things', partitions: keysByPartition.length, view: { kind: 'map' } },
          }),
        leaderOf: () => ({ term: asTerm(1), node: asNodeId(1) }),
      },
      limits: { readTimeoutMs: 100 },
      time: { clock: { monotonicMs: () => nowMs }, scheduler: systemScheduler },
    } as never);
    const request = {
      selection: { kind: 'scan', prefix: Buffer.alloc(0) } as const,
      after: null,
      limit: 1000,
      values: true,
      partition: null,
      bytesMax: 1e6,
    };
    return { requests, read: reads.scan(SYSTEM_USER, 'things', request, LINEARIZABLE) };
  };
  const keys = Array.from({ length: 4000 }, (_, n) => `key-${n + 10_000}`);

  test('asks each for its share of the page, within the time that is left after the barriers', async () => {
    const { requests, read } = scanOf(Array.from({ length: 8 }, (_, p) => keys.filter((_key, n) => n % 8 === p)));
    const { entries, more } = await read;
    expect(entries.map(({ key }) => key.toString())).toEqual(keys.slice(0, 1000));
    expect(more).toBe(true);
    expect(requests).toHaveLength(8);
    expect(requests.reduce((sum, { limit }) => sum + limit, 0)).toBeLessThan(1400);
    expect(requests.map(({ timeoutMs }) => timeoutMs)).toEqual(Array.from({ length: 8 }, () => 40));
  });

  test('fills its page even if the next keys are all in one partition', async () => {
    const { requests, read } = scanOf([keys.slice(2000), keys.slice(0, 2000), [], keys.slice(2000, 2001)]);
    const { entries, more } = await read;
    expect(entries.map(({ key }) => key.toString())).toEqual(keys.slice(0, 1000));
    expect(more).toBe(true);
    expect(requests.slice(4).every(({ partition }) => partition === 1)).toBe(true);
  });
});

describe('a read of many keys', () => {
  const KEYS = [Buffer.from('a'), Buffer.from('b')];
  const reads = (requests: object[]) =>
    new ReadPath({
      level: new ClusterLevel(null),
      log: {
        barrier: () => Promise.resolve({ offset: asOffset(10), time: asLogTime(1) }),
      } as never,
      views: {
        getMany: (request: object) => {
          requests.push(request);
          return Promise.resolve({
            found: Buffer.from([0, 0]),
            position: { offset: asOffset(10), logTime: asLogTime(1) },
          });
        },
      } as never,
      topics: {
        knownView: () => null,
        readable: (view: string) =>
          Promise.resolve({ view, topic: { name: 'things', partitions: 2, view: { kind: 'map' } } }),
      } as never,
      limits: { readTimeoutMs: 100 } as never,
      time: { clock: { monotonicMs: () => 0 }, scheduler: systemScheduler } as never,
    });
  const request = { view: 'things', partition: 1, partitions: 2, keys: KEYS, bytesMax: 1000 };

  test('asks for all of them at one barrier', async () => {
    const requests: object[] = [];
    const read = await reads(requests).getMany(SYSTEM_USER, request, LINEARIZABLE);
    expect(readAllFound(read.found, 2)).toEqual([null, null]);
    expect(requests).toEqual([
      { view: 'things', partition: 1, keys: KEYS, bytesMax: 1000, at: { offset: 10, time: 1 }, timeoutMs: 100 },
    ]);
  });

  test('answers no key if the caller used the wrong partition count', async () => {
    const requests: object[] = [];
    const read = await reads(requests).getMany(SYSTEM_USER, { ...request, partitions: 1, partition: 0 }, LINEARIZABLE);
    expect(readAllFound(read.found, 2)).toEqual([undefined, undefined]);
    expect(requests).toEqual([]);
  });

  test('rejects an unknown partition and too many keys', async () => {
    await expect(reads([]).getMany(SYSTEM_USER, { ...request, partition: 2 }, LINEARIZABLE)).rejects.toMatchObject({
      code: 'unknown-partition',
    });
    const keys = Array.from({ length: GET_KEYS_MAX + 1 }, () => KEYS[0]);
    await expect(reads([]).getMany(SYSTEM_USER, { ...request, keys }, LINEARIZABLE)).rejects.toMatchObject({
      code: 'bad-request',
    });
  });
});

test('results of more offsets than are allowed are rejected before the view is asked', async () => {
  const requests: number[] = [];
  const results = (request: { readonly lastOffset: number }) => {
    requests.push(request.lastOffset);
    return Promise.resolve({ results: [] });
  };
  const limits = { readTimeoutMs: 100 } as never;
  const topics = { view: async () => ({ name: 'things', partitions: 1, view: { kind: 'map' } }) };
  const reads = new ReadPath({
    level: new ClusterLevel(null),
    topics,
    views: { results },
    limits,
    time: { clock: { monotonicMs: () => 0 }, scheduler: systemScheduler },
  } as never);
  const request = { view: 'things', partition: 0, firstOffset: asOffset(1), timeoutMs: 100 };
  await expect(reads.results(SYSTEM_USER, { ...request, lastOffset: asOffset(1_000_000) })).rejects.toMatchObject({
    code: 'bad-request',
  });
  await reads.results(SYSTEM_USER, { ...request, lastOffset: asOffset(65_536) });
  expect(requests).toEqual([65_536]);
});

describe('a read on a follower', () => {
  /** A view that has applied offset 10, and a log that counts how often the leader is asked. */
  const follower = ({ reads: topicReads, barrierMs = 0 }: { reads?: TopicReads; barrierMs?: number } = {}) => {
    const counts = { barriers: 0, isCutOff: false };
    const clock = { now: 0, monotonicMs: () => clock.now, wallMs: () => clock.now };
    const topic = { name: 'things', partitions: 1, view: { kind: 'map' }, ...(topicReads && { reads: topicReads }) };
    const position = { offset: asOffset(10), logTime: asLogTime(1) };
    const reads = new ReadPath({
      level: new ClusterLevel(null),
      log: {
        barrier: () => {
          counts.barriers++;
          if (counts.isCutOff) return Promise.reject(new TidelineError('no-leader', 'region eu cannot be reached'));
          clock.now += barrierMs;
          return Promise.resolve({ offset: asOffset(10), time: asLogTime(1) });
        },
      } as never,
      views: {
        getNow: ({ at }: { at: { offset: number } }) => (at.offset > 10 ? null : { entry: entryOf('key'), position }),
        get: () => Promise.reject(new TidelineError('timeout', 'the view is not there yet')),
      } as never,
      topics: {
        knownView: (view: string) => ({ view, topic }),
        leaderOf: () => ({ node: asNodeId(2), term: asTerm(3) }),
      } as never,
      limits: { readTimeoutMs: 100 } as never,
      time: { clock, scheduler: systemScheduler },
    });
    return { reads, counts, clock };
  };
  const KEY = Buffer.from('key');

  test('needs no barrier if it is stale, or a session read whose writes are applied', async () => {
    const { reads, counts } = follower();
    for (const consistency of [{ kind: 'stale' }, { kind: 'session', after: asOffset(10) }] as const) {
      expect(await reads.get(SYSTEM_USER, 'things', KEY, consistency)).toMatchObject({
        position: { offset: 10 },
        node: 2,
      });
    }
    expect(counts.barriers).toBe(0);
  });

  test("waits for the local view, without a barrier, if its session's writes are not yet applied", async () => {
    const { reads, counts } = follower();
    const session = { kind: 'session', after: asOffset(11) } as const;
    await expect(reads.get(SYSTEM_USER, 'things', KEY, session)).rejects.toMatchObject({ code: 'timeout' });
    expect(counts.barriers).toBe(0);
  });

  test('reuses one barrier for bounded reads within maxLagMs', async () => {
    const { reads, counts, clock } = follower();
    const bounded = { kind: 'bounded', maxLagMs: 50 } as const;
    await reads.get(SYSTEM_USER, 'things', KEY, bounded);
    clock.now = 50;
    await reads.get(SYSTEM_USER, 'things', KEY, bounded);
    expect(counts.barriers).toBe(1);
    clock.now = 51;
    await reads.get(SYSTEM_USER, 'things', KEY, bounded);
    expect(counts.barriers).toBe(2);
  });

  test('prefetches the next barrier if the leader is far away', async () => {
    const { reads, counts, clock } = follower({ barrierMs: 20 });
    const bounded = { kind: 'bounded', maxLagMs: 100 } as const;
    await reads.get(SYSTEM_USER, 'things', KEY, bounded);
    clock.now = 51;
    await reads.get(SYSTEM_USER, 'things', KEY, bounded);
    expect(counts.barriers).toBe(2);
    await new Promise((resolve) => setImmediate(resolve));
    clock.now = 110;
    await reads.get(SYSTEM_USER, 'things', KEY, bounded);
    expect(counts.barriers).toBe(3);
  });

  test('fails with too-old and the age if the leader is unreachable and maxLagMs has passed', async () => {
    const { reads, counts, clock } = follower();
    const bounded = { kind: 'bounded', maxLagMs: 100 } as const;
    await reads.get(SYSTEM_USER, 'things', KEY, bounded);
    counts.isCutOff = true;
    clock.now = 100;
    await reads.get(SYSTEM_USER, 'things', KEY, bounded);
    clock.now = 3000;
    await expect(reads.get(SYSTEM_USER, 'things', KEY, bounded)).rejects.toMatchObject({
      code: 'too-old',
      details: { ageMs: 3000 },
    });
    await expect(reads.get(SYSTEM_USER, 'things', KEY, LINEARIZABLE)).rejects.toMatchObject({ code: 'no-leader' });
  });

  test("uses the topic's default consistency, and still waits for the caller's minimum offset", async () => {
    const { reads, counts } = follower({ reads: { consistency: 'stale', maxLagMs: null } });
    await reads.get(SYSTEM_USER, 'things', KEY, { kind: 'default' });
    expect(counts.barriers).toBe(0);
    const seen = { kind: 'default', after: asOffset(11) } as const;
    await expect(reads.get(SYSTEM_USER, 'things', KEY, seen)).rejects.toMatchObject({ code: 'timeout' });
    await reads.get(SYSTEM_USER, 'things', KEY, LINEARIZABLE);
    expect(counts.barriers).toBe(1);
  });

  test('gets its own barrier if it is linearizable', async () => {
    const { reads, counts } = follower();
    await reads.get(SYSTEM_USER, 'things', KEY, LINEARIZABLE);
    expect(counts.barriers).toBe(1);
  });
});
