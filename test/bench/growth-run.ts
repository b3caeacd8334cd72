import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { TidelineClient } from '#client';
import { toTidelineError } from '#kernel';
import { ClusterLauncher, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { freeBasePort } from '../support/free-ports.js';
import { untilTrue } from '../support/until-true.js';
import { copyViewsFile } from '../support/views-file.js';
import type { BenchmarkSettings } from './bench.js';
import type { Reading } from './gauge.js';
import { Orders, type ViewName } from './growth-orders.js';
import { cpuSeconds, profileProcesses, residentBytes, toggleProfile } from './processes.js';
import { serversIn } from './release.js';

const WAIT_MS = 1_800_000;
const CHANGES_MAX = 200_000;

export interface GrowthFigures {
  readonly loadSeconds: number;
  /** The time from the start of the process until all views have answered. */
  readonly startSeconds: number;
  readonly startCpuSeconds: number;
  readonly changeCpuUs: number;
  readonly afterStart: Reading;
  readonly afterChanges: Reading;
  /** The sum of `bytes` in the descriptions of the views, after the start. */
  readonly countedBytes: number;
  readonly peakBytes: number;
}

export interface GrowthLoad {
  readonly rows: number;
  readonly views: readonly ViewName[];
  /** The variables that load profiler.ts into a server, if it is to write profiles. */
  readonly profiling: NodeJS.ProcessEnv | null;
}

const secondsSince = (beganMs: number): number => (performance.now() - beganMs) / 1000;

/** Runs `start` with further variables in the environment, which a process that it starts inherits. */
const withVariables = (variables: NodeJS.ProcessEnv, start: () => void): void => {
  const { env } = process;
  process.env = { ...env, ...variables };
  try {
    start();
  } finally {
    process.env = env;
  }
};

/** One run of the benchmark `growth`: a node is filled, started again with the views, and changed. */
export class GrowthRun {
  private readonly directory: string;
  private readonly orders: Orders;
  private node: LaunchedProcess | null = null;
  private client: TidelineClient | null = null;

  constructor(
    private readonly settings: BenchmarkSettings,
    private readonly load: GrowthLoad,
  ) {
    this.directory = mkdtempSync(join(settings.directory, 'run-'));
    this.orders = new Orders(load.rows, load.views);
  }

  async measure(): Promise<GrowthFigures> {
    const basePort = await freeBasePort(1);
    const loadSeconds = await this.fill(basePort);
    const { rows, views, profiling } = this.load;
    const socket = join(this.directory, 'gauge');
    const read = (): Promise<Reading> => json(connect(socket)) as Promise<Reading>;
    const launcher = this.launcherOf(basePort, views);
    const [node] = launcher.processes;
    const gauge = `--import=${new URL('gauge.js', import.meta.url).href}`;
    const NODE_OPTIONS = `${(profiling ?? process.env)['NODE_OPTIONS'] ?? ''} ${gauge}`;

    const beganMs = performance.now();
    withVariables({ ...profiling, NODE_OPTIONS, BENCH_GAUGE: socket }, () => node.start());
    profileProcesses(profiling === null ? [] : [node.pid]);
    // The profiler is loaded before the gauge. Until then, its signal would end the process.
    await untilTrue('the gauge', () => Promise.resolve(existsSync(socket)));
    toggleProfile([node.pid]);
    await launcher.ready(WAIT_MS);
    const client = await this.connect(node);
    await this.untilAnswered(() => this.orders.ask(client));
    const start = { startSeconds: secondsSince(beganMs), startCpuSeconds: cpuSeconds(node.pid) };
    toggleProfile([node.pid]);
    const afterStart = await read();
    const countedBytes = await this.countedBytes(node);
    await this.orders.check(client);

    const changes = Math.min(CHANGES_MAX, Math.floor(rows * 0.6));
    // The first changes let V8 compile their path.
    await this.orders.change(client, Math.floor(changes / 4));
    toggleProfile([node.pid]);
    const cpuBefore = cpuSeconds(node.pid);
    await this.orders.change(client, changes);
    const changeCpuUs = ((cpuSeconds(node.pid) - cpuBefore) * 1e6) / changes;
    toggleProfile([node.pid]);
    await this.orders.disturb(client);
    await this.orders.check(client);
    const afterChanges = await read();
    const peakBytes = residentBytes(node.pid, 'VmHWM');
    return { loadSeconds, ...start, changeCpuUs, afterStart, afterChanges, countedBytes, peakBytes };
  }

  async stop(): Promise<void> {
    await this.client?.close();
    await this.node?.stop('SIGKILL');
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** Leaves a stopped node with the rows in its snapshots. Derived views store nothing, so they are left out. Returns the seconds taken. */
  private async fill(basePort: number): Promise<number> {
    const beganMs = performance.now();
    const stored = this.load.views.filter((view) => view === 'states');
    const launcher = this.launcherOf(basePort, stored);
    await launcher.start();
    const [node] = launcher.processes;
    const client = await this.connect(node);
    await this.orders.load(client);
    await this.untilAnswered(() =>
      Promise.all(['orders', 'customers', ...stored].map((view) => client.get(view, '0'))),
    );
    await client.close();
    // The launcher's own `stop` would not wait for a large snapshot.
    const ended = once(node.child!, 'exit');
    node.kill('SIGTERM');
    await ended;
    return secondsSince(beganMs);
  }

  private launcherOf(basePort: number, views: readonly ViewName[]): ClusterLauncher {
    const declared = ['idle', ...views.filter((view) => view !== 'orders')];
    const file = join(this.directory, 'chosen.js');
    copyViewsFile(new URL('growth-views.js', import.meta.url), this.directory);
    writeFileSync(file, `export { ${declared.join()} } from './views.js';`);
    const options = {
      'log-level': 'warn',
      topics: 'orders,customers,idle',
      durability: 'os',
      'shutdown-timeout-ms': '10m',
      views: file,
    };
    const launcher = new ClusterLauncher({ nodes: 1, dataDir: this.directory, basePort, split: false, options });
    [this.node] = launcher.processes;
    if (this.settings.release !== undefined) this.node.dist = serversIn(this.settings.release);
    return launcher;
  }

  private async connect(node: LaunchedProcess): Promise<TidelineClient> {
    this.client = await TidelineClient.connect({ addresses: [node.nativeAddress], timeoutMs: 60_000 });
    return this.client;
  }

  private untilAnswered(ask: () => Promise<unknown>): Promise<void> {
    const hasAnswered = async (): Promise<boolean> => {
      try {
        await ask();
        return true;
      } catch (error) {
        const { retriable, code } = toTidelineError(error);
        if (this.node!.running && (retriable || code === 'timeout')) return false;
        throw new Error(`a view does not answer; the node's log ends with:\n${this.node!.lastLines()}`, {
          cause: error,
        });
      }
    };
    return untilTrue('the views to answer', hasAnswered, WAIT_MS);
  }

  private async countedBytes({ url }: LaunchedProcess): Promise<number> {
    let sum = 0;
    for (const view of this.load.views)
      sum += ((await (await fetch(`${url}/v1/views/${view}`)).json()) as { bytes: number }).bytes;
    return sum;
  }
}
