import { setTimeout as pause } from 'node:timers/promises';
import type { RunResult } from '../../run.js';
import type { LifeOptions } from '../run.js';
import { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { Simulation } from '../simulation.js';
import { wrongClockOn } from '../wrong-clock.js';
import { KINDS } from './naive-folds.js';
import { PARTITIONS, Plant, type Design } from './plant.js';

const FAULTS_PER_RUN = 3;
const OUTAGE_MS = { min: 1_000, spread: 8_000 };
const CALM_MS_MAX = 5_000;
/** An append to a healthy cluster takes less than this, which a producer's delay leaves free. */
const APPEND_MS_MAX = 300;
const NOTES_SHOWN = 60;

type Faults = Readonly<Record<string, (plant: Plant, simulation: Simulation) => Promise<unknown> | void>>;

const outageMs = (simulation: Simulation): number => OUTAGE_MS.min + simulation.upTo(OUTAGE_MS.spread);

const leaderOf = ({ cluster }: Plant): Promise<SeededNode> =>
  cluster.leader('readings', Math.floor(cluster.simulation.upTo(PARTITIONS)));

const restart = async (
  { cluster }: Plant,
  victims: readonly SeededNode[],
  signal: 'SIGTERM' | 'SIGKILL',
): Promise<void> => {
  await Promise.all(victims.map((victim) => victim.stop(signal)));
  await pause(outageMs(cluster.simulation));
  for (const victim of victims) victim.start();
  await cluster.ready(victims);
};

const NODE_FAULTS: Faults = {
  'silent leader': async (plant, simulation) => {
    const ms = outageMs(simulation);
    (await leaderOf(plant)).process!.pause(ms);
    await pause(ms);
  },
  kill: async (plant) => restart(plant, [await leaderOf(plant)], 'SIGKILL'),
  'kill of all': (plant) => restart(plant, plant.running, 'SIGKILL'),
  restart: async (plant) => restart(plant, [await leaderOf(plant)], 'SIGTERM'),
  'moved leaders': async (plant) => (await leaderOf(plant)).handOver(),
  'wrong clock': async (plant) => wrongClockOn(plant.cluster, await leaderOf(plant)),
};

const KAFKA_FAULTS: Faults = {
  'outage of Kafka': async ({ inKafka }, simulation) => {
    simulation.teamKafka.isDown = true;
    await pause(outageMs(simulation));
    simulation.teamKafka.isDown = false;
    for (const partition of inKafka) partition.elect();
  },
  'open transaction': async ({ inKafka }, simulation) => {
    const partition = simulation.pick(inKafka);
    partition.begin();
    await pause(outageMs(simulation));
    partition.end();
  },
};

export const FAULT_NAMES = [NODE_FAULTS, KAFKA_FAULTS].flatMap(Object.keys);

/** A run with an odd seed has producers that exceed the bound. */
const play = async (
  simulation: Simulation,
  exceeds: boolean,
  only: string | undefined,
  counts: Record<string, number>,
): Promise<number> => {
  const delayMs = simulation.pick([0, 1_000, 4_000, 12_000]);
  // Without `delayMs`, a lifetime counts from an event's arrival, which no naive fold knows.
  const comparable = Object.keys(KINDS).filter((kind) => delayMs > 0 || KINDS[kind].hasGrace);
  const design: Design = {
    delayMs,
    isInKafka: simulation.upTo(3) < 1 || (only ?? '') in KAFKA_FAULTS,
    isRekeyed: simulation.pick([true, false]),
    kinds: [...new Set([0, 1, 2].map(() => simulation.pick(comparable)))],
    hasLateTo: simulation.pick([true, false]) && exceeds,
  };
  simulation.note(`design: ${JSON.stringify(design)}`);
  const plant = new Plant(new SeededCluster(simulation), design);
  await plant.start(simulation.pick([1, 3, 3]));
  const state = { isOver: false };
  const overdue = new Set<number>();
  const produce = async (): Promise<void> => {
    const appends: Promise<void>[] = [];
    const boundMs = delayMs || 1_000;
    for (; !state.isOver; await pause(2 + simulation.upTo(400))) {
      const isOverdue = exceeds && simulation.upTo(25) < 1;
      appends.push(
        plant.produce(isOverdue ? boundMs + simulation.upTo(6_000) : simulation.upTo(boundMs - APPEND_MS_MAX)),
      );
      if (isOverdue) overdue.add(plant.readings.length);
    }
    await Promise.all(appends);
  };
  const read = async (): Promise<void> => {
    for (const pauseMsMax = simulation.pick([500, 5_000]); !state.isOver; await pause(simulation.upTo(pauseMsMax)))
      await plant.read();
  };
  const inject = async (): Promise<void> => {
    for (let left = FAULTS_PER_RUN; left > 0; left--) {
      await pause(simulation.upTo(CALM_MS_MAX));
      const name =
        only ??
        simulation.pick(Object.keys(design.isInKafka ? simulation.pick([NODE_FAULTS, KAFKA_FAULTS]) : NODE_FAULTS));
      simulation.note(`fault: ${name}, at ${Date.now()}`);
      counts[name] = (counts[name] ?? 0) + 1;
      await (NODE_FAULTS[name] ?? KAFKA_FAULTS[name])(plant, simulation);
    }
    await pause(simulation.upTo(CALM_MS_MAX));
    state.isOver = true;
  };
  await Promise.all([produce(), read(), inject()]);
  counts['late events'] = await plant.compare(overdue);
  return plant.readings.length;
};

/** Runs every kind of stream on whole nodes, with delayed producers, readers, an idle partition and outages. */
export const runTime = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace } = simulation;
  const faults = {};
  let operations = 0;
  const failure = await simulation
    .run(async () => void (operations = await play(simulation, seed % 2 === 1, only, faults)))
    .then(
      () => null,
      ({ message, stack }: Error) => ({ invariant: 0, message: stack ?? message, last: trace.last(NOTES_SHOWN) }),
    );
  return {
    seed,
    hash: trace.hash,
    events: queue.events,
    simulatedMs: queue.now,
    operations,
    faults,
    coverage: {},
    failure,
  };
};
