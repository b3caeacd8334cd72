import { SeededRng, randomBelow } from '#kernel';
import { BLOCK_SIZES, TINY_BLOCKS } from '../../libs/maps/src/testing/index.js';
import { ConsumerGroupChecker } from './checkers/consumer-groups.js';
import { LivenessChecker } from './checkers/liveness.js';
import { CompactingClient } from './compacting-client.js';
import { Client, ExpiringKeys } from './client.js';
import { GroupMember } from './group-member.js';
import { GrowingTopic } from './growing-topic.js';
import { LostDisks } from './lost-disks.js';
import { COURSES, LostHome, type Course } from './lost-home.js';
import type { MutantName } from './mutants.js';
import { Nemesis } from './nemesis.js';
import { drawSwarm, type FaultKind, type Swarm, type SwarmWishes } from './swarm.js';
import { RetainingClient } from './retaining-client.js';
import { ScriptClient } from './script-client.js';
import { Tailer } from './tailer.js';
import { Trace } from './trace.js';
import { Violation, forgetViolations } from './violation.js';
import { WallTimeTrap } from './wall-time-trap.js';
import { World } from './world.js';

const NOTES_SHOWN = 60;

export interface RunResult {
  readonly seed: number;
  readonly hash: string;
  readonly events: number;
  readonly simulatedMs: number;
  readonly operations: number;
  /** Runs of whole nodes do not count them. */
  readonly commits?: number;
  readonly faults: { readonly [K in FaultKind]?: number };
  readonly coverage: { readonly [what: string]: number };
  readonly failure: { readonly invariant: number; readonly message: string; readonly last: readonly string[] } | null;
}

/** The course of a run in place of the nemesis: a scenario. */
export interface Script {
  swarm(swarm: Swarm): Swarm;
  /** Plays the safety phase instead of the nemesis. */
  play(world: World, growing: GrowingTopic | null): void;
}

/** A scenario in which the home region is lost. */
export interface HomeScript extends Pick<Script, 'swarm'> {
  readonly course: Course;
}

/** The course of a lost-home run that reveals each mutant. */
const COURSE_OF: Partial<Record<MutantName, Course>> = {
  'partitions-revived-before-nodes-are-gone': 'outage',
  'lost-regions-still-heard': 'alone',
};

/** One seed in this many loses its home region. */
const LOST_HOME_EVERY = 8;

const losesHome = (seed: number, { mutant, script, nodes, snapshots }: Parameters<typeof runSeed>[1] = {}): boolean => {
  if (mutant !== undefined) return COURSE_OF[mutant] !== undefined;
  return script === undefined && nodes === undefined && !snapshots && seed % LOST_HOME_EVERY === LOST_HOME_EVERY - 2;
};

const runLostHome = (seed: number, swarm: Swarm, rng: SeededRng, given?: Course): RunResult => {
  let run: LostHome | null = null;
  const trace = new Trace(() => run?.queue.now ?? 0);
  const trap = new WallTimeTrap((task) => run?.queue.defer(task));
  let failure: RunResult['failure'] = null;
  try {
    const course = given ?? COURSES[randomBelow(rng, COURSES.length)];
    run = new LostHome(swarm, trace, rng, course);
    run.play();
  } catch (error) {
    failure = failureOf(error, trace);
  } finally {
    trap.release();
  }
  const { queue, checker } = run ?? {};
  return {
    seed,
    hash: trace.hash,
    events: queue?.events ?? 0,
    simulatedMs: queue?.now ?? 0,
    operations: checker?.count ?? 0,
    commits: checker?.count ?? 0,
    faults: { region: 1 },
    coverage: { recoveries: checker?.isRecovered === true ? 1 : 0, lostPartitions: run?.lost.length ?? 0 },
    failure,
  };
};

/** The mutants that only a run with lost disks reveals. One seed in LOST_DISKS_EVERY is such a run. */
const SALVAGE_MUTANTS: readonly MutantName[] = ['salvage-skips-no-offsets', 'unfinished-salvage-starts'];
const LOST_DISKS_EVERY = 16;

const losesDisks = (
  seed: number,
  { mutant, script, nodes, snapshots }: Parameters<typeof runSeed>[1] = {},
): boolean => {
  if (mutant !== undefined) return SALVAGE_MUTANTS.includes(mutant);
  return script === undefined && nodes === undefined && !snapshots && seed % LOST_DISKS_EVERY === 3;
};

const runLostDisks = (seed: number, swarm: Swarm, rng: SeededRng): RunResult => {
  let run: LostDisks | null = null;
  const trace = new Trace(() => run?.queue.now ?? 0);
  const trap = new WallTimeTrap((task) => run?.queue.defer(task));
  let failure: RunResult['failure'] = null;
  try {
    run = new LostDisks(swarm, trace, rng);
    run.play();
  } catch (error) {
    failure = failureOf(error, trace);
  } finally {
    trap.release();
  }
  const { events = 0, now: simulatedMs = 0 } = run?.queue ?? {};
  const count = run?.checker.count ?? 0;
  const faults = { blankDisk: 1 };
  const coverage = run?.seen ?? {};
  return { seed, hash: trace.hash, events, simulatedMs, operations: count, commits: count, faults, coverage, failure };
};

const failureOf = (error: unknown, trace: Trace | undefined): RunResult['failure'] => ({
  invariant: error instanceof Violation ? error.invariant : 0,
  message: error instanceof Violation ? error.message : ((error as Error).stack ?? String(error)),
  last: trace?.last(NOTES_SHOWN) ?? [],
});

/** Runs one seed, from the first start to the last check. It is synchronous, and must not be called within a promise reaction. */
export const runSeed = (
  seed: number,
  options: SwarmWishes & { readonly script?: Script | HomeScript } = {},
): RunResult => {
  forgetViolations();
  Object.assign(BLOCK_SIZES, TINY_BLOCKS);
  const root = new SeededRng(seed);
  const drawn = drawSwarm(root.fork(), options);
  const swarm = options.script?.swarm(drawn) ?? drawn;
  const { script, mutant } = options;
  if (script !== undefined && 'course' in script) return runLostHome(seed, swarm, root.fork(), script.course);
  if (losesHome(seed, options))
    return runLostHome(seed, { ...swarm, regions: 1 }, root.fork(), mutant && COURSE_OF[mutant]);
  if (losesDisks(seed, options)) return runLostDisks(seed, { ...swarm, regions: 1 }, root.fork());
  let world: World | null = null;
  let nemesis: Nemesis | null = null;
  let compacting: CompactingClient | null = null;
  let growing: GrowingTopic | null = null;
  let retaining: RetainingClient | null = null;
  const clients: Client[] = [];
  const tailers: Tailer[] = [];
  const consumerGroups = new ConsumerGroupChecker();
  let failure: RunResult['failure'] = null;
  const trap = new WallTimeTrap((task) => world?.queue.defer(task));
  try {
    world = new World(swarm, root.fork());
    const expiring = new ExpiringKeys();
    for (let i = 0; i < swarm.clients; i++) clients.push(new Client(world, i + 1, root.fork(), expiring));
    for (const place of [...world.things, world.events]) tailers.push(new Tailer(world, place, root.fork()));
    nemesis = new Nemesis(world, root.fork());
    for (let i = 0; i < swarm.consumers; i++) new GroupMember(world, i + 1, root.fork(), consumerGroups).start();
    for (let i = 0; i < swarm.scripters; i++) new ScriptClient(world, i + 1, root.fork()).start();
    if (swarm.hasCompaction && options.script === undefined) compacting = new CompactingClient(world, root.fork());
    if (swarm.hasSplits) growing = new GrowingTopic(world, root.fork());
    if (swarm.changesRetention && script === undefined) retaining = new RetainingClient(world, root.fork());
    if (script === undefined) world.streams?.operator.actAtRandom();
    if (script === undefined) world.chain?.actAtRandom();
    if (script === undefined) world.transactions?.actAtRandom(swarm.safetyMs);
    if (script === undefined) world.run(swarm.safetyMs);
    else script.play(world, growing);
    nemesis.stop();
    compacting?.stop();
    retaining?.stop();
    world.transactions?.stop();
    growing?.end();
    world.streams?.stop();
    world.chain?.stop();
    new LivenessChecker(world).check(clients);
    for (const client of clients) client.end();
    world.end();
    compacting?.end();
    retaining?.end();
  } catch (error) {
    failure = failureOf(error, world?.trace);
  } finally {
    trap.release();
  }
  const sum = (pick: (record: NonNullable<ReturnType<World['record']>>) => number): number =>
    world === null ? 0 : [...world.records.values()].reduce((total, record) => total + pick(record), 0);
  return {
    seed,
    hash: world?.trace.hash ?? '',
    events: world?.queue.events ?? 0,
    simulatedMs: world?.queue.now ?? 0,
    operations: clients.reduce((total, client) => total + client.completed, 0),
    commits: sum((record) => record.committed.length),
    faults: nemesis?.done ?? {},
    coverage: {
      installs: world?.keptSuffix.installs ?? 0,
      journalAppends: world?.machines.reduce((total, machine) => total + machine.journalAppends, 0) ?? 0,
      trims: world?.neededLogs.trims ?? 0,
      deletedCopies: world?.topicFolders.deletions ?? 0,
      membershipEntries: world?.oneChange.changes ?? 0,
      barriers: world?.readIndex.answered ?? 0,
      digests: world?.equalDigests.compared ?? 0,
      freshReads: world?.freshReads.reads ?? 0,
      monotonicReads: world?.monotonicReads.reads ?? 0,
      newcomers: world === null ? 0 : world.machines.length - swarm.nodes,
      restores: world?.viewIsFold.restored ?? 0,
      expiries: world?.expiry.absences ?? 0,
      evictions: world?.limited?.evicted ?? 0,
      forwardedExpiries: world?.forwardedExpiries.arrived.size ?? 0,
      compactedRecords: compacting?.table?.shown ?? 0,
      recordDeletions: compacting?.purged?.deletions.length ?? 0,
      retentionChanges: retaining?.checker?.changes ?? 0,
      removedWaiting: world?.removedEntries.waiting ?? 0,
      removedArchived: world?.removedEntries.archived ?? 0,
      ...world?.archiveLosses.seen,
      damagedSnapshots: world?.machines.reduce((total, { snapshotFiles }) => total + snapshotFiles.damages, 0) ?? 0,
      failedSnapshotReads: world?.machines.reduce((total, { disk }) => total + disk.refusedReads, 0) ?? 0,
      commands:
        world === null ? 0 : [...world.references.values()].reduce((total, { types }) => total + types.commands, 0),
      tailed: tailers.reduce((total, tailer) => total + tailer.checker.batches, 0),
      registerOperations: world?.linearizability.operations.length ?? 0,
      evictedSessions: clients.reduce((total, client) => total + client.evicted, 0),
      groupCommits: consumerGroups.commits,
      derivedViews: world?.derivedViews?.compared ?? 0,
      publishedRows: world?.publishedRows.records ?? 0,
      ...world?.streams?.seen,
      ...world?.chain?.seen,
      ...world?.transactions?.seen,
      splits: growing?.checker.splits ?? 0,
      projections: world?.sameOutcomes.projections ?? 0,
      scripts: world?.scripts.taken ?? 0,
      unusable: world?.machines.filter((machine) => machine.unusable !== null).length ?? 0,
    },
    failure,
  };
};
