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

/** Returns each item's field or member, followed by its value or score. */
const itemsOf = (state: CommandState): readonly (readonly [name: Buffer, ...Result[]])[] => {
  if (state.dataType === 'set') return elementsOf(rowOf(SET_ROW, state)).map((member) => [member]);
  if (state.dataType === 'sorted-set') {
    return membersIn(rowOf(SCORED_ROW, state)).map(({ member, score }) => [member, result.double(score)]);
  }
  const elements = elementsOf(rowOf(HASH_ROW, state));
  return Array.from({ length: elements.length / 2 }, (_, i) => [elements[2 * i], result.bytes(elements[2 * i + 1])]);
};

/**
 * Answers with the next cursor (0 at the end) and a list for each item. Items are assigned to pages by hash, so an item that exists
 * throughout the scan is returned exactly once.
 */
const scanItems: Read = {
  usage: 'key type cursor',
  since: LEVEL_OF.largeCollections,
  validate: ([type, cursor]) =>
    ['hash', 'set', 'sorted-set'].includes(type.toString())
      ? withinProblem(cursor, 'cursor', 0)
      : 'hashes, sets and sorted sets are scanned',
  read: (state, [type, cursor]) => {
    const part = integerOf(cursor)!;
    if (state === null || part >= PARTS) return result.list([result.integer(0), result.list([])]);
    if (state.dataType !== type.toString())
      return reject('wrong-type', `the entry is ${state.dataType === '' ? 'plain' : `a ${state.dataType}`}`);
    const isWhole = part === 0 && (state.blocks ?? state.value).length <= WHOLE_BYTES_MAX;
    const items = itemsOf(state).filter(([name]) => isWhole || hashKey(name) % PARTS === part);
    const next = isWhole ? 0 : (part + 1) % PARTS;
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
