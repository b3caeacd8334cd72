import { LEVEL_OF, hashKey } from '#kernel';
import { result, type Result } from '#wire';
import { integerOf, withinProblem } from './arguments.js';
import type { CommandState, DataType, Read } from './data-type.js';
import { reject } from './effects.js';
import { elementsOf, HASH_ROW, rowOf, SET_ROW } from './row.js';
import { SCORED_ROW, membersIn } from './sorted-set/scored-row.js';

/** A collection up to this length is returned in one page. */
const WHOLE_BYTES_MAX = 4 * 1024 * 1024;
/** Pages of a larger collection, each far below the result limit. Cursors are page numbers, so this value must not change. */
const PARTS = 16;

/** Redis returns a collection in one page if it has at most this many items, all of them this short. */
const SMALL_ITEMS_MAX = 128;
const SMALL_ELEMENT_BYTES_MAX = 64;
/** A counted page ends after this many bytes. */
const PAGE_BYTES_MAX = 2 * 1024 * 1024;
const ITEM_OVERHEAD_BYTES = 16;

type Item = readonly [name: Buffer, ...Result[]];

/** Returns each item's field or member, followed by its value or score. */
const itemsOf = (state: CommandState): readonly Item[] => {
  if (state.dataType === 'set') return elementsOf(rowOf(SET_ROW, state)).map((member) => [member]);
  if (state.dataType === 'sorted-set') {
    return membersIn(rowOf(SCORED_ROW, state)).map(({ member, score }) => [member, result.double(score)]);
  }
  const elements = elementsOf(rowOf(HASH_ROW, state));
  return Array.from({ length: elements.length / 2 }, (_, i) => [elements[2 * i], result.bytes(elements[2 * i + 1])]);
};

const valueBytesOf = ([, value]: Item): number => (value?.tag === 'bytes' ? value.value.length : 0);

interface Page {
  readonly next: number;
  readonly items: readonly Item[];
}

/**
 * Returns `count` items in the order of their hashes. Each page reads the whole collection, so it has at least one of PARTS shares of it.
 * A cursor is the next hash plus PARTS, which keeps it apart from the numbers of parts.
 */
const countedPage = (all: readonly Item[], cursor: number, count: number): Page => {
  const isShort = (item: Item): boolean => Math.max(item[0].length, valueBytesOf(item)) <= SMALL_ELEMENT_BYTES_MAX;
  if (cursor === 0 && all.length <= SMALL_ITEMS_MAX && all.every(isShort)) return { next: 0, items: all };
  const left = all.map((item) => ({ item, at: (hashKey(item[0]) >>> 0) + PARTS })).filter(({ at }) => at >= cursor);
  left.sort((one, other) => one.at - other.at);
  const items: Item[] = [];
  let bytes = 0;
  for (const [i, { item, at }] of left.entries()) {
    const isFull = i >= Math.max(count, all.length / PARTS) || bytes > PAGE_BYTES_MAX;
    if (isFull && at > left[i - 1].at) return { next: at, items };
    items.push(item);
    bytes += item[0].length + valueBytesOf(item) + ITEM_OVERHEAD_BYTES;
  }
  return { next: 0, items };
};

/** Returns one of PARTS pages, or all of a collection that is not large. */
const numberedPage = (state: CommandState, part: number): Page => {
  if (part >= PARTS) return { next: 0, items: [] };
  if (part === 0 && (state.blocks ?? state.value).length <= WHOLE_BYTES_MAX) return { next: 0, items: itemsOf(state) };
  return { next: (part + 1) % PARTS, items: itemsOf(state).filter(([name]) => hashKey(name) % PARTS === part) };
};

/**
 * Answers with the next cursor (0 at the end) and a list for each item. Items are assigned to pages by hash, so an item that exists
 * throughout the scan is returned exactly once.
 */
const scanItems: Read = {
  usage: 'key type cursor [count]',
  since: (args) => (args.length > 2 ? LEVEL_OF.keyspaceEvents : LEVEL_OF.largeCollections),
  validate: ([type, cursor, count]) =>
    ['hash', 'set', 'sorted-set'].includes(type.toString())
      ? (withinProblem(cursor, 'cursor', 0) ?? (count === undefined ? null : withinProblem(count, 'count', 1)))
      : 'hashes, sets and sorted sets are scanned',
  read: (state, [type, cursor, count]) => {
    const from = integerOf(cursor)!;
    if (state === null) return result.list([result.integer(0), result.list([])]);
    if (state.dataType !== type.toString())
      return reject('wrong-type', `the entry is ${state.dataType === '' ? 'plain' : `a ${state.dataType}`}`);
    const { next, items } =
      count === undefined ? numberedPage(state, from) : countedPage(itemsOf(state), from, integerOf(count)!);
    return result.list([
      result.integer(next),
      result.list(items.map(([name, ...rest]) => result.list([result.bytes(name), ...rest]))),
    ]);
  },
};

/** The command behind Redis's HSCAN, SSCAN and ZSCAN. */
export const collectionScan: DataType = {
  name: '',
  readsInPlace: true,
  isInRedis: false,
  commands: { 'scan-items': scanItems },
};
