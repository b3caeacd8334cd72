import { describe, expect, test } from '@jest/globals';
import { PARTITIONS_MAX, VIEW_DEFAULTS, asGroupId, type GroupId, type TidelineError } from '#kernel';
import { ReplicaCluster, textBatch, type ClusterMachine } from '../../replica/src/testing/index.js';
import type { TopicEntry } from './records.js';
import { MetadataNode, beatOf, passing } from './testing/index.js';
import type { TopicSpec } from './topics.js';

/** The groups that have a folder on the machine's disk. */
const foldersOf = ({ disk }: ClusterMachine): GroupId[] =>
  disk.readdirSync('data').flatMap((name) => {
    const [, group] = /^group-(\d{6,})$/.exec(name) ?? [];
    return group === undefined ? [] : [asGroupId(Number(group))];
  });

/** A cluster that knows its topics on every node that is up. */
class TopicCluster {
  readonly cluster: ReplicaCluster;
  readonly nodes = new Map<ClusterMachine, MetadataNode>();
  readonly unopened: string[] = [];

  constructor(
    private readonly wanted: readonly TopicSpec[] = [],
    reserveBytes = 0,
  ) {
    this.cluster = new ReplicaCluster({ groups: [0], reserveBytes });
    for (const machine of this.cluster.machines) this.run(machine);
  }

  private run(machine: ClusterMachine): void {
    const node = new MetadataNode(this.cluster, machine, {
      onOpenFailed: ({ group }, error) => this.unopened.push(`${machine.id}:${group} ${error.code}`),
    });
    node.leader.ensureTopics(this.wanted);
    this.nodes.set(machine, node);
  }

  crash(machine: ClusterMachine): void {
    this.nodes.get(machine)!.close();
    this.nodes.delete(machine);
    machine.crash();
  }

  restart(machine: ClusterMachine): void {
    machine.start();
    this.run(machine);
  }

  get leading(): MetadataNode {
    return this.nodes.get(this.cluster.elect(0))!;
  }

  async create(topic: TopicSpec): Promise<TopicEntry> {
    const { leader, metadata } = this.leading;
    await passing(this.cluster, leader.createTopic(topic));
    return metadata.topics.get(topic.name)!;
  }

  async remove(name: string): Promise<void> {
    const { leader, metadata } = this.leading;
    await passing(this.cluster, leader.deleteTopic({ group: metadata.topics.get(name)!.partitions[0] }));
  }

  /** Every node has the same topics. */
  agree(names: readonly string[]): void {
    const wanted = JSON.stringify([...names].sort());
    this.cluster.time.runUntil(() =>
      [...this.nodes.values()].every(({ metadata }) => JSON.stringify([...metadata.topics.keys()].sort()) === wanted),
    );
  }
}

describe('the metadata leader, managing topics,', () => {
  test('opens partitions that failed on a full disk once there is space', () => {
    const meta = new TopicCluster([{ name: 'default' }]);
    for (const { disk } of meta.cluster.machines) disk.faults.capacityBytes = disk.usedBytes + 100_000;
    meta.agree(['default']);
    for (const { disk } of meta.cluster.machines) disk.faults.capacityBytes = Number.MAX_SAFE_INTEGER;
    meta.cluster.time.runUntil(() =>
      meta.cluster.machines.every(({ replica }) => replica!.group(asGroupId(1)) !== undefined),
    );
    expect(meta.cluster.elect(1)).toBeDefined();
  });

  test('creates no topic while a majority of disks is full, and creates configured topics afterwards', async () => {
    const meta = new TopicCluster([], 1024 * 1024);
    meta.cluster.elect(0);
    meta.cluster.time.pass(5000);
    for (const { disk } of meta.cluster.machines) disk.faults.capacityBytes = disk.usedBytes;
    meta.cluster.time.pass(5000);
    await expect(meta.create({ name: 'orders' })).rejects.toMatchObject({ code: 'storage-full' });
    for (const { leader } of meta.nodes.values()) leader.ensureTopics([{ name: 'default' }]);
    meta.cluster.time.pass(5000);
    meta.agree([]);
    for (const { disk } of meta.cluster.machines) disk.faults.capacityBytes = Number.MAX_SAFE_INTEGER;
    meta.agree(['default']);
  });

  test('creates the configured topics at the first start, and every node opens their partitions', () => {
    const meta = new TopicCluster([{ name: 'default' }, { name: 'orders', partitions: 3 }]);
    meta.agree(['default', 'orders']);
    const { topics } = meta.leading.metadata;
    expect(topics.get('default')!.partitions).toEqual([1]);
    expect(topics.get('orders')!.partitions).toEqual([2, 3, 4]);
    for (const group of [1, 2, 3, 4]) {
      const leader = meta.cluster.elect(group);
      meta.cluster.finish(meta.cluster.append(leader, textBatch('value'), { group }));
    }
  });

  test('has created the configured topics when catchUp resolves', async () => {
    // Each is a commit of its own, so that together they take longer than the answer would.
    const names = Array.from({ length: 50 }, (_, i) => `topic-${i}`);
    const meta = new TopicCluster(names.map((name) => ({ name })));
    const { leader, metadata } = meta.leading;
    expect(metadata.topics.size).toBe(0);
    await passing(meta.cluster, leader.catchUp());
    expect([...metadata.topics.keys()]).toEqual(names);
  });

  test('creates the configured topics only once, across restarts of all nodes', () => {
    const meta = new TopicCluster([{ name: 'default' }]);
    meta.agree(['default']);
    for (let round = 0; round < 3; round++) {
      for (const machine of meta.cluster.machines) meta.crash(machine);
      for (const machine of meta.cluster.machines) meta.restart(machine);
      meta.agree(['default']);
    }
    expect(meta.leading.metadata.nextGroup).toBe(2);
  });

  test('does not recreate a configured topic that was deleted', async () => {
    const meta = new TopicCluster([{ name: 'default' }]);
    meta.agree(['default']);
    await meta.remove('default');
    for (const machine of meta.cluster.machines) meta.crash(machine);
    for (const machine of meta.cluster.machines) meta.restart(machine);
    await meta.create({ name: 'other' });
    meta.agree(['other']);
  });

  test('gives distinct groups to topics that are created concurrently', async () => {
    const meta = new TopicCluster();
    const { leader, metadata } = meta.leading;
    const created = Array.from({ length: 10 }, (_, i) => leader.createTopic({ name: `t${i}`, partitions: 2 }));
    await passing(meta.cluster, Promise.all(created));
    const groups = [...metadata.topics.values()].flatMap(({ partitions }) => partitions);
    expect(new Set(groups).size).toBe(20);
  });

  test('has opened the partitions on its own node when createTopic resolves', async () => {
    const meta = new TopicCluster();
    const topic = await meta.create({ name: 'orders', partitions: 2, retention: { ms: 1000 }, view: { kind: 'none' } });
    expect(topic).toMatchObject({ copies: 3, retention: { ms: 1000, bytes: null } });
    expect(meta.leading.metadata.places.get(topic.partitions[0])).toMatchObject({ voters: [1, 2, 3] });
    const machine = meta.cluster.elect(0);
    for (const group of topic.partitions) expect(machine.replica!.group(group)).toBeDefined();
  });

  test('rejects an existing topic, invalid names and settings, and altering an unknown topic', async () => {
    const meta = new TopicCluster();
    await meta.create({ name: 'a' });
    const specs: TopicSpec[] = [
      { name: 'a', partitions: 2 },
      { name: 'with space' },
      { name: 'line\n' },
      { name: '__meta' },
      { name: '..' },
      { name: 'A' },
      { name: 'b', partitions: 0 },
      { name: 'b', partitions: PARTITIONS_MAX + 1 },
      { name: 'b', retention: { bytes: -5 } },
      { name: 'b', view: { maxEntries: 0 } },
    ];
    const codes = [];
    for (const spec of specs) codes.push(await meta.create(spec).catch(({ code }: TidelineError) => code));
    expect(codes).toEqual(['topic-exists', ...Array.from({ length: 9 }, () => 'bad-request')]);
    const altered = meta.leading.leader.alterTopic({ group: asGroupId(9), copies: 1 });
    await expect(altered).rejects.toMatchObject({ code: 'unknown-topic' });
  });

  test('is named in the not-leader error of another node', async () => {
    const meta = new TopicCluster();
    const leader = meta.cluster.elect(0);
    meta.cluster.time.pass(500);
    const created = meta.nodes.get(meta.cluster.others(leader)[0])!.leader.createTopic({ name: 'a' });
    await expect(created).rejects.toMatchObject({ code: 'not-leader', details: { leader: leader.id } });
  });

  test('closes the partitions of a deleted topic on every node and deletes their folders', async () => {
    const meta = new TopicCluster();
    const { partitions } = await meta.create({ name: 'gone', partitions: 1 });
    meta.agree(['gone']);
    await meta.remove('gone');
    meta.agree([]);
    meta.cluster.time.pass(100);
    for (const machine of meta.cluster.machines) expect(machine.replica!.group(partitions[0])).toBeUndefined();
    for (const machine of meta.cluster.machines) expect(foldersOf(machine)).toEqual([0]);
    expect((await meta.create({ name: 'gone' })).partitions).toEqual([asGroupId(2)]);
  });

  test('deletes only the folders of the topic that was deleted while a node was down', async () => {
    const meta = new TopicCluster();
    await meta.create({ name: 'gone', partitions: 2 });
    await meta.create({ name: 'stays' });
    meta.agree(['gone', 'stays']);
    const [down] = meta.cluster.others(meta.cluster.elect(0));
    expect(foldersOf(down)).toEqual([0, 1, 2, 3]);
    meta.crash(down);
    await meta.remove('gone');
    await meta.create({ name: 'gone' });
    meta.restart(down);
    meta.cluster.time.runUntil(() => down.replica!.group(asGroupId(4)) !== undefined && foldersOf(down).length === 3);
    expect(foldersOf(down)).toEqual([0, 3, 4]);
  });

  test('creates topics after a failover', async () => {
    const meta = new TopicCluster();
    await meta.create({ name: 'a' });
    meta.crash(meta.cluster.elect(0));
    await meta.create({ name: 'b' });
    meta.agree(['a', 'b']);
    expect(meta.leading.metadata.topics.get('b')!.partitions).toEqual([2]);
  });

  test('does not recreate a lost log, even if the power fails right after the topic was created', async () => {
    const meta = new TopicCluster();
    const { cluster } = meta;
    await meta.create({ name: 'a', partitions: 2 });
    meta.agree(['a']);
    const [machine] = cluster.machines;
    meta.crash(machine);
    machine.disk.restart();
    const lost = machine.disk.files().filter((path) => path.startsWith('data/group-0000000002/'));
    expect(lost.length).toBeGreaterThan(0);
    for (const path of lost) machine.disk.unlinkSync(path);
    machine.disk.stop();
    meta.restart(machine);
    await meta.create({ name: 'b' });
    meta.agree(['a', 'b']);
    expect(meta.unopened).toEqual(['1:2 storage-damaged']);
    expect([1, 2, 3].map((group) => machine.has(group))).toEqual([true, false, true]);
  });

  test('opens one partition per event loop turn, and resolves createTopic when all are open', async () => {
    const meta = new TopicCluster();
    const { cluster } = meta;
    const { replica } = cluster.elect(0);
    let openedInTurn = 0;
    let mostInTurn = 0;
    replica!.onOpened(() => {
      mostInTurn = Math.max(mostInTurn, ++openedInTurn);
      cluster.time.defer(() => (openedInTurn = 0));
    });
    const { partitions } = await meta.create({ name: 'many', partitions: 20 });
    expect(partitions.every((group) => replica!.group(group) !== undefined)).toBe(true);
    expect(mostInTurn).toBe(1);
  });

  test('lets a view wait for a partition until it is open', async () => {
    const meta = new TopicCluster();
    const { replica } = meta.cluster.elect(0);
    const { follower } = meta.leading;
    const third = asGroupId(3);
    let waited: Promise<boolean> | undefined;
    replica!.onOpened(() => (waited ??= follower.opening(third)?.then(() => replica!.group(third) !== undefined)));
    await meta.create({ name: 'many', partitions: 3 });
    expect([await waited, follower.opening(third)]).toEqual([true, null]);
  });

  test('notifies a listener of every change until it unsubscribes', async () => {
    const meta = new TopicCluster();
    const { follower } = meta.leading;
    const changes: string[][] = [];
    const stop = follower.onChange(({ topics }) => changes.push([...topics.keys()]));
    await meta.create({ name: 'a' });
    await meta.create({ name: 'b' });
    stop();
    await meta.create({ name: 'c' });
    expect(changes).toEqual([['a'], ['a', 'b']]);
  });
});

describe('expiredSince is the log time of the topic', () => {
  const HOUR_MS = 3_600_000;

  /** Returns how far `expiredSince` is from the log time of the next write. */
  const errorAfter = async (disturb: (topics: TopicCluster) => void): Promise<number> => {
    const topics = new TopicCluster();
    await topics.create({ name: 'abandoned', partitions: 1, view: VIEW_DEFAULTS });
    const [group] = (await topics.create({ name: 'carts', partitions: 1, view: VIEW_DEFAULTS })).partitions;
    topics.cluster.write('a', { group });
    // The cluster gets its level from the nodes' reports.
    for (const { id } of topics.cluster.machines) await passing(topics.cluster, topics.leading.leader.beat(beatOf(id)));
    topics.cluster.time.pass(2000);
    disturb(topics);
    topics.cluster.elect(group);
    topics.cluster.time.pass(3000);
    const { leader, metadata } = topics.leading;
    const unchanged = { copies: null, retention: null, regions: null, spread: null, reads: null };
    await passing(topics.cluster, leader.alterTopic({ group, ...unchanged, expiredTo: 'abandoned' }));
    return Math.abs(metadata.topics.get('carts')!.expiredSince! - topics.cluster.write('b', { group }).logTime);
  };

  test.each([HOUR_MS, -HOUR_MS])("if the clock of the metadata's leader is off by %d ms", async (offMs) => {
    expect(await errorAfter(({ cluster }) => (cluster.elect(0).wallOffsetMs = offMs))).toBeLessThan(1000);
  });

  test('if all nodes have restarted with clocks that were set back', async () => {
    const setBack = (topics: TopicCluster): void => {
      const { machines } = topics.cluster;
      for (const machine of machines) topics.crash(machine);
      for (const machine of machines) machine.wallOffsetMs = -HOUR_MS;
      for (const machine of machines) topics.restart(machine);
    };
    expect(await errorAfter(setBack)).toBeLessThan(2000);
  });
});
