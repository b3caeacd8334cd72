import { WORD_COPY_BYTES_MAX, copyWords, varintSize, wordsOf, writeVarint } from '#kernel';
import {
  BATCH_HEAD_BYTES,
  writeBatchHead,
  type BatchProperties,
  type KafkaHeader,
  type KafkaRecord,
} from './record-batch.js';

/** A record whose fields are ranges of another buffer. A start of −1 stands for null. */
export interface RecordRanges {
  readonly offset: number;
  readonly timestamp: number;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly valueStart: number;
  readonly valueEnd: number;
}

/** The headers of a record as ranges of another buffer. Each has four numbers: the start and end of its name, and of its value. */
export interface HeaderRanges {
  readonly count: number;
  readonly ranges: readonly number[];
  /** If present, the range of the last header's name refers to this buffer. */
  readonly lastName?: RangeSource | undefined;
}

/** The buffer that ranges refer to, with a DataView of it for copying by words. */
export interface RangeSource {
  readonly bytes: Buffer;
  readonly words: DataView;
}

/** The most bytes of a record's length. */
const LENGTH_BYTES_MAX = 5;

const zigzag = (value: number): number => (value < 0 ? -2 * value - 1 : 2 * value);

/** A number below this has one or two bytes in zigzag form. */
const SHORT_NUMBER_END = 0x2000;
/** The most bytes of a short record: its key and value, five short numbers, its attributes and its count of headers. */
const SHORT_BYTES_MAX = WORD_COPY_BYTES_MAX + 12;

const shortSize = (value: number): number => (value < 0x80 ? 1 : 2);
const writeShort = (bytes: Buffer, at: number, value: number): number => {
  if (value < 0x80) {
    bytes[at] = value;
    return at + 1;
  }
  bytes[at] = value | 0x80;
  bytes[at + 1] = value >> 7;
  return at + 2;
};

/** Nearly all numbers of a record are short, and handling them as integers is several times quicker. */
const sizeOf = (value: number): number => (value < 0x4000 ? shortSize(value | 0) : varintSize(value));
const write = (bytes: Buffer, at: number, value: number): number =>
  value < 0x4000 ? writeShort(bytes, at, value | 0) : writeVarint(bytes, at, value);

/** Returns the size of a field with its length, which is −1 for null. */
const fieldSize = (length: number): number => (length < 0 ? 1 : sizeOf(2 * length) + length);
const lengthOf = (start: number, end: number): number => (start < 0 ? -1 : end - start);

/** Writes uncompressed record batches one after the other into shared buffers. The format is drawn in record-batch.ts. */
export class BatchWriter {
  /** The number of records in the unfinished batch. */
  count = 0;
  firstOffset = 0;
  lastOffset = 0;
  largestTimestamp = 0;
  private bytes: Buffer;
  private words: DataView;
  /** The position of the unfinished batch. */
  private start = 0;
  private position = BATCH_HEAD_BYTES;
  private baseTimestamp = 0;
  /** A producer numbers the records of each batch from 0, whatever offsets they have. */
  private readonly isProducer: boolean;

  /** The first buffer has `expectedBytes`, and further ones are allocated as needed. */
  constructor(
    private readonly expectedBytes: number,
    { isProducer = false } = {},
  ) {
    this.isProducer = isProducer;
    this.bytes = Buffer.allocUnsafe(BATCH_HEAD_BYTES + expectedBytes);
    this.words = wordsOf(this.bytes);
  }

  /** Adds a record. Offsets must rise. */
  add({ offset, timestamp, key, value, headers }: KafkaRecord): void {
    const fields = headers.flatMap((header: KafkaHeader) => [Buffer.from(header.name), header.value]);
    let size = fieldSize(key?.length ?? -1) + fieldSize(value?.length ?? -1) + sizeOf(2 * headers.length);
    for (const field of fields) size += fieldSize(field?.length ?? -1);
    let at = this.begin(offset, timestamp, size);
    at = this.writeField(this.writeField(at, key), value);
    at = write(this.bytes, at, 2 * headers.length);
    for (const field of fields) at = this.writeField(at, field);
    this.position = at;
  }

  /** Adds a record straight from another buffer, and allocates nothing for it. */
  addRanges(source: RangeSource, record: RecordRanges, { count, ranges, lastName = source }: HeaderRanges): void {
    if (count === 0 && this.addsShort(source.words, record)) return;
    const { keyStart, keyEnd, valueStart, valueEnd } = record;
    let size = fieldSize(lengthOf(keyStart, keyEnd)) + fieldSize(lengthOf(valueStart, valueEnd)) + sizeOf(2 * count);
    for (let i = 0; i < 4 * count; i += 2) size += fieldSize(ranges[i + 1] - ranges[i]);
    let at = this.begin(record.offset, record.timestamp, size);
    at = this.copyField(at, source, keyStart, keyEnd);
    at = this.copyField(at, source, valueStart, valueEnd);
    at = write(this.bytes, at, 2 * count);
    for (let i = 0; i < 4 * count; i += 2)
      at = this.copyField(at, i === 4 * count - 4 ? lastName : source, ranges[i], ranges[i + 1]);
    this.position = at;
  }

  /**
   * Adds the usual record, or returns false: it is short, has no headers, and lies close to the first of its batch. All its numbers are
   * small integers then, whereas `addRanges` computes with doubles.
   */
  private addsShort(source: DataView, record: RecordRanges): boolean {
    const { keyStart, keyEnd, valueStart, valueEnd, timestamp } = record;
    const offset = this.isProducer ? this.count : record.offset;
    const { bytes, words, position } = this;
    const keyBytes = keyEnd - keyStart;
    const valueBytes = valueEnd - valueStart;
    const laterMs = timestamp - this.baseTimestamp;
    const offsetsLater = offset - this.firstOffset;
    const isShort = keyBytes + valueBytes <= WORD_COPY_BYTES_MAX && position + SHORT_BYTES_MAX <= bytes.length;
    const isClose = laterMs >= 0 && laterMs < SHORT_NUMBER_END && offsetsLater < SHORT_NUMBER_END;
    if (this.count === 0 || !isShort || !isClose) return false;
    const timeDelta = laterMs << 1;
    const offsetDelta = offsetsLater << 1;
    const keyLength = keyStart < 0 ? 1 : keyBytes << 1;
    const valueLength = valueStart < 0 ? 1 : valueBytes << 1;
    const numberBytes = shortSize(timeDelta) + shortSize(offsetDelta) + shortSize(keyLength) + shortSize(valueLength);
    let at = writeShort(bytes, position, (2 + numberBytes + keyBytes + valueBytes) << 1);
    bytes[at] = 0;
    at = writeShort(bytes, writeShort(bytes, writeShort(bytes, at + 1, timeDelta), offsetDelta), keyLength);
    if (keyBytes > 0) at = copyWords(words, at, source, keyStart, keyEnd);
    at = copyWords(words, writeShort(bytes, at, valueLength), source, valueStart, valueEnd);
    bytes[at] = 0;
    this.position = at + 1;
    this.count++;
    this.lastOffset = offset;
    if (timestamp > this.largestTimestamp) this.largestTimestamp = timestamp;
    return true;
  }

  /** The size of the unfinished batch. */
  get batchBytes(): number {
    return this.position - this.start;
  }

  /** Takes back the last of a producer's several records. The arguments are those of the batch before it was added. */
  dropLast(batchBytes: number, largestTimestamp: number): void {
    this.position = this.start + batchBytes;
    this.largestTimestamp = largestTimestamp;
    this.count--;
    this.lastOffset--;
  }

  /** Returns the batch of the records added since the last call, which are at least one. */
  finish(properties: BatchProperties): Buffer {
    const { count, firstOffset, lastOffset, baseTimestamp, largestTimestamp } = this;
    const batch = this.bytes.subarray(this.start, this.position);
    writeBatchHead(batch, { count, firstOffset, lastOffset, baseTimestamp, largestTimestamp }, properties);
    this.start = this.position;
    this.position += BATCH_HEAD_BYTES;
    this.count = 0;
    return batch;
  }

  /** Writes a record up to its key, and makes room for the `size` bytes that follow. Returns their position. */
  private begin(given: number, timestamp: number, size: number): number {
    const offset = this.isProducer ? this.count : given;
    if (this.count++ === 0) {
      this.firstOffset = offset;
      this.baseTimestamp = this.largestTimestamp = timestamp;
    } else if (timestamp > this.largestTimestamp) this.largestTimestamp = timestamp;
    this.lastOffset = offset;
    const timeDelta = zigzag(timestamp - this.baseTimestamp);
    const offsetDelta = 2 * (offset - this.firstOffset);
    const length = 1 + sizeOf(timeDelta) + sizeOf(offsetDelta) + size;
    if (this.position + LENGTH_BYTES_MAX + length > this.bytes.length) this.grow(LENGTH_BYTES_MAX + length);
    const { bytes } = this;
    const attributesAt = write(bytes, this.position, 2 * length);
    bytes[attributesAt] = 0;
    return write(bytes, write(bytes, attributesAt + 1, timeDelta), offsetDelta);
  }

  /** Moves the unfinished batch to a new buffer with room for `bytes` more. */
  private grow(bytes: number): void {
    const unfinished = this.position - this.start;
    const larger = Buffer.allocUnsafe(2 * unfinished + bytes + (this.expectedBytes >> 2));
    this.bytes.copy(larger, 0, this.start, this.position);
    this.bytes = larger;
    this.words = wordsOf(larger);
    this.start = 0;
    this.position = unfinished;
  }

  private writeField(at: number, field: Uint8Array | null): number {
    const start = write(this.bytes, at, zigzag(field?.length ?? -1));
    if (field === null) return start;
    this.bytes.set(field, start);
    return start + field.length;
  }

  private copyField(at: number, source: RangeSource, start: number, end: number): number {
    const to = write(this.bytes, at, zigzag(lengthOf(start, end)));
    if (start < 0) return to;
    if (end - start <= WORD_COPY_BYTES_MAX) return copyWords(this.words, to, source.words, start, end);
    return to + source.bytes.copy(this.bytes, to, start, end);
  }
}

export interface BatchToWrite extends BatchProperties {
  /** The records in the order of their offsets, at least one. */
  readonly records: readonly KafkaRecord[];
}

const SINGLE_BATCH_BYTES = 2048;

/** Writes one batch, uncompressed. */
export const writeBatch = ({ records, ...properties }: BatchToWrite): Buffer => {
  const writer = new BatchWriter(SINGLE_BATCH_BYTES);
  for (const record of records) writer.add(record);
  return writer.finish(properties);
};
