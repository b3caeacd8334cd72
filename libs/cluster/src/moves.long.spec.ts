import { beforeEach, describe, expect, test } from '@jest/globals';
import {
  asNodeId,
  asOffset,
  asTerm,
  copyName,
  nodeOfCopy,
  type GroupId,
  type NodeId,
  type TidelineError,
} from '#kernel';
import { encodeBatch } from '#wire';
import { Pending, ReplicaCluster, textBatch, type ClusterMachine } from '../../replica/src/testing/index.js';
import type { NodeWish } from './departures.js';
import { decideMove, type LogNodes, type MoveStep, type MovingPartition } from './moves.js';
import { CLUSTER_KEY } from './records.js';
import { logCopiesOf } from './reports.js';
import { MetadataNode, beatOf } from './testing/index.js';

const PARTITIONS = 6;

/** Five nodes, each with a MetadataLeader. Partitions have a log and no view. */
describe('a self-healing cluster', () => {
  let cluster: ReplicaCluster;
  let nodes: Map<ClusterMachine, MetadataNode>;

  const promised = (call: (done: (error: TidelineError | null) => void) => void): Promise<void> =>
    new Promise((resolve, reject) => call((error) => (error === null ? resolve() : reject(error))));
  const logNodes: LogNodes = {
    nodeAt: (id) => ({
      changeMembers: (group, change) =>
        promised((done) => cluster.machine(id).group(group).changeMembers(change, done)),
      transferLeadership: (group, to) =>
        promised((done) => cluster.machine(id).group(group).transferLeadership(to, done)),
    }),
  };

  const startMetadata = (machine: ClusterMachine): void => {
    const node = new MetadataNode(cluster, machine, { nodes: logNodes, onOpenFailed: () => undefined });
    node.leader.ensureTopics([{ name: 'orders', partitions: PARTITIONS, view: { kind: 'none' } }]);
    nodes.set(machine, node);
  };
  const crash = (machine: ClusterMachine): void => {
    nodes.get(machine)!.close();
    nodes.delete(machine);
    machine.crash();
  };

  /** Nodes without memory for views. */
  const crowded = new Set<NodeId>();

  const stopping = new Set<NodeId>();

  /** Lets time pass, with one beat per node and second. */
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 250) {
      const leader = cluster.leader(0);
      if (leader !== undefined && passed % 1000 === 0) {
        for (const machine of cluster.up) {
          const logs = logCopiesOf(machine.replica!, []);
          await nodes
            .get(leader)!
            .leader.beat(
              beatOf(machine.id, {
                logs,
                isStopping: stopping.has(machine.id),
                ...(crowded.has(machine.id) && { memory: { free: 1, size: 100 } }),
              }),
            )
            .catch(() => undefined);
        }
      }
      cluster.time.pass(250);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };

  const record = (key: string, value: object): void => {
    const pending = new Pending<unknown>();
    const batch = encodeBatch([{ key: Buffer.from(key), value: Buffer.from(JSON.stringify(value)) }], {
      createTime: 0,
    });
    cluster.elect(0).group(0).append(batch, {}, pending.settle);
    cluster.finish(pending);
  };

  const changeNode = async (node: number, what: NodeWish): Promise<void> => {
    const granted = nodes.get(cluster.elect(0))!.leader.changeNode({ node: asNodeId(node), wish: what });
    await pass(3000);
    await granted;
  };

  const leaderMetadata = () => nodes.get(cluster.elect(0))!.metadata;
  const holdersOf = (group: GroupId): NodeId[] => leaderMetadata().places.get(group)!.voters.map(nodeOfCopy);
  const groups = (): readonly GroupId[] => leaderMetadata().topics.get('orders')!.partitions;

  /** Every partition takes writes, has three copies and is not moving. */
  const expectHealthy = (without: readonly NodeId[]): void => {
    for (const group of groups()) {
      const holders = holdersOf(group);
      expect(leaderMetadata().places.get(group)!.move).toBeNull();
      expect(new Set(holders).size).toBe(3);
      for (const id of without) expect(holders).not.toContain(id);
      cluster.finish(cluster.append(cluster.elect(group), textBatch('after'), { group }));
      const open = cluster.up.filter((machine) => machine.has(group)).map(({ id }) => id);
      expect(open.sort()).toEqual(holders.sort());
    }
  };

  beforeEach(async () => {
    cluster = new ReplicaCluster({ nodes: 5, groups: [0] });
    nodes = new Map();
    stopping.clear();
    cluster.machines.forEach(startMetadata);
    cluster.time.runUntil(() => cluster.elect(0) !== undefined && leaderMetadata().topics.has('orders'));
    await pass(2000);
    for (const group of groups()) cluster.write('before', { group });
  });

  test('replaces the copies of a node that is gone for good, also when it led the metadata', async () => {
    record(CLUSTER_KEY, { replaceAfterMs: 5000 });
    const dead = cluster.elect(0);
    crash(dead);
    await pass(45_000);
    expectHealthy([dead.id]);
  });

  test('moves all copies off two nodes that are drained at once', async () => {
    await changeNode(1, 'drain');
    await changeNode(2, 'drain');
    await pass(45_000);
    expectHealthy([1, 2].map(asNodeId));
    for (const id of [1, 2]) expect(logCopiesOf(cluster.machine(asNodeId(id)).replica!, [])).toHaveLength(1);
  });

  test('moves no copy to a node whose memory is nearly full', async () => {
    const namesOn = (node: number): NodeId[] =>
      [...leaderMetadata().places.values()].flatMap(({ voters }) => voters.filter((name) => nodeOfCopy(name) === node));
    const before = namesOn(5);
    crowded.add(asNodeId(5));
    await changeNode(1, 'drain');
    await pass(30_000);
    crowded.clear();
    expect(namesOn(1)).toEqual([]);
    for (const name of namesOn(5)) expect(before).toContain(name);
  });

  test('moves no copy to a node that is drained during the move', async () => {
    const names = (): NodeId[] => [...leaderMetadata().places.values()].flatMap(({ voters }) => voters);
    const before = names();
    const drained = nodes.get(cluster.elect(0))!.leader.changeNode({ node: asNodeId(1), wish: 'drain' });
    const targets = () => [...leaderMetadata().places.values()].flatMap(({ move }) => move?.in.map(nodeOfCopy) ?? []);
    while (targets().length === 0) await pass(250);
    const [target] = targets();
    const alsoDrained = nodes.get(cluster.elect(0))!.leader.changeNode({ node: target, wish: 'drain' });
    const added = new Set<NodeId>();
    for (let passed = 0; passed < 45_000; passed += 250) {
      await pass(250);
      for (const name of names()) if (!before.includes(name)) added.add(name);
    }
    await Promise.all([drained, alsoDrained]);
    expect([...added].map(nodeOfCopy)).not.toContain(target);
    expectHealthy([asNodeId(1), target]);
  });

  test('removes a node once it holds no copies, even the metadata leader', async () => {
    const { id } = cluster.elect(0);
    await changeNode(id, 'remove');
    await pass(45_000);
    expect(leaderMetadata().members.nodes.get(id)!.state).toBe('gone');
    expect(cluster.elect(0).group(0).configuration.voters).not.toContain(id);
    expectHealthy([id]);
  });

  test('replaces a crashed node on request, before its lease expires', async () => {
    const dead = cluster.machines.find((machine) => machine !== cluster.elect(0))!;
    const { id } = dead;
    await expect(changeNode(id, 'replace')).rejects.toMatchObject({ code: 'node-up' });
    crash(dead);
    await changeNode(id, 'replace');
    await pass(30_000);
    expectHealthy([id]);
  });

  test('gives a new topic one copy when only two nodes are left', async () => {
    for (const dead of cluster.others(cluster.elect(0)).slice(0, 3)) {
      crash(dead);
      await changeNode(dead.id, 'replace');
      await pass(30_000);
    }
    const created = nodes.get(cluster.elect(0))!.leader.createTopic({ name: 'late', view: { kind: 'none' } });
    await pass(5000);
    await created;
    const holders = holdersOf(leaderMetadata().topics.get('late')!.partitions[0]);
    expect(holders.map((id) => leaderMetadata().members.nodes.get(id)!.state)).toEqual(['up']);
  });

  test('transfers leaderships away from a node that has more than its share', async () => {
    const led = (id: NodeId): number => groups().filter((group) => cluster.elect(group).id === id).length;
    const [most] = cluster.ids.toSorted(
      (a, b) =>
        groups().filter((group) => holdersOf(group).includes(b)).length -
        groups().filter((group) => holdersOf(group).includes(a)).length,
    );
    for (const group of groups().filter((each) => holdersOf(each).includes(most))) {
      const leader = cluster.elect(group);
      if (leader.id === most) continue;
      leader.group(group).transferLeadership(most, () => undefined);
      cluster.time.runUntil(() => cluster.leader(group)?.id === most);
    }
    expect(led(most)).toBeGreaterThan(PARTITIONS / 5 + 1);
    await pass(40_000);
    for (const id of cluster.ids) expect(led(id)).toBeLessThanOrEqual(PARTITIONS / 5 + 1);
  });

  test('gives no leadership to a node that is stopping', async () => {
    const leaders = (): NodeId[] => groups().map((group) => cluster.elect(group).id);
    const [busy] = holdersOf(groups()[0]);
    for (const id of cluster.ids) if (id !== busy) stopping.add(id);
    for (const group of groups().filter((each) => holdersOf(each).includes(busy))) {
      cluster
        .elect(group)
        .group(group)
        .transferLeadership(busy, () => undefined);
      cluster.time.runUntil(() => cluster.leader(group)?.id === busy);
    }
    const before = leaders();
    await pass(40_000);
    expect(leaders()).toEqual(before);
    stopping.clear();
    await pass(10_000);
    expect(leaders()).not.toEqual(before);
  });
});

describe('steps of a move', () => {
  const [one, two, three] = [1, 2, 3].map(asNodeId);
  const four = copyName(asNodeId(4), 1);

  /** Partition on nodes 1, 2 and 3, led by 3, whose copy is to go to node 4. */
  const step = (
    members: { readonly voters: readonly NodeId[]; readonly learners?: readonly NodeId[]; readonly leader?: NodeId },
    overrides: Partial<MovingPartition> & { readonly isResting?: boolean } = {},
  ): MoveStep | null => {
    const { voters, learners = [], leader = three } = members;
    const names = [one, two, three];
    const move = overrides.isResting === true ? null : { in: [four], out: [three] };
    return decideMove({
      place: { first: names, added: 1, voters: names, far: {}, hosts: [], move },
      leading: { leader, term: asTerm(2), voters, learners },
      log: () => ({ name: four, state: 'ready', logStartOffset: asOffset(1) }),
      view: () => ({ state: 'ready', snapshotOffsets: [] }),
      isFetchingViews: () => false,
      holdsLastView: false,
      isLeaving: () => false,
      ...overrides,
    });
  };

  const before = { voters: [one, two, three], learners: [] };
  const learning = { voters: [one, two, three], learners: [four] };

  describe('a move', () => {
    test('adds a learner, transfers leadership, changes the voters, then records the place', () => {
      expect(step(before)).toEqual({ kind: 'members', from: before, to: learning });
      expect(step(learning)).toEqual({ kind: 'leader', to: one });
      const after = { voters: [one, two, four], learners: [] };
      expect(step({ ...learning, leader: one })).toEqual({ kind: 'members', from: learning, to: after });
      expect(step({ ...after, leader: one })).toMatchObject({
        kind: 'place',
        place: { voters: after.voters, move: null },
      });
    });

    test('waits for the log, view and archive of the new copy, and for a snapshot if the log was trimmed', () => {
      const copy = { name: four, state: 'ready' as const, logStartOffset: asOffset(1) };
      expect(step(before, { log: () => undefined })).toBeNull();
      expect(step(learning, { log: () => ({ ...copy, state: 'damaged' }) })).toBeNull();
      for (const state of ['building', 'archiving'] as const)
        expect(step(learning, { view: () => ({ state, snapshotOffsets: [] }) })).toBeNull();
      expect(step(learning, { log: () => ({ ...copy, logStartOffset: asOffset(90) }) })).toBeNull();
      expect(step(learning, { view: null })).not.toBeNull();
      expect(step(learning, { isFetchingViews: () => true })).toBeNull();
      expect(step(learning, { holdsLastView: true })).toBeNull();
      expect(step(learning, { leading: null })).toBeNull();
    });

    test('does not wait for a view that none of the voters can build', () => {
      const lacking = { state: 'building', snapshotOffsets: [], lacks: 'source' } as const;
      expect(step(learning, { view: () => lacking })).toEqual({ kind: 'leader', to: one });
      const ready = { state: 'ready', snapshotOffsets: [asOffset(90)] } as const;
      // A voter that is away may have the snapshot.
      for (const ofTwo of [ready, undefined])
        expect(step(learning, { view: (node) => (node === two ? ofTwo : lacking) })).toBeNull();
    });

    test('to a leaving node is cancelled while the new copy is a learner, and completed once it votes', () => {
      const isLeaving = (node: NodeId): boolean => node === 4;
      expect(step(learning, { isLeaving })).toEqual({ kind: 'members', from: learning, to: before });
      expect(step(before, { isLeaving })).toMatchObject({
        kind: 'place',
        place: { voters: before.voters, added: 1, move: null },
      });
      expect(step({ voters: [one, two, four] }, { isLeaving })).toMatchObject({ place: { voters: [one, two, four] } });
    });

    test('is cancelled if its node has opened a later copy in the place of the new one', () => {
      const copy = { name: copyName(asNodeId(4), 2), state: 'ready' as const, logStartOffset: asOffset(1) };
      expect(step(learning, { log: () => copy })).toEqual({ kind: 'members', from: learning, to: before });
    });

    test('is not cancelled while the log changes its voters', () => {
      expect(step({ voters: [one, two, three, four] }, { isLeaving: (node) => node === 4 })?.kind).not.toBe('place');
    });

    test('is taken back if the log has changed its voters after the move was cancelled', () => {
      const log = (name: NodeId) => ({ name, state: 'ready' as const, logStartOffset: asOffset(1) });
      const late = { voters: [one, two, four], learners: [] };
      const back = { ...late, learners: [three] };
      const resting = { isResting: true, log };
      expect(step({ ...late, leader: one }, resting)).toEqual({ kind: 'members', from: late, to: back });
      expect(step({ ...back, leader: one }, resting)).toEqual({ kind: 'members', from: back, to: before });
      // The next move replaces a recorded voter whose node is leaving.
      expect(step({ ...late, leader: one }, { ...resting, isLeaving: (node) => node === three })).toBeNull();
    });

    test('removes a learner that the place does not name', () => {
      expect(step(learning, { isResting: true })).toEqual({ kind: 'members', from: learning, to: before });
      expect(step(before, { isResting: true })).toBeNull();
    });

    test('transfers leadership to a voter that reports, not to one that is away', () => {
      const copy = { name: four, state: 'ready' as const, logStartOffset: asOffset(1) };
      const log = (node: NodeId) => (node === one ? undefined : copy);
      expect(step(learning, { log })).toEqual({ kind: 'leader', to: two });
    });
  });
});
