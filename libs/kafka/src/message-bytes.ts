import { TidelineError } from '#kernel';

export const malformed = (what: string): TidelineError =>
  new TidelineError('bad-request', `malformed Kafka message: ${what}`);

export const byteLengthOf = (parts: readonly Uint8Array[]): number =>
  parts.reduce((sum, { length }) => sum + length, 0);

/** Most bytes of an unsigned varint with 32 bits. */
const VARINT_BYTES_MAX = 5;

/** About the memory that answering one topic, partition or group of a request takes. */
const ELEMENT_BYTES = 1024;

/** Reads a message of Kafka's protocol. Every length is checked against the remaining bytes before anything is allocated. */
export class KafkaReader {
  /** The memory that the elements of all arrays may take together; see `countElement`. */
  elementBytesMax = Infinity;
  /** The bytes of the texts that have been read in the structs around the present position. */
  outerTextBytes = 0;
  private elementBytes = 0;
  private position = 0;

  /** `flexible`: lengths are varints, and structs end in tagged fields. */
  constructor(
    private readonly bytes: Buffer,
    public flexible = false,
  ) {}

  get remaining(): number {
    return this.bytes.length - this.position;
  }

  int8(): number {
    return this.bytes.readInt8(this.take(1));
  }

  int16(): number {
    return this.bytes.readInt16BE(this.take(2));
  }

  int32(): number {
    return this.bytes.readInt32BE(this.take(4));
  }

  /** Exact up to 2^53; what Kafka counts with 64 bits stays below. */
  int64(): number {
    return Number(this.bytes.readBigInt64BE(this.take(8)));
  }

  unsignedVarint(): number {
    let value = 0;
    for (let shift = 0; shift < 7 * VARINT_BYTES_MAX; shift += 7) {
      const byte = this.bytes[this.take(1)];
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
    throw malformed('a varint of more than 32 bits');
  }

  /** Reads a length in this message's encoding; −1 stands for null. */
  length(fixed: 'int16' | 'int32'): number {
    const length = this.flexible ? this.unsignedVarint() - 1 : this[fixed]();
    if (length > this.remaining) throw malformed(`a length of ${length} where ${this.remaining} bytes are left`);
    return length;
  }

  /**
   * Counts an element of an array. It also counts with the texts around it, since a topic's name goes into the look-up and the error of each
   * of its partitions. @throws TidelineError `request-too-large`
   */
  countElement(): void {
    if ((this.elementBytes += ELEMENT_BYTES + this.outerTextBytes) <= this.elementBytesMax) return;
    const most = Math.floor(this.elementBytesMax / (ELEMENT_BYTES + this.outerTextBytes));
    const message = `a request with these names has at most ${most} topics, partitions or other items (--request-memory)`;
    throw new TidelineError('request-too-large', message);
  }

  /** Returns the next bytes, which share the message's memory. */
  lend(length: number): Buffer {
    const start = this.take(length);
    return this.bytes.subarray(start, start + length);
  }

  /** Skips the tagged fields at the end of a struct. None of them is needed. */
  skipTaggedFields(): void {
    this.taggedFields(() => undefined);
  }

  taggedFields(visit: (tag: number, bytes: Buffer) => void): void {
    if (!this.flexible) return;
    for (let count = this.unsignedVarint(); count > 0; count--)
      visit(this.unsignedVarint(), this.lend(this.unsignedVarint()));
  }

  private take(length: number): number {
    const start = this.position;
    if (length > this.remaining) throw malformed('it ends too early');
    this.position += length;
    return start;
  }
}

const FIRST_CAPACITY = 512;
/** Shorter parts are copied, which costs less than handing them to a socket one by one. */
const SHARED_BYTES_MIN = 8 * 1024;

/** Writes a message of Kafka's protocol into a buffer that grows. */
export class KafkaWriter {
  private bytes = Buffer.allocUnsafe(FIRST_CAPACITY);
  private position = 0;
  /** The parts that are not copied, each with the position in `bytes` before which it belongs. */
  private readonly shared: { readonly at: number; readonly part: Uint8Array }[] = [];

  /** `bytesMax` limits the bytes that are copied. */
  constructor(
    public flexible = false,
    private readonly bytesMax = Infinity,
  ) {}

  int8(value: number): void {
    const at = this.reserve(1);
    this.bytes.writeInt8(value, at);
  }

  int16(value: number): void {
    const at = this.reserve(2);
    this.bytes.writeInt16BE(value, at);
  }

  int32(value: number): void {
    const at = this.reserve(4);
    this.bytes.writeInt32BE(value, at);
  }

  int64(value: number): void {
    const at = this.reserve(8);
    this.bytes.writeBigInt64BE(BigInt(value), at);
  }

  unsignedVarint(value: number): void {
    let rest = value;
    while (rest >= 0x80) {
      this.int8(((rest & 0x7f) | 0x80) - 0x100);
      rest = Math.floor(rest / 0x80);
    }
    this.int8(rest);
  }

  /** Takes −1 for null. */
  length(value: number, fixed: 'int16' | 'int32'): void {
    if (this.flexible) this.unsignedVarint(value + 1);
    else this[fixed](value);
  }

  raw(value: Uint8Array): void {
    const at = this.reserve(value.length);
    this.bytes.set(value, at);
  }

  /** Writes bytes like `raw`, but may keep a reference to them instead of a copy. They must not change afterwards. */
  share(part: Uint8Array): void {
    if (part.length < SHARED_BYTES_MIN) this.raw(part);
    else this.shared.push({ at: this.position, part });
  }

  noTaggedFields(): void {
    if (this.flexible) this.unsignedVarint(0);
  }

  /** Returns the bytes that were written. Nothing may be written after. */
  finish(): Buffer {
    return this.shared.length === 0 ? this.bytes.subarray(0, this.position) : Buffer.concat(this.finishInParts());
  }

  /** Ends like `finish`, without copying the shared parts. */
  finishInParts(): Uint8Array[] {
    const parts: Uint8Array[] = [];
    let start = 0;
    for (const { at, part } of this.shared) {
      if (at > start) parts.push(this.bytes.subarray(start, at));
      parts.push(part);
      start = at;
    }
    if (this.position > start) parts.push(this.bytes.subarray(start, this.position));
    return parts;
  }

  private reserve(length: number): number {
    const at = this.position;
    this.position += length;
    if (this.position > this.bytes.length) {
      if (this.position > this.bytesMax)
        throw new TidelineError('request-too-large', `an answer has at most ${this.bytesMax} bytes (--request-memory)`);
      const larger = Buffer.allocUnsafe(Math.min(Math.max(2 * this.bytes.length, this.position), this.bytesMax));
      this.bytes.copy(larger, 0, 0, at);
      this.bytes = larger;
    }
    return at;
  }
}
