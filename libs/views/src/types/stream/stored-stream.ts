import { ByteReader, ByteWriter, assert } from '#kernel';
import type { CommandState } from '../data-type.js';
import { compareIds, type StreamId } from './stream-id.js';

/**
 * The state of a stream, version 1:
 *
 *     stream = u8 version (1) · u64 milliseconds and u64 number of the last id · u64 entries ever added · u32 count · entries, ascending
 *     entry  = u32 length of the rest · u64 milliseconds · u64 number · varint elements · (varint length, bytes)…
 *
 * Elements are fields and values in turn.
 */
const VERSION = 1;
const HEAD_BYTES = 1 + 8 + 8 + 8 + 4;
const LENGTH_BYTES = 4;

export interface StoredStream {
  readonly lastId: StreamId;
  /** Entries ever added, deleted ones included. */
  readonly added: number;
  readonly count: number;
  /** The entries as they are stored. */
  readonly body: Buffer;
}

export interface StreamEntry {
  readonly id: StreamId;
  readonly elements: readonly Buffer[];
}

const EMPTY: StoredStream = { lastId: { ms: 0, seq: 0 }, added: 0, count: 0, body: Buffer.alloc(0) };

export const storedStreamOf = (state: CommandState | null): StoredStream => {
  if (state === null) return EMPTY;
  const reader = new ByteReader(state.value);
  assert(reader.u8() === VERSION, 'a stream of an unknown version');
  const lastId = { ms: reader.u64(), seq: reader.u64() };
  return { lastId, added: reader.u64(), count: reader.u32(), body: state.value.subarray(HEAD_BYTES) };
};

/** `parts` are encoded entries. */
export const streamBytes = ({ lastId, added, count }: Omit<StoredStream, 'body'>, parts: readonly Buffer[]): Buffer => {
  const writer = new ByteWriter(HEAD_BYTES + parts.reduce((sum, { length }) => sum + length, 0));
  writer.u8(VERSION).u64(lastId.ms).u64(lastId.seq).u64(added).u32(count);
  for (const part of parts) writer.bytes(part);
  return writer.finish();
};

export const entryBytes = ({ id, elements }: StreamEntry): Buffer => {
  const writer = new ByteWriter(64).u32(0).u64(id.ms).u64(id.seq).varint(elements.length);
  for (const element of elements) writer.lengthPrefixed(element);
  const bytes = writer.finish();
  bytes.writeUInt32LE(bytes.length - LENGTH_BYTES, 0);
  return bytes;
};

/** Where the entry that begins at `at` ends. */
export const endOfEntry = (body: Buffer, at: number): number => at + LENGTH_BYTES + body.readUInt32LE(at);

export const idAt = (body: Buffer, at: number): StreamId => {
  const reader = new ByteReader(body.subarray(at + LENGTH_BYTES));
  return { ms: reader.u64(), seq: reader.u64() };
};

const elementsAt = (body: Buffer, at: number): Buffer[] => {
  const reader = new ByteReader(body.subarray(at + LENGTH_BYTES + 16, endOfEntry(body, at)));
  return Array.from({ length: reader.varint() }, () => reader.lengthPrefixed());
};

/** Entries from `start` to `end`, inclusive; the last ones first if `reverse`. */
export const entriesBetween = (
  { body }: StoredStream,
  range: { readonly start: StreamId; readonly end: StreamId; readonly max: number; readonly reverse: boolean },
): StreamEntry[] => {
  const places: number[] = [];
  for (let at = 0; at < body.length; at = endOfEntry(body, at)) {
    const id = idAt(body, at);
    if (compareIds(id, range.end) > 0) break;
    if (compareIds(id, range.start) >= 0) places.push(at);
    if (!range.reverse && places.length >= range.max) break;
  }
  const chosen = range.reverse ? places.reverse() : places;
  return chosen.slice(0, range.max).map((at) => ({ id: idAt(body, at), elements: elementsAt(body, at) }));
};
