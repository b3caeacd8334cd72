import { malformed } from '../message-bytes.js';
import { MATCH_MIN, blocksOf, forEachSequence } from './matches.js';
import { UNPACKED_BYTES_MAX, UnpackedBytes } from './unpacked-bytes.js';

/**
 * LZ4's frame format, as far as records need it (checksums are skipped, since the batch has its own):
 *
 *     u32 magic · u8 flags · u8 block size · [u64 content size] · u8 header checksum
 *     blocks: u32 size, highest bit: not compressed · bytes · [u32 checksum] … u32 0 · [u32 content checksum]
 *
 * A block is a list of sequences: u8 (count of literals × 16 + length of the match − 4) · literals · u16 distance. 15 in either half
 * means that bytes are added, up to and including the first below 255. The last sequence has literals only.
 */
const MAGIC = 0x184d2204;
const HAS_DICTIONARY = 1;
const HAS_CONTENT_SIZE = 8;
const HAS_BLOCK_CHECKSUMS = 16;
const NOT_COMPRESSED = 2 ** 31;
const LONGER = 15;

export const unpackLz4 = (frame: Buffer, bytesMax = UNPACKED_BYTES_MAX): Buffer => {
  const u32 = (at: number): number => {
    if (at + 4 > frame.length) throw malformed('an LZ4 frame ends too early');
    return frame.readUInt32LE(at);
  };
  if (u32(0) !== MAGIC) throw malformed('no LZ4 frame');
  const flags = frame[4];
  if (flags & HAS_DICTIONARY) throw malformed('an LZ4 frame with a dictionary');
  const out = new UnpackedBytes(4 * frame.length, bytesMax);
  let at = 7 + (flags & HAS_CONTENT_SIZE ? 8 : 0);
  for (let size = u32(at); size !== 0; size = u32(at)) {
    at += 4;
    const length = size % NOT_COMPRESSED;
    if (size >= NOT_COMPRESSED) out.literal(frame, at, length);
    else unpackBlock(frame.subarray(at, at + length), out);
    at += length + (flags & HAS_BLOCK_CHECKSUMS ? 4 : 0);
  }
  return out.finish();
};

const unpackBlock = (block: Buffer, out: UnpackedBytes): void => {
  let at = 0;
  const lengthFrom = (half: number): number => {
    let length = half;
    if (half < LONGER) return length;
    let byte: number;
    do {
      if (at >= block.length) throw malformed('an LZ4 block ends too early');
      byte = block[at++];
      length += byte;
    } while (byte === 255);
    return length;
  };
  while (at < block.length) {
    const token = block[at++];
    const literals = lengthFrom(token >> 4);
    out.literal(block, at, literals);
    at += literals;
    if (at >= block.length) return;
    if (at + 2 > block.length) throw malformed('an LZ4 block ends too early');
    const distance = block.readUInt16LE(at);
    at += 2;
    out.repeat(distance, lengthFrom(token & LONGER) + MATCH_MIN);
  }
};

/** The magic number, the flags and size of independent blocks of 64 KiB, and the checksum of those two bytes. */
const FRAME_HEAD = Buffer.from('04224d18604082', 'hex');
const FRAME_END = Buffer.alloc(4);

export const packLz4 = (plain: Buffer): Buffer =>
  Buffer.concat([FRAME_HEAD, ...blocksOf(plain).map(packBlock), FRAME_END]);

const packBlock = (block: Buffer): Buffer => {
  const out = Buffer.allocUnsafe(2 * block.length + 16);
  let at = 4;
  const writeRest = (length: number): void => {
    for (let rest = length - LONGER; rest >= 0; rest -= 255) out[at++] = Math.min(rest, 255);
  };
  forEachSequence(block, (start, end, distance, length) => {
    const extra = Math.max(0, length - MATCH_MIN);
    out[at++] = (Math.min(end - start, LONGER) << 4) | Math.min(extra, LONGER);
    writeRest(end - start);
    for (let i = start; i < end; i++) out[at++] = block[i];
    if (length > 0) at = out.writeUInt16LE(distance, at);
    writeRest(extra);
  });
  // Readers refuse a block that has grown beyond the frame's block size.
  const isShorter = at - 4 < block.length;
  out.writeUInt32LE(isShorter ? at - 4 : NOT_COMPRESSED + block.length);
  return out.subarray(0, isShorter ? at : 4 + block.copy(out, 4));
};
