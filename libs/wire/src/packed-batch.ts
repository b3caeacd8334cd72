import { crc32, deflateRawSync, inflateRawSync } from 'node:zlib';
import { BATCH_BYTES_MAX, TidelineError, readU32, writeU32 } from '#kernel';
import {
  BATCH_HEADER_BYTES,
  BatchFlag,
  batchFlags,
  batchIsContinued,
  batchLength,
  batchPayloadCrc,
  headerCrcOf,
} from './record-batch-v1.js';

/**
 * A batch with the flag Packed, as logs store and replicate it since level 5. The command log unpacks it, so no view or client sees one.
 *
 *     header   that of the plain batch, with another length, flag and header checksum
 *     u32      length of the records
 *              the records, deflated (RFC 1951)
 *     u32      filler that makes the checksum of this payload equal to that of the plain records
 *
 * A log recognises a repeated batch by its payload checksum. With the filler, a retry matches however another gateway has packed it.
 */
const LENGTH_BYTES = 4;
const FILLER_BYTES = 4;
const CRC_POLYNOMIAL = 0xedb88320;

/** Smaller batches, and those that shrink by less than a tenth, stay plain. */
const PACKED_BYTES_MIN = 200;
const PACKED_SHARE_MAX = 0.9;
/** The fastest level. Higher ones save a few percent more on JSON, in several times the time. */
const DEFLATE_LEVEL = 1;

export const batchIsPacked = (bytes: Uint8Array, at = 0): boolean => (batchFlags(bytes, at) & BatchFlag.Packed) !== 0;

/** Returns the length that the batch has when it is unpacked. */
export const unpackedLength = (bytes: Uint8Array, at = 0): number =>
  batchIsPacked(bytes, at) ? BATCH_HEADER_BYTES + readU32(bytes, at + BATCH_HEADER_BYTES) : batchLength(bytes, at);

/** Returns the four bytes that lead from one CRC-32 to another, by running its register backwards. */
export const fillerOf = (from: number, to: number): number => {
  let register = ~to;
  for (let bit = 0; bit < 32; bit++) register = register < 0 ? ((register ^ CRC_POLYNOMIAL) << 1) | 1 : register << 1;
  return (register ^ ~from) >>> 0;
};

/** Returns a batch with the header of `original`, the flag switched, and room for a payload. */
const withPayloadBytes = (original: Buffer, bytes: number): Buffer => {
  const batch = Buffer.allocUnsafe(BATCH_HEADER_BYTES + bytes);
  original.copy(batch, 0, 0, BATCH_HEADER_BYTES);
  writeU32(batch, 0, batch.length);
  batch[6] ^= BatchFlag.Packed;
  writeU32(batch, 8, headerCrcOf(batch, 0));
  return batch;
};

/** Returns a plain batch of records packed, or as it is if that gains little. */
export const packBatch = (plain: Buffer): Buffer => {
  if (plain.length < PACKED_BYTES_MIN || batchFlags(plain) !== 0 || batchIsContinued(plain)) return plain;
  const records = plain.subarray(BATCH_HEADER_BYTES);
  const deflated = deflateRawSync(records, { level: DEFLATE_LEVEL });
  if (deflated.length > PACKED_SHARE_MAX * records.length) return plain;
  const packed = withPayloadBytes(plain, LENGTH_BYTES + deflated.length + FILLER_BYTES);
  const fillerAt = packed.length - FILLER_BYTES;
  writeU32(packed, BATCH_HEADER_BYTES, records.length);
  deflated.copy(packed, BATCH_HEADER_BYTES + LENGTH_BYTES);
  writeU32(packed, fillerAt, fillerOf(crc32(packed.subarray(BATCH_HEADER_BYTES, fillerAt)), batchPayloadCrc(plain)));
  return packed;
};

/** Returns one whole batch in its plain form. @throws TidelineError `storage-damaged` */
export const unpackBatch = (batch: Buffer): Buffer => {
  if (!batchIsPacked(batch)) return batch;
  try {
    const bytes = Math.min(readU32(batch, BATCH_HEADER_BYTES), BATCH_BYTES_MAX);
    const deflated = batch.subarray(BATCH_HEADER_BYTES + LENGTH_BYTES, batch.length - FILLER_BYTES);
    const records = inflateRawSync(deflated, { maxOutputLength: bytes, chunkSize: bytes + 64 });
    if (crc32(records) !== batchPayloadCrc(batch)) throw new Error('the checksum does not match');
    const plain = withPayloadBytes(batch, records.length);
    records.copy(plain, BATCH_HEADER_BYTES);
    return plain;
  } catch (cause) {
    throw new TidelineError('storage-damaged', `a batch does not unpack: ${(cause as Error).message}`, { cause });
  }
};
