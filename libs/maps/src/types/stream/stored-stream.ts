import { ByteReader, ByteWriter, assert } from '#kernel';
import type { BlockedValue } from '../../memory/blocked-value.js';
import type { CommandState } from '../data-type.js';
import {
  changedRow,
  firstBlockNot,
  itemsBefore,
  placeAt,
  rowBehind,
  type Edit,
  type RowPosition,
  type Row,
  type RowKind,
} from '../row.js';
import { FIRST_ID, idOf, msOf, seqOf, type StreamId } from './stream-id.js';

/**
 * The state of a stream is a row (row.ts) with a head of its own:
 *
 *     stream = u8 version · id, the last · u64 entries ever added · u32 count · in version 2: id, the highest deleted · entries, ascending
 *     entry  = u32 length of the rest · id · varint elements · (varint length, bytes)…
 *     id     = u64 milliseconds · u64 number
 *
 * Elements are fields and values in turn. A stream has version 1 until a deleted id is recorded, which needs LEVEL_OF.largeStreams.
 */
const ID_BYTES = 16;
const LAST_ID_AT = 1;
const ADDED_AT = LAST_ID_AT + ID_BYTES;
const COUNT_AT = ADDED_AT + 8;
const DELETED_ID_AT = COUNT_AT + 4;
const LENGTH_BYTES = 4;

const headBytes = (version: number): number => DELETED_ID_AT + (version === 1 ? 0 : ID_BYTES);

export interface StreamHead {
  readonly lastId: StreamId;
  /** Entries ever added, deleted ones included. */
  readonly added: number;
  readonly count: number;
  /** The highest id that `xdel` has removed. */
  readonly deletedId: StreamId;
}

export interface StoredStream extends StreamHead {
  readonly row: Row;
}

export interface StreamEntry {
  readonly id: StreamId;
  readonly elements: readonly Buffer[];
}

const readId = (bytes: Buffer, at: number): StreamId => idOf(bytes.readBigUInt64LE(at), bytes.readBigUInt64LE(at + 8));

const writeId = (bytes: Buffer, at: number, id: StreamId): void => {
  bytes.writeBigUInt64LE(msOf(id), at);
  bytes.writeBigUInt64LE(seqOf(id), at + 8);
};

const idAt = (bytes: Buffer, at: number): StreamId => readId(bytes, at + LENGTH_BYTES);
const endOfEntry = (bytes: Buffer, at: number): number => at + LENGTH_BYTES + bytes.readUInt32LE(at);

const STREAM_ROW: RowKind = {
  elements: 1,
  end: endOfEntry,
  mayFollow: (bytes, before, at) => idAt(bytes, before) < idAt(bytes, at),
};

const headOf = ({ lastId, added, count, deletedId }: StreamHead): Buffer => {
  const version = deletedId === FIRST_ID ? 1 : 2;
  const head = Buffer.alloc(headBytes(version));
  head[0] = version;
  writeId(head, LAST_ID_AT, lastId);
  head.writeBigUInt64LE(BigInt(added), ADDED_AT);
  head.writeUInt32LE(count, COUNT_AT);
  if (version === 2) writeId(head, DELETED_ID_AT, deletedId);
  return head;
};

const NO_STREAM = { value: headOf({ lastId: FIRST_ID, added: 0, count: 0, deletedId: FIRST_ID }) };

export const storedStreamOf = (given: Pick<CommandState, 'value' | 'blocks'> | null): StoredStream => {
  const state: Pick<CommandState, 'value' | 'blocks'> = given ?? NO_STREAM;
  const head = state.blocks?.head ?? state.value;
  const version = head[0];
  assert(version === 1 || version === 2, 'a stream of an unknown version');
  const count = head.readUInt32LE(COUNT_AT);
  return {
    lastId: readId(head, LAST_ID_AT),
    added: Number(head.readBigUInt64LE(ADDED_AT)),
    count,
    deletedId: version === 1 ? FIRST_ID : readId(head, DELETED_ID_AT),
    row: rowBehind(STREAM_ROW, state, headBytes(version), count),
  };
};

/** Returns the state with this head, after edits that ascend and do not overlap. A stream without entries keeps its head. */
export const changedStream = (row: Row, head: StreamHead, edits: readonly Edit[]): Buffer | BlockedValue =>
  changedRow(row, headOf(head), head.count, edits);

export const entryBytes = ({ id, elements }: StreamEntry): Buffer => {
  const writer = new ByteWriter(128).u32(0).u64(0).u64(0).varint(elements.length);
  for (const element of elements) writer.lengthPrefixed(element);
  const bytes = writer.finish();
  bytes.writeUInt32LE(bytes.length - LENGTH_BYTES, 0);
  writeId(bytes, LENGTH_BYTES, id);
  return bytes;
};

export const decodeEntry = (bytes: Buffer): StreamEntry => {
  const reader = new ByteReader(bytes.subarray(LENGTH_BYTES + ID_BYTES));
  return { id: idAt(bytes, 0), elements: Array.from({ length: reader.varint() }, () => reader.lengthPrefixed()) };
};

/** Returns the place of the entry with this id, or its insertion point, and the number of entries with lower ids. */
export const findId = (row: Row, id: StreamId): RowPosition & { readonly index: number } => {
  const following = row.blocks.length === 1 ? 0 : firstBlockNot(row, ({ bytes, start }) => idAt(bytes, start) <= id);
  const block = Math.max(0, following - 1);
  const { bytes, start } = row.blocks[block];
  let index = itemsBefore(row, block);
  let from = start;
  for (; from < bytes.length && idAt(bytes, from) < id; from = endOfEntry(bytes, from)) index++;
  const isFound = from < bytes.length && idAt(bytes, from) === id;
  return { block, from, to: isFound ? endOfEntry(bytes, from) : from, index };
};

/** Yields the encoded entries with the indexes `from` … `to`, exclusive, without copying them. */
export function* entriesBetween(row: Row, from: number, to: number): Generator<Buffer> {
  let { block, at } = placeAt(row, from);
  for (let index = from; index < to; index++) {
    if (at === row.blocks[block].bytes.length) at = row.blocks[++block].start;
    const { bytes } = row.blocks[block];
    yield bytes.subarray(at, (at = endOfEntry(bytes, at)));
  }
}

export const allEntriesOf = ({ row, count }: StoredStream): StreamEntry[] =>
  Array.from(entriesBetween(row, 0, count), decodeEntry);
