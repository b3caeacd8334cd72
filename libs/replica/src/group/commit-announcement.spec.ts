import { describe, expect, test } from '@jest/globals';
import { ANNOUNCE_AFTER_MS } from '../replica-node.js';
import { ReplicaCluster, textBatch, type ClusterMachine } from '../testing/replica-cluster.js';

/** A cluster with an idle log whose next heartbeat is far off. */
const idleCluster = (): { cluster: ReplicaCluster; leader: ClusterMachine; followers: ClusterMachine[] } => {
  const cluster = new ReplicaCluster({ heartbeatMs: 500, electionTimeoutMs: 5000 });
  const leader = cluster.elect();
  cluster.write('before');
  cluster.converge();
  const peerCount = leader.group().status().peers.length;
  expect(peerCount).toBe(2);
  // Just after a heartbeat, the next one disturbs nothing for a while.
  const { framesPosted } = cluster.network;
  cluster.time.runUntil(() => cluster.network.framesPosted > framesPosted);
  cluster.time.pass(20);
  return { cluster, leader, followers: cluster.others(leader) };
};

const countBehind = (followers: readonly ClusterMachine[], leader: ClusterMachine): number =>
  followers.filter((follower) => follower.group().readableOffset < leader.group().readableOffset).length;

describe('followers learn of a commit', () => {
  test('with the next entries, without an extra message', () => {
    const { cluster, leader, followers } = idleCluster();
    cluster.finish(cluster.append(leader, textBatch('one')));
    expect(countBehind(followers, leader)).toBe(2);
    const posted = cluster.network.framesPosted;
    const second = cluster.append(leader, textBatch('two'));
    cluster.time.runUntil(() => countBehind(followers, leader) === 0);
    // The frames are one append to each follower and at most their two responses.
    expect(cluster.network.framesPosted - posted).toBeLessThanOrEqual(4);
    cluster.finish(second);
  });

  test('soon, when no entries follow', () => {
    const { cluster, leader, followers } = idleCluster();
    cluster.finish(cluster.append(leader, textBatch('one')));
    expect(countBehind(followers, leader)).toBe(2);
    cluster.time.pass(ANNOUNCE_AFTER_MS + 2);
    expect(countBehind(followers, leader)).toBe(0);
  });

  test('at once, when the append asks for notifyFollowers', () => {
    const { cluster, leader, followers } = idleCluster();
    const posted = cluster.network.framesPosted;
    cluster.finish(cluster.append(leader, textBatch('one'), { notifyFollowers: true }));
    // The frames: entries to both followers, one or two responses, and the announcement to both, sent in the turn of the commit.
    expect(cluster.network.framesPosted - posted).toBeGreaterThanOrEqual(5);
    cluster.time.runUntil(() => countBehind(followers, leader) === 0);
  });

  test('with the heartbeat round of a barrier', () => {
    const { cluster, leader, followers } = idleCluster();
    cluster.finish(cluster.append(leader, textBatch('one')));
    // Both followers are known to have it when their answers have come.
    const last = leader.group().commitOffset;
    cluster.time.runUntil(() =>
      leader
        .group()
        .status()
        .peers.every((peer) => peer.match >= last),
    );
    cluster.finish(cluster.barrier(leader));
    expect(countBehind(followers, leader)).toBeLessThan(2);
  });

  test('within the announcement delay in each of many groups', () => {
    const groups = Array.from({ length: 20 }, (_, i) => i + 1);
    const cluster = new ReplicaCluster({ groups });
    for (const group of groups) cluster.write(`in ${group}`, { group });
    cluster.time.pass(ANNOUNCE_AFTER_MS + 2);
    for (const group of groups) {
      const leader = cluster.leader(group)!;
      for (const machine of cluster.machines) {
        expect(machine.group(group).readableOffset).toBe(leader.group(group).readableOffset);
      }
    }
  });
});
