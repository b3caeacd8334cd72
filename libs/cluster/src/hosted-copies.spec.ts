import { beforeEach, describe, expect, test } from '@jest/globals';
import { asGroupId, asNodeId, copyName, type NodeId } from '#kernel';
import { encodeBatch } from '#wire';
import { Pending, ReplicaCluster, textBatch, type ClusterMachine } from '../../replica/src/testing/index.js';
import { placeKey, type Place } from './records.js';
import { MetadataNode } from './testing/index.js';

const GROUP = asGroupId(1);
const FOURTH = copyName(asNodeId(4), 1);

/** Partition 1 on nodes 1, 2 and 3 of four. The test writes the records of its place by hand. */
describe('a partition that moves', () => {
  let cluster: ReplicaCluster;
  let nodes: Map<ClusterMachine, MetadataNode>;
  let openFailures: string[];

  const startMetadata = (machine: ClusterMachine): void => {
    const node = new MetadataNode(cluster, machine, {
      onOpenFailed: ({ group, name }, error) => openFailures.push(`${name}/${group} ${error.code}`),
    });
    node.leader.ensureTopics([{ name: 'orders' }]);
    nodes.set(machine, node);
  };
  const crash = (machine: ClusterMachine): void => {
    nodes.get(machine)!.close();
    nodes.delete(machine);
    machine.crash();
  };
  const restart = (machine: ClusterMachine): void => {
    machine.start();
    startMetadata(machine);
  };
  const machine = (id: number): ClusterMachine => cluster.machine(asNodeId(id));
  const folders = (id: number): string[] =>
    machine(id)
      .disk.readdirSync('data')
      .filter((name) => name.startsWith('group-0000000001'));

  const writePlace = (change: Partial<Place>): void => {
    const leader = cluster.elect(0);
    const now = nodes.get(leader)!.metadata.places.get(GROUP)!;
    const value = Buffer.from(JSON.stringify({ ...now, ...change }));
    const pending = new Pending<unknown>();
    const batch = encodeBatch([{ key: Buffer.from(placeKey(GROUP)), value }], { createTime: 0 });
    leader.group(0).append(batch, {}, pending.settle);
    cluster.finish(pending);
    cluster.time.pass(500);
  };
  const changeMembers = (voters: readonly NodeId[], learners: readonly NodeId[] = []): void => {
    const pending = new Pending<true>();
    const group = cluster.elect(1).group(1);
    const { configuration: from } = group;
    const change = { from, to: { voters, learners } };
    group.changeMembers(change, (error) => pending.settle(error, error === null ? true : null));
    cluster.finish(pending);
  };

  beforeEach(() => {
    const log = { segmentBytes: 4096, preallocateFirstBytes: 0, preallocateBytes: 0 };
    cluster = new ReplicaCluster({ nodes: 4, groups: [0], log });
    nodes = new Map();
    openFailures = [];
    cluster.machines.forEach(startMetadata);
    cluster.time.runUntil(() => [1, 2, 3].every((id) => machine(id).has(1)));
    cluster.write('before', { group: 1 });
  });

  const [one, two, three] = [1, 2, 3].map(asNodeId);

  test('is opened on the new node, replicates, and is deleted on the old node once its place no longer names that copy', () => {
    expect(folders(4)).toEqual([]);
    writePlace({ added: 1, move: { in: [FOURTH], out: [three] } });
    expect(folders(4)).toEqual(['group-0000000001-65540']);
    changeMembers([one, two, three], [FOURTH]);
    cluster.time.pass(2000);
    changeMembers([one, two, FOURTH]);
    cluster.time.pass(500);
    expect(folders(3)).toEqual(['group-0000000001']);
    writePlace({ voters: [one, two, FOURTH], move: null });
    expect(folders(3)).toEqual([]);
    expect(machine(3).has(1)).toBe(false);
    cluster.finish(cluster.append(cluster.elect(1), textBatch('after'), { group: 1 }));
    cluster.time.runUntil(() => machine(4).group(1).readableOffset === cluster.elect(1).group(1).lastOffset);
    for (const each of cluster.machines) crash(each);
    for (const each of cluster.machines) restart(each);
    cluster.elect(1);
    expect([1, 2, 3, 4].map((id) => machine(id).has(1))).toEqual([true, true, false, true]);
    expect(openFailures).toEqual([]);
  });

  test('is deleted also on a node that was down meanwhile, and comes back to it under a new name', () => {
    crash(machine(3));
    writePlace({ voters: [one, two, FOURTH], added: 1 });
    restart(machine(3));
    cluster.time.runUntil(() => folders(3).length === 0);
    writePlace({ added: 2, move: { in: [copyName(three, 2)], out: [] } });
    expect(folders(3)).toEqual(['group-0000000001-131075']);
  });

  test('is not reopened on its old node when part of the metadata log is damaged', () => {
    writePlace({ voters: [one, two, FOURTH], added: 1 });
    expect(folders(3)).toEqual([]);
    for (let added = 2; added < 30; added++) writePlace({ added });
    crash(machine(3));
    const { disk } = machine(3);
    // Damage in a sealed segment is found only by a read.
    const path = disk.files().find((name) => name.startsWith('data/group-000000/') && name.endsWith('1.log'))!;
    disk.flipBit(path, disk.contents(path).indexOf('65540'), 0);
    restart(machine(3));
    cluster.time.runUntil(() => nodes.get(machine(3))!.metadata.places.get(GROUP)?.added === 29);
    expect(machine(3).damage).toEqual(['found', 'repaired']);
    expect(openFailures).toEqual([]);
  });

  const filesOf = ({ disk }: ClusterMachine): string[] =>
    disk.files().filter((name) => name.startsWith('data/group-0000000001/'));
  /** Damages the batch that holds these bytes. */
  const damage = (victim: ClusterMachine, text: string): void => {
    const path = filesOf(victim).find((name) => name.endsWith('.log'))!;
    victim.disk.flipBit(path, victim.disk.contents(path).indexOf(text), 0);
  };

  test.each<[string, (victim: ClusterMachine) => void]>([
    [
      'its folder',
      (victim) => {
        crash(victim);
        for (const name of filesOf(victim)) victim.disk.lose(name);
      },
    ],
    [
      'the end of its log',
      (victim) => {
        // The watermark of what is durable is saved with a delay.
        cluster.time.pass(3000);
        crash(victim);
        damage(victim, 'before');
      },
    ],
    [
      'the last committed batch of its log',
      (victim) => {
        victim.group(1).campaign();
        cluster.time.runUntil(() => cluster.leader(1) === victim);
        cluster.write('last', { group: 1 });
        cluster.cutOff(victim);
        for (let i = 0; i < 3; i++) cluster.append(victim, textBatch('never'), { group: 1 });
        cluster.time.pass(3000);
        crash(victim);
        damage(victim, 'last');
        cluster.network.heal();
        cluster.elect(1);
        for (let i = 0; i < 5; i++) cluster.write('after', { group: 1 });
      },
    ],
  ])('gets a new copy on a node that has lost %s; the lost one is not created again', (_what, lose) => {
    lose(machine(2));
    restart(machine(2));
    cluster.time.runUntil(() => openFailures.length > 0);
    expect(openFailures).toEqual(['2/1 storage-damaged']);
    expect([...nodes.get(machine(2))!.follower.lostCopies]).toEqual([[1, 2]]);
    writePlace({ added: 1, move: { in: [copyName(two, 1)], out: [two] } });
    expect(machine(2).group(1).name).toBe(copyName(two, 1));
    expect(nodes.get(machine(2))!.follower.lostCopies.size).toBe(0);
  });
});
