import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { optionsOrExit } from '../support/program-options.js';
import { differenceOfTraces } from './checkers/same-trace.js';
import { MUTANTS, copyWithMutant, type MutantName, type Replacement } from './mutants.js';
import { DEPLOY_MUTANTS } from './nodes/deploys/mutants.js';
import { FOLLOW_MUTANTS } from './nodes/follow/mutants.js';
import { INTAKE_MUTANTS } from './nodes/intake/mutants.js';
import { MOMENT_MUTANTS } from './nodes/moments/mutants.js';
import { NODE_MUTANTS } from './nodes/mutants.js';
import { OUTLET_MUTANTS } from './nodes/outlet/mutants.js';
import { PUBLISH_MUTANTS } from './nodes/publish/mutants.js';
import { RESTART_MUTANTS } from './nodes/restarts/mutants.js';
import { TIME_MUTANTS } from './nodes/time/mutants.js';
import type { RunResult } from './run.js';
import { NODES_MAX } from './swarm.js';
import { Violation } from './violation.js';

const USAGE = `The simulator runs whole clusters, clients and faults in one process and in virtual time. See test/sim/README.md.

npm run sim -- --seeds 300 [--from 1] [--minutes 10]    many seeds
npm run sim -- --seed 42                                 one, exactly as it was
npm run sim -- --seeds 200 --mutant ack-before-sync      with a defect: it must be found
npm run sim -- --scenario part-kill [--seeds 10]         a scenario, or all
npm run sim -- --seeds 300 --nodes 3                     clusters of that size only
npm run sim -- --seeds 300 --snapshots                   always with snapshots, their faults and losses of the archive
npm run sim -- --nodes --seeds 50 [--only split]         whole nodes, with the life test's application and chores
npm run sim -- --nodes --seed 42 --verbose               one of those, with the logs of all processes
npm run sim -- --intake --seeds 50 [--only failover]     whole nodes that follow a database in memory
npm run sim -- --outlet --seeds 50 [--only split]        whole nodes that fill a table in memory
npm run sim -- --follow --seeds 50                       whole nodes that follow a Kafka in memory
npm run sim -- --publish --seeds 50                      whole nodes that publish a topic to a Kafka in memory
npm run sim -- --time --seeds 50                         whole nodes whose streams have delayed producers
npm run sim -- --restarts --seeds 50 [--only kill]       whole nodes that resume their views from cache files
npm run sim -- --deploys --seeds 50 [--only kill]        whole nodes that take releases under load
npm run sim -- --moments --seeds 50 [--only split]       whole nodes that are read at one moment beside busy writers
npm run sim -- --verify --seeds 50 [--only snapshot]     a whole node whose files are harmed, and what verify says of them

--keep-going continues after a failure, which the exit code still reports. --quiet prints no progress.`;

/** Seeds that are multiples of this number are run twice, and must give the same trace (invariant 28). */
const TWICE_EVERY = 50;

/** `--nodes` without a number asks for whole nodes. */
const args = process.argv
  .slice(2)
  .map((word, i, all) => (word === '--nodes' && (all[i + 1] ?? '-').startsWith('-') ? '--whole-nodes' : word));

const { values: options } = optionsOrExit(USAGE, {
  args,
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string' },
    from: { type: 'string' },
    minutes: { type: 'string' },
    mutant: { type: 'string' },
    scenario: { type: 'string' },
    nodes: { type: 'string' },
    'whole-nodes': { type: 'boolean', default: false },
    intake: { type: 'boolean', default: false },
    outlet: { type: 'boolean', default: false },
    follow: { type: 'boolean', default: false },
    publish: { type: 'boolean', default: false },
    time: { type: 'boolean', default: false },
    restarts: { type: 'boolean', default: false },
    deploys: { type: 'boolean', default: false },
    moments: { type: 'boolean', default: false },
    verify: { type: 'boolean', default: false },
    snapshots: { type: 'boolean', default: false },
    only: { type: 'string' },
    verbose: { type: 'boolean', default: false },
    quiet: { type: 'boolean', default: false },
    'keep-going': { type: 'boolean', default: false },
  },
});

const reject = (message: string): never => {
  process.stderr.write(`${message}\n`);
  process.exit(2);
};

const integerOption = (name: 'seed' | 'seeds' | 'from' | 'minutes' | 'nodes'): number | null => {
  const text = options[name];
  if (text === undefined) return null;
  return /^\d{1,10}$/.test(text) ? Number(text) : reject(`--${name} is a whole number`);
};

const { mutant, scenario } = options;
/** The kind of run on whole nodes; null for a run of the core. */
const kind =
  (['intake', 'outlet', 'follow', 'publish', 'time', 'restarts', 'deploys', 'moments', 'verify'] as const).find(
    (name) => options[name],
  ) ?? (options['whole-nodes'] ? 'nodes' : null);
const isWhole = kind !== null;
const mutants: Readonly<Record<string, readonly Replacement[]>> =
  kind === null
    ? MUTANTS
    : {
        nodes: NODE_MUTANTS,
        intake: INTAKE_MUTANTS,
        outlet: OUTLET_MUTANTS,
        follow: FOLLOW_MUTANTS,
        publish: PUBLISH_MUTANTS,
        time: TIME_MUTANTS,
        restarts: RESTART_MUTANTS,
        deploys: DEPLOY_MUTANTS,
        moments: MOMENT_MUTANTS,
        verify: {},
      }[kind];
if (mutant !== undefined && !Object.hasOwn(mutants, mutant)) reject(`mutants: ${Object.keys(mutants).join(', ')}`);
const nodes = integerOption('nodes');
if (nodes !== null && (nodes < 1 || nodes > NODES_MAX)) reject(`--nodes is 1 to ${NODES_MAX}`);
if (isWhole && scenario !== undefined) reject('whole nodes have chores instead of scenarios: see --only');
if (isWhole && options.snapshots) reject('--snapshots is not for whole nodes');
if (!isWhole && (options.only !== undefined || options.verbose))
  reject(
    '--only and --verbose need --nodes, --intake, --outlet, --follow, --publish, --time, --restarts, --deploys, --moments or --verify',
  );
const root = join(import.meta.dirname, '..', '..', '..');
const copy = mutant === undefined ? null : copyWithMutant(mutants[mutant], root);
if (copy !== null) process.once('exit', () => rmSync(copy, { recursive: true }));
const program = join(copy ?? root, 'dist', 'test', 'sim');

interface Runs {
  /** Scenarios that are played in turn with each seed; undefined stands for a run with random faults. */
  readonly scenarioNames: readonly (string | undefined)[];
  run(seed: number, scenarioName: string | undefined): Promise<RunResult>;
}

const runsOfCore = async (): Promise<Runs> => {
  const { runSeed } = (await import(join(program, 'run.js'))) as typeof import('./run.js');
  const { SCENARIOS, isScenarioName } = (await import(
    join(program, 'scenarios', 'index.js')
  )) as typeof import('./scenarios/index.js');
  if (scenario !== undefined && scenario !== 'all' && !isScenarioName(scenario))
    reject(`scenarios: all, ${Object.keys(SCENARIOS).join(', ')}`);
  return {
    scenarioNames: scenario === 'all' ? Object.keys(SCENARIOS) : [scenario],
    run: (seed, scenarioName) => {
      const given = {
        snapshots: options.snapshots,
        ...(nodes === null ? {} : { nodes }),
        ...(mutant === undefined ? {} : { mutant: mutant as MutantName }),
        ...(scenarioName === undefined ? {} : { script: SCENARIOS[scenarioName as keyof typeof SCENARIOS] }),
      };
      // A run must begin outside of any promise reaction: see microtasks.ts. Node also keeps its leftovers until the turn ends.
      return new Promise((resolve) => setImmediate(() => resolve(runSeed(seed, given))));
    },
  };
};

const runsOfWholeNodes = async (): Promise<Runs> => {
  const { CHORE_NAMES, runLife } = (await import(join(program, 'nodes', 'run.js'))) as typeof import('./nodes/run.js');
  const { FAULT_NAMES, runIntake } = (await import(
    join(program, 'nodes', 'intake', 'run.js')
  )) as typeof import('./nodes/intake/run.js');
  const { FAULT_NAMES: ofOutlet, runOutlet } = (await import(
    join(program, 'nodes', 'outlet', 'run.js')
  )) as typeof import('./nodes/outlet/run.js');
  const follow = (await import(join(program, 'nodes', 'follow', 'run.js'))) as typeof import('./nodes/follow/run.js');
  const publish = (await import(
    join(program, 'nodes', 'publish', 'run.js')
  )) as typeof import('./nodes/publish/run.js');
  const time = (await import(join(program, 'nodes', 'time', 'run.js'))) as typeof import('./nodes/time/run.js');
  const restarts = (await import(
    join(program, 'nodes', 'restarts', 'run.js')
  )) as typeof import('./nodes/restarts/run.js');
  const deploys = (await import(
    join(program, 'nodes', 'deploys', 'run.js')
  )) as typeof import('./nodes/deploys/run.js');
  const moments = (await import(
    join(program, 'nodes', 'moments', 'run.js')
  )) as typeof import('./nodes/moments/run.js');
  const verify = (await import(join(program, 'nodes', 'verify', 'run.js'))) as typeof import('./nodes/verify/run.js');
  const names = {
    nodes: CHORE_NAMES,
    intake: FAULT_NAMES,
    outlet: ofOutlet,
    follow: follow.FAULT_NAMES,
    publish: publish.FAULT_NAMES,
    time: time.FAULT_NAMES,
    restarts: restarts.FAULT_NAMES,
    deploys: deploys.FAULT_NAMES,
    moments: moments.FAULT_NAMES,
    verify: verify.FAULT_NAMES,
  }[kind!];
  const runOne = {
    nodes: runLife,
    intake: runIntake,
    outlet: runOutlet,
    follow: follow.runFollow,
    publish: publish.runPublish,
    time: time.runTime,
    restarts: restarts.runRestarts,
    deploys: deploys.runDeploys,
    moments: moments.runMoments,
    verify: verify.runVerify,
  }[kind!];
  const { only, verbose } = options;
  if (only !== undefined && !(kind === 'nodes' ? only.split(',') : [only]).every((name) => names.includes(name)))
    reject(`${kind === 'nodes' ? 'chores' : 'faults'}: ${names.join(', ')}`);
  // The output is bound now, because it belongs to the simulated processes during a run.
  const write = process.stdout.write.bind(process.stdout);
  const onNote = verbose ? (line: string) => void write(`${line}\n`) : undefined;
  return { scenarioNames: [undefined], run: (seed) => runOne(seed, { only, onNote }) };
};

const { scenarioNames, run } = await (isWhole ? runsOfWholeNodes() : runsOfCore());

const commit = (): string => {
  try {
    const head = execFileSync('git', ['rev-parse', 'HEAD'], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim();
    const dirty = execFileSync('git', ['status', '--porcelain', '-uno'], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    return dirty === '' ? head : `${head} with changes`;
  } catch {
    return 'unknown';
  }
};

const replay = (seed: number, scenarioName: string | undefined): string =>
  Object.entries({ seed, nodes: options.nodes, mutant, scenario: scenarioName, only: options.only })
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `--${name} ${/^[\w-]+$/.test(String(value)) ? value : JSON.stringify(value)}`)
    .reduce(
      (command, option) => `${command} ${option}`,
      `npm run sim --${isWhole ? ` --${kind}` : ''}${options.snapshots ? ' --snapshots' : ''}`,
    );

const print = (line: string): void => {
  process.stdout.write(`${line}\n`);
};

const report = (result: RunResult, scenarioName: string | undefined): void => {
  const { failure, seed } = result;
  if (failure === null) return;
  print('');
  for (const line of failure.last) print(line);
  print('');
  print(`seed ${seed}, commit ${commit()}${mutant === undefined ? '' : `, mutant ${mutant}`}`);
  print(failure.invariant === 0 ? `failed: ${failure.message}` : `invariant ${failure.invariant}: ${failure.message}`);
  print(`again: ${replay(seed, scenarioName)}`);
};

const main = (): void => {
  // A violation thrown in a promise reaction still ends the run: see rethrowViolation.
  process.on('unhandledRejection', (error) => {
    if (!(error instanceof Violation)) throw error;
  });
  const only = integerOption('seed');
  // Thousands of errors are ordinary answers here, and their stacks matter only in a replay.
  if (only === null) Error.stackTraceLimit = 0;
  const from = only ?? integerOption('from') ?? 1;
  const minutes = integerOption('minutes');
  const count = only === null ? (integerOption('seeds') ?? (minutes === null ? 1 : Number.MAX_SAFE_INTEGER)) : 1;
  const startedMs = performance.now();
  let runs = 0;
  let twice = 0;
  let failures = 0;
  let events = 0;
  let simulatedMs = 0;
  let operations = 0;
  let commits = 0;
  const faults: Record<string, number> = {};
  const coverage: Record<string, number> = {};
  const hashes: string[] = [];
  let last: RunResult | null = null;
  const next = async (turn: number): Promise<void> => {
    const seed = from + Math.floor(turn / scenarioNames.length);
    const scenarioName = scenarioNames[turn % scenarioNames.length];
    if (
      turn === count * scenarioNames.length ||
      (minutes !== null && performance.now() - startedMs > minutes * 60_000)
    ) {
      summarize();
      return;
    }
    let result = await run(seed, scenarioName);
    if (result.failure === null && seed % TWICE_EVERY === 0) {
      const message = differenceOfTraces(result, await run(seed, scenarioName));
      if (message !== null) result = { ...result, failure: { invariant: 28, message, last: [] } };
      twice++;
    }
    last = result;
    runs++;
    events += result.events;
    simulatedMs += result.simulatedMs;
    operations += result.operations;
    commits += result.commits ?? 0;
    hashes.push(result.hash);
    for (const [name, times] of Object.entries(result.faults)) faults[name] = (faults[name] ?? 0) + times;
    for (const [what, times] of Object.entries(result.coverage)) coverage[what] = (coverage[what] ?? 0) + times;
    if (result.failure !== null) {
      failures++;
      report(result, scenarioName);
      if (!options['keep-going']) {
        summarize();
        return;
      }
    }
    if (!options.quiet && runs % 50 === 0) {
      print(
        `${runs} seeds, ${(simulatedMs / 1000).toFixed(0)} simulated s, ${((performance.now() - startedMs) / 1000).toFixed(0)} s`,
      );
    }
    void next(turn + 1);
  };
  const summarize = (): void => {
    const seconds = (performance.now() - startedMs) / 1000;
    const list = (counts: Record<string, number>): string =>
      Object.entries(counts)
        .map(([name, times]) => `${name} ${times}`)
        .join(' · ');
    print('');
    print(
      `${runs} seeds from ${from}: ${failures} failed · ${(simulatedMs / 1000).toFixed(0)} simulated s in ${seconds.toFixed(1)} s (${(simulatedMs / 1000 / seconds).toFixed(0)} × real time, ${(simulatedMs / 1000 / cpuSeconds()).toFixed(0)} × processor time) · ${twice} run twice · ${events} events (${(events / seconds / 1000).toFixed(0)} k/s) · ${operations} operations${isWhole ? '' : ` · ${commits} commits`}`,
    );
    print(`${kind === 'nodes' ? 'chores' : 'faults'}: ${list(faults)}`);
    print(`seen: ${list(coverage)}`);
    if (only !== null && last !== null) print(`trace hash ${last.hash}`);
    else print(`trace hash ${hashes.reduce(combine, '0')}`);
    process.exitCode = failures > 0 ? 1 : 0;
  };
  void next(0);
};

/** Returns the processor time so far, in seconds. On a busy machine it says more than the wall clock. */
const cpuSeconds = (): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
};

/** Combines trace hashes in their order. */
const combine = (all: string, one: string): string =>
  (BigInt.asUintN(64, BigInt(`0x${all}`) * 0x100000001b3n) ^ BigInt(`0x${one === '' ? '0' : one}`))
    .toString(16)
    .padStart(16, '0');

main();
