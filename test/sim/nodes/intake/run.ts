import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { partitionOf, randomChance } from '#kernel';
import { LACKING_RANK, POSTGRES_WRITER } from '#wire';
import { placeWithin } from '../../../../apps/materializer/src/intake/postgres/postgres-target.js';
import type { RunResult } from '../../run.js';
import { Delays } from '../delays.js';
import type { LifeOptions } from '../run.js';
import { SeededCluster } from '../seeded-cluster.js';
import { Simulation } from '../simulation.js';
import { DatabaseStates, SUMMING_VIEWS } from './database-states.js';
import { HARMLESS_FAULTS, LONG_FAULTS, LOSING_FAULTS, NODE_FAULTS, restoreCluster, type Fault } from './faults.js';
import { FRESH_READS } from './fresh-reads.js';
import { Scene } from './scene.js';
import { EVENT_TOPICS, PARTITIONS, POSTGRES, SHOP_VIEWS } from './shop.js';

const NODE_FAULTS_PER_RUN = 3;
const CALM_MS_MAX = 2_500;
const READS_UNDER_WAY_MAX = 12;
const STATE_READ_PAUSE_MS_MAX = 800;
const NOTES_SHOWN = 60;

const RESTORE = { 'restored cluster': restoreCluster };
export const FAULT_NAMES = [NODE_FAULTS, RESTORE, HARMLESS_FAULTS, LOSING_FAULTS, LONG_FAULTS].flatMap(Object.keys);

interface Course {
  /** Without it nothing is lost, so the run allows no gap. */
  readonly isLosing: boolean;
  readonly only: string | undefined;
  /** How often each fault was injected. */
  readonly counts: Record<string, number>;
}

/** The shop writes, and reads mostly follow a commit at once. Returns a function that ends both. */
const beginLoad = (scene: Scene, states: DatabaseStates): (() => Promise<unknown>) => {
  const { simulation, shop } = scene;
  const [pauseMsMax, readChance] = [simulation.pick([60, 200, 600]), simulation.pick([0.05, 0.3, 0.8])];
  const reads = new Set<Promise<unknown>>();
  let isOver = false;
  const load = async (): Promise<void> => {
    for (; !isOver; await pause(simulation.upTo(simulation.pick([5, pauseMsMax])))) {
      if (!shop.database.isDown) shop.write();
      if (!randomChance(simulation.rng, readChance) || reads.size >= READS_UNDER_WAY_MAX) continue;
      const [kind, node] = [simulation.pick(Object.keys(FRESH_READS)), simulation.pick(scene.cluster.processes)];
      const read: Promise<unknown> = scene.read(kind, node).then(() => reads.delete(read));
      reads.add(read);
    }
    await Promise.all(reads);
  };
  const readStates = async (consistency: 'stale' | 'default'): Promise<void> => {
    for (; !isOver; await pause(simulation.upTo(STATE_READ_PAUSE_MS_MAX)))
      await states.read(simulation.pick(scene.cluster.processes), consistency);
  };
  const ended = Promise.all([load(), readStates('stale'), readStates('default')]);
  return () => {
    isOver = true;
    return ended;
  };
};

/** A gap must be reported for each topic that lacks an event, and none may be unless something was lost. */
const checkStatus = async (scene: Scene, lost: readonly { readonly topic: string }[]): Promise<void> => {
  const gaps = await scene.problems('intake-gap');
  assert(scene.shop.lostAtN !== null || gaps.length === 0, `a gap is reported without a loss: ${gaps[0]}`);
  for (const topic of EVENT_TOPICS.filter((name) => lost.some((event) => event.topic === name)))
    assert(gaps.join().includes(topic), `${topic} lacks events, and no gap is reported`);
  for (const code of ['intake-stopped', 'intake-unbound'])
    assert.deepEqual(await scene.problems(code), [], `the status keeps ${code}`);
};

/** The source may forget an event only once some replica of its partition has it. */
const checkConfirmed = ({ shop, running }: Scene, confirmed: number): void => {
  for (const { n, topic, key, position, fate } of shop.events) {
    if (fate !== 'kept' || position >= confirmed || position < shop.database.slot!.confirmed) continue;
    const partition = key === null ? 0 : partitionOf(Buffer.from(key), PARTITIONS[topic]);
    const bookmarks = running.flatMap((node) => node.bookmarkOf(topic, partition, POSTGRES_WRITER) ?? []);
    // The last part of a large transaction may have nothing for this partition, whose bookmark then stays within it.
    const count = (): number =>
      shop.events.filter((each) => each.topic === topic && each.position === position && each.n <= n).length;
    const within = placeWithin({ position, count: 0 }).rank;
    // A confirmation can outlive the nodes.
    const isAppended =
      bookmarks.length < running.length / 2 ||
      running.length === 0 ||
      bookmarks.some(
        ({ rank, time }) => rank % LACKING_RANK > within || (rank % LACKING_RANK === within && time >= count()),
      );
    assert(isAppended, `the source is told to forget event ${n}, which ${topic} does not have`);
  }
};

const injectFaults = async (scene: Scene, { isLosing, only, counts }: Course): Promise<void> => {
  const { simulation, shop } = scene;
  const inject = async (faults: Readonly<Record<string, Fault>>): Promise<void> => {
    await pause(simulation.upTo(CALM_MS_MAX));
    const name = simulation.pick(Object.keys(faults).filter((each) => (only ?? each) === each));
    if (name === undefined) return;
    simulation.note(`fault: ${name}, after statement ${shop.n}`);
    counts[name] = (counts[name] ?? 0) + 1;
    await faults[name](scene);
  };
  const isChosen = (losing: object, chance: number): boolean =>
    only === undefined ? isLosing && randomChance(simulation.rng, chance) : only in losing;
  const ofNodes = async (): Promise<void> => {
    for (let left = NODE_FAULTS_PER_RUN; left > 0; left--)
      await inject(isChosen(RESTORE, 0.15) ? RESTORE : NODE_FAULTS);
  };
  let isOver = false;
  const ofSource = async (): Promise<void> => {
    for (;;) {
      await inject(isChosen(LOSING_FAULTS, 0.3) ? LOSING_FAULTS : HARMLESS_FAULTS);
      if (isOver) return;
    }
  };
  await Promise.all([ofNodes().then(() => (isOver = true)), ofSource()]);
  // A minute under the shop's load costs as much as many runs, so only `only` chooses such a fault.
  if (only === undefined || !(only in LONG_FAULTS)) return;
  await scene.untilFollowed();
  await inject(LONG_FAULTS);
};

const play = async (scene: Scene, course: Course): Promise<void> => {
  const { simulation, cluster, shop } = scene;
  const { database } = shop;
  const states = new DatabaseStates(simulation);
  database.latencyMsMax = simulation.pick([1, 5, 30]);
  database.rowsPerFetch = simulation.pick([1, 4, 100]);
  database.onConfirm = (position) => checkConfirmed(scene, position);
  for (let commits = simulation.pick([0, 20]); commits > 0; commits--) shop.write();
  const args = [POSTGRES, `--snapshot-interval-ms=${simulation.pick([1_000, 60_000])}`];
  await cluster.start({ nodes: simulation.pick([1, 3, 3, 3]), args, views: SHOP_VIEWS + SUMMING_VIEWS });
  const [delays, endLoad] = [new Delays(cluster), beginLoad(scene, states)];
  if (simulation.pick([true, true, false])) await scene.untilFollowed();
  await injectFaults(scene, course);
  delays.suspend();
  await scene.untilFollowed();
  await scene.work(5);
  await endLoad();
  await checkStatus(scene, await scene.compare());
  await states.end(scene.running);
  Object.assign(scene.counts, states.checker.counts, { 'explained failure': scene.readFailures.explained });
  const { slot, end } = database;
  assert(slot?.confirmed === end, `the idle source keeps its log from ${slot?.confirmed} to ${end}`);
};

/** Runs the shop on whole nodes that follow its database, through faults of both. An even seed loses no event unless `only` does. */
export const runIntake = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace } = simulation;
  const [scene, faults] = [new Scene(new SeededCluster(simulation)), {}];
  const failure = await simulation
    .run(() => play(scene, { isLosing: seed % 2 === 1, only, counts: faults }))
    .then(
      () => null,
      ({ message, stack }: Error) => ({ invariant: 0, message: stack ?? message, last: trace.last(NOTES_SHOWN) }),
    );
  const [{ events, now: simulatedMs }, operations] = [queue, scene.shop.database.log.length];
  return { seed, hash: trace.hash, events, simulatedMs, operations, faults, coverage: scene.counts, failure };
};
