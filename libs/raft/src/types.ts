import type { NodeId, Offset, Rng, Term, TermStart } from '#kernel';

/** The meaning of an entry to Raft. Everything that users append is `data`. */
export type EntryKind = 'data' | 'noop' | 'configuration';

/**
 * One replicated unit: a whole record batch, which takes the offsets firstOffset … lastOffset. An entry that the core creates (noop,
 * configuration) has empty `bytes` until the driver encodes it. The driver does so before it persists or sends what `ready()` returned;
 * from then on the entry does not change.
 */
export interface Entry {
  readonly firstOffset: Offset;
  readonly lastOffset: Offset;
  readonly term: Term;
  readonly kind: EntryKind;
  bytes: Uint8Array;
  /** Present if and only if kind is `configuration`. */
  readonly configuration?: Configuration;
}

/** Term and vote. They are made durable as one record, before any reply that depends on them. */
export interface HardState {
  readonly term: Term;
  /** The candidate that got this node's vote in `term`; NO_NODE: none. */
  readonly vote: NodeId;
}

/** Voters and learners; during a joint change `outgoing` is the old set of voters and both majorities count. */
export interface Configuration {
  readonly voters: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
}

/** The members that a change is to lead to. */
export type ConfigurationTarget = Pick<Configuration, 'voters' | 'learners'>;

/** The log that a core starts with. */
export interface LogSummary {
  /** Last offset and term *before* the first entry still in the log: {0, 0} for a whole log, the snapshot's otherwise. */
  readonly baseOffset: Offset;
  readonly baseTerm: Term;
  /** Starts of the terms of entries after base, ascending in both: the term of an offset is that of the last start at or below it. */
  readonly termStarts: readonly TermStart[];
  readonly lastOffset: Offset;
  /** A lower bound of what is committed; ≤ lastOffset. */
  readonly commit: Offset;
  /** The configuration in force at lastOffset, the offset of its entry (or of the snapshot), and the one before it (for truncation). */
  readonly configuration: Configuration;
  readonly configurationOffset: Offset;
  readonly previousConfiguration?: { readonly configuration: Configuration; readonly offset: Offset };
}

/** Options of reads by lease; read-lease.ts states their assumption. The driver steps `time` before ticks, messages and reads. */
export interface ReadLeaseOptions {
  /** How long a follower withholds its vote after answering a heartbeat: the election timeout, in ms of its own monotonic clock. */
  readonly promiseMs: number;
  /** The time on that clock at the start. */
  readonly startMs: number;
}

/** A limit on the bytes in flight that the learners of several logs share. */
export interface SharedWindow {
  /** Whether a learner with these bytes in flight gets no more entries for now. It is false for 0 bytes, so the learner's next response ends the wait. */
  holdsBack(learner: NodeId, inflightBytes: number): boolean;
}

export interface RaftOptions {
  readonly id: NodeId;
  /** Ticks without a leader before an election; the actual timeout is drawn from [electionTicks, 2 × electionTicks). */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Bytes of entries in one append message. */
  readonly messageBytesMax: number;
  /** Bytes of entries sent to one follower and not yet acknowledged. */
  readonly inflightBytesMax: number;
  readonly learnerWindow?: SharedWindow;
  /** Bytes of entries not yet committed; beyond it proposals answer `overloaded`. */
  readonly uncommittedBytesMax: number;
  /**
   * Bytes of memory for committed entries, kept for lagging followers and for readers at the end of the log. This limit and
   * `uncommittedBytesMax` may change at run time, because a driver of many logs divides one budget among them.
   */
  readonly cacheBytesMax: number;
  /**
   * If set, a new commit offset travels with the next entries or heartbeat, and in its own message only after `announce-commit`, which the
   * driver steps soon (see `unannounced`). Small entries for spare followers wait for that step too (replication.ts). Otherwise every
   * entry and commit is sent at once.
   */
  readonly announcesOnRequest?: boolean;
  /** If set, linearizable reads are answered at once while the leader holds a lease. Otherwise each read waits for a round. */
  readonly readLease?: ReadLeaseOptions;
  readonly rng: Rng;
  readonly hardState: HardState;
  readonly log: LogSummary;
}

/* ---- messages ---- */

interface MessageBase {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
}

export interface VoteRequest extends MessageBase {
  readonly type: 'vote-request';
  /** A pre-vote changes nothing at the receiver; `term` is then the term the candidate would start. */
  readonly preVote: boolean;
  /** Set for an election that the old leader asked for: stickiness does not apply. */
  readonly transfer: boolean;
  readonly lastOffset: Offset;
  readonly lastTerm: Term;
}

export interface VoteResponse extends MessageBase {
  readonly type: 'vote-response';
  readonly preVote: boolean;
  readonly granted: boolean;
}

export interface AppendRequest extends MessageBase {
  readonly type: 'append-request';
  readonly prevOffset: Offset;
  readonly prevTerm: Term;
  readonly entries: readonly Entry[];
  readonly commit: Offset;
}

export interface AppendResponse extends MessageBase {
  readonly type: 'append-response';
  /** True: everything up to `offset` is durable here and equal to the leader's. False: the entry at prevOffset did not match. */
  readonly success: boolean;
  readonly offset: Offset;
  /** With success false: the follower's term at prevOffset (or at its end) and where that term starts in its log. */
  readonly hintTerm: Term;
  readonly hintOffset: Offset;
}

export interface Heartbeat extends MessageBase {
  readonly type: 'heartbeat';
  /** The leader's commit offset, capped at the receiver's match. */
  readonly commit: Offset;
  /** Number of the leader's heartbeat round, rising; echoed. Reads wait for a round begun after them. */
  readonly round: number;
}

export interface HeartbeatResponse extends MessageBase {
  readonly type: 'heartbeat-response';
  readonly round: number;
  /** Milliseconds, by the sender's clock, for which it withholds its vote. Only with the option `readLease`. */
  readonly promiseMs?: number;
}

/** State at `offset` that replaces the log up to it; the follower then fetches what comes after. */
export interface SnapshotInfo {
  readonly offset: Offset;
  readonly term: Term;
  readonly configuration: Configuration;
  /** The driver's own state (sessions, log time), which the core does not read. */
  readonly state: Uint8Array;
}

export interface SnapshotRequest extends MessageBase {
  readonly type: 'snapshot-request';
  readonly snapshot: SnapshotInfo;
}

export interface SnapshotResponse extends MessageBase {
  readonly type: 'snapshot-response';
  /** The receiver's log now ends here, or it had this prefix already. */
  readonly offset: Offset;
}

/** "Start an election at once", the last step of a leadership transfer. */
export interface TimeoutNow extends MessageBase {
  readonly type: 'timeout-now';
}

export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | SnapshotRequest
  | SnapshotResponse
  | TimeoutNow;

/* ---- inputs ---- */

export type RaftEvent =
  | { readonly type: 'tick' }
  /** With `readLease`: a reading of the driver's monotonic clock. */
  | { readonly type: 'time'; readonly monotonicMs: number }
  | { readonly type: 'message'; readonly message: Message }
  /** The persist unit with this number, and all earlier ones, are durable. */
  | { readonly type: 'persisted'; readonly persist: number }
  /** Answer to a LogRead: entries from `from` on, whole batches, at least one unless the log has been trimmed above it. */
  | { readonly type: 'log-read'; readonly peer: NodeId; readonly from: Offset; readonly entries: readonly Entry[] }
  /** The log has been trimmed; `baseOffset` is the last offset no longer in it. */
  | { readonly type: 'trimmed'; readonly baseOffset: Offset; readonly baseTerm: Term }
  /** Answer to `snapshotsWanted`. */
  | { readonly type: 'snapshot-ready'; readonly peer: NodeId; readonly snapshot: SnapshotInfo }
  /**
   * The connection to a peer has ended. This is a hint: a follower that has lost its leader campaigns soon (PreVote keeps this safe), and a
   * leader probes the peer again.
   */
  | { readonly type: 'peer-lost'; readonly peer: NodeId }
  | { readonly type: 'transfer-leadership'; readonly to: NodeId }
  /** The leader sends the commit offset, and the entries that it has held back, to the followers that lack them. */
  | { readonly type: 'announce-commit' }
  /** Campaign now (tests, first start of a single node). */
  | { readonly type: 'campaign' }
  /** The other voters are lost for good, see `revive` in election.ts. */
  | { readonly type: 'revive'; readonly term: Term; readonly offsets: number };

export interface ProposedBatch {
  readonly recordCount: number;
  readonly bytes: Uint8Array;
}

export type ProposeResult =
  | { readonly ok: true; readonly firstOffset: Offset; readonly term: Term }
  | { readonly ok: false; readonly reason: 'not-leader' | 'overloaded' | 'transferring'; readonly leader: NodeId };

export type ChangeResult =
  | { readonly ok: true; readonly offset: Offset }
  | {
      readonly ok: false;
      readonly reason: 'not-leader' | 'pending' | 'no-commit-in-term' | 'lagging' | 'invalid';
      readonly leader: NodeId;
    };

/* ---- outputs ---- */

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** "Read the log from here for this follower; its entries are no longer in memory." One outstanding per peer. */
export interface LogRead {
  readonly peer: NodeId;
  readonly from: Offset;
  readonly bytesMax: number;
}

export interface ReadResult {
  readonly id: number;
  /** The read may be served from state that has applied this offset; null: leadership was lost, ask again elsewhere. */
  readonly offset: Offset | null;
}

/**
 * Everything that the driver must do now. Order: persist {snapshot, hardState, truncateAfter, entries}, in this order and as one unit per
 * ready, readies in sequence; `messages` may go before; `messagesAfterPersist` only once this ready's unit is durable.
 */
export interface Ready {
  /** Rising number of this ready's persist unit. Null if there is nothing to persist; messagesAfterPersist then wait for the last unit. */
  readonly persist: number | null;
  readonly hardState: HardState | null;
  /** Install: the log up to snapshot.offset is replaced; a suffix is kept only if the core says so by `keepSuffix`. */
  readonly snapshot: SnapshotInfo | null;
  readonly keepSuffix: boolean;
  /** Cut the log after this offset before `entries` are appended; null: no cut. Never below commit. */
  readonly truncateAfter: Offset | null;
  readonly entries: readonly Entry[];
  readonly messages: readonly Message[];
  readonly messagesAfterPersist: readonly Message[];
  /** The commit offset after this ready; null when it did not move. */
  readonly commit: Offset | null;
  readonly reads: readonly ReadResult[];
  readonly logReads: readonly LogRead[];
  readonly snapshotsWanted: readonly NodeId[];
  /** Set when role, term or known leader changed. */
  readonly roleChange: { readonly role: Role; readonly term: Term; readonly leader: NodeId } | null;
  /** The configuration now in force, when it changed. */
  readonly configuration: Configuration | null;
}

export interface PeerStatus {
  readonly id: NodeId;
  readonly state: 'probe' | 'replicate' | 'snapshot';
  readonly match: Offset;
  readonly next: Offset;
  readonly inflightBytes: number;
  readonly recentlyActive: boolean;
  readonly learner: boolean;
}

export interface RaftStatus {
  readonly id: NodeId;
  readonly role: Role;
  readonly term: Term;
  readonly vote: NodeId;
  readonly leader: NodeId;
  readonly commit: Offset;
  readonly lastOffset: Offset;
  /** Last offset known durable on this node. */
  readonly durableOffset: Offset;
  readonly configuration: Configuration;
  readonly transferTo: NodeId;
  /** The other members, on a leader only. */
  readonly peers: readonly PeerStatus[];
}
