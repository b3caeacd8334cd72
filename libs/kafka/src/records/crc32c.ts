import { wordsOf } from '#kernel';
import { FOLD_BYTES, newFold, type Fold } from './crc32c-fold.js';

/** Castagnoli's polynomial, reversed: the checksum of Kafka's record batches. `zlib.crc32` has another one. */
const POLYNOMIAL = 0x82f63b78;
const SLICES = 16;

/** Sixteen tables of 256 entries, one after the other, so that sixteen bytes are taken in at a time. */
const table = new Int32Array(SLICES * 256);
for (let byte = 0; byte < 256; byte++) {
  let sum = byte;
  for (let bit = 0; bit < 8; bit++) sum = sum & 1 ? (sum >>> 1) ^ POLYNOMIAL : sum >>> 1;
  table[byte] = sum;
}
for (let at = 256; at < table.length; at++) table[at] = (table[at - 256] >>> 8) ^ table[table[at - 256] & 0xff];

const sumByTables = (sumBefore: number, bytes: Uint8Array): number => {
  const words = wordsOf(bytes);
  const t = table;
  let sum = sumBefore;
  let at = 0;
  for (const last = bytes.length - SLICES; at <= last; at += SLICES) {
    const a = sum ^ words.getInt32(at, true);
    const b = words.getInt32(at + 4, true);
    const c = words.getInt32(at + 8, true);
    const d = words.getInt32(at + 12, true);
    // The words that do not depend on the sum come first, so that the processor works on them ahead.
    sum =
      t[0x300 + (d & 0xff)] ^
      t[0x200 + ((d >>> 8) & 0xff)] ^
      t[0x100 + ((d >>> 16) & 0xff)] ^
      t[d >>> 24] ^
      t[0x700 + (c & 0xff)] ^
      t[0x600 + ((c >>> 8) & 0xff)] ^
      t[0x500 + ((c >>> 16) & 0xff)] ^
      t[0x400 + (c >>> 24)] ^
      t[0xb00 + (b & 0xff)] ^
      t[0xa00 + ((b >>> 8) & 0xff)] ^
      t[0x900 + ((b >>> 16) & 0xff)] ^
      t[0x800 + (b >>> 24)] ^
      t[0xf00 + (a & 0xff)] ^
      t[0xe00 + ((a >>> 8) & 0xff)] ^
      t[0xd00 + ((a >>> 16) & 0xff)] ^
      t[0xc00 + (a >>> 24)];
  }
  for (; at < bytes.length; at++) sum = t[(sum ^ bytes[at]) & 0xff] ^ (sum >>> 8);
  return sum;
};

/** The fold is created on first use, because most processes never check a long message. It is null where the runtime cannot run it. */
let fold: Fold | null | undefined;

export const crc32c = (bytes: Uint8Array): number => {
  if (bytes.length >= FOLD_BYTES.min && fold === undefined) fold = newFold();
  if (bytes.length < FOLD_BYTES.min || !fold) return ~sumByTables(-1, bytes) >>> 0;
  let sum = -1;
  for (let at = 0; at < bytes.length; at += FOLD_BYTES.max) {
    const piece = bytes.subarray(at, at + FOLD_BYTES.max);
    sum = piece.length < FOLD_BYTES.min ? sumByTables(sum, piece) : sumByTables(0, fold(sum, piece));
  }
  return ~sum >>> 0;
};
