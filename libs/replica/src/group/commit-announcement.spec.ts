import { describe, expect, test } from '@jest/globals';
import { ANNOUNCE_AFTER_MS } from '../replica-node.js';
import { ReplicaCluster, textBatch, type ClusterMachine } from '../testing/replica-cluster.js';
import { SKIPPED_MAX } from './announcements.js';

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
    cluster.time.runUntil(() => countBehind(followers, leader) < 2);
    // The frames are an append to the follower that is not spare, and at most its response.
    expect(cluster.network.framesPosted - posted).toBeLessThanOrEqual(2);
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

describe('a spare follower', () => {
  const persistsOf = (machines: readonly ClusterMachine[]): number =>
    machines.reduce((sum, machine) => sum + machine.group().counters.persists, 0);

  test('of a busy group writes the entries of several rounds together, and lags by a bounded time', () => {
    const { cluster, leader, followers } = idleCluster();
    const before = persistsOf(followers);
    const written: { atMs: number; offset: number }[] = [];
    for (let i = 0; i < 200; i++) {
      const { lastOffset: offset } = cluster.finish(cluster.append(leader, textBatch(String(i))));
      const atMs = cluster.time.monotonicMs();
      written.push({ atMs, offset });
      const due = written.findLast((each) => each.atMs < atMs - (SKIPPED_MAX + 1) * ANNOUNCE_AFTER_MS - 3);
      for (const follower of followers)
        expect(follower.group().readableOffset).toBeGreaterThanOrEqual(due?.offset ?? 0);
    }
    expect(persistsOf(followers) - before).toBeLessThan(1.4 * written.length);
  });

  test.each([0, 1])('takes over within two delays when the other is cut off (follower %d)', (index) => {
    const { cluster, leader, followers } = idleCluster();
    for (let i = 0; i < 20; i++) cluster.finish(cluster.append(leader, textBatch(String(i))));
    cluster.network.filter = (_from, to) => to !== followers[index].id;
    const beganMs = cluster.time.monotonicMs();
    cluster.finish(cluster.append(leader, textBatch('after')));
    expect(cluster.time.monotonicMs() - beganMs).toBeLessThan(2 * ANNOUNCE_AFTER_MS + 3);
  });

  test('gets what a barrier waits for at once, when the barrier is for another node', () => {
    const { cluster, leader, followers } = idleCluster();
    for (let i = 0; i < 20; i++) cluster.finish(cluster.append(leader, textBatch(String(i))));
    leader.group().reads.barrier(() => undefined, { isUntimed: true, notifyFollowers: true });
    cluster.time.pass(0);
    expect(leader.group().core.unannounced).toBe(false);
    cluster.time.runUntil(() => countBehind(followers, leader) === 0);
  });
});
