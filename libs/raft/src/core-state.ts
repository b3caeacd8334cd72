import {
  NO_NODE,
  NO_OFFSET,
  asOffset,
  assert,
  randomBelow,
  type NodeId,
  type Offset,
  type Rng,
  type Term,
} from '#kernel';
import { ConfigurationHistory, membersOf } from './configuration.js';
import { EntryLog } from './entry-log.js';
import { Outbox } from './outbox.js';
import { Progress } from './progress.js';
import { majorityValue } from './quorum.js';
import { startupPromiseEndMs } from './read-lease.js';
import type { Configuration, Entry, EntryKind, RaftOptions, Role } from './types.js';

/** Terms are 32 bits in batches and messages. */
export const TERM_MAX = 0xffff_ffff;

const NO_BYTES = new Uint8Array(0);

type Countable = 'match' | 'roundAcked' | 'promisedUntilMs';

/** The reads that share one heartbeat round, and the commit offset at the start of that round. */
export interface ReadRound {
  readonly round: number;
  readonly offset: Offset;
  readonly ids: readonly number[];
}

/** The state that the handlers of this folder share. It decides nothing; it keeps its parts consistent with each other. */
export class CoreState {
  readonly id: NodeId;
  readonly options: RaftOptions;
  readonly rng: Rng;

  role: Role = 'follower';
  term: Term;
  vote: NodeId;
  leader: NodeId = NO_NODE;
  commit: Offset;
  readonly log: EntryLog;
  readonly configurations: ConfigurationHistory;
  readonly durability: Durability;
  readonly outbox = new Outbox();
  hardStateChanged = false;
  /** The log up to here has been given to the driver to persist. */
  handedOver: Offset;

  /** Ticks since the start. Apart from leases, the core knows no other time. */
  now = 0;
  /** With leases: the latest reading of the driver's monotonic clock. */
  nowMs: number;
  /** With leases: until this time the node neither votes nor campaigns, except in a leadership transfer. It outlives terms. */
  promisedUntilMs: number;
  /** Ticks since a follower's last message from its leader or its last vote, or since a candidate's campaign began. */
  elapsed = 0;
  /** Ticks of `elapsed` at which a campaign begins. */
  timeout = 0;

  /* ---- candidate ---- */
  readonly votes = new Map<NodeId, boolean>();
  /** The persist unit that makes this node's vote for itself durable; only then does it count. */
  ownVoteUnit = 0;

  /* ---- follower ---- */
  /** The highest offset acknowledged to the present leader. */
  acknowledged: Offset = NO_OFFSET;

  /* ---- leader ---- */
  /** The other members, and this node's own durable offset in the same shape. */
  peers: Progress[] = [];
  self: Progress;
  /** Progress of each voter, of each outgoing voter. */
  private voters: Progress[] = [];
  private outgoing: Progress[] = [];
  /** Offset of the noop that opened this leader's term. */
  termFirstOffset: Offset = NO_OFFSET;
  ticksSinceHeartbeat = 0;
  /** The log's last offset at each recent heartbeat, oldest first: see membership.ts. */
  logEnds: Offset[] = [];
  /** Something may have to be sent to a follower. */
  replicationDue = false;
  /** Whether followers are to be sent the commit offset even if there is nothing else to send. */
  announcementDue = false;
  transferTo: NodeId = NO_NODE;
  transferSince = 0;
  /** Tick at which the last TimeoutNow was sent. */
  timeoutNowSentAt = 0;
  /** The configuration that removed this leader is committed: the next ready is its last as leader. */
  retiring = false;
  /** Number of the last heartbeat round. It never decreases, not even across terms. */
  round = 0;
  /** Reads without a round yet, and rounds not yet confirmed, oldest first. */
  waitingReads: number[] = [];
  readonly readRounds: ReadRound[] = [];
  /** With leases: when each of the last rounds was sent. */
  readonly roundSentMs: number[] = [];
  /** With leases: whether a TimeoutNow has been sent in this term. */
  leaseGivenUp = false;
  /** Peers with a log read outstanding. Outlives leadership: the driver answers each read once. */
  readonly readsOutstanding = new Set<NodeId>();

  private readonly scratch: number[] = [];

  constructor(options: RaftOptions) {
    const { log, hardState } = options;
    assert(
      options.electionTicks > options.heartbeatTicks && options.heartbeatTicks > 0,
      'heartbeats outpace elections',
    );
    assert(log.commit >= log.baseOffset && log.commit <= log.lastOffset, 'the commit offset lies within the log');
    this.id = options.id;
    this.options = options;
    this.rng = options.rng;
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.commit = log.commit;
    this.log = new EntryLog(log);
    assert(this.log.lastTerm <= this.term, 'the hard state is as new as the log');
    this.configurations = new ConfigurationHistory({
      current: { configuration: log.configuration, offset: log.configurationOffset },
      previous: log.previousConfiguration,
      commit: log.commit,
    });
    this.durability = new Durability(log.lastOffset);
    this.handedOver = log.lastOffset;
    this.self = new Progress(this.id, asOffset(log.lastOffset + 1), 0);
    this.nowMs = options.readLease?.startMs ?? 0;
    this.promisedUntilMs = startupPromiseEndMs(this);
    this.resetElectionTimer();
  }

  get configuration(): Configuration {
    return this.configurations.current;
  }

  /** Whether this node may campaign. */
  get promotable(): boolean {
    return this.configurations.mayCampaign(this.id);
  }

  /** Whether a leader has committed an entry of its own term. */
  get committedInTerm(): boolean {
    return this.role === 'leader' && this.commit >= this.termFirstOffset;
  }

  /** Restarts the election timer with a new random length, uniform in [electionTicks, 2 × electionTicks). */
  resetElectionTimer(): void {
    const { electionTicks } = this.options;
    this.elapsed = 0;
    this.timeout = electionTicks + randomBelow(this.rng, electionTicks);
  }

  /** Appends a new entry to the leader's log. */
  appendOwn(kind: EntryKind, count: number, bytes: Uint8Array, configuration?: Configuration): Offset {
    assert(this.role === 'leader', 'only a leader appends entries of its own');
    const firstOffset = asOffset(this.log.lastOffset + 1);
    const lastOffset = asOffset(this.log.lastOffset + count);
    const { term } = this;
    const entry: Entry =
      configuration === undefined
        ? { firstOffset, lastOffset, term, kind, bytes }
        : { firstOffset, lastOffset, term, kind, bytes, configuration };
    this.log.append(entry);
    this.replicationDue = true;
    return firstOffset;
  }

  /** Appends an entry without records, which the driver encodes. It takes one offset, or more in order to skip offsets. */
  appendControl(kind: 'noop' | 'configuration', configuration?: Configuration, offsets = 1): Offset {
    const offset = this.appendOwn(kind, offsets, NO_BYTES, configuration);
    if (configuration !== undefined) {
      this.configurations.append(configuration, offset);
      this.followConfiguration(false);
    }
    return offset;
  }

  commitUpTo(offset: Offset): void {
    assert(offset > this.commit, 'the commit offset does not go back');
    assert(offset <= this.log.lastOffset, 'nothing beyond the log is committed');
    // The announcement of a commit that a new term or a membership change waits for is not held back.
    if (isPassed(this.termFirstOffset, this.commit, offset)) this.announcementDue = true;
    if (isPassed(this.configurations.currentOffset, this.commit, offset)) this.announcementDue = true;
    this.commit = offset;
    this.configurations.commitTo(offset);
    this.dropCached();
    this.replicationDue = true;
  }

  /** Shrinks the entry cache: entries that are committed and durable can be read back from storage. */
  dropCached(): void {
    const { commit } = this;
    const { offset } = this.durability;
    this.log.dropCached(commit < offset ? commit : offset, this.options.cacheBytesMax);
  }

  peer(id: NodeId): Progress | undefined {
    const { peers } = this;
    for (let i = 0; i < peers.length; i++) if (peers[i].id === id) return peers[i];
    return undefined;
  }

  /** Aligns the progress list with the configuration in force. `afresh` discards all known progress, as at the start of a term. */
  followConfiguration(afresh: boolean): void {
    const known = afresh ? [] : [...this.peers, this.self];
    const next = asOffset(this.log.lastOffset + 1);
    const progressOf = (id: NodeId): Progress => {
      let progress = known.find((p) => p.id === id);
      if (progress === undefined) {
        progress = new Progress(id, next, this.now);
        known.push(progress);
      }
      return progress;
    };
    this.self = progressOf(this.id);
    this.self.match = this.durability.offset;
    this.self.roundAcked = this.round;
    this.self.promisedUntilMs = Number.POSITIVE_INFINITY;
    const { voters, outgoing } = this.configuration;
    this.peers = membersOf(this.configuration)
      .filter((id) => id !== this.id)
      .map(progressOf);
    this.voters = voters.map(progressOf);
    this.outgoing = outgoing.map(progressOf);
    this.replicationDue = true;
  }

  /** The value that a quorum has reached: a durable offset, a heartbeat round or a promise's end. While joint, both majorities count. */
  quorumOf(what: Countable): number {
    const incoming = this.majorityOf(this.voters, what);
    if (this.outgoing.length === 0) return incoming;
    return Math.min(incoming, this.majorityOf(this.outgoing, what));
  }

  private majorityOf(members: readonly Progress[], what: Countable): number {
    const { scratch } = this;
    scratch.length = members.length;
    for (let i = 0; i < members.length; i++) scratch[i] = countOf(members[i], what);
    return majorityValue(scratch);
  }

  /** Whether a quorum has sent messages within the last election timeout. */
  get quorumActive(): boolean {
    const since = this.now - this.options.electionTicks;
    const active = (members: readonly Progress[]): boolean => {
      let heard = 0;
      for (const member of members) if (member === this.self || member.heardAt > since) heard++;
      return heard * 2 > members.length;
    };
    return active(this.voters) && (this.outgoing.length === 0 || active(this.outgoing));
  }
}

const countOf = ({ match, roundAcked, promisedUntilMs }: Progress, what: Countable): number => {
  if (what === 'match') return match;
  return what === 'roundAcked' ? roundAcked : promisedUntilMs;
};

const isPassed = (milestone: Offset, before: Offset, now: Offset): boolean => before < milestone && milestone <= now;

/**
 * Tracks how far the local log is durable, from the numbers of the persist units that the driver reports done. If the log is truncated
 * before a unit is done, the unit counts only up to the truncation.
 */
class Durability {
  /** Everything up to here is durable and still part of the log. */
  offset: Offset;
  /** Numbers of the last unit handed to the driver and of the last unit reported done. */
  given = 0;
  done = 0;
  /** The log's last offset as of each pending unit (done + 1 … given). */
  private readonly ends: Offset[] = [];

  constructor(offset: Offset) {
    this.offset = offset;
  }

  begin(logEnd: Offset): number {
    this.given++;
    this.ends.push(logEnd);
    return this.given;
  }

  /** Records that all units up to this number are durable. */
  complete(unit: number): void {
    assert(unit <= this.given, 'only a unit that was given out is reported durable');
    while (this.done < unit) {
      this.done++;
      const end = this.ends.shift();
      if (end !== undefined && end > this.offset) this.offset = end;
    }
  }

  /** Records that the log was truncated after `offset`. */
  cut(offset: Offset): void {
    if (this.offset > offset) this.offset = offset;
    for (let i = 0; i < this.ends.length; i++) this.ends[i] = asOffset(Math.min(this.ends[i], offset));
  }
}
