import {
  ByteWriter,
  META_GROUP,
  NO_NODE,
  NO_OFFSET,
  NO_TERM,
  TidelineError,
  asOffset,
  repartitioned,
  type NodeId,
  type Offset,
} from '#kernel';
import {
  ControlKind,
  batchChangesEntries,
  batchFirstOffset,
  batchIsContinued,
  batchIsControl,
  batchHasBookmark,
  batchIsForwarded,
  batchIsOwnControl,
  batchRecordCount,
  batchSessionHigh,
  batchSourceTime,
  batchesOfTransaction,
  checkBatch,
  encodeBirth,
  encodeCounts,
  isProducer,
  batchIsMarker,
  batchIsTransactional,
  batchMarker,
  type Appended,
  type SplitCounts,
  type FencePoint,
  type SplitStep,
} from '#wire';
import { AppendWaiters, type AppendCallback, type AppendWaiter } from './append-waiters.js';
import { beingSplit, leadershipLost, notLeader, overloaded, storageFull } from './group-errors.js';
import type { Group } from './group.js';

/** Election timeouts for which a former leader waits to learn whether its entries were committed. */
const LOST_TERM_TIMEOUTS = 2;

/** The most offsets that one batch of a birth takes. A segment's index holds offsets in 32 bits. */
const BIRTH_OFFSETS_MAX = 2 ** 30;

export interface AppendOptions {
  /** The count of partitions that the batch's keys were checked against; 0 or absent if the topic was never split. */
  readonly partitions?: number;
  /** Whether all followers get the records and their commit at once, because a caller waits to read the records on another node. */
  readonly notifyFollowers?: boolean;
  /** Whether full disks take the batch, as they take markers. */
  readonly usesReserve?: boolean;
}

/** Appends to a group, from the check of a batch to its answer. */
export class Appends {
  private readonly waiters = new AppendWaiters();
  /** Appends whose leader has lost its term. They wait to learn whether their entries are committed or replaced. */
  private readonly appendsOfLostTerm = new AppendWaiters();

  constructor(private readonly group: Group) {}

  get pending(): number {
    return this.waiters.size + this.appendsOfLostTerm.size;
  }

  /**
   * Appends one encoded batch, or the batches of a transaction (whole-transactions.ts). The log takes over the bytes, and writes offset,
   * term and log time into them.
   * Errors: `malformed-batch`, `unsupported-version`, `request-too-large`, `bad-request`, `not-leader` (details.leader), `overloaded`,
   * `storage-full`, `shutting-down`, `repartitioned`, `not-ready`, the session errors, `producer-fenced`, `no-transaction`,
   * `leadership-lost` (outcome `rejected` when the entry was seen to be replaced).
   */
  append(batch: Buffer, { notifyFollowers, partitions = 0, usesReserve }: AppendOptions, done: AppendCallback): void {
    const batches = batchesOfTransaction(batch) ?? [batch];
    const isMarker = batchIsMarker(batch);
    let error = this.rejection(isMarker || usesReserve);
    for (const each of batches) error ??= this.rejectionOf(each);
    if (batchIsContinued(batches.at(-1)!))
      error ??= new TidelineError('bad-request', 'the rest of a transaction is missing');
    if (error !== null) this.reject(error, done);
    else if (isMarker) this.propose(batches, this.group.announcements.around(done));
    else this.propose(batches, notifyFollowers === true ? this.group.announcements.around(done) : done, partitions);
  }

  /** Opens a session. Its id is the offset that the callback receives. */
  openSession(done: AppendCallback): void {
    const error = this.rejection();
    if (error !== null) this.reject(error, done);
    else this.propose([this.group.controlBatch(ControlKind.OpenSession)], done);
  }

  /** Deletes the records below an offset. Errors: `offset-out-of-range` beyond the log's end, and those of `append`. */
  deleteBefore(offset: Offset, done: AppendCallback): void {
    const { group } = this;
    const { lastOffset } = group.uncommitted;
    let error = this.rejection();
    if (offset > lastOffset + 1)
      error ??= new TidelineError('offset-out-of-range', `the log ends at offset ${lastOffset}`);
    if (error !== null) this.reject(error, done);
    else {
      const batch = group.controlBatch(ControlKind.DeleteBefore, new ByteWriter(8).u64(offset).finish());
      this.propose([batch], this.group.announcements.around(done));
    }
  }

  /** Appends a parent's fence or a child's birth, unless the log has it. Errors: `not-ready` while it is uncommitted, and those of `append`. */
  split(step: SplitStep, done: (error: TidelineError | null, point: FencePoint | null) => void): void {
    const { group } = this;
    const { split } = group.state;
    if (split !== null && split.partitions >= step.to)
      return split.partitions === step.to ? done(null, split) : done(repartitioned(split.partitions), null);
    const error = this.rejection() ?? (group.uncommitted.changesCount ? beingSplit() : null);
    if (error !== null) return done(error, null);
    group.catchUpWithCore();
    const batches =
      step.after === null
        ? [group.controlBatch(ControlKind.Fence, encodeCounts(step))]
        : this.birthAfter(step.after, step);
    this.propose(
      batches,
      group.announcements.around((failure, appended) =>
        done(failure, appended && { offset: appended.lastOffset, logTime: appended.logTime }),
      ),
    );
  }

  /** Returns batches that take the offsets up to the one after the fence, and moves log time up to the fence's. */
  private birthAfter(fence: FencePoint, counts: SplitCounts): Buffer[] {
    const { group } = this;
    group.logClock.continueFrom(fence.logTime);
    const batches: Buffer[] = [];
    let offsets = Math.max(1, fence.offset + 1 - group.uncommitted.lastOffset);
    for (; offsets > BIRTH_OFFSETS_MAX; offsets -= BIRTH_OFFSETS_MAX)
      batches.push(group.controlBatch(ControlKind.TimeRecord, undefined, BIRTH_OFFSETS_MAX));
    const birth = encodeBirth(counts, { losesTime: group.workingTime.isRecorded });
    return [...batches, group.controlBatch(ControlKind.Birth, birth, offsets)];
  }

  /** A lower count is refused only once the fence is committed, so the refusal proves that no leader will append the batch. */
  private refusalOfCount(stated: number): TidelineError | null {
    const { state, uncommitted } = this.group;
    const count = state.split?.partitions ?? 0;
    if (uncommitted.changesCount || stated > count) return beingSplit();
    return stated < count ? this.refusalOfOldCount(count) : null;
  }

  /** Tells the writer whether this log still has idempotency keys from before its fence, and so must be asked about further repeats. */
  private refusalOfOldCount(count: number): TidelineError {
    const { sessions, split } = this.group.state;
    return repartitioned(count, sessions.oldestKeyTime <= split!.logTime ? { hasOlderKeys: true } : {});
  }

  private rejectionOf(batch: Buffer): TidelineError | null {
    const { batchBytesMax } = this.group.host.limits;
    if (batch.length > batchBytesMax) {
      return new TidelineError('request-too-large', `a batch of ${batch.length} bytes, at most ${batchBytesMax}`, {
        details: { limit: batchBytesMax },
      });
    }
    try {
      checkBatch(batch);
      if (batchIsMarker(batch)) batchMarker(batch);
    } catch (error) {
      if (error instanceof TidelineError) return error;
      throw error;
    }
    const mayBeGiven = batchIsOwnControl(batch)
      ? batchHasBookmark(batch)
      : batchIsMarker(batch) ||
        batchChangesEntries(batch) ||
        (batchIsForwarded(batch) && isProducer(batchSessionHigh(batch)));
    if (batchIsControl(batch) && !mayBeGiven)
      return new TidelineError('bad-request', 'control batches are written by the log itself');
    return null;
  }

  /** The error with which every proposal is rejected at present, or null. A full disk takes markers, since trimming waits for them. */
  private rejection(usesReserve = false): TidelineError | null {
    const { failure, core, id, host } = this.group;
    if (failure !== null) return failure;
    if (core.role !== 'leader') return notLeader(id, core.leader);
    const full = this.fullVoters();
    // A leader whose disk is full hands over while a majority has room.
    if (full.length > 0 && !usesReserve)
      return this.canCommitWithout(full) ? notLeader(id, NO_NODE) : storageFull(full, host.fullDisks.advice);
    return this.pending >= host.limits.pendingAppendsMax
      ? overloaded(`${host.limits.pendingAppendsMax} appends wait for this partition`)
      : null;
  }

  /** `storage-full` if a majority's disks are full. Group 0 is still written then, but callers must not begin work that needs space. */
  storageFull(): TidelineError | null {
    const { host, configuration } = this.group;
    const full = host.fullDisks.among(configuration.voters);
    return this.canCommitWithout(full) ? null : storageFull(full, host.fullDisks.advice);
  }

  /** The voters with full disks, if they block proposals: they are too many, or include this copy. Group 0 is never blocked. */
  fullVoters(): readonly NodeId[] {
    const { id, name, host, configuration } = this.group;
    if (id === META_GROUP) return [];
    const full = host.fullDisks.among(configuration.voters);
    return full.includes(name) || !this.canCommitWithout(full) ? full : [];
  }

  canCommitWithout(copies: readonly NodeId[]): boolean {
    const { voters } = this.group.configuration;
    return 2 * (voters.length - copies.length) > voters.length;
  }

  private reject(error: TidelineError, done: AppendCallback): void {
    this.group.counters.proposalsFailed++;
    done(error, null);
  }

  /** `statedCount` is null for markers and the log's own batches. */
  private propose(batches: readonly Buffer[], done: AppendCallback, statedCount: number | null = null): void {
    const { group } = this;
    group.catchUpWithCore();
    const { core, uncommitted } = group;
    const { nodeId: node } = group.host;
    const logTime = group.logClock.nowAfter(batchSourceTime(batches[0]), group.configuration.voters);
    if (group.host.wallClocks.awaitsPeers(group.configuration.voters)) {
      this.reject(
        new TidelineError(
          'not-ready',
          "the leader's machine was suspended, and it waits for the clocks of the other nodes",
        ),
        done,
      );
      return;
    }
    // The session or idempotency key of a transaction is that of its last batch: without this one it has no effect.
    const last = batches.at(-1)!;
    const { sessions } = group.state;
    const verdict = uncommitted.check(last, sessions) ?? sessions.check(last, group.workingTime.timeOfCheck(logTime));
    const outside =
      verdict.kind !== 'duplicate' && batchIsTransactional(last)
        ? group.state.transactions.refusalOf(last, uncommitted.ofTransactions)
        : null;
    if (verdict.kind === 'refused') {
      this.reject(outside ?? verdict.error, done);
      return;
    }
    if (verdict.kind === 'duplicate') {
      const { lastOffset } = verdict;
      const recordCount = batches.reduce((sum, batch) => sum + batchRecordCount(batch), 0);
      const firstOffset = asOffset(lastOffset - recordCount + 1);
      group.counters.duplicates++;
      const place = { firstOffset, lastOffset, logTime: verdict.logTime, term: core.termAt(lastOffset), node };
      this.answerWhenCommitted({ ...place, duplicate: true }, done);
      return;
    }
    // The session table comes first, so that a batch from before a fence gets its old answer.
    const refusal = outside ?? (statedCount === null ? null : this.refusalOfCount(statedCount));
    if (refusal !== null) {
      this.reject(refusal, done);
      return;
    }
    // A batch that was stamped before may still be held by the log under its former offset.
    const fresh = batches.map((batch) => (batchFirstOffset(batch) === NO_OFFSET ? batch : Buffer.from(batch)));
    const proposed = group.propose(fresh, logTime);
    if (!proposed.ok) {
      this.reject(
        proposed.reason === 'not-leader'
          ? notLeader(group.id, core.leader)
          : overloaded(
              `the partition has its limit of ${Math.floor(group.host.memory.uncommittedBytesMax)} bytes uncommitted, or changes its leader`,
            ),
        done,
      );
      return;
    }
    group.workingTime.written(logTime);
    group.wake();
    const { firstOffset, term } = proposed;
    const { lastOffset } = uncommitted;
    this.answerWhenCommitted({ firstOffset, lastOffset, logTime, term, node, duplicate: false }, done);
  }

  private answerWhenCommitted(appended: Appended, done: AppendCallback): void {
    const waiter: AppendWaiter = { appended, done, deadline: 0 };
    if (appended.lastOffset <= this.group.commitOffset) this.answer(waiter);
    else this.waiters.add(waiter);
  }

  private answer({ appended, done }: AppendWaiter): void {
    this.group.counters.proposalsCommitted++;
    done(null, appended);
  }

  answerUpTo(commit: Offset): void {
    const { waiters, appendsOfLostTerm: lost } = this;
    for (let next = waiters.takeUpTo(commit); next !== null; next = waiters.takeUpTo(commit)) this.answer(next);
    for (let next = lost.takeUpTo(commit); next !== null; next = lost.takeUpTo(commit)) this.answerOfLostTerm(next);
  }

  /** Answers once the log is committed past the entry's offset: the term there shows whether the entry survived or was replaced. */
  private answerOfLostTerm(waiter: AppendWaiter): void {
    const term = this.group.core.termAt(waiter.appended.lastOffset);
    if (term === waiter.appended.term) this.answer(waiter);
    else this.reject(leadershipLost(term === NO_TERM ? 'unknown' : 'rejected'), waiter.done);
  }

  loseTerm(): void {
    const { ticks, host } = this.group;
    for (const waiter of this.waiters.takeAll()) {
      waiter.deadline = ticks + LOST_TERM_TIMEOUTS * host.electionTicks;
      this.appendsOfLostTerm.add(waiter);
    }
  }

  tick(): void {
    if (this.appendsOfLostTerm.size === 0) return;
    const { ticks } = this.group;
    for (const { done } of this.appendsOfLostTerm.take(({ deadline }) => deadline <= ticks))
      this.reject(leadershipLost('unknown'), done);
  }

  stop(error: TidelineError): void {
    for (const waiters of [this.waiters, this.appendsOfLostTerm]) {
      for (const { done } of waiters.takeAll()) this.reject(error, done);
    }
  }
}
