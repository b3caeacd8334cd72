/** Failures of machines, which real processes cannot be given at a chosen moment. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, Topic } from '#api';
import { TidelineClient } from '#client';
import { toTidelineError } from '#kernel';
import { NO_FAULTS } from '../../../../libs/storage/src/testing/index.js';
import type { LifeNode } from '../../../chaos/life/nodes.js';
import { call } from '../rest-calls.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { Scene, SeededChore } from './seeded-chore.js';

const POLL_MS = 50;
/** A delayed node has heard of a new leader within this time. */
const HEARD_MS = 500;
const LEADERS_LOST = 2;
const DOWN_MS_MAX = 3_000;
const SILENT_MS = { min: 1_500, more: 4_000 };
/** This is less than a node's reserve, and enough for the writes that a full disk still takes. */
const FREE_BYTES = 100 * 1024 * 1024;
const FULL_MS = 3_000;
/** An answer needs long enough that it would miss the end of a very short attempt. */
const SLOW_NETWORK = { delayMsMin: 15, delayMsMax: 25 };
const IMPATIENT = { writes: 10, timeoutMs: 2_000 };

/** Returns a node without which the cluster goes on. It is mostly the leader of the metadata, whose loss has the most consequences. */
const victimOf = async ({ operator, cluster }: Scene): Promise<LifeNode> => {
  const leaders = operator.nodes.filter(({ name }) => cluster.node(name).leadsMetadata);
  const [victim] = operator.shuffled([...operator.nodes, ...leaders, ...leaders, ...leaders]);
  await operator.untilMayStop((await operator.ids()).get(victim)!);
  return victim;
};

/** A node is killed, at times by a power failure, and its supervisor starts it again. */
export const killedNode: SeededChore = {
  isRough: true,
  run: async (scene) => {
    const { operator, cluster } = scene;
    const { simulation } = cluster;
    const victim = await victimOf(scene);
    await victim.kill();
    if (simulation.pick([true, false])) cluster.node(victim.name).disk.crash();
    await pause(simulation.upTo(DOWN_MS_MAX));
    await operator.start(victim);
  },
};

/** The leader of the metadata comes back at once without its disk, so it asks to join while the others elect its successor. */
export const lostLeader: SeededChore = {
  isRough: true,
  run: async ({ operator, cluster }) => {
    for (let losses = 0; losses < LEADERS_LOST; losses++) {
      const ids = await operator.ids();
      const leader = operator.nodes.find(({ name }) => cluster.node(name).leadsMetadata) ?? operator.nodes[0];
      await operator.untilMayStop(ids.get(leader)!);
      await leader.kill();
      leader.emptyDisk();
      await operator.start(leader);
    }
  },
};

/** Votes can be split for seconds, so the status is wrong only if it misses a leader that the majority has had for a while. */
const checkStatus = async (cluster: SeededCluster, asked: LifeNode, majority: readonly LifeNode[]): Promise<void> => {
  const status = call<Cluster>(asked, '/v1/cluster');
  let ledMs = 0;
  while ((await Promise.race([status, pause(POLL_MS)])) === undefined)
    ledMs = majority.some(({ name }) => cluster.node(name).leadsMetadata) ? ledMs + POLL_MS : 0;
  const isDenied = (await status).problems.some(({ detail }) => detail.includes('the metadata have no leader'));
  assert(!isDenied || ledMs < HEARD_MS, `the status of ${asked.name} denies a leader that has led for ${ledMs} ms`);
};

/**
 * A node stands still or is cut off for seconds. The others have a majority, so their status must find a leader of the metadata.
 * When the node wakes up, it must not deny a topic that they have created.
 */
export const silentNode: SeededChore = {
  isRough: true,
  run: async (scene) => {
    const { operator, cluster } = scene;
    const { simulation } = cluster;
    const victim = await victimOf(scene);
    const others = operator.nodes.filter((node) => node !== victim);
    const [silent, ...rest] = [victim, ...others].map(({ name }) => cluster.node(name).process!);
    const [ms, how] = [SILENT_MS.min + simulation.upTo(SILENT_MS.more), simulation.pick(['paused', 'cut off'])];
    simulation.note(`${victim.name} is ${how}`);
    if (how === 'paused') silent.pause(POLL_MS);
    else
      simulation.network.partition(
        [silent.name],
        rest.map(({ name }) => name),
      );
    const statuses = Promise.all(others.map((node) => checkStatus(cluster, node, others)));
    const isOver = Promise.all([call(others[0], '/v1/topics', { body: { name: 'unheard' } }), pause(ms)]);
    while ((await Promise.race([isOver, pause(POLL_MS / 2)])) === undefined)
      if (how === 'paused') silent.pause(POLL_MS);
    simulation.network.heal();
    await Promise.all([call(victim, '/v1/topics/unheard'), statuses]);
    await cluster.ready([cluster.node(victim.name)]);
  },
};

/** All disks fill at once. No node would serve better than another, so `Balancer` must find each of them ready. */
export const fullDisks: SeededChore = {
  isRough: true,
  run: async ({ operator, cluster, app: { client } }) => {
    const disks = operator.nodes.map(({ name }) => cluster.node(name).disk);
    for (const disk of disks) disk.faults.capacityBytes = disk.usedBytes + FREE_BYTES;
    await pause(FULL_MS);
    await assert.rejects(client.set('default', 'refused', ''), { code: 'storage-full', outcome: 'rejected' });
    for (const disk of disks) disk.faults.capacityBytes = NO_FAULTS.capacityBytes;
    await operator.untilStatus('lacks', 'disk-full');
    assert((await client.get('default', 'refused')) === null, 'a rejected write has taken effect');
  },
};

/** A topic's only replica is stopped. A write that is refused until its time is up must be known to have had no effect. */
export const absentReplica: SeededChore = {
  isRough: true,
  run: async ({ operator, cluster, delays }) => {
    const { partitions } = await call<Topic>(operator.nodes[0], '/v1/topics', { body: { name: 'lone', copies: 1 } });
    const [holder, id] = [...(await operator.ids())].find(([, each]) => each === partitions[0].replicas[0])!;
    // A refusal that is delayed beyond the caller's time rightly leaves the outcome unknown.
    delays.suspend();
    await operator.untilMayStop(id);
    await holder.stop();
    const addresses = operator.nodes.map((node) => node.nativeAddress);
    const client = await TidelineClient.connect({ addresses, timeoutMs: IMPATIENT.timeoutMs });
    const write = async (n: number): Promise<void> => {
      await pause(cluster.simulation.upTo(IMPATIENT.timeoutMs));
      const error = await client
        .append('lone', { value: '' }, { idempotencyKey: `${n}` })
        .then(() => null, toTidelineError);
      assert(error?.outcome === 'rejected', `a write without a replica is not rejected: ${error?.message}`);
    };
    const { weather } = cluster.simulation.network;
    const before = { ...weather };
    Object.assign(weather, SLOW_NETWORK);
    await Promise.all(Array.from({ length: IMPATIENT.writes }, (_, n) => write(n)));
    Object.assign(weather, before);
    await client.close();
    delays.begin();
    await operator.start(holder);
    await operator.tideline('topic delete lone --yes');
  },
};
