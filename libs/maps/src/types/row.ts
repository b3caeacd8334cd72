import { assert, copyBytes, varintSize, writeVarint } from '#kernel';
import type { Result } from '#wire';
import { BlockedValue, isHuge, type Block } from '../memory/blocked-value.js';
import type { CommandEffect, CommandRecord, CommandState } from './data-type.js';
import { change } from './effects.js';
import {
  compareAt,
  compareBytes,
  elementEnd,
  elementStart,
  elementsFrom,
  isAscending,
  lengthBefore,
} from './elements.js';
import { scanWork } from './scan-work.js';

/**
 * A row of items in the order of their type is the state of a list, set, hash or sorted set:
 *
 *     u8 version (1) · varint count · items
 *
 * A stream is a row with another head. A small row is one block, the bytes of the state. A large one is cut into blocks of whole items, so that a change copies only the blocks
 * it affects. Results of commands must not depend on block boundaries, which differ from host to host.
 */
const VERSION = 1;
const NO_ROW = Buffer.from([VERSION, 0]);
const NO_BYTES = Buffer.alloc(0);

/** Nothing that users see depends on these sizes; tests make them small. */
export const BLOCK_SIZES = {
  /** A row with up to this many bytes of items is one block. */
  packedBytesMax: 16 * 1024,
  /** A block is larger only if it has a single item, or by `blockBytesMaxOf`. */
  blockBytesMax: 4 * 1024,
  /** A bucket of an index that has more members is split. */
  bucketMembersMax: 512,
};

/** Work on a whole row. It yields every few milliseconds, so that a caller may pause. */
export type Steps<Made> = Generator<void, Made, undefined>;
const STEP_BYTES = 4 * 1024 * 1024;

const atOnce = <Made>(steps: Steps<Made>): Made => {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
};

/** The form and the order of the items of a row. */
export interface RowKind {
  /** Elements per item. A row's `count` counts elements. */
  readonly elements: 1 | 2;
  /** Returns where the item ends that begins at `at`. */
  end(bytes: Buffer, at: number): number;
  /** Tells whether the item at `at` may come behind the one at `before`. */
  mayFollow(bytes: Buffer, before: number, at: number): boolean;
  /** Builds the secondary index of a large row. Returns null if an item is a duplicate. */
  readonly indexOf?: (blocks: readonly Block[]) => Steps<RowIndex | null>;
}

/** An immutable index that finds the items of a large row by something other than their order. */
export interface RowIndex {
  readonly memoryBytes: number;
  /** Returns the index after a change. Each buffer is a run of whole items. */
  changed(removed: readonly Buffer[], added: readonly Buffer[]): RowIndex;
}

export interface Row {
  readonly kind: RowKind;
  /** Number of elements. A hash has two per field. */
  readonly count: number;
  /** At least one block. */
  readonly blocks: readonly Block[];
  readonly itemBytes: number;
  readonly index: RowIndex | null;
}

const headOf = (count: number): Buffer => {
  const head = Buffer.allocUnsafe(1 + varintSize(count));
  head[0] = VERSION;
  writeVarint(head, 1, count);
  return head;
};

class BlockedRow extends BlockedValue implements Row {
  constructor(
    readonly kind: RowKind,
    head: Buffer,
    count: number,
    blocks: readonly Block[],
    readonly itemBytes: number,
    readonly index: RowIndex | null,
  ) {
    super(head, blocks, head.length + itemBytes, count, index?.memoryBytes);
  }
}

/** Returns the row of a state, or an empty row if there is no entry. */
export const rowOf = (kind: RowKind, state: Pick<CommandState, 'value' | 'blocks'> | null): Row => {
  if (state?.blocks instanceof BlockedRow) return state.blocks;
  const bytes = state?.value ?? NO_ROW;
  assert(bytes[0] === VERSION, 'a row of an unknown version');
  return rowBehind(kind, { value: bytes }, elementStart(bytes, 1), lengthBefore(bytes, 1));
};

/** Returns the row of a state whose head ends at `start`. */
export const rowBehind = (
  kind: RowKind,
  state: Pick<CommandState, 'value' | 'blocks'>,
  start: number,
  count: number,
): Row => {
  if (state.blocks instanceof BlockedRow) return state.blocks;
  const bytes = state.value;
  const blocks = [{ bytes, start, items: count / kind.elements }];
  return { kind, count, blocks, itemBytes: bytes.length - start, index: null };
};

/* ---- finding items ---- */

export interface RowPosition {
  readonly block: number;
  readonly from: number;
  /** If `to` equals `from`, the item is absent, and this is its insertion point. */
  readonly to: number;
}

/** Returns the number of the first block for which `holds` is false, by binary search. It must be true for all earlier blocks. */
export const firstBlockNot = ({ blocks }: Row, holds: (block: Block) => boolean): number => {
  let low = 0;
  let high = blocks.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(blocks[middle])) low = middle + 1;
    else high = middle;
  }
  return low;
};

const ONE_KEY = [0];

/** Returns the place of each key, in a row whose items ascend by their first element. Each block is walked at most once. */
export const placesOf = (row: Row, keys: readonly Buffer[]): RowPosition[] => {
  const order = keys.length === 1 ? ONE_KEY : keys.map((_, i) => i).sort((a, b) => compareBytes(keys[a], keys[b]));
  const places: RowPosition[] = [];
  for (let next = 0; next < order.length;) next = findInBlock(row, keys, order, next, places);
  return places;
};

/** Finds the key at `first` of the order, and the following keys of the same block. Returns the next position in the order. */
const findInBlock = (
  row: Row,
  keys: readonly Buffer[],
  order: readonly number[],
  first: number,
  places: RowPosition[],
): number => {
  const { blocks, kind } = row;
  let next = first;
  let key = keys[order[next]];
  const isUpToKey = ({ bytes, start }: Block): boolean =>
    compareAt(bytes, elementStart(bytes, start), elementEnd(bytes, start), key) <= 0;
  const block = blocks.length === 1 ? 0 : Math.max(0, firstBlockNot(row, isUpToKey) - 1);
  const { bytes, start } = blocks[block];
  for (let at = start; at < bytes.length;) {
    const length = bytes[at];
    // Nearly all elements are shorter than 128 bytes: their length is one byte.
    const keyStart = length < 0x80 ? at + 1 : elementStart(bytes, at);
    const end = length < 0x80 ? keyStart + length : keyStart + lengthBefore(bytes, at);
    const itemEnd = kind.elements === 1 ? end : elementEnd(bytes, end);
    for (;;) {
      const compared = compareAt(bytes, keyStart, end, key);
      if (compared < 0) break;
      places[order[next++]] = { block, from: at, to: compared === 0 ? itemEnd : at };
      if (next === order.length) return next;
      key = keys[order[next]];
    }
    at = itemEnd;
  }
  const following = blocks.at(block + 1);
  while (next === first || (next < order.length && (block + 1 === blocks.length || !isUpToKey(following!)))) {
    places[order[next++]] = { block, from: bytes.length, to: bytes.length };
    key = keys[order[next]];
  }
  return next;
};

/** Returns the start of the item with this index, or the row's end if the index is beyond it. */
export const placeAt = (
  { kind, blocks, count }: Row,
  index: number,
): { readonly block: number; readonly at: number } => {
  const items = count / kind.elements;
  let block = 0;
  let before = 0;
  if (index >= items) return { block: blocks.length - 1, at: blocks[blocks.length - 1].bytes.length };
  if (index < items / 2) while (before + blocks[block].items <= index) before += blocks[block++].items;
  else {
    block = blocks.length - 1;
    before = items - blocks[block].items;
    while (before > index) before -= blocks[--block].items;
  }
  const { bytes, start } = blocks[block];
  let at = start;
  // A direct call is inlined, which matters at the far end of a list.
  if (kind.end === elementEnd) for (let left = index - before; left > 0; left--) at = elementEnd(bytes, at);
  else for (let left = index - before; left > 0; left--) at = kind.end(bytes, at);
  return { block, at };
};

/** Whether the items with the indexes `from` … `to`, exclusive, are too long for a result. Building one would take long and fill the heap. */
export const isHugeRange = (row: Row, from: number, to: number): boolean => {
  if (!isHuge(row.itemBytes) || from >= to) return false;
  const [first, last] = [placeAt(row, from), placeAt(row, to)];
  let bytes = last.at - first.at;
  for (let block = first.block; block < last.block; block++) bytes += row.blocks[block].bytes.length;
  return isHuge(bytes);
};

/** Returns the places of the items with these ascending indexes, in one pass. */
export const placesAt = ({ kind, blocks }: Row, indexes: readonly number[]): RowPosition[] => {
  let block = 0;
  let before = 0;
  let passed = 0;
  let at = blocks[0].start;
  return indexes.map((index) => {
    if (index >= before + blocks[block].items) {
      while (index >= before + blocks[block].items) before += blocks[block++].items;
      passed = before;
      at = blocks[block].start;
    }
    const { bytes } = blocks[block];
    for (; passed < index; passed++) at = kind.end(bytes, at);
    return { block, from: at, to: kind.end(bytes, at) };
  });
};

/** Reads the items with these indexes, which may be unordered and repeated. */
export const readAt = <T>(row: Row, indexes: readonly number[], read: (bytes: Buffer, at: number) => T): T[] => {
  const ascending = [...new Set(indexes)].sort((a, b) => a - b);
  const places = placesAt(row, ascending);
  const items = new Map(places.map(({ block, from }, i) => [ascending[i], read(row.blocks[block].bytes, from)]));
  return indexes.map((index) => items.get(index)!);
};

/** Number of items in the blocks before this one. */
export const itemsBefore = ({ blocks }: Row, block: number): number => {
  let items = 0;
  for (let i = 0; i < block; i++) items += blocks[i].items;
  return items;
};

/** Returns all elements without copying them. */
export const elementsOf = ({ kind, blocks }: Row): Buffer[] => {
  for (const { items } of blocks) scanWork.addElements(items * kind.elements);
  const parts = blocks.map(({ bytes, start, items }) => elementsFrom(bytes, start, items * kind.elements));
  return parts.length === 1 ? parts[0] : parts.flat();
};

/** Returns the elements with the indexes `from` … `to`, exclusive, in a row of single elements. */
export const elementsBetween = (row: Row, from: number, to: number): Buffer[] => {
  const elements: Buffer[] = [];
  if (from >= to) return elements;
  const place = placeAt(row, from);
  let { at } = place;
  for (let { block } = place; elements.length < to - from; at = row.blocks[++block]?.start ?? 0) {
    const { bytes } = row.blocks[block];
    for (; at < bytes.length && elements.length < to - from; at = elementEnd(bytes, at)) {
      elements.push(bytes.subarray(elementStart(bytes, at), elementEnd(bytes, at)));
    }
  }
  return elements;
};

/* ---- changing a row ---- */

/** Replaces the bytes `from` … `to` of a block with `insert`. Both are whole items. If `from` equals `to`, it only inserts. */
export interface Edit extends RowPosition {
  readonly insert: Buffer | null;
}

/** Returns the edits that remove the items with the indexes `from` … `to`, exclusive. */
export const removal = (row: Row, from: number, to: number): Edit[] => {
  if (from >= to) return [];
  const first = placeAt(row, from);
  const last = placeAt(row, to);
  const edits: Edit[] = [];
  for (let block = first.block; block <= last.block; block++) {
    const { bytes, start } = row.blocks[block];
    const begin = block === first.block ? first.at : start;
    const end = block === last.block ? last.at : bytes.length;
    if (begin < end) edits.push({ block, from: begin, to: end, insert: null });
  }
  return edits;
};

/** Puts items before all others. */
export const atStart = ({ blocks: [{ start }] }: Row, insert: Buffer): Edit => ({
  block: 0,
  from: start,
  to: start,
  insert,
});

/** Puts items behind all others. */
export const atEnd = ({ blocks }: Row, insert: Buffer): Edit => {
  const block = blocks.length - 1;
  const at = blocks[block].bytes.length;
  return { block, from: at, to: at, insert };
};

const growthBy = (edits: readonly Edit[]): number =>
  edits.reduce((sum, { from, to, insert }) => sum + (insert?.length ?? 0) - (to - from), 0);

/** Writes `head`, and behind it the items of a block with these edits, into memory made by `allocate`. */
const edited = (
  head: Buffer,
  { bytes, start }: Block,
  edits: readonly Edit[],
  allocate: (length: number) => Buffer,
): Buffer => {
  const made = allocate(head.length + bytes.length - start + growthBy(edits));
  let at = copyBytes(made, 0, head);
  let next = start;
  for (const { from, to, insert } of edits) {
    at = copyBytes(made, at, bytes, next, from);
    if (insert !== null) at = copyBytes(made, at, insert);
    next = to;
  }
  copyBytes(made, at, bytes, next);
  return made;
};

/** Each block has its own memory, because a slice of Node's buffer pool would retain the whole pool. */
const allocateBlock = Buffer.allocUnsafeSlow;

/** Each change copies the list of blocks, so a row's blocks grow by their first size with every 2 MiB, up to this factor. */
const BLOCK_GROWTH_MAX = 8;

const blockBytesMaxOf = (itemBytes: number): number =>
  BLOCK_SIZES.blockBytesMax * Math.min(BLOCK_GROWTH_MAX, 1 + Math.floor(itemBytes / 2 ** 21));

/** Cuts items into blocks of about the same size. */
const cut = (kind: RowKind, bytes: Buffer, start: number, blockBytesMax: number): Block[] => {
  const length = bytes.length - start;
  const parts = length <= blockBytesMax ? 1 : Math.ceil(length / (0.75 * blockBytesMax));
  const blocks: Block[] = [];
  let first = start;
  let items = 0;
  for (let at = start; at < bytes.length;) {
    at = kind.end(bytes, at);
    items++;
    if (at < bytes.length && at - first < length / parts) continue;
    const isWhole = first === 0 && at === bytes.length;
    const part = isWhole ? bytes : allocateBlock(at - first);
    if (!isWhole) bytes.copy(part, 0, first, at);
    blocks.push({ bytes: part, start: 0, items });
    first = at;
    items = 0;
  }
  return blocks;
};

/**
 * Cuts a row of one block, whose head ends at `start`, into blocks. Only a restored state can be no valid row. It stays as it is, so all
 * hosts treat it alike.
 */
export function* inBlocks(kind: RowKind, value: Buffer, start: number, count: number): Steps<Buffer | BlockedValue> {
  let blocks: Block[] = [];
  let items = 0;
  for (let before = -1, at = start, uncut = start; at < value.length; items++) {
    const end = kind.end(value, at);
    if (end > value.length || (before >= 0 && !kind.mayFollow(value, before, at))) return value;
    before = at;
    at = end;
    if (at - uncut < STEP_BYTES && at < value.length) continue;
    blocks = blocks.concat(cut(kind, value.subarray(0, at), uncut, blockBytesMaxOf(value.length)));
    uncut = at;
    yield;
  }
  if (items * kind.elements !== count) return value;
  const index = kind.indexOf && (yield* kind.indexOf(blocks));
  // A part of the value as the head would keep all of it in memory.
  const head = Buffer.from(value.subarray(0, start));
  return index === null ? value : new BlockedRow(kind, head, count, blocks, value.length - start, index ?? null);
}

const itemsBetween = (kind: RowKind, bytes: Buffer, from: number, to: number): number => {
  let items = 0;
  for (let at = from; at < to; at = kind.end(bytes, at)) items++;
  return items;
};

/** Returns the number of items in a block after these edits, without walking the items that stay. */
const itemsAfter = (kind: RowKind, { bytes, items }: Block, edits: readonly Edit[]): number =>
  edits.reduce(
    (sum, { from, to, insert }) =>
      sum - itemsBetween(kind, bytes, from, to) + (insert === null ? 0 : itemsBetween(kind, insert, 0, insert.length)),
    items,
  );

/** A block smaller than this share of `blockBytesMax` is merged with the next one, if both fit in one. */
const JOINED_BELOW = 1 / 4;

const changedBlocks = ({ kind, blocks: before, itemBytes }: Row, edits: readonly Edit[]): Block[] => {
  const blockBytesMax = blockBytesMaxOf(itemBytes);
  const blocks = before.slice();
  // Blocks are edited from last to first, so that the numbers of the remaining ones stay valid.
  for (let end = edits.length; end > 0;) {
    const { block } = edits[end - 1];
    let first = end - 1;
    while (first > 0 && edits[first - 1].block === block) first--;
    const own = first === 0 && end === edits.length ? edits : edits.slice(first, end);
    let bytes = edited(NO_BYTES, blocks[block], own, allocateBlock);
    const next = blocks.at(block + 1);
    const joins =
      bytes.length < blockBytesMax * JOINED_BELOW &&
      block + 1 < blocks.length &&
      bytes.length + next!.bytes.length <= blockBytesMax;
    if (joins) bytes = edited(bytes, next!, [], allocateBlock);
    if (joins || bytes.length === 0 || bytes.length > blockBytesMax)
      blocks.splice(block, joins ? 2 : 1, ...cut(kind, bytes, 0, blockBytesMax));
    else blocks[block] = { bytes, start: 0, items: itemsAfter(kind, blocks[block], own) };
    end = first;
  }
  return blocks;
};

const changedIndex = ({ blocks, index }: Row, edits: readonly Edit[]): RowIndex | null => {
  if (index === null) return null;
  const removed: Buffer[] = [];
  const added: Buffer[] = [];
  for (const { block, from, to, insert } of edits) {
    if (from < to) removed.push(blocks[block].bytes.subarray(from, to));
    if (insert !== null) added.push(insert);
  }
  return index.changed(removed, added);
};

/** Returns the state with this head and `count` elements, after edits that ascend and do not overlap. */
export const changedRow = (row: Row, head: Buffer, count: number, edits: readonly Edit[]): Buffer | BlockedValue => {
  const { kind, blocks } = row;
  const itemBytes = row.itemBytes + growthBy(edits);
  const isLarge = itemBytes > BLOCK_SIZES.packedBytesMax;
  if (!(row instanceof BlockedRow)) {
    const value = edited(head, blocks[0], edits, Buffer.allocUnsafe);
    return isLarge ? atOnce(inBlocks(kind, value, head.length, count)) : value;
  }
  if (!isLarge) return new BlockedRow(kind, head, count, changedBlocks(row, edits), itemBytes, null).toBuffer();
  return new BlockedRow(kind, head, count, changedBlocks(row, edits), itemBytes, changedIndex(row, edits));
};

/** Returns the state of a row with the usual head. The arguments are as for `changedRow`. */
export const editedRow = (row: Row, count: number, edits: readonly Edit[]): Buffer | BlockedValue =>
  changedRow(row, headOf(count), count, edits);

/** Returns the effect of these edits, which ascend and do not overlap. `count` is the row's new count; 0 deletes the entry. */
export const changeRow = (
  state: CommandState | null,
  record: CommandRecord,
  row: Row,
  { count, edits, answer }: { readonly count: number; readonly edits: readonly Edit[]; readonly answer: Result },
): CommandEffect =>
  count === 0 ? { effect: 'delete', result: answer } : change(state, record, editedRow(row, count, edits), answer);

/* ---- kinds ---- */

/** Items of one element in the order in which they were put. */
export const LIST_ROW: RowKind = { elements: 1, end: elementEnd, mayFollow: () => true };

/** Distinct elements, ascending by their bytes. */
export const SET_ROW: RowKind = { elements: 1, end: elementEnd, mayFollow: isAscending };

/** Distinct fields, ascending by their bytes, each followed by its value. */
export const HASH_ROW: RowKind = {
  elements: 2,
  end: (bytes, at) => elementEnd(bytes, elementEnd(bytes, at)),
  mayFollow: isAscending,
};
