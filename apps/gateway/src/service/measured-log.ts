import type {
  AppendOptions,
  AppendResult,
  Barrier,
  CommandLog,
  FetchResult,
  LogExtent,
  LogTopic,
  TailChunk,
  Target,
} from '#command-log';
import type { LogTime, Offset, Clock } from '#kernel';
import type { Metrics } from '#platform';
import { batchIsControl, batchRecordCount, forEachBatch } from '#wire';
import { tap, type Observable } from 'rxjs';

const recordsIn = (batches: Buffer): number => {
  let records = 0;
  forEachBatch(batches, (at) => {
    if (!batchIsControl(batches, at)) records += batchRecordCount(batches, at);
  });
  return records;
};

/** A log that counts what the clients of a gateway append and read, whatever their protocol. */
export class MeasuredLog implements CommandLog {
  private readonly writeSeconds;
  private readonly written;
  private readonly read;

  constructor(
    private readonly log: CommandLog,
    metrics: Metrics,
    private readonly clock: Clock,
  ) {
    for (const label of ['topic', 'view'] as const)
      metrics.keepWhileExisting(label, () => log.topics.map(({ name }) => name));
    this.writeSeconds = metrics.histogram('tideline_gateway_write_seconds').labels({});
    this.written = metrics.counter('tideline_gateway_records_written_total');
    this.read = metrics.counter('tideline_gateway_records_read_total');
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

  async untilPartitions(topic: string, partitions: number, timeoutMs?: number): Promise<void> {
    await this.log.untilPartitions?.(topic, partitions, timeoutMs);
  }

  async append(target: Target, batch: Buffer, options?: AppendOptions): Promise<AppendResult> {
    const beganMs = this.clock.monotonicMs();
    const appended = await this.log.append(target, batch, options);
    this.writeSeconds.observe((this.clock.monotonicMs() - beganMs) / 1000);
    if (!appended.duplicate) this.written.inc({ topic: target.topic }, recordsIn(batch));
    return appended;
  }

  async fetch(target: Target, from: Offset, options: Parameters<CommandLog['fetch']>[2]): Promise<FetchResult> {
    const fetched = await this.log.fetch(target, from, options);
    this.read.inc({ topic: target.topic }, recordsIn(fetched.batches));
    return fetched;
  }

  tail(target: Target, from: Offset, options?: { readonly creditBytes?: number }): Observable<TailChunk> {
    const { topic } = target;
    return this.log
      .tail(target, from, options)
      .pipe(tap(({ batches }) => this.read.inc({ topic }, recordsIn(batches))));
  }

  barrier(target: Target, options?: { readonly timeoutMs?: number }): Promise<Barrier> {
    return this.log.barrier(target, options);
  }

  extent(target: Target, options?: { readonly timeoutMs?: number }): Promise<LogExtent> {
    return this.log.extent(target, options);
  }

  offsetAtTime(target: Target, time: LogTime): Promise<Offset> {
    return this.log.offsetAtTime(target, time);
  }

  close(): Promise<void> {
    return this.log.close();
  }
}
