import { ALSO, decodeOp } from './op-v1.js';
import {
  BatchBuilder,
  batchIsContinued,
  batchIsControl,
  batchLength,
  forEachBatch,
  type BatchSession,
  type RecordInput,
} from './record-batch-v1.js';
import { idempotencySession } from './session.js';

/**
 * A transaction that exceeds one batch is a run of batches. All but the last are marked as continued, by a sequence without a
 * session, which readers of the first release ignore. The leader appends them at once, so they are adjacent in the log. The batches are
 * short, so that heartbeats and other clients' requests are not blocked while they are sent.
 *
 *     … | continued | continued | last, with the idempotency key | …    takes effect when the last one is committed
 *     … | continued | no-op of the next leader | …                      has no effect: the leader died before a majority had all of them
 */
const BATCH_BYTES = 1024 * 1024;
const CONTINUED: BatchSession = { low: 0, high: 0, sequence: 1 };

/** Tests set `batchBytesMax` to get shorter batches. */
export interface RunOptions {
  readonly createTime: number;
  readonly batchBytesMax: number;
}

/** Returns the concatenated batches, as `CommandLog.append` takes them. */
export const encodeTransaction = (records: readonly RecordInput[], key: string, options: RunOptions): Buffer =>
  encodeRun(records, { continued: CONTINUED, last: idempotencySession(key) }, options);

/** Encodes records as one batch or several, with the sessions that mark the last batch and those before it. */
export const encodeRun = (
  records: readonly RecordInput[],
  { continued, last }: { readonly continued: BatchSession; readonly last: BatchSession },
  { createTime, batchBytesMax }: RunOptions,
): Buffer => {
  const builder = new BatchBuilder(() => createTime);
  const batchBytes = Math.min(BATCH_BYTES, batchBytesMax);
  const batches: Buffer[] = [];
  for (const [i, record] of records.entries()) {
    builder.add(record);
    if (builder.byteLength < batchBytes || i === records.length - 1 || belongsToNext(record)) continue;
    batches.push(builder.finish(continued));
  }
  return Buffer.concat([...batches, builder.finish(last)]);
};

/** A command on several keys stays in one batch with the `also` records before it, which name its keys. */
const belongsToNext = ({ op }: RecordInput): boolean => op !== undefined && decodeOp(op).name === ALSO;

/** Splits a transaction into its batches, each in its own buffer. Returns null unless `run` is a whole transaction of several. */
export const batchesOfTransaction = (run: Buffer): readonly Buffer[] | null => {
  if (!(batchLength(run) < run.length)) return null;
  const batches: Buffer[] = [];
  let bytes = 0;
  forEachBatch(run, (at, length) => {
    batches.push(Buffer.from(run.subarray(at, at + length)));
    bytes += length;
  });
  const isWhole = batches.every((batch, i) => batchIsContinued(batch) === i < batches.length - 1);
  return bytes === run.length && batches.length > 1 && isWhole ? batches : null;
};

/**
 * Holds back a transaction's batches until the last one has arrived, and drops those of a transaction that was cut off. Readers that build
 * state from a log use it, so that a transaction takes effect atomically.
 */
export class WholeTransactions {
  private begun: Buffer[] = [];

  /** Takes the next committed batches of the log, and returns those that may be applied now, together. */
  take(next: Buffer): Buffer {
    const { begun } = this;
    if (begun.length === 0) return this.wholeOf(next);
    begun.push(Buffer.from(next));
    if (areAllContinued(next)) return NOTHING;
    this.begun = [];
    return this.wholeOf(Buffer.concat(begun));
  }

  private wholeOf(batches: Buffer): Buffer {
    const whole: Buffer[] = [];
    let start = 0;
    let transactionAt = 0;
    let isOpen = false;
    forEachBatch(batches, (at) => {
      if (isOpen && batchIsControl(batches, at)) {
        whole.push(batches.subarray(start, transactionAt));
        start = at;
        isOpen = false;
      }
      if (!isOpen) transactionAt = at;
      isOpen = batchIsContinued(batches, at);
    });
    if (!isOpen && whole.length === 0) return batches;
    if (isOpen) this.begun = [Buffer.from(batches.subarray(transactionAt))];
    whole.push(batches.subarray(start, isOpen ? transactionAt : batches.length));
    return whole.length === 1 ? whole[0] : Buffer.concat(whole);
  }
}

const NOTHING = Buffer.alloc(0);

const areAllContinued = (batches: Buffer): boolean => {
  let all = true;
  forEachBatch(batches, (at) => {
    all &&= batchIsContinued(batches, at);
  });
  return all;
};
