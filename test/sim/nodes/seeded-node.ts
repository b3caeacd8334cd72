import 'reflect-metadata';
// Nest imports these when it creates an application, and a run cannot wait for the real disk.
import '@nestjs/microservices';
import '@nestjs/microservices/microservices-module.js';
import { pbkdf2Sync } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { GatewayServices } from '#apps/gateway';
import { ViewHost } from '#apps/materializer';
import { LogProcess } from '#apps/raft-log';
import { StandaloneModule } from '#apps/standalone';
import type { Catalog } from '#catalog';
import type { ClusterAdmin } from '#command-log';
import type { TopicSinks } from '#kafka-log';
import { META_GROUP } from '#kernel';
import {
  TidelineLogger,
  createApp,
  loadOptions,
  openPlatform,
  closeOnSignal,
  exitRejected,
  fatal,
  type Machine,
  type Metrics,
  type ProcessPort,
} from '#platform';
import type { Bookmark } from '#wire';
import { inMemoryCatalog } from '../../../libs/catalog/src/testing/index.js';
import { MemorySink, MemorySource, type MemoryDatabase } from '../../../libs/kernel/src/testing/index.js';
import { SimulatedDisk } from '../../../libs/storage/src/testing/index.js';
import { NodeCode, type Releases } from '#view-files';
import type { Launch } from '../../chaos/life/site.js';
import { watchAssertions } from '../checkers/view-assertions.js';
import { printedFilesOf } from './printed-text.js';
import type { SimulatedProcess } from './simulated-process.js';
import { TeamSource } from './follow/team-kafka.js';
import type { Simulation } from './simulation.js';
import { TextLoader } from './text-loader.js';
import { exportsOf, viewFilesOf } from './views-text.js';

const GIB = 1024 ** 3;
/** The default follows the real machine. This is less than any has, and so it bounds `--memory` too. */
const ENVIRONMENT = { TIDELINE_MEMORY_MAX: '256MiB' };
/** A process needs up to one of these times to load its code. The short one lets it meet the election that its end has caused. */
const LOAD_MS_MAX = [20, 500];
/** SIGTERM arrives up to this late, so that callers who see `isStopping` can have requests under way by then. */
const SIGNAL_MS_MAX = 100;

/** A simulated machine, on which the real modules of a standalone node run. It has the calls of `LaunchedProcess`. */
export class SeededNode {
  readonly disk: SimulatedDisk;
  catalog: Catalog;
  /** The present or last life; null before the first start. */
  process: SimulatedProcess | null = null;
  /** True from SIGTERM until the next start. */
  isStopping = false;
  /** The bytes in use of its heap of 2 GiB. */
  heapBytes = 0;
  /** How far the machine's wall clock is ahead of the right time. It is negative for a clock that is behind. */
  clockAheadMs = 0;
  /** The database of its `--postgres`; null for the simulation's. */
  database: MemoryDatabase | null = null;
  /** Its way to the simulation's database; null unless its present process has asked for one. */
  source: MemorySource | null = null;
  /** Null unless its present or last process has `--deploys`. */
  releases: Releases | null = null;
  /** The gateway and the metrics of its present or last process; null before the first has loaded. */
  gateway: GatewayServices | null = null;
  metrics: Metrics | null = null;
  private loader: TextLoader;
  private launch: Omit<Launch, 'name'> = { basePort: 0, args: [], views: '' };
  private signals = new EventEmitter();
  private log: LogProcess | null = null;
  private host: ViewHost | null = null;

  constructor(
    private readonly simulation: Simulation,
    readonly name: string,
  ) {
    this.disk = new SimulatedDisk(
      {
        defer: (task) => simulation.current.io.defer(task),
        after: (ms, task) => simulation.current.io.after(ms, task),
      },
      simulation.rng.fork(),
      { latencyMsMax: simulation.pick([1, 5, 20]), directWrites: 'refused-at-open' },
    );
    this.catalog = inMemoryCatalog(this.simulation.clock);
    this.loader = new TextLoader(simulation);
  }

  get httpAddress(): string {
    return `127.0.0.1:${this.launch.basePort}`;
  }

  get nativeAddress(): string {
    return `127.0.0.1:${this.launch.basePort + 1}`;
  }

  get url(): string {
    return `http://${this.httpAddress}`;
  }

  get running(): boolean {
    return this.process?.end === null;
  }

  get leadsMetadata(): boolean {
    return this.running && this.log?.node.group(META_GROUP)?.isLeader === true;
  }

  /** The number of pins that its host of views keeps. */
  get keptPins(): number {
    return this.running && this.log !== null ? this.host!['reading'].pins['pins'].size : 0;
  }

  /** The running process's own way to change the cluster, for what no seeded door offers. */
  get admin(): ClusterAdmin {
    return this.log!.commandLog.ports.cluster!;
  }

  isReady(): Promise<boolean> {
    return fetch(`${this.url}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  }

  /** Starts a process, by default as the last one was started. */
  start(launch = this.launch): void {
    const { simulation, disk } = this;
    const process = simulation.spawn(this.name);
    const signals = new EventEmitter();
    [this.launch, this.process, this.signals, this.isStopping, this.log] = [launch, process, signals, false, null];
    this.source = null;
    process.eventMsMax = simulation.pick([0, 0.02, 0.1, 0.3]);
    if (disk.isDown) disk.restart();
    process.onEnd((end) => {
      simulation.note(`${process.name} ends with ${end}`);
      disk.stop();
    });
    const port: ProcessPort = Object.assign(signals, {
      exit: (code: number) => process.exit(code),
      stderr: { write: (text: string) => process.print('stderr', text) },
    });
    process.scheduler.after(simulation.upTo(simulation.pick(LOAD_MS_MAX)), () => {
      this.serve(process, port).catch((error: Error) => exitRejected(error, port));
    });
  }

  /** Does what `runServer` does in a real process. */
  private async serve(process: SimulatedProcess, port: ProcessPort): Promise<void> {
    const { args, views } = this.launch;
    const options = loadOptions({ app: 'standalone', argv: args, env: ENVIRONMENT, readFile: () => '' });
    // Nest has one logger for all applications, so a line belongs to the process that is running.
    const write = (line: string): void => {
      const { msg, context } = JSON.parse(line) as { msg: string; context?: string };
      if (context !== 'InstanceLoader') this.simulation.current.print('stderr', `${msg}\n`);
    };
    const logger = new TidelineLogger({ ...options, logFormat: 'json', sink: { write } });
    const platform = openPlatform(options, { logger, machine: this.machineOf(process, port) });
    const openKafka = (): TeamSource => new TeamSource(this.simulation.teamKafka, process.io, this.simulation);
    const kafkaSinks: TopicSinks = (names) =>
      this.simulation.kafkaTarget.sink(names, { server: this.simulation.test.io, client: process.io });
    const filesOf = options.deploys ? printedFilesOf : viewFilesOf;
    const code =
      this.simulation.hasCodeKeys || options.deploys
        ? { code: await NodeCode.open(platform, { files: filesOf(views), loader: this.loader }) }
        : { views: exportsOf(views) };
    this.releases = code.code?.releases ?? null;
    const app = await createApp(platform, StandaloneModule.forRoot(platform, { ...code, openKafka, kafkaSinks }));
    closeOnSignal(app, {
      timeoutMs: options.shutdownTimeoutMs,
      process: port,
      scheduler: process.scheduler,
    });
    this.log = app.get(LogProcess);
    this.gateway = app.get(GatewayServices);
    this.metrics = platform.metrics;
    const host: ViewHost = app.get(ViewHost);
    this.host = host;
    watchAssertions(host, (failure) => this.simulation.fail(failure));
    this.simulation.onViewHost(process.name, host);
    const started = app.init();
    platform.stop.at('start', () => started);
    await started;
    const fastify = app.getHttpAdapter().getInstance();
    await fastify.ready();
    this.simulation.http.listen(this.httpAddress, { process, fastify });
  }

  private machineOf({ scheduler, io, transport }: SimulatedProcess, port: ProcessPort): Machine {
    const { clock, rng } = this.simulation;
    return {
      clock: { ...clock, wallMs: () => clock.wallMs() + this.clockAheadMs },
      scheduler,
      rng: rng.fork(),
      ids: rng.fork(),
      fs: this.disk,
      files: { max: Infinity, count: () => this.disk.openFiles },
      memory: { bytesMax: () => 4 * GIB, heapBytesMax: () => 2 * GIB, residentBytes: () => null },
      heap: { usedBytes: () => this.heapBytes, collect: () => this.heapBytes, onCollected: () => () => undefined },
      hasSockets: false,
      hasThreads: false,
      transportWith: () => transport,
      lookUp: async () => [],
      openCatalog: async () => this.catalog,
      intakeSourceOf: () => (this.source = new MemorySource(this.database ?? this.simulation.database, io)),
      outletSinkOf: () => new MemorySink(this.simulation.tables, { server: this.simulation.test.io, client: io }),
      joinKeyOf: () => null,
      joinSecretOf: () => null,
      pbkdf2: (password, salt, _iterations, bytes, digest, done) =>
        scheduler.defer(() => done(null, pbkdf2Sync(password, salt, 1, bytes, digest))),
      fatal: (error) => fatal(error, port),
      exitRejected: (error) => exitRejected(error, port),
    };
  }

  kill(signal: 'SIGTERM' | 'SIGKILL'): void {
    const { process, signals } = this;
    if (signal === 'SIGKILL') return process?.exit(signal);
    this.isStopping = true;
    process?.io.after(this.simulation.upTo(SIGNAL_MS_MAX), () => signals.emit(signal, signal) || process.exit(signal));
  }

  /** Resolves when the process has ended. */
  async stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    this.kill(signal);
    await this.process?.ended;
  }

  /** Has the process give the lead of its partitions to other nodes. */
  handOver(): void {
    const { process, log } = this;
    process?.io.defer(() => log?.node.handOver(() => undefined));
  }

  /** Whether the present process has opened the first partition of a view. */
  hasOpened(name: string): boolean {
    return this.log !== null && Boolean(this.host?.hosted.find(name)?.partitions[0]);
  }

  /** Lets a map view, a projection or a stream apply nothing, for a cause that the node does not know. Returns the function that ends this. */
  holdView(name: string): () => void {
    const { process, host } = this;
    const backlogs = host!.hosted.find(name)?.partitions.flatMap((hosted) => hosted?.backlog ?? []) ?? [];
    for (const backlog of backlogs) backlog.pause('stop');
    return () => process!.io.defer(() => backlogs.forEach((backlog) => backlog.resume('stop')));
  }

  /** Returns the bookmark that this node's replica of the partition has for a writer; null without a replica. */
  bookmarkOf(topic: string, partition: number, writer: number): Bookmark | null {
    const { commandLog, node } = this.log ?? {};
    const described = commandLog?.ports.cluster?.describe().topics.find(({ name }) => name === topic);
    return (
      (described && node?.group(described.partitions[partition].group)?.state.sessions.bookmarks.of(writer)) ?? null
    );
  }

  /** Whether the node leads the first partition of a topic, which may be a hidden one. */
  leads(topic: string): boolean {
    return this.firstPartitionOf(topic)?.isLeader === true;
  }

  /** Whether the node's own replica of a topic's first partition has lost its first records. Each replica trims in its own time. */
  hasTrimmed(topic: string): boolean {
    return (this.firstPartitionOf(topic)?.reads.start.logStartOffset ?? 0) > 1;
  }

  private firstPartitionOf(topic: string): ReturnType<LogProcess['node']['group']> | undefined {
    const described = this.log?.commandLog.ports.cluster?.describe().topics.find(({ name }) => name === topic);
    return described && this.log!.node.group(described.partitions[0].group);
  }

  emptyDisk(): void {
    this.disk.replace();
    this.loader = new TextLoader(this.simulation);
    this.catalog = inMemoryCatalog(this.simulation.clock);
  }
}
