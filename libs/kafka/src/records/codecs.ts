import { promisify } from 'node:util';
import * as zlib from 'node:zlib';
import { malformed } from '../message-bytes.js';
import {
  BATCH_HEAD_BYTES,
  withPackedRecords,
  type CodecName,
  type KafkaBatch,
  type KafkaRecord,
} from './record-batch.js';
import { KafkaRecordCursor } from './record-cursor.js';
import { packLz4, unpackLz4 } from './lz4.js';
import { packSnappy, unpackSnappy } from './snappy.js';
import { UNPACKED_BYTES_MAX, unpacksTooLarge } from './unpacked-bytes.js';

type Unpack = (packed: Buffer, bytesMax: number) => Buffer;

const withZlib =
  (unpack: (packed: Buffer, options: { readonly maxOutputLength: number }) => Buffer): Unpack =>
  (packed, bytesMax) => {
    try {
      return unpack(packed, { maxOutputLength: bytesMax });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') throw unpacksTooLarge(bytesMax);
      throw malformed(`compressed records: ${(error as Error).message}`);
    }
  };

const unpackers: Record<CodecName, Unpack> = {
  none: (packed) => packed,
  gzip: withZlib(zlib.gunzipSync),
  snappy: unpackSnappy,
  lz4: unpackLz4,
  zstd: withZlib(zlib.zstdDecompressSync),
};

/** Returns a cursor before the batch's first record, for any codec. @throws (rejects) TidelineError `bad-request` | `record-too-large` */
export const openRecords = async (batch: KafkaBatch, bytesMax = UNPACKED_BYTES_MAX): Promise<KafkaRecordCursor> =>
  new KafkaRecordCursor(batch, unpackers[batch.codec](batch.payload, bytesMax));

/** The records of a batch as objects. @throws (rejects) as `openRecords` */
export const recordsOf = async (batch: KafkaBatch): Promise<KafkaRecord[]> => {
  const records: KafkaRecord[] = [];
  for (const cursor = await openRecords(batch); cursor.next();) records.push(cursor.record);
  return records;
};

/** Smaller batches gain too little from compression. */
const COMPRESSED_BYTES_MIN = 200;
const gzip = promisify(zlib.gzip);

const packers: Record<CodecName, (plain: Buffer) => Buffer | Promise<Buffer>> = {
  none: (plain) => plain,
  gzip: (plain) => gzip(plain, { level: 1 }),
  snappy: packSnappy,
  lz4: packLz4,
  zstd: (plain) => promisify(zlib.zstdCompress)(plain),
};

/** The codecs that `compressBatch` takes. */
export const WRITTEN_CODECS = Object.keys(packers) as readonly CodecName[];

/** Compresses the records of an uncompressed batch. Resolves with the batch itself if that would not be shorter. */
export const compressBatch = async (plain: Buffer, codec: CodecName = 'none'): Promise<Buffer> => {
  if (plain.length < COMPRESSED_BYTES_MIN) return plain;
  const records = await packers[codec](plain.subarray(BATCH_HEAD_BYTES));
  return BATCH_HEAD_BYTES + records.length < plain.length ? withPackedRecords(plain, codec, records) : plain;
};
