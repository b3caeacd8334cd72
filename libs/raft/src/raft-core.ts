import { NO_NODE, NO_TERM, asOffset, asTerm, assert, unreachable, type NodeId, type Offset, type Term } from '#kernel';
import { isVoter } from './configuration.js';
import { CoreState, TERM_MAX } from './core-state.js';
import {
  campaign,
  countOwnVote,
  handleLeaderLost,
  handleTimeoutNow,
  handleVoteRequest,
  handleVoteResponse,
  ignoresVoteRequest,
  revive,
} from './election.js';
import { NO_ENTRIES } from './entry-log.js';
import { handleAppendRequest, handleHeartbeat, handleSnapshotRequest } from './follower.js';
import { continueChange, proposeConfiguration, recordLogEnd } from './membership.js';
import { beginRound, hasReadsToServe, requestRead, serveReads } from './read-index.js';
import { updateClock } from './read-lease.js';
import {
  announceCommit,
  commitByCounting,
  handleAppendResponse,
  handleHeartbeatResponse,
  handleLogRead,
  handlePeerLost,
  handleSnapshotReady,
  handleSnapshotResponse,
  hasUnannounced,
  replicate,
  retrySnapshots,
} from './replication.js';
import { becomeFollower } from './roles.js';
import { abortLateTransfer, transferLeadership } from './transfer.js';
import type {
  ChangeResult,
  Configuration,
  ConfigurationTarget,
  Entry,
  Message,
  PeerStatus,
  ProposeResult,
  ProposedBatch,
  RaftEvent,
  RaftOptions,
  RaftStatus,
  Ready,
  Role,
} from './types.js';

/** A committed entry stays cached for one to two times this many ticks. Otherwise a quiet log would take hours to fill its cache, like a leak. */
const CACHE_AGE_TICKS = 1200;

/**
 * The consensus core of one partition on one node. This class dispatches each input to its handler.
 *
 *      tick, message, persisted, …        propose, requestRead, proposeConfiguration
 *                 │                                        │
 *            step(event)                                   │
 *                 ▼                                        ▼
 *      ┌───────────────────────────────────────────────────────────────────────┐
 *      │ follower.ts      append, heartbeat, snapshot from a leader            │
 *      │ election.ts      campaigns, votes            roles.ts  stepping down  │
 *      │ replication.ts   progress of the followers, counting, snapshots       │     what they share: core-state.ts
 *      │ read-index.ts    heartbeat rounds, reads    read-lease.ts  promises   │ ──► (log, configurations, durability,
 *      │ transfer.ts      handing over leadership                              │      progress, timers, outbox)
 *      │ membership.ts    joint consensus                                      │
 *      └───────────────────────────────────────────────────────────────────────┘
 *                                          │
 *                                       ready()      once per turn of the event loop: what all inputs since the last one add up to
 *                                          ▼
 *      persist unit ─── done ───► messagesAfterPersist            messages, commit, reads, logReads, …
 *           └── step({ persisted }) ◄──┘
 *
 * Handlers only change state and note what became due; `ready()` turns that into messages and one unit to persist.
 * Pure: no clock, no I/O, no callback; the same inputs give the same outputs.
 */
export class RaftCore {
  private readonly state: CoreState;

  /* The values that the last ready reported, so that the next reports only changes. */
  private reportedCommit: Offset;
  private reportedRole: Role = 'follower';
  private reportedTerm: Term;
  private reportedLeader: NodeId = NO_NODE;
  private reportedConfiguration: Configuration;

  constructor(options: RaftOptions) {
    this.state = new CoreState(options);
    this.reportedCommit = this.state.commit;
    this.reportedTerm = this.state.term;
    this.reportedConfiguration = this.state.configuration;
  }

  get role(): Role {
    return this.state.role;
  }

  get term(): Term {
    return this.state.term;
  }

  get leader(): NodeId {
    return this.state.leader;
  }

  get commit(): Offset {
    return this.state.commit;
  }

  get lastOffset(): Offset {
    return this.state.log.lastOffset;
  }

  /** The last offset that is durable on this node and still part of the log. */
  get durableOffset(): Offset {
    return this.state.durability.offset;
  }

  /** The configuration in force, committed or not. */
  get configuration(): Configuration {
    return this.state.configuration;
  }

  /** The newest configuration that is known to be committed: no truncation brings an older one back. */
  get committedConfiguration(): Configuration {
    return this.state.configurations.committed;
  }

  /** Offset of the entry of the configuration in force. */
  get configurationOffset(): Offset {
    return this.state.configurations.currentOffset;
  }

  /** The term at an offset up to the end of the log; NO_TERM for an offset below the log's base. */
  termAt(offset: Offset): Term {
    const { log } = this.state;
    return offset < log.baseOffset ? NO_TERM : log.termAt(offset);
  }

  /** Cached entries from the one that contains `from`, up to `bytesMax` bytes but at least one; null if that entry is not cached. */
  recentEntries(from: Offset, bytesMax: number): readonly Entry[] | null {
    const { log } = this.state;
    return from < log.cachedFrom || from > log.lastOffset ? null : log.slice(from, bytesMax);
  }

  /** Bytes sent to a follower that it has not acknowledged. */
  inflightBytesTo(peer: NodeId): number {
    return this.state.peer(peer)?.inflightBytes ?? 0;
  }

  /** Whether a leader has committed an entry of its own term. */
  get committedInTerm(): boolean {
    return this.state.committedInTerm;
  }

  /** Whether this node leads and could send some follower a higher commit offset than it has sent so far. */
  get unannounced(): boolean {
    return this.state.role === 'leader' && hasUnannounced(this.state);
  }

  step(event: RaftEvent): void {
    const { state } = this;
    switch (event.type) {
      case 'tick':
        return this.tick();
      case 'time':
        return updateClock(state, event.monotonicMs);
      case 'message':
        return this.receive(event.message);
      case 'persisted':
        return this.persisted(event.persist);
      case 'log-read':
        return handleLogRead(state, event.peer, event.from, event.entries);
      case 'trimmed':
        return this.trimmed(event.baseOffset, event.baseTerm);
      case 'snapshot-ready':
        return handleSnapshotReady(state, event.peer, event.snapshot);
      case 'peer-lost':
        if (state.role === 'leader') handlePeerLost(state, event.peer);
        else if (state.role === 'follower' && event.peer === state.leader) handleLeaderLost(state);
        return;
      case 'transfer-leadership':
        transferLeadership(state, event.to);
        // A transfer that was cancelled may have delayed a membership change.
        return continueChange(state);
      case 'announce-commit':
        return announceCommit(state);
      case 'campaign':
        return campaign(state);
      case 'revive':
        return revive(state, event);
      default:
        return unreachable(event);
    }
  }

  private tick(): void {
    this.state.log.dropOversized(this.state.options.cacheBytesMax);
    const { state } = this;
    state.now++;
    if (state.now % CACHE_AGE_TICKS === 0) state.log.dropOld();
    if (state.role !== 'leader') {
      state.elapsed++;
      if (state.elapsed < state.timeout) return;
      if (state.promotable) campaign(state);
      else becomeFollower(state, state.term, NO_NODE);
      return;
    }
    if (abortLateTransfer(state)) {
      if (!isVoter(state.configuration, state.id)) {
        becomeFollower(state, state.term, NO_NODE);
        return;
      }
      continueChange(state);
    }
    state.ticksSinceHeartbeat++;
    if (state.ticksSinceHeartbeat < state.options.heartbeatTicks) return;
    state.ticksSinceHeartbeat = 0;
    if (!state.quorumActive) {
      // CheckQuorum: a leader that cannot commit steps down, so that its clients stop waiting.
      becomeFollower(state, state.term, NO_NODE);
      return;
    }
    recordLogEnd(state);
    retrySnapshots(state);
    beginRound(state);
  }

  private persisted(unit: number): void {
    const { state } = this;
    state.durability.complete(unit);
    state.dropCached();
    if (state.role === 'leader') {
      state.self.acknowledge(state.durability.offset);
      commitByCounting(state);
    } else countOwnVote(state);
  }

  private trimmed(baseOffset: Offset, baseTerm: Term): void {
    const { state } = this;
    if (baseOffset <= state.log.baseOffset) return;
    assert(baseOffset <= state.commit, 'only committed entries are trimmed');
    state.log.trimTo(baseOffset, baseTerm);
  }

  private receive(message: Message): void {
    const { state } = this;
    if (message.to !== state.id || message.from === state.id || message.term > TERM_MAX) return;
    if (message.term > state.term) {
      if (!this.enterTerm(message)) return;
    } else if (message.term < state.term) {
      this.rejectStaleMessage(message);
      return;
    }
    switch (message.type) {
      case 'append-request':
        return handleAppendRequest(state, message);
      case 'append-response':
        return handleAppendResponse(state, message);
      case 'heartbeat':
        return handleHeartbeat(state, message);
      case 'heartbeat-response':
        return handleHeartbeatResponse(state, message);
      case 'vote-request':
        return handleVoteRequest(state, message);
      case 'vote-response':
        return handleVoteResponse(state, message);
      case 'snapshot-request':
        return handleSnapshotRequest(state, message);
      case 'snapshot-response':
        return handleSnapshotResponse(state, message);
      case 'timeout-now':
        return handleTimeoutNow(state, message);
      default:
        return unreachable(message);
    }
  }

  /** Reacts to a message of a later term, and returns whether the message is still to be handled. */
  private enterTerm(message: Message): boolean {
    const { state } = this;
    switch (message.type) {
      case 'vote-request':
        if (ignoresVoteRequest(state, message)) return false;
        if (!message.preVote) becomeFollower(state, message.term, NO_NODE);
        return true;
      case 'vote-response':
        // A granted pre-vote bears the term that would be started.
        if (!message.preVote || !message.granted) becomeFollower(state, message.term, NO_NODE);
        return true;
      case 'append-request':
      case 'heartbeat':
      case 'snapshot-request':
        becomeFollower(state, message.term, message.from);
        return true;
      default:
        becomeFollower(state, message.term, NO_NODE);
        // A TimeoutNow is valid in its sender's term, even if this node learns of that term only now.
        return message.type === 'timeout-now';
    }
  }

  /**
   * A message of an earlier term is ignored, but its sender gets the current term. A candidate then catches up. A leader steps down, which
   * matters when this node is alone in a later term and the other followers ignore it out of leader stickiness.
   */
  private rejectStaleMessage(message: Message): void {
    const { state } = this;
    switch (message.type) {
      case 'append-request':
      case 'heartbeat':
      case 'snapshot-request':
        state.outbox.send({
          type: 'append-response',
          from: state.id,
          to: message.from,
          term: state.term,
          success: false,
          offset: asOffset(0),
          hintTerm: asTerm(0),
          hintOffset: asOffset(0),
        });
        return;
      case 'vote-request':
        state.outbox.send({
          type: 'vote-response',
          from: state.id,
          to: message.from,
          term: state.term,
          preVote: message.preVote,
          granted: false,
        });
        return;
      default:
    }
  }

  /**
   * Leader only. Reserves `recordCount` offsets for one batch. The driver stamps `bytes` with the returned offset and term, in place,
   * before it calls `ready()`.
   */
  propose(recordCount: number, bytes: Uint8Array): ProposeResult {
    return this.proposeTogether([{ recordCount, bytes }]);
  }

  /** Proposes consecutive batches: either all of them are accepted, or none. */
  proposeTogether(batches: readonly ProposedBatch[]): ProposeResult {
    const { state } = this;
    const { log, options } = state;
    let recordCount = 0;
    let length = 0;
    for (const batch of batches) {
      assert(batch.recordCount >= 1, 'a batch has records');
      recordCount += batch.recordCount;
      length += batch.bytes.length;
    }
    assert(Number.isSafeInteger(log.lastOffset + recordCount), 'offsets are whole numbers');
    if (state.role !== 'leader') return { ok: false, reason: 'not-leader', leader: state.leader };
    if (state.transferTo !== NO_NODE) return { ok: false, reason: 'transferring', leader: state.leader };
    // An idle log accepts any size, so that no batch or transaction is too large for it.
    const waiting = log.unsettledBytes;
    if (waiting > 0 && waiting + length > options.uncommittedBytesMax) {
      return { ok: false, reason: 'overloaded', leader: state.leader };
    }
    const firstOffset = asOffset(log.lastOffset + 1);
    for (const batch of batches) state.appendOwn('data', batch.recordCount, batch.bytes);
    return { ok: true, firstOffset, term: state.term };
  }

  /** A linearizable read: `id` comes back in `Ready.reads`. Returns false when this node is not the leader. */
  requestRead(id: number): boolean {
    return requestRead(this.state, id);
  }

  /** Starts a membership change, one at a time. A change of voters passes through a joint configuration. */
  proposeConfiguration(target: ConfigurationTarget): ChangeResult {
    return proposeConfiguration(this.state, target);
  }

  hasReady(): boolean {
    const { state } = this;
    return (
      state.hardStateChanged ||
      state.handedOver < state.log.lastOffset ||
      !state.outbox.isEmpty ||
      state.commit !== this.reportedCommit ||
      this.roleChanged ||
      state.configuration !== this.reportedConfiguration ||
      (state.role === 'leader' && (state.replicationDue || hasReadsToServe(state)))
    );
  }

  private get roleChanged(): boolean {
    const { role, term, leader } = this.state;
    return role !== this.reportedRole || term !== this.reportedTerm || leader !== this.reportedLeader;
  }

  ready(): Ready {
    const { state } = this;
    if (state.role === 'leader') {
      serveReads(state);
      if (state.replicationDue) replicate(state);
      if (state.retiring) this.retire();
    }
    const { log, outbox, durability } = state;
    const out = outbox.take();
    const entries =
      state.handedOver < log.lastOffset ? log.slice(asOffset(state.handedOver + 1), Infinity) : NO_ENTRIES;
    const hardState = state.hardStateChanged ? { term: state.term, vote: state.vote } : null;
    const persists = entries.length > 0 || hardState !== null || out.truncateAfter !== null || out.snapshot !== null;
    state.handedOver = log.lastOffset;
    state.hardStateChanged = false;

    const commit = state.commit === this.reportedCommit ? null : state.commit;
    this.reportedCommit = state.commit;
    let roleChange: Ready['roleChange'] = null;
    if (this.roleChanged) {
      roleChange = { role: state.role, term: state.term, leader: state.leader };
      this.reportedRole = state.role;
      this.reportedTerm = state.term;
      this.reportedLeader = state.leader;
    }
    const configuration = state.configuration === this.reportedConfiguration ? null : state.configuration;
    this.reportedConfiguration = state.configuration;

    return {
      persist: persists ? durability.begin(log.lastOffset) : null,
      hardState,
      snapshot: out.snapshot,
      keepSuffix: out.keepSuffix,
      truncateAfter: out.truncateAfter,
      entries,
      messages: out.messages,
      messagesAfterPersist: out.messagesAfterPersist,
      commit,
      reads: out.reads,
      logReads: out.logReads,
      snapshotsWanted: out.snapshotsWanted,
      roleChange,
      configuration,
    };
  }

  /**
   * Steps down a leader that is no longer a voter. The voter with the longest log takes over, at once if it has every entry. Otherwise, as
   * with distant voters under load, a leadership transfer lets it catch up, which is faster than waiting for an election.
   */
  private retire(): void {
    const { state } = this;
    state.retiring = false;
    const voters = state.peers.filter(
      ({ id, heardAt }) => state.configuration.voters.includes(id) && state.now - heardAt < state.options.electionTicks,
    );
    const [successor] = voters.sort((a, b) => b.match - a.match);
    if (successor !== undefined && successor.match < state.log.lastOffset) {
      transferLeadership(state, successor.id);
      return;
    }
    if (successor !== undefined) {
      state.outbox.send({ type: 'timeout-now', from: state.id, to: successor.id, term: state.term });
    }
    becomeFollower(state, state.term, NO_NODE);
  }

  status(): RaftStatus {
    const { state } = this;
    const peers: PeerStatus[] = state.peers.map((peer) => ({
      id: peer.id,
      state: peer.state,
      match: peer.match,
      next: peer.next,
      inflightBytes: peer.inflightBytes,
      recentlyActive: state.now - peer.heardAt < state.options.electionTicks,
      learner: !isVoter(state.configuration, peer.id),
    }));
    return {
      id: state.id,
      role: state.role,
      term: state.term,
      vote: state.vote,
      leader: state.leader,
      commit: state.commit,
      lastOffset: state.log.lastOffset,
      durableOffset: state.durability.offset,
      configuration: state.configuration,
      transferTo: state.transferTo,
      peers,
    };
  }
}
