import * as zlib from 'node:zlib';
import { malformed } from '../message-bytes.js';
import type { CodecName, KafkaBatch, KafkaRecord } from './record-batch.js';
import { KafkaRecordCursor } from './record-cursor.js';
import { unpackLz4 } from './lz4.js';
import { unpackSnappy } from './snappy.js';
import { UNPACKED_BYTES_MAX, unpacksTooLarge } from './unpacked-bytes.js';
import { loadPlainZstd } from './zstd.js';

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

/** Node has Zstandard itself from 22.15 on; before, a library in JavaScript takes its place. */
const { zstdDecompressSync } = zlib as { zstdDecompressSync?: typeof zlib.gunzipSync };
const loadZstd = (): Unpack | Promise<Unpack> => (zstdDecompressSync ? withZlib(zstdDecompressSync) : loadPlainZstd());

const unpackers: Partial<Record<CodecName, Unpack>> = {
  none: (packed) => packed,
  gzip: withZlib(zlib.gunzipSync),
  snappy: unpackSnappy,
  lz4: unpackLz4,
};

/** Returns a cursor before the batch's first record, for any codec. @throws (rejects) TidelineError `bad-request` | `record-too-large` */
export const openRecords = async (batch: KafkaBatch, bytesMax = UNPACKED_BYTES_MAX): Promise<KafkaRecordCursor> => {
  const unpack = (unpackers[batch.codec] ??= await loadZstd());
  return new KafkaRecordCursor(batch, unpack(batch.payload, bytesMax));
};

/** The records of a batch as objects. @throws (rejects) as `openRecords` */
export const recordsOf = async (batch: KafkaBatch): Promise<KafkaRecord[]> => {
  const records: KafkaRecord[] = [];
  for (const cursor = await openRecords(batch); cursor.next();) records.push(cursor.record);
  return records;
};
