import { BATCH_HEAD_BYTES, BatchWriter, type BatchProperties } from '#kafka';
import { asOffset, wordsOf, type Offset } from '#kernel';
import { RecordCursor, batchIsControl, forEachBatch } from '#wire';
import { ShownHeaders, addShown } from '../kafka/records.js';

/** Batches of our log, whose records from `from` on are unpublished. */
export interface OutletPage {
  readonly batches: Buffer;
  readonly from: Offset;
}

/** One of Kafka's record batches. */
export interface OutletBatch {
  readonly bytes: Buffer;
  readonly count: number;
  /** Our offset after its last record. */
  readonly next: Offset;
}

export interface BatchRules {
  /** Only a batch of one record exceeds this size. */
  readonly bytesMax: number;
  /** If it is given, there is one batch with at most this many records. */
  readonly recordsMax?: number | undefined;
  readonly batchesMax?: number;
  readonly isAppendTime: boolean;
  stamp(count: number): BatchProperties;
}

/** Converts pages to a producer's batches, with the records that Kafka's consumers get from our own port. */
export const outletBatches = (pages: readonly OutletPage[], rules: BatchRules): OutletBatch[] => {
  const { bytesMax, recordsMax = Infinity, batchesMax = Infinity, isAppendTime } = rules;
  const made: OutletBatch[] = [];
  const size = pages.reduce((sum, { batches }) => sum + batches.length, BATCH_HEAD_BYTES);
  const writer = new BatchWriter(size + (size >> 2), { isProducer: true });
  const [cursor, headers] = [new RecordCursor({ passesBadTimestamps: true }), new ShownHeaders()];
  let [next, isDone] = [0, false];
  const finish = (): void => {
    const { count } = writer;
    if (count > 0) made.push({ bytes: writer.finish(rules.stamp(count)), count, next: asOffset(next) });
    isDone = recordsMax < Infinity || made.length >= batchesMax;
  };
  for (const { batches: bytes, from } of pages) {
    const source = { bytes, words: wordsOf(bytes) };
    forEachBatch(bytes, (at) => {
      if (isDone || batchIsControl(bytes, at)) return;
      for (cursor.reset(bytes, at); cursor.next();) {
        const { offset } = cursor;
        if (offset < from) continue;
        if (isAppendTime) cursor.timestamp = cursor.logTime;
        const { batchBytes, largestTimestamp } = writer;
        addShown(writer, source, cursor, headers);
        if (writer.count > 1 && (writer.batchBytes > bytesMax || writer.count > recordsMax)) {
          writer.dropLast(batchBytes, largestTimestamp);
          finish();
          if (isDone) return;
          addShown(writer, source, cursor, headers);
        }
        next = offset + 1;
      }
    });
  }
  finish();
  return made;
};
