import {
  takeoverCheck,
  MetadataFollower,
  MetadataLeader,
  ViewMemory,
  logCopiesOf,
  outdatedProgram,
  removedNode,
  trimLogs,
  type LogNodes,
  type NodeRecord,
  type TopicEntry,
  type TopicSpec,
} from '#cluster';
import {
  Beats,
  NO_LEADER,
  RemoteLogNodeDirectory,
  RoutingCommandLog,
  serveLogNode,
  type LogCopies,
  type LogNode,
  type LogPorts,
  type PartitionLeader,
} from '#command-log';
import {
  META_GROUP,
  FIRST_PROGRAM,
  NO_NODE,
  NO_OFFSET,
  THIS_PROGRAM,
  TidelineError,
  isTidelineError,
  nodeOfCopy,
  waitAtMost,
  withMedian,
  type Clock,
  type GroupId,
  type NodeId,
  type Offset,
  type Rng,
  type Scheduler,
} from '#kernel';
import { ask, servedCalls, type Hello, type Listener, type Transport } from '#net';
import { formatAddress, type TidelineOptions } from '#platform';
import { ReplicaNode, SCRUB_PACE, TcpPeerNetwork, type DamageState, type Group, type ReplicaLimits } from '#replica';
import {
  lostLog,
  openPartitionLog,
  unsyncedFileSystem,
  type DataDirectory,
  type FileSystem,
  type JournalLimits,
  type Membership,
  type PartitionLogOptions,
} from '#storage';
import {
  logServiceV1,
  meetingServiceV1,
  type Beat,
  type BeatAnswer,
  type LogCopy,
  type ClusterDescriptionMessage,
} from '#wire';
import { recordIdleTime, refuseClockLeap, type LeapWitnesses } from './clock-leap.js';
import { ClockWatch } from './clock-watch.js';
import { KnownNodes } from './known-nodes.js';
import { damagedLogProblems } from './damaged-logs.js';
import { LocalLogNode } from './local-log-node.js';
import { LogDisk } from './log-disk.js';
import { OtherClusters } from './other-clusters.js';
import { RegionRecovery } from './region-recovery.js';

const SOFTWARE = 'tideline';

/** Interval at which the `join` addresses are contacted while group 0 has no leader. */
const GREET_EVERY_MS = 200;
/** The same interval while group 0 has a leader, and some node is away. */
const SEARCH_EVERY_MS = 10_000;
/** Interval at which the metadata is checked for new nodes and changed addresses. */
const DIAL_EVERY_MS = 1_000;
const GREET_TIMEOUT_MS = 2_000;
/** The longest wait for other nodes to take over this node's leaderships. */
const HAND_OVER_MS = 1_000;
/** After a change of leader, the next description waits a millisecond for every four groups, or for each while more are opened. */
const GROUPS_PER_PAUSE_MS = 4;
/** A shorter pause is skipped. */
const REFRESH_PAUSE_MS_MIN = 5;

/** The machine that a log node runs on; simulations have one of their own. */
export interface LogEnvironment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  readonly ids?: Rng;
  readonly fs: FileSystem;
  readonly transport: Transport;
  /** The limit on open files, if there is one. */
  readonly filesMax?: number;
}

export interface LogProcessOptions {
  readonly options: Pick<
    TidelineOptions,
    | 'dataDir'
    | 'bind'
    | 'logPort'
    | 'peerPort'
    | 'join'
    | 'region'
    | 'zone'
    | 'memory'
    | 'connectionsMax'
    | 'requestTimeoutMs'
    | 'segmentBytes'
    | 'journal'
    | 'electionTimeoutMs'
    | 'heartbeatMs'
    | 'readMode'
    | 'replaceAfter'
    | 'moveRate'
  > &
    Partial<Pick<TidelineOptions, 'durability' | 'clockLeapMax' | 'deploys'>> & {
      readonly topics: readonly TopicSpec[];
    };
  /** The data directory of a node that belongs to a cluster. */
  readonly directory: DataDirectory;
  /** The advertised addresses of this process's services, by name. */
  readonly addresses: Readonly<Record<string, string>>;
  readonly holds: Beat['holds'];
  readonly say: (message: string) => void;
  /** Default: `say`. */
  readonly sayError?: (message: string) => void;
  /** Called when the node's state cannot be trusted any more. The process must end. */
  readonly onFatal: (error: Error) => void;
  /** Called when the cluster rejects this node. The process must end. */
  readonly onRefused: (error: TidelineError) => void;
  readonly onSync?: (group: GroupId, elapsedMs: number) => void;
  /** Called when a log is found damaged, has been repaired, or cannot be opened. */
  readonly onDamage?: (group: GroupId, state: DamageState | 'lost', error?: TidelineError) => void;
  /** Replaces `openPartitionLog`, so that a test can observe the logs. */
  readonly openLog?: typeof openPartitionLog;
  /** Sizes that are smaller on small machines, and in simulations, so that more happens in less time. */
  readonly scale?: LogScale;
}

export interface LogScale {
  readonly log?: Partial<PartitionLogOptions>;
  readonly journal?: Partial<JournalLimits>;
  readonly limits?: Partial<ReplicaLimits>;
  readonly reserve?: { readonly reserveBytes: number; readonly keptBelowBytes: number };
  readonly countDirectoriesEveryMs?: number;
  /** False: copies stay where an operator puts them. */
  readonly movesCopies?: boolean;
  /** The least time between two splits of a topic. */
  readonly splitPauseMs?: number;
}

/**
 * A whole log node, apart from Nest: the data directory, the Raft groups, the connections to the peers, the log service, and the command
 * log that this process and others use.
 */
export class LogProcess implements LogCopies, LogNodes {
  readonly directory: DataDirectory;
  readonly disk: LogDisk;
  readonly clocks: ClockWatch;
  readonly otherClusters: OtherClusters;
  readonly node: ReplicaNode;
  readonly local: LocalLogNode;
  readonly commandLog: RoutingCommandLog;
  readonly beats: Beats;
  private readonly remotes: RemoteLogNodeDirectory;
  readonly network: TcpPeerNetwork;
  private readonly membership: Membership;
  private readonly known: KnownNodes;
  readonly recovery: RegionRecovery;
  /** See `LogCopies`. */
  metadataOffset = NO_OFFSET;
  private readonly hello: Omit<Hello, 'service'>;
  /** The leaders of all partitions, as of the last beat. */
  private leaders: ReadonlyMap<GroupId, PartitionLeader> = new Map();
  private cancelGreeting: () => void = () => undefined;
  private searchedAtMs = -Infinity;
  private cancelRefreshPause: (() => void) | null = null;
  /** Whether a leader has changed during the pause. */
  private hasNewLeaders = false;
  private firstTopics: 'unasked' | 'asked' | 'answered' = 'unasked';
  /** The last offset of the metadata's log when it was opened; null until then. */
  private metadataEndAtStart: Offset | null = null;
  private closed = false;
  private logListener: Listener | null = null;
  /** Rejections that have been logged. Each is logged once, though it recurs with every attempt to connect. */
  private readonly said = new Set<string>();

  constructor(
    readonly environment: LogEnvironment,
    private readonly parts: LogProcessOptions,
  ) {
    const { scheduler, rng, ids, fs, transport } = environment;
    const clock = withMedian(environment.clock, () => this.medianMs);
    const { options, addresses, openLog = openPartitionLog, scale = {} } = parts;
    this.directory = parts.directory;
    this.membership = parts.directory.membership!;
    const { nodeId, clusterId } = this.membership;
    const isSynced = options.durability !== 'os';
    this.disk = new LogDisk({
      fs,
      directory: options.dataDir,
      log: this,
      clock,
      scheduler,
      say: parts.say,
      sayError: parts.sayError ?? parts.say,
      onFatal: parts.onFatal,
      // Without syncs there are none to share.
      hasJournal: options.journal && isSynced,
      journalLimits: scale.journal,
      isSynced,
      ...scale.reserve,
    });
    const partitionsFs = isSynced ? this.disk.fileSystem : unsyncedFileSystem(this.disk.fileSystem);
    const hello = { nodeId, clusterId, software: SOFTWARE, addresses, directory: this.directory.directoryId };
    this.hello = hello;
    this.known = new KnownNodes({
      own: { id: nodeId, addresses, region: options.region, alive: true, program: THIS_PROGRAM },
      members: () => this.follower?.metadata.members ?? null,
      isConnected: (node) => this.network.isConnected(node),
    });
    this.network = new TcpPeerNetwork({
      transport,
      scheduler,
      rng,
      hello,
      peers: [],
      limits: { connectionsMax: options.connectionsMax },
      onHello: (remote) => this.handleHello(remote),
      rejection: (remote) => this.rejectionOf(remote),
      runs: this.directory.runs,
      countEveryMs: scale.countDirectoriesEveryMs,
      onRefused: (peer, error) => this.refusedBy(peer, error),
    });
    this.node = new ReplicaNode({
      nodeId,
      clock,
      scheduler,
      rng,
      network: this.network,
      openLog: (group, directory, name) =>
        openLog({
          // The metadata are always synced, because a node does not start without them.
          fs: group === META_GROUP ? this.disk.fileSystem : partitionsFs,
          directory,
          group,
          scheduler,
          options: { segmentBytes: options.segmentBytes, ...scale.log },
          // The metadata stay outside, so that a damaged journal costs at most replicas, and never the node.
          journal: group === META_GROUP ? undefined : this.disk.journal,
          witness: this.disk.ends.witnessOf({ group, name }),
        }),
      onFatal: (group, error) =>
        parts.onFatal(
          isTidelineError(error, 'storage-damaged')
            ? lostLog(group, this.directory.groupDirectory(group), error.message)
            : new Error(
                `the log of group ${group} in ${this.directory.path} cannot be written any more: ${error.message}`,
                { cause: error },
              ),
        ),
      ...(parts.onSync ? { onSync: parts.onSync } : {}),
      // Requests that wait for a leader resume at once, without waiting for the next periodic refresh.
      onLeaderChange: () => this.refreshLeaders(),
      onDamage: (group, state) => {
        parts.onDamage?.(group, state);
        const log = `the log of group ${group} in ${this.directory.groupDirectory(group)}`;
        parts.say(
          state === 'found'
            ? `${log} is damaged; it is being repaired from the other nodes`
            : `${log} has been repaired`,
        );
      },
      disk: this.disk,
      scrub: SCRUB_PACE,
      electionTimeoutMs: options.electionTimeoutMs,
      heartbeatMs: options.heartbeatMs,
      readLease: options.readMode === 'lease',
      limits: scale.limits,
    });
    this.clocks = new ClockWatch(this.node, clock, parts.say);
    this.local = new LocalLogNode({
      node: this.node,
      clock,
      scheduler,
      ids,
      holds: parts.holds,
      isSynced,
      membership: this.membership,
      nodes: () => this.known.describe(),
      leaderOf: (id) => this.leaders.get(id) ?? NO_LEADER,
    });
    this.remotes = new RemoteLogNodeDirectory({ transport, hello, ids, local: this.local });
    this.commandLog = new RoutingCommandLog({
      directory: this.remotes,
      clock,
      scheduler,
      rng,
      region: options.region,
      timeoutMs: options.requestTimeoutMs,
    });
    this.recovery = new RegionRecovery(this);
    this.local.recoveryService.provide(this.recovery);
    this.otherClusters = new OtherClusters(this, {
      ...environment,
      clock,
      join: options.join.map(formatAddress),
      address: addresses['log'],
      sayError: parts.sayError ?? parts.say,
    });
    const viewMemory = new ViewMemory(options.memory, parts.say);
    this.beats = new Beats({
      controller: this.commandLog.controller,
      scheduler,
      identity: {
        node: nodeId,
        directory: this.directory.directoryId,
        addresses,
        region: options.region,
        zone: options.zone,
        holds: parts.holds,
        program: THIS_PROGRAM,
        ...(environment.filesMax !== undefined && { filesMax: environment.filesMax }),
      },
      room: (viewBytes) => ({ disk: fs.roomSync(options.dataDir), memory: viewMemory.room(viewBytes) }),
      logs: this,
      clocks: this.clocks,
      onRefused: parts.onRefused,
    });
    this.beats.problemSources.add(() =>
      this.otherClusters.problems.map((detail) => ({ code: 'other-cluster', view: '', detail })),
    );
    this.beats.problemSources.add(() => this.local.transactions.problems);
    this.beats.problemSources.add(() => damagedLogProblems(this.node, this.local.leader));
    this.beats.onAnswer((answer) => this.handleBeatAnswer(answer));
  }

  /** Listens, opens the groups, and starts ticks and beats. */
  async start(): Promise<void> {
    const { options } = this.parts;
    this.logListener = await this.environment.transport.listen(
      { host: options.bind, port: options.logPort },
      { ...this.hello, service: 'log' },
      serveLogNode(
        this.local,
        this.environment.clock,
        servedCalls(meetingServiceV1, { meet: (caller) => this.otherClusters.meet(caller) }),
      ),
      {
        connectionsMax: options.connectionsMax,
      },
    );
    this.disk.start();
    if (options.clockLeapMax) await refuseClockLeap(this.leapWitnesses, options.clockLeapMax);
    this.openMetadata();
    await this.network.start({ host: options.bind, port: options.peerPort }, this.node);
    this.node.start();
    this.beats.start();
    // This runs even if the peers are known, in order to detect a `join` option that names another cluster.
    void this.greetAll();
    this.discoverPeers();
  }

  private get leapWitnesses(): LeapWitnesses {
    const { node, directory } = this;
    return {
      // oxlint-disable-next-line no-restricted-properties -- The machine's clock is what the start judges.
      clockMs: node.wallClocks.wallMs(),
      copies: directory.copies(),
      openLog: ({ group, name }) => node.options.openLog(group, directory.groupDirectory(group, name), name),
      medians: () => Promise.all(this.parts.options.join.map((address) => this.medianAt(formatAddress(address)))),
    };
  }

  private async medianAt(address: string): Promise<number | undefined> {
    return (await this.describeAt(address).catch(() => null))?.description?.medianMs;
  }

  /** Describes the cluster again. A description costs time for every group, so on a node with many, further changes share a later one. */
  private refreshLeaders(): void {
    this.hasNewLeaders = this.cancelRefreshPause !== null;
    if (this.hasNewLeaders || this.closed) return;
    void this.commandLog.refresh();
    const pauseMs = Math.floor(this.node.groupCount / (this.follower?.isOpening ? 1 : GROUPS_PER_PAUSE_MS));
    if (pauseMs < REFRESH_PAUSE_MS_MIN) return;
    this.cancelRefreshPause = this.environment.scheduler.after(pauseMs, () => {
      this.cancelRefreshPause = null;
      if (this.hasNewLeaders) this.refreshLeaders();
    });
  }

  /** Applies the answer of the leader of group 0 to a beat. */
  private handleBeatAnswer({ logs, moveRateBytes }: BeatAnswer): void {
    this.node.moveBytesPerSecond = moveRateBytes;
    this.clocks.check();
    recordIdleTime(this.node, this.parts.options.clockLeapMax ?? 0);
    this.leaders = new Map(logs.map(({ group, leader, term }) => [group, { node: leader, term }]));
    trimLogs(this.node, this.topics, new Map(logs.map(({ group, neededFrom }) => [group, neededFrom])));
  }

  /** The median of the cluster's clocks. A node that has just started may hear it from another node before it hears any clock. */
  get medianMs(): number | null {
    return this.node.wallClocks.clusterMs() ?? this.commandLog.medianMs;
  }

  /** The log as other modules of this process use it. */
  get ports(): LogPorts {
    return { ...this.commandLog.ports, beats: this.beats, localNode: this.local };
  }

  logCopies(): readonly LogCopy[] {
    return logCopiesOf(
      this.node,
      [...this.lostCopies].map(([group, name]) => ({ group, name })),
    );
  }

  /** null until the log of group 0 is open. */
  get follower(): MetadataFollower | null {
    return this.local.leader?.follower ?? null;
  }

  /** The readiness check `replicas`: the node is not about to end, and has what it takes over from a member at its address. */
  get replicasCheck(): ReturnType<typeof takeoverCheck> {
    if (this.record?.leaving === 'removed') return { ok: false, detail: 'the node is being removed, and then ends' };
    // A founder has no predecessor.
    if (this.membership.founders.has(this.directory.directoryId)) return { ok: true };
    const members = [...(this.follower?.metadata.members.nodes.values() ?? [])];
    return takeoverCheck(
      this.beats,
      members.filter(({ state }) => state !== 'gone'),
    );
  }

  /** Copies whose logs could not be opened, by partition. */
  get lostCopies(): ReadonlyMap<GroupId, NodeId> {
    return this.follower?.lostCopies ?? new Map();
  }

  /** The cluster's topics as far as this node knows them, in order of creation. */
  get topics(): readonly TopicEntry[] {
    return this.follower ? [...this.follower.metadata.topics.values()] : [];
  }

  /** Whether topics of `--topics` are still to come. A follower asks the leader once, which answers when it has created those that it will. */
  awaitsFirstTopics(): boolean {
    const missing = this.parts.options.topics.findLast(({ name }) => !this.follower?.metadata.knows(name));
    if (missing !== undefined && this.firstTopics === 'unasked') {
      this.firstTopics = 'asked';
      void Promise.allSettled([this.commandLog.topic(missing.name)]).then(() => (this.firstTopics = 'answered'));
    }
    return this.local.leader?.createsWanted === true || (missing !== undefined && this.firstTopics === 'asked');
  }

  /** This node's record in its copy of the metadata. */
  get record(): NodeRecord | undefined {
    return this.follower?.metadata.members.nodes.get(this.node.nodeId);
  }

  /** Whether the metadata names a voter of the group on this node. For group 0, every node of the home region counts as a voter. */
  isVoter(group: GroupId): boolean {
    const { places, members } = this.follower?.metadata ?? {};
    const home = members?.cluster.home ?? null;
    const place = places?.get(group);
    if (group === META_GROUP) return home === null || home === this.parts.options.region;
    return place?.voters.some((name) => nodeOfCopy(name) === this.node.nodeId) === true;
  }

  /** Opens group 0, which names all other groups. If it is damaged, the other groups are opened after its repair. */
  private openMetadata(): void {
    const { nodeId, firstVoters } = this.membership;
    const path = this.directory.groupDirectory(META_GROUP);
    if (this.directory.createdUpTo > 0 && !this.directory.hasCopy({ group: META_GROUP, name: nodeId })) {
      throw lostLog(META_GROUP, path, `${path} is missing, the log that says which topics there are`);
    }
    const stop = this.node.onOpened((group) => {
      if (group.id !== META_GROUP) return;
      stop();
      this.follow(group);
    });
    this.node.openGroup({
      group: META_GROUP,
      directory: path,
      bootstrapVoters: firstVoters,
    });
    this.metadataEndAtStart = this.node.group(META_GROUP)?.lastOffset ?? NO_OFFSET;
  }

  private follow(group: Group): void {
    const { clock } = this.node;
    const { scheduler } = this.environment;
    const { options, say, sayError = say, onDamage, onRefused, scale } = this.parts;
    const isFounder = this.membership.founders.has(this.directory.directoryId);
    const follower = new MetadataFollower({
      node: this.node,
      group,
      directory: this.directory,
      clock,
      scheduler,
      program: THIS_PROGRAM,
      onOpenFailed: ({ group: lost }, error) => {
        onDamage?.(lost, 'lost', error);
        sayError(`the log of group ${lost} cannot be opened: ${error.message}`);
      },
      onOutdated: onRefused,
    });
    // The refresh lets views open and close as soon as the metadata changes.
    follower.onChange(() => void this.commandLog.refresh());
    follower.onChange((metadata) => this.disk.ends.keepOnly((copy) => metadata.keeps(copy)));
    follower.onProgress(() => this.followMembers(follower));
    this.local.leader = new MetadataLeader(follower, {
      settings: isFounder
        ? { replaceAfterMs: options.replaceAfter, moveRateBytes: options.moveRate, home: null }
        : null,
      nodes: scale?.movesCopies === false ? null : this,
      splits: { nodes: this, pauseMs: scale?.splitPauseMs },
    });
    if (isFounder) this.local.leader.ensureTopics(options.topics);
  }

  /** Advances the metadata offset in beats only after lost nodes are disconnected, so that they cannot change the reported copies. */
  private followMembers({ metadata }: MetadataFollower): void {
    if (metadata.lostAt > this.metadataOffset) {
      this.network.disconnectRejectedPeers();
      this.recovery.follow(metadata);
    }
    this.metadataOffset = metadata.offset;
  }

  nodeAt(id: NodeId): LogNode {
    const description = this.known.describe().find((node) => node.id === id);
    const node = description && this.remotes.node(description);
    if (!node) throw new TidelineError('connection-lost', `node ${id} is not known`, { outcome: 'rejected' });
    return node;
  }

  /** Recorded addresses may be stale, so the nodes of the `join` option are asked, too, until group 0 has a leader. */
  private discoverPeers(): void {
    const isAlone = (this.node.group(META_GROUP)?.leader ?? NO_NODE) === NO_NODE;
    if (isAlone) void this.greetAll();
    else this.searchAwayNodes();
    this.network.setPeers(this.known.peers);
    void this.recovery.upkeep();
    const nextMs = isAlone ? GREET_EVERY_MS : DIAL_EVERY_MS;
    this.cancelGreeting = this.environment.scheduler.after(nextMs, () => this.discoverPeers());
  }

  /** A node that is away may run at a new address, and know only old addresses of the others. Then only their `join` option leads to it. */
  private searchAwayNodes(): void {
    const nowMs = this.environment.clock.monotonicMs();
    if (nowMs - this.searchedAtMs < SEARCH_EVERY_MS) return;
    const members = [...(this.follower?.metadata.members.nodes.values() ?? [])];
    if (!members.some(({ state }) => state === 'away')) return;
    this.searchedAtMs = nowMs;
    for (const address of this.parts.options.join) void this.greet(formatAddress(address));
  }

  /** Contacts the nodes of the `join` option. If all of them belong to another cluster, this node stops. */
  private async greetAll(): Promise<void> {
    const { join } = this.parts.options;
    const { clusterId } = this.membership;
    const answers = await Promise.all(join.map((address) => this.greet(formatAddress(address))));
    if (join.length === 0 || !answers.every((answer) => answer === 'foreign')) return;
    const message =
      `${this.directory.path} belongs to cluster ${clusterId}, and ${join.map(formatAddress).join(', ')} to another: ` +
      'name nodes of this one in --join, or join that one with another, empty --data-dir';
    this.parts.onRefused(new TidelineError('cluster-mismatch', message));
  }

  private async greet(address: string): Promise<'known' | 'foreign' | 'silent'> {
    try {
      const { remote, description } = await this.describeAt(address);
      if (description === null) return 'silent';
      // This node may be the only one that knows the peers' current addresses.
      this.known.recordReported(description.nodes);
      this.handleHello(remote);
      return 'known';
    } catch (thrown) {
      return isTidelineError(thrown, 'cluster-mismatch') ? 'foreign' : 'silent';
    }
  }

  /** The description is null if the node at the address is new, and has no id yet. */
  private async describeAt(address: string): Promise<{ remote: Hello; description: ClusterDescriptionMessage | null }> {
    const hello = { ...this.hello, service: 'log' };
    const connection = await this.environment.transport.connect(address, hello, null, { timeoutMs: GREET_TIMEOUT_MS });
    try {
      const { remote } = connection;
      if (remote.nodeId === NO_NODE) return { remote, description: null };
      return { remote, description: await ask(connection, logServiceV1.describe, undefined, GREET_TIMEOUT_MS) };
    } finally {
      connection.close();
    }
  }

  private handleHello(hello: Hello): void {
    if (this.closed || hello.nodeId === this.membership.nodeId) return;
    this.known.recordHello(hello);
    this.network.setPeers(this.known.peers);
  }

  /** Why a peer is rejected, or null. A node id belongs to one directory for good, so a peer with another directory is not that node. */
  private rejectionOf({ nodeId, directory = '', program = FIRST_PROGRAM }: Hello): TidelineError | null {
    const members = this.follower?.metadata.members;
    const record = members?.nodes.get(nodeId as NodeId);
    if (record?.state === 'gone') return removedNode(record);
    const isolated = this.recovery.rejectionOf(nodeId as NodeId);
    if (isolated !== null) return isolated;
    const outdated = members === undefined ? null : outdatedProgram(program, members, nodeId as NodeId);
    if (outdated !== null) return outdated;
    if (record === undefined || record.directory === '' || record.directory === directory) return null;
    const message = `node ${nodeId} has another data directory than the cluster knows: start it with its own`;
    this.sayOnce(message);
    return new TidelineError('directory-foreign', message, { details: { nodeId } });
  }

  private refusedBy(peer: NodeId, error: TidelineError): void {
    if (error.code === 'cluster-mismatch') this.sayOnce(`node ${peer} belongs to another cluster: ${error.message}`);
    if (error.code !== 'directory-foreign') return;
    const { removed, outdated } = error.details;
    if ([removed, outdated].includes(this.membership.nodeId)) this.parts.onRefused(error);
    else this.sayOnce(`node ${peer} does not talk to this node: ${error.message}`);
  }

  /** Why nodes without a join secret are rejected: a single node that has users admits none. A cluster of several nodes keeps working. */
  get rejectionOfStrangers(): TidelineError | null {
    // A connection stays open, so one that came in before the users were read could append a release later.
    if (this.parts.options.deploys === true && this.mayBeAloneWithUnreadUsers)
      return new TidelineError('not-ready', 'this node does not know yet whether its cluster has users');
    if (this.follower === null) return null;
    const { users, members } = this.follower.metadata;
    if (users.all.size === 0 || [...members.nodes.values()].filter(({ state }) => state !== 'gone').length > 1)
      return null;
    const way = 'copy one file to DATA-DIR/join-secret of each and start them again; openssl rand -hex 32 makes one';
    return new TidelineError('unauthorized', `this cluster has users, and its nodes have no join secret: ${way}`);
  }

  /** A node of several needs its peers to learn what is committed, or to repair its metadata, so it cannot wait for those first. */
  private get mayBeAloneWithUnreadUsers(): boolean {
    const { follower, metadataEndAtStart } = this;
    if (metadataEndAtStart === null) return true;
    if (follower === null || follower.metadata.offset >= metadataEndAtStart) return false;
    const { voters, outgoing, learners } = follower.parts.group.configuration;
    return voters.includes(this.node.nodeId) && voters.length + outgoing.length + learners.length === 1;
  }

  private sayOnce(message: string): void {
    if (this.said.has(message)) return;
    this.said.add(message);
    this.parts.say(message);
  }

  /** Transfers this node's leaderships before a stop, so that writes continue without waiting for an election timeout. */
  async handOver(): Promise<void> {
    void this.beats.announceStop();
    await waitAtMost(this.environment.scheduler, HAND_OVER_MS, new Promise<void>((done) => this.node.handOver(done)));
  }

  /** Stops the node, and waits for the writes in flight. Other nodes get `connectionsMs` to close their connections. */
  async close(connectionsMs = HAND_OVER_MS): Promise<void> {
    this.closed = true;
    this.cancelGreeting();
    this.cancelRefreshPause?.();
    this.otherClusters.close();
    this.beats.close();
    this.local.leader?.close();
    await this.commandLog.close();
    await this.remotes.close();
    const listenerClosed = this.logListener?.close();
    this.follower?.close();
    await waitAtMost(this.environment.scheduler, connectionsMs, Promise.all([listenerClosed, this.network.close()]));
    await new Promise<void>((resolve) => this.node.close(resolve));
    await this.disk.close();
    this.directory.close();
  }
}
