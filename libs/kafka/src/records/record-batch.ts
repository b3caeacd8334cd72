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
    const length = bytes.readInt32BE(at + LENGTH_AT);
    if (length < BATCH_HEAD_BYTES - BYTES_BEFORE_LENGTH) throw malformed(`a batch of ${length} bytes`);
    const end = at + BYTES_BEFORE_LENGTH + length;
    if (end > bytes.length) return;
    yield readBatch(bytes.subarray(at, end));
    at = end;
  }
}

const readBatch = (bytes: Buffer): KafkaBatch => {
  const magic = bytes[16];
  if (magic !== MAGIC) throw malformed(`records of format ${magic}; this one is ${MAGIC}, of Kafka 0.11 and later`);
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

export interface BatchToWrite {
  /** The records in the order of their offsets, at least one. */
  readonly records: readonly KafkaRecord[];
  readonly producerId?: number;
  readonly producerEpoch?: number;
  readonly baseSequence?: number;
  readonly isTransactional?: boolean;
  /** The records mark the end of a transaction. */
  readonly isControl?: boolean;
}

/** One batch, uncompressed. */
export const writeBatch = ({
  records,
  producerId = -1,
  producerEpoch = -1,
  baseSequence = -1,
  isTransactional = false,
  isControl = false,
}: BatchToWrite): Buffer => {
  const [first] = records;
  const last = records.at(-1)!;
  const to = new VarintWriter(BATCH_HEAD_BYTES);
  let largestTimestamp = first.timestamp;
  for (const record of records) {
    largestTimestamp = Math.max(largestTimestamp, record.timestamp);
    to.record(record, first);
  }
  const bytes = to.finish();
  bytes.writeBigInt64BE(BigInt(first.offset), 0);
  bytes.writeInt32BE(bytes.length - BYTES_BEFORE_LENGTH, LENGTH_AT);
  bytes.writeInt32BE(-1, 12);
  bytes[16] = MAGIC;
  bytes.writeInt16BE((isTransactional ? TRANSACTIONAL : 0) | (isControl ? CONTROL : 0), 21);
  bytes.writeInt32BE(last.offset - first.offset, 23);
  bytes.writeBigInt64BE(BigInt(first.timestamp), 27);
  bytes.writeBigInt64BE(BigInt(largestTimestamp), 35);
  bytes.writeBigInt64BE(BigInt(producerId), 43);
  bytes.writeInt16BE(producerEpoch, 51);
  bytes.writeInt32BE(baseSequence, 53);
  bytes.writeInt32BE(records.length, 57);
  bytes.writeUInt32BE(crc32c(bytes.subarray(CHECKED_FROM)), 17);
  return bytes;
};

const ZIGZAG_BYTES_MAX = 10;
const zigzag = (value: number): number => (value < 0 ? -2 * value - 1 : 2 * value);
const varintBytes = (value: number): number => {
  let bytes = 1;
  for (let rest = zigzag(value); rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes++;
  return bytes;
};
const nullableSize = (value: Uint8Array | null): number =>
  value === null ? varintBytes(-1) : varintBytes(value.length) + value.length;

class VarintWriter {
  private bytes: Buffer;

  constructor(private position: number) {
    this.bytes = Buffer.allocUnsafe(16 * 1024);
  }

  record({ offset, timestamp, key, value, headers }: KafkaRecord, first: KafkaRecord): void {
    const named = headers.map((header) => ({ name: Buffer.from(header.name), value: header.value }));
    const length =
      1 +
      varintBytes(timestamp - first.timestamp) +
      varintBytes(offset - first.offset) +
      nullableSize(key) +
      nullableSize(value) +
      varintBytes(headers.length) +
      named.reduce((sum, header) => sum + nullableSize(header.name) + nullableSize(header.value), 0);
    this.reserve(length + ZIGZAG_BYTES_MAX);
    this.varint(length);
    this.bytes[this.position++] = 0;
    this.varint(timestamp - first.timestamp);
    this.varint(offset - first.offset);
    this.nullable(key);
    this.nullable(value);
    this.varint(headers.length);
    for (const header of named) {
      this.nullable(header.name);
      this.nullable(header.value);
    }
  }

  finish(): Buffer {
    return this.bytes.subarray(0, this.position);
  }

  private varint(value: number): void {
    let rest = zigzag(value);
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.bytes[this.position++] = (rest % 0x80) + 0x80;
    this.bytes[this.position++] = rest;
  }

  private nullable(value: Uint8Array | null): void {
    this.varint(value?.length ?? -1);
    if (value === null) return;
    this.bytes.set(value, this.position);
    this.position += value.length;
  }

  private reserve(length: number): void {
    const needed = this.position + length;
    if (needed <= this.bytes.length) return;
    const larger = Buffer.allocUnsafe(Math.max(2 * this.bytes.length, needed));
    this.bytes.copy(larger, 0, 0, this.position);
    this.bytes = larger;
  }
}
