import { asLogTime, systemClock, type Clock, type LogTime, type Offset, type Scheduler } from '#kernel';
import { batchCreateTime, checkBatch, decodeRecords, encodeBatch, type RecordInput } from '#wire';
import type { Observable } from 'rxjs';
import type {
  AppendResult,
  Barrier,
  CommandLog,
  FetchResult,
  LogExtent,
  LogTopic,
  TailChunk,
  Target,
} from '../command-log.js';
import { MemoryCommandLog } from './memory-command-log.js';
import type { MemoryTopic } from './memory-log-node.js';

/**
 * An in-memory model of an external log. It has no sessions and no leaders, returns each record as its own batch, takes log time from the
 * producers, and skips one offset after each append.
 */
export class PlainLog implements CommandLog {
  private readonly log: MemoryCommandLog;
  private readonly clock: Clock;
  /** The producer's time of the batch that is being appended. */
  private createTime = 0;

  constructor(
    options: { readonly topics?: readonly MemoryTopic[]; readonly clock?: Clock; readonly scheduler?: Scheduler } = {},
  ) {
    this.clock = options.clock ?? systemClock;
    const clock: Clock = { monotonicMs: () => this.clock.monotonicMs(), wallMs: () => this.createTime };
    this.log = new MemoryCommandLog({ ...options, clock });
  }

  get topics(): readonly LogTopic[] {
    return this.log.topics;
  }

  get topicChanges(): Observable<readonly LogTopic[]> {
    return this.log.topicChanges;
  }

  topic(name: string): Promise<LogTopic> {
    return this.log.topic(name);
  }

  async append(target: Target, batch: Buffer): Promise<AppendResult> {
    checkBatch(batch);
    // `extent` rejects a closed log or an unknown partition before anything is written.
    await this.log.extent(target);
    this.createTime = batchCreateTime(batch);
    const partition = this.log.cluster.log(target.topic, target.partition);
    const appended = decodeRecords(batch).map((record) =>
      partition.append(encodeBatch([record as RecordInput], { createTime: this.createTime })),
    );
    partition.timeRecord();
    const [{ firstOffset, logTime }] = appended;
    return { firstOffset, lastOffset: appended.at(-1)!.lastOffset, logTime, duplicate: false };
  }

  fetch(
    target: Target,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number },
  ): Promise<FetchResult> {
    return this.log.fetch(target, from, options);
  }

  tail(target: Target, from: Offset, options?: { readonly creditBytes?: number }): Observable<TailChunk> {
    return this.log.tail(target, from, options);
  }

  /** Expiry is judged by the reader's clock, because this log has no time records. */
  async barrier(target: Target, options?: { readonly timeoutMs?: number }): Promise<Barrier> {
    const { offset, time } = await this.log.barrier(target, options);
    return { offset, time: asLogTime(Math.max(time, this.clock.wallMs())) };
  }

  extent(target: Target): Promise<LogExtent> {
    return this.log.extent(target);
  }

  offsetAtTime(target: Target, time: LogTime): Promise<Offset> {
    return this.log.offsetAtTime(target, time);
  }

  /** Removes the records below the offset. */
  trimBefore(target: Target, offset: Offset): void {
    this.log.cluster.log(target.topic, target.partition).trimBefore(offset);
  }

  close(): Promise<void> {
    return this.log.close();
  }
}
