import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { RunResult } from '../../run.js';
import { Delays } from '../delays.js';
import type { LifeOptions } from '../run.js';
import { FOLDER, SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { SeededSite } from '../seeded-site.js';
import { Simulation } from '../simulation.js';
import { wrongClockOn } from '../wrong-clock.js';
import { FOLLOW, SITE_VIEWS, Site, USERS } from './site.js';
import { TeamPartition } from './team-kafka.js';

const NODE_FAULTS_PER_RUN = 3;
const OUTAGE_MS_MAX = 5_000;
const CALM_MS_MAX = 1_500;
const READS_UNDER_WAY_MAX = 8;
const NOTES_SHOWN = 60;

type Faults = Readonly<Record<string, (site: Site, simulation: Simulation) => Promise<unknown> | void>>;

const outage = ({ cluster }: Site): Promise<void> => pause(cluster.simulation.upTo(OUTAGE_MS_MAX));

/** Returns the node that runs the intake three times out of four. */
const victimOf = async ({ cluster, running }: Site): Promise<SeededNode> =>
  cluster.simulation.upTo(4) < 1 ? cluster.simulation.pick(running) : cluster.leader('clicks').catch(() => running[0]);

const kill = async (site: Site, victims: readonly SeededNode[]): Promise<void> => {
  for (const victim of victims) victim.kill('SIGKILL');
  for (const { disk } of victims) if (site.cluster.simulation.pick([true, false])) disk.crash();
  await outage(site);
  for (const victim of victims) victim.start();
  await site.cluster.ready(victims);
};

const NODE_FAULTS: Faults = {
  kill: async (site) => kill(site, [await victimOf(site)]),
  'kill of all': (site) => kill(site, site.running),
  pause: async (site, simulation) => {
    const ms = simulation.upTo(OUTAGE_MS_MAX);
    (await victimOf(site)).process!.pause(ms);
    await pause(ms);
  },
  partition: async (site, { network }) => {
    const { name } = (await victimOf(site)).process!;
    for (const { process } of site.running.filter((node) => node.process!.name !== name)) {
      network.cut(process!.name, name);
      network.cut(name, process!.name);
    }
    await outage(site);
    network.heal();
  },
  restart: async (site) => {
    const victim = await victimOf(site);
    await victim.stop();
    assert(victim.process!.end === 0, `${victim.name} ends with ${victim.process!.end}`);
    victim.start();
    await site.cluster.ready([victim]);
  },
  'moved leaders': async (site) => (await victimOf(site)).handOver(),
  'wrong clock': async (site) => wrongClockOn(site.cluster, await victimOf(site)),
  /** Kafka still has what the backup lacks. */
  'restored cluster': async (site) => {
    const { cluster } = site;
    const [commands, folder] = [new SeededSite(cluster, []), `${FOLDER}/backup-${Date.now()}`];
    const run = async (...args: string[]): Promise<void> => {
      const { code, stderr } = await commands.tideline(
        args,
        site.running.map(({ nativeAddress }) => nativeAddress),
      );
      assert(code === 0, `${args[0]} fails: ${stderr}`);
    };
    await site.untilFollowed();
    await run('backup', folder);
    await outage(site);
    await cluster.stop('SIGKILL');
    for (const node of cluster.processes) node.emptyDisk();
    await run('restore', '--data-dir', `${FOLDER}/${cluster.processes[0].name}`, folder);
    for (const node of cluster.processes) node.start();
    await cluster.ready();
  },
};

const KAFKA_FAULTS: Faults = {
  'unreachable brokers': async (site, { teamKafka }) => {
    teamKafka.isDown = true;
    await outage(site);
    teamKafka.isDown = false;
  },
  election: ({ partitions }, simulation) => simulation.pick(partitions).elect(),
  'added partition': async (site) => {
    for (const user of USERS) site.click(user);
    site.partitions.push(new TeamPartition());
    // Timestamps tell the order of a key's records in two partitions.
    site.isPaused = true;
    await pause(1);
    site.isPaused = false;
    for (const user of USERS) site.click(user);
  },
  'open transaction': async (site, simulation) => {
    const partition = simulation.pick(site.partitions);
    partition.begin();
    await outage(site);
    partition.end();
  },
  'slow partition': async (site, simulation) => {
    const partition = simulation.pick(site.partitions);
    const { delayMsMax } = partition;
    partition.delayMsMax = OUTAGE_MS_MAX;
    await outage(site);
    partition.delayMsMax = delayMsMax;
  },
  'large burst': (site) => {
    for (let left = 30; left > 0; left--) site.click(undefined, undefined, ' '.repeat(50_000));
  },
};

export const FAULT_NAMES = [NODE_FAULTS, KAFKA_FAULTS].flatMap(Object.keys);

const play = async (
  simulation: Simulation,
  only: string | undefined,
  counts: Record<string, number>,
): Promise<number> => {
  const cluster = new SeededCluster(simulation);
  const site = new Site(cluster, simulation.pick([1, 2, 3]));
  for (let ago = simulation.pick([0, 40]); ago > 0; ago--) site.click(undefined, Date.now() - ago * 700);
  const args = [...FOLLOW, `--snapshot-interval-ms=${simulation.pick([1_000, 60_000])}`];
  await cluster.start({ nodes: simulation.pick([1, 3, 3, 3]), args, views: SITE_VIEWS });
  const delays = new Delays(cluster);
  const state = { isOver: false, isCalm: false };
  const load = async (): Promise<void> => {
    const [pauseMsMax, readChance] = [simulation.pick([100, 600]), simulation.pick([0.05, 0.5])];
    const reads = new Set<Promise<unknown>>();
    for (; !state.isCalm; await pause(1 + simulation.upTo(pauseMsMax))) {
      const user = simulation.pick(USERS);
      if (!site.isPaused) site.click(user);
      if (simulation.upTo(1) > readChance || reads.size >= READS_UNDER_WAY_MAX) continue;
      const read: Promise<unknown> = site.read(simulation.pick(cluster.processes), user).then(() => reads.delete(read));
      reads.add(read);
    }
    await Promise.all(reads);
  };
  const inject = async (faults: Faults): Promise<void> => {
    await pause(simulation.upTo(CALM_MS_MAX));
    const name = simulation.pick(Object.keys(faults).filter((each) => (only ?? each) === each));
    if (name === undefined) return;
    simulation.note(`fault: ${name}, after click ${site.clicks.length}`);
    counts[name] = (counts[name] ?? 0) + 1;
    await faults[name](site, simulation);
  };
  const ofNodes = async (): Promise<void> => {
    for (let left = NODE_FAULTS_PER_RUN; left > 0; left--) await inject(NODE_FAULTS);
    state.isOver = true;
  };
  const ofKafka = async (): Promise<void> => {
    while (!state.isOver) await inject(KAFKA_FAULTS);
    state.isCalm = true;
  };
  await Promise.all([ofNodes(), ofKafka(), load()]);
  delays.suspend();
  await site.compare();
  return site.clicks.length;
};

/** Runs whole nodes that follow a Kafka, through faults of both. None of the faults loses a record. */
export const runFollow = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace } = simulation;
  const faults = {};
  let operations = 0;
  const failure = await simulation
    .run(async () => void (operations = await play(simulation, only, faults)))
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
