import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { TidelineClient } from '#client';
import { toTidelineError } from '#kernel';
import { ClusterLauncher, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { freeBasePort } from '../support/free-ports.js';
import { untilTrue } from '../support/until-true.js';
import type { BenchmarkSettings } from './bench.js';
import type { LastReading, Reading } from './gauge.js';
import { cpuSeconds, profileProcesses, toggleProfile } from './processes.js';
import { serversIn } from './release.js';

const WAIT_MS = 3_600_000;

export interface Start {
  /** The text of the file for `--views`, which lies in the node's `directory`. */
  readonly views: string;
  readonly options?: Readonly<Record<string, string>>;
  /** The variables that load profiler.ts into the server, if it is to write profiles. */
  readonly profiling: NodeJS.ProcessEnv | null;
  /** The start lasts until this has had its answers. */
  ask(client: TidelineClient): Promise<unknown>;
}

export interface Times {
  readonly seconds: number;
  readonly cpuSeconds: number;
}

export const secondsSince = (beganMs: number): number => (performance.now() - beganMs) / 1000;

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

/** The node of the benchmark `growth`. It has the gauge, does not sync, and keeps its data from one start to the next. */
export class GrowthNode {
  readonly directory: string;
  private readonly socket: string;
  private basePort: number | null = null;
  private launched: LaunchedProcess | null = null;
  private connected: TidelineClient | null = null;

  constructor(private readonly settings: BenchmarkSettings) {
    this.directory = mkdtempSync(join(settings.directory, 'run-'));
    this.socket = join(this.directory, 'gauge');
  }

  get process(): LaunchedProcess {
    return this.launched!;
  }

  get client(): TidelineClient {
    return this.connected!;
  }

  async start({ views, options, profiling, ask }: Start): Promise<Times> {
    const file = join(this.directory, 'chosen.js');
    writeFileSync(file, views);
    rmSync(this.socket, { force: true });
    const launcher = new ClusterLauncher({
      nodes: 1,
      dataDir: this.directory,
      basePort: (this.basePort ??= await freeBasePort(1)),
      split: false,
      options: { 'log-level': 'warn', durability: 'os', 'shutdown-timeout-ms': '10m', views: file, ...options },
    });
    const node = (this.launched = launcher.processes[0]);
    if (this.settings.release !== undefined) node.dist = serversIn(this.settings.release);
    const gauge = `--import=${new URL('gauge.js', import.meta.url).href}`;
    const NODE_OPTIONS = `${(profiling ?? process.env)['NODE_OPTIONS'] ?? ''} ${gauge}`;

    const beganMs = performance.now();
    withVariables({ ...profiling, NODE_OPTIONS, BENCH_GAUGE: this.socket }, () => node.start());
    profileProcesses(profiling === null ? [] : [node.pid]);
    // The profiler is loaded before the gauge. Until then, its signal would end the process.
    await untilTrue('the gauge', () => Promise.resolve(existsSync(this.socket)));
    toggleProfile([node.pid]);
    await launcher.ready(WAIT_MS);
    this.connected = await TidelineClient.connect({ addresses: [node.nativeAddress], timeoutMs: 60_000 });
    await this.untilAnswered(ask);
    const times = { seconds: secondsSince(beganMs), cpuSeconds: cpuSeconds(node.pid) };
    toggleProfile([node.pid]);
    return times;
  }

  read(): Promise<Reading> {
    return json(connect(this.socket)) as Promise<Reading>;
  }

  /** Returns the CPU time of the node during `work`. */
  async cpuSecondsOf(work: () => Promise<unknown>): Promise<number> {
    const { pid } = this.process;
    toggleProfile([pid]);
    const before = cpuSeconds(pid);
    await work();
    const used = cpuSeconds(pid) - before;
    toggleProfile([pid]);
    return used;
  }

  untilAnswered(ask: Start['ask']): Promise<void> {
    const hasAnswered = async (): Promise<boolean> => {
      try {
        await ask(this.client);
        return true;
      } catch (error) {
        const { retriable, code } = toTidelineError(error);
        if (this.process.running && (retriable || code === 'timeout')) return false;
        throw new Error(`a view does not answer; the node's log ends with:\n${this.process.lastLines()}`, {
          cause: error,
        });
      }
    };
    return untilTrue('the views to answer', hasAnswered, WAIT_MS);
  }

  /** Stops the node gracefully. The launcher's own `stop` would not wait for a large snapshot. */
  async stop(): Promise<Times & Pick<Reading, 'longestTurnMs'>> {
    await this.disconnect();
    await this.read();
    const [beganMs, before] = [performance.now(), cpuSeconds(this.process.pid)];
    const ended = once(this.process.child!, 'exit');
    this.process.kill('SIGTERM');
    await ended;
    const last = JSON.parse(readFileSync(`${this.socket}.last`, 'utf8')) as LastReading;
    rmSync(`${this.socket}.last`);
    return { seconds: secondsSince(beganMs), cpuSeconds: last.cpuSeconds - before, longestTurnMs: last.longestTurnMs };
  }

  async kill(): Promise<void> {
    await this.disconnect();
    await this.launched?.stop('SIGKILL');
  }

  async remove(): Promise<void> {
    await this.kill();
    rmSync(this.directory, { recursive: true, force: true });
  }

  private async disconnect(): Promise<void> {
    const client = this.connected;
    this.connected = null;
    await client?.close();
  }
}
