import { BatchWriter, type KafkaRecord } from '#kafka';
import type { BatchAnswer, SinkWriter } from '#kafka-log';
import { murmur2 } from '#kernel';
import type { OutletBatch } from './outlet-batches.js';

/*
 * An encoded key has other bytes than ours, and so belongs in another partition: the one in which Java's producer would put it. The
 * records of one of our batches then spread over several of Kafka's, and Kafka may take some of those and refuse others. A position
 * cannot say that. So the outlet abandons such a transaction, and its next run sends each suspect record in a write of its own.
 */

/** A record with our partition. Its offset is ours too. */
export interface PlacedRecord {
  readonly source: number;
  readonly record: KafkaRecord;
}

/** Sorts the records of our partitions' batches into Kafka's partitions. A record without a key stays in the partition of our number. */
export const placedRecords = (
  batches: Iterable<readonly [{ readonly partition: number }, OutletBatch]>,
  partitions: number,
): Map<number, PlacedRecord[]> => {
  const placed = new Map<number, PlacedRecord[]>();
  for (const [{ partition: source }, { records }] of batches) {
    for (const record of records) {
      const target = record.key === null ? source : (murmur2(record.key) & 0x7fffffff) % partitions;
      if (!placed.has(target)) placed.set(target, []);
      placed.get(target)!.push({ source, record });
    }
  }
  return placed;
};

export const batchOfPlaced = (placed: readonly PlacedRecord[], partition: number, sink: SinkWriter): Buffer => {
  const bytes = placed.reduce((sum, { record }) => sum + (record.key?.length ?? 0) + (record.value?.length ?? 0), 0);
  const writer = new BatchWriter(2 * bytes, { isProducer: true });
  for (const { record } of placed) writer.add(record);
  return writer.finish(sink.stamp(partition, placed.length));
};

/** Returns the records that may have caused a refusal: those that Kafka names, or else all. */
export const suspectsOf = (placed: readonly PlacedRecord[], answer: BatchAnswer): readonly PlacedRecord[] => {
  if ('offset' in answer) return [];
  const named = placed.filter((_, index) => answer.culprits.has(index));
  return named.length > 0 ? named : placed;
};
