import {
  FIRST_PROGRAM,
  META_GROUP,
  TidelineError,
  assert,
  nodeOfCopy,
  randomBelow,
  withMedian,
  type Clock,
  type GroupId,
  type NodeId,
  type Rng,
  type Scheduler,
} from '#kernel';
import type { PartitionLog } from '#storage';
import { decodeCheckpoint } from './log-state/checkpoint-v1.js';
import { storageFull } from './group/group-errors.js';
import type { Announcements } from './group/announcements.js';
import { GroupTicks } from './group/group-ticks.js';
import { ProcessStalls } from './group/outages.js';
import { ReaderTurns } from './group/reader-turns.js';
import { LearnerWindow } from './group/learner-window.js';
import { MoveRates } from './group/move-rates.js';
import { FullDisks, type LogDisk } from './group/full-disks.js';
import type { DamageState } from './group/peer-repair.js';
import { LogRepair } from './group/log-repair.js';
import { LogScrub, type ScrubPace } from './group/log-scrub.js';
import { LogState } from './log-state/log-state.js';
import { WallClocks } from './log-state/log-time.js';
import type { PeerNetwork } from './peers/peer-network.js';
import { PeerFrameWriter, decodePeerFrame, type PeerMessage } from './peers/raft-messages-v1.js';
import { GroupMemory, REPLICA_LIMITS, type ReplicaLimits } from './group/replica-limits.js';
import { Group } from './group/group.js';

export const ELECTION_TIMEOUT_MS = 1000;
export const HEARTBEAT_MS = 100;
export const TICK_MS = 50;
/**
 * Followers learn of a commit with the next entries. If none follow, the leader announces it after this delay, and also sends spare
 * followers their entries (announcements.ts). A write waits up to twice as long when the follower that it needs has stalled.
 */
export const ANNOUNCE_AFTER_MS = 2;
/** Groups of one node. */
export const GROUPS_MAX = 4096;

export interface ReplicaNodeOptions {
  readonly nodeId: NodeId;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  readonly network: PeerNetwork;
  /** Opens or creates the log of a group in its folder; throws what the storage throws. */
  readonly openLog: (group: GroupId, directory: string, name: NodeId) => PartitionLog;
  /** Called when a log cannot be written any more. The process must end, since the group's state can no longer be trusted. */
  readonly onFatal: (group: GroupId, error: Error) => void;
  /** Without it no disk is ever full. */
  readonly disk?: LogDisk;
  /** Called with the duration of each durable write. */
  readonly onSync?: (group: GroupId, elapsedMs: number) => void;
  /** Called when a group of this node has a new leader, or its leader a new term. */
  readonly onLeaderChange?: () => void;
  /** Called when the repair of a damaged log begins, and when it ends. */
  readonly onDamage?: (group: GroupId, state: DamageState) => void;
  readonly tickMs?: number;
  readonly electionTimeoutMs?: number;
  readonly heartbeatMs?: number;
  /**
   * Whether linearizable reads are answered under a lease, without a quorum round; off by default. It assumes bounded clock drift (see
   * `read-lease.ts` of the Raft core). Followers need the option, too, in order to grant a lease.
   */
  readonly readLease?: boolean;
  readonly limits?: Partial<ReplicaLimits>;
  /** The pace at which logs are scrubbed for damage. Without it they are not scrubbed. */
  readonly scrub?: ScrubPace;
}

export interface OpenGroup {
  readonly group: GroupId;
  /** The name of this node's copy; by default that of a first copy, which is the node id. */
  readonly name?: NodeId;
  readonly directory: string;
  /** The voters of a group that has no configuration in its log yet. Every node must name the same ones. */
  readonly bootstrapVoters: readonly NodeId[];
  /** Called after a log that cannot be repaired has been closed. Without this callback, such a log is fatal. */
  readonly onLost?: (error: TidelineError) => void;
}

/** Counts the frames and messages of all groups, for the metrics. */
export interface NodeCounters {
  framesSent: number;
  framesReceived: number;
  bytesSent: number;
  bytesReceived: number;
  messagesSent: number;
  messagesReceived: number;
  /** Messages for groups that this node does not have (yet), or for copies that it no longer has. */
  messagesUnknown: number;
  messagesCorrupt: number;
  framesMalformed: number;
}

type CopyStart = Required<Pick<OpenGroup, 'name' | 'bootstrapVoters'>> & Pick<OpenGroup, 'onLost'>;

interface DamagedCopy {
  readonly name: NodeId;
  readonly log: PartitionLog;
  readonly repair: LogRepair;
}

interface Peer {
  readonly id: NodeId;
  readonly writer: PeerFrameWriter;
  /** True while the peer is on the list of peers with messages to send. */
  waiting: boolean;
  /** The heartbeat whose response measures the round trip time; one at a time. */
  probeGroup: GroupId | null;
  probeRound: number;
  probeSentAt: number;
  rttMs: number | null;
  /** When the network last took a frame for the peer, by the monotonic clock of the last tick. */
  postedAtMs: number;
}

/** A voter of the metadata sends its clock at least this often to every other log node. */
const CLOCK_EVERY_MS = 1000;
const NO_VOTERS: readonly NodeId[] = [];
/** An unanswered probe is abandoned after this time. */
const PROBE_TIMEOUT_MS = 5000;

/**
 * The Raft groups of one node. Work is done in turns: whatever happens in a turn of the event loop (frames, appends, ticks, finished
 * writes) marks its group; at the end of the turn every marked group carries out what its core has decided, and each peer gets all
 * messages of all groups in one frame. Frames are sent before this node writes and answers, because replication takes longest.
 */
export class ReplicaNode {
  readonly nodeId: NodeId;
  readonly counters: NodeCounters = {
    framesSent: 0,
    framesReceived: 0,
    bytesSent: 0,
    bytesReceived: 0,
    messagesSent: 0,
    messagesReceived: 0,
    messagesUnknown: 0,
    messagesCorrupt: 0,
    framesMalformed: 0,
  };

  private readonly groups = new Map<GroupId, Group>();
  private readonly repairs = new Map<GroupId, DamagedCopy>();
  private readonly openedListeners = new Set<(group: Group) => void>();
  private readonly peers = new Map<NodeId, Peer>();
  /** The machine's clock, with the median of the cluster's. */
  readonly clock: Clock;
  readonly rng: Rng;
  readonly limits: ReplicaLimits;
  /** The level of the cluster, as far as this node has applied the metadata. */
  level = FIRST_PROGRAM.level;
  readonly memory: GroupMemory;
  readonly wallClocks: WallClocks;
  readonly stalls: ProcessStalls;
  readonly fullDisks: FullDisks;
  /** Rate limits for filling learners, per receiving node. */
  readonly moveRates: MoveRates;
  readonly learnerWindow: LearnerWindow;
  readonly readerTurns: ReaderTurns;
  readonly electionTimeoutMs: number;
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Linearizable reads by lease: the election timeout in ms, which followers promise. null: each waits for a heartbeat round. */
  readonly leaseMs: number | null;
  private readonly groupTicks: GroupTicks;
  private awake: Group[] = [];
  private sending: Peer[] = [];
  private announcing: Announcements[] = [];
  private cancelAnnouncing: (() => void) | null = null;
  private flushScheduled = false;
  /** True while `endTurn` runs. */
  private ending = false;
  private cancelTick: (() => void) | null = null;
  /** Null if logs are not scrubbed. */
  readonly scrub: LogScrub | null;
  private closed = false;
  private tickedAtMs = 0;
  private readonly flush = (): void => this.endTurn();

  constructor(readonly options: ReplicaNodeOptions) {
    const { nodeId, clock, scheduler, rng, disk = null, electionTimeoutMs = ELECTION_TIMEOUT_MS, scrub } = options;
    const ticks = (ms: number): number => Math.max(1, Math.round(ms / (options.tickMs ?? TICK_MS)));
    this.nodeId = nodeId;
    this.clock = withMedian(clock, () => this.wallClocks.clusterMs());
    this.rng = rng;
    this.limits = { ...REPLICA_LIMITS, ...options.limits };
    this.memory = new GroupMemory(this.limits, this.groups);
    this.wallClocks = new WallClocks(nodeId, clock, () => this.group(META_GROUP)?.configuration.voters ?? NO_VOTERS);
    this.stalls = new ProcessStalls(clock);
    this.fullDisks = new FullDisks(nodeId, disk, this.limits);
    this.moveRates = new MoveRates(clock);
    this.learnerWindow = new LearnerWindow(this.groups, this.limits);
    this.readerTurns = new ReaderTurns(this.limits.readerReadsMax);
    this.electionTimeoutMs = electionTimeoutMs;
    this.electionTicks = ticks(electionTimeoutMs);
    this.heartbeatTicks = ticks(options.heartbeatMs ?? HEARTBEAT_MS);
    this.groupTicks = new GroupTicks(this.groups, this.electionTicks, this.heartbeatTicks);
    this.leaseMs = options.readLease === true ? electionTimeoutMs : null;
    this.scrub = scrub ? new LogScrub(this.groups, scheduler, scrub) : null;
  }

  /** The rate at which learners on each other node are filled; 0 means unlimited. */
  set moveBytesPerSecond(bytes: number) {
    this.moveRates.bytesPerSecond = bytes;
  }

  /** Starts the tick timer and the scrub. Without this call, the owner must call `tick` itself. */
  start(): void {
    assert(this.cancelTick === null, 'a node is started once');
    const tickMs = this.options.tickMs ?? TICK_MS;
    const again = (): void => {
      this.cancelTick = this.options.scheduler.after(tickMs, again);
      this.tick();
    };
    // Nodes started together should not tick, and so campaign, together.
    this.cancelTick = this.options.scheduler.after(1 + randomBelow(this.options.rng, tickMs), again);
    this.scrub?.start();
  }

  /**
   * Opens a group. Returns null if its log is damaged: the group is then opened, and passed to `onOpened`, once its peers have repaired it.
   * @throws TidelineError of the storage; `storage-damaged` also when there is no peer to repair from; `bad-option` beyond GROUPS_MAX
   */
  openGroup({ group, name = this.nodeId, directory, ...start }: OpenGroup): Group | null {
    assert(!this.closed, 'a closed node opens no group');
    assert(nodeOfCopy(name) === this.nodeId, 'a node opens its own copies');
    assert(!this.groups.has(group) && !this.repairs.has(group), 'a group is opened once');
    if (this.groups.size + this.repairs.size >= GROUPS_MAX) {
      throw new TidelineError('bad-option', `a node has at most ${GROUPS_MAX} partitions`);
    }
    const log = this.options.openLog(group, directory, name);
    return this.openOrRepair(log, { ...start, name });
  }

  private openOrRepair(log: PartitionLog, start: CopyStart): Group | null {
    try {
      if (log.damaged.length === 0) return this.opened(log, start);
    } catch (error) {
      // Opening the group scans the headers of older segments, which may reveal damage that recovery has not seen.
      if (log.damaged.length === 0) throw error;
    }
    this.repair(log, start);
    return null;
  }

  private opened(log: PartitionLog, start: CopyStart): Group {
    const group = new Group(this, log, start);
    this.groups.set(log.group, group);
    this.groupTicks.wake(group);
    this.campaignAlone(group);
    for (const listener of this.openedListeners) listener(group);
    return group;
  }

  /**
   * A sole voter need not wait for an election timeout. But while that lasts, it waits for another node's clock, because it stamps its log
   * as soon as it leads, and a stamp that is ahead stays for good.
   */
  private campaignAlone(group: Group): void {
    const { voters, outgoing } = group.configuration;
    const isSoleVoter = voters.length === 1 && outgoing.length === 0 && voters[0] === group.name;
    if (isSoleVoter && !group.isLeader && !this.wallClocks.isUnconfirmed) group.campaign();
  }

  /** Calls the listener with each group that is opened from now on, at once or after its repair. Returns a function that unsubscribes. */
  onOpened(listener: (group: Group) => void): () => void {
    this.openedListeners.add(listener);
    return () => this.openedListeners.delete(listener);
  }

  private repair(log: PartitionLog, start: CopyStart): void {
    const { name } = start;
    const peers = membersOf(log, start.bootstrapVoters).filter((id) => id !== name);
    if (peers.length === 0) {
      const [{ fromOffset }] = log.damaged;
      throw new TidelineError(
        'storage-damaged',
        `the log of group ${log.group} is damaged from offset ${fromOffset} on and there is no peer to repair it from: ` +
          'run `tideline verify DATA_DIR`, which says what is damaged and names the ways back',
        { details: { group: log.group, fromOffset } },
      );
    }
    const lose = (error: Error): void => {
      const { onLost } = start;
      if (onLost === undefined || !(error instanceof TidelineError)) this.options.onFatal(log.group, error);
      else {
        this.repairs.delete(log.group);
        log.close(() => onLost(error));
      }
    };
    const repair = new LogRepair(log, {
      name,
      peers,
      askEveryTicks: this.electionTicks,
      adopt: null,
      sessions: this.limits.sessions,
      send: (request) => this.send(log.group, request),
      done: () => {
        this.repairs.delete(log.group);
        this.options.onDamage?.(log.group, 'repaired');
        try {
          this.openOrRepair(log, start);
        } catch (error) {
          // More than the records was damaged.
          if (!(error instanceof TidelineError)) throw error;
          lose(error);
        }
      },
      failed: lose,
    });
    this.repairs.set(log.group, { name, log, repair });
    this.options.onDamage?.(log.group, 'found');
  }

  /** Copies whose logs are being repaired. */
  get damagedCopies(): { readonly group: GroupId; readonly name: NodeId }[] {
    return [...this.repairs].map(([group, { name }]) => ({ group, name }));
  }

  /** Closes a group and keeps its files. Its waiting callers fail with `shutting-down`. */
  closeGroup(group: GroupId, done: () => void): void {
    const open = this.groups.get(group);
    const damaged = this.repairs.get(group);
    this.groups.delete(group);
    this.repairs.delete(group);
    damaged?.repair.stop();
    if (open !== undefined) open.close(done);
    else if (damaged !== undefined) damaged.log.close(done);
    else done();
  }

  group(id: GroupId): Group | undefined {
    return this.groups.get(id);
  }

  get groupCount(): number {
    return this.groups.size;
  }

  groupIds(): GroupId[] {
    return [...this.groups.keys()];
  }

  tick(): void {
    this.stalls.tick();
    this.groupTicks.tick();
    for (const { repair } of this.repairs.values()) repair.tick();
    this.tickedAtMs = this.clock.monotonicMs();
    this.sendClock();
  }

  /** Raft's followers do not talk to each other, and would otherwise know too few clocks for a median. */
  private sendClock(): void {
    const metadata = this.group(META_GROUP);
    if (metadata === undefined || !metadata.configuration.voters.includes(metadata.name)) return;
    const { voters, learners } = metadata.configuration;
    for (const copy of [...voters, ...learners]) {
      if (copy === metadata.name) continue;
      const peer = this.peer(nodeOfCopy(copy));
      if (peer.waiting || this.tickedAtMs - peer.postedAtMs < CLOCK_EVERY_MS) continue;
      peer.writer.addClock();
      this.post(peer);
    }
  }

  /** Handles a peer's frame. Its bytes stay referenced for as long as the entries in them are needed. */
  receive(from: NodeId, payload: Buffer): void {
    if (this.closed || from === this.nodeId) return;
    const { counters } = this;
    counters.framesReceived++;
    counters.bytesReceived += payload.length;
    const rest = decodePeerFrame(payload, { from, to: this.nodeId }, (id, message) => {
      const group = this.groups.get(id);
      if (group === undefined) {
        const damaged = this.repairs.get(id);
        if (damaged?.name !== message.to) counters.messagesUnknown++;
        else if (message.type === 'repair-response') damaged.repair.receive(message);
        else damaged.repair.heardFrom(message.from);
        return;
      }
      if (group.name !== message.to) {
        counters.messagesUnknown++;
        return;
      }
      counters.messagesReceived++;
      if (message.type === 'heartbeat-response') this.measure(from, id, message.round);
      this.groupTicks.isRoutine = message.type === 'heartbeat-response';
      group.receive(message);
      this.groupTicks.isRoutine = false;
    });
    if (rest.wallMs !== null) {
      const { isUnconfirmed } = this.wallClocks;
      this.wallClocks.recordPeer(from, rest.wallMs);
      this.fullDisks.recordPeer(from, rest.disk);
      if (isUnconfirmed) for (const group of this.groups.values()) this.campaignAlone(group);
    }
    counters.messagesCorrupt += rest.corrupt;
    counters.framesMalformed += rest.malformed;
  }

  /** Handles the end of the connection to a peer, which lets the followers of that peer campaign sooner. */
  peerLost(peer: NodeId): void {
    if (this.closed) return;
    for (const group of this.groups.values()) group.peerLost(peer);
  }

  /** Last measured round trip to a peer, from a frame's sending to the answer's arrival; null when none was measured. */
  peerRttMs(peer: NodeId): number | null {
    return this.peers.get(peer)?.rttMs ?? null;
  }

  /** Why no records are written here; null while there is room. */
  get diskProblem(): TidelineError | null {
    const { fullDisks } = this;
    return fullDisks.ownState === 'open' ? null : storageFull([this.nodeId], fullDisks.advice);
  }

  /** Transfers all of this node's leaderships at once, before a stop. Calls back when every transfer has succeeded or failed. */
  handOver(done: () => void): void {
    let left = this.groups.size;
    if (left === 0) done();
    for (const group of this.groups.values()) group.handOver(() => --left === 0 && done());
  }

  get peerIds(): NodeId[] {
    return [...this.peers.keys()];
  }

  close(done: () => void): void {
    assert(!this.closed, 'a node is closed once');
    this.closed = true;
    this.cancelTick?.();
    this.scrub?.stop();
    this.cancelAnnouncing?.();
    const ids = [...this.groups.keys(), ...this.repairs.keys()];
    let open = ids.length;
    if (open === 0) done();
    for (const id of ids) this.closeGroup(id, () => --open === 0 && done());
  }

  /* ---- the turn ---- */

  /** Schedules the group's work for the end of this turn of the event loop. */
  wake(group: Group): void {
    if (!group.awake) {
      group.awake = true;
      this.awake.push(group);
    }
    this.groupTicks.wake(group);
    this.scheduleFlush();
  }

  /** All groups share one timer, so that their announcements share frames. */
  announceSoon(announcements: Announcements): void {
    this.announcing.push(announcements);
    this.cancelAnnouncing ??= this.options.scheduler.after(ANNOUNCE_AFTER_MS, this.announce);
  }

  private readonly announce = (): void => {
    this.cancelAnnouncing = null;
    const { announcing } = this;
    this.announcing = [];
    for (const announcements of announcing) announcements.announce();
  };

  private scheduleFlush(): void {
    if (this.flushScheduled) return;
    this.flushScheduled = true;
    this.options.scheduler.defer(this.flush);
  }

  send(group: GroupId, message: PeerMessage): void {
    if (this.closed) return;
    const hasEntries = message.type === 'append-request' && message.entries.length > 0;
    if (hasEntries && group !== META_GROUP && this.fullDisks.stateOf(message.to) === 'closed') return;
    const peer = this.peer(nodeOfCopy(message.to));
    peer.writer.add(group, message);
    this.counters.messagesSent++;
    if (message.type === 'heartbeat') this.probe(peer, group, message.round);
    if (!peer.waiting) {
      peer.waiting = true;
      this.sending.push(peer);
    }
    // `endTurn` itself posts the messages that are sent while it runs.
    if (!this.ending) this.scheduleFlush();
  }

  private peer(id: NodeId): Peer {
    let peer = this.peers.get(id);
    if (peer === undefined) {
      peer = {
        id,
        writer: new PeerFrameWriter(this.wallClocks, this.fullDisks),
        waiting: false,
        probeGroup: null,
        probeRound: 0,
        probeSentAt: 0,
        rttMs: null,
        postedAtMs: -Infinity,
      };
      this.peers.set(id, peer);
    }
    return peer;
  }

  private probe(peer: Peer, group: GroupId, round: number): void {
    const now = this.options.clock.monotonicMs();
    if (peer.probeGroup !== null && now - peer.probeSentAt < PROBE_TIMEOUT_MS) return;
    peer.probeGroup = group;
    peer.probeRound = round;
    peer.probeSentAt = now;
  }

  private measure(from: NodeId, group: GroupId, round: number): void {
    const peer = this.peers.get(from);
    if (peer === undefined || peer.probeGroup !== group || peer.probeRound !== round) return;
    peer.probeGroup = null;
    peer.rttMs = this.options.clock.monotonicMs() - peer.probeSentAt;
  }

  private endTurn(): void {
    this.flushScheduled = false;
    this.ending = true;
    const { awake } = this;
    this.awake = [];
    try {
      for (const group of awake) {
        group.awake = false;
        group.decide();
      }
      this.postAll();
      for (const group of awake) group.startPersisting();
      for (const group of awake) group.finishTurn();
      this.postAll();
    } finally {
      this.ending = false;
    }
  }

  private postAll(): void {
    const { sending } = this;
    if (sending.length === 0) return;
    this.sending = [];
    for (const peer of sending) {
      peer.waiting = false;
      this.post(peer);
    }
  }

  private post(peer: Peer): void {
    const { counters } = this;
    for (const frame of peer.writer.take()) {
      let bytes = 0;
      for (const piece of frame) bytes += piece.length;
      if (this.options.network.post(peer.id, frame.length === 1 ? frame[0] : frame)) {
        peer.postedAtMs = this.tickedAtMs;
        counters.framesSent++;
        counters.bytesSent += bytes;
      }
    }
  }
}

/** All copies that the group may have: its first voters, and the members in its checkpoints. */
const membersOf = (log: PartitionLog, bootstrapVoters: readonly NodeId[]): NodeId[] => {
  const members = new Set(bootstrapVoters);
  for (const { bytes } of log.checkpoints) {
    try {
      const { voters, outgoing, learners } = LogState.decode(decodeCheckpoint(bytes).state).configuration.configuration;
      for (const id of [...voters, ...outgoing, ...learners]) members.add(id);
    } catch (error) {
      if (!(error instanceof TidelineError)) throw error;
    }
  }
  return [...members];
};
