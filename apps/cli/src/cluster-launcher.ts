import { spawn, type ChildProcess } from 'node:child_process';
import { channel } from 'node:diagnostics_channel';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { get as getPlain } from 'node:http';
import { get as getOverTls } from 'node:https';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { machineMemory, makeJoinSecret, memoryForViews, viewBytesMaxOf } from '#platform';
import { launchedServers } from './node-flags.js';

/**
 * Several Tideline processes on this machine forming one cluster: `npm run cluster`, the demo, the benchmarks and the tests with real
 * processes use it. Node k listens on base + 100·(k−1), every port as in docs/operations.md.
 */
export interface ClusterLauncherOptions {
  readonly nodes: number;
  /** Node k keeps its data in DIR/node-k. */
  readonly dataDir: string;
  readonly basePort: number;
  /** The production shape: `nodes` raft-log processes, two materializers, one gateway. */
  readonly split: boolean;
  /** The number of gateways of the production shape. Default 1. */
  readonly gateways?: number;
  /** Further options for every process, by name without dashes. */
  readonly options?: Readonly<Record<string, string>>;
  /** Destination of each process's log; 'inherit' is this terminal. Default: DIR/NAME.log. */
  readonly output?: 'file' | 'inherit' | 'ignore';
  /** Called when a process exits without being asked to. */
  readonly onUnexpectedExit?: (node: LaunchedProcess, why: string) => void;
}

/** libuv's pool carries the synced writes; see apps/cli/bin/tideline.cjs. */
const THREADPOOL_SIZE = String(Math.max(8, 2 * availableParallelism()));
const READY_POLL_MS = 50;
/** The checks of a node with many partitions slow its start down, so the pause grows to this share of the time waited. */
const READY_POLL_SHARE = 1 / 20;
const READY_POLL_MS_MAX = 500;
const STOP_KILL_AFTER_MS = 10_000;
const LOG_LINES_SHOWN = 20;

/** The diagnostics channel on which each started process is published, so that a test runner can show the logs of a failed test. */
export const STARTED_PROCESSES = 'tideline:process';

export interface LoggingProcess {
  readonly name: string;
  readonly running: boolean;
  /** Returns the end of the process's log. */
  lastLines(): string;
}

/** The folder of the bundled servers, which start several times faster than unbundled. It is found from dist and from source. */
export const SERVERS = ((): string => {
  let folder = dirname(fileURLToPath(import.meta.url));
  while (!existsSync(join(folder, 'package.json'))) folder = dirname(folder);
  return join(folder, 'dist/image');
})();

export class LaunchedProcess implements LoggingProcess {
  child: ChildProcess | null = null;
  /** The folder of the compiled apps for this process's next start. */
  dist = SERVERS;
  private stopping = false;
  /** The end of the log when it was last read. The file may be deleted once the process has ended. */
  private logEnd = '';

  constructor(
    readonly name: string,
    readonly app: 'standalone' | 'raft-log' | 'materializer' | 'gateway',
    /** Base port: HTTP; the others are offsets from it. */
    readonly basePort: number,
    readonly args: readonly string[],
    private readonly options: ClusterLauncherOptions,
  ) {}

  get url(): string {
    return `${isTls(this.options) ? 'https' : 'http'}://${this.httpAddress}`;
  }

  get httpAddress(): string {
    return `127.0.0.1:${this.basePort}`;
  }

  get nativeAddress(): string {
    return `127.0.0.1:${this.basePort + 1}`;
  }

  get pid(): number {
    return this.child?.pid ?? 0;
  }

  get running(): boolean {
    return this.child !== null && this.child.exitCode === null && this.child.signalCode === null;
  }

  get logFile(): string {
    return join(this.options.dataDir, `${this.name}.log`);
  }

  lastLines(): string {
    if (existsSync(this.logFile))
      this.logEnd = readFileSync(this.logFile, 'utf8').trimEnd().split('\n').slice(-LOG_LINES_SHOWN).join('\n');
    return this.logEnd;
  }

  start(): void {
    const { output = 'file' } = this.options;
    const sink = output === 'file' ? openSync(this.logFile, 'a') : output;
    this.stopping = false;
    // Releases before 0.3.0 refuse this option, which they do not know.
    const args = this.dist === SERVERS ? this.args : this.args.filter((arg) => !arg.startsWith('--memory-max='));
    const child = spawn(
      process.execPath,
      [...launchedServers.nodeFlags, join(this.dist, 'apps', this.app, 'src', 'main.js'), ...args],
      {
        stdio: ['ignore', sink, sink],
        env: { ...process.env, UV_THREADPOOL_SIZE: process.env['UV_THREADPOOL_SIZE'] ?? THREADPOOL_SIZE },
        // A terminal's Ctrl-C goes to the whole foreground group; this launcher stops its processes itself, once.
        // Windows has no signal to send them, and ends them with the launcher only if they are not detached.
        detached: process.platform !== 'win32',
      },
    );
    // The child has its own copy of the descriptor.
    if (typeof sink === 'number') closeSync(sink);
    this.child = child;
    channel(STARTED_PROCESSES).publish(this);
    child.once('exit', (code, signal) => {
      this.lastLines();
      if (!this.stopping) this.options.onUnexpectedExit?.(this, signal ? `signal ${signal}` : `exit code ${code}`);
    });
  }

  /** Sends a signal. A process killed on purpose is not reported as unexpected. */
  kill(signal: NodeJS.Signals): void {
    if (signal === 'SIGKILL' || signal === 'SIGTERM' || signal === 'SIGINT') this.stopping = true;
    if (this.running) this.child!.kill(signal);
  }

  /** Resolves when the process has ended; kills it when it has not within ten seconds. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const child = this.child;
    if (!child || !this.running) return;
    const ended = new Promise<void>((resolve) => child.once('exit', () => resolve()));
    this.kill(signal);
    const killer = setTimeout(() => child.kill('SIGKILL'), STOP_KILL_AFTER_MS);
    await ended;
    clearTimeout(killer);
  }
}

export class ClusterLauncher {
  readonly processes: readonly LaunchedProcess[];

  constructor(readonly options: ClusterLauncherOptions) {
    this.processes = options.split ? splitShape(options) : standaloneShape(options);
  }

  /** Processes that answer HTTP requests of users. */
  get gateways(): readonly LaunchedProcess[] {
    return this.processes.filter((process) => process.app === 'standalone' || process.app === 'gateway');
  }

  /** Processes that hold the log, in the order of their node ids from 1. */
  get logNodes(): readonly LaunchedProcess[] {
    return this.processes.filter((process) => process.app === 'standalone' || process.app === 'raft-log');
  }

  /** Starts all and waits until every one of them answers /readyz. */
  async start(timeoutMs = 60_000): Promise<void> {
    mkdirSync(this.options.dataDir, { recursive: true });
    const secret = joinSecretOf(this.options);
    if (secret !== null && !existsSync(secret)) makeJoinSecret(secret);
    for (const process of this.processes) process.start();
    await this.ready(timeoutMs);
  }

  /** Waits until the given processes (default: all) are ready. @throws when one ends or time runs out */
  async ready(timeoutMs = 60_000, processes: readonly LaunchedProcess[] = this.processes): Promise<void> {
    const beganMs = performance.now();
    for (const process of processes) {
      for (let reason; (reason = await whyUnreadyAt(process.url)) !== null;) {
        if (!process.running) throw this.notReady(process, 'ended before it was ready');
        const waitedMs = performance.now() - beganMs;
        if (waitedMs > timeoutMs) throw this.notReady(process, `was not ready after ${timeoutMs} ms (${reason})`);
        const pauseMs = Math.min(Math.max(READY_POLL_MS, waitedMs * READY_POLL_SHARE), READY_POLL_MS_MAX);
        await new Promise((resolve) => setTimeout(resolve, pauseMs));
      }
    }
  }

  private notReady(process: LaunchedProcess, what: string): Error {
    return new Error(`${process.name} ${what}; the end of ${process.logFile}:\n${process.lastLines()}`);
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await Promise.all(this.processes.map((process) => process.stop(signal)));
  }
}

/** Asks `/readyz` of a server on this machine. Resolves with its failing checks or the request's error, and with null if it is ready. */
const whyUnreadyAt = (url: string): Promise<string | null> =>
  new Promise((resolve) => {
    const get = url.startsWith('https') ? getOverTls : getPlain;
    // The name in the certificate does not matter, because the server is on this machine.
    const options = { timeout: 1000, agent: false, rejectUnauthorized: false };
    const probe = get(`${url}/readyz`, options, (response) => {
      resolve(text(response).then((body) => (response.statusCode === 200 ? null : body), String));
    });
    probe.on('error', (error) => resolve(String(error)));
    probe.once('timeout', () => probe.destroy());
  });

export const isReadyAt = async (url: string): Promise<boolean> => (await whyUnreadyAt(url)) === null;

const isTls = ({ options }: ClusterLauncherOptions): boolean => options?.['tls-cert'] !== undefined;

/** Returns the secret file that the launcher must create, or null. Nodes with users need one, and all start at the same time. */
const joinSecretOf = ({ options = {}, dataDir }: ClusterLauncherOptions): string | null =>
  options['admin-password-file'] === undefined || (options['join-secret-file'] ?? options['peer-ca']) !== undefined
    ? null
    : join(dataDir, 'join-secret');

const asArgs = (options: Readonly<Record<string, string>>): string[] =>
  Object.entries(options).map(([name, value]) => `--${name}=${value}`);

const given = (options: ClusterLauncherOptions): Readonly<Record<string, string>> => {
  const secret = joinSecretOf(options);
  const hosts = options.split ? MATERIALIZERS : options.nodes;
  return {
    memory: String(Math.floor(memoryForViews() / hosts)),
    'memory-max': String(viewBytesMaxOf(machineMemory() / hosts)),
    ...(secret !== null && { 'join-secret-file': secret }),
    ...options.options,
  };
};

const MATERIALIZERS = 2;

const baseOf = (options: ClusterLauncherOptions, index: number): number => options.basePort + 100 * index;

const LOG_PORT = 10;

/** Log services of all log nodes, in the order in which they get their ids. */
const logServices = (options: ClusterLauncherOptions): string =>
  Array.from({ length: options.nodes }, (_, i) => `127.0.0.1:${baseOf(options, i) + LOG_PORT}`).join(',');

const logNode = (options: ClusterLauncherOptions, app: 'standalone' | 'raft-log', i: number): LaunchedProcess => {
  const name = `${app === 'standalone' ? 'node' : app}-${i + 1}`;
  const args = asArgs({
    ...(options.nodes > 1 && { join: logServices(options) }),
    'base-port': String(baseOf(options, i)),
    'data-dir': join(options.dataDir, name),
    ...given(options),
  });
  return new LaunchedProcess(name, app, baseOf(options, i), args, options);
};

const standaloneShape = (options: ClusterLauncherOptions): LaunchedProcess[] =>
  Array.from({ length: options.nodes }, (_, i) => logNode(options, 'standalone', i));

const splitShape = (options: ClusterLauncherOptions): LaunchedProcess[] => {
  const above = (app: 'materializer' | 'gateway', name: string, i: number): LaunchedProcess => {
    const basePort = baseOf(options, options.nodes + i);
    const args = asArgs({
      join: logServices(options),
      'base-port': String(basePort),
      'data-dir': join(options.dataDir, name),
      ...given(options),
    });
    return new LaunchedProcess(name, app, basePort, args, options);
  };
  return [
    ...Array.from({ length: options.nodes }, (_, i) => logNode(options, 'raft-log', i)),
    ...Array.from({ length: MATERIALIZERS }, (_, i) => above('materializer', `materializer-${i + 1}`, i)),
    ...Array.from({ length: options.gateways ?? 1 }, (_, i) =>
      above('gateway', i === 0 ? 'gateway' : `gateway-${i + 1}`, MATERIALIZERS + i),
    ),
  ];
};
