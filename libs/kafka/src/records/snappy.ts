import { writeVarint } from '#kernel';
import { malformed } from '../message-bytes.js';
import { blocksOf, forEachSequence } from './matches.js';
import { UNPACKED_BYTES_MAX, UnpackedBytes, unpacksTooLarge } from './unpacked-bytes.js';

/**
 * Snappy's plain format: the uncompressed length as a varint, then elements whose kind is in the lowest two bits of their first byte:
 *
 *     0  literals: length − 1 in the upper six bits, or from 60 on in the 1 to 4 bytes that follow
 *     1  a match of 4 to 11 bytes, distance in 11 bits        2, 3  a match of 1 to 64 bytes, distance in the next 2 or 4 bytes
 *
 * Java's clients put it into frames: "\x82SNAPPY\0", two int32 for versions, and blocks, each after its length as big-endian int32.
 */
const FRAMED = Buffer.from('\x82SNAPPY\0', 'latin1');
const FRAME_HEAD_BYTES = 16;
const LONG_LITERALS = 60;

export const unpackSnappy = (packed: Buffer, bytesMax = UNPACKED_BYTES_MAX): Buffer => {
  const out = new UnpackedBytes(4 * packed.length, bytesMax);
  if (!packed.subarray(0, FRAMED.length).equals(FRAMED)) {
    unpackBlock(packed, out);
    return out.finish();
  }
  for (let at = FRAME_HEAD_BYTES; at < packed.length;) {
    if (at + 4 > packed.length) throw malformed('a Snappy frame ends too early');
    const length = packed.readUInt32BE(at);
    at += 4;
    if (at + length > packed.length) throw malformed('a Snappy frame ends too early');
    unpackBlock(packed.subarray(at, at + length), out);
    at += length;
  }
  return out.finish();
};

const unpackBlock = (block: Buffer, out: UnpackedBytes): void => {
  let at = 0;
  const little = (bytes: number): number => {
    if (at + bytes > block.length) throw malformed('a Snappy block ends too early');
    at += bytes;
    return block.readUIntLE(at - bytes, bytes);
  };
  const start = out.length;
  let promised = 0;
  for (let factor = 1, byte = 0x80; byte >= 0x80; factor *= 0x80) {
    byte = little(1);
    promised += (byte & 0x7f) * factor;
    if (promised > out.bytesMax) throw unpacksTooLarge(out.bytesMax);
  }
  while (at < block.length) {
    const tag = block[at++];
    const upper = tag >> 2;
    const kind = tag & 3;
    if (kind === 0) {
      const length = (upper < LONG_LITERALS ? upper : little(upper - LONG_LITERALS + 1)) + 1;
      out.literal(block, at, length);
      at += length;
    } else if (kind === 1) out.repeat(((tag >> 5) << 8) | little(1), (upper & 7) + 4);
    else out.repeat(little(kind === 2 ? 2 : 4), upper + 1);
  }
  if (out.length - start !== promised) throw malformed('a Snappy block of another length than it says');
};

const FRAME_VERSIONS = Buffer.from([0, 0, 0, 1, 0, 0, 0, 1]);
const MATCH_MAX = 64;

/** Writes the frames of Java's clients. */
export const packSnappy = (plain: Buffer): Buffer =>
  Buffer.concat([FRAMED, FRAME_VERSIONS, ...blocksOf(plain).map(packBlock)]);

const packBlock = (block: Buffer): Buffer => {
  const out = Buffer.allocUnsafe(2 * block.length + 16);
  let at = writeVarint(out, 4, block.length);
  forEachSequence(block, (start, end, distance, length) => {
    if (end - start > LONG_LITERALS) {
      out[at] = (LONG_LITERALS + 1) << 2;
      at = out.writeUInt16LE(end - start - 1, at + 1);
    } else if (end > start) out[at++] = (end - start - 1) << 2;
    for (let i = start; i < end; i++) out[at++] = block[i];
    for (let rest = length; rest > 0; rest -= MATCH_MAX) {
      out[at] = ((Math.min(rest, MATCH_MAX) - 1) << 2) | 2;
      at = out.writeUInt16LE(distance, at + 1);
    }
  });
  out.writeUInt32BE(at - 4);
  return out.subarray(0, at);
};
