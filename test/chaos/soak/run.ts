import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SeededRng } from '#kernel';
import { launchedServers } from '../../../apps/cli/src/node-flags.js';
import { freeBasePort } from '../../support/free-ports.js';
import { SOAK } from '../life/announced-errors.js';
import type { Application } from '../life/application.js';
import { Journal } from '../life/journal.js';
import { Life } from '../life/life.js';
import { Operator } from '../life/operator.js';
import { bank } from '../life/parts/bank.js';
import { board } from '../life/parts/board.js';
import { carts } from '../life/parts/carts.js';
import { meter } from '../life/parts/meter.js';
import { payments } from '../life/parts/payments.js';
import { visits } from '../life/parts/visits.js';
import { realSite } from '../life/real-site.js';
import type { Site } from '../life/site.js';
import type { Sleeper } from '../sleeper.js';
import { Verdicts, counts } from '../verdicts.js';
import { GUESTS } from './guests.js';
import { LEAVERS } from './leavers.js';
import { growthIn, lineOf, sampleOf, saveHeap, tableOf, trendsOf, type Sample } from './samples.js';
import { QUARTERS } from './trend.js';
import { visitors } from './visit.js';

const NODES = 3;
const TURN_MS = 1_250;
/** A sample costs two full collections, so a long run takes no more of them than this. */
const SAMPLES_MAX = 120;
const SAMPLE_MS_MIN = 5_000;
const SAMPLES_PER_LINE = 10;
/** A reader that a stall has held up still finds its records. */
const RETENTION_MS = 90_000;

/** Small segments and frequent snapshots let the logs reach their full size within minutes. The slow Raft saves CPU time and outlasts stalls. */
const NODE_OPTIONS = [
  '--segment-bytes=1MiB',
  '--request-bytes-max=256KiB',
  '--snapshot-interval-ms=30s',
  '--snapshot-log-bytes=64KiB',
  '--heartbeat-ms=500',
  '--election-timeout-ms=5s',
];

/**
 * V8 would otherwise add optimized code and feedback to the heap for hours, and drop the bytecode of idle functions. That noise is larger
 * than a small leak.
 */
const V8_FLAGS = [
  '--expose-gc',
  '--no-flush-bytecode',
  // V8 has two optimizing compilers, and the first flag turns off only one.
  '--no-opt',
  '--no-maglev',
  '--always-sparkplug',
  '--no-lazy-feedback-allocation',
  '--single-threaded-gc',
];

export interface SoakOptions {
  readonly minutes: number;
  readonly seed: number;
  /** The first node's base port; by default a free one. */
  readonly basePort: number | undefined;
  /** Whether the data, the logs and two heap snapshots of each node are kept. */
  readonly keep: boolean;
}

/** The site has those parts of the life test that write a fixed set of keys, or keys that expire. */
const soakSite = (folder: string, basePort: number): Site => {
  const site = realSite({ folder, basePort, turnMs: TURN_MS, database: null, logins: null });
  return {
    ...site,
    parts: [payments, carts, meter, visits, bank, board, visitors({ ...LEAVERS, ...GUESTS })],
    launch: (launch) => site.launch({ ...launch, args: [...launch.args, ...NODE_OPTIONS] }),
  };
};

class SoakRun {
  readonly verdicts = new Verdicts();
  private readonly samples: ReadonlyMap<string, Sample[]>;

  constructor(
    private readonly options: SoakOptions,
    private readonly operator: Operator,
    private readonly sleeper: Sleeper,
  ) {
    this.samples = new Map(operator.nodes.map(({ name }) => [name, []]));
  }

  async run(): Promise<void> {
    const { operator, verdicts } = this;
    const { journal } = operator;
    const life = new Life(operator, verdicts);
    await operator.startAll();
    await life.createTopics();
    journal.chore = SOAK;
    await life.live(async (app) => {
      await this.limitRetention(app);
      await this.takeSamples();
    });
    console.log(`\ncalls   ${counts(journal.calls)}\nerrors  ${counts(journal.errors)}\n`);
    verdicts.report('the application and its visitors had no problem', journal.problems);
    const trends = trendsOf(this.samples);
    console.log(`\n${tableOf(trends)}\n`);
    verdicts.report('nothing keeps growing', growthIn(trends));
  }

  private async limitRetention({ client }: Application): Promise<void> {
    const created = this.operator.site.parts.flatMap(({ topics = [] }) => topics.map((words) => words.split(' ')[0]));
    for (const topic of ['default', ...created]) await client.alterTopic(topic, { retention: { ms: RETENTION_MS } });
  }

  private async takeSamples(): Promise<void> {
    const { operator, options, sleeper, samples } = this;
    const { nodes, journal } = operator;
    const runMs = options.minutes * 60_000;
    const count = Math.max(QUARTERS, Math.min(SAMPLES_MAX, Math.floor(runMs / SAMPLE_MS_MIN)));
    const beganMs = performance.now();
    const cpuBefore = process.cpuUsage();
    for (let taken = 1; taken <= count && !sleeper.stopped; taken++) {
      await sleeper.sleep(Math.max(0, beganMs + (taken * runMs) / count - performance.now()));
      for (const node of nodes) {
        const sample = await sampleOf(node);
        samples.get(node.name)!.push(sample);
        if (taken % SAMPLES_PER_LINE === 0) journal.say(`${node.name}: ${lineOf(sample)}`);
        if (options.keep && taken === count >> 1) await saveHeap(node, 'half');
        if (options.keep && taken === count) await saveHeap(node, 'end');
      }
    }
    const { user, system } = process.cpuUsage(cpuBefore);
    const nodesMs = [...samples.values()].reduce((sum, all) => sum + all.at(-1)!.cpuMs - all[0].cpuMs, 0);
    const cores = (nodesMs + (user + system) / 1000) / (performance.now() - beganMs);
    journal.say(`the nodes and this program have used ${cores.toFixed(2)} cores`);
  }
}

/** Resolves with the number of failed checks. */
export const runSoak = async (options: SoakOptions, sleeper: Sleeper, say: (text: string) => void): Promise<number> => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-soak-'));
  say(`seed ${options.seed}, ${options.minutes} minutes from ${new Date().toISOString()}, data in ${folder}`);
  launchedServers.nodeFlags = [...V8_FLAGS, `--import=${new URL('probe.js', import.meta.url).href}`];
  const site = soakSite(folder, options.basePort ?? (await freeBasePort(NODES)));
  const operator = new Operator(site, new Journal(say), new SeededRng(options.seed));
  const killAll = (): Promise<unknown> => Promise.all(operator.nodes.map((node) => node.kill()));
  process.once('exit', () => void killAll());
  process.on('unhandledRejection', (error: Error) => operator.journal.problem(`nothing handles ${error.stack}`));
  const run = new SoakRun(options, operator, sleeper);
  await run.run().catch((error: Error) => run.verdicts.report('the run came to its end', [String(error.stack)]));
  await killAll();
  if (run.verdicts.problems > 0 || options.keep) console.log(`data and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  return run.verdicts.problems;
};
