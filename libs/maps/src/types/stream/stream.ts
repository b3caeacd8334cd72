import { LEVEL_OF } from '#kernel';
import { result, type Result } from '#wire';
import { integerOf, isWord, withinProblem } from '../arguments.js';
import type { DataType, Problem, Read } from '../data-type.js';
import { reject } from '../effects.js';
import { RESULT_TOO_LONG } from '../run-command.js';
import { isHugeRange, type Row } from '../row.js';
import { decodeEntry, entriesBetween, findId, storedStreamOf } from './stored-stream.js';
import { INVALID_ID, levelOfIds, textOf } from './stream-arguments.js';
import { boundOf, streamIdOf, textOfId, type StreamId } from './stream-id.js';
import { streamWrites } from './stream-writes.js';

/** `xread` ends its answer after this many bytes of entries, so that a reader who is far behind stays below the limit on results. */
const READ_BYTES_MAX = 2 * 1024 * 1024;

const bytesOfId = (id: StreamId): Result => result.bytes(Buffer.from(textOfId(id)));

const entryResult = (bytes: Buffer): Result => {
  const { id, elements } = decodeEntry(bytes);
  return result.list([bytesOfId(id), result.list(elements.map(result.bytes))]);
};

const resultsBetween = (row: Row, from: number, to: number): Result[] =>
  Array.from(entriesBetween(row, from, to), entryResult);

const countProblem = (word: Buffer | undefined, count: Buffer | undefined): Problem => {
  if (word === undefined) return null;
  if (!isWord(word, 'count') || count === undefined) return reject('syntax', 'count and a number');
  return withinProblem(count, 'count', Number.MIN_SAFE_INTEGER);
};

const countOf = (count: Buffer | undefined): number =>
  count === undefined ? Infinity : Math.max(0, integerOf(count)!);

const xlen: Read = {
  usage: 'key',
  since: LEVEL_OF.scripts,
  read: (state) => result.integer(storedStreamOf(state).count),
};

const range = (reverse: boolean): Read => {
  const boundsOf = (args: readonly Buffer[]): readonly (StreamId | null)[] => [
    boundOf(textOf(args[reverse ? 1 : 0]), 'start'),
    boundOf(textOf(args[reverse ? 0 : 1]), 'end'),
  ];
  return {
    usage: `key ${reverse ? 'end start' : 'start end'} [COUNT count]`,
    since: (args) => levelOfIds(args.slice(0, 2).map(textOf)),
    validate: (args) => (boundsOf(args).includes(null) ? INVALID_ID : countProblem(args[2], args[3])),
    read: (state, args) => {
      const [start, end] = boundsOf(args);
      const { row } = storedStreamOf(state);
      const from = findId(row, start!).index;
      const to = findId(row, end! + 1n).index;
      const count = Math.min(to - from, countOf(args[3]));
      if (count <= 0) return result.list([]);
      const first = reverse ? to - count : from;
      if (isHugeRange(row, first, first + count)) return RESULT_TOO_LONG;
      const results = resultsBetween(row, first, first + count);
      return result.list(reverse ? results.reverse() : results);
    },
  };
};

/** Returns the next entries after an id. */
const xread: Read = {
  usage: 'key id [COUNT count]',
  since: LEVEL_OF.largeStreams,
  validate: ([id, word, count]) => (streamIdOf(textOf(id)) === null ? INVALID_ID : countProblem(word, count)),
  read: (state, [id, , count]) => {
    const { row } = storedStreamOf(state);
    const from = findId(row, streamIdOf(textOf(id))! + 1n).index;
    const entries: Result[] = [];
    let bytes = 0;
    for (const entry of entriesBetween(row, from, Math.min(row.count, from + countOf(count)))) {
      entries.push(entryResult(entry));
      bytes += entry.length;
      if (bytes >= READ_BYTES_MAX) break;
    }
    return result.list(entries);
  },
};

/** Returns the fields of XINFO STREAM: length, last id, entries ever added, first and last entry, and the highest deleted id. */
const xinfo: Read = {
  usage: 'key',
  since: LEVEL_OF.scripts,
  read: (state) => {
    if (state === null) return result.none;
    const { row, count, lastId, added, deletedId } = storedStreamOf(state);
    const ends = [0, count - 1].map((index) => (count === 0 ? result.none : resultsBetween(row, index, index + 1)[0]));
    return result.list([
      result.integer(count),
      bytesOfId(lastId),
      result.integer(added),
      ...ends,
      bytesOfId(deletedId),
    ]);
  },
};

/**
 * Redis's stream: a log inside one entry, ascending by id. It stays when it is empty. Each part of an id has 64 bits, and `~` trims exactly as
 * `=` does. `xread` returns the items after an id, about 2 MiB at most. `xinfo` returns the length, the last id, the number of items ever
 * added, the first and the last item, and the highest deleted id.
 */
export const streamType: DataType = {
  name: 'stream',
  readsInPlace: true,
  contentType: 'application/vnd.tideline.stream',
  commands: { ...streamWrites, xlen, xrange: range(false), xrevrange: range(true), xread, xinfo },
};
