import { TidelineError } from '#kernel';
import { malformed } from '../message-bytes.js';

/** The default limit on the decompressed bytes of one batch. */
export const UNPACKED_BYTES_MAX = 16 * 1024 * 1024;

export const unpacksTooLarge = (bytesMax: number): TidelineError =>
  new TidelineError('record-too-large', `the records of a batch unpack to more than ${bytesMax} bytes`);

/** The output buffer of LZ4 and Snappy, which append literals and repeat earlier output. */
export class UnpackedBytes {
  length = 0;
  private bytes: Buffer;

  constructor(
    capacity: number,
    readonly bytesMax: number,
  ) {
    this.bytes = Buffer.allocUnsafe(Math.min(capacity, bytesMax));
  }

  literal(source: Buffer, start: number, length: number): void {
    if (start + length > source.length) throw malformed('compressed records end too early');
    this.reserve(length);
    source.copy(this.bytes, this.length, start, start + length);
    this.length += length;
  }

  repeat(distance: number, length: number): void {
    if (distance === 0 || distance > this.length) throw malformed('compressed records refer to what is not there');
    this.reserve(length);
    const { bytes, length: at } = this;
    if (distance >= length) bytes.copyWithin(at, at - distance, at - distance + length);
    else for (let to = at; to < at + length; to++) bytes[to] = bytes[to - distance];
    this.length += length;
  }

  finish(): Buffer {
    return this.bytes.subarray(0, this.length);
  }

  private reserve(length: number): void {
    const needed = this.length + length;
    if (needed <= this.bytes.length) return;
    if (needed > this.bytesMax) throw unpacksTooLarge(this.bytesMax);
    const larger = Buffer.allocUnsafe(Math.min(Math.max(2 * this.bytes.length, needed), this.bytesMax));
    this.bytes.copy(larger, 0, 0, this.length);
    this.bytes = larger;
  }
}
