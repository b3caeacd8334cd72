/**
 * The sender of a batch, which has 16 bytes in the batch's header.
 *
 * A *session* is opened by a control batch; its id is that batch's offset, its high half is 0, and its batches are numbered
 * 1, 2, 3 … without a gap. An *idempotency key* (what a caller sends as Idempotency-Key) becomes two 53-bit numbers of its
 * SHA-256, the high one at least 2^16; its one batch has sequence 1. A *producer* numbers its records instead of its batches, as Kafka's
 * clients do, and restarts at 0 with each higher epoch: its low half is 2^52 + its id, its high half the epoch + 1, and its sequence the
 * number of the batch's first record + 1. The cluster's own writers have *bookmarks* (bookmark.ts).
 */
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { TidelineError, partitionOf, readU64, writeU32, writeU64 } from '#kernel';
import { fillerOf } from './packed-batch.js';
import {
  BATCH_HEADER_BYTES,
  batchPayloadCrc,
  batchRecordCount,
  batchSequence,
  batchSessionHigh,
  encodeBatch,
  ROUND_HIGH,
  type BatchSession,
  type RecordInput,
} from './record-batch-v1.js';

export const IDEMPOTENCY_KEY_BYTES_MAX = 255;

export const IDEMPOTENCY_HIGH_MIN = 2 ** 16;

export const idempotencySession = (key: string): BatchSession => {
  const digest = createHash('sha256').update(key).digest();
  digest[6] &= 0x1f;
  digest[7] = 0;
  digest[14] &= 0x1f;
  digest[15] = 0;
  return { low: readU64(digest, 0), high: Math.max(readU64(digest, 8), IDEMPOTENCY_HIGH_MIN), sequence: 1 };
};

/** Returns the partition for keyless records under an idempotency key, so that a retry goes to the same partition. */
export const partitionOfIdempotencyKey = (key: string, partitions: number): number =>
  partitionOf(Buffer.from(key), partitions);

/**
 * Encodes a batch that its partition appends once, however often and by whichever client it is sent under this key.
 * @throws TidelineError `bad-request`
 */
export const encodeIdempotentBatch = (records: readonly RecordInput[], key: string, nowMs: number): Buffer =>
  isPartlyTimed(records) ? encodeIdempotentAs(records, records, key, nowMs) : encodeUnderKey(records, key, nowMs);

/**
 * In such a batch the create time is the timestamp of one record, so it cannot stand for the present of the others. A batch with commands
 * gets no filler, since a gateway recognises its retry by encoding it again with other flags.
 */
const isPartlyTimed = (records: readonly RecordInput[]): boolean =>
  records.some(({ timestamp }) => (timestamp === undefined) !== (records[0].timestamp === undefined)) &&
  records.every(({ op }) => !op);

const encodeUnderKey = (records: readonly RecordInput[], key: string, nowMs: number): Buffer => {
  if (key === '' || Buffer.byteLength(key) > IDEMPOTENCY_KEY_BYTES_MAX) {
    throw new TidelineError('bad-request', `an idempotency key has 1 to ${IDEMPOTENCY_KEY_BYTES_MAX} bytes`);
  }
  // A retry must have the same payload. Timestamps are stored relative to the create time, so that is the first timestamp, if any.
  const createTime = records.find((record) => record.timestamp !== undefined)?.timestamp ?? nowMs;
  return encodeBatch(records, { createTime, session: idempotencySession(key) });
};

/** The last header of a batch whose other headers, or timestamps, differ between its retries. Its four bytes mean nothing to readers. */
export const FILLER_HEADER = 'tideline-filler';

/**
 * Encodes `records` so that a log takes them for a retry of `plain`, and the other way round. They differ only in what each attempt makes
 * anew, such as a trace's headers. A filler gives their payload the checksum by which the log recognises `plain`, as in a packed batch.
 */
export const encodeIdempotentAs = (
  records: readonly RecordInput[],
  plain: readonly RecordInput[],
  key: string,
  nowMs: number,
): Buffer => {
  const filler = Buffer.alloc(4);
  const timed = isPartlyTimed(records)
    ? records.map((record) => ({ ...record, timestamp: record.timestamp ?? nowMs }))
    : records;
  const last = timed.at(-1)!;
  const filled = timed.with(records.length - 1, {
    ...last,
    headers: [...(last.headers ?? []), { name: FILLER_HEADER, value: filler }],
  });
  const before = crc32(encodeUnderKey(filled, key, nowMs).subarray(BATCH_HEADER_BYTES, -filler.length));
  writeU32(filler, 0, fillerOf(before, batchPayloadCrc(encodeUnderKey(plain, key, nowMs))));
  return encodeUnderKey(filled, key, nowMs);
};

export const isIdempotencyKey = (sessionHigh: number): boolean => sessionHigh >= IDEMPOTENCY_HIGH_MIN;

const PRODUCER_LOW_MIN = 2 ** 52;
/** Record numbers wrap to 0 at this value. */
const PRODUCER_NUMBERS = 2 ** 31;

export interface ProducerBatch {
  readonly producerId: number;
  /** The epoch, from 0 to 32,767. */
  readonly epoch: number;
  /** The number of the first record, from 0. */
  readonly firstNumber: number;
}

export const producerSession = ({ producerId, epoch, firstNumber }: ProducerBatch): BatchSession => ({
  low: PRODUCER_LOW_MIN + producerId,
  high: epoch + 1,
  sequence: firstNumber + 1,
});

/** Returns the id of the producer whose session has this low half. */
export const producerIdOf = (sessionLow: number): number => sessionLow - PRODUCER_LOW_MIN;

export const isProducer = (sessionHigh: number): boolean => sessionHigh > 0 && sessionHigh < ROUND_HIGH.last;

/** A producer's position in a log. */
export interface ProducerPosition {
  /** High half of the producer's session: its epoch + 1. */
  readonly high: number;
  /** The number of its last record + 1. */
  readonly lastSequence: number;
}

/** Returns the producer's position after the batch with this header. */
export const producerPlace = (header: Uint8Array): ProducerPosition => ({
  high: batchSessionHigh(header),
  lastSequence: ((batchSequence(header) + batchRecordCount(header) - 2) % PRODUCER_NUMBERS) + 1,
});

/** Returns the sequence that lies `records` records before `sequence`. */
export const producerSequenceBefore = (sequence: number, records: number): number =>
  ((sequence - 1 - records + PRODUCER_NUMBERS) % PRODUCER_NUMBERS) + 1;

/** Returns whether a batch directly follows the producer's position. A higher epoch must start at 0: its later batches may overtake. */
export const followsProducer = (batch: Uint8Array, { high, lastSequence }: ProducerPosition): boolean => {
  const epochs = batchSessionHigh(batch) - high;
  return epochs >= 0 && batchSequence(batch) === (epochs === 0 ? (lastSequence % PRODUCER_NUMBERS) + 1 : 1);
};

/** Returns whether the batch's last record is at or before the producer's position in the same epoch. Numbers wrap, so half of them are. */
export const precedesProducer = (batch: Uint8Array, { high, lastSequence }: ProducerPosition): boolean => {
  const place = producerPlace(batch);
  const behind = (lastSequence - place.lastSequence + PRODUCER_NUMBERS) % PRODUCER_NUMBERS;
  return place.high === high && behind < PRODUCER_NUMBERS / 2;
};

/** Key of a session table: a number for sessions and producers, 16 characters for idempotency keys. */
export const sessionTableKey = (low: number, high: number): number | string => {
  if (!isIdempotencyKey(high)) return low;
  const bytes = Buffer.allocUnsafe(16);
  writeU64(bytes, 0, low);
  writeU64(bytes, 8, high);
  return bytes.toString('latin1');
};
