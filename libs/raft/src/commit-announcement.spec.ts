import { describe, expect, test } from '@jest/globals';
import { asNodeId } from '#kernel';
import { RaftCluster } from './testing/index.js';

const idleCluster = (): RaftCluster => {
  const cluster = new RaftCluster({ core: { announcesOnRequest: true } });
  cluster.elect(1);
  cluster.settle();
  // This serves a follower that was still being probed when the noop was committed.
  cluster.node(1).step({ type: 'announce-commit' });
  cluster.settle();
  return cluster;
};

describe('a leader that announces commits on request', () => {
  test('has announced the commit of its noop to every follower', () => {
    const cluster = idleCluster();
    expect(cluster.node(1).core.unannounced).toBe(false);
    expect([1, 2, 3].map((id) => cluster.node(id).core.commit)).toEqual([1, 1, 1]);
  });

  test('does not send a new commit offset until announce-commit', () => {
    const cluster = idleCluster();
    cluster.node(1).propose('x');
    cluster.settle();
    expect([1, 2, 3].map((id) => cluster.node(id).core.commit)).toEqual([2, 1, 1]);
    expect(cluster.node(1).core.unannounced).toBe(true);
    cluster.node(1).step({ type: 'announce-commit' });
    cluster.settle();
    expect([1, 2, 3].map((id) => cluster.node(id).core.commit)).toEqual([2, 2, 2]);
    expect(cluster.node(1).core.unannounced).toBe(false);
  });

  test('sends the commit offset with the next entries, which a spare follower gets later', () => {
    const cluster = idleCluster();
    cluster.node(1).propose('x');
    cluster.settle();
    cluster.node(1).propose('y');
    cluster.settle();
    expect([1, 2, 3].map((id) => cluster.node(id).core.commit)).toEqual([3, 2, 1]);
  });

  test('sends the commit offset with a heartbeat', () => {
    const cluster = idleCluster();
    cluster.node(1).propose('x');
    cluster.settle();
    cluster.node(1).step({ type: 'tick' });
    cluster.settle();
    expect([1, 2, 3].map((id) => cluster.node(id).core.commit)).toEqual([2, 2, 2]);
  });

  test('ignores announce-commit when there is nothing to announce, as a follower does', () => {
    const cluster = idleCluster();
    for (const id of [1, 2]) {
      cluster.node(id).step({ type: 'announce-commit' });
      expect(cluster.mail).toEqual([]);
    }
    expect(cluster.node(2).core.unannounced).toBe(false);
  });

  test('does not hold back the commit of a membership change', () => {
    const cluster = idleCluster();
    cluster.node(1).change({ voters: [1, 2].map(asNodeId), learners: [asNodeId(3)] });
    cluster.settle();
    const { lastOffset } = cluster.node(1).core;
    expect([1, 2, 3].map((id) => cluster.node(id).core.commit)).toEqual([lastOffset, lastOffset, lastOffset]);
  });
});
