import { spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';
import { channel } from 'node:diagnostics_channel';
import { connect } from 'node:net';
import { basename } from 'node:path';
import { STARTED_PROCESSES, isReadyAt, type LoggingProcess } from '../../apps/cli/src/cluster-launcher.js';
import { reservePorts } from './free-ports.js';
import { RunningStopwatch } from './running-stopwatch.js';
import { SHORT_LIVED_NODE } from './short-life-flags.js';

const START_MS_MAX = 180_000;
const POLL_MS = 50;
const OUTPUT_CHARACTERS_MAX = 4 * 1024 * 1024;
const LINES_SHOWN = 20;
/** Makes `#apps/standalone` the bundled server (package.json), which loads in a quarter of the time. */
const BUNDLED = '--conditions=tideline-bundled';

export interface ProcessOptions extends Pick<SpawnOptions, 'cwd' | 'env' | 'uid' | 'gid'> {
  /** The name in failures. Default: the program's. */
  readonly name?: string;
}

/** A child process of a test. Its output is kept, and the end of it is printed when the test fails (test/jest-environment.mjs). */
export class TestProcess implements LoggingProcess {
  readonly name: string;
  readonly child: ChildProcess;
  /** Standard output and standard error, together. */
  output = '';
  /** Resolves with the exit code, or null after a signal, once the output is complete. */
  readonly ended: Promise<number | null>;
  running = true;

  constructor([program, ...args]: readonly string[], { name = basename(program), ...options }: ProcessOptions = {}) {
    this.name = name;
    this.child = spawn(program, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
    const keep = (text: string): void => {
      this.output = (this.output + text).slice(-OUTPUT_CHARACTERS_MAX);
    };
    for (const stream of [this.child.stdout!, this.child.stderr!]) stream.setEncoding('utf8').on('data', keep);
    this.child.on('error', (error) => keep(`${error.message}\n`));
    this.ended = new Promise((resolve) =>
      this.child.once('close', (code) => {
        this.running = false;
        resolve(code);
      }),
    );
    channel(STARTED_PROCESSES).publish(this);
  }

  lastLines(): string {
    return this.output.trimEnd().split('\n').slice(-LINES_SHOWN).join('\n');
  }

  /** @throws (rejects) with the end of the output, at once if the process ends, and after three minutes. The process has ended then. */
  async until(isReady: () => Promise<boolean>): Promise<this> {
    const stopwatch = new RunningStopwatch();
    try {
      while (!(await isReady())) {
        if (!this.running) throw new Error(`${this.name} ended with ${await this.ended}:\n${this.lastLines()}`);
        if (stopwatch.ms > START_MS_MAX) {
          await this.stop('SIGKILL');
          throw new Error(`${this.name} was not ready after ${START_MS_MAX} ms:\n${this.lastLines()}`);
        }
        await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      }
      return this;
    } finally {
      stopwatch.close();
    }
  }

  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    if (this.running) this.child.kill(signal);
    return this.ended;
  }
}

const accepts = (to: number | string): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = typeof to === 'number' ? connect(to, '127.0.0.1') : connect(to);
    socket.once('error', () => resolve(false));
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
  });

/** Starts a server, and resolves when it accepts connections at a port of this machine or at the path of a socket. */
export const startProcess = (
  command: readonly string[],
  listensAt: number | string,
  options?: ProcessOptions,
): Promise<TestProcess> => new TestProcess(command, options).until(() => accepts(listensAt));

export interface NodeProcess {
  readonly basePort: number;
  readonly url: string;
  readonly process: TestProcess;
  /** Also releases the ports. */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

/** Starts a program of Node that runs a Tideline node, on reserved ports, and resolves when the node is ready. */
export const startNodeProcess = async (program: readonly string[], options?: ProcessOptions): Promise<NodeProcess> => {
  const { basePort, release } = await reservePorts(1);
  const url = `http://127.0.0.1:${basePort}`;
  const command = [process.execPath, BUNDLED, ...SHORT_LIVED_NODE, ...program, '--base-port', String(basePort)];
  const node = new TestProcess(command, options);
  void node.ended.then(release);
  await node.until(() => isReadyAt(url));
  return { basePort, url, process: node, stop: async (signal) => void (await node.stop(signal)) };
};
