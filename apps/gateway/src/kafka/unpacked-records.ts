import { REQUEST_MEMORY_BYTES, TidelineError } from '#kernel';
import { UNPACKED_BYTES_MAX, openRecords, type KafkaBatch, type KafkaRecord } from '#kafka';
import { SMALL_BYTES_MAX, type RequestMemory, type Reservation } from '../service/memory/request-memory.js';

/** The memory of a record's objects, from its decoding until it is in a batch of ours. */
const RECORD_OBJECT_BYTES = 512;

/** The least memory of a header's objects. Two bytes make a header, and a few kilobytes unpack to millions. */
const HEADER_OBJECT_BYTES = 64;

export interface UnpackedRecords {
  /** The records of each batch. */
  readonly records: readonly (readonly KafkaRecord[])[];
  /** Must be called when the records are appended or refused. */
  release(): void;
}

/**
 * Unpacks the batches that a request has for one partition, within the budget of requests. Together they may unpack to as much as one may.
 * @throws (rejects) TidelineError `record-too-large` · `overloaded` · `bad-request`
 */
export const unpackRecords = async (
  batches: readonly KafkaBatch[],
  memory: RequestMemory,
): Promise<UnpackedRecords> => {
  const count = batches.reduce((sum, batch) => sum + Math.max(0, batch.count), 0);
  const objectBytes = count * RECORD_OBJECT_BYTES;
  if (objectBytes > memory.bytesMax) {
    const most = Math.floor(memory.bytesMax / RECORD_OBJECT_BYTES);
    const message = `a request has ${count} records for one partition, and --request-memory allows ${most}`;
    throw new TidelineError('record-too-large', message);
  }
  const isPacked = batches.some(({ codec }) => codec !== 'none');
  const atMost = objectBytes + (isPacked ? UNPACKED_BYTES_MAX : 0);
  let reservation: Reservation | null = atMost > SMALL_BYTES_MAX ? await memory.reserve(atMost) : null;
  try {
    const records: KafkaRecord[][] = [];
    const headersMax = Math.floor(Math.max(memory.bytesMax, REQUEST_MEMORY_BYTES) / HEADER_OBJECT_BYTES);
    let headers = 0;
    let unpackedBytes = 0;
    for (const batch of batches) {
      const cursor = await openRecords(batch);
      if (batch.codec !== 'none') unpackedBytes += cursor.bytes.length;
      if (unpackedBytes > UNPACKED_BYTES_MAX)
        throw new TidelineError(
          'record-too-large',
          `the batches of one partition unpack to more than ${UNPACKED_BYTES_MAX} bytes`,
        );
      const ofBatch: KafkaRecord[] = [];
      while (cursor.next()) {
        if ((headers += cursor.headerCount) > headersMax)
          throw new TidelineError(
            'record-too-large',
            `the records of one partition have more than ${headersMax} headers (--request-memory)`,
          );
        ofBatch.push(cursor.record);
      }
      records.push(ofBatch);
    }
    // The objects are soon gone, and the unpacked bytes stay until they are appended, beside their copy in our batch.
    reservation = reservation?.resized(2 * unpackedBytes) ?? null;
    return { records, release: () => reservation?.release() };
  } catch (error) {
    reservation?.release();
    throw error;
  }
};
