import { BATCH_HEAD_BYTES, BatchWriter, type BatchProperties, type KafkaRecord } from '#kafka';
import type { RecordEncoder } from '#kafka-log';
import { wordsOf, type Offset } from '#kernel';
import { RecordCursor, forEachBatch } from '#wire';
import { ShownHeaders, addShown, toKafka } from '../kafka/records.js';
import { batchConcerns } from '../service/records/record-reader.js';

/** Batches of our log, whose records from `from` on are unpublished. */
export interface OutletPage {
  readonly batches: Buffer;
  readonly from: Offset;
}

/** One of Kafka's record batches. */
export interface OutletBatch {
  readonly bytes: Buffer;
  /** Its records, if their keys are encoded, so that they belong in other partitions than ours. Otherwise the list is empty. */
  readonly records: readonly KafkaRecord[];
  /** Our offsets of its records. */
  readonly offsets: readonly number[];
  /** The number of its records with a timestamp before `expiringBefore`. */
  readonly expiring: number;
}

export interface BatchRules {
  /** Only a batch of one record exceeds this size. */
  readonly bytesMax: number;
  readonly isAppendTime: boolean;
  readonly expiringBefore: number;
  /** Without it, records keep their bytes. */
  readonly encoder: RecordEncoder | undefined;
  stamp(count: number): BatchProperties;
}

/** The records that a batch may have, by our offsets. */
interface RecordChoice {
  readonly from: Offset;
  readonly below: number;
  readonly except: { has(offset: number): boolean };
  readonly recordsMax: number;
  /** A record at one of these offsets gets a batch of its own. */
  readonly alone: ReadonlySet<number>;
  /** Is called for a record that cannot be encoded. Returns whether the batch goes on without it. */
  passesMisfit(offset: number, reason: string): boolean;
}

/** Returns a producer's batch of the first chosen records, as Kafka's consumers get them from our own port; null if there are none. */
export const outletBatch = (
  pages: readonly OutletPage[],
  choice: RecordChoice,
  rules: BatchRules,
): OutletBatch | null => {
  const { below, except, recordsMax, alone } = choice;
  const { bytesMax, isAppendTime, expiringBefore, encoder } = rules;
  const size = Math.min(
    bytesMax,
    pages.reduce((sum, { batches }) => sum + batches.length, BATCH_HEAD_BYTES),
  );
  const writer = new BatchWriter(size + (size >> 2), { isProducer: true });
  const [cursor, headers] = [new RecordCursor({ passesBadTimestamps: true }), new ShownHeaders()];
  const offsets: number[] = [];
  const records: KafkaRecord[] = [];
  let [expiring, isFull] = [0, false];
  for (const page of pages) {
    const [bytes, from] = [page.batches, page.from > choice.from ? page.from : choice.from];
    const source = { bytes, words: wordsOf(bytes) };
    forEachBatch(bytes, (at) => {
      if (isFull || !batchConcerns(bytes, at, from)) return;
      for (cursor.reset(bytes, at); cursor.next();) {
        const { offset } = cursor;
        isFull = offset >= below || writer.count >= recordsMax;
        if (isFull) return;
        if (offset < from || except.has(offset)) continue;
        isFull = alone.size > 0 && offsets.length > 0 && (alone.has(offset) || alone.has(offsets[0]));
        if (isFull) return;
        if (isAppendTime) cursor.timestamp = cursor.logTime;
        const { batchBytes, largestTimestamp } = writer;
        const record = encoder?.encode(toKafka(cursor.toRecord()));
        if (typeof record === 'string') {
          isFull = !choice.passesMisfit(offset, record);
          if (isFull) return;
          continue;
        }
        if (record === undefined) addShown(writer, source, cursor, headers);
        else writer.add(record);
        isFull = writer.count > 1 && writer.batchBytes > bytesMax;
        if (isFull) return writer.dropLast(batchBytes, largestTimestamp);
        offsets.push(offset);
        if (record !== undefined && encoder!.keyVersion !== null) records.push(record);
        if (cursor.timestamp < expiringBefore) expiring++;
      }
    });
    if (isFull) break;
  }
  return offsets.length === 0
    ? null
    : { bytes: writer.finish(rules.stamp(offsets.length)), records, offsets, expiring };
};
