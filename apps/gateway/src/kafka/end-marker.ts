import { writeBatch } from '#kafka';
import type { FetchedBatch } from './fetched-batches.js';

/** Version 0 and type 1 (commit); version 0 and coordinator epoch 0. */
const COMMIT_KEY = Buffer.from([0, 0, 0, 1]);
const COMMIT_VALUE = Buffer.alloc(6);

/**
 * Returns a batch that moves a consumer past an offset without giving it a record. A consumer would otherwise never reach the end of a
 * partition whose last record has nothing to show. That happens if the record is a command that has changed nothing, if its entry was
 * evicted or has expired by a TTL other than `retention.ms`, or if a child partition has replaced the entry.
 *
 * The batch is the marker of a committed transaction. Java, librdkafka and kafkajs skip it, but segmentio/kafka-go shows it as a record.
 */
export const endMarker = (offset: number): FetchedBatch => ({
  bytes: writeBatch({
    records: [{ offset, timestamp: -1, key: COMMIT_KEY, value: COMMIT_VALUE, headers: [] }],
    producerId: 0,
    producerEpoch: 0,
    isTransactional: true,
    isControl: true,
  }),
  firstOffset: offset,
  lastOffset: offset,
});
