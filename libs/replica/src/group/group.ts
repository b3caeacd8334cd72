import {
  META_GROUP,
  NO_NODE,
  TidelineError,
  asLogTime,
  asOffset,
  assert,
  nodeOfCopy,
  logTimeNow,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
  type Term,
  detached,
} from '#kernel';
import {
  RaftCore,
  encodeConfiguration,
  type Configuration,
  type ConfigurationTarget,
  type Entry,
  type ProposeResult,
  type Ready,
  type Role,
  type SnapshotInfo,
} from '#raft';
import type { PartitionLog } from '#storage';
import { ControlKind, batchLogTime, batchRecordCount, encodeControlBatch, stampBatch, type FetchResult } from '#wire';
import { decodeCheckpoint } from '../log-state/checkpoint-v1.js';
import { recoverState, stateOfSnapshot } from '../log-state/log-base.js';
import { LogState } from '../log-state/log-state.js';
import { LogClock } from '../log-state/log-time.js';
import type { UncommittedBatches } from '../log-state/uncommitted-batches.js';
import type { PeerMessage } from '../peers/raft-messages-v1.js';
import type { ReplicaNode } from '../replica-node.js';
import { Announcements } from './announcements.js';
import type { AppendCallback } from './append-waiters.js';
import { Appends, type AppendOptions } from './appends.js';
import { Checkpoints } from './checkpoints.js';
import { GroupCounters } from './group-counters.js';
import { GroupListeners } from './group-listeners.js';
import { statusOf, type GroupStatus } from './group-status.js';
import { HeldMessages } from './held-messages.js';
import { Members, type MembersCallback, type MembersChange } from './members.js';
import { PeerRepair } from './peer-repair.js';
import { Outages } from './outages.js';
import { PersistQueue } from './persist-queue.js';
import type { BarrierCallback } from './read-barriers.js';
import { Reads } from './reads.js';
import { WorkingTime } from './working-time.js';
import { logFailed } from './group-errors.js';

/** The commit offset is saved this often while nothing is written, in election timeouts. */
const COMMIT_SAVE_TIMEOUTS = 1;
/**
 * Offsets that the first entry of a revived group skips (see `revive` in libs/raft). The lost voters can write that many records before
 * their offsets collide with new ones: nearly three hours at 100,000 records a second and partition. There is one exception. If the revived
 * replica was a voter, as during a move of the home, it may keep writes that were never acknowledged. An old home that still runs may give
 * their offsets to other records.
 */
export const REVIVAL_OFFSETS = 1_000_000_000;
/** Terms that a revived group skips after the last term that its copies know. */
export const REVIVAL_TERMS = 1000;
/** The most readies in one turn. The core normally comes to rest after one or two. */
const READIES_MAX = 16;
const NO_BYTES = Buffer.alloc(0);

/**
 * One Raft group on one node: the core, its log, and the callers that wait for them.
 *
 *     appends.ts   append ──► check, session ──► core.propose ──► stamp ─┐
 *                  messages, ticks ────────────► core.step ──────────────┤ any number of times in a turn
 *     reads.ts     barrier ────────────────────► gather ─────────────────┘
 *                                                    │ end of the turn
 *                                                core.ready()
 *                         ┌──────────────────────────┼───────────────────────────┐
 *                1. messages to peers      2. persist-queue.ts         3. commit, reads, roles
 *                                                    │                           └─► appends, reads, members.ts, listeners
 *                                                    └─ durable ─► core.step(persisted), messagesAfterPersist
 *
 * The order matters: replication takes longest, and the callbacks of step 3 may be slow. After that, `checkpoints.ts` saves the state of
 * the committed log, and `peer-repair.ts` repairs damage.
 *
 * All callbacks run on the event loop; those of `append` and `barrier` may run before the call returns.
 */
export class Group extends GroupListeners {
  readonly id: GroupId;
  /** The name of this copy (copy-name.ts of the kernel). Raft works with names of copies, the group's callers with node ids. */
  readonly name: NodeId;
  readonly counters = new GroupCounters();
  /** True while the group is on the node's list for the end of this turn. */
  awake = false;

  /** Why the group has stopped; null while it works. */
  failure: TidelineError | null = null;
  ticks = 0;
  readonly core: RaftCore;
  /** The state after all batches that are committed and durable here. */
  state: LogState;
  readonly uncommitted: UncommittedBatches;
  readonly logClock: LogClock;
  readonly queue: PersistQueue;
  readonly checkpoints: Checkpoints;
  private readonly repair = new PeerRepair(this);
  readonly announcements = new Announcements(this);
  readonly appends = new Appends(this);
  readonly reads = new Reads(this);
  private readonly members = new Members(this);
  private readonly outages = new Outages(this);
  readonly workingTime = new WorkingTime(this);

  private commit: Offset;
  /** Log time of the batch at the commit offset, or an earlier one's. */
  commitTime = asLogTime(0);
  /** Role, term and leader as last reported by the core. */
  private role: Role = 'follower';
  private roleTerm: Term;
  private leaderId: NodeId = NO_NODE;
  private readonly held = new HeldMessages(this);

  constructor(
    readonly host: ReplicaNode,
    readonly log: PartitionLog,
    { name, bootstrapVoters }: { readonly name: NodeId; readonly bootstrapVoters: readonly NodeId[] },
  ) {
    super();
    this.id = log.group;
    this.name = name;
    this.logClock = new LogClock(host.clock, host.wallClocks);
    const { limits } = host;
    const { state, uncommitted, base, commit } = recoverState(log, { bootstrapVoters, sessions: limits.sessions });
    this.state = state;
    this.uncommitted = uncommitted;
    const configurations = [state.configuration, ...uncommitted.configurations];
    const { configuration, offset: configurationOffset } = configurations.at(-1)!;
    this.roleTerm = log.state.term;
    this.commit = commit;
    this.announced = commit;
    this.queue = new PersistQueue(log, this);
    this.checkpoints = new Checkpoints(this, base);
    this.core = new RaftCore({
      id: name,
      electionTicks: host.electionTicks,
      heartbeatTicks: host.heartbeatTicks,
      messageBytesMax: limits.messageBytesMax,
      inflightBytesMax: limits.inflightBytesMax,
      ...(this.id !== META_GROUP && { learnerWindow: host.learnerWindow }),
      get uncommittedBytesMax() {
        return host.memory.uncommittedBytesMax;
      },
      get cacheBytesMax() {
        return host.memory.recentBytesMax;
      },
      announcesOnRequest: true,
      ...(host.leaseMs !== null && { readLease: { promiseMs: host.leaseMs, startMs: host.clock.monotonicMs() } }),
      rng: host.rng,
      hardState: { term: log.state.term, vote: log.state.vote },
      log: {
        baseOffset: log.baseOffset,
        baseTerm: log.baseTerm,
        termStarts: log.termStarts,
        lastOffset: log.lastOffset,
        commit: this.commit,
        configuration,
        configurationOffset,
        previousConfiguration: configurations.at(-2),
      },
    });
    this.checkpoints.rememberFirstVoters();
  }

  /* ---- state ---- */

  get isLeader(): boolean {
    return this.core.role === 'leader';
  }

  /** Whether this copy leads and has committed an entry of its own term, so that its commit offset is up to date. */
  get isEstablishedLeader(): boolean {
    return this.isLeader && this.core.committedInTerm;
  }

  /** The node that leads. */
  get leader(): NodeId {
    return nodeOfCopy(this.core.leader);
  }

  get term(): Term {
    return this.core.term;
  }

  /** The term of the last entry in the log. */
  get lastTerm(): Term {
    return this.core.termAt(this.core.lastOffset);
  }

  /** End of the log, durable or not. */
  get lastOffset(): Offset {
    return this.core.lastOffset;
  }

  get commitOffset(): Offset {
    return this.commit;
  }

  /** Last offset that is committed and durable on this node: readers see nothing beyond it. */
  get readableOffset(): Offset {
    const { durableCommit } = this;
    return this.savesCommits && this.queue.savedCommit < durableCommit ? this.queue.savedCommit : durableCommit;
  }

  /** A lower bound of the commit offset that is durable here. */
  get durableCommit(): Offset {
    const durable = this.core.durableOffset;
    return this.commit < durable ? this.commit : durable;
  }

  /**
   * Whether records become readable only once their commit offset is on disk. Nodes create and delete copies as the metadata says, so a
   * node that forgot a commit in a power failure would recreate a copy that it had deleted.
   */
  get savesCommits(): boolean {
    return this.id === META_GROUP;
  }

  get logStartOffset(): Offset {
    return asOffset(this.log.baseOffset + 1);
  }

  /** The members, which are copies. */
  get configuration(): Configuration {
    return this.core.configuration;
  }

  /** The newest configuration that no change of leader can undo. */
  get committedConfiguration(): Configuration {
    return this.core.committedConfiguration;
  }

  status(): GroupStatus {
    return statusOf(this);
  }

  /** Log time now, also where no leader is known: the median of the voters' clocks, or a later time that the log has reached. */
  get currentLogTime(): LogTime {
    const median = this.host.wallClocks.medianMs(this.configuration.voters);
    return asLogTime(Math.max(median, this.logClock.since(this.uncommitted.logTime)));
  }

  /* ---- requests; the part that handles each one documents it ---- */

  append(batch: Buffer, options: AppendOptions, done: AppendCallback): void {
    this.appends.append(batch, options, done);
  }

  openSession(done: AppendCallback): void {
    this.appends.openSession(done);
  }

  storageFull(): TidelineError | null {
    return this.appends.storageFull();
  }

  barrier(done: BarrierCallback): void {
    this.reads.barrier(done);
  }

  read(
    request: { readonly from: Offset; readonly maxBytes: number },
    done: (error: TidelineError | null, result: FetchResult | null) => void,
  ): void {
    this.reads.read(request, done);
  }

  offsetAtTime(time: LogTime, done: (error: TidelineError | null, offset: Offset) => void): void {
    this.reads.offsetAtTime(time, done);
  }

  transferLeadership(to: NodeId, done: MembersCallback): void {
    this.members.transferLeadership(to, done);
  }

  proposeConfiguration(target: ConfigurationTarget, done: MembersCallback): void {
    this.members.proposeConfiguration(target, done);
  }

  changeMembers(change: MembersChange, done: MembersCallback): void {
    this.members.changeMembers(change, done);
  }

  handOver(done: () => void): void {
    this.members.handOver(done);
  }

  retainedFrom(limits: { readonly ageMs: number | null; readonly bytes: number | null }): Offset {
    return this.checkpoints.retainedFrom(limits);
  }

  closeSegmentAfter(ageMs: number): boolean {
    return this.checkpoints.closeSegmentAfter(ageMs);
  }

  trimBefore(offset: Offset, done: (error: TidelineError | null) => void = () => undefined): void {
    this.checkpoints.trimBefore(offset, done);
  }

  /* ---- inputs from the node ---- */

  tick(): void {
    if (this.failure !== null) return;
    this.ticks++;
    this.updateCoreClock();
    this.core.step({ type: 'tick' });
    if (this.isLeader) {
      this.members.handOverWhenFull();
      const takesWrites = this.outages.leaderTick() && this.isEstablishedLeader;
      // A batch that Raft has made is stamped first, because its time must not be later than that of a record behind it.
      if (takesWrites) this.catchUpWithCore();
      const now = this.logClock.now(this.configuration.voters);
      if (takesWrites) this.workingTime.tick(now);
    }
    this.repair.tick();
    this.checkpoints.tick();
    this.appends.tick();
    this.members.tick();
    if (this.ticks % (COMMIT_SAVE_TIMEOUTS * this.host.electionTicks) === 0) this.queue.saveCommit();
    if (this.core.hasReady()) this.wake();
  }

  receive(message: PeerMessage): void {
    if (this.failure !== null) return;
    if (message.type === 'repair-request' || message.type === 'repair-response') {
      this.repair.receive(message);
      return;
    }
    if (message.type === 'append-request' && this.id !== META_GROUP && !this.host.fullDisks.takes(message.entries))
      return;
    if (message.type === 'snapshot-request' && stateOfSnapshot(message.snapshot, this.host.limits.sessions) === null)
      return;
    this.updateCoreClock();
    this.core.step({ type: 'message', message });
    this.outages.received(message);
    this.wake();
  }

  /** Passes the current time to the core, which needs it for leases and promises. */
  updateCoreClock(): void {
    const { leaseMs, clock } = this.host;
    if (leaseMs !== null) this.core.step({ type: 'time', monotonicMs: clock.monotonicMs() });
  }

  /** Handles the end of the connection to a node. */
  peerLost(node: NodeId): void {
    if (this.failure !== null) return;
    this.updateCoreClock();
    this.outages.peerLost(node);
    const { voters, outgoing, learners } = this.configuration;
    // The leader may be one that this copy's log does not name yet.
    for (const peer of new Set([...voters, ...outgoing, ...learners, this.core.leader])) {
      if (nodeOfCopy(peer) === node) this.core.step({ type: 'peer-lost', peer });
    }
    if (this.core.hasReady()) this.wake();
  }

  /** Campaigns at once, without waiting for the election timeout. */
  campaign(): void {
    if (this.failure !== null) return;
    this.core.step({ type: 'campaign' });
    this.wake();
  }

  /** Makes this copy the only voter, in `term` or later, because the other voters are lost. `revive` in libs/raft has the conditions. */
  revive(term: Term): void {
    if (this.failure !== null) return;
    this.updateCoreClock();
    this.core.step({ type: 'revive', term, offsets: REVIVAL_OFFSETS });
    this.wake();
  }

  /** Fails all waiting callers and closes the log. Pending appends end as `shutting-down` with outcome `unknown`. */
  close(done: () => void): void {
    if (this.failure === null) this.stop(new TidelineError('shutting-down', 'the node is stopping'));
    this.log.close(done);
  }

  /** Starts a repair after a read has found damage in the log. */
  repairDamage(): void {
    this.repair.repairDamage();
  }

  /** Stops the group because its log cannot be written any more. */
  fail(error: Error): void {
    if (this.failure !== null) return;
    this.stop(logFailed(this.id, error));
    this.host.options.onFatal(this.id, error);
  }

  private stop(failure: TidelineError): void {
    this.failure = failure;
    this.queue.stop();
    this.repair.stop();
    const { code, message, cause, details } = failure;
    const unknown = new TidelineError(code, message, { cause, details, outcome: 'unknown' });
    this.appends.stop(unknown);
    this.reads.failBarriers();
    this.members.stop(unknown);
    this.checkpoints.drop();
    this.held.drop();
    this.notifyClosed(failure);
  }

  /* ---- the end of a turn ---- */

  /** Schedules the group's work for the end of this turn of the event loop. */
  wake(): void {
    this.host.wake(this);
  }

  /** Processes the core's readies. The node calls this for all groups that are awake, then `startPersisting`, then `finishTurn`. */
  decide(): void {
    if (this.failure !== null) return;
    this.reads.beginBarrier();
    this.drain();
  }

  /** Begins to write this turn's persist units. The turn's messages have been sent by then. */
  startPersisting(): void {
    this.queue.begin();
  }

  /** Answers the waiting callers, and announces the commit offset if that is due. */
  finishTurn(): void {
    if (this.failure !== null) return;
    this.answerAll();
    if (this.announcements.finishTurn()) this.drain();
    if (this.savesCommits) this.queue.saveCommit();
  }

  /**
   * Drains the core before a proposal. The core may have entries of its own (the noop of a new term, the second half of a membership
   * change), which precede the proposal and must be stamped first.
   */
  catchUpWithCore(): void {
    const { core } = this;
    if (core.lastOffset === this.uncommitted.lastOffset && core.term === this.roleTerm && this.role === 'leader')
      return;
    this.drain();
    this.wake();
  }

  /** Proposes batches and stamps them with their offsets, term and log time. The record of an outage may go before them. */
  propose(batches: readonly Buffer[], logTime: LogTime): ProposeResult {
    this.recordOutage(logTime);
    return this.proposeStamped(batches, logTime);
  }

  /** Proposes a time record if the group has not taken writes for a while, and its log does not say so yet. */
  recordOutage(logTime: LogTime): void {
    const lostMs = this.workingTime.lostMsAt(logTime);
    const payload = this.outages.takeRecord(lostMs);
    if (payload === null) return;
    const proposed = this.proposeStamped([this.controlBatch(ControlKind.TimeRecord, payload)], logTime);
    if (proposed.ok && lostMs > 0) this.workingTime.recorded(proposed.firstOffset, logTime);
  }

  private proposeStamped(given: readonly Buffer[], logTime: LogTime): ProposeResult {
    // The core's cache keeps the batches after their commit, and its limit counts only their lengths.
    const batches = given.map(detached);
    const proposed = this.core.proposeTogether(
      batches.map((bytes) => ({ recordCount: batchRecordCount(bytes), bytes })),
    );
    if (proposed.ok) {
      let { firstOffset } = proposed;
      for (const batch of batches) {
        stampBatch(batch, { firstOffset, term: proposed.term, logTime, group: this.id });
        this.uncommitted.add(batch);
        firstOffset = asOffset(firstOffset + batchRecordCount(batch));
      }
      this.logClock.advance(logTime);
      this.logClock.appended();
    }
    return proposed;
  }

  controlBatch(kind: ControlKind, payload: Uint8Array = NO_BYTES, offsets = 1): Buffer {
    return encodeControlBatch(kind, payload, logTimeNow(this.host.clock), offsets);
  }

  private drain(): void {
    for (let i = 0; this.core.hasReady() && this.failure === null; i++) {
      assert(i < READIES_MAX, 'the core comes to rest');
      this.processReady(this.core.ready());
    }
  }

  private processReady(ready: Ready): void {
    const { queue } = this;
    if (ready.snapshot !== null) this.install(ready.snapshot, ready.keepSuffix);
    if (ready.truncateAfter !== null) {
      this.counters.truncations++;
      this.uncommitted.cutAfter(ready.truncateAfter);
    }
    const batches = ready.entries.length > 0 ? this.stampAndRecord(ready.entries) : [];
    for (const message of ready.messages) this.host.send(this.id, message);
    const number = ready.persist ?? queue.given;
    if (ready.messagesAfterPersist.length > 0) this.held.sendWhenDurable(number, ready.messagesAfterPersist);
    if (ready.persist !== null) {
      const { snapshot, keepSuffix, hardState, truncateAfter } = ready;
      const { logTime } = this.checkpoints.base;
      const install = snapshot === null ? undefined : { ...snapshot, logTime, keepSuffix };
      queue.add({ number, install, hardState, truncateAfter, batches });
    }
    if (ready.roleChange !== null) this.changeRole(ready.roleChange);
    if (ready.commit !== null) this.commitTo(ready.commit);
    for (const { id, offset } of ready.reads) this.reads.proved(id, offset);
    for (const read of ready.logReads) this.reads.readForPeer(read);
    for (const peer of ready.snapshotsWanted) {
      this.counters.snapshotsSent++;
      this.core.step({ type: 'snapshot-ready', peer, snapshot: this.checkpoints.snapshot() });
    }
  }

  /** Encodes and stamps what the core made itself, and records all headers. Returns the bytes to persist. */
  private stampAndRecord(entries: readonly Entry[]): Uint8Array[] {
    const { uncommitted } = this;
    const batches: Uint8Array[] = [];
    for (const entry of entries) {
      // Batches proposed in this turn may have been replaced by another leader's entries before a ready reported them.
      if (entry.term !== uncommitted.lastTerm) uncommitted.cutAfter(asOffset(entry.firstOffset - 1));
      if (entry.bytes.length === 0) entry.bytes = this.encodeOwn(entry);
      const { bytes } = entry;
      if (entry.firstOffset > uncommitted.lastOffset) uncommitted.add(bytes);
      batches.push(bytes);
      this.checkpoints.appended(bytes.length);
      this.counters.bytesPersisted += bytes.length;
    }
    this.counters.batchesPersisted += entries.length;
    this.logClock.appended();
    uncommitted.cutAfter(this.core.lastOffset);
    return batches;
  }

  /** Encodes and stamps an entry that the core has made: the noop of a new term, or a configuration. */
  private encodeOwn({ kind, configuration, firstOffset, lastOffset, term }: Entry): Buffer {
    const { logClock, workingTime } = this;
    const offsets = lastOffset - firstOffset + 1;
    // A revived group begins its term with a configuration.
    if (kind === 'noop' || offsets > 1) logClock.begin(this.uncommitted.logTime);
    if (offsets > 1) workingTime.revived();
    const bytes =
      kind === 'noop'
        ? this.controlBatch(ControlKind.Noop, this.outages.beginTerm())
        : this.controlBatch(ControlKind.Configuration, encodeConfiguration(configuration!), offsets);
    const now = logClock.now(this.configuration.voters);
    if (kind === 'noop') workingTime.recorded(firstOffset, now);
    const logTime = workingTime.timeOfConfiguration(now);
    logClock.advance(logTime);
    stampBatch(bytes, { firstOffset, term, logTime, group: this.id });
    return bytes;
  }

  private install(snapshot: SnapshotInfo, keepSuffix: boolean): void {
    this.counters.snapshotsInstalled++;
    const state = LogState.decode(decodeCheckpoint(snapshot.state).state, this.host.limits.sessions);
    this.checkpoints.replaced(state);
    // Where the suffix is kept, batches up to the snapshot may not have been applied yet. They stay, and are applied as usual.
    if (keepSuffix && this.uncommitted.lastOffset >= snapshot.offset) return;
    this.state = state;
    this.uncommitted.restart(state);
    this.logClock.appended();
  }

  /** Called by the queue: everything up to this number is durable. */
  persisted(number: number, elapsedMs: number): void {
    if (this.failure !== null) return;
    this.counters.persists++;
    this.host.options.onSync?.(this.id, elapsedMs);
    this.core.step({ type: 'persisted', persist: number });
    this.held.release(number);
    this.followLog();
    this.wake();
  }

  private commitTo(offset: Offset): void {
    this.commit = offset;
    const entry = this.core.recentEntries(offset, 1)?.[0];
    if (entry !== undefined) this.commitTime = batchLogTime(entry.bytes);
    this.followLog();
  }

  /** Brings the state up to what is committed and durable by now. */
  private followLog(): void {
    for (const header of this.uncommitted.takeUpTo(this.readableOffset)) this.state.apply(header);
  }

  private changeRole({ role, term, leader }: NonNullable<Ready['roleChange']>): void {
    const hasLostTerm = this.role === 'leader' && (role !== 'leader' || term !== this.roleTerm);
    const hasNewLeader = leader !== NO_NODE && (leader !== this.leaderId || term !== this.roleTerm);
    this.markRoleChanged();
    this.role = role;
    this.roleTerm = term;
    this.leaderId = leader;
    if (hasNewLeader) {
      this.counters.leaderChanges++;
      this.host.options.onLeaderChange?.();
    }
    if (!hasLostTerm) return;
    this.reads.loseTerm();
    this.appends.loseTerm();
  }

  /** Answers all callers whose result is known by now. They may call back into the group. */
  private answerAll(): void {
    const { commit } = this;
    this.appends.answerUpTo(commit);
    this.reads.answerUpTo(commit);
    this.members.answerUpTo(commit);
    this.notifyListeners(this.readableOffset);
    this.checkpoints.saveWhenDue();
  }
}
