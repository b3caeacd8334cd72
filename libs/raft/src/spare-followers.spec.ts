import { describe, expect, test } from '@jest/globals';
import { asNodeId } from '#kernel';
import { HELD_BYTES_MAX } from './replication.js';
import { RaftCluster } from './testing/index.js';

/** Node 1 leads, and has not announced its last commit. That was reached with the followers of the lowest ids, unless `slow` names others. */
const clusterOf = ({ voters = [1, 2, 3], slow = [] as number[], seed = 1 } = {}): RaftCluster => {
  const cluster = new RaftCluster({ voters, seed, core: { announcesOnRequest: true } });
  cluster.elect(1);
  announce(cluster);
  cluster.isHeld = (id) => slow.includes(id);
  write(cluster, 'first');
  cluster.isHeld = () => false;
  cluster.settle();
  return cluster;
};

const write = (cluster: RaftCluster, text: string): void => {
  cluster.node(1).propose(text);
  cluster.settle();
};

const announce = (cluster: RaftCluster): void => {
  cluster.node(1).step({ type: 'announce-commit' });
  cluster.settle();
};

/** The nodes whose disks have the text. */
const holdersOf = (cluster: RaftCluster, text: string): number[] =>
  [...cluster.nodes.values()].filter(({ texts }) => texts.includes(text)).map(({ id }) => id);

const isCommitted = (cluster: RaftCluster): boolean => cluster.node(1).core.commit === cluster.node(1).core.lastOffset;

describe('a follower that the last commit did not need', () => {
  test('gets the entries of several rounds in one message, with their commit', () => {
    const cluster = clusterOf();
    for (const text of ['a', 'b', 'c']) write(cluster, text);
    expect([holdersOf(cluster, 'c'), isCommitted(cluster)]).toEqual([[1, 2], true]);
    expect(cluster.node(1).core.unannounced).toBe(true);
    cluster.node(1).step({ type: 'announce-commit' });
    expect(cluster.mail.filter(({ to }) => to === 3)).toMatchObject([{ entries: { length: 3 }, commit: 5 }]);
    cluster.settle();
    expect([holdersOf(cluster, 'c'), cluster.node(3).core.commit]).toEqual([[1, 2, 3], 5]);
    expect(cluster.node(1).core.unannounced).toBe(false);
  });

  test('gets entries at once after a pause, in which the last commit was announced', () => {
    const cluster = clusterOf();
    announce(cluster);
    write(cluster, 'a');
    expect(holdersOf(cluster, 'a')).toEqual([1, 2, 3]);
  });

  test('is one of two among five voters', () => {
    const cluster = clusterOf({ voters: [1, 2, 3, 4, 5] });
    write(cluster, 'a');
    expect([holdersOf(cluster, 'a'), isCommitted(cluster)]).toEqual([[1, 2, 3], true]);
  });

  test('takes the place of a follower that stalls, after one announcement', () => {
    const cluster = clusterOf();
    cluster.isHeld = (id) => id === 2;
    write(cluster, 'a');
    expect(isCommitted(cluster)).toBe(false);
    announce(cluster);
    expect(isCommitted(cluster)).toBe(true);
    write(cluster, 'b');
    expect([holdersOf(cluster, 'b'), isCommitted(cluster)]).toEqual([[1, 3], true]);
  });

  test('gets entries at once while the disk of the leader is slower than both followers', () => {
    const cluster = clusterOf();
    const leader = cluster.node(1);
    const commitWithoutLeadersDisk = (): void => {
      cluster.deliverWhere(({ from }) => from === 1);
      for (const id of [2, 3]) cluster.node(id).persistAll();
      cluster.deliverWhere(({ to }) => to === 1);
    };
    leader.propose('a');
    leader.step({ type: 'announce-commit' });
    commitWithoutLeadersDisk();
    leader.propose('b');
    commitWithoutLeadersDisk();
    expect([leader.pending.length, isCommitted(cluster)]).toEqual([2, true]);
  });

  test('gets large entries at once', () => {
    const cluster = clusterOf();
    const large = 'x'.repeat(HELD_BYTES_MAX);
    write(cluster, large);
    expect(holdersOf(cluster, large)).toEqual([1, 2, 3]);
  });

  test('takes over the leadership without waiting for an announcement', () => {
    const cluster = clusterOf();
    write(cluster, 'a');
    cluster.node(1).step({ type: 'transfer-leadership', to: asNodeId(3) });
    cluster.settle();
    expect(cluster.leaders).toEqual([3]);
  });

  test.each([1, 2, 3, 4, 5])('cannot succeed a lost leader, and delays the election by one tick (seed %d)', (seed) => {
    const cluster = clusterOf({ slow: [2], seed });
    write(cluster, 'a');
    expect(holdersOf(cluster, 'a')).toEqual([1, 3]);
    cluster.node(1).crash();
    for (const id of [2, 3]) cluster.node(id).step({ type: 'peer-lost', peer: asNodeId(1) });
    cluster.tickAll(3);
    expect([cluster.leaders, holdersOf(cluster, 'a')]).toEqual([[3], [1, 2, 3]]);
  });
});
