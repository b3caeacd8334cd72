import { stableOffsetOf, viewOffsetOf, type CommandLog, type Target } from '#command-log';
import { TidelineError, asLogTime, asOffset, firstOffsetOf, type Layout, type Offset } from '#kernel';
import { batchIsControl, batchLastOffset, batchLogTime, encodeTtlRecord, forEachBatch } from '#wire';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';

/** The earliest offset moves in steps of this part of the retention, within these bounds. Each step takes an offset. */
const STEP_PART_OF_RETENTION = 1 / 8;
const STEP_MS = { min: 1_000, max: 60_000 };
const RETRY_MS = 1_000;
const APPLIED_WAIT_MS = 10_000;
/** The offsets that the search for a record looks at first, and the size of its reads. */
const FIRST_WINDOW = 8;
const READ_BYTES = 256 * 1024;

/**
 * Lets the log of a compacted partition follow its topic's retention. It appends the record of a changed TTL, and deletes the records that
 * have expired, so that the earliest offset moves past them and no later retention brings them back.
 *
 * Every host does this, and repeats are harmless. A host's description of the topic may be outdated. So a view ignores an older TTL, and
 * what has expired is judged by the view, at its own place in the log.
 */
export class RetentionUpkeep {
  private queue: Promise<void> = Promise.resolve();
  private cancelNext: () => void = () => undefined;

  constructor(
    private readonly hosted: HostedPartition,
    private readonly host: PartitionHost,
  ) {
    let followed = '';
    hosted.subscriptions.add(() => this.cancelNext());
    hosted.subscriptions.add(
      host.log.topicChanges.subscribe((topics) => {
        const { ttlChange, compaction } = topics.find(({ id }) => id === hosted.target.id) ?? {};
        if (ttlChange === undefined && (compaction?.keptMs ?? null) === null) return;
        const settings = JSON.stringify([ttlChange, compaction]);
        if (settings !== followed) this.runIn(0);
        followed = settings;
      }),
    );
  }

  /** Resolves once the view has the TTL of this change, and what has expired is deleted. Rejects with `not-ready`, `timeout` … */
  async untilChanged(atMs: number): Promise<void> {
    await this.host.cluster?.refresh?.();
    await this.run();
    if (this.hosted.view.retention.ttlChangedAtMs < atMs)
      throw new TidelineError('not-ready', 'this host does not know of the new retention yet');
  }

  private runIn(ms: number): void {
    this.cancelNext();
    if (ms < Infinity && !this.hosted.isClosed)
      this.cancelNext = this.host.scheduler.after(ms, () => void this.run().catch(() => undefined));
  }

  private run(): Promise<void> {
    const done = this.queue.then(() => this.changeTtl()).then(() => this.deleteExpired());
    this.queue = done.then(
      () => this.runIn(this.stepMs),
      () => this.runIn(RETRY_MS),
    );
    return done;
  }

  private get layout(): Layout {
    return this.host.log.topics.find(({ id }) => id === this.hosted.target.id) ?? { partitions: 0 };
  }

  private get stepMs(): number {
    const ms = this.hosted.view.compacted.retentionMs * STEP_PART_OF_RETENTION;
    return ms === Infinity ? ms : Math.min(Math.max(ms, STEP_MS.min), STEP_MS.max);
  }

  private async changeTtl(): Promise<void> {
    const { log } = this.host;
    const { target, view } = this.hosted;
    const topic = log.topics.find(({ id }) => id === target.id);
    const change = topic?.ttlChange;
    if (change === undefined || change.atMs <= view.retention.ttlChangedAtMs) return;
    await this.untilApplied(viewOffsetOf(await log.barrier(target, { isUntimed: true })));
    if (change.atMs <= view.retention.ttlChangedAtMs) return;
    const record = encodeTtlRecord({ ...change, ttlMs: topic!.view.defaultTtlMs });
    await this.untilApplied((await log.append(target, record)).lastOffset);
  }

  private async deleteExpired(): Promise<void> {
    const { log, cluster } = this.host;
    const { target, view } = this.hosted;
    if (view.compacted.expiredUntil(view.logTime) <= 0 || cluster?.deleteBefore === undefined) return;
    const { now = view.logTime, deletedBefore = 1 } = await log.extent(target);
    // A barrier may take an offset, so it is asked for only if something is due.
    // Entries that a child has inherited are records of its parent.
    const start = Math.max(deletedBefore, firstOffsetOf(this.layout, target.partition));
    if ((await this.endOfExpired(now)) <= start) return;
    await this.untilApplied(stableOffsetOf(await log.barrier(target)));
    const before = await this.endOfExpired(view.logTime);
    if (before > start) await cluster.deleteBefore(target, asOffset(before));
  }

  /** Returns the offset directly after an expired record, so that a reader who has missed nothing stays in range; 0 if none is known. */
  private async endOfExpired(time: number): Promise<number> {
    const { log } = this.host;
    const { target, view } = this.hosted;
    const { compacted, offset } = view;
    const until = compacted.expiredUntil(time);
    const [ofView, isViewEmpty] = [compacted.endOfRecordsUntil(until), compacted.isEmpty];
    // A parent's records from before a split may live on in its children.
    const mayHaveHeirs = view.isSplit && (this.layout.splits?.at(-1)?.atMs ?? Infinity) > until;
    const isSplitKnown = view.partitions <= this.layout.partitions;
    const { firstOffset, trimmedRecordsEnd = firstOffset } = await log.extent(target);
    const below = await log.offsetAtTime(target, asLogTime(until + 1));
    const found = await lastRecordUntil(log, target, { firstOffset, below, until });
    // A view that has nothing left has no trimmed record either.
    const areTrimmedGone =
      found !== null || (isViewEmpty && isSplitKnown && !mayHaveHeirs && trimmedRecordsEnd <= offset + 1);
    return Math.max(ofView, found ?? 0, areTrimmedGone ? trimmedRecordsEnd : 0);
  }

  private untilApplied(offset: Offset): Promise<void> {
    const { view, waiters, isClosed } = this.hosted;
    if (isClosed) return Promise.reject(new TidelineError('not-ready', 'the view is closed'));
    if (view.offset >= offset) return Promise.resolve();
    return new Promise((resolve, reject) =>
      waiters.add(offset, APPLIED_WAIT_MS, (error) => (error === null ? resolve() : reject(error))),
    );
  }
}

/**
 * Searches backwards from `below` among the batches up to a log time. Returns the offset after their last record, 0 if they are all control
 * batches, or null if the log has no batch that old.
 */
const lastRecordUntil = async (
  log: CommandLog,
  target: Target,
  { firstOffset, below, until }: { readonly firstOffset: number; readonly below: number; readonly until: number },
): Promise<number | null> => {
  let end: number | null = null;
  for (let [to, window] = [below, FIRST_WINDOW]; to > firstOffset && !end; to -= window, window *= 2) {
    for (let from = asOffset(Math.max(firstOffset, to - window)); from < to;) {
      const options = { maxBytes: READ_BYTES, maxWaitMs: 0, isCommitted: true };
      const { batches, nextOffset } = await log.fetch(target, from, options);
      forEachBatch(batches, (at) => {
        if (batchLogTime(batches, at) > until) return;
        end = batchIsControl(batches, at) ? (end ?? 0) : batchLastOffset(batches, at) + 1;
      });
      if (nextOffset <= from) return end;
      from = nextOffset;
    }
  }
  return end;
};
