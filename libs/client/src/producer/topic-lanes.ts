import { TidelineError, rightPartitionOf, unknownTopic, logTimeNow, type Layout } from '#kernel';
import { encodeBatch, keysOfRecord, recordInputsOf, type RecordInput } from '#wire';
import type { AppendPort, AppendReceipt, BatchAcks } from './append-port.js';
import { ProducerLane, type AppendCompletion, type LaneOptions, type StrandedRecords } from './producer-lane.js';

/** The producer that the lanes belong to. */
export interface LaneOwner<Receipt extends AppendReceipt> {
  readonly port: AppendPort<Receipt>;
  readonly laneOptions: Omit<LaneOptions, 'changed'>;
  /** Changes the totals of pending records. */
  count(records: number, bytes: number): void;
}

/**
 * The lanes of one topic. When the topic is split, a record for a child must not overtake one of its key that is still in the parent's lane.
 * So new records are held until every lane has been answered or refused. Then all are queued again, in order, by the new count.
 */
export class TopicLanes<Receipt extends AppendReceipt> {
  private readonly lanes: (ProducerLane<Receipt> | undefined)[] = [];
  /** The count of partitions by which the lanes were filled. */
  private partitions: number | undefined;
  /** Null unless the lanes are coming to rest. */
  private held: (StrandedRecords<Receipt> & { readonly bytes: number })[] | null = null;

  constructor(
    private readonly topic: string,
    private readonly owner: LaneOwner<Receipt>,
  ) {}

  /** Queues records that stay together in one batch. `options.bytes` is an upper bound of their size. */
  add(
    partition: number,
    records: readonly RecordInput[] | RecordInput,
    options: { readonly acks: BatchAcks; readonly bytes: number },
    done: AppendCompletion<Receipt>,
  ): void {
    const lane = this.lanes[partition] ?? this.open(partition);
    const count = Array.isArray(records) ? records.length : 1;
    if (this.held === null) return this.owner.count(count, lane.add(records, options, done));
    const copies = recordInputsOf(
      encodeBatch([records].flat(), { createTime: logTimeNow(this.owner.laneOptions.clock) }),
    );
    this.held.push({ partition, records: copies, done, ...options });
    this.owner.count(count, options.bytes);
  }

  /** Only a child's lane can overtake another one, so the count is compared when a lane is opened. */
  private open(partition: number): ProducerLane<Receipt> {
    const { topic, owner } = this;
    const partitions = owner.port.layoutOf?.(topic)?.partitions;
    if (partitions !== this.partitions && !this.isAtRest) this.held ??= [];
    this.partitions = partitions;
    const options = { ...owner.laneOptions, changed: () => this.changed(partition) };
    return (this.lanes[partition] = new ProducerLane({ topic, partition }, owner.port, options));
  }

  /** Whether no record waits or is in flight. */
  get isIdle(): boolean {
    return this.held === null && this.isAtRest;
  }

  private get isAtRest(): boolean {
    return this.lanes.every((lane) => lane?.isAtRest !== false);
  }

  private changed(partition: number): void {
    if (this.lanes[partition]!.isRefused) this.held ??= [];
    const { held, owner } = this;
    if (held === null || !this.isAtRest) return;
    const lanes = this.lanes.filter((lane) => lane !== undefined);
    const sizes = [
      ...lanes.map(({ queued }) => queued),
      ...held.map(({ records, bytes }) => ({ records: records.length, bytes })),
    ];
    const stranded = [...lanes.flatMap((lane) => lane.takeStranded()), ...held];
    const layout = owner.port.layoutOf?.(this.topic);
    this.held = null;
    this.partitions = layout?.partitions;
    for (const each of stranded) this.requeue(each, layout);
    // The old totals go last, so that the producer never seems idle in between.
    for (const { records, bytes } of sizes) owner.count(-records, -bytes);
  }

  private requeue(
    { partition: chosen, records, acks, done }: StrandedRecords<Receipt>,
    layout: Layout | undefined,
  ): void {
    const fail = (error: TidelineError): void => this.owner.laneOptions.scheduler.defer(() => done(error, null, 0));
    if (layout === undefined) return fail(unknownTopic(this.topic));
    const placeOf = (key: Uint8Array | null | undefined): number =>
      key ? rightPartitionOf(layout, key, chosen) : chosen;
    const [partition = chosen, ...others] = new Set(
      records.flatMap((record) => (record.key ? keysOfRecord(record).map(placeOf) : chosen)),
    );
    if (others.length > 0) {
      if (done.scatter)
        done.scatter(
          records.map(({ key }) => placeOf(key)),
          records,
        );
      else
        fail(
          new TidelineError(
            'cross-partition',
            `the keys are in different partitions, since topic ${this.topic} has ${layout.partitions}`,
          ),
        );
      return;
    }
    const moved: AppendCompletion<Receipt> = (error, receipt, index) =>
      done(error, receipt && { partition, ...receipt }, index);
    const bytes = records.reduce(
      (sum, { key, value, op }) => sum + (key?.length ?? 0) + (value?.length ?? 0) + (op?.length ?? 0),
      0,
    );
    this.add(
      partition,
      records,
      { acks, bytes },
      partition === chosen ? done : Object.assign(moved, { scatter: done.scatter }),
    );
  }
}
