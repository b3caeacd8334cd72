import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { partitionOf, randomChance } from '#kernel';
import type { RunResult } from '../../run.js';
import type { LifeOptions } from '../run.js';
import { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { Simulation } from '../simulation.js';
import { CHECKED_TIME, DOWN, PublishedTopic, SKIPPING } from './published-topic.js';

const KEYS = 12;
const PARTITIONS = 2;
const FAULTS_PER_RUN = 3;
const NOTES_SHOWN = 60;

/** Kafka refuses a value with one of these endings, for its timestamp or its size. */
const FLAWS = ['!', 'x'.repeat(200)];
const isRefused = (text: string): boolean => FLAWS.some((flaw) => text.endsWith(flaw));

const restart = async (cluster: SeededCluster, nodes: readonly SeededNode[], signal: 'SIGKILL' | 'SIGTERM') => {
  await Promise.all(nodes.map((node) => node.stop(signal)));
  await pause(cluster.simulation.pick([0, 2_000, 8_000]));
  for (const node of nodes) node.start();
  await cluster.ready();
};

/** Writes go on during each of these. `sender` is the leader of the first partition. */
const FAULTS: Readonly<Record<string, (topic: PublishedTopic, sender: SeededNode) => Promise<unknown>>> = {
  'killed sender': ({ cluster }, sender) => restart(cluster, [sender], 'SIGKILL'),
  'stopped sender': ({ cluster }, sender) => restart(cluster, [sender], 'SIGTERM'),
  'killed cluster': ({ cluster }) => restart(cluster, cluster.processes, 'SIGKILL'),
  'paused sender': ({ cluster }, sender) => {
    const ms = cluster.simulation.pick([2_000, 8_000]);
    sender.process!.pause(ms);
    return pause(ms + 500);
  },
  'other leader': async ({ cluster }, sender) => {
    cluster.delay(sender, 3_000);
    await pause(4_000);
  },
  'sender without the option': async (topic, sender) => {
    if (topic.cluster.processes.length > 1) await topic.relaunch(sender, []);
    await pause(3_000);
    await topic.relaunch(sender, SKIPPING);
  },
  'Kafka away': async ({ kafka }) => {
    kafka.failure = DOWN;
    await pause(15_000);
    kafka.failure = null;
  },
  'late requests': async ({ kafka, cluster: { simulation } }) => {
    const { latencyMs, losesAnswer } = kafka;
    let isLate = false;
    kafka.losesAnswer = () => (isLate = randomChance(simulation.rng, 0.1));
    kafka.latencyMs = () => simulation.upTo(isLate ? 400 : 40);
    await pause(8_000);
    Object.assign(kafka, { latencyMs, losesAnswer });
  },
  quota: async ({ kafka, cluster: { simulation } }) => {
    kafka.throttleMs = () => simulation.upTo(3_000);
    await pause(8_000);
    kafka.throttleMs = () => 0;
  },
  'added partition': async ({ target }) => target.partitions.push({ records: [], end: 0 }),
};
export const FAULT_NAMES = Object.keys(FAULTS);

const play = async (
  simulation: Simulation,
  only: string | undefined,
  faults: Record<string, number>,
): Promise<number> => {
  const topic = new PublishedTopic(new SeededCluster(simulation));
  const { kafka, cluster } = topic;
  const latencyMsMax = simulation.pick([1, 20, 80]);
  kafka.latencyMs = () => simulation.upTo(latencyMsMax);
  kafka.losesAnswer = () => randomChance(simulation.rng, 0.02);
  const lastOfKey = new Map<string, number>();
  kafka.onCommitted = ({ key, value }, partition) => {
    const [n, last] = [Number(value), lastOfKey.get(String(key)) ?? 0];
    if (!(n > last)) simulation.fail(`key ${key} gets ${value} after ${last}`);
    if (partition !== partitionOf(key!, PARTITIONS)) simulation.fail(`key ${key} is in partition ${partition}`);
    lastOfKey.set(String(key), n);
  };
  const refuses = randomChance(simulation.rng, 0.5);
  if (refuses) kafka.create('out', PARTITIONS, { 'max.message.bytes': '200', ...CHECKED_TIME });
  kafka.namesCulprits = randomChance(simulation.rng, 0.5);
  const flaw = (): string => (refuses && randomChance(simulation.rng, 0.02) ? simulation.pick(FLAWS) : '');
  let refusedInDoubt = 0;
  const create = `-p ${PARTITIONS} --retention ${simulation.pick(['1s', '1s --compact', 'state'])}`;
  await topic.start({ nodes: simulation.pick([1, 3, 3]), args: SKIPPING, create });
  const keys = Array.from({ length: KEYS }, (_, i) => `k${i}`);
  const acknowledged: string[] = [];
  let [n, isWriting] = [0, true];
  const write = async (): Promise<void> => {
    const [{ client }, key] = [topic, simulation.pick(keys)];
    const texts = Array.from({ length: simulation.pick([1, 1, 20]) }, () => `${key}=${++n}${flaw()}`);
    try {
      await topic.write(...texts);
      acknowledged.push(...texts);
    } catch {
      // A write that has failed may still take effect, so its key gets no later one.
      keys[keys.indexOf(key)] = `after${n}`;
      refusedInDoubt += texts.filter(isRefused).length;
      return;
    }
    if (n % 7 === 0) await client.set('out', key, 'rejected', { ifAbsent: true }).catch(() => undefined);
  };
  const writes = (async (): Promise<void> => {
    for (; ; await pause(simulation.upTo(300))) {
      if (!isWriting) return;
      await write();
    }
  })();
  await topic.until('the first record', async () => lastOfKey.size > 0);
  for (let left = FAULTS_PER_RUN; left > 0; left--) {
    await pause(simulation.upTo(3_000));
    const name = only ?? simulation.pick(FAULT_NAMES);
    simulation.note(`fault: ${name}`);
    faults[name] = (faults[name] ?? 0) + 1;
    await FAULTS[name](topic, await cluster.leader('out'));
  }
  isWriting = false;
  await writes;
  kafka.losesAnswer = () => false;
  await topic.until('all acknowledged records', async () => {
    assert.doesNotMatch(await topic.problems(), /accept-gap/);
    const arrived = new Set(topic.arrived);
    return acknowledged.every((text) => isRefused(text) || arrived.has(text));
  });
  await topic.untilFollowing();
  const refused = acknowledged.filter(isRefused).length;
  await topic.until('all skipped records', async () => (await topic.skipped()).count >= refused);
  const { count, records } = await topic.skipped();
  assert(count <= refused + refusedInDoubt, `${count} records count as skipped, and ${refused} were refused`);
  assert.equal(new Set(records.map(({ partition, offset }) => `${partition}/${offset}`)).size, records.length);
  assert.equal(await topic.problems('outlet-other-writer'), '');
  return n;
};

/** Runs whole nodes that publish a topic with a short retention, through faults of both sides. Each record must arrive once, in its key's order, or be listed once as skipped. */
export const runPublish = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace, kafkaTarget } = simulation;
  const faults = {};
  let operations = 0;
  const failure = await simulation
    .run(async () => void (operations = await play(simulation, only, faults)))
    .then(
      () => null,
      ({ message, stack }: Error) => ({ invariant: 0, message: stack ?? message, last: trace.last(NOTES_SHOWN) }),
    );
  const { events, now: simulatedMs } = queue;
  return { seed, hash: trace.hash, events, simulatedMs, operations, faults, coverage: kafkaTarget.work, failure };
};
