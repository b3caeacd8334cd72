import { asGroupId, asOffset, asTerm, readU32, writeU32, asLogTime, type Offset } from '#kernel';
import { RecordCursor, encodeBatch, stampBatch, type ParkedEvent } from '#wire';
import type { Failure } from '../boundary/boundary.js';
import { RESERVED_KEY_PREFIX } from './definition.js';

/**
 * Events that a projection could not apply, as entries of its own map, so that they are in its snapshots.
 *
 *     key    RESERVED_KEY_PREFIX · "parked/" · offset, 16 hex digits
 *     value  512 bytes for the error (its message, a zero, its file and line; UTF-8, padded with zeros) · u32 attempts · the event as a
 *            batch of one record. A failed lookup of a stream may have more records
 *
 *     key    RESERVED_KEY_PREFIX · "parked"
 *     value  the offsets of all parked events, ascending, each a 64-bit float
 *
 * Error texts may differ from host to host. So these entries count as copied, not computed: a digest covers only their key,
 * offset and length, and the text is padded to a fixed length.
 */
const ERROR_BYTES = 512;
const PLACE_CHARS_MAX = 100;
const HEAD_BYTES = ERROR_BYTES + 4;
const NUMBER_BYTES = 8;

export const PARKED_DIRECTORY_KEY = Buffer.concat([RESERVED_KEY_PREFIX, Buffer.from('parked')]);

export const parkedKey = (offset: Offset): Buffer =>
  Buffer.concat([PARKED_DIRECTORY_KEY, Buffer.from(`/${offset.toString(16).padStart(16, '0')}`)]);

export const isParkedKey = (key: Buffer): boolean =>
  key.length > PARKED_DIRECTORY_KEY.length && key.subarray(0, PARKED_DIRECTORY_KEY.length).equals(PARKED_DIRECTORY_KEY);

export const encodeDirectory = (offsets: readonly Offset[]): Buffer => {
  const bytes = Buffer.alloc(offsets.length * NUMBER_BYTES);
  for (const [i, offset] of offsets.entries()) bytes.writeDoubleLE(offset, i * NUMBER_BYTES);
  return bytes;
};

/** Returns a copy of the directory that has one more offset, at this index. */
export const directoryWith = (directory: Buffer, index: number, offset: Offset): Buffer => {
  const at = index * NUMBER_BYTES;
  return Buffer.concat([directory.subarray(0, at), encodeDirectory([offset]), directory.subarray(at)]);
};

export const decodeDirectory = (bytes: Buffer): Offset[] =>
  Array.from({ length: bytes.length / NUMBER_BYTES }, (_, i) => asOffset(bytes.readDoubleLE(i * NUMBER_BYTES)));

/** Returns the event at the cursor as a batch of one record. */
export const batchOfEvent = (cursor: RecordCursor, value: Buffer | null = cursor.value): Buffer =>
  encodeBatch(
    [
      {
        key: cursor.key,
        value,
        headers: cursor.headers,
        ...(cursor.type !== undefined && { type: cursor.type }),
        ...(cursor.ttlMs >= 0 && { ttlMs: cursor.ttlMs }),
      },
    ],
    { createTime: cursor.timestamp },
  );

/** Encodes a batch that has failed for the first time, and stamps it with its offset. */
export const encodeParked = (
  batch: Buffer,
  { offset, failure, logTime }: { readonly offset: Offset; readonly failure: Failure; readonly logTime: number },
): Buffer => {
  stampBatch(batch, { firstOffset: offset, term: asTerm(0), logTime: asLogTime(logTime), group: asGroupId(0) });
  const bytes = Buffer.alloc(HEAD_BYTES + batch.length);
  writeError(bytes, failure);
  writeU32(bytes, ERROR_BYTES, 1);
  batch.copy(bytes, HEAD_BYTES);
  return bytes;
};

/** Returns a copy of the parked event with one more attempt counted, and with that attempt's error. */
export const withFailedAttempt = (parked: Buffer, failure: Failure): Buffer => {
  const bytes = Buffer.from(parked);
  bytes.fill(0, 0, ERROR_BYTES);
  writeError(bytes, failure);
  writeU32(bytes, ERROR_BYTES, Math.min(0xffff_ffff, readU32(parked, ERROR_BYTES) + 1));
  return bytes;
};

/** Returns a copy of a parked event of one record, with another value. */
export const withValue = (parked: Buffer, value: Buffer): Buffer => {
  const cursor = cursorAt(parked, new RecordCursor());
  const { offset, logTime } = cursor;
  const bytes = encodeParked(batchOfEvent(cursor, value), { offset, logTime, failure: { message: '' } });
  parked.copy(bytes, 0, 0, HEAD_BYTES);
  return bytes;
};

/** A long error is cut at a character boundary, since `Buffer.write` never writes part of a character. */
const writeError = (bytes: Buffer, { message, place }: Failure): void => {
  const end = Buffer.from(place ? `\0${place.slice(-PLACE_CHARS_MAX)}` : '');
  end.copy(bytes, bytes.write(message.replaceAll('\0', ' '), 0, ERROR_BYTES - end.length));
};

/** Moves the cursor to the parked event's record. */
export const cursorAt = (parked: Buffer, cursor: RecordCursor): RecordCursor => {
  cursor.reset(parked, HEAD_BYTES);
  cursor.next();
  return cursor;
};

export const decodeParked = (parked: Buffer, partition: number): ParkedEvent => {
  const cursor = cursorAt(parked, new RecordCursor());
  const [error, place] = parked.toString('utf8', 0, ERROR_BYTES).split('\0', 2);
  return {
    ...listedEventAt(cursor, partition),
    error,
    ...(place && { place }),
    attempts: readU32(parked, ERROR_BYTES),
  };
};

/** Returns the fields that the lists of skipped and of late events share. */
export const listedEventAt = (cursor: RecordCursor, partition: number): Omit<ParkedEvent, 'error' | 'attempts'> => {
  const contentType = cursor.headers.find(({ name }) => name.toLowerCase() === 'content-type');
  return {
    partition,
    offset: cursor.offset,
    logTime: cursor.logTime,
    type: cursor.type ?? null,
    key: cursor.key,
    value: cursor.value,
    contentType: contentType === undefined ? null : (contentType.value as Buffer).toString(),
  };
};
