import { cpSync, mkdirSync, readFileSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { DISTANCES_MS, REGIONS } from '../support/distances.js';
import { freeBasePort } from '../support/free-ports.js';
import { Countdown } from './countdown.js';
import { ProxiedNetwork } from './proxied-network.js';
import { SmallDisk } from './small-disk.js';

/**
 * Standalone nodes that reach each other only through proxies. Each node advertises a loopback address on which only its proxies
 * listen.
 */
export interface ChaosClusterOptions {
  readonly nodes: number;
  readonly directory: string;
  readonly topics: string;
  /** Size of the last node's disk; null for no limit. */
  readonly smallDiskBytes: number | null;
  /** Region of each node, by its place in REGIONS; all nodes are in one region without it. */
  readonly regions?: readonly number[];
  /** Options of every node, which replace those chosen here. */
  readonly nodeOptions?: Readonly<Record<string, string>>;
  /** Called when a node ends although no fault ended it. */
  readonly onUnexpectedExit: (node: ChaosNode, why: string) => void;
}

/** The smallest segment size allowed, so that every run seals segments and reads across files. */
export const SEGMENT_BYTES = 1024 * 1024;

const HTTP = 0;
const NATIVE = 1;
const NEST = 2;
const LOG = 10;
const PEER = 11;
const VIEW = 20;
const READY_POLL_MS = 50;

export class ChaosNode {
  /** True while the node is the victim of a fault, so that no other fault picks it. */
  taken = false;
  /** The id that the cluster has given the node: another one with each new disk. */
  memberId: number;
  /** True while the node's disk is full, which may make it exit. */
  mayEnd = false;

  constructor(
    readonly id: number,
    readonly process: LaunchedProcess,
    readonly dataDir: string,
    readonly disk: SmallDisk | null,
    /** Native endpoint as clients reach it. */
    readonly nativeAddress: string,
  ) {
    this.memberId = id;
  }

  get name(): string {
    return this.process.name;
  }

  get nestPort(): number {
    return this.process.basePort + NEST;
  }

  url(path: string): string {
    return `http://${this.process.httpAddress}${path}`;
  }

  /** Empties the disk: the node is new to the cluster when it starts again. */
  wipe(): void {
    for (const name of readdirSync(this.dataDir)) rmSync(join(this.dataDir, name), { recursive: true });
  }

  async getJson<T>(path: string, timeoutMs = 10_000): Promise<T> {
    const response = await fetch(this.url(path), { signal: AbortSignal.timeout(timeoutMs) });
    if (!response.ok) throw new Error(`GET ${path} from ${this.name}: ${response.status} ${await response.text()}`);
    return (await response.json()) as T;
  }

  async isReady(): Promise<boolean> {
    try {
      const response = await fetch(this.url('/readyz'), { signal: AbortSignal.timeout(1000) });
      await response.arrayBuffer();
      return response.status === 200;
    } catch {
      return false;
    }
  }

  /** Returns the report of failing health checks; empty if the node is ready or does not answer. */
  async failedChecks(): Promise<string> {
    try {
      const response = await fetch(this.url('/readyz'), { signal: AbortSignal.timeout(1000) });
      const text = await response.text();
      return response.status === 200 ? '' : text;
    } catch {
      return '';
    }
  }
}

export class ChaosCluster {
  readonly network = new ProxiedNetwork();
  readonly nodes: ChaosNode[] = [];
  /** A spare machine, which faults add to the cluster and remove again. */
  spare!: ChaosNode;
  private lastMember: number;
  /** Why no small disk could be mounted; empty if one was. */
  smallDiskRefusal = '';
  /** Why the proxies could not listen; empty if they do. */
  advertisedRefusal = '';

  private unmounted = false;

  private constructor(readonly options: ChaosClusterOptions) {
    this.lastMember = options.nodes;
  }

  static async create(options: ChaosClusterOptions): Promise<ChaosCluster> {
    const cluster = new ChaosCluster(options);
    try {
      await cluster.setUp();
    } catch (error) {
      await cluster.stop();
      cluster.unmount({ keep: false });
      throw error;
    }
    return cluster;
  }

  private async setUp(): Promise<void> {
    const { nodes, directory, topics } = this.options;
    const basePort = await freeBasePort(nodes + 1);
    const portOf = (id: number, service: number): number => basePort + 100 * (id - 1) + service;
    const ids = Array.from({ length: nodes }, (_, i) => i + 1);
    const hosts = new Map<number, string>();
    for (const id of [...ids, nodes + 1])
      hosts.set(
        id,
        await this.advertise(
          id,
          [LOG, PEER, VIEW, NATIVE].map((service) => portOf(id, service)),
        ),
      );
    this.setDistances();
    for (const id of [...ids, nodes + 1]) {
      const name = `node-${id}`;
      const { smallDiskBytes } = this.options;
      const isSmall = id === nodes && smallDiskBytes !== null;
      const disk = isSmall ? this.mountSmallDisk(join(directory, `${name}-disk`), smallDiskBytes) : null;
      const dataDir = disk ? join(disk.path, 'data') : join(directory, name);
      mkdirSync(dataDir, { recursive: true });
      const args = Object.entries({
        join: ids.map((to) => `${hosts.get(to)!}:${portOf(to, LOG)}`).join(','),
        'advertise-host': hosts.get(id)!,
        'base-port': String(portOf(id, HTTP)),
        'data-dir': dataDir,
        'segment-bytes': String(SEGMENT_BYTES),
        // Frequent snapshots let the logs be trimmed.
        'snapshot-interval-ms': '10s',
        // A segment must hold the largest request.
        'request-bytes-max': '256KiB',
        'record-bytes-max': '128KiB',
        'log-level': 'info',
        'log-format': 'json',
        topics,
        ...(this.options.regions && { region: REGIONS[this.regionOf(id)] }),
        ...this.options.nodeOptions,
      }).flatMap(([option, value]) => [`--${option}`, value]);
      const process = new LaunchedProcess(name, 'standalone', portOf(id, HTTP), args, {
        nodes,
        dataDir: directory,
        basePort,
        split: false,
        onUnexpectedExit: (_, why) => {
          if (!node.mayEnd) this.options.onUnexpectedExit(node, why);
        },
      });
      const node = new ChaosNode(id, process, dataDir, disk, `${hosts.get(id)!}:${portOf(id, NATIVE)}`);
      if (id <= nodes) this.nodes.push(node);
      else this.spare = node;
    }
  }

  /** Starts a node's proxies and returns the host that it advertises, or 127.0.0.1 if the system has no other loopback addresses. */
  private async advertise(id: number, ports: readonly number[]): Promise<string> {
    const host = `127.0.1.${id}`;
    try {
      for (const port of ports) await this.network.listen({ to: id, port, at: { host, port } });
      return host;
    } catch (error) {
      this.advertisedRefusal = (error as Error).message;
      return '127.0.0.1';
    }
  }

  /** The spare machine is in the first region. */
  private regionOf(id: number): number {
    return this.options.regions?.[id - 1] ?? 0;
  }

  private setDistances(): void {
    const { nodes, regions } = this.options;
    if (regions === undefined) return;
    for (let from = 1; from <= nodes + 1; from++)
      for (let to = 1; to <= nodes + 1; to++)
        this.network.link(from, to).distanceMs = DISTANCES_MS[this.regionOf(from)][this.regionOf(to)];
  }

  private mountSmallDisk(path: string, bytes: number): SmallDisk | null {
    const disk = SmallDisk.mount(path, bytes);
    if (disk instanceof SmallDisk) return disk;
    this.smallDiskRefusal = disk;
    return null;
  }

  /** Returns the output of the node's process. */
  logOf(node: ChaosNode): string {
    return readFileSync(join(this.options.directory, `${node.name}.log`), 'utf8');
  }

  /** Finds a node by the id that the cluster has given it. */
  private member(id: number): ChaosNode | null {
    return [...this.nodes, this.spare].find(({ memberId }) => memberId === id) ?? null;
  }

  /** Starts a node with an empty disk: the cluster takes it in as a new one. */
  async joins(node: ChaosNode, timeoutMs: number): Promise<void> {
    node.wipe();
    node.memberId = ++this.lastMember;
    this.network.members.set(node.memberId, node.id);
    node.process.start();
    await this.ready(timeoutMs, [node]);
    const { node: id } = await node.getJson<{ readonly node: number }>('/v1/cluster');
    if (id !== node.memberId) throw new Error(`${node.name} was to be node ${node.memberId} and is ${id}`);
  }

  /** Waits until all given nodes are ready. @throws when one ends or time runs out */
  async ready(timeoutMs: number, nodes: readonly ChaosNode[] = this.nodes): Promise<void> {
    const countdown = new Countdown(timeoutMs);
    for (const node of nodes) {
      while (!(await node.isReady())) {
        if (!node.process.running) throw new Error(`${node.name} ended before it was ready`);
        if (countdown.isOver)
          throw new Error(`${node.name} was not ready after ${timeoutMs} ms: ${await node.failedChecks()}`);
        await new Promise((resolve) => setTimeout(resolve, READY_POLL_MS));
      }
    }
  }

  /** Returns the partition's leader according to the first node that knows one. */
  async leader(topic: string, partition: number): Promise<ChaosNode | null> {
    interface Described {
      readonly topics: readonly {
        readonly name: string;
        readonly partitions: readonly { readonly leader: number }[];
      }[];
    }
    for (const node of this.nodes) {
      if (!node.process.running || node.taken) continue;
      try {
        const cluster = await node.getJson<Described>('/v1/topics', 1000);
        const leader = cluster.topics.find((t) => t.name === topic)?.partitions[partition]?.leader ?? 0;
        if (leader > 0) return this.member(leader);
      } catch {
        // The next one may answer.
      }
    }
    return null;
  }

  /** Ends all processes, by their ids, and the proxies. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const all = [...this.nodes, ...(this.spare ? [this.spare] : [])];
    for (const { process } of all) process.kill('SIGCONT');
    await Promise.all(all.map(({ process }) => process.stop(signal)));
    await this.network.close();
  }

  /** Kills all processes synchronously, for an exit handler. */
  killNow(): void {
    for (const { process } of [...this.nodes, this.spare]) process.kill('SIGKILL');
    this.unmount({ keep: false });
  }

  /** Unmounts the small disk. With `keep` its contents are first copied beside the other nodes' data. */
  unmount(options: { readonly keep: boolean }): void {
    if (this.unmounted) return;
    this.unmounted = true;
    for (const node of this.nodes) {
      if (node.disk === null) continue;
      node.disk.empty();
      if (options.keep) cpSync(node.dataDir, join(this.options.directory, node.name), { recursive: true });
      node.disk.unmount();
      rmSync(node.disk.path, { recursive: true, force: true });
    }
  }
}
