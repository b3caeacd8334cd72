import { describe, expect, test } from '@jest/globals';
import { asNodeId, logTimeNow } from '#kernel';
import { ReplicaCluster, type ClusterMachine } from '../testing/replica-cluster.js';

const HOUR_MS = 3_600_000;

/** Three nodes whose only group is the metadata. */
const threeNodes = (): ReplicaCluster => {
  const cluster = new ReplicaCluster({ groups: [0] });
  cluster.elect(0);
  cluster.time.pass(2000);
  return cluster;
};

const restart = (machine: ClusterMachine, wallOffsetMs: number): void => {
  machine.kill();
  machine.wallOffsetMs = wallOffsetMs;
  machine.start();
};

const errorOf = ({ time }: ReplicaCluster, { replica }: ClusterMachine): number =>
  Math.abs(logTimeNow(replica!.clock) - time.wallMs());

describe.each([HOUR_MS, -HOUR_MS])('with one of three clocks off by %d ms', (offMs) => {
  test('every node knows the right time, however long ago the clock was set', () => {
    const cluster = threeNodes();
    cluster.others(cluster.elect(0))[0].wallOffsetMs = offMs;
    for (const passedMs of [200, 60_000]) {
      cluster.time.pass(passedMs);
      for (const machine of cluster.machines) expect(errorOf(cluster, machine)).toBeLessThan(50);
    }
  });

  test('a follower that has started with that clock learns the right time', () => {
    const cluster = threeNodes();
    const [follower] = cluster.others(cluster.elect(0));
    restart(follower, offMs);
    expect(follower.replica!.wallClocks.clusterMs()).toBeNull();
    cluster.time.pass(2000);
    expect(errorOf(cluster, follower)).toBeLessThan(50);
  });

  test('the sole voter of a partition stamps the right time from its start on', () => {
    const cluster = threeNodes();
    const [alone] = cluster.others(cluster.elect(0));
    restart(alone, offMs);
    alone.open(1, [alone.id]);
    for (const passedMs of [2000, 60_000]) {
      cluster.time.pass(passedMs);
      expect(Math.abs(cluster.write('a').logTime - cluster.time.wallMs())).toBeLessThan(50);
    }
  });
});

test('a sole voter leads after an election timeout if no other node answers', () => {
  const cluster = threeNodes();
  const [alone, ...others] = cluster.machines;
  for (const other of others) other.kill();
  restart(alone, 0);
  alone.open(1, [alone.id]);
  expect(cluster.elect()).toBe(alone);
});

test('frames that have waited for a stalled process do not set its time back', () => {
  const cluster = threeNodes();
  const [stalled] = cluster.machines;
  const { wallClocks } = stalled.replica!;
  expect(errorOf(cluster, stalled)).toBe(0);
  for (const peer of [2, 3]) wallClocks.recordPeer(asNodeId(peer), cluster.time.wallMs() - 20_000);
  expect(errorOf(cluster, stalled)).toBe(0);
});
