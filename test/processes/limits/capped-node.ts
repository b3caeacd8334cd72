import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SERVERS, isReadyAt } from '../../../apps/cli/src/cluster-launcher.js';
import { SERVER_NODE_FLAGS } from '../../../apps/cli/src/node-flags.js';
import { reservePorts, type ReservedPorts } from '../../support/free-ports.js';
import { TestProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';

export const MIB = 1024 * 1024;
export const CAP_BYTES = 1024 * MIB;

/** A module that makes the process read the files of a container whose cgroup has CAP_BYTES. */
const CONTAINER = `
  import fs from 'node:fs';
  import { syncBuiltinESMExports } from 'node:module';
  const files = new Map([
    ['/proc/self/cgroup', '0::/'],
    ['/proc/self/mountinfo', '30 22 0:26 / /sys/fs/cgroup ro - cgroup2 cgroup2 rw'],
    ['/sys/fs/cgroup/memory.max', '${CAP_BYTES}'],
  ]);
  const read = fs.readFileSync;
  fs.readFileSync = (path, options) => files.get(path) ?? read(path, options);
  syncBuiltinESMExports();`;

/** These flags make Node see what it sees in a container of 1 GiB. The tests compare the process's peak with that cap. */
const CAPPED = ['--max-old-space-size=512', `--import=data:text/javascript,${encodeURIComponent(CONTAINER)}`];

/** A standalone process with the default options of a small container, and a limit on open files. It needs Linux's /proc. */
export class CappedNode {
  private process!: TestProcess;
  private earlierOutput = '';
  private readonly scratch = mkdtempSync(join(tmpdir(), 'tideline-limits-'));
  readonly directory = join(this.scratch, 'data');

  private constructor(
    private readonly ports: ReservedPorts,
    private readonly filesMax: number,
    private readonly nodeFlags: readonly string[],
  ) {}

  /** A test of the process's peak keeps production's flags, since they decide how the heap grows. */
  static async start(filesMax: number, nodeFlags: readonly string[] = SERVER_NODE_FLAGS): Promise<CappedNode> {
    const node = new CappedNode(await reservePorts(1), filesMax, nodeFlags);
    await node.launch();
    return node;
  }

  get port(): Readonly<Record<'http' | 'native' | 'nest' | 'redis' | 'grpc' | 'kafka', number>> {
    const { basePort: http } = this.ports;
    return { http, native: http + 1, nest: http + 2, redis: http + 3, grpc: http + 4, kafka: http + 5 };
  }

  /** What the node has printed, also before its restarts. */
  get output(): string {
    return this.earlierOutput + this.process.output;
  }

  get isRunning(): boolean {
    return this.process.running;
  }

  get openFiles(): number {
    return readdirSync(`/proc/${this.process.child.pid}/fd`).length;
  }

  /** Returns the most resident memory since the last call. */
  takePeakBytes(): number {
    const [, kib] = /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${this.process.child.pid}/status`, 'latin1'))!;
    writeFileSync(`/proc/${this.process.child.pid}/clear_refs`, '5');
    return Number(kib) * 1024;
  }

  /** Resolves with the number of live objects of each class, from a heap snapshot. */
  async liveObjects(): Promise<ReadonlyMap<string, number>> {
    const written = () => readdirSync(this.scratch).find((name) => name.endsWith('.heapsnapshot'));
    this.process.child.kill('SIGUSR2');
    await untilTrue('a heap snapshot', async () => written() !== undefined, 120_000);
    // The process answers again when the file is complete.
    await this.rest('/livez');
    const path = join(this.scratch, written()!);
    const { snapshot, nodes, strings } = JSON.parse(readFileSync(path, 'utf8'));
    rmSync(path);
    const counts = new Map<string, number>();
    const objectType = snapshot.meta.node_types[0].indexOf('object');
    for (let at = 0; at < nodes.length; at += snapshot.meta.node_fields.length) {
      const name = strings[nodes[at + 1]];
      if (nodes[at] === objectType) counts.set(name, (counts.get(name) ?? 0) + 1);
    }
    return counts;
  }

  rest(path: string, method = 'GET', body?: object | string): Promise<Response> {
    const isJson = typeof body === 'object';
    return fetch(`http://127.0.0.1:${this.port.http}${path}`, {
      method,
      ...(body !== undefined && { body: isJson ? JSON.stringify(body) : body }),
      ...(isJson && { headers: { 'content-type': 'application/json' } }),
    });
  }

  async restart(): Promise<void> {
    await this.process.stop('SIGKILL');
    this.earlierOutput = this.output;
    await this.launch();
  }

  /** @throws (rejects) if the node has ended by itself */
  async stop(): Promise<void> {
    const hasEnded = !this.isRunning;
    await this.process.stop('SIGKILL');
    this.ports.release();
    rmSync(this.scratch, { recursive: true, force: true });
    if (hasEnded) throw new Error(`the node has ended: ${this.process.lastLines()}`);
  }

  private async launch(): Promise<void> {
    const main = join(SERVERS, 'apps/standalone/src/main.js');
    const options = [`--data-dir=${this.directory}`, `--base-port=${this.ports.basePort}`, '--log-level=warn'];
    const command = [process.execPath, ...this.nodeFlags, ...CAPPED, '--heapsnapshot-signal=SIGUSR2', main, ...options];
    const limited = ['sh', '-c', `ulimit -n ${this.filesMax} && exec "$@"`, 'sh', ...command];
    this.process = new TestProcess(limited, { name: 'the node', cwd: this.scratch });
    await this.process.until(() => isReadyAt(`http://127.0.0.1:${this.port.http}`));
  }
}
