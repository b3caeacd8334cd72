import { BatchingProducer, type AppendReceipt } from '#client/internal';
import { asOffset, hasHashedKeys, spansRegions, toTidelineError, type Offset } from '#kernel';
import type { ClusterAdmin, CommandLog, ProducerSessions, Target } from '#command-log';
import type { RecordLimits } from '#wire';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import type { Admitted } from './admission.js';
import type { ProducedPart } from './record-appends.js';
import type { ProducedRecords, WriteAcks } from './write-path.js';

/** Records appended without acknowledgement have no offsets, so 0 stays 0. */
const shift = (firstOffset: Offset, by: number): Offset =>
  firstOffset === 0 ? firstOffset : asOffset(firstOffset + by);

/** The batches of a topic are packed for this long after compressed records have arrived, since any batch may include those. */
const PACKING_MS = 10_000;

const producedOf = (
  { firstOffset, logTime }: AppendReceipt,
  partition: number,
  index: number,
  count: number,
): ProducedRecords => ({
  partition,
  firstOffset: shift(firstOffset, index),
  lastOffset: shift(firstOffset, index + count - 1),
  logTime,
});

/** The client's batching producer, run directly on the command log. Requests that arrive while a batch is in flight share the next. */
export class GatewayProducer {
  private readonly producer: BatchingProducer;
  /** The topics whose batches are packed, each with the monotonic time at which that ends. */
  private readonly packed = new Map<string, number>();
  private readonly time: GatewayTime;

  constructor({
    log,
    sessions,
    cluster,
    limits,
    time,
    keepsPartition = false,
  }: {
    readonly log: Pick<CommandLog, 'topics' | 'append'>;
    readonly sessions: ProducerSessions;
    /** Null if the log is not a Tideline cluster. */
    readonly cluster: Pick<ClusterAdmin, 'describe'> | null;
    readonly limits: GatewayLimits;
    readonly time: GatewayTime;
    /** See `AppendOptions.keepsPartition`. */
    readonly keepsPartition?: boolean;
  }) {
    this.time = time;
    this.producer = new BatchingProducer(
      {
        get hasSeveralRegions() {
          return cluster !== null && spansRegions(cluster.describe().nodes);
        },
        layoutOf: (name) => {
          const topic = log.topics.find((each) => each.name === name);
          // The lanes move no record of a topic whose splits they do not know.
          return topic && keepsPartition && !hasHashedKeys(topic) ? { partitions: topic.partitions } : topic;
        },
        append: (target, batch, { timeoutMs }) =>
          log.append(target, batch, { timeoutMs, keepsPartition, packs: this.packs(target) }),
        openSession: (target) => sessions.openSession(target),
      },
      { ...time, timeoutMs: limits.writeTimeoutMs, awaitsCallers: true },
    );
  }

  /** The records take consecutive offsets, in one batch. It follows their keys if the topic is split meanwhile. */
  append(
    target: Target,
    records: readonly Admitted[],
    acks: WriteAcks,
    limits?: RecordLimits,
  ): Promise<ProducedRecords> {
    return new Promise((resolve, reject) => {
      const done = (error: Error | null, receipt: AppendReceipt | null, index: number): void => {
        if (receipt === null) {
          reject(toTidelineError(error));
          return;
        }
        resolve(producedOf(receipt, receipt.partition ?? target.partition, index, records.length));
      };
      if (records.length === 1 && limits === undefined) this.producer.send(target, records[0], acks, done);
      else this.producer.sendAll(target, records, acks, done, limits);
    });
  }

  /** Appends records that a split may divide among partitions. */
  async appendDivisible(
    target: Target,
    records: readonly Admitted[],
    acks: WriteAcks,
    limits?: RecordLimits,
  ): Promise<ProducedPart[]> {
    const parts = await this.producer.sendDivisible(target, records, acks, limits);
    return parts.map(({ partition, indexes, error, receipt, index }) => ({
      indexes,
      produced: error ?? producedOf(receipt!, partition, index, indexes.length),
    }));
  }

  /** Asks that the next batches of the topic be stored compressed. */
  packNext({ topic }: Target): void {
    const nowMs = this.time.clock.monotonicMs();
    // A topic that was deleted gets no further batch that would remove it.
    if (!this.packed.has(topic))
      for (const [each, untilMs] of this.packed) if (untilMs < nowMs) this.packed.delete(each);
    this.packed.set(topic, nowMs + PACKING_MS);
  }

  private packs({ topic }: Target): boolean {
    const untilMs = this.packed.get(topic);
    if (untilMs !== undefined && untilMs < this.time.clock.monotonicMs()) this.packed.delete(topic);
    return untilMs !== undefined;
  }

  close(): Promise<void> {
    return this.producer.close();
  }
}
