import { describe, expect, test } from '@jest/globals';
import { NO_NODE, NO_OFFSET, NO_TERM, asNodeId, type NodeId } from '#kernel';
import { RaftCluster } from './testing/index.js';
import type { Configuration } from './types.js';

/**
 * A node that lost its copy of a partition gets one again, empty. Under the name of the first copy (its node id) it breaks what that one
 * promised; under a name of its own (node + 65,536 for the second copy) it does not: messages to another name are void, and configurations
 * name copies.
 */
const SECOND_COPY = 65_536;

const voters = (...ids: number[]): Pick<Configuration, 'voters' | 'learners'> => ({
  voters: ids.map(asNodeId),
  learners: [],
});

/** Replaces a node's copy by an empty one with the partition's first configuration. */
const replaceCopy = (cluster: RaftCluster, id: number, name: number, first: readonly NodeId[]): void => {
  cluster.node(id).crash();
  const copy = cluster.node(name);
  if (copy.isUp) copy.crash();
  copy.disk.entries = [];
  copy.disk.hardState = { term: NO_TERM, vote: NO_NODE };
  copy.disk.commit = NO_OFFSET;
  copy.disk.baseConfiguration = { voters: first, outgoing: [], learners: [] };
  copy.restart();
};

describe('a copy that returns to its node', () => {
  test.each([
    { name: 2, leaders: [1, 3] },
    { name: 2 + SECOND_COPY, leaders: [3] },
  ])('as $name: votes for a removed candidate only under its old name', ({ name, leaders }) => {
    const cluster = new RaftCluster({ learners: [4], others: [2 + SECOND_COPY], isChecked: false });
    cluster.isolate(1);
    const leader = cluster.elect(3);
    expect(leader.change(voters(1, 3, 4)).ok).toBe(true);
    cluster.settle();
    replaceCopy(cluster, 2, name, [1, 2, 3].map(asNodeId));
    cluster.isolate(1, name);
    cluster.node(1).step({ type: 'campaign' });
    cluster.settle();
    expect(cluster.leaders).toEqual(leaders);
  });

  test.each([
    { name: 1, leaders: [1, 2] },
    { name: 1 + SECOND_COPY, leaders: [2] },
  ])('as $name: acts as the original single voter only under its old name', ({ name, leaders }) => {
    const cluster = new RaftCluster({ voters: [1], learners: [2], others: [1 + SECOND_COPY], isChecked: false });
    expect(cluster.elect(1).change(voters(2)).ok).toBe(true);
    cluster.settle();
    cluster.tickAll(30);
    expect(cluster.leaders).toEqual([2]);
    replaceCopy(cluster, 1, name, [asNodeId(1)]);
    cluster.node(name).tick(100);
    cluster.settle();
    expect(cluster.leaders.sort()).toEqual(leaders);
  });

  test.each([
    { name: 3, match: 2 },
    { name: 3 + SECOND_COPY, match: 0 },
  ])('as $name: is credited with a late append response only under its old name', ({ name, match }) => {
    const cluster = new RaftCluster({ others: [3 + SECOND_COPY], isChecked: false });
    const leader = cluster.elect(1);
    leader.propose('a');
    leader.persistAll();
    cluster.deliverWhere(({ to }) => to === 3);
    cluster.node(3).persistAll();
    const late = cluster.dropWhere(({ from, type }) => from === 3 && type === 'append-response');
    expect(late.length).toBeGreaterThan(0);
    cluster.settle();
    leader.change(voters(1, 2));
    cluster.settle();
    replaceCopy(cluster, 3, name, [1, 2, 3].map(asNodeId));
    cluster.isolate(name);
    leader.change({ ...voters(1, 2), learners: [asNodeId(name)] });
    cluster.settle();
    for (const message of late) cluster.deliver(message);
    expect(leader.core.status().peers.find(({ id }) => id === name)!.match).toBe(match);
    expect(leader.change(voters(1, 2, name)).ok).toBe(match > 0);
  });
});
