import { setTimeout as pause } from 'node:timers/promises';
import type { RunResult } from '../../run.js';
import type { LifeOptions } from '../run.js';
import { SeededCluster } from '../seeded-cluster.js';
import { Simulation } from '../simulation.js';
import { CacheChecker } from './cache-checker.js';
import { FAULTS, FAULTS_OF_ONE_NODE, Site } from './faults.js';
import { BALANCE, VIEW_NAMES } from './shop.js';

const FAULTS_PER_RUN = 3;
/** The writes that give most keys a row, and those that the views apply after the last start. */
const WRITES = { first: 120, last: 30 };
const CALM_MS = { min: 500, spread: 2_000 };
const NOTES_SHOWN = 60;
const ALL_FAULTS = { ...FAULTS, ...FAULTS_OF_ONE_NODE };

export const FAULT_NAMES = Object.keys(ALL_FAULTS);

const play = async (
  site: Site,
  checker: CacheChecker,
  only: string | undefined,
  faults: Record<string, number>,
): Promise<void> => {
  const { cluster, shop } = site;
  const { simulation, processes } = cluster;
  const calm = (): Promise<void> => pause(CALM_MS.min + simulation.upTo(CALM_MS.spread));
  /** How each view has started last, on any node. */
  const starts = new Map<string, string | null>();
  checker.onHost = (node, { events, derived }) => {
    events.subscribe((event) => event.type === 'started' && starts.set(event.view, event.whyBuilt));
    derived.parts.worked.subscribe(({ isLive, isWhole, dataflow: { plan, result, isReadable } }) => {
      if (plan.definition.name !== BALANCE || !isLive || !isWhole || !isReadable) return;
      const rows = result.partitions.get(0)!;
      const row = rows.textOf(Buffer.from('all'), rows.logTime);
      if (row !== null && row !== '{"sum":0}') checker.fail(88, node, `a view shows a part of a transaction: ${row}`);
    });
  };
  const nodes = (only ?? '') in FAULTS_OF_ONE_NODE ? 1 : simulation.pick([1, 1, 1, 3]);
  await site.found(nodes);
  await shop.writeAtOnce(WRITES.first);
  let isOver = false;
  const working = shop.work(() => !isOver);
  for (let left = FAULTS_PER_RUN; left > 0; left--) {
    await calm();
    const name = only ?? simulation.pick(Object.keys(nodes === 1 ? ALL_FAULTS : FAULTS));
    simulation.note(`fault: ${name}`);
    faults[name] = (faults[name] ?? 0) + 1;
    await ALL_FAULTS[name](site, simulation.upTo(4) < 1 ? processes : [simulation.pick(processes)]);
  }
  await calm();
  isOver = true;
  await working;

  // A default read waits until the transactions are over, so the stop finds each view at a whole cut.
  const readAll = async (): Promise<void> => {
    const client = await shop.connect();
    await Promise.all(VIEW_NAMES.map((view) => client.view(view).find({ limit: 1 })));
  };
  await readAll();
  simulation.note('the last stop');
  starts.clear();
  await site.restart([simulation.pick(processes)], 'stop');
  await readAll();
  await shop.writeAtOnce(WRITES.last);
  await pause(2 * CALM_MS.min);
  await readAll();
  for (const view of VIEW_NAMES)
    if (starts.get(view) !== null)
      throw new Error(`after a calm stop, view ${view} is built, because ${starts.get(view)}`);
  for (const [what, count] of Object.entries(checker.counts))
    if (count === 0) throw new Error(`the run has no ${what}`);
};

/** Restarts whole nodes in every way while their views are written, and tears, loses or keeps their cache files. */
export const runRestarts = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace } = simulation;
  const cluster = new SeededCluster(simulation);
  const checker = new CacheChecker(cluster);
  const site = new Site(cluster, checker);
  const faults = {};
  const failure = await simulation
    .run(() => play(site, checker, only, faults))
    .then(
      () => null,
      ({ message, stack }: Error) => ({ invariant: 0, message: stack ?? message, last: trace.last(NOTES_SHOWN) }),
    );
  return {
    seed,
    hash: trace.hash,
    events: queue.events,
    simulatedMs: queue.now,
    operations: site.shop.writes,
    faults,
    coverage: checker.counts,
    failure,
  };
};
