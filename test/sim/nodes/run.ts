import { CHORES, DEPLOY, deployFirst } from '../../chaos/life/chores.js';
import { addFirstBikes } from '../../chaos/life/database.js';
import { Journal } from '../../chaos/life/journal.js';
import { Life } from '../../chaos/life/life.js';
import { Operator } from '../../chaos/life/operator.js';
import type { Part } from '../../chaos/life/part.js';
import { bank } from '../../chaos/life/parts/bank.js';
import { billing } from '../../chaos/life/parts/billing.js';
import { board } from '../../chaos/life/parts/board.js';
import { carts } from '../../chaos/life/parts/carts.js';
import { meter } from '../../chaos/life/parts/meter.js';
import { orders } from '../../chaos/life/parts/orders.js';
import { payments } from '../../chaos/life/parts/payments.js';
import { rentals } from '../../chaos/life/parts/rentals/rentals.js';
import { visits } from '../../chaos/life/parts/visits.js';
import type { RunResult } from '../run.js';
import { Balancer } from './balancer.js';
import { wrongClock } from './chores/clocks.js';
import { addUsers, newTopics } from './chores/metadata.js';
import { outageOfAMonth, pausedConsumer } from './chores/months.js';
import { absentReplica, fullDisks, killedNode, lostLeader, silentNode } from './chores/outages.js';
import { racingQueries } from './chores/racing-queries.js';
import { racingWriters } from './chores/racing-writers.js';
import type { SeededChore } from './chores/seeded-chore.js';
import { slowTransaction } from './chores/slow-transaction.js';
import { founding, lostSnapshots } from './chores/starts.js';
import { stuckView } from './chores/stuck-view.js';
import { idleTopicMoved, lateTargets } from './chores/views.js';
import { Delays } from './delays.js';
import { CacheChecker } from './restarts/cache-checker.js';
import { SeededCluster } from './seeded-cluster.js';
import { SeededSite } from './seeded-site.js';
import { Simulation } from './simulation.js';

/** The life test's parts that need no socket. */
const PARTS = [orders, payments, billing, carts, meter, visits, bank, board, rentals];
const CHORES_PER_RUN = 2;
const NOTES_SHOWN = 60;

const TRAITS: Readonly<Record<string, Omit<SeededChore, 'run'>>> = {
  [DEPLOY]: { needs: [orders, rentals] },
  'replaced disk': { isRough: true },
  'raised version': { needs: [orders, meter, visits, rentals] },
  'changed retention': { needs: [payments, billing, visits, bank, rentals] },
  split: { needs: PARTS.filter((part) => part !== meter) },
  'burst of bad events': { needs: [payments], isRough: true },
  'full memory': { isRough: true },
};

const SEEDED_CHORES: Readonly<Record<string, SeededChore>> = {
  ...Object.fromEntries(
    Object.entries(CHORES).map(([name, chore]): [string, SeededChore] => [
      name,
      { ...TRAITS[name], run: ({ operator }) => chore(operator) },
    ]),
  ),
  'new topics': newTopics,
  'late targets': lateTargets,
  'idle topic moved': idleTopicMoved,
  'slow transaction': slowTransaction,
  founding,
  'lost snapshots': lostSnapshots,
  'lost leader': lostLeader,
  'absent replica': absentReplica,
  'killed node': killedNode,
  'silent node': silentNode,
  'full disks': fullDisks,
  'racing queries': racingQueries,
  'racing writers': racingWriters,
  'outage of a month': outageOfAMonth,
  'paused consumer': pausedConsumer,
  'wrong clock': wrongClock,
  'stuck view': stuckView,
};

export const CHORE_NAMES = Object.keys(SEEDED_CHORES);
const MILD_CHORES = CHORE_NAMES.filter((name) => !SEEDED_CHORES[name].isRough);
const ROUGH_CHORES = CHORE_NAMES.filter((name) => SEEDED_CHORES[name].isRough);

export interface LifeOptions {
  /** The chores of the run, separated by commas, instead of those that the seed draws. */
  readonly only?: string;
  readonly onNote?: (line: string) => void;
}

/** An even seed gives a mild run, and an odd one has at least one rough chore. Consecutive seeds take turns through all chores. */
const choresOf = (seed: number, simulation: Simulation): string[] => {
  const isMild = seed % 2 === 0;
  const ofKind = isMild ? MILD_CHORES : ROUGH_CHORES;
  const names = new Set([ofKind[Math.floor(seed / 2) % ofKind.length]]);
  while (names.size < CHORES_PER_RUN) names.add(simulation.pick(isMild ? ofKind : CHORE_NAMES));
  return [...names];
};

/** Returns the fewest seeds that do every mild chore in a mild run, and every rough one. */
export const seedsOfAllChores = (): number[] =>
  [MILD_CHORES, ROUGH_CHORES].flatMap((ofKind, parity) => {
    const left = new Set(ofKind);
    const seeds: number[] = [];
    for (let seed = 2 + parity; left.size > 0; seed += 2) {
      const added = choresOf(seed, new Simulation(seed)).filter((name) => left.has(name));
      if (added.length < Math.min(CHORES_PER_RUN, left.size)) continue;
      seeds.push(seed);
      for (const name of added) left.delete(name);
    }
    return seeds;
  });

/** A run has few parts, because many short runs meet more starts, stops and changes than few long ones. */
const partsOf = (chores: readonly string[], simulation: Simulation): Part[] => {
  const parts = new Set(chores.map((name) => simulation.pick(SEEDED_CHORES[name].needs ?? PARTS)));
  if (parts.has(billing)) parts.add(orders);
  return [...parts];
};

const live = async (cluster: SeededCluster, journal: Journal, chores: readonly string[]): Promise<void> => {
  const { simulation } = cluster;
  const operator = new Operator(new SeededSite(cluster, partsOf(chores, simulation)), journal, simulation.rng.fork());
  const life = new Life(operator, {
    report: (what, findings) =>
      findings.length > 0 && journal.problem(`it is not so that ${what}: ${findings.join('; ')}`),
  });
  const [balancer, delays] = [new Balancer(operator, cluster), new Delays(cluster)];
  operator.takesDeploys = chores.includes(DEPLOY);
  await addFirstBikes(operator.site.database);
  await operator.startAll();
  await life.createTopics();
  await life.live(async (app) => {
    for (const name of deployFirst(operator.shuffled(chores))) {
      delays.begin();
      await life.doChore(name, () => SEEDED_CHORES[name].run({ operator, cluster, delays, app }));
    }
  });
  await balancer.stop();
  await life.doChore('users', () => addUsers({ operator, cluster, delays }));
  await life.doChore(
    'stopped cluster',
    async () => void (await Promise.all(operator.nodes.map((node) => node.stop()))),
  );
};

/** Runs a part of the life test's application and some chores on whole nodes. The first problem ends the run. */
export const runLife = async (seed: number, { only, onNote }: LifeOptions = {}): Promise<RunResult> => {
  const simulation = new Simulation(seed, onNote);
  const { queue, trace } = simulation;
  const journal = new Journal(
    (text) => simulation.note(text),
    (problem) => simulation.fail(problem),
  );
  const chores = only === undefined ? choresOf(seed, simulation) : only.split(',');
  const cluster = new SeededCluster(simulation);
  const { counts } = new CacheChecker(cluster);
  const failure = await simulation
    .run(() => live(cluster, journal, chores))
    .then(
      () => null,
      (error: Error) => ({
        invariant: 0,
        message: journal.problems[0] ?? String(error.stack),
        last: trace.last(NOTES_SHOWN),
      }),
    );
  const kind = chores.some((name) => SEEDED_CHORES[name].isRough) ? 'rough runs' : 'mild runs';
  return {
    seed,
    hash: trace.hash,
    events: queue.events,
    simulatedMs: queue.now,
    operations: [...journal.calls.values()].reduce((sum, count) => sum + count, 0),
    faults: Object.fromEntries(journal.chores),
    coverage: { [kind]: 1, ...counts, ...Object.fromEntries([...journal.calls, ...journal.errors]) },
    failure,
  };
};
