import {
  NO_OFFSET,
  REQUEST_BYTES_MAX,
  TidelineError,
  asLogTime,
  systemClock,
  systemScheduler,
  type Clock,
  type Scheduler,
} from '#kernel';
import type { BatchMemory, RecordInput, RecordLimits } from '#wire';
import type { AppendPort, AppendReceipt, AppendTarget, BatchAcks, ProducerAcks } from './append-port.js';
import { type AppendCompletion } from './producer-lane.js';
import { recordBytes } from './record-limits.js';
import { ReusedMemory } from './reused-memory.js';
import { TopicLanes, type LaneOwner } from './topic-lanes.js';

export interface ProducerOptions {
  /** Size at which a batch is closed and the next one begins, bytes. Default 1 MiB. */
  readonly batchBytesMax?: number;
  /** Number of records at which a batch is closed. Default 16,384. */
  readonly batchRecordsMax?: number;
  /** Batches in flight to one partition, at most 8. Default 7. */
  readonly inflightBatchesMax?: number;
  /** Bytes that a batch needs to be sent while another batch is in flight. Default 32 KiB. */
  readonly pipelineBytesMin?: number;
  /** Maximum unacknowledged records. Further writes fail with `overloaded`. Default 200,000. */
  readonly queuedRecordsMax?: number;
  /** Maximum bytes of unacknowledged records. Further writes fail with `overloaded`. Default 64 MiB. */
  readonly queuedBytesMax?: number;
  /** Time limit from queueing a record to its acknowledgement, ms. Default 10,000. */
  readonly timeoutMs?: number;
  readonly clock?: Clock;
  readonly scheduler?: Scheduler;
}

interface SharedProducerOptions extends ProducerOptions {
  /** True if the callers are remote clients, which write again shortly after their answer: see ReturningCallers. Default false. */
  readonly awaitsCallers?: boolean;
}

/** The outcome for those records of a call that went to one partition. Either `error` or `receipt` is null. */
export interface SentPart<Receipt> {
  readonly partition: number;
  /** The positions of the part's records in the call. */
  readonly indexes: readonly number[];
  readonly error: TidelineError | null;
  readonly receipt: Receipt | null;
  /** The position of the part's first record in the batch of the receipt. */
  readonly index: number;
}

/** The receipt of a record with acks `none`. */
const SENT: AppendReceipt = { firstOffset: NO_OFFSET, lastOffset: NO_OFFSET, logTime: asLogTime(0), duplicate: false };

/**
 * The write path of a gateway and of the client: gathers the records of many callers into one batch per partition, in order. Records are
 * sent in a session, so each takes effect once, even across a leader failure. If the log has no sessions, a write whose answer was lost has
 * the outcome `unknown`.
 */
export class BatchingProducer<Receipt extends AppendReceipt = AppendReceipt> implements LaneOwner<Receipt> {
  private readonly topics = new Map<string, TopicLanes<Receipt>>();
  private readonly options: Required<SharedProducerOptions>;
  /** Memory that all lanes reuse. Undefined if the port may keep batches; each batch is then allocated anew. */
  private readonly memory: BatchMemory | undefined;
  private queuedRecords = 0;
  private queuedBytes = 0;
  private closed = false;
  private idleListeners: (() => void)[] = [];

  constructor(
    readonly port: AppendPort<Receipt>,
    options: SharedProducerOptions = {},
  ) {
    if (port.releasesBatches === true) this.memory = new ReusedMemory();
    this.options = {
      batchBytesMax: 1024 * 1024,
      batchRecordsMax: 16_384,
      // A log remembers the last 8 batches of a session: a retry of any of these is recognised.
      inflightBatchesMax: 7,
      pipelineBytesMin: 32 * 1024,
      queuedRecordsMax: 200_000,
      queuedBytesMax: 64 * 1024 * 1024,
      timeoutMs: 10_000,
      clock: systemClock,
      scheduler: systemScheduler,
      awaitsCallers: false,
      ...options,
    };
  }

  get laneOptions(): LaneOwner<Receipt>['laneOptions'] {
    return { ...this.options, memory: this.memory, ended: (records, bytes) => this.count(-records, -bytes) };
  }

  /** Number of records that are queued or in flight. */
  get pendingRecords(): number {
    return this.queuedRecords;
  }

  get pendingBytes(): number {
    return this.queuedBytes;
  }

  /**
   * Queues a copy of one record. `done` gets the receipt of its batch and the record's index in the batch.
   * @throws TidelineError `overloaded` · `key-too-large` · `record-too-large` · `bad-request` · `shutting-down`; `done` is then not called
   */
  send(target: AppendTarget, record: RecordInput, acks: ProducerAcks, done: AppendCompletion<Receipt>): void {
    const bytes = recordBytes(record);
    this.admit();
    this.lanesOf(target).add(target.partition, record, this.addOptions(acks, bytes), this.completionFor(acks, done));
  }

  /**
   * Queues several records atomically: they go in one batch and get consecutive offsets.
   * @throws TidelineError as `send` · `request-too-large` · `bad-request` for an empty list
   */
  sendAll(
    target: AppendTarget,
    records: readonly RecordInput[],
    acks: ProducerAcks,
    done: AppendCompletion<Receipt>,
    limits?: RecordLimits,
  ): void {
    if (records.length === 0) throw new TidelineError('bad-request', 'no records');
    let bytes = 0;
    for (const record of records) bytes += recordBytes(record, limits);
    if (bytes > REQUEST_BYTES_MAX) {
      throw new TidelineError('request-too-large', `${bytes} bytes in one batch`, {
        details: { limit: REQUEST_BYTES_MAX },
      });
    }
    this.admit();
    this.lanesOf(target).add(target.partition, records, this.addOptions(acks, bytes), this.completionFor(acks, done));
  }

  /**
   * Queues records for one partition as `sendAll` does, but a split may divide them among several. Resolves when all parts are
   * settled, and rejects with the errors that `sendAll` throws.
   */
  sendDivisible(
    target: AppendTarget,
    records: readonly RecordInput[],
    acks: ProducerAcks,
    limits?: RecordLimits,
  ): Promise<SentPart<Receipt>[]> {
    return new Promise((resolve) => {
      this.sendAll(target, records, acks, this.completionOfPart(target, [...records.keys()], acks, resolve), limits);
    });
  }

  private completionOfPart(
    target: AppendTarget,
    indexes: readonly number[],
    acks: ProducerAcks,
    resolve: (parts: SentPart<Receipt>[] | Promise<SentPart<Receipt>[]>) => void,
  ): AppendCompletion<Receipt> {
    const done: AppendCompletion<Receipt> = (error, receipt, index) =>
      resolve([{ partition: receipt?.partition ?? target.partition, indexes, error, receipt, index }]);
    const scatter = (partOf: readonly number[], records: readonly RecordInput[]): void => {
      const parts = [...new Set(partOf)].map((partition) => {
        const isIn = (_: unknown, i: number): boolean => partOf[i] === partition;
        return new Promise<SentPart<Receipt>[]>((resolvePart) => {
          const completion = this.completionOfPart({ ...target, partition }, indexes.filter(isIn), acks, resolvePart);
          this.lanesOf(target).add(
            partition,
            records.filter(isIn),
            this.addOptions(acks, this.options.batchBytesMax),
            completion,
          );
        });
      });
      resolve(Promise.all(parts).then((each) => each.flat()));
    };
    return Object.assign(done, { scatter });
  }

  /** Resolves when no record is pending. It never rejects: errors go to the callback of each record. */
  flush(): Promise<void> {
    if (this.queuedRecords === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.idleListeners.push(resolve);
    });
  }

  /** Rejects further records and waits for the pending ones. */
  close(): Promise<void> {
    this.closed = true;
    return this.flush();
  }

  private admit(): void {
    if (this.closed) throw new TidelineError('shutting-down', 'the producer is closed');
    const { queuedRecordsMax, queuedBytesMax } = this.options;
    if (this.queuedRecords < queuedRecordsMax && this.queuedBytes < queuedBytesMax) return;
    throw new TidelineError('overloaded', `${this.queuedRecords} records of ${this.queuedBytes} bytes wait already`, {
      details: { queuedRecordsMax, queuedBytesMax },
    });
  }

  private addOptions(acks: ProducerAcks, bytes: number): { readonly acks: BatchAcks; readonly bytes: number } {
    return { acks: acks === 'applied' ? 'applied' : 'quorum', bytes };
  }

  /** Returns the callback for the batch's answer. With acks `none`, `done` is called at the end of this turn instead. */
  private completionFor(acks: ProducerAcks, done: AppendCompletion<Receipt>): AppendCompletion<Receipt> {
    if (acks !== 'none') return done;
    // The cast is safe: only acks `applied` uses the fields that `Receipt` adds.
    this.options.scheduler.defer(() => done(null, SENT as Receipt, 0));
    return done.scatter ? Object.assign(() => undefined, { scatter: done.scatter }) : () => undefined;
  }

  private lanesOf({ topic }: AppendTarget): TopicLanes<Receipt> {
    let lanes = this.topics.get(topic);
    if (lanes !== undefined) return lanes;
    this.forgetDeletedTopics();
    this.topics.set(topic, (lanes = new TopicLanes(topic, this)));
    return lanes;
  }

  private forgetDeletedTopics(): void {
    // The map is searched only when it has doubled, so that adding a topic stays cheap.
    if (this.port.layoutOf === undefined || !Number.isInteger(Math.log2(this.topics.size))) return;
    for (const [topic, lanes] of this.topics) if (lanes.isIdle && !this.port.layoutOf(topic)) this.topics.delete(topic);
  }

  count(records: number, bytes: number): void {
    this.queuedRecords += records;
    this.queuedBytes += bytes;
    if (this.queuedRecords > 0 || this.idleListeners.length === 0) return;
    const listeners = this.idleListeners;
    this.idleListeners = [];
    for (const listener of listeners) listener();
  }
}
