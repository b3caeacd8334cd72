import { describe, expect, test } from '@jest/globals';
import {
  THIS_PROGRAM,
  NO_NODE,
  SeededRng,
  TidelineError,
  asNodeId,
  asOffset,
  topicSettingsOf,
  type TopicSettings,
  NO_OFFSET,
} from '#kernel';
import { batchLastOffset, decodeRecords, encodeBatch, forEachBatch, type BatchSession } from '#wire';
import { throwError } from 'rxjs';
import type { ClusterDescription } from './cluster-admin.js';
import { FixedLogNodeDirectory } from './log-node-directory.js';
import type { LogNode } from './log-node.js';
import { BEAT_TIMEOUT_MS, RoutingCommandLog } from './routing-command-log.js';
import { MemoryLogCluster, VirtualTime } from './testing/index.js';

const TARGET = { topic: 'orders', partition: 0 };

const setUp = (options: { readonly local?: number; readonly down?: boolean } = {}) => {
  const time = new VirtualTime();
  const cluster = new MemoryLogCluster({ nodes: 3, topics: [{ name: 'orders' }], clock: time, scheduler: time });
  if (options.down) for (const node of cluster.nodes) node.stop();
  const local: LogNode | null = options.local === undefined ? null : cluster.nodes[options.local];
  const log = new RoutingCommandLog({
    directory: new FixedLogNodeDirectory({ local, others: cluster.nodes }),
    rng: new SeededRng(7),
    clock: time,
    scheduler: time,
  });
  const [one, two, three] = cluster.nodes;
  return { time, cluster, log, partitionLog: cluster.log('orders'), one, two, three };
};

const batchOf = (value: string, session?: BatchSession): Buffer =>
  encodeBatch([{ value: Buffer.from(value) }], { createTime: 0, ...(session && { session }) });

const valuesIn = (batches: readonly Buffer[]): string[] =>
  batches.flatMap((batch) => {
    const values: string[] = [];
    forEachBatch(batch, (at) => values.push(...decodeRecords(batch, at).map((record) => String(record.value))));
    return values;
  });

const errorOf = (promise: Promise<unknown>): Promise<TidelineError> =>
  promise.then(
    () => {
      throw new Error('expected an error');
    },
    (error: unknown) => error as TidelineError,
  );

describe('appending', () => {
  test('a not-leader hint is followed at once', async () => {
    const { time, cluster, log, partitionLog, one, two } = setUp();
    await time.until(log.append(TARGET, batchOf('a')));
    cluster.elect(two.id);
    const before = time.monotonicMs();
    await time.until(log.append(TARGET, batchOf('b')));
    expect(log.leaderOf(TARGET)).toMatchObject({ node: two.id, term: partitionLog.term });
    expect(time.monotonicMs()).toBe(before);
    expect(one.calls.append).toBe(2);
    expect(valuesIn(partitionLog.batches)).toEqual(['a', 'b']);
  });

  test('an append waits for an election and then goes through', async () => {
    const { time, cluster, log, two } = setUp();
    await time.until(log.append(TARGET, batchOf('a')));
    cluster.elect(NO_NODE);
    const pending = log.append(TARGET, batchOf('b'));
    await time.advance(1_500);
    cluster.elect(two.id);
    await time.until(pending);
    expect(log.leaderOf(TARGET).node).toBe(two.id);
  });

  test('a batch of a session whose answer is lost is sent again and appended once', async () => {
    const { time, log, partitionLog, one } = setUp();
    const session = await time.until(log.openSession(TARGET));
    one.loseAnswers(3);
    const result = await time.until(log.append(TARGET, batchOf('a', { low: session, high: 0, sequence: 1 })));
    expect(result.duplicate).toBe(true);
    expect(one.calls.append).toBe(4);
    expect(valuesIn(partitionLog.batches)).toEqual(['a']);
  });

  test('a batch without a session whose answer is lost is not sent again: its outcome is unknown', async () => {
    const { time, log, partitionLog, one } = setUp();
    one.loseAnswers(1);
    const error = await time.until(errorOf(log.append(TARGET, batchOf('a'))));
    expect(error).toMatchObject({ code: 'connection-lost', outcome: 'unknown' });
    expect(one.calls.append).toBe(1);
    expect(valuesIn(partitionLog.batches)).toEqual(['a']);
  });

  test('without a leader an append times out with the outcome rejected', async () => {
    const { time, cluster, log } = setUp();
    cluster.elect(NO_NODE);
    const error = await time.until(errorOf(log.append(TARGET, batchOf('a'), { timeoutMs: 2_000 })));
    expect(error).toMatchObject({ outcome: 'rejected' });
    expect(['no-leader', 'not-leader']).toContain(error.code);
    expect(time.monotonicMs()).toBeLessThan(2_200);
  });

  test('an unknown outcome stays unknown, whatever later attempts return', async () => {
    const { time, cluster, log, partitionLog, one } = setUp();
    const session = await time.until(log.openSession(TARGET));
    const batch = batchOf('a', { low: session, high: 0, sequence: 1 });
    one.loseAnswers(1);
    const pending = errorOf(log.append(TARGET, batch, { timeoutMs: 500 }));
    await time.settle();
    cluster.elect(NO_NODE);
    expect(await time.until(pending)).toMatchObject({ code: 'timeout', outcome: 'unknown' });

    cluster.elect(one.id);
    await time.advance(2_000);
    one.loseAnswers(1);
    const expiring = errorOf(log.append(TARGET, batchOf('b', { low: session, high: 0, sequence: 2 })));
    await time.settle();
    partitionLog.expireSessions();
    expect(await time.until(expiring)).toMatchObject({ code: 'session-expired', outcome: 'unknown' });
  });

  test('an append that never commits times out with an unknown outcome', async () => {
    const { time, log, partitionLog } = setUp();
    await time.until(log.append(TARGET, batchOf('a')));
    partitionLog.commitLimit = 2;
    const error = await time.until(errorOf(log.append(TARGET, batchOf('b'), { timeoutMs: 4_000 })));
    expect(error).toMatchObject({ code: 'timeout', outcome: 'unknown' });
    expect(valuesIn(partitionLog.batches)).toEqual(['a', 'b']);
  });

  test('a batch of a session that gets no answer is resent, and appended once', async () => {
    const { time, log, partitionLog, one } = setUp();
    const session = await time.until(log.openSession(TARGET));
    const held = partitionLog.lastOffset;
    partitionLog.commitLimit = held;
    const pending = log.append(TARGET, batchOf('a', { low: session, high: 0, sequence: 1 }));
    await time.advance(3_500);
    expect(one.calls.append).toBe(2);
    partitionLog.commitLimit = Number.POSITIVE_INFINITY;
    partitionLog.changed();
    expect((await time.until(pending)).firstOffset).toBe(held + 1);
    expect(valuesIn(partitionLog.batches)).toEqual(['a']);
  });

  test('storage-full is returned at once, without retries', async () => {
    const { time, log, one } = setUp();
    one.append = () => Promise.reject(new TidelineError('storage-full', 'no room'));
    const error = await time.until(errorOf(log.append(TARGET, batchOf('a'))));
    expect(error.code).toBe('storage-full');
    expect(time.monotonicMs()).toBe(0);
  });

  test('retries back off when two nodes name each other as the leader', async () => {
    const { time, log, one, two, three } = setUp();
    let attempts = 0;
    const pointTo = (leader: number) => () => {
      attempts++;
      return Promise.reject(new TidelineError('not-leader', 'not me', { details: { leader } }));
    };
    one.append = pointTo(two.id);
    two.append = pointTo(one.id);
    three.append = pointTo(one.id);
    const error = await time.until(errorOf(log.append(TARGET, batchOf('a'), { timeoutMs: 1_000 })));
    expect(error).toMatchObject({ code: 'not-leader', outcome: 'rejected' });
    expect(attempts).toBeLessThan(200);
  });

  test('a stale description from an isolated node does not override a newer leader', async () => {
    const { time, cluster, log, one, two } = setUp({ local: 0 });
    await time.until(log.append(TARGET, batchOf('a')));
    const stale = await one.describe();
    one.describe = (): Promise<ClusterDescription> => Promise.resolve(stale);
    cluster.elect(two.id);
    await time.until(log.append(TARGET, batchOf('b')));
    await time.advance(5_000);
    const before = one.calls.append;
    await time.until(log.append(TARGET, batchOf('c')));
    expect(one.calls.append).toBe(before);
  });

  test('each attempt sends its own copy of the batch', async () => {
    const { time, log, partitionLog, one } = setUp();
    const session = await time.until(log.openSession(TARGET));
    const seen: Buffer[] = [];
    const append = one.append.bind(one);
    one.append = (group, batch) => {
      seen.push(batch);
      return append(group, batch);
    };
    one.loseAnswers(2);
    await time.until(log.append(TARGET, batchOf('a', { low: session, high: 0, sequence: 1 })));
    expect(new Set(seen).size).toBe(3);
    expect(partitionLog.batches).toContain(seen[0]);
  });
});

describe('barriers', () => {
  test('callers in the same turn share one barrier', async () => {
    const { time, log, one } = setUp();
    await time.until(log.barrier(TARGET));
    const callsBefore = one.calls.barrier;
    await time.until(Promise.all(Array.from({ length: 100 }, () => log.barrier(TARGET))));
    expect(one.calls.barrier).toBe(callsBefore + 1);
  });

  test('on a follower, callers in the same turn share one barrier request to the leader', async () => {
    const { time, log, one, two } = setUp({ local: 1 });
    await time.until(log.barrier(TARGET));
    const callsBefore = one.calls.barrier;
    await time.until(Promise.all(Array.from({ length: 100 }, () => log.barrier(TARGET))));
    expect(one.calls.barrier).toBe(callsBefore + 1);
    expect(two.calls.barrier).toBe(0);
  });

  test('a caller that arrives while a barrier is in flight gets the next barrier', async () => {
    const { time, log, one } = setUp();
    await time.until(log.barrier(TARGET));
    const callsBefore = one.calls.barrier;
    const answers: (() => void)[] = [];
    const barrier = one.barrier.bind(one);
    one.barrier = async (group) => {
      const answer = await barrier(group);
      await new Promise<void>((resolve) => {
        answers.push(resolve);
      });
      return answer;
    };
    const early = log.barrier(TARGET);
    await time.settle();
    const { lastOffset } = await time.until(log.append(TARGET, batchOf('a')));
    const late = [log.barrier(TARGET), log.barrier(TARGET)];
    await time.settle();
    expect(answers).toHaveLength(1);
    answers[0]();
    expect((await time.until(early)).offset).toBeLessThan(lastOffset);
    await time.settle();
    expect(answers).toHaveLength(2);
    answers[1]();
    for (const each of await time.until(Promise.all(late))) expect(each.offset).toBeGreaterThanOrEqual(lastOffset);
    expect(one.calls.barrier).toBe(callsBefore + 2);
  });

  test('a failed barrier is retried on the new leader', async () => {
    const { time, cluster, log, two } = setUp();
    await time.until(log.barrier(TARGET));
    cluster.elect(NO_NODE);
    const pending = log.barrier(TARGET);
    await time.advance(700);
    cluster.elect(two.id);
    await time.until(pending);
    expect(log.leaderOf(TARGET).node).toBe(two.id);
  });

  test("one caller's timeout does not affect other callers", async () => {
    const { time, cluster, log, two } = setUp();
    await time.until(log.barrier(TARGET));
    cluster.elect(NO_NODE);
    const patient = log.barrier(TARGET);
    const hasty = errorOf(log.barrier(TARGET, { timeoutMs: 200 }));
    expect((await time.until(hasty)).code).toBe('timeout');
    expect(time.monotonicMs()).toBeLessThan(300);
    cluster.elect(two.id);
    await time.until(patient);
    expect(log.leaderOf(TARGET).node).toBe(two.id);
  });
});

describe('reading', () => {
  const readAll = (log: RoutingCommandLog, creditBytes: number) => {
    const values: string[] = [];
    const offsets: number[] = [];
    const state = { values, offsets, error: null as unknown };
    const subscription = log.tail(TARGET, asOffset(1), { creditBytes }).subscribe({
      next: (chunk) => {
        forEachBatch(chunk.batches, (at) => offsets.push(batchLastOffset(chunk.batches, at)));
        values.push(...valuesIn([chunk.batches]));
        chunk.release();
      },
      error: (error: unknown) => {
        state.error = error;
      },
    });
    return { ...state, state, stop: () => subscription.unsubscribe() };
  };

  test('a tail resumes on another replica without loss or duplicates', async () => {
    const { time, log, partitionLog, one, two, three } = setUp({ local: 2 });
    const expected: string[] = [];
    const reader = readAll(log, 500);
    const nodes = [three, one, two];
    for (let i = 0; i < 60; i++) {
      expected.push(`v${i}`);
      partitionLog.append(batchOf(`v${i}`));
      const victim = nodes[i % 3];
      if (i % 4 === 0) {
        victim.stop();
        await time.advance(30);
        victim.start();
      }
      if (i % 5 === 0) await time.advance(7);
    }
    await time.advance(5_000);
    expect(reader.values).toEqual(expected);
    expect(new Set(reader.offsets).size).toBe(reader.offsets.length);
    expect(one.calls.tail + two.calls.tail + three.calls.tail).toBeGreaterThan(5);
    reader.stop();
  });

  test('a tail waits for a replica that lags behind its position', async () => {
    const { time, log, partitionLog, one, two, three } = setUp({ local: 2 });
    const reader = readAll(log, 10_000);
    for (const value of ['a', 'b', 'c']) partitionLog.append(batchOf(value));
    await time.advance(10);
    expect(reader.values).toEqual(['a', 'b', 'c']);
    one.lagBehind(2);
    two.lagBehind(2);
    three.stop();
    partitionLog.append(batchOf('d'));
    await time.advance(1_000);
    expect(reader.values).toEqual(['a', 'b', 'c']);
    one.lagBehind(0);
    two.lagBehind(0);
    await time.advance(1_000);
    expect(reader.values).toEqual(['a', 'b', 'c', 'd']);
    reader.stop();
  });

  test('across reconnects a tail holds at most twice its credit plus a chunk', async () => {
    const { time, log, partitionLog, one, two, three } = setUp({ local: 2 });
    for (let i = 0; i < 50; i++) partitionLog.append(batchOf('x'.repeat(70_000)));
    let held = 0;
    const subscription = log.tail(TARGET, asOffset(1), { creditBytes: 100_000 }).subscribe((chunk) => {
      held += chunk.batches.length;
    });
    for (let i = 0; i < 10; i++) {
      for (const node of [one, two, three]) node.stop();
      await time.advance(50);
      for (const node of [one, two, three]) node.start();
      await time.advance(300);
    }
    expect(held).toBeGreaterThanOrEqual(100_000);
    expect(held).toBeLessThanOrEqual(2 * 100_000 + 71_000);
    subscription.unsubscribe();
  });

  test('a fetch tries the next replica', async () => {
    const { time, log, partitionLog, three } = setUp({ local: 2 });
    partitionLog.append(batchOf('a'));
    await time.until(log.topic('orders'));
    three.stop();
    const fetched = await time.until(log.fetch(TARGET, asOffset(1), { maxBytes: 10_000, maxWaitMs: 0 }));
    expect(valuesIn([fetched.batches])).toEqual(['a']);
  });

  test('an offset trimmed on all reachable replicas is out of range, even if another replica stays down', async () => {
    // Found by the scenario "each founder replaced in turn": a lost node among the replicas kept a new copy from getting its view.
    const { time, log, partitionLog, three } = setUp();
    for (const value of ['a', 'b', 'c']) partitionLog.append(batchOf(value));
    partitionLog.trimBefore(asOffset(3));
    three.stop();
    const gone = { code: 'offset-out-of-range', details: { logStartOffset: 3 } };
    const reader = readAll(log, 10_000);
    await time.advance(30_000);
    expect(reader.state.error).toMatchObject(gone);
    const fetched = errorOf(log.fetch(TARGET, asOffset(1), { maxBytes: 10_000, maxWaitMs: 0 }));
    expect(await time.until(fetched)).toMatchObject(gone);
  });

  test('reads go to the local node while it is up', async () => {
    const { time, log, partitionLog, one, two, three } = setUp({ local: 2 });
    partitionLog.append(batchOf('a'));
    for (let i = 0; i < 5; i++) await time.until(log.fetch(TARGET, asOffset(1), { maxBytes: 10_000, maxWaitMs: 0 }));
    expect([one.calls.fetch, two.calls.fetch, three.calls.fetch]).toEqual([0, 0, 5]);
  });
});

describe('the cluster description', () => {
  test('is emitted when a leader changes, but not when only offsets move', async () => {
    const { time, cluster, log, partitionLog, two } = setUp();
    await time.until(log.topic('orders'));
    const leaders: number[] = [];
    const subscription = log.changes.subscribe((description) => {
      leaders.push(description.topics[0].partitions[0].leader);
    });
    partitionLog.append(batchOf('a'));
    await time.advance(3_000);
    expect(leaders).toEqual([1]);
    cluster.elect(two.id);
    await time.advance(3_000);
    expect(leaders).toEqual([1, 2]);
    subscription.unsubscribe();
  });

  test('is awaited by calls until a node answers, and topics are not-ready rather than unknown', async () => {
    const { time, cluster, log } = setUp({ down: true });
    const pending = log.append(TARGET, batchOf('a'));
    expect(await time.until(errorOf(log.topic('orders')))).toMatchObject({ code: 'not-ready' });
    await time.advance(500);
    for (const node of cluster.nodes) node.start();
    await time.until(pending);
    expect(log.leaderOf(TARGET).node).toBe(asNodeId(1));
  });

  test('is fetched at most 20 times a second, however many tails wait for their partitions', async () => {
    const { time, cluster, log, one } = setUp({ local: 0 });
    cluster.createTopic({ name: 'many', partitions: 100 });
    for (const node of cluster.nodes) {
      node.tail = () => throwError(() => new TidelineError('not-ready', 'the partition is not open'));
    }
    await time.until(log.topic('many'));
    const tails = Array.from({ length: 100 }, (_, partition) =>
      log.tail({ topic: 'many', partition }, asOffset(1)).subscribe(),
    );
    await time.advance(200);
    const before = one.calls.describe;
    await time.advance(1_000);
    expect(one.calls.describe - before).toBeLessThanOrEqual(20);
    for (const tail of tails) tail.unsubscribe();
    await log.close();
  });

  test('is no longer polled after close, which fails waiting calls with shutting-down', async () => {
    const { time, cluster, log } = setUp();
    await time.until(log.topic('orders'));
    cluster.elect(NO_NODE);
    const pending = errorOf(log.append(TARGET, batchOf('a')));
    await time.settle();
    await log.close();
    expect(await time.until(pending)).toMatchObject({ code: 'shutting-down', outcome: 'rejected' });
    await time.advance(60_000);
    expect(time.pendingTimers).toBe(0);
  });
});

describe('the controller', () => {
  test('is found again when leadership moves or its node is down', async () => {
    const { time, cluster, log, one, two, three } = setUp({ local: 0 });
    const answeredBy = async (): Promise<unknown> => (await time.until(log.controller.status())).node;
    expect(await answeredBy()).toBe(one.id);
    cluster.elect(three.id);
    expect(await answeredBy()).toBe(three.id);
    three.stop();
    cluster.elect(two.id);
    expect(await answeredBy()).toBe(two.id);
  });

  test('is found when the node that led was removed from the cluster', async () => {
    const { time, cluster, log, one, two, three } = setUp({ local: 0 });
    cluster.elect(two.id);
    expect(await time.until(log.controller.status())).toMatchObject({ node: two.id });
    two.stop();
    Object.assign(cluster, { nodes: [one, three] });
    await time.advance(5000);
    cluster.elect(three.id);
    expect(await time.until(log.controller.status())).toMatchObject({ node: three.id });
  });

  test('gives the status of a leader that is elected late, and then waits for the beat of a dead node', async () => {
    const { time, cluster, log, two } = setUp({ local: 0 });
    const answer = two.controller.status.bind(two.controller);
    two.controller.status = async () => {
      const status = await answer();
      await new Promise<void>((resolve) => time.after(2600, resolve));
      return status;
    };
    cluster.elect(NO_NODE);
    time.after(1000, () => cluster.elect(two.id));
    expect(await time.until(log.controller.status())).toMatchObject({ node: two.id });
  });

  test('fails a beat within the beat timeout if there is no leader', async () => {
    const { time, cluster, log } = setUp({ local: 0 });
    cluster.elect(NO_NODE);
    const before = time.monotonicMs();
    const beat = {
      node: asNodeId(1),
      directory: '',
      addresses: {},
      region: '',
      zone: '',
      holds: [],
      logs: [],
      views: [],
      program: THIS_PROGRAM,
      wrongClock: null,
      metadataOffset: NO_OFFSET,
    };
    const room = { free: 1, size: 1 };
    const error = await time.until(errorOf(log.controller.beat({ ...beat, disk: room, memory: room })));
    expect(error.code).toBe('not-leader');
    expect(time.monotonicMs() - before).toBeLessThanOrEqual(BEAT_TIMEOUT_MS);
  });
});

describe('topics', () => {
  const SETTINGS = topicSettingsOf({ partitions: 2 }) as TopicSettings;

  test('can be created, altered and deleted through a follower, which sees each change on return', async () => {
    const { time, log } = setUp({ local: 2 });
    await time.until(log.createTopic('bids', SETTINGS));
    await time.until(log.append({ topic: 'bids', partition: 1 }, batchOf('a')));
    await time.until(log.alterTopic('bids', { retention: 'state' }));
    expect(log.describe().topics.find(({ name }) => name === 'bids')).toMatchObject({ copies: 3, retention: 'state' });
    await time.until(log.deleteTopic('bids'));
    expect(log.topics.map(({ name }) => name)).toEqual(['orders']);
    expect(await time.until(errorOf(log.deleteTopic('bids')))).toMatchObject({ code: 'unknown-topic' });
  });

  test("created by another process are found, even if the local node's metadata is stale", async () => {
    const { time, cluster, log, three } = setUp({ local: 2 });
    await time.until(log.topic('orders'));
    const behind = await three.describe();
    three.describe = () => Promise.resolve(behind);
    cluster.createTopic({ name: 'bids' });
    await time.until(log.append({ topic: 'bids', partition: 0 }, batchOf('a')));
    await time.advance(5_000);
    expect(log.topics.map(({ name }) => name)).toEqual(['orders', 'bids']);
    expect(await time.until(errorOf(log.append({ topic: 'nix', partition: 0 }, batchOf('a'))))).toMatchObject({
      code: 'unknown-topic',
      message: expect.stringContaining('there is no topic nix'),
    });
  });

  test('that are deleted end their tails, even if the name is reused at once', async () => {
    const { time, cluster, log } = setUp();
    await time.until(log.append(TARGET, batchOf('old')));
    const received: string[] = [];
    const ended = errorOf(
      new Promise((resolve, reject) => {
        log.tail(TARGET, asOffset(1)).subscribe({
          next: ({ batches }) => received.push(...valuesIn([batches])),
          error: reject,
          complete: () => resolve(undefined),
        });
      }),
    );
    await time.advance(100);
    cluster.topics = [];
    cluster.createTopic({ name: 'orders' });
    cluster.log('orders').append(batchOf('new'));
    expect(await time.until(ended)).toMatchObject({ code: 'unknown-topic' });
    expect(received).toEqual(['old']);
  });

  test('recreated under the same name get no calls that were meant for the old topic', async () => {
    const { time, cluster, log, partitionLog } = setUp();
    const { id } = await time.until(log.topic('orders'));
    const before = { ...TARGET, id };
    await time.until(log.append(before, batchOf('old')));
    cluster.elect(NO_NODE);
    const pending = errorOf(log.append(TARGET, batchOf('late')));
    await time.advance(100);
    cluster.topics = [];
    cluster.logs.delete(partitionLog.group);
    cluster.createTopic({ name: 'orders' });
    cluster.elect(asNodeId(1));
    expect(await time.until(pending)).toMatchObject({ code: 'unknown-topic', outcome: 'rejected' });
    for (const call of [log.append(before, batchOf('late')), log.barrier(before), log.extent(before)])
      expect((await time.until(errorOf(call))).code).toBe('unknown-topic');
    expect(valuesIn(cluster.log('orders').batches)).toEqual([]);
    await time.until(log.append(TARGET, batchOf('new')));
    expect(valuesIn(cluster.log('orders').batches)).toEqual(['new']);
  });
});

test('the level stays with the topics when the describing node has restarted and knows neither', async () => {
  const { time, log, one } = setUp({ local: 0 });
  await time.until(log.topic('orders'));
  const known = { ...(await time.until(one.describe())), metadataOffset: asOffset(50) };
  one.describe = async () => known;
  await time.until(log.refresh());
  one.describe = async () => ({ ...known, metadataOffset: NO_OFFSET, level: 1, topics: [] });
  await time.until(log.refresh());
  expect(log.describe()).toMatchObject({ level: THIS_PROGRAM.level, topics: [{ name: 'orders' }] });
});

test('a fetch of a committed offset that no replica gives fails at its deadline', async () => {
  const { time, log, cluster } = setUp({ local: 2 });
  const { firstOffset } = await time.until(log.append(TARGET, batchOf('a')));
  for (const node of cluster.nodes) node.lagBehind(1);
  const fetching = log.fetch(TARGET, firstOffset, { maxBytes: 1024, maxWaitMs: 0, isCommitted: true });
  expect(await time.until(errorOf(fetching))).toMatchObject({ code: 'not-ready' });
});

test("a process without a log node takes the median of the clocks from the cluster's descriptions", async () => {
  const { time, cluster, log } = setUp();
  await time.until(log.refresh());
  // A node of an earlier release tells none.
  expect(log.medianMs).toBeNull();
  for (const aheadMs of [3_600_000, -3_600_000]) {
    for (const node of cluster.nodes) {
      const describeNode = Object.getPrototypeOf(node).describe.bind(node);
      node.describe = async () => ({ ...(await describeNode()), medianMs: time.wallMs() + aheadMs });
    }
    await time.until(log.refresh());
    await time.until(log.refresh());
    expect(log.medianMs).toBe(time.wallMs() + aheadMs);
  }
  expect(log.describe()).not.toHaveProperty('medianMs');
});
