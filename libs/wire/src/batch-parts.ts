import { asOffset, type LogTime, type Offset } from '#kernel';
import {
  BatchBuilder,
  ControlKind,
  batchCreateTime,
  batchFirstOffset,
  batchGroup,
  batchLastOffset,
  batchLogTime,
  batchTerm,
  encodeControlBatch,
  stampBatch,
  type BatchStamp,
  type RecordInput,
} from './record-batch-v1.js';

const NO_PAYLOAD = Buffer.alloc(0);
/** A part ends when it has this many bytes. */
const PART_BYTES = 1024 * 1024;
/** The most offsets that one batch can take. */
const BATCH_OFFSETS_MAX = 2 ** 32 - 1;

/** Builds batches of records whose offsets have gaps. Control batches, which readers of every release skip, take the offsets between. */
export class BatchParts {
  private readonly builder: BatchBuilder;
  private readonly createTime: number;
  /** The stamp of the next part. */
  private stamp: BatchStamp;

  /** The parts are added to `made`. */
  constructor(
    { createTime, ...stamp }: BatchStamp & { readonly createTime: number },
    private readonly made: Buffer[],
  ) {
    this.createTime = createTime;
    this.builder = new BatchBuilder(() => createTime, 512);
    this.stamp = stamp;
  }

  /** Begins the parts that take the place of one batch. */
  static replacing(batch: Buffer, made: Buffer[]): BatchParts {
    const stamp = { firstOffset: batchFirstOffset(batch), term: batchTerm(batch), logTime: batchLogTime(batch) };
    return new BatchParts({ ...stamp, group: batchGroup(batch), createTime: batchCreateTime(batch) }, made);
  }

  /** Offsets rise from call to call. */
  add(offset: Offset, record: RecordInput, logTime: LogTime = this.stamp.logTime): void {
    const { builder, stamp } = this;
    const follows = offset === stamp.firstOffset + builder.recordCount && logTime === stamp.logTime;
    if (!follows || builder.byteLength >= PART_BYTES) {
      this.skipTo(offset);
      this.stamp = { ...this.stamp, logTime };
    }
    builder.add(record);
  }

  /** Finishes the records added so far, and covers the offsets from there up to `next`. */
  skipTo(next: Offset): void {
    if (this.builder.recordCount > 0) this.push(this.builder.finish());
    while (this.stamp.firstOffset < next) {
      const offsets = Math.min(next - this.stamp.firstOffset, BATCH_OFFSETS_MAX);
      this.push(encodeControlBatch(ControlKind.TimeRecord, NO_PAYLOAD, this.createTime, offsets));
    }
  }

  private push(part: Buffer): void {
    stampBatch(part, this.stamp);
    this.stamp = { ...this.stamp, firstOffset: asOffset(batchLastOffset(part) + 1) };
    this.made.push(part);
  }
}
