import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asNodeId, asOffset, asTerm, type NodeId } from '#kernel';
import type { Beat } from '#wire';
import { ReplicaCluster, type ClusterMachine } from '../../replica/src/testing/index.js';
import { LEASE_MS, logCopiesOf } from './reports.js';
import { MetadataNode, beatOf, passing } from './testing/index.js';
import { takeoverOf } from './takeover.js';

describe('the metadata leader, tracking nodes,', () => {
  let cluster: ReplicaCluster;
  let nodes: Map<ClusterMachine, MetadataNode>;

  beforeEach(() => {
    cluster = new ReplicaCluster({ groups: [0] });
    nodes = new Map(
      cluster.machines.map((machine) => {
        const node = new MetadataNode(cluster, machine);
        node.leader.ensureTopics([{ name: 'orders', retention: { bytes: 1 } }]);
        return [machine, node];
      }),
    );
  });

  afterEach(() => {
    for (const node of nodes.values()) node.close();
  });

  const leading = (): MetadataNode => nodes.get(cluster.elect(0))!;

  /** Beats of each machine that is up, once a second. */
  const beatFor = async (
    ms: number,
    overrides: (machine: ClusterMachine) => Partial<Beat> = () => ({}),
  ): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 1000) {
      const { leader } = leading();
      for (const machine of cluster.up) {
        const logs = logCopiesOf(machine.replica!, []);
        await leader.beat(beatOf(machine.id, { logs, ...overrides(machine) }));
      }
      cluster.time.pass(1000);
    }
  };

  const crashOne = (): ClusterMachine => {
    const dead = cluster.others(cluster.elect(0))[0];
    nodes.get(dead)!.close();
    nodes.delete(dead);
    dead.crash();
    return dead;
  };

  test('reports missing copies when no node can take them', async () => {
    void leading().leader.alter({ replaceAfterMs: 1000, moveRateBytes: null, home: null });
    await beatFor(2000);
    crashOne();
    await beatFor(LEASE_MS + 5000);
    const { problems } = await leading().leader.status();
    const detail = 'orders/0 has 2 of 3 replicas: no node has room for another; start one more with --join';
    expect(problems).toContainEqual({ code: 'copy-missing', detail });
  });

  test("lets a newcomer take over from a silent member at its address, and refuses one at a running member's", async () => {
    await beatFor(3000);
    const dead = crashOne();
    const { leader } = leading();
    const at = (id: NodeId) => beatOf(0, { addresses: beatOf(id).addresses, directory: 'empty' });
    const refused = leader.join(at(cluster.up[0].id)).catch((error: unknown) => error);
    await passing(cluster, leader.status());
    cluster.time.pass(100);
    await beatFor(1000);
    expect(await passing(cluster, refused)).toMatchObject({ code: 'bad-option' });

    const { node } = await passing(cluster, leader.join(at(dead.id)));
    expect(leading().metadata.members.nodes.get(dead.id)).toMatchObject({ state: 'away', leaving: 'removed' });
    await beatFor(1000);
    const { takeover } = await leader.beat({ ...at(dead.id), node });
    expect(takeover).toBe(`taking over from node ${dead.id}: 1 replica to go`);
    const { problems } = await passing(cluster, leader.status());
    expect(problems).toContainEqual({ code: 'node-away', detail: expect.stringContaining('takes over from it') });
  });

  test('counts the replicas that a newcomer lacks before the other voters have reported to this leader', async () => {
    await beatFor(3000);
    const dead = crashOne();
    await beatFor(3000);
    const { leader, metadata } = leading();
    const newcomer = beatOf(0, { addresses: beatOf(dead.id).addresses, directory: 'empty' });
    const { node } = await passing(cluster, leader.join(newcomer));
    expect(takeoverOf(node, { metadata, beats: new Map() }, [])).toMatch(/replicas? to go/);
  });

  test('lets a newcomer take over that asks at the moment of the first election after a restart of all nodes', async () => {
    await beatFor(3000);
    const dead = crashOne();
    const newcomer = beatOf(0, { addresses: beatOf(dead.id).addresses, directory: 'empty' });
    // No two readings of this clock are equal, as with a real one.
    let readings = 0;
    const clock = {
      wallMs: () => cluster.time.wallMs(),
      monotonicMs: () => cluster.time.monotonicMs() + ++readings / 1e6,
    };
    const joined = new Promise((resolve) => {
      for (const machine of cluster.up) {
        nodes.get(machine)!.close();
        machine.crash();
        machine.start();
        const node = new MetadataNode(cluster, machine, { clock });
        nodes.set(machine, node);
        machine.group(0).onRoleChange(() => node.leader.leads && resolve(node.leader.join(newcomer)));
      }
    });
    expect(await passing(cluster, joined)).toMatchObject({ node: 4 });
    expect(leading().metadata.members.nodes.get(dead.id)).toMatchObject({ leaving: 'removed' });
  });

  test('takes a member that restarts at the address of a stopped one for no newcomer', async () => {
    await beatFor(3000);
    const dead = crashOne();
    const [moved] = cluster.up;
    await beatFor(LEASE_MS + 2000, (machine) => (machine === moved ? { addresses: beatOf(dead.id).addresses } : {}));
    expect([...leading().metadata.members.nodes.values()].map(({ leaving }) => leaving)).toEqual([null, null, null]);
  });

  test('is the only node that knows the problems', async () => {
    await beatFor(3000);
    crashOne();
    await beatFor(LEASE_MS + 3000);
    const first = leading();
    expect(first.leader.problems).toMatchObject([{ code: 'node-away' }]);
    const other = [...nodes.values()].find((node) => node !== first)!;
    expect(other.leader.problems).toBeNull();
  });

  test('reports a crashed node as away, with advice', async () => {
    await beatFor(3000);
    const before = await leading().leader.status();
    expect(before.nodes.map(({ state }) => state)).toEqual(['up', 'up', 'up']);
    expect(before.problems).toEqual([]);
    expect(before.topics[0].partitions[0].leader).toBe(cluster.elect(1).id);
    const dead = crashOne();
    await beatFor(LEASE_MS + 3000);
    const status = await leading().leader.status();
    expect(status.nodes.filter(({ state }) => state === 'away').map(({ id }) => id)).toEqual([dead.id]);
    const awayText = new RegExp(
      `^node ${dead.id} does not answer: start it again .* others get its replicas in 10 minutes; at once: tideline cluster replace ${dead.id}$`,
    );
    expect(status.problems).toEqual([{ code: 'node-away', detail: expect.stringMatching(awayText) }]);
    expect(status.events[0].detail).toBe(`node ${dead.id} does not answer any more`);
  });

  test('is named in the not-leader error when another node gets a status request or a beat', async () => {
    const machine = cluster.elect(0);
    cluster.time.pass(500);
    const [other] = cluster.others(machine);
    for (const call of [() => nodes.get(other)!.leader.status(), () => nodes.get(other)!.leader.beat(beatOf(1))]) {
      await expect(call()).rejects.toMatchObject({ code: 'not-leader', details: { leader: machine.id } });
    }
  });

  test('rejects a beat of a known node id from another data directory', async () => {
    await beatFor(2000);
    const stranger = beatOf(2, { directory: 'new' });
    await expect(leading().leader.beat(stranger)).rejects.toMatchObject({ code: 'directory-foreign' });
  });

  test('answers with changed settings as soon as they are committed, though its own disk is slow', async () => {
    await beatFor(2000);
    const { faults } = cluster.elect(0).disk;
    faults.latencyMsMin = faults.latencyMsMax = 300;
    const { leader } = leading();
    let answer: Promise<unknown> | null = null;
    void leader.alter({ replaceAfterMs: 7000, moveRateBytes: null, home: null }).then(() => {
      answer = leader.status();
    });
    while (answer === null) {
      cluster.time.pass(1);
      await Promise.resolve();
    }
    expect(await answer).toMatchObject({ replaceAfterMs: 7000 });
  });

  test('gives a new node the next id, the same when it asks again, and none to one that was removed', async () => {
    await beatFor(2000);
    const { leader, metadata } = leading();
    const join = async (directory: string): Promise<NodeId> =>
      (await passing(cluster, leader.join(beatOf(0, { directory, addresses: { log: directory } })))).node;
    const [four, five] = await Promise.all(['d4', 'd5'].map(join));
    expect([four, five]).toEqual([4, 5]);
    expect(await join('d4')).toBe(4);
    const { members } = metadata;
    const gone = { ...members.nodes.get(four)!, state: 'gone' };
    members.applyRecord('node/4', Buffer.from(JSON.stringify(gone)));
    await expect(join('d4')).rejects.toMatchObject({ details: { removed: 4 } });
    await expect(leader.beat(beatOf(4))).rejects.toMatchObject({ code: 'directory-foreign' });
    expect(await join('d6')).toBe(6);
  });

  test('reports no problem of a node that has just been removed', async () => {
    await beatFor(2000);
    const { leader, metadata } = leading();
    const joining = { directory: 'd4', addresses: { log: 'd4' } };
    await passing(cluster, leader.join(beatOf(0, joining)));
    await leader.beat(
      beatOf(4, { ...joining, problems: [{ code: 'view-halted', view: 'a', detail: 'a has halted' }] }),
    );
    const details = async () => (await passing(cluster, leader.status())).problems.map(({ detail }) => detail);
    expect(await details()).toContain('node 4: a has halted');
    const gone = { ...metadata.members.nodes.get(asNodeId(4))!, state: 'gone' };
    metadata.members.applyRecord('node/4', Buffer.from(JSON.stringify(gone)));
    expect(await details()).not.toContain('node 4: a has halted');
  });

  test('merges concurrent settings changes in order, and the next leader knows them', async () => {
    const { leader } = leading();
    const first = leader.alter({ replaceAfterMs: 5000, moveRateBytes: 9, home: null });
    const second = leader.alter({ replaceAfterMs: 2000, moveRateBytes: null, home: null });
    cluster.time.pass(3000);
    await Promise.all([first, second]);
    const machine = cluster.elect(0);
    const [next] = cluster.others(machine);
    machine.group(0).transferLeadership(next.id, () => undefined);
    cluster.time.pass(3000);
    const status = await passing(cluster, nodes.get(next)!.leader.status());
    expect(status).toMatchObject({ replaceAfterMs: 2000, moveRateBytes: 9 });
  });

  test('reports the problems of partitions, disks, memory and views, with advice', async () => {
    const copy = {
      group: asGroupId(1),
      logStartOffset: asOffset(1),
      endOffset: asOffset(9),
      bytes: 1,
      leads: null,
      orphaned: null,
    };
    const view = { group: asGroupId(1), offset: asOffset(5), snapshotOffsets: [], bytes: 70 };
    await beatFor(2000, ({ id }) =>
      id === 1
        ? {
            disk: { free: 1024 ** 3, size: 100 * 1024 ** 3 },
            memory: { free: 1024 ** 3 / 20, size: 1024 ** 3 },
            logs: [{ ...copy, name: id, state: 'lost' }],
            views: [{ name: 'totals@1', copies: [{ ...view, state: 'halted' }] }],
          }
        : {
            logs: [{ ...copy, name: id, state: 'ready' }],
            views: [{ name: 'orders', copies: [{ ...view, state: id === 3 ? 'archiving' : 'ready' }] }],
          },
    );
    const { problems, topics, nodes: described } = await leading().leader.status();
    expect(problems.map(({ code, detail }) => `${code}: ${detail}`)).toEqual([
      'no-leader: orders/0 has no leader: one is being elected',
      'disk-nearly-full: the disk of node 1 is 99 % full, 1.0 GiB are free: give it more room',
      'memory-nearly-full: the views of node 1 fill 95 % of the memory that they may take (--memory): the node takes no more replicas; start another node with --join, or raise --memory',
      expect.stringMatching(/^copy-lost: node 1 cannot open its replica of orders\/0/),
      expect.stringMatching(/^view-halted: view totals@1 has halted on node 1 at events of orders\/0/),
    ]);
    expect(topics[0].partitions[0].hosts).toEqual([2, 3]);
    expect(topics[0].partitions[0].ends.map(({ node }) => node)).toEqual([1, 2, 3]);
    expect(described.map(({ viewBytes }) => viewBytes)).toEqual([70, 70, 70]);
  });

  test('reports in one problem how far log time is ahead of the clocks of several nodes', async () => {
    const logTime = asLogTime(100 * 3_600_000);
    const behind = { logTime, clockTime: asLogTime(logTime - 25 * 3_600_000) };
    await beatFor(2000, ({ id }) => ({ wrongClock: id === 3 ? null : behind }));
    expect((await leading().leader.status()).problems).toContainEqual({
      code: 'wrong-clock',
      detail: expect.stringMatching(/^log time is 25h ahead of the clocks of nodes 1 and 2. Times to live are kept/),
    });
  });

  test('reports no problem for a topic that was created since the last beats', async () => {
    await beatFor(2000, () => ({ logs: [] }));
    expect((await leading().leader.status()).problems).toEqual([]);
  });

  test('reports a node that started from an older copy of its disk, with advice', async () => {
    await beatFor(2000, () => ({ logs: [] }));
    const outdated = cluster.others(cluster.elect(0))[0].id;
    const { directory, node } = leading().follower.parts;
    directory.runs.mergeSightings(node.nodeId, [{ node: outdated, count: 9, run: 1, refused: true }]);
    expect((await leading().leader.status()).problems).toEqual([
      { code: 'directory-outdated', detail: expect.stringContaining(`tideline cluster replace ${outdated}`) },
    ]);
  });

  test('reports a partition that has lost most of its copies, with advice', async () => {
    const copy = {
      group: asGroupId(1),
      logStartOffset: asOffset(1),
      endOffset: asOffset(9),
      bytes: 1,
      leads: null,
      orphaned: null,
    };
    await beatFor(2000, ({ id }) => ({ logs: [{ ...copy, name: id, state: id === 3 ? 'ready' : 'lost' }] }));
    expect((await leading().leader.status()).problems).toContainEqual({
      code: 'no-leader',
      detail:
        'orders/0 takes no writes: most replicas are missing; first run tideline verify on the data directory of a lost replica, which may name a way back. Otherwise create the topic anew, restore a backup, or make the disk with the last replica a new cluster: tideline salvage',
    });
  });

  test('reports the partition leader with the highest term', async () => {
    const extent = { logStartOffset: asOffset(1), endOffset: asOffset(9), bytes: 1 };
    const copy = { group: asGroupId(1), ...extent, orphaned: null };
    const members = { voters: [1, 2, 3].map(asNodeId), learners: [] };
    await beatFor(2000, ({ id }) => ({
      logs: [{ ...copy, name: id, state: 'ready', leads: id === 3 ? null : { term: asTerm(10 - id), ...members } }],
    }));
    expect((await leading().leader.status()).topics[0].partitions[0].leader).toBe(1);
  });

  test('waits for the first beats of its term before it reports node states', async () => {
    const { leader } = leading();
    const status = leader.status();
    await beatFor(1000);
    expect((await passing(cluster, status)).nodes.map(({ state }) => state)).toEqual(['up', 'up', 'up']);
  });

  test('waits for the first beats of its term before it refuses a drain for lack of nodes', async () => {
    await beatFor(2000);
    const machine = cluster.elect(0);
    const { leader } = nodes.get(cluster.others(machine)[0])!;
    machine.group(0).transferLeadership(cluster.others(machine)[0].id, () => undefined);
    cluster.time.runUntil(() => cluster.leader(0) === cluster.others(machine)[0]);
    const rejection = leader.changeNode({ node: asNodeId(1), wish: 'drain' }).catch((error: Error) => error.message);
    await beatFor(2000);
    expect(await passing(cluster, rejection)).toContain('has 3 replicas, and without node 1 there are 2 nodes');
  });

  test('keeps the last leader of a partition for a while before it reports no-leader', async () => {
    const copy = {
      group: asGroupId(1),
      logStartOffset: asOffset(1),
      endOffset: asOffset(9),
      bytes: 1,
      leads: null,
      orphaned: null,
    };
    const leads = { term: asTerm(1), voters: [1, 2, 3].map(asNodeId), learners: [] };
    const beatWith = (of: Partial<Beat['logs'][number]>) =>
      beatFor(2000, ({ id }) => ({ logs: [{ ...copy, name: id, state: 'ready', ...of }] }));
    await beatWith({ leads });
    await beatWith({ leads: null, orphaned: null });
    expect(await leading().leader.status()).toMatchObject({
      problems: [],
      topics: [{ partitions: [{ leader: expect.any(Number) }] }],
    });
    await beatWith({ leads: null, orphaned: null });
    expect((await leading().leader.status()).problems).toMatchObject([{ code: 'no-leader' }]);
  });

  test('answers a beat with the first needed offset of each log, and reports what blocks trimming', async () => {
    const copy = {
      group: asGroupId(1),
      logStartOffset: asOffset(1),
      endOffset: asOffset(900),
      bytes: 1,
      leads: null,
      orphaned: null,
    };
    const leads = { term: asTerm(1), voters: [1, 2, 3].map(asNodeId), learners: [] };
    const beat = (id: number, log: Partial<Beat['logs'][number]> = {}): Beat =>
      beatOf(id, {
        logs: [{ ...copy, name: asNodeId(id), state: 'ready', leads, ...log }],
        views: [
          {
            name: 'orders',
            copies: [
              {
                group: copy.group,
                state: 'ready',
                offset: asOffset(900),
                snapshotOffsets: [asOffset(500 + id)],
                bytes: 1,
              },
            ],
          },
        ],
      });
    await beatFor(2000, ({ id }) => beat(id));
    const { leader } = leading();
    expect((await leader.beat(beat(1))).logs).toMatchObject([{ group: 1, neededFrom: 503 }]);
    await beatFor(2000, ({ id }) => beat(id, id === 3 ? { state: 'full', endOffset: asOffset(40) } : {}));
    expect((await leader.beat(beat(1))).logs).toMatchObject([{ group: 1, neededFrom: 41 }]);
    expect((await leader.status()).problems).toEqual([
      { code: 'disk-full', detail: expect.stringMatching(/^the disk of node 3 is full, it takes no more records/) },
      {
        code: 'log-held',
        detail: 'the log of orders/0 is not trimmed further, for 7 days at most: the disk of node 3 is full',
      },
    ]);
  });
});
