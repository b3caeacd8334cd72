import { expect, test } from '@jest/globals';
import type { ClusterDescription } from '#command-log';
import { asNodeId } from '#kernel';
import { HostPlacement } from './placement.js';

/** A topic that was split twice. Node n alone hosts partition n - 1, and partition 3 is moving to node 5. */
const CLUSTER = {
  clusterId: 'cluster',
  nodes: [1, 2, 3, 4, 5].map((id) => ({ id, alive: id === 5, addresses: { view: `node-${id}` } })),
  topics: [
    {
      name: 'orders',
      view: { kind: 'none' },
      reads: { consistency: 'linearizable' },
      partitions: [1, 2, 3, 4].map((id) => ({ group: id, hosts: [id], nextHosts: id === 4 ? [5] : [] })),
      splits: [
        { from: 1, to: 2, fences: [10] },
        { from: 2, to: 4, fences: [20, 20] },
      ],
    },
  ],
} as unknown as ClusterDescription;

test.each([
  [1, []],
  [2, ['node-1']],
  [3, ['node-1']],
  [4, ['node-1', 'node-2', 'node-5']],
  [5, ['node-1', 'node-2', 'node-4']],
])('node %i connects to the hosts of its partitions and of their ancestors', (node, peers) => {
  const placement = new HostPlacement(asNodeId(node), {});
  placement.follow(CLUSTER);
  expect(placement.peers).toEqual(peers);
});

test('a host is lost if it was removed, or is down while its partition moves away from it', () => {
  const placement = new HostPlacement(asNodeId(5), {});
  placement.follow({ ...CLUSTER, nodes: CLUSTER.nodes.slice(1) });
  const [topicId] = placement.topics.keys();
  expect([0, 2, 3].map((partition) => placement.hostsOf({ topicId, view: 'v', partition }).lostCount)).toEqual([
    1, 0, 1,
  ]);
});
