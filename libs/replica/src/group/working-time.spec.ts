import { describe, expect, test } from '@jest/globals';
import { IDEMPOTENCY_KEY_MS, LEVEL_OF, asOffset, asTerm } from '#kernel';
import { idempotencySession, producerSession } from '#wire';
import { LogState } from '../log-state/log-state.js';
import { SESSION_LIMITS } from '../log-state/session-table.js';
import { ReplicaCluster, textBatch, type ReplicaClusterOptions } from '../testing/replica-cluster.js';

const MINUTE = 60_000;
const MONTH = 30 * 24 * 60 * MINUTE;

class Cluster extends ReplicaCluster {
  constructor(options: ReplicaClusterOptions = {}) {
    super({ nodes: 1, level: LEVEL_OF.lostTime, ...options });
  }

  /** Writes under the key, and returns whether the log has taken that for a repeat. */
  knows(key: string): boolean {
    return this.write(key, { session: idempotencySession(key) }).duplicate;
  }

  /** Kills all machines, and starts them with clocks that are this much later. */
  outage(ms: number): void {
    for (const machine of this.machines) machine.kill();
    this.time.wallOffsetMs += ms;
    for (const machine of this.machines) machine.start();
  }

  get lastOffset(): number {
    return this.elect().group().lastOffset;
  }
}

describe('an idempotency key', () => {
  test.each([1, 3])('outlasts an outage of a month of %i nodes, and then has the rest of its five minutes', (nodes) => {
    const cluster = new Cluster({ nodes, tickMs: 250 });
    cluster.knows('a');
    cluster.time.pass(4 * MINUTE);
    cluster.knows('b');
    cluster.outage(MONTH);
    expect(cluster.knows('a')).toBe(true);
    cluster.time.pass(MINUTE - 5000);
    expect(cluster.knows('a')).toBe(true);
    cluster.time.pass(10_000);
    expect([cluster.knows('a'), cluster.knows('b')]).toEqual([false, true]);
  });

  test('is known to a new leader that has not committed anything yet', () => {
    const cluster = new Cluster();
    const first = cluster.write('a', { session: idempotencySession('a') });
    cluster.time.pass(3000);
    cluster.outage(MONTH);
    cluster.time.runUntil(() => cluster.machines[0].group().isLeader);
    const repeat = cluster.append(cluster.machines[0], textBatch('a', idempotencySession('a')));
    expect(cluster.finish(repeat)).toMatchObject({ ...first, duplicate: true });
  });

  test('outlasts the time in which two of three nodes are down', () => {
    const cluster = new Cluster({ nodes: 3, tickMs: 250 });
    cluster.knows('a');
    const others = cluster.others(cluster.elect());
    for (const machine of others) machine.kill();
    cluster.time.pass(6 * MINUTE);
    others[0].start();
    expect(cluster.knows('a')).toBe(true);
  });

  test('outlasts a hundred outages, each shorter than its five minutes', () => {
    const cluster = new Cluster();
    cluster.knows('a');
    for (let i = 0; i < 100; i++) {
      cluster.outage(MINUTE);
      cluster.elect();
    }
    expect(cluster.knows('a')).toBe(true);
    cluster.time.pass(IDEMPOTENCY_KEY_MS);
    expect(cluster.knows('a')).toBe(false);
  });

  test.each(['an append', 'a read', 'a tick'])('outlasts a stopped process, which goes on with %s', (next) => {
    const cluster = new Cluster();
    cluster.knows('a');
    const machine = cluster.elect();
    const { term } = machine.group();
    machine.stoppedMs += MONTH;
    if (next === 'a read') cluster.finish(cluster.barrier(machine));
    if (next === 'a tick') cluster.time.pass(2000);
    expect(cluster.knows('a')).toBe(true);
    cluster.knows('b');
    expect([cluster.knows('a'), machine.group().term]).toEqual([true, term]);
    cluster.time.pass(IDEMPOTENCY_KEY_MS + 1000);
    expect(cluster.knows('a')).toBe(false);
  });

  test('outlasts a suspension of the machine', () => {
    const cluster = new Cluster();
    cluster.knows('a');
    const machine = cluster.elect();
    const before = machine.group().state.logTime;
    machine.suspendedMs += MONTH;
    cluster.time.pass(2000);
    expect(cluster.write('b').logTime).toBeGreaterThan(before + MONTH);
    expect(cluster.knows('a')).toBe(true);
  });

  test('outlasts the time in which the disk is full', () => {
    const cluster = new Cluster({ reserveBytes: 1024 * 1024 });
    cluster.knows('a');
    const { disk } = cluster.elect();
    disk.faults.capacityBytes = disk.usedBytes + 100_000;
    cluster.time.pass(6 * MINUTE);
    expect(() => cluster.knows('a')).toThrow('full');
    disk.faults.capacityBytes += 64 * 1024 * 1024;
    cluster.time.pass(5000);
    cluster.knows('b');
    expect(cluster.knows('a')).toBe(true);
  });

  test('outlasts the loss of the other voters, after which the last copy is revived', () => {
    const cluster = new Cluster({ nodes: 3 });
    cluster.knows('a');
    cluster.converge();
    const [last, ...lost] = cluster.others(cluster.elect()).concat(cluster.elect());
    for (const machine of lost) machine.kill();
    last.stoppedMs += MONTH;
    last.group().revive(asTerm(5000));
    expect(cluster.knows('a')).toBe(true);
    cluster.knows('b');
    expect(cluster.knows('a')).toBe(true);
  });

  test('outlasts an outage that only a checkpoint tells of, also for a follower that gets the trimmed log', () => {
    const cluster = new Cluster({ log: { segmentBytes: 1024 } });
    cluster.knows('a');
    cluster.outage(MONTH);
    for (let i = 0; i < 30; i++) cluster.write('x'.repeat(100));
    const group = cluster.elect().group();
    group.trimBefore(asOffset(group.lastOffset));
    cluster.time.pass(1000);
    expect(group.logStartOffset).toBeGreaterThan(10);
    expect(LogState.decode(group.checkpoints.base.bytes).sessions.idempotencyKeyCount).toBe(1);
    cluster.outage(0);
    expect(cluster.knows('a')).toBe(true);
  });

  test('is forgotten by an idle log, although its node restarts just before the key is used again', () => {
    const cluster = new Cluster();
    cluster.knows('daily');
    cluster.time.pass(6 * MINUTE);
    cluster.outage(1000);
    expect(cluster.knows('daily')).toBe(false);
  });

  test('ages through an outage while a node may not know lost time', () => {
    const cluster = new Cluster({ level: LEVEL_OF.lostTime - 1 });
    cluster.knows('a');
    cluster.outage(MONTH);
    expect(cluster.knows('a')).toBe(false);
    const { lastOffset } = cluster;
    cluster.time.pass(6 * MINUTE);
    expect(cluster.lastOffset).toBe(lastOffset);
  });
});

test('an idle log appends one time record after its last write, and no more', () => {
  const cluster = new Cluster();
  const { lastOffset } = cluster.write('a');
  cluster.time.pass(IDEMPOTENCY_KEY_MS - 2000);
  expect(cluster.lastOffset).toBe(lastOffset);
  cluster.time.pass(20 * MINUTE);
  expect(cluster.lastOffset).toBe(lastOffset + 1);
});

test('producer ids and Kafka’s producers outlast an outage, also the evicted ones', () => {
  const cluster = new Cluster({ limits: { sessions: { ...SESSION_LIMITS, sessionsMax: 2 } } });
  const [evicted, kept] = [1, 2].map((producerId) => producerSession({ producerId, epoch: 0, firstNumber: 0 }));
  cluster.write('evicted', { session: evicted });
  cluster.write('kept', { session: kept });
  const own = { low: cluster.finish(cluster.openSession(cluster.elect())).firstOffset, high: 0, sequence: 1 };
  cluster.write('own', { session: own });
  cluster.outage(MONTH);
  expect(cluster.write('own', { session: own }).duplicate).toBe(true);
  expect(cluster.write('kept', { session: kept }).duplicate).toBe(true);
  expect(() => cluster.write('evicted', { session: evicted })).toThrow('is in the log already');
});
