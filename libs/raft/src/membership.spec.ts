import { describe, expect, test } from '@jest/globals';
import { asNodeId, asOffset, asTerm } from '#kernel';
import { RaftCluster, ids, isType, receive, textBytes, voteRequest, type ClusterNode } from './testing/index.js';
import type { Message } from './types.js';

/** "Consensus: Bridging Theory and Practice" (Ongaro 2014), chapter 4. */

describe('membership (chapter 4)', () => {
  const membersOf = (node: ClusterNode): number[][] => {
    const { voters, outgoing, learners } = node.core.status().configuration;
    return [[...voters], [...outgoing], [...learners]];
  };

  test('"the new configuration is in force as soon as it is in the log", first joint, then alone, by itself', () => {
    const cluster = new RaftCluster({ learners: [4] });
    const leader = cluster.elect(1);
    expect(leader.change({ voters: ids(1, 2, 4), learners: ids(3) })).toEqual({ ok: true, offset: 2 });
    expect(membersOf(leader)).toEqual([[1, 2, 4], [1, 2, 3], [3]]);
    cluster.settle();
    for (const id of [1, 2, 3, 4]) expect(membersOf(cluster.node(id))).toEqual([[1, 2, 4], [], [3]]);
    expect(cluster.node(4).core.commit).toBe(3);
  });

  test('"agreement requires separate majorities from both the old and new configurations"', () => {
    for (const missing of [
      [2, 3],
      [4, 5],
    ]) {
      const cluster = new RaftCluster({ learners: [4, 5] });
      const leader = cluster.elect(1);
      cluster.isolate(...missing);
      leader.change({ voters: ids(1, 4, 5), learners: [] });
      cluster.tickAll(3);
      expect(leader.core.commit).toBe(1);
      cluster.heal();
      cluster.tickAll(3);
      expect(membersOf(leader)).toEqual([[1, 4, 5], [], []]);
    }
  });

  test('a change of learners alone takes one entry', () => {
    const cluster = new RaftCluster({ others: [4] });
    const leader = cluster.elect(1);
    leader.change({ voters: ids(1, 2, 3), learners: ids(4) });
    expect(membersOf(leader)).toEqual([[1, 2, 3], [], [4]]);
    cluster.settle();
    expect([leader.core.lastOffset, cluster.node(4).core.commit]).toEqual([2, 2]);
  });

  test('a second change is refused while one is pending', () => {
    const cluster = new RaftCluster({ others: [4] });
    const leader = cluster.elect(1);
    cluster.isolate(1);
    leader.change({ voters: ids(1, 2, 3), learners: ids(4) });
    expect(leader.change({ voters: ids(1, 2), learners: [] })).toMatchObject({ ok: false, reason: 'pending' });
  });

  test('"… the leader must have committed an entry from its current term" before a change', () => {
    const cluster = new RaftCluster();
    cluster.isLost = isType('append-request');
    const leader = cluster.elect(1);
    expect(leader.change({ voters: ids(1, 2), learners: [] })).toMatchObject({
      ok: false,
      reason: 'no-commit-in-term',
    });
  });

  test('an invalid target is refused, an unchanged one succeeds at once, and a follower names the leader', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    expect(leader.change({ voters: [], learners: [] })).toMatchObject({ reason: 'invalid' });
    expect(leader.change({ voters: ids(1, 1), learners: [] })).toMatchObject({ reason: 'invalid' });
    expect(leader.change({ voters: ids(3, 2, 1), learners: [] })).toEqual({ ok: true, offset: 0 });
    expect(cluster.node(2).change({ voters: ids(1), learners: [] })).toEqual({
      ok: false,
      reason: 'not-leader',
      leader: 1,
    });
  });

  test('learners receive the log, but neither count towards a commit nor campaign', () => {
    const cluster = new RaftCluster({ voters: [1, 2, 3], learners: [4, 5] });
    const leader = cluster.elect(1);
    cluster.isolate(2, 3);
    leader.propose('a');
    cluster.settle();
    for (const from of ids(4, 5))
      receive(leader, {
        type: 'append-response',
        from,
        to: asNodeId(1),
        term: leader.core.term,
        success: true,
        offset: asOffset(2),
        hintTerm: asTerm(0),
        hintOffset: asOffset(0),
      });
    expect(leader.core.status().peers.map(({ match }) => match)).toEqual([1, 1, 2, 2]);
    expect(cluster.node(4).core.lastOffset).toBe(1);
    expect(leader.core.commit).toBe(1);
    cluster.node(4).tick(100);
    expect(cluster.node(4).core.role).toBe('follower');
  });

  test.each([
    ['the cache', {}],
    ['storage', { cacheBytesMax: 0 }],
  ])('a learner that catches up from %s gets an entry only once it is committed', (_source, core) => {
    const cluster = new RaftCluster({ learners: [4], core });
    const leader = cluster.elect(1);
    cluster.isolate(4);
    leader.propose('committed');
    cluster.settle();
    cluster.heal();
    cluster.isolate(2, 3);
    leader.propose('uncommitted');
    cluster.tickAll(4);
    expect([leader.core.commit, leader.core.lastOffset, cluster.node(4).core.lastOffset]).toEqual([2, 3, 2]);
    cluster.heal();
    cluster.tickAll(4);
    expect(cluster.node(4).core.commit).toBe(3);
  });

  test('a learner grants votes, since the candidate may know of its promotion', () => {
    const cluster = new RaftCluster({ voters: [1, 2, 3], learners: [4], isChecked: false });
    receive(cluster.node(4), voteRequest(1, 4, 3));
    cluster.node(4).persistAll();
    expect(cluster.mail).toMatchObject([{ type: 'vote-response', granted: true }]);
  });

  test('a learner that never answered or has gone silent is not promoted, nor is a non-member', () => {
    const cluster = new RaftCluster({ voters: [1], learners: [2], others: [3] });
    const leader = cluster.elect(1);
    const target = { voters: ids(1, 2), learners: [] };
    cluster.isolate(2);
    leader.change({ voters: ids(1), learners: [] });
    cluster.settle();
    leader.change({ voters: ids(1), learners: ids(2) });
    cluster.settle();
    expect(leader.change(target)).toMatchObject({ ok: false, reason: 'lagging' });
    cluster.heal();
    cluster.tickAll(3);
    cluster.isolate(2);
    cluster.tickAll(10);
    expect(leader.change(target)).toMatchObject({ ok: false, reason: 'lagging' });
    expect(leader.change({ voters: ids(1, 3), learners: [] })).toMatchObject({ ok: false, reason: 'lagging' });
    cluster.heal();
    cluster.tickAll(2);
    expect(leader.change(target).ok).toBe(true);
  });

  test('a learner is promoted only if it lags by less than an election timeout, whatever the offsets', () => {
    const cluster = new RaftCluster({ voters: [1], learners: [2] });
    const leader = cluster.elect(1);
    const target = { voters: ids(1, 2), learners: [] };
    const late: Message[][] = [];
    /** Keeps the leader under load, and delays messages to the learner by the given ticks. */
    const load = (times: number, delayTicks: number): void => {
      for (let i = 0; i < times; i++) {
        leader.core.propose(10_000, textBytes('many'));
        leader.drain();
        leader.tick();
        leader.persistAll();
        late.push(cluster.dropWhere(({ to }) => to === 2));
        while (late.length > delayTicks) for (const message of late.shift()!) cluster.deliver(message);
        cluster.node(2).persistAll();
        cluster.deliverWhere(({ to }) => to === 1);
      }
    };
    load(40, 5);
    const { match } = leader.core.status().peers[0];
    expect(leader.core.lastOffset - match).toBeGreaterThan(40_000);
    load(20, 15);
    expect(leader.change(target)).toMatchObject({ ok: false, reason: 'lagging' });
    load(20, 5);
    expect(leader.change(target).ok).toBe(true);
  });

  test('"a leader that is removed … steps down once Cnew is committed", not counting itself meanwhile', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.change({ voters: ids(2, 3), learners: [] });
    cluster.isHeld = (id) => id === 3;
    cluster.settle();
    expect(leader.core.role).toBe('leader');
    cluster.isHeld = () => false;
    cluster.settle();
    expect(leader.core.role).toBe('follower');
    // The followers know that the change is committed, and one of them takes over without a timeout.
    expect(cluster.leaders.length).toBe(1);
    expect(cluster.leaders[0]).not.toBe(1);
    leader.tick(100);
    expect(leader.core.role).toBe('follower');
  });

  test('"a server that is not part of its own latest configuration should still start new elections, as it might still be needed until the Cnew entry is committed"', () => {
    const cluster = new RaftCluster();
    const leader = cluster.elect(1);
    leader.propose('a');
    cluster.settle();
    // Node 3 gets neither the end of the joint configuration nor what comes after it. Without node 2 it needs the vote of node 1, whose log is longer.
    leader.change({ voters: ids(3), learners: ids(1, 2) });
    cluster.isLost = (message) =>
      message.type === 'append-request' && message.to === 3 && message.entries.some((e) => e.firstOffset > 3);
    cluster.settle();
    cluster.node(2).crash();
    leader.crash();
    leader.restart();
    expect(membersOf(cluster.node(1))).toEqual([[3], [], [1, 2]]);
    expect(membersOf(cluster.node(3))).toEqual([[3], [1, 2, 3], [1, 2]]);
    cluster.heal();
    cluster.tickAll(60);
    expect(cluster.leaders).toEqual([3]);
    expect(membersOf(cluster.node(3))).toEqual([[3], [], [1, 2]]);
  });

  test('a new leader completes a joint configuration that it finds in its log', () => {
    const cluster = new RaftCluster({ learners: [4] });
    const leader = cluster.elect(1);
    cluster.isLost = (message) => message.type === 'append-response';
    leader.change({ voters: ids(1, 2, 4), learners: [] });
    cluster.settle();
    leader.crash();
    cluster.heal();
    for (const id of [2, 3, 4]) cluster.node(id).step({ type: 'peer-lost', peer: asNodeId(1) });
    const next = cluster.elect(2);
    expect(membersOf(next)).toEqual([[1, 2, 4], [], []]);
  });

  test('truncating a configuration entry restores the previous one, also after a restart', () => {
    const cluster = new RaftCluster({ learners: [4] });
    const old = cluster.elect(1);
    cluster.isolate(1);
    old.change({ voters: ids(1, 4), learners: [] });
    old.persistAll();
    expect(membersOf(old)[0]).toEqual([1, 4]);
    old.crash();
    old.restart();
    expect(membersOf(old)[0]).toEqual([1, 4]);
    for (const id of [2, 3]) cluster.node(id).step({ type: 'peer-lost', peer: asNodeId(1) });
    cluster.elect(2);
    cluster.heal();
    cluster.tickAll(3);
    expect(membersOf(old)).toEqual([[1, 2, 3], [], [4]]);
  });

  test('a removed server does not disturb the others ("disruptive servers", section 4.2.3)', () => {
    const cluster = new RaftCluster({ voters: [1, 2, 3, 4] });
    const leader = cluster.elect(1);
    cluster.isolate(4);
    leader.change({ voters: ids(1, 2, 3), learners: [] });
    cluster.settle();
    cluster.heal();
    cluster.tickAll(100);
    expect([cluster.leaders, leader.core.term]).toEqual([[1], 1]);
  });
});
