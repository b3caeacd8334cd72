import { describe, expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { valuesAt } from '../testing/log-contents.js';
import { Pending, ReplicaCluster, textBatch, type ClusterMachine } from '../testing/replica-cluster.js';

const SMALL = { segmentBytes: 4096, preallocateFirstBytes: 0, preallocateBytes: 0 };

const fill = (cluster: ReplicaCluster, from: number, to: number): void => {
  const leader = cluster.elect();
  const pending = [];
  for (let i = from; i <= to; i++) pending.push(cluster.append(leader, textBatch(`${i}`.padEnd(200, '.'))));
  for (const each of pending) cluster.finish(each);
};

const trim = (cluster: ReplicaCluster, machine: ClusterMachine, offset: number): void => {
  const pending = new Pending<null>();
  machine.group().trimBefore(asOffset(offset), (error) => pending.settle(error));
  cluster.time.runUntil(() => pending.isDone);
  expect(pending.error).toBeNull();
};

const numbersAt = (cluster: ReplicaCluster, machine: ClusterMachine): number[] =>
  valuesAt(cluster, machine, { from: machine.group().logStartOffset }).map((value) => parseInt(value, 10));

const sequence = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i);

describe('trimming', () => {
  test('deletes whole segments below the offset and keeps everything from it on', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    fill(cluster, 1, 100);
    cluster.converge();
    const leader = cluster.elect();
    const { segments } = leader.group().status();
    trim(cluster, leader, 60);
    expect(leader.group().status().segments).toBeLessThan(segments);
    expect(leader.group().logStartOffset).toBeGreaterThan(1);
    expect(leader.group().logStartOffset).toBeLessThanOrEqual(60);
    const kept = numbersAt(cluster, leader);
    expect(kept[kept.length - 1]).toBe(100);
    expect(kept[0]).toBeLessThanOrEqual(59);
    const below = new Pending<unknown>();
    leader.group().read({ from: asOffset(1), maxBytes: 100 }, below.settle);
    expect(below.error?.code).toBe('offset-out-of-range');
    const { logStartOffset } = leader.group();
    expect(below.error?.details).toEqual({ logStartOffset, trimmedRecordsEnd: logStartOffset });
  });

  test('deletes the last record too if its segment was closed by age, and appends continue', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    cluster.write('her address');
    cluster.converge();
    const leader = cluster.elect();
    expect(leader.group().closeSegmentAfter(60_000)).toBe(false);
    cluster.time.pass(60_000);
    for (const machine of cluster.machines) {
      expect(machine.group().closeSegmentAfter(50_000)).toBe(true);
      cluster.time.runUntil(() => machine.group().status().segments === 2);
      trim(cluster, machine, machine.group().status().lastOffset + 1);
      expect(machine.group().status()).toMatchObject({ segments: 1, logStartOffset: leader.group().lastOffset + 1 });
      expect(machine.group().closeSegmentAfter(0)).toBe(false);
    }
    leader.crash();
    cluster.elect(1, leader);
    leader.start();
    cluster.write('goes on');
    cluster.converge();
    expect(valuesAt(cluster, leader, { from: leader.group().logStartOffset })).toEqual(['goes on']);
  });

  test('keeps young records when an idle partition has just got an append', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    fill(cluster, 1, 100);
    cluster.time.pass(60_000);
    const leader = cluster.elect();
    const retained = () => leader.group().retainedFrom({ ageMs: 70_000, bytes: null });
    expect(retained()).toBe(1);
    cluster.append(leader, textBatch('the first after a minute'));
    expect(retained()).toBe(1);
    expect(leader.group().closeSegmentAfter(70_000)).toBe(false);
  });

  test('does not go beyond what is committed', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    fill(cluster, 1, 50);
    const leader = cluster.elect();
    trim(cluster, leader, 1_000_000);
    fill(cluster, 51, 60);
    expect(numbersAt(cluster, leader).slice(-10)).toEqual(sequence(51, 60));
  });

  test('keeps sessions, configuration and log time across a restart', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    const id = cluster.finish(cluster.openSession(cluster.elect())).firstOffset;
    const answer = cluster.write('in session', { session: { low: id, high: 0, sequence: 1 } });
    fill(cluster, 1, 100);
    const last = cluster.write('last');
    cluster.converge();
    for (const machine of cluster.machines) {
      trim(cluster, machine, 90);
      machine.crash();
    }
    for (const machine of cluster.machines) {
      machine.wallOffsetMs = -3_600_000;
      machine.start();
    }
    const again = cluster.write('in session', { session: { low: id, high: 0, sequence: 1 } });
    expect(again).toMatchObject({ firstOffset: answer.firstOffset, duplicate: true });
    expect(cluster.write('next').logTime).toBeGreaterThanOrEqual(last.logTime + 1000);
    expect(cluster.elect().group().configuration.voters).toEqual([1, 2, 3]);
  });

  test('sends a snapshot, then the retained log, to a follower that missed trimmed entries', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    const id = cluster.finish(cluster.openSession(cluster.elect())).firstOffset;
    const answer = cluster.write('in session', { session: { low: id, high: 0, sequence: 1 } });
    const leader = cluster.elect();
    const [lagging] = cluster.others(leader);
    lagging.crash();
    fill(cluster, 1, 200);
    cluster.converge();
    trim(cluster, leader, 150);
    lagging.start();
    cluster.converge();
    expect(lagging.group().counters.snapshotsInstalled).toBe(1);
    // The follower has every batch from the trim offset on.
    expect(numbersAt(cluster, lagging).slice(-50)).toEqual(sequence(151, 200));
    expect(lagging.group().logStartOffset).toBeLessThanOrEqual(150);
    // It knows the sessions, also after a restart, and leads with them.
    lagging.crash();
    lagging.start();
    cluster.converge();
    leader.group().transferLeadership(lagging.id, () => {});
    cluster.time.runUntil(() => cluster.leader() === lagging);
    const again = cluster.write('in session', { session: { low: id, high: 0, sequence: 1 } });
    expect(again).toMatchObject({ firstOffset: answer.firstOffset, duplicate: true, node: lagging.id });
  });

  test('leaves log time as it is on a follower that gets a snapshot after a long absence', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    cluster.write('before');
    const leader = cluster.elect();
    const [lagging] = cluster.others(leader);
    cluster.cutOff(lagging);
    cluster.time.pass(60_000);
    fill(cluster, 1, 200);
    trim(cluster, leader, 150);
    cluster.network.heal();
    cluster.time.runUntil(() => lagging.group().counters.snapshotsInstalled === 1);
    expect(lagging.group().currentLogTime).toBeLessThan(leader.group().currentLogTime + 1000);
  });

  test('keeps records deleted on a follower that learns of the deletion by a snapshot, also after its restart', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    const leader = cluster.elect();
    const [lagging] = cluster.others(leader);
    lagging.crash();
    fill(cluster, 1, 50);
    const deleted = new Pending<null>();
    leader.group().appends.deleteBefore(asOffset(40), (error) => deleted.settle(error));
    cluster.time.runUntil(() => deleted.isDone);
    expect(leader.group().reads.start.logStartOffset).toBe(40);
    fill(cluster, 51, 200);
    cluster.converge();
    trim(cluster, leader, 150);
    lagging.start();
    cluster.converge();
    expect(lagging.group().counters.snapshotsInstalled).toBe(1);
    lagging.crash();
    lagging.start();
    cluster.converge();
    expect(cluster.machines.map((machine) => machine.group().state.deletedBefore)).toEqual([40, 40, 40]);
  });

  test('brings a follower up to date by snapshot twice in a row', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    fill(cluster, 1, 10);
    const leader = cluster.elect();
    const [lagging] = cluster.others(leader);
    for (let round = 1; round <= 2; round++) {
      lagging.crash();
      fill(cluster, round * 100, round * 100 + 99);
      for (const machine of cluster.up) trim(cluster, machine, cluster.elect().group().commitOffset - 20);
      lagging.start();
      cluster.converge();
    }
    expect(numbersAt(cluster, lagging).slice(-20)).toEqual(sequence(280, 299));
    expect(lagging.group().status().damaged).toBe(false);
  });

  test('does not install a snapshot whose state does not parse', () => {
    const cluster = new ReplicaCluster({ log: SMALL });
    fill(cluster, 1, 50);
    cluster.converge();
    const [machine] = cluster.others(cluster.elect());
    const before = machine.group().status();
    machine.group().receive({
      type: 'snapshot-request',
      from: cluster.elect().id,
      to: machine.id,
      term: before.term,
      snapshot: {
        offset: asOffset(10_000),
        term: before.term,
        configuration: before.configuration,
        state: Buffer.from('nonsense'),
      },
    });
    cluster.time.pass(10);
    expect(machine.group().commitOffset).toBe(before.commitOffset);
    expect(machine.group().counters.snapshotsInstalled).toBe(0);
  });
});
