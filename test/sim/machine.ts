import type { RedisServer } from '../../apps/gateway/src/redis/redis-server.js';
import { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import { RoutingViewQuery } from '../../apps/gateway/src/cluster-views/routing-view-query.js';
import { PeerHosts } from '../../apps/materializer/src/other-hosts/peer-hosts.js';
import { serveViewQuery } from '../../apps/materializer/src/serve-view-query.js';
import { SnapshotStore } from '../../apps/materializer/src/snapshots/snapshot-store.js';
import { ViewHost } from '../../apps/materializer/src/view-host.js';
import { SNAPSHOTS_KEPT, SnapshotFilesChecker } from './checkers/snapshot-files.js';
import { watchAssertions } from './checkers/view-assertions.js';
import type { ViewDeclaration } from '#views';
import { derivedViewsOn } from './checkers/derived-views.js';
import { OffsetSums } from './checkers/same-outcomes.js';
import { enterCluster } from '../../apps/raft-log/src/enter-cluster.js';
import type { LocalLogNode } from '../../apps/raft-log/src/local-log-node.js';
import { LogProcess, type LogEnvironment } from '../../apps/raft-log/src/log-process.js';
import {
  DiskDown,
  SimulatedDisk,
  openMemberDirectory,
  type DiskSnapshot,
} from '../../libs/storage/src/testing/index.js';
import type { MetadataFollower, MetadataLeader, NodeRecord } from '#cluster';
import type { RoutingCommandLog } from '#command-log';
import {
  FIRST_PROGRAM,
  THIS_PROGRAM,
  TidelineError,
  asOffset,
  assert,
  isTidelineError,
  withMedian,
  type Clock,
  type GroupId,
  type NodeId,
  type Rng,
  type SeededRng,
} from '#kernel';
import { SESSION_LIMITS, type Group, type ReplicaNode } from '#replica';
import { openDataDirectory, type DataDirectory } from '#storage';
import { ProcessTransport } from './connections.js';
import { DATA, MachineLogs } from './machine-logs.js';
import type { Replica } from './observer.js';
import { THINGS } from './place.js';
import { regionOf } from './regions.js';
import { sendMalformedBytes } from './malformed-bytes.js';
import { SimulatedArchive, type ArchiveDatabase } from './simulated-archive.js';
import { simulatedRedis } from './simulated-redis.js';
import { must } from './violation.js';
import type { World } from './world.js';

/** The time of a correct clock when a run begins. */
export const EPOCH_MS = 1_700_000_000_000;
const PORTS = { log: 7410, peer: 7411, view: 7412 };
/** Time after which a node that failed to join tries again. */
const JOIN_AGAIN_MS = 500;
/** The interval at which data directories count up. The interval of production would be most of a run. */
const COUNT_MS = 1000;

/**
 * One machine: a disk and a clock that outlive the process, and the process while it runs.
 * The process is a log node, a view host and a gateway as in the standalone app: production code on simulated ports.
 */
export class Machine {
  readonly disk: SimulatedDisk;
  readonly snapshotFiles: SnapshotFilesChecker;
  /** The error of this machine's wall clock, which faults may change at any time. */
  wallOffsetMs = 0;
  private suspendedMs = 0;
  /** The speed of its clocks and timers. */
  readonly rate: number;
  life = 0;
  private moves = 0;
  /** The address of a lost machine that this one stands in for. */
  inheritedAddress: string | null = null;
  /** The option `--journal` of the next start. */
  hasJournal = true;
  private earlierJournalAppends = 0;
  /** False: the process starts without the world's projection. */
  runsProjection = true;
  /** Views that only this machine has, from its next start on. */
  ownViews: readonly ViewDeclaration[] = [];
  private hasJoined = false;
  private isRemoved = false;
  /** The reason why the node can no longer take full part, such as a damaged or replaced disk; null if it can. */
  unusable: string | null = null;

  directory: DataDirectory | null = null;

  private log: LogProcess | null = null;
  views: ViewHost | null = null;
  gateway: GatewayServices | null = null;
  /** Null where no client sends scripts. */
  redis: RedisServer | null = null;
  private readonly logs: MachineLogs;

  constructor(
    readonly id: NodeId,
    private readonly world: World,
    private readonly rng: SeededRng,
    /** Whether the node is one of the cluster's first nodes. The other nodes join later. */
    private readonly isFounder: boolean,
  ) {
    const { swarm, queue } = world;
    this.logs = new MachineLogs(this, world);
    this.disk = new SimulatedDisk(
      { defer: (task) => queue.defer(task), after: (ms, task) => queue.after(ms, id, task) },
      rng.fork(),
      { ...swarm.disk, directWrites: swarm.directWrites },
    );
    this.snapshotFiles = new SnapshotFilesChecker(id, this.disk);
    this.rate = 1 + swarm.driftMax * (1 - (2 * rng.nextU32()) / 2 ** 32);
  }

  get isUp(): boolean {
    return this.directory !== null;
  }

  get region(): string {
    return regionOf(this.id, this.world.swarm);
  }

  /** The database of its archive; undefined in a run without one. */
  get database(): ArchiveDatabase | undefined {
    return this.world.archives[this.world.swarm.archive === 'own' ? this.id - 1 : 0];
  }

  get address(): string {
    return this.inheritedAddress ?? `node-${this.id}.${this.moves}`;
  }

  get wallMs(): number {
    return Math.floor(EPOCH_MS + this.world.queue.now * this.rate + this.wallOffsetMs);
  }

  /** Sets the wall clock as after a suspension, which a running node counts at once. */
  skipClockTo(wallMs: number): void {
    this.suspendedMs += Math.max(0, wallMs - (this.replicaNode?.wallClocks.wallMs() ?? wallMs));
    this.wallOffsetMs = Math.ceil(wallMs - EPOCH_MS - this.world.queue.now * this.rate);
  }

  /** Gives the machine a new address for its next start. */
  move(): void {
    assert(!this.isUp, 'addresses change between a stop and a start');
    this.moves++;
    this.inheritedAddress = null;
  }

  get addresses(): Readonly<Record<keyof typeof PORTS, string>> {
    const { address } = this;
    return { log: `${address}:${PORTS.log}`, peer: `${address}:${PORTS.peer}`, view: `${address}:${PORTS.view}` };
  }

  get replicaNode(): ReplicaNode | null {
    return this.log?.node ?? null;
  }

  get logNode(): LocalLogNode | null {
    return this.log?.local ?? null;
  }

  get hasTakenOver(): boolean {
    return this.log?.replicasCheck.ok === true;
  }

  get commandLog(): RoutingCommandLog | null {
    return this.log?.commandLog ?? null;
  }

  get controller(): MetadataFollower | null {
    return this.log?.follower ?? null;
  }

  get leader(): MetadataLeader | null {
    return this.log?.local.leader ?? null;
  }

  /** The cluster's nodes, according to this node's metadata. */
  get nodeRecords(): readonly NodeRecord[] {
    return [...(this.controller?.metadata.members.nodes.values() ?? [])];
  }

  /** Whether this node's metadata record the other machine's data directory, so that it rejects any other directory for that id. */
  knows({ id, directoryId }: Machine): boolean {
    return this.nodeRecords.some((node) => node.id === id && node.directory === directoryId);
  }

  /** Whether the node is unusable, and the cluster has not removed it yet. */
  get isLost(): boolean {
    return this.unusable !== null && !this.isRemoved;
  }

  /** Whether the cluster has given the node its id. */
  get isMember(): boolean {
    return this.hasJoined;
  }

  get replicas(): readonly Replica[] {
    return this.logs.replicas;
  }

  group(id: GroupId): Group | undefined {
    return this.replicaNode?.group(id);
  }

  viewOffset(partition: number): number {
    const all = this.views?.hosted.partitionStats() ?? [];
    return all.find((stats) => stats.view === THINGS && stats.partition === partition)?.offset ?? -1;
  }

  /** Starts the process, which may crash during its start or refuse to start. */
  start(): void {
    assert(!this.isUp, 'a machine that is up is not started');
    if (this.unusable !== null && (!this.hasLostFirstDisk || this.isOutdated)) return;
    if (this.disk.isDown) this.disk.restart();
    try {
      this.boot();
      this.world.trace.note(`node ${this.id} starts`);
    } catch (thrown) {
      this.startFailed(thrown);
    }
  }

  private startFailed(thrown: unknown): void {
    // An error of the data directory has the disk's error as its cause.
    const error = thrown instanceof TidelineError && thrown.cause !== undefined ? thrown.cause : thrown;
    if (error instanceof DiskDown) {
      this.world.trace.note(`node ${this.id} dies while it starts`);
      this.down();
    } else if (error instanceof TidelineError && error.code === 'storage-damaged') {
      this.damaged(error.message);
      this.unusable = error.message;
      this.world.trace.note(`node ${this.id} does not start: ${error.message}`);
      this.kill();
    } else if (isDiskError(error) || (error instanceof TidelineError && error.code === 'unsupported-version')) {
      this.world.trace.note(`node ${this.id} does not start: ${(error as Error).message}`);
      this.kill();
    } else throw error;
  }

  /** Checks that the damage which the node reports was done to its disk. */
  private damaged(what: string): void {
    must(this.hasBadDisk, 10, () => `the disk of node ${this.id} has lost nothing, and it says: ${what}`);
  }

  /** The id of the data directory. It is kept while the machine is down. */
  directoryId = '';

  /** Whether a fault has destroyed durable data on this disk. */
  hasBadDisk = false;

  /** Whether the disk was replaced, so that the peers must reject the node. */
  hasLostFirstDisk = false;

  /** Whether the node has learned that its disk was rolled back. It does not start again then. */
  private isOutdated = false;

  /** Replaces the disk with an empty one, or rolls it back to a snapshot. The node keeps its old id. */
  replaceDisk(snapshot: DiskSnapshot | null = null): void {
    if (this.isUp) this.kill();
    if (snapshot === null) this.disk.replace();
    else this.disk.putBack(snapshot);
    this.hasLostFirstDisk = true;
    this.hasBadDisk = true;
    this.unusable = 'its disk was replaced';
    for (const record of this.world.records.values()) record.loseDisk(this.id);
  }

  /** Ends the process of a node whose disk was rolled back, as the log process does. */
  private endOutdated(): void {
    must(this.hasBadDisk, 10, () => `the disk of node ${this.id} is taken for an older one`);
    this.world.trace.note(`node ${this.id} hears that its disk is an older one`);
    this.isOutdated = true;
    this.world.queue.defer(() => {
      if (this.isUp) this.kill();
    });
  }

  private boot(): void {
    const { world, rng, disk, id } = this;
    const { queue } = world;
    const life = ++this.life;
    const isAlive = (): boolean => this.life === life;
    const clock: Clock = {
      wallMs: () => this.wallMs,
      monotonicMs: () => queue.now * this.rate,
      suspendedMs: () => this.suspendedMs,
    };
    const scheduler = queue.scheduler(id, isAlive, this.rate);
    const transport = new ProcessTransport(world.connections, id, isAlive);
    const environment: LogEnvironment = { clock, scheduler, rng: rng.fork(), fs: disk, transport };
    this.logs.clear();
    const place = { fs: disk, directory: DATA, rng };
    const { level } = world.swarm.isUpgraded ? FIRST_PROGRAM : THIS_PROGRAM;
    const directory = this.isFounder
      ? openMemberDirectory({ ...place, nodeId: id, firstVoters: world.firstVoters, level })
      : openDataDirectory(place);
    this.directory = directory;
    this.directoryId = directory.directoryId;
    const failed = (thrown: unknown): void => {
      if (isAlive()) this.startFailed(thrown);
    };
    if (directory.membership !== null) this.run(environment, directory).catch(failed);
    else {
      this.join(environment, directory)
        .then(() => this.run(environment, directory))
        .catch(failed);
    }
  }

  /** Joins the cluster, like any new node. */
  private async join(environment: LogEnvironment, directory: DataDirectory): Promise<void> {
    const { addresses, world } = this;
    const newcomer = {
      directory: directory.directoryId,
      addresses,
      region: this.region,
      zone: '',
      program: THIS_PROGRAM,
    };
    await enterCluster({
      ...environment,
      directory,
      join: world.machines.filter((machine) => machine !== this).map((machine) => machine.addresses.log),
      listen: { host: this.address, port: PORTS.log },
      newcomer: { ...newcomer, holds: ['log', 'views'] },
      isShared: () => Promise.resolve(false),
      say: (message) => this.note(message),
    }).catch((error: Error) => {
      this.note(error.message);
      // A service manager starts it again.
      return new Promise((resolve) =>
        environment.scheduler.after(JOIN_AGAIN_MS, () => resolve(this.join(environment, directory))),
      );
    });
    const { nodeId } = directory.membership!;
    must(nodeId === this.id, 30, () => `node ${this.id} gets id ${nodeId}`);
  }

  private note(text: string): void {
    this.world.trace.note(`node ${this.id}: ${text}`);
  }

  /** Starts the parts of a standalone process. */
  private async run(environment: LogEnvironment, directory: DataDirectory): Promise<void> {
    const { world, id, address } = this;
    const { swarm } = world;
    const { scheduler, rng, transport } = environment;
    this.hasJoined = true;
    this.watchFolders(directory);
    const log = this.startLog(environment, directory);
    const clock = withMedian(environment.clock, () => log.medianMs);
    const { commandLog } = log;
    const { database } = this;
    const archive = database && new SimulatedArchive(database, scheduler, this.rng.fork());
    const views = new ViewHost({
      node: id,
      log: commandLog,
      cluster: commandLog,
      bookmarks: commandLog,
      clock,
      scheduler,
      ...(archive && { archive }),
      projections: [
        ...(swarm.hasProjection && this.runsProjection ? [OffsetSums] : []),
        ...(swarm.moreViews ?? []),
        ...this.ownViews,
        ...((world.streams ?? world.chain)?.operator.codeFor(this) ?? []),
        ...(swarm.hasDerivedViews ? derivedViewsOn(swarm, id) : []),
      ],
      network: { transport, rng },
      ...(swarm.snapshotEveryMs > 0 && { snapshots: this.snapshots(environment) }),
    });
    this.views = views;
    watchAssertions(views, (failure) =>
      scheduler.defer(() => {
        throw failure;
      }),
    );
    log.beats.views = views;
    if (!swarm.isUpgraded)
      commandLog.changes.subscribe((description) => world.foundingLevel.described(id, description));
    // A default read behind four writers in three regions takes over three seconds, so it gets the timeout of production.
    const readTimeoutMs = swarm.hasStreams && swarm.regions > 1 ? 5000 : 3000;
    this.gateway = new GatewayServices({
      ...log.ports,
      views: new RoutingViewQuery({
        transport,
        clock,
        scheduler,
        rng,
        changes: commandLog.changes,
        local: { node: id, views: views.reader },
      }),
      limits: { writeTimeoutMs: 4000, readTimeoutMs, batchBytesMax: swarm.batchBytesMax },
      time: { clock, scheduler },
      rng,
    });
    log.local.groupService.provide(this.gateway.coordinatorCalls!);
    world.transactions?.watch(this);
    if (swarm.scripters > 0) {
      this.redis = simulatedRedis(this.gateway);
      log.local.scriptService.provide(this.redis.scripts.leader);
    }
    const hello = { nodeId: id, clusterId: '', service: 'view', software: 'simulated', addresses: {} };
    await transport.listen({ host: address, port: PORTS.view }, hello, serveViewQuery(views));
    await log.start();
  }

  private startLog(environment: LogEnvironment, directory: DataDirectory): LogProcess {
    const { world, address } = this;
    const { swarm } = world;
    const log = new LogProcess(environment, {
      options: {
        dataDir: DATA,
        bind: address,
        logPort: PORTS.log,
        peerPort: PORTS.peer,
        join: world.machines
          .filter((machine) => machine !== this)
          .map((machine) => ({ host: machine.address, port: PORTS.log })),
        region: this.region,
        zone: '',
        topics: world.topics,
        memory: Number.MAX_SAFE_INTEGER,
        connectionsMax: 1000,
        requestTimeoutMs: 4000,
        segmentBytes: swarm.segmentBytes,
        journal: this.hasJournal,
        electionTimeoutMs: swarm.electionTimeoutMs,
        heartbeatMs: 100,
        readMode: swarm.readLease ? 'lease' : 'barrier',
        replaceAfter: swarm.replaceAfterMs,
        moveRate: 0,
      },
      directory,
      addresses: this.addresses,
      holds: ['log', 'views'],
      say: (message) => this.note(message),
      onFatal: (error) => this.endFatally(error),
      onRefused: (error) => this.handleRejection(error),
      onDamage: (group, state, error) => this.handleDamage(group, state, error),
      openLog: (place) => this.logs.open(place),
      scale: {
        log: { preallocateFirstBytes: 4096, preallocateBytes: 8192, indexIntervalBytes: 2048 },
        journal: swarm.journal,
        reserve: { reserveBytes: 32_768, keptBelowBytes: Number.POSITIVE_INFINITY },
        countDirectoriesEveryMs: COUNT_MS,
        splitPauseMs: -Infinity,
        // Automatic moves are off in runs that change members by hand.
        movesCopies: swarm.copies !== 'all',
        limits: {
          messageBytesMax: swarm.messageBytesMax,
          recentBytesMax: 16_384,
          checkpointBytes: swarm.checkpointBytes,
          pendingAppendsMax: 1000,
          sessions: { ...SESSION_LIMITS, sessionsMax: swarm.sessionsMax, idempotencyKeysMax: 50_000 },
        },
      },
    });
    this.log = log;
    log.node.onOpened((group) => this.logs.opened(group));
    const { local } = log;
    const askBarrier = local.barrier.bind(local);
    local.barrier = (group, options) => {
      const { commitMax } = world.record(group);
      const question = world.expiry.asked(group, world.queue.now);
      return askBarrier(group, options).then((answer) => {
        world.readIndex.check(group, commitMax, answer);
        if (answer.unloggedTime === undefined)
          world.expiry.barrier(group, question, { barrier: answer, atMs: world.queue.now });
        return answer;
      });
    };
    return log;
  }

  private endFatally(error: Error): void {
    const { world, life } = this;
    this.note(`ends: ${error.message}`);
    world.queue.defer(() => {
      if (this.life !== life) return;
      this.showLastState();
      this.kill();
      // The metadata's log is lost on this node, and is not replaced by a new copy.
      if (isTidelineError(error, 'storage-damaged')) this.unusable = error.message;
    });
  }

  /** Ends the process of a rejected node that was removed or rolled back. A node with a new disk keeps running, and must be ignored. */
  private handleRejection({ code, details, message }: TidelineError): void {
    must(
      code === 'directory-foreign' && details['level'] === undefined,
      33,
      () => `node ${this.id} is locked out: ${message}`,
    );
    if (details['removed'] === this.id) this.retire();
    else if (details['outdated'] === this.id) this.endOutdated();
  }

  private handleDamage(group: GroupId, state: string, error?: TidelineError): void {
    const { world } = this;
    this.damaged(error?.message ?? `damage ${state}`);
    // A log under repair does not count for a quorum.
    if (state === 'found' && this.group(group) === undefined) this.logs.shadow(group).durable = asOffset(0);
    // If every node has a copy, a lost copy is not replaced, so the node is unusable.
    if (state === 'lost' && world.swarm.copies === 'all') this.unusable = error!.message;
  }

  /** Stops a node that the cluster has removed, for good. */
  private retire(): void {
    this.unusable = 'it was removed';
    this.isRemoved = true;
    this.world.queue.defer(() => {
      if (this.isUp) this.kill();
    });
  }

  /** Reports to the checker each copy that the process looks up or deletes. */
  private watchFolders(directory: DataDirectory): void {
    const { topicFolders } = this.world;
    const hasCopy = directory.hasCopy.bind(directory);
    const removeCopy = directory.removeCopy.bind(directory);
    directory.hasCopy = (copy) => {
      // A disk that was rolled back has copies that were deleted since.
      if (!this.hasLostFirstDisk) topicFolders.opening(directory, copy);
      return hasCopy(copy);
    };
    directory.removeCopy = (copy) => {
      topicFolders.deleting(directory, copy);
      this.logs.remove(copy);
      removeCopy(copy);
    };
  }

  /** Returns the snapshot options of the view host, with the peers that it asks for snapshots and digests. */
  private snapshots({
    transport,
    clock,
    scheduler,
    rng,
  }: LogEnvironment): ConstructorParameters<typeof ViewHost>[0]['snapshots'] {
    const { world, id } = this;
    const { swarm } = world;
    const store = new SnapshotStore({
      fileSystem: this.disk,
      directory: `${DATA}/snapshots`,
      host: `node ${id}`,
      kept: SNAPSHOTS_KEPT,
      clock,
      scheduler,
      report: (message) => world.trace.note(`node ${id}: ${message}`),
    });
    this.snapshotFiles.watch(store);
    const peers = new PeerHosts({
      transport,
      clock,
      scheduler,
      rng,
      own: this.addresses.view,
      host: store.host,
    });
    return {
      store,
      peers,
      intervalMs: swarm.snapshotEveryMs,
      digestIntervalMs: swarm.snapshotEveryMs,
    };
  }

  /** Sends malformed bytes to the machine's gateway. */
  receiveMalformedBytes(rng: Rng): void {
    if (this.gateway !== null) sendMalformedBytes(this.gateway, this.gateway.time, rng);
  }

  /** Cuts the power. Writes that were not synced survive by chance. */
  crash(): void {
    this.down();
    if (!this.disk.isDown) this.disk.crash();
  }

  /** Ends the process while the machine keeps running. */
  kill(): void {
    this.down();
    if (!this.disk.isDown) this.disk.stop();
  }

  /** Ends the process after an uncaught disk error. */
  die(error: Error): void {
    if (!this.isUp) return;
    this.world.trace.note(`node ${this.id} ends: ${error.message}`);
    this.kill();
  }

  /** Takes the machine down if its disk has lost power in the middle of an operation. */
  followDisk(): void {
    if (this.isUp && this.disk.isDown) {
      this.showLastState();
      this.world.trace.note(`node ${this.id} loses power in the middle of a disk operation`);
      this.down();
    }
  }

  /** A process that ends within an event may have sent its last state to peers, so the checkers must see that state. */
  private showLastState(): void {
    for (const replica of this.replicas) this.world.observer.touched(replica);
  }

  /** The appends that all processes of this machine have made through the journal. */
  get journalAppends(): number {
    return this.earlierJournalAppends + (this.log?.disk.journal.counters.appends ?? 0);
  }

  private down(): void {
    this.earlierJournalAppends = this.journalAppends;
    this.life++;
    this.log = null;
    this.directory = null;
    this.views = null;
    this.gateway = null;
    this.redis = null;
    this.logs.clear();
    this.world.connections.crash(this.id);
  }
}

/** Whether the operating system says that a disk is bad or full. */
export const isDiskError = (error: unknown): boolean => {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'EIO' || code === 'ENOSPC';
};
