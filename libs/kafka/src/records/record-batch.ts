import { malformed } from '../message-bytes.js';
import { crc32c } from './crc32c.js';

/**
 * Kafka's record batch, version 2 (magic 2), big-endian:
 *
 *      0  int64  base offset                 8  int32  bytes after this field
 *     12  int32  partition leader epoch     16  int8   magic (2)            17  uint32 CRC-32C of all after it
 *     21  int16  attributes                 23  int32  last offset − base   27  int64  base timestamp    35  int64  largest timestamp
 *     43  int64  producer id                51  int16  producer epoch       53  int32  base sequence     57  int32  count of records
 *     61  records, compressed together when the attributes say so
 *
 * A record has its length, int8 attributes, timestamp − base, offset − base, key, value, and headers (name, value). All numbers but the
 * attributes are zigzag varints; the length −1 stands for null.
 */
export const BATCH_HEAD_BYTES = 61;
const LENGTH_AT = 8;
const BYTES_BEFORE_LENGTH = 12;
const CHECKED_FROM = 21;
const MAGIC_AT = 16;
const MAGIC = 2;

export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
export type CodecName = (typeof CODECS)[number];
const CODEC_BITS = 7;
const LOG_APPEND_TIME = 8;
const TRANSACTIONAL = 16;
const CONTROL = 32;

export interface KafkaRecord {
  readonly offset: number;
  /** Ms since the epoch; −1: none. */
  readonly timestamp: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers: readonly KafkaHeader[];
}
export interface KafkaHeader {
  readonly name: string;
  readonly value: Buffer | null;
}

/** A batch whose records are not parsed yet. */
export interface KafkaBatch {
  readonly baseOffset: number;
  readonly lastOffset: number;
  /** The epoch of the leader that appended the batch; −1: none. */
  readonly leaderEpoch: number;
  readonly codec: CodecName;
  readonly isTransactional: boolean;
  /** Whether the batch is a transaction marker, without user records. */
  readonly isControl: boolean;
  /** Time of the append for all records; null: each has the producer's. */
  readonly appendTime: number | null;
  readonly baseTimestamp: number;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly count: number;
  /** The records, still compressed. */
  readonly payload: Buffer;
}

/**
 * Reads the batches of a Fetch response or a Produce request. A response may end within a batch, which is then left out.
 * @throws TidelineError `bad-request`
 */
export function* readBatches(bytes: Buffer): Generator<KafkaBatch> {
  for (let at = 0; at + BYTES_BEFORE_LENGTH <= bytes.length;) {
    const magic = bytes[at + MAGIC_AT] ?? MAGIC;
    if (magic !== MAGIC) throw malformed(`records of format ${magic}; this one is ${MAGIC}, of Kafka 0.11 and later`);
    const length = bytes.readInt32BE(at + LENGTH_AT);
    if (length < BATCH_HEAD_BYTES - BYTES_BEFORE_LENGTH) throw malformed(`a batch of ${length} bytes`);
    const end = at + BYTES_BEFORE_LENGTH + length;
    if (end > bytes.length) return;
    yield readBatch(bytes.subarray(at, end));
    at = end;
  }
}

const readBatch = (bytes: Buffer): KafkaBatch => {
  if (crc32c(bytes.subarray(CHECKED_FROM)) !== bytes.readUInt32BE(17)) throw malformed('a batch with a wrong checksum');
  const attributes = bytes.readInt16BE(21);
  const codec = CODECS[attributes & CODEC_BITS];
  if (codec === undefined) throw malformed(`compression ${attributes & CODEC_BITS}`);
  const baseOffset = Number(bytes.readBigInt64BE(0));
  const count = bytes.readInt32BE(57);
  if (count < 0) throw malformed(`a batch of ${count} records`);
  return {
    baseOffset,
    lastOffset: baseOffset + bytes.readInt32BE(23),
    leaderEpoch: bytes.readInt32BE(12),
    codec,
    isTransactional: (attributes & TRANSACTIONAL) !== 0,
    isControl: (attributes & CONTROL) !== 0,
    appendTime: attributes & LOG_APPEND_TIME ? Number(bytes.readBigInt64BE(35)) : null,
    baseTimestamp: Number(bytes.readBigInt64BE(27)),
    producerId: Number(bytes.readBigInt64BE(43)),
    producerEpoch: bytes.readInt16BE(51),
    baseSequence: bytes.readInt32BE(53),
    count,
    payload: bytes.subarray(BATCH_HEAD_BYTES),
  };
};

/** The parts of a batch's head that do not follow from its records. */
export interface BatchProperties {
  readonly producerId?: number;
  readonly producerEpoch?: number;
  readonly baseSequence?: number;
  readonly isTransactional?: boolean;
  /** The records mark the end of a transaction. */
  readonly isControl?: boolean;
  /** The records all have the time of their append. */
  readonly isAppendTime?: boolean;
}

/** The parts of a batch's head that follow from its records. */
export interface BatchContents {
  readonly count: number;
  readonly firstOffset: number;
  readonly lastOffset: number;
  readonly baseTimestamp: number;
  readonly largestTimestamp: number;
}

/** Fills in the head of a batch whose records are written. */
export const writeBatchHead = (
  bytes: Buffer,
  { count, firstOffset, lastOffset, baseTimestamp, largestTimestamp }: BatchContents,
  {
    producerId = -1,
    producerEpoch = -1,
    baseSequence = -1,
    isTransactional = false,
    isControl = false,
    isAppendTime = false,
  }: BatchProperties,
): void => {
  bytes.writeBigInt64BE(BigInt(firstOffset), 0);
  bytes.writeInt32BE(bytes.length - BYTES_BEFORE_LENGTH, LENGTH_AT);
  bytes.writeInt32BE(-1, 12);
  bytes[MAGIC_AT] = MAGIC;
  bytes.writeInt16BE(
    (isTransactional ? TRANSACTIONAL : 0) | (isControl ? CONTROL : 0) | (isAppendTime ? LOG_APPEND_TIME : 0),
    21,
  );
  bytes.writeInt32BE(lastOffset - firstOffset, 23);
  bytes.writeBigInt64BE(BigInt(baseTimestamp), 27);
  bytes.writeBigInt64BE(BigInt(largestTimestamp), 35);
  bytes.writeBigInt64BE(BigInt(producerId), 43);
  bytes.writeInt16BE(producerEpoch, 51);
  bytes.writeInt32BE(baseSequence, 53);
  bytes.writeInt32BE(count, 57);
  bytes.writeUInt32BE(crc32c(bytes.subarray(CHECKED_FROM)), 17);
};

/** Returns a copy of an uncompressed batch that has these compressed records in place of its own. */
export const withPackedRecords = (plain: Buffer, codec: CodecName, records: Buffer): Buffer => {
  const bytes = Buffer.concat([plain.subarray(0, BATCH_HEAD_BYTES), records]);
  bytes.writeInt32BE(bytes.length - BYTES_BEFORE_LENGTH, LENGTH_AT);
  bytes.writeInt16BE(bytes.readInt16BE(21) | CODECS.indexOf(codec), 21);
  bytes.writeUInt32BE(crc32c(bytes.subarray(CHECKED_FROM)), 17);
  return bytes;
};
