import { describe, expect, test } from '@jest/globals';
import { idempotencySession } from '#wire';
import { valuesAt } from '../testing/log-contents.js';
import { ReplicaCluster, textBatch, type ClusterMachine } from '../testing/replica-cluster.js';

const session = (id: number, sequence: number) => ({ low: id, high: 0, sequence });

const open = (cluster: ReplicaCluster): number => cluster.finish(cluster.openSession(cluster.elect())).firstOffset;

/** Appends a batch of a session through the current leader, once there is one. */
const write = (cluster: ReplicaCluster, id: number, sequence: number, value = `${sequence}`) =>
  cluster.finish(cluster.append(cluster.elect(), textBatch(value, session(id, sequence))));

const attempt = (cluster: ReplicaCluster, machine: ClusterMachine, id: number, sequence: number) =>
  cluster.append(machine, textBatch(`${sequence}`, session(id, sequence)));

describe('a session', () => {
  test('has the offset that opened it as its id', () => {
    const cluster = new ReplicaCluster();
    const first = open(cluster);
    const second = open(cluster);
    expect(second).toBeGreaterThan(first);
    expect(write(cluster, first, 1).duplicate).toBe(false);
  });

  test('gets the original offsets for a retried batch', () => {
    const cluster = new ReplicaCluster();
    const id = open(cluster);
    const first = write(cluster, id, 1);
    const again = write(cluster, id, 1);
    expect(again).toEqual({ ...first, duplicate: true });
    expect(valuesAt(cluster, cluster.elect())).toEqual(['1']);
  });

  test('appends a batch once if it is retried while the first attempt is in flight', () => {
    const cluster = new ReplicaCluster();
    const id = open(cluster);
    const leader = cluster.elect();
    const first = attempt(cluster, leader, id, 1);
    const second = attempt(cluster, leader, id, 1);
    expect(second.isDone).toBe(false);
    expect(cluster.finish(second).firstOffset).toBe(cluster.finish(first).firstOffset);
    expect(second.value!.duplicate).toBe(true);
    expect(valuesAt(cluster, leader)).toEqual(['1']);
  });

  test('may have many batches in flight, in order', () => {
    const cluster = new ReplicaCluster();
    const id = open(cluster);
    const leader = cluster.elect();
    const pending = [1, 2, 3, 4].map((sequence) => attempt(cluster, leader, id, sequence));
    for (const each of pending) cluster.finish(each);
    expect(valuesAt(cluster, leader)).toEqual(['1', '2', '3', '4']);
  });

  test('gets sequence-gap for a skipped sequence, and continues once the gap is filled', () => {
    const cluster = new ReplicaCluster();
    const id = open(cluster);
    const leader = cluster.elect();
    const gap = attempt(cluster, leader, id, 2);
    expect(gap.error?.code).toBe('sequence-gap');
    expect(gap.error?.outcome).toBe('rejected');
    expect(gap.error?.details).toEqual({ expected: 1 });
    write(cluster, id, 1);
    write(cluster, id, 2);
    expect(valuesAt(cluster, leader)).toEqual(['1', '2']);
  });

  test('gets sequence-reused for a sequence that is too old to be deduplicated', () => {
    const cluster = new ReplicaCluster();
    const id = open(cluster);
    for (let sequence = 1; sequence <= 9; sequence++) write(cluster, id, sequence);
    const leader = cluster.elect();
    expect(attempt(cluster, leader, id, 1).error?.code).toBe('sequence-reused');
    expect(attempt(cluster, leader, id, 2).value?.duplicate).toBe(true);
    expect(attempt(cluster, leader, id, 0).error?.code).toBe('bad-request');
  });

  test('that was never opened is refused', () => {
    const cluster = new ReplicaCluster();
    const { error } = attempt(cluster, cluster.elect(), 12345, 1);
    expect(error?.code).toBe('session-expired');
    expect(error?.outcome).toBe('rejected');
  });

  test('is deduplicated by the next leader, even for a batch that the old one never answered', () => {
    const cluster = new ReplicaCluster();
    const id = open(cluster);
    const first = write(cluster, id, 1);
    const old = cluster.elect();
    // The second batch is committed by the others, and the leader's answer is lost with it.
    cluster.network.block(cluster.others(old)[0].id, old.id);
    cluster.network.block(cluster.others(old)[1].id, old.id);
    attempt(cluster, old, id, 2);
    cluster.time.pass(5);
    old.crash();
    cluster.network.heal();
    const second = write(cluster, id, 2);
    expect(second.duplicate).toBe(true);
    expect(write(cluster, id, 1)).toMatchObject({
      firstOffset: first.firstOffset,
      logTime: first.logTime,
      duplicate: true,
    });
    old.start();
    cluster.converge();
    for (const machine of cluster.machines) expect(valuesAt(cluster, machine)).toEqual(['1', '2']);
  });

  test('may resend a batch that was truncated from the log of a deposed leader', () => {
    const cluster = new ReplicaCluster();
    const id = open(cluster);
    const old = cluster.elect();
    cluster.cutOff(old);
    const lost = attempt(cluster, old, id, 1);
    const next = cluster.elect(1, old);
    const kept = cluster.finish(attempt(cluster, next, id, 1));
    expect(kept.duplicate).toBe(false);
    cluster.network.heal();
    cluster.time.runUntil(() => lost.isDone);
    expect(lost.error?.outcome).toBe('rejected');
    cluster.converge();
    // The old leader's session table matches its truncated log, and is correct when it leads again.
    old.group().campaign();
    next.group().transferLeadership(old.id, () => {});
    cluster.time.runUntil(() => cluster.leader() === old);
    expect(attempt(cluster, old, id, 1).value).toMatchObject({ firstOffset: kept.firstOffset, duplicate: true });
    write(cluster, id, 2);
    expect(valuesAt(cluster, old)).toEqual(['1', '2']);
  });

  test('survives a power failure of all nodes, restored from the log or from checkpoints', () => {
    for (const checkpointBytes of [1, 1000, 1_000_000]) {
      const cluster = new ReplicaCluster({ limits: { checkpointBytes } });
      const id = open(cluster);
      const answers = Array.from({ length: 12 }, (_, i) => write(cluster, id, i + 1));
      cluster.converge();
      for (const machine of cluster.machines) machine.crash();
      for (const machine of cluster.machines) machine.start();
      const again = write(cluster, id, 12);
      expect(again).toMatchObject({ firstOffset: answers[11].firstOffset, duplicate: true });
      expect(attempt(cluster, cluster.elect(), id, 14).error?.code).toBe('sequence-gap');
      expect(write(cluster, id, 13).duplicate).toBe(false);
      expect(valuesAt(cluster, cluster.elect())).toHaveLength(13);
    }
  });

  test('expires by log time, and only by it', () => {
    const cluster = new ReplicaCluster({ limits: { sessions: limits({ sessionIdleMsMax: 10_000 }) } });
    const id = open(cluster);
    write(cluster, id, 1);
    const leader = cluster.elect();
    // The log is then ahead of the clocks, and log time advances at nine tenths of real time.
    for (const machine of cluster.machines) machine.wallOffsetMs = -60_000;
    cluster.time.pass(10_500);
    write(cluster, id, 2);
    cluster.time.pass(11_500);
    expect(attempt(cluster, leader, id, 3).error?.code).toBe('session-expired');
    cluster.write('others move the log time on');
    expect(leader.group().status().sessions).toBe(0);
  });

  test('that is used does not expire', () => {
    const cluster = new ReplicaCluster({ limits: { sessions: limits({ sessionIdleMsMax: 10_000 }) } });
    const id = open(cluster);
    for (let sequence = 1; sequence <= 5; sequence++) {
      cluster.time.pass(9000);
      write(cluster, id, sequence);
    }
  });

  test('is evicted beyond the limit, least recently used first, and stays expired after a restart', () => {
    const cluster = new ReplicaCluster({ limits: { sessions: limits({ sessionsMax: 2 }) } });
    const [first, second] = [open(cluster), open(cluster)];
    write(cluster, first, 1);
    const third = open(cluster);
    const leader = cluster.elect();
    expect(attempt(cluster, leader, second, 1).error?.code).toBe('session-expired');
    write(cluster, first, 2);
    write(cluster, third, 1);
    for (const machine of cluster.machines) machine.crash();
    for (const machine of cluster.machines) machine.start();
    expect(attempt(cluster, cluster.elect(), second, 1).error?.code).toBe('session-expired');
    write(cluster, first, 3);
  });
});

describe('an idempotency key', () => {
  test('makes a retry take effect once, also across failover', () => {
    const cluster = new ReplicaCluster();
    const key = idempotencySession('order-17');
    const first = cluster.write('order', { session: key });
    expect(first.duplicate).toBe(false);
    cluster.elect().crash();
    const again = cluster.write('order', { session: key });
    expect(again).toMatchObject({ firstOffset: first.firstOffset, logTime: first.logTime, duplicate: true });
    expect(valuesAt(cluster, cluster.elect())).toEqual(['order']);
  });

  test('that is reused for another batch is a conflict', () => {
    const cluster = new ReplicaCluster();
    const key = idempotencySession('order-17');
    cluster.write('order', { session: key });
    const { error } = cluster.append(cluster.elect(), textBatch('another', key));
    expect(error?.code).toBe('idempotency-conflict');
    expect(error?.outcome).toBe('rejected');
  });

  test('expires by log time and may then be used anew', () => {
    const cluster = new ReplicaCluster({ limits: { sessions: limits({ idempotencyKeyMsMax: 1000 }) } });
    const key = idempotencySession('order-17');
    cluster.write('order', { session: key });
    cluster.time.pass(2000);
    expect(cluster.write('order', { session: key }).duplicate).toBe(false);
  });

  test('is never evicted for newer keys, which are rejected beyond the limit', () => {
    const cluster = new ReplicaCluster({
      limits: { sessions: limits({ idempotencyKeysMax: 2, idempotencyKeyMsMax: 10_000 }) },
    });
    const [first, second, third] = ['a', 'b', 'c'].map(idempotencySession);
    const { firstOffset } = cluster.write('a', { session: first });
    cluster.write('b', { session: second });
    const { error } = cluster.append(cluster.elect(), textBatch('c', third));
    expect(error).toMatchObject({ code: 'overloaded', outcome: 'rejected' });
    expect(cluster.write('a', { session: first })).toMatchObject({ firstOffset, duplicate: true });
    cluster.write('without a key');
    cluster.time.pass(10_000);
    expect(cluster.write('c', { session: third }).duplicate).toBe(false);
    expect(valuesAt(cluster, cluster.elect())).toEqual(['a', 'b', 'without a key', 'c']);
  });
});

const limits = (overrides: object) => ({
  sessionsMax: 100,
  idempotencyKeysMax: 100,
  sessionIdleMsMax: 3_600_000,
  idempotencyKeyMsMax: 3_600_000,
  ...overrides,
});
