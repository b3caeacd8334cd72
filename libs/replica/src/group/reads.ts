import { META_GROUP, NO_OFFSET, TidelineError, asLogTime, asOffset, type LogTime, type Offset } from '#kernel';
import type { Entry, LogRead } from '#raft';
import { ControlKind, batchLastOffset, forEachBatch, type FetchResult } from '#wire';
import { LOG_TIME_LEAD_MS } from '../log-state/log-time.js';
import { entriesOfRun } from '../peers/entry-of-batch.js';
import { notLeader, overloaded, storageError } from './group-errors.js';
import type { Group } from './group.js';
import { ReadBarriers, type BarrierCallback, type SharedBarrier } from './read-barriers.js';

const NO_BYTES = Buffer.alloc(0);

export interface ReadRequest {
  readonly from: Offset;
  readonly maxBytes: number;
  /** True to read the log as it is stored, with the records of open and aborted transactions. */
  readonly isStored?: boolean;
  /** If the reader has closed while it waited for the disk, nothing is read and nothing is answered. */
  readonly reader?: { readonly closed: boolean };
}

export interface BarrierRequest {
  readonly isUntimed?: boolean | undefined;
  /** Whether all followers get what the barrier waits for at once, because its caller reads on another node. */
  readonly notifyFollowers?: boolean;
}

type ReadCallback = (error: TidelineError | null, result: FetchResult | null) => void;

/** Reads of a group's log for clients and lagging followers, and the barriers that linearizable reads wait for. */
export class Reads {
  private readonly barriers = new ReadBarriers();
  /** Whether leadership was lost in this turn, so that the pending barriers must fail. */
  private hasLostTerm = false;
  /** Whether a caller of this turn needs the present time. */
  private isTimeNeeded = false;

  constructor(private readonly group: Group) {}

  /* ---- barriers ---- */

  /**
   * Answers with the offset that a read starting now must wait for, and the log time at which it reads. The answer comes only after this
   * node has proved, since the call, that it leads. A time more than LOG_TIME_LEAD_MS ahead of the committed log is first logged in a time
   * record. For a caller that `isUntimed`, it is held back instead, and the answer has both. Errors: `not-leader`, `overloaded`,
   * `shutting-down`.
   */
  barrier(done: BarrierCallback, { isUntimed = false, notifyFollowers = false }: BarrierRequest = {}): void {
    const { failure, core, id, host, counters } = this.group;
    if (failure !== null) done(failure, null);
    else if (core.role !== 'leader') done(notLeader(id, core.leader), null);
    else if (this.barriers.size >= host.limits.pendingBarriersMax)
      done(overloaded(`${host.limits.pendingBarriersMax} reads wait for this partition`), null);
    else {
      counters.barriers++;
      this.isTimeNeeded ||= !isUntimed;
      this.barriers.ask(notifyFollowers ? this.group.announcements.around(done) : done);
      this.group.wake();
    }
  }

  /** Begins one read request for all callers of this turn. */
  beginBarrier(): void {
    const { group, barriers } = this;
    const { core, uncommitted, logClock } = group;
    if (!barriers.isGathering) return;
    if (core.role !== 'leader') {
      this.failBarriers();
      return;
    }
    group.catchUpWithCore();
    const latest = group.commitTime + LOG_TIME_LEAD_MS;
    let time = logClock.now(group.configuration.voters);
    // Log time stands still while nothing can be written. A new leader has not committed anything yet, but its first batch has a time.
    if (group.appends.fullVoters().length > 0) time = asLogTime(Math.min(time, Math.max(latest, uncommitted.logTime)));
    const unloggedTime = !this.isTimeNeeded && time > latest ? time : null;
    if (unloggedTime !== null) time = asLogTime(latest);
    this.isTimeNeeded = false;
    // From here on nothing is stamped below `time`; what has been stamped below it ends at waitOffset.
    logClock.advance(time);
    let waitOffset = uncommitted.logTime < time ? uncommitted.lastOffset : asOffset(uncommitted.logTimeSince - 1);
    if (time > latest) {
      if (uncommitted.logTime < time && !this.proposeTimeRecord(time)) {
        this.failBarriers();
        return;
      }
      waitOffset = uncommitted.logTimeSince;
    }
    group.counters.readRounds++;
    group.updateCoreClock();
    const shared = barriers.begin(time, waitOffset, unloggedTime);
    if (!core.requestRead(shared.id)) this.failBarriers();
  }

  private proposeTimeRecord(time: LogTime): boolean {
    const { group } = this;
    const { ok } = group.propose([group.controlBatch(ControlKind.TimeRecord)], time);
    if (ok) group.counters.timeRecords++;
    return ok;
  }

  /** Takes Raft's answer to a read request: the commit offset that the read must see, or null if this copy no longer leads. */
  proved(id: number, offset: Offset | null): void {
    if (offset !== null) this.barriers.proved(id, offset);
    else this.hasLostTerm = true;
  }

  loseTerm(): void {
    this.hasLostTerm = true;
  }

  answerUpTo(commit: Offset): void {
    const { group } = this;
    // Commits of another leader say nothing about the batches these barriers wait for.
    if (this.hasLostTerm) {
      this.hasLostTerm = false;
      this.failBarriers();
    }
    for (let next = this.takeReady(commit); next !== null; next = this.takeReady(commit)) {
      const offset = ReadBarriers.offsetOf(next);
      const held = group.state.transactions.heldAt(offset);
      const point = {
        offset,
        time: next.time,
        term: group.term,
        node: group.host.nodeId,
        ...(next.unloggedTime !== null && { unloggedTime: next.unloggedTime }),
        ...(held !== null && { held }),
      };
      for (const caller of next.callers) caller(null, point);
    }
  }

  /** Only the state tells which records are open, so a barrier among transactions waits until this node's disk has its offset. */
  private takeReady(commit: Offset): SharedBarrier | null {
    const { state, uncommitted } = this.group;
    const needsState = state.transactions.hasOpenRecords || uncommitted.ofTransactions.length > 0;
    return this.barriers.takeReady(commit, needsState ? state.lastOffset : undefined);
  }

  failBarriers(): void {
    const callers = this.barriers.takeAll();
    if (callers.length === 0) return;
    const { failure, core, id } = this.group;
    const error =
      failure ??
      (core.role === 'leader' ? overloaded('the leader could not confirm its reads') : notLeader(id, core.leader));
    for (const caller of callers) caller(error, null);
  }

  /* ---- the log ---- */

  /** The last offset that readers get: committed, durable here, and before the first record of an open transaction. */
  get stableOffset(): Offset {
    const { id, state, readableOffset, log } = this.group;
    if (id === META_GROUP) return readableOffset;
    const stable = state.transactions.stableOffset(
      state.lastOffset < readableOffset ? state.lastOffset : readableOffset,
    );
    // A peer's snapshot may begin the log inside a transaction whose marker has not arrived here.
    return stable < log.baseOffset && log.baseOffset <= readableOffset ? log.baseOffset : stable;
  }

  /** The last offset that such a read gets. */
  endFor({ isStored }: Pick<ReadRequest, 'isStored'>): Offset {
    return isStored ? this.group.readableOffset : this.stableOffset;
  }

  /** The first offset that such a read gets. Aborted ranges may be dropped a moment before their batches are. */
  private startFor({ isStored }: Pick<ReadRequest, 'isStored'>): Offset {
    const { logStartOffset, state } = this.group;
    const { knownFrom } = state.transactions.aborted;
    return isStored || knownFrom < logStartOffset ? logStartOffset : knownFrom;
  }

  /**
   * Batches up to the stable offset, from any replica: the end of the log from memory, what lies before from disk. A control batch stands
   * in for each aborted one. Errors: `offset-out-of-range` (details.logStartOffset, details.trimmedRecordsEnd), `storage-damaged`.
   */
  read(request: ReadRequest, done: ReadCallback): void {
    if (!this.answersWithoutDisk(request, done)) this.readDisk(request, done);
  }

  /** Returns false, and does not call back, if the batches are on the disk only. */
  private answersWithoutDisk(request: ReadRequest, done: ReadCallback): boolean {
    const { group } = this;
    const { from, maxBytes } = request;
    const [logStartOffset, to] = [this.startFor(request), this.endFor(request)];
    if (group.failure !== null) done(group.failure, null);
    else if (from < logStartOffset) {
      const message = `offset ${from} is below the log start ${logStartOffset}`;
      const details = { logStartOffset, trimmedRecordsEnd: group.checkpoints.trimmedRecordsEnd };
      done(new TidelineError('offset-out-of-range', message, { details }), null);
    } else {
      const recent = from > to ? [] : group.core.recentEntries(from, maxBytes);
      if (recent === null) return false;
      done(null, this.resultOf(joined(recent, to), request));
    }
    return true;
  }

  private readDisk(request: ReadRequest, done: ReadCallback): void {
    const { group } = this;
    const { from, maxBytes, isStored } = request;
    group.log.read({ from, to: this.endFor(request), bytesMax: maxBytes }, (error, batches) => {
      if (error !== null) {
        group.repairDamage();
        done(storageError(error), null);
      } else if (!isStored && from < group.state.transactions.aborted.knownFrom) {
        // The log was trimmed during the read, so it is no longer known which of the batches are aborted.
        this.answersWithoutDisk(request, done);
      } else done(null, this.resultOf(batches, request));
    });
  }

  /** The first offset for readers of records, and the offset from which they miss none. Deleted records count as trimmed. */
  get start(): { readonly logStartOffset: Offset; readonly trimmedRecordsEnd: Offset } {
    const { checkpoints, state } = this.group;
    return {
      logStartOffset: asOffset(Math.max(this.startFor({}), state.deletedBefore)),
      trimmedRecordsEnd: asOffset(Math.max(checkpoints.trimmedRecordsEnd, state.deletedBefore)),
    };
  }

  /**
   * Reads like `read`, but takes turns at the disk, and refuses deleted records, with `details.isDeleted`. The first batch may begin with
   * some.
   */
  readKept(request: ReadRequest, done: ReadCallback): void {
    const { start } = this;
    const { logStartOffset } = start;
    if (request.from < this.group.state.deletedBefore) {
      const message = `offset ${request.from} is below the log start ${logStartOffset}`;
      done(new TidelineError('offset-out-of-range', message, { details: { ...start, isDeleted: true } }), null);
      return;
    }
    const answer: ReadCallback = (error, result) => done(error, result && { ...result, logStartOffset });
    if (this.answersWithoutDisk(request, answer)) return;
    const { readerTurns } = this.group.host;
    const retry = (): void => {
      if (request.reader?.closed !== true) this.readKept(request, done);
    };
    if (!readerTurns.tryBegin(retry)) return;
    this.readDisk(request, (error, result) => {
      readerTurns.end();
      answer(error, result);
    });
  }

  private resultOf(stored: Buffer, request: ReadRequest): FetchResult {
    const { from, isStored } = request;
    const { logStartOffset, state } = this.group;
    const batches = isStored ? stored : state.transactions.aborted.hiddenIn(stored);
    const commitOffset = this.endFor(request);
    let nextOffset = from;
    forEachBatch(batches, (at) => {
      nextOffset = asOffset(batchLastOffset(batches, at) + 1);
    });
    return { batches, nextOffset, commitOffset, logStartOffset };
  }

  /** First offset whose batch has this log time or a later one; one beyond the stable offset when there is none. */
  offsetAtTime(time: LogTime, done: (error: TidelineError | null, offset: Offset) => void): void {
    const { failure, log } = this.group;
    if (failure !== null) {
      done(failure, NO_OFFSET);
      return;
    }
    log.offsetAtTime(time, (error, offset) => {
      if (error !== null) done(storageError(error), NO_OFFSET);
      else done(null, asOffset(Math.min(Math.max(offset, this.group.state.deletedBefore), this.stableOffset + 1)));
    });
  }

  /** Reads entries from storage for a follower that needs older ones than the core has cached. */
  readForPeer({ peer, from, bytesMax }: LogRead): void {
    const { group } = this;
    const { core, log, host } = group;
    const to = core.durableOffset;
    const answer = (batches: Buffer): void => {
      if (group.failure !== null) return;
      core.step({ type: 'log-read', peer, from, entries: entriesOfRun(batches, from) });
      group.wake();
    };
    const isData = group.id !== META_GROUP;
    const isClosed = isData && host.fullDisks.stateOf(peer) === 'closed';
    const rate = isData && group.configuration.learners.includes(peer) ? host.moveRates.into(peer) : null;
    const isFull = rate !== null && host.learnerWindow.isFull(peer);
    // Entries that are not read are not sent; the core asks again with the next heartbeat.
    if (from <= log.baseOffset || from > to || isClosed || isFull || (rate !== null && rate.waitMs > 0)) {
      answer(NO_BYTES);
      return;
    }
    log.read({ from, to, bytesMax }, (error, batches) => {
      if (error === null) rate?.passed(batches.length);
      if (error !== null) group.repairDamage();
      answer(error === null ? batches : NO_BYTES);
    });
  }
}

/** The batches up to `to`. A single one is handed out as it is. */
const joined = (entries: readonly Entry[], to: Offset): Buffer => {
  const batches: Uint8Array[] = [];
  for (const { lastOffset, bytes } of entries) if (lastOffset <= to) batches.push(bytes);
  if (batches.length !== 1) return Buffer.concat(batches);
  const [{ buffer, byteOffset, length }] = batches;
  return Buffer.from(buffer, byteOffset, length);
};
