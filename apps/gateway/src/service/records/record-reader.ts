import { NO_OFFSET, TidelineError, asLogTime, asOffset, isTidelineError, type LogTime, type Offset } from '#kernel';
import { batchIsControl, batchLastOffset, decodeRecords, forEachBatch, type LogRecord } from '#wire';
import {
  abilitiesOf,
  viewOffsetOf,
  type Barrier,
  type CommandLog,
  type FetchResult,
  type LogExtent,
  type LogTopic,
  type TailChunk,
  type Target,
} from '#command-log';
import { checkPartition } from '#view-reads';
import { Observable, defer, ignoreElements, map, merge, retry, switchMap, takeUntil } from 'rxjs';
import { heldIn } from '../memory/held-chunks.js';
import { SMALL_BYTES_MAX, type RequestMemory } from '../memory/request-memory.js';
import type { OpenStreams } from '../streams/open-streams.js';
import { batchesFrom } from './batches-from.js';
import type { GatewayTime } from '../gateway-options.js';
import type { StreamStart } from '../streams/stream-position.js';
import type { TopicDirectory } from '../topic-directory.js';
import type { CompactedReads, FormOptions, PageRequest, ShownPage } from './compacted-reads.js';
import type { RecordsEnd } from './records-end.js';
import type { User } from '../../access/user.js';

export interface RecordPage {
  readonly records: readonly LogRecord[];
  /** The offset at which the next page begins. */
  readonly nextOffset: Offset;
  readonly commitOffset: Offset;
  readonly logStartOffset: Offset;
}

export interface PageOptions extends FormOptions {
  readonly limit: number;
  readonly maxBytes: number;
  readonly waitMs: number;
  /** The offsets below this one are known to be committed, so a replica that lags does not end the page before it. */
  readonly committedBelow?: Offset;
}

/** Whether a batch has a record at or after `from`. */
export const batchConcerns = (batches: Buffer, at: number, from: Offset): boolean =>
  !batchIsControl(batches, at) && batchLastOffset(batches, at) >= from;

/** Pause before the leader is asked again whether the log reaches a position. */
const LEADER_PAUSE_MS = 1_000;

/**
 * Rejects an offset beyond the log's end, where a reader would wait for ever: its topic was recreated, or it passed a time as an offset.
 * The offset of the next record is valid. The leader is asked, since a follower may be behind a position that another node returned.
 * @throws (rejects) `offset-out-of-range`
 */
export const checkReached = async (log: CommandLog, target: Target, from: Offset): Promise<void> => {
  const { offset: lastOffset } = await log.barrier(target, { isUntimed: true });
  if (from <= lastOffset + 1) return;
  throw new TidelineError(
    'offset-out-of-range',
    `${target.topic}/${target.partition} ends at offset ${lastOffset}, and offset ${from} was asked for: begin at earliest, at latest, or at a time such as 2026-03-01T09:00:00Z`,
    { details: { partition: target.partition, lastOffset } },
  );
};

/** Committed records of one partition, page by page. Rejected writes are left out unless `raw` is set. */
export class RecordReader {
  constructor(
    private readonly parts: {
      readonly log: CommandLog;
      readonly compacted: CompactedReads;
      readonly recordsEnd: RecordsEnd;
      readonly streams: OpenStreams;
      readonly memory: RequestMemory;
      readonly topics: TopicDirectory;
      readonly time: GatewayTime;
    },
  ) {}

  /** Resolves a start position to its first offset. @throws (rejects) `unknown-topic` · `unknown-partition` */
  async startOffset(target: Target, start: StreamStart): Promise<Offset> {
    const topic = await this.parts.topics.topic(target.topic);
    checkPartition(topic, target.partition);
    switch (start.kind) {
      case 'latest': {
        const barrier = await this.parts.log.barrier(target, { isUntimed: true });
        return asOffset(viewOffsetOf(barrier) + 1);
      }
      case 'time':
        return this.parts.compacted.offsetAtTime(topic, target, asLogTime(start.time));
      case 'offset':
        return asOffset(Math.max(1, start.offset));
      case 'earliest':
        // A trimmed log rejects this offset and reports its real start; see newLogStart.
        return asOffset(1);
    }
  }

  /** Returns undecoded batches. @throws (rejects) `offset-out-of-range` … */
  async fetch(user: User, target: Target, from: Offset, options: PageRequest): Promise<ShownPage> {
    checkForm(options);
    const fetching = this.parts.compacted.fetch(await this.readable(user, target), target, from, options);
    const fetched = await (options.maxWaitMs > 0 ? this.parts.streams.untilClosed(fetching) : fetching);
    if (from > fetched.commitOffset + 1) await checkReached(this.parts.log, target, from);
    // The user's rights may have changed during a long poll.
    user.allowAll('read', target.topic);
    return { ...fetched, batches: batchesFrom(fetched.batches, fetched.logStartOffset) };
  }

  /** Fetches like `fetch`, but less if memory is short. No memory is reserved while it waits for the first record. */
  async fetchWithinBudget(...[user, target, from, options]: Parameters<RecordReader['fetch']>): Promise<FetchResult> {
    const { memory } = this.parts;
    const bytesOf = ({ batches }: FetchResult): number => batches.length;
    const share = await memory.share(options.maxBytes);
    const atOnce = { ...options, maxBytes: share.bytes, maxWaitMs: 0 };
    const fetched = await memory.during(share, () => this.fetch(user, target, from, atOnce), bytesOf);
    if (options.maxWaitMs === 0 || fetched.nextOffset > from) return fetched;
    const waiting = { ...options, maxBytes: Math.min(options.maxBytes, SMALL_BYTES_MAX) };
    return memory.answer(() => this.fetch(user, target, from, waiting), bytesOf);
  }

  /** Streams undecoded batches. The stream also fails with `offset-out-of-range` if `from` is beyond the log's end. */
  tail(target: Target, from: Offset, options: { readonly creditBytes: number } & FormOptions): Observable<TailChunk> {
    const { log, compacted, topics, time } = this.parts;
    const chunks = defer(() => {
      checkForm(options);
      return topics.topic(target.topic);
    }).pipe(
      switchMap((topic) => compacted.tail(topic, target, from, options)),
      heldIn<TailChunk>(
        this.parts.memory,
        ({ batches }) => batches.length,
        ({ batches }) => batches.buffer,
      ),
    );
    if (from <= 1) return chunks;
    const reached = defer(() => checkReached(log, target, from)).pipe(
      retry({
        delay: (error) => {
          if (isTidelineError(error, 'offset-out-of-range')) throw error;
          return new Observable<void>((subscriber) => time.scheduler.after(LEADER_PAUSE_MS, () => subscriber.next()));
        },
      }),
      ignoreElements(),
    );
    return merge(chunks, reached);
  }

  /** Streams batches as they are committed, until the user loses the read right. */
  batches(
    user: User,
    target: Target,
    from: Offset,
    options: { readonly creditBytes: number } & FormOptions,
  ): Observable<TailChunk> {
    return defer(() => this.readable(user, target)).pipe(
      switchMap(() => this.tail(target, from, options)),
      map((chunk) => ({ ...chunk, batches: batchesFrom(chunk.batches, from) })),
      takeUntil(
        new Observable((subscriber) =>
          user.whileAllowed(
            () => user.allowAll('read', target.topic),
            (error) => subscriber.error(error),
          ),
        ),
      ),
    );
  }

  /** Returns a barrier for a client. Its offset leaves out open transactions at the end, so a tail from there gets them whole. */
  async barrier(user: User, target: Target): Promise<Barrier> {
    await this.readable(user, target);
    const barrier = await this.parts.log.barrier(target);
    return { offset: viewOffsetOf(barrier), time: barrier.time };
  }

  async extent(user: User, target: Target): Promise<LogExtent> {
    await this.readable(user, target);
    return this.parts.log.extent(target);
  }

  async offsetAtTime(user: User, target: Target, time: LogTime): Promise<Offset> {
    return this.parts.compacted.offsetAtTime(await this.readable(user, target), target, time);
  }

  /** Returns the lowest offset from which a reader misses nothing that the topic still has. */
  async earliest(user: User, target: Target, options: FormOptions = {}): Promise<Offset> {
    const { compacted, recordsEnd } = this.parts;
    return (
      (await compacted.earliest(await this.readable(user, target), target, options)) ?? recordsEnd.startOf(user, target)
    );
  }

  /** Returns the offset after the last record, for a reader that may then read up to there. */
  async latest(user: User, target: Target): Promise<Offset> {
    this.parts.compacted.announceReader(await this.readable(user, target), target);
    return this.parts.recordsEnd.of(user, target);
  }

  /**
   * Returns the end for a reader that passes the markers of transactions, as Kafka's consumers do. An end that `hasOpen` records is reached
   * once their transactions have ended, because the markers come after it.
   */
  async latestMarked(user: User, target: Target, { hasOpen }: { readonly hasOpen: boolean }): Promise<Offset> {
    const { log, compacted, recordsEnd } = this.parts;
    const topic = await this.readable(user, target);
    compacted.announceReader(topic, target);
    // Only a barrier proves that a new leader knows of every open record.
    const barrier =
      hasOpen && abilitiesOf(topic).takesTransactions ? await log.barrier(target, { isUntimed: true }) : null;
    return barrier?.held === undefined ? recordsEnd.withMarkers(user, target) : asOffset(barrier.offset + 1);
  }

  /** @throws (rejects) `forbidden` · `unknown-topic` · `unknown-partition` */
  private async readable(user: User, { topic: name, partition }: Target): Promise<LogTopic> {
    user.allowAll('read', name);
    const topic = await this.parts.topics.topic(name);
    checkPartition(topic, partition);
    return topic;
  }

  /**
   * Returns up to `limit` records, waiting up to `waitMs` for the first. `earliest` follows the log's start if it is trimmed meanwhile.
   * @throws (rejects) `offset-out-of-range` …
   */
  async read(user: User, target: Target, start: StreamStart, options: PageOptions): Promise<RecordPage> {
    user.allowAll('read', target.topic);
    const { clock } = this.parts.time;
    const deadline = clock.monotonicMs() + options.waitMs;
    let from = await this.startOffset(target, start);
    const fromStart = start.kind === 'earliest' || (start.kind === 'offset' && start.offset === 0);
    const { committedBelow = 0 } = options;
    for (;;) {
      const maxWaitMs = Math.max(0, Math.ceil(deadline - clock.monotonicMs()));
      let fetched: FetchResult;
      try {
        fetched = await this.fetch(user, target, from, {
          maxBytes: options.maxBytes,
          maxWaitMs,
          raw: options.raw,
          effects: options.effects,
          isCommitted: from < committedBelow,
        });
      } catch (error) {
        const moved = fromStart ? newLogStart(error, from) : null;
        if (moved === null) throw error;
        from = moved;
        continue;
      }
      const page = pageOf(fetched, from, options.limit);
      // A page of only control batches is skipped while the log has more, or while there is time to wait.
      const hasMore = page.nextOffset <= page.commitOffset || page.nextOffset < committedBelow;
      const goOn = hasMore ? page.nextOffset > from : clock.monotonicMs() < deadline;
      if (page.records.length > 0 || !goOn) return page;
      from = page.nextOffset;
    }
  }

  /** Reads like `read`. Memory for the answer is taken once there is a record, not while waiting for one. */
  async readReserved(
    { user, reserve }: { readonly user: User; reserve(bytes: number): Promise<void> },
    target: Target,
    start: StreamStart,
    { waitMs, ...options }: PageOptions,
  ): Promise<RecordPage> {
    let from = start;
    let committedBelow = NO_OFFSET;
    if (waitMs > 0) {
      const first = await this.read(user, target, start, { ...options, limit: 1, maxBytes: 1, waitMs });
      if (first.records.length === 0) return first;
      from = { kind: 'offset', offset: first.records[0].offset };
      committedBelow = asOffset(from.offset + 1);
    }
    await reserve(options.maxBytes);
    return this.read(user, target, from, { ...options, waitMs: 0, committedBelow });
  }
}

/** @throws TidelineError `bad-request` */
const checkForm = ({ raw, effects }: FormOptions): void => {
  if (raw && effects)
    throw new TidelineError('bad-request', 'raw shows what was asked, and effects what came of it: choose one');
};

/** Returns the log's new start offset if the error says that `from` has been trimmed, else null. */
export const newLogStart = (error: unknown, from: Offset): Offset | null => {
  if (!(error instanceof TidelineError) || error.code !== 'offset-out-of-range') return null;
  const { logStartOffset } = error.details;
  return typeof logStartOffset === 'number' && logStartOffset > from ? asOffset(logStartOffset) : null;
};

const pageOf = (fetched: FetchResult, from: Offset, limit: number): RecordPage => {
  const { batches, commitOffset, logStartOffset } = fetched;
  const records: LogRecord[] = [];
  let { nextOffset } = fetched;
  forEachBatch(batches, (at) => {
    if (records.length >= limit || !batchConcerns(batches, at, from)) return;
    for (const record of decodeRecords(batches, at)) {
      if (record.offset < from) continue;
      if (records.length < limit) records.push(record);
    }
  });
  if (records.length >= limit) nextOffset = asOffset(records[records.length - 1].offset + 1);
  return { records, nextOffset, commitOffset, logStartOffset };
};
