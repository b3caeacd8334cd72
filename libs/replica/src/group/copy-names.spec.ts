import { describe, expect, test } from '@jest/globals';
import { asGroupId, asNodeId, copyName, type NodeId } from '#kernel';
import { Pending, ReplicaCluster, type ClusterMachine } from '../testing/index.js';

const GROUP = asGroupId(1);

const change = (cluster: ReplicaCluster, target: { voters: readonly NodeId[]; learners: readonly NodeId[] }): void => {
  const pending = new Pending<true>();
  const leader = cluster.elect();
  leader.group().proposeConfiguration(target, (error) => pending.settle(error, error === null ? true : null));
  cluster.finish(pending);
};

const close = (cluster: ReplicaCluster, { replica }: ClusterMachine): void => {
  const closed = new Pending<true>();
  replica!.closeGroup(GROUP, () => closed.settle(null, true));
  cluster.finish(closed);
};

describe('a node that gets a copy of a partition again', () => {
  const voters = [1, 2, 3].map(asNodeId);
  const second = copyName(asNodeId(3), 1);

  test('has it under a new name, and can vote and take over leadership', () => {
    const cluster = new ReplicaCluster();
    const machine = cluster.machine(asNodeId(3));
    cluster.write('before');
    if (cluster.elect() === machine) {
      machine.group().transferLeadership(asNodeId(1), () => undefined);
      cluster.elect(1, machine);
    }
    cluster.time.pass(2000);
    change(cluster, { voters: voters.slice(0, 2), learners: [] });
    close(cluster, machine);
    machine.replica!.openGroup({ group: GROUP, name: second, directory: 'data/second', bootstrapVoters: voters });
    change(cluster, { voters: voters.slice(0, 2), learners: [second] });
    cluster.converge();
    cluster.time.pass(2000);
    change(cluster, { voters: [voters[0], voters[1], second], learners: [] });
    cluster
      .elect()
      .group()
      .transferLeadership(machine.id, () => undefined);
    cluster.time.runUntil(() => cluster.leader() === machine);
    cluster.write('after');
    cluster.converge();
    for (const { replica } of cluster.machines) expect(replica!.group(GROUP)!.leader).toBe(3);
    expect(machine.group().configuration.voters).toEqual([1, 2, second]);
    // The others notice that its connection is gone, and that of its first copy is not waited for.
    for (const { replica, id } of cluster.machines) if (id !== 3) replica!.peerLost(machine.id);
    machine.crash();
    cluster.elect(1, machine);
    cluster.write('without it');
  });

  test('ignores messages addressed to its former copy', () => {
    const cluster = new ReplicaCluster();
    const machine = cluster.machine(asNodeId(3));
    cluster.write('before');
    cluster.converge();
    close(cluster, machine);
    machine.replica!.openGroup({ group: GROUP, name: second, directory: 'data/second', bootstrapVoters: voters });
    const { counters } = machine.replica!;
    const unknown = counters.messagesUnknown;
    cluster.write('after');
    cluster.time.pass(5000);
    expect(machine.group().lastOffset).toBe(0);
    expect(counters.messagesUnknown).toBeGreaterThan(unknown);
  });
});
