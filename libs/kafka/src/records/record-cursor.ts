import { wordsOf } from '#kernel';
import { malformed } from '../message-bytes.js';
import type { KafkaBatch, KafkaHeader, KafkaRecord } from './record-batch.js';

/** Fewest bytes of a record: its length, attributes, two deltas, the lengths of key and value, and the count of headers. */
const RECORD_BYTES_MIN = 7;

/**
 * A cursor over the records of a batch, which allocates nothing per record. Keys and values are positions in `bytes`, and a start of −1
 * means null. See record-batch.ts for the format.
 */
export class KafkaRecordCursor {
  /** A DataView of `bytes`, for copying by words. */
  readonly words: DataView;
  offset = 0;
  /** Ms since the epoch; −1: none. */
  timestamp = -1;
  keyStart = -1;
  keyEnd = -1;
  valueStart = -1;
  valueEnd = -1;
  headerCount = 0;
  private headersAt = 0;
  private position = 0;
  private recordsLeft: number;

  /** `bytes`: the records of the batch, decompressed. @throws TidelineError `bad-request` */
  constructor(
    private readonly batch: KafkaBatch,
    readonly bytes: Buffer,
  ) {
    if (batch.count * RECORD_BYTES_MIN > bytes.length)
      throw malformed(`${batch.count} records in ${bytes.length} bytes`);
    this.recordsLeft = batch.count;
    this.words = wordsOf(bytes);
  }

  /** Moves to the next record. False: there is none. @throws TidelineError `bad-request` */
  next(): boolean {
    if (this.recordsLeft === 0) return false;
    this.recordsLeft--;
    const { batch } = this;
    const end = this.length() + this.position;
    // The attributes, which have no meaning yet.
    this.position++;
    const timestamp = batch.baseTimestamp + this.zigzag();
    this.timestamp = batch.appendTime ?? timestamp;
    this.offset = batch.baseOffset + this.zigzag();
    const keyLength = this.nullableLength();
    this.keyStart = keyLength < 0 ? -1 : this.position;
    this.position = this.keyEnd = this.position + Math.max(0, keyLength);
    const valueLength = this.nullableLength();
    this.valueStart = valueLength < 0 ? -1 : this.position;
    this.position = this.valueEnd = this.position + Math.max(0, valueLength);
    this.headerCount = this.length();
    this.headersAt = this.position;
    for (let i = 0; i < this.headerCount; i++) {
      if (this.skipBytes() < 0) throw malformed('a header without a name');
      this.skipBytes();
    }
    if (this.position !== end) throw malformed('a record with another length than it says');
    return true;
  }

  /** The record as an object, whose buffers share the batch's memory. */
  get record(): KafkaRecord {
    const { bytes, offset, timestamp, keyStart, keyEnd, valueStart, valueEnd, position } = this;
    const headers: KafkaHeader[] = [];
    if (this.headerCount > 0) {
      this.position = this.headersAt;
      this.forEachHeader((name, value) => headers.push({ name: name.toString(), value }));
      this.position = position;
    }
    return {
      offset,
      timestamp,
      key: keyStart < 0 ? null : bytes.subarray(keyStart, keyEnd),
      value: valueStart < 0 ? null : bytes.subarray(valueStart, valueEnd),
      headers,
    };
  }

  private forEachHeader(visit: (name: Buffer, value: Buffer | null) => void): void {
    for (let i = 0; i < this.headerCount; i++) {
      const name = this.nullableBytes();
      if (name === null) throw malformed('a header without a name');
      visit(name, this.nullableBytes());
    }
  }

  /** Returns the length of the skipped bytes; −1: null. */
  private skipBytes(): number {
    const length = this.nullableLength();
    this.position += Math.max(0, length);
    return length;
  }

  private nullableBytes(): Buffer | null {
    const length = this.nullableLength();
    if (length < 0) return null;
    this.position += length;
    return this.bytes.subarray(this.position - length, this.position);
  }

  /** Up to 64 bits; exact up to 2^53. */
  private zigzag(): number {
    const { bytes } = this;
    const first = bytes[this.position];
    if (first < 0x80) {
      this.position++;
      return (first >>> 1) ^ -(first & 1);
    }
    let value = 0;
    for (let factor = 1; factor < 2 ** 70; factor *= 0x80) {
      if (this.position >= bytes.length) throw malformed('a record ends too early');
      const byte = bytes[this.position++];
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
    }
    throw malformed('a varint of more than 64 bits');
  }

  /** A length that fits into what is left; −1: null. */
  private nullableLength(): number {
    const length = this.zigzag();
    if (length < -1 || length > this.bytes.length - this.position) throw malformed(`a length of ${length} in a record`);
    return length;
  }

  /** A length or count that fits into what is left. */
  private length(): number {
    const length = this.nullableLength();
    if (length < 0) throw malformed(`a length of ${length} in a record`);
    return length;
  }
}
