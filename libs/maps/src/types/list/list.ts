import { result } from '#wire';
import { type DataType, type Problem, type Read, type Write } from '../data-type.js';
import { integerOf, integerProblem, integersAt, isWord, rangeOf, withinProblem } from '../arguments.js';
import { answer, reject } from '../effects.js';
import { compareAt, elementAt, elementEnd, elementResults, elementStart, packed } from '../elements.js';
import {
  LIST_ROW,
  atEnd,
  atStart,
  changeRow,
  elementsBetween,
  isHugeRange,
  placeAt,
  removal,
  rowOf,
  type Edit,
  type RowPosition,
  type Row,
} from '../row.js';
import { RESULT_TOO_LONG } from '../run-command.js';
import { scanWork } from '../scan-work.js';

const push = (left: boolean, onlyIfThere: boolean): Write => ({
  usage: 'key element…',
  apply: (state, args, record) => {
    if (onlyIfThere && state === null) return answer(result.integer(0));
    const row = rowOf(LIST_ROW, state);
    const count = row.count + args.length;
    const edits = [left ? atStart(row, packed(args.toReversed())) : atEnd(row, packed(args))];
    return changeRow(state, record, row, { count, edits, answer: result.integer(count) });
  },
});

const pop = (left: boolean): Write => ({
  usage: 'key [count]',
  takesContent: true,
  validate: ([count]) => (count === undefined ? null : withinProblem(count, 'count', 0)),
  apply: (state, [countArg], record) => {
    if (state === null) return answer(countArg === undefined ? result.none : result.noList);
    const row = rowOf(LIST_ROW, state);
    const { count } = row;
    const taken = countArg === undefined ? 1 : Math.min(integerOf(countArg)!, count);
    if (taken === 0) return answer(result.list([]));
    const from = left ? 0 : count - taken;
    const popped = elementResults(elementsBetween(row, from, from + taken));
    if (!left) popped.reverse();
    const made = countArg === undefined ? popped[0] : result.list(popped);
    return changeRow(state, record, row, {
      count: count - taken,
      edits: removal(row, from, from + taken),
      answer: made,
    });
  },
});

const llen: Read = {
  usage: 'key',
  read: (state) => result.integer(rowOf(LIST_ROW, state).count),
};

const lrange: Read = {
  usage: 'key start stop',
  validate: integersAt([0, 'start'], [1, 'stop']),
  read: (state, [startArg, stopArg]) => {
    const row = rowOf(LIST_ROW, state);
    const { from, to } = rangeOf(startArg, stopArg, row.count);
    return isHugeRange(row, from, to) ? RESULT_TOO_LONG : result.list(elementResults(elementsBetween(row, from, to)));
  },
};

/** Returns the place of the element at the index (negative: from the end), or null if there is none. */
const placeOf = (row: Row, indexArg: Buffer): RowPosition | null => {
  const asked = integerOf(indexArg)!;
  const index = asked < 0 ? asked + row.count : asked;
  if (index < 0 || index >= row.count) return null;
  const { block, at } = placeAt(row, index);
  return { block, from: at, to: elementEnd(row.blocks[block].bytes, at) };
};

const lindex: Read = {
  usage: 'key index',
  validate: integersAt([0, 'index']),
  read: (state, [index]) => {
    const row = rowOf(LIST_ROW, state);
    const place = placeOf(row, index);
    return place === null ? result.none : result.bytes(elementAt(row.blocks[place.block].bytes, place.from));
  },
};

const lset: Write = {
  usage: 'key index element',
  validate: integersAt([0, 'index']),
  apply: (state, [index, element], record) => {
    if (state === null) return reject('unknown-entry', 'there is no list');
    const row = rowOf(LIST_ROW, state);
    const place = placeOf(row, index);
    if (place === null) return reject('index-out-of-range', `the list has ${row.count} elements`);
    const edits = [{ ...place, insert: packed([element]) }];
    return changeRow(state, record, row, { count: row.count, edits, answer: result.ok });
  },
};

/** Returns edits that remove the first `max` elements equal to this one. */
const equalTo = ({ blocks }: Row, element: Buffer, max: number): Edit[] => {
  const found: Edit[] = [];
  for (const [block, { bytes, start }] of blocks.entries()) {
    for (let at = start; at < bytes.length && found.length < max;) {
      const to = elementEnd(bytes, at);
      if (compareAt(bytes, elementStart(bytes, at), to, element) === 0) {
        found.push({ block, from: at, to, insert: null });
      }
      at = to;
    }
    if (found.length === max) break;
  }
  return found;
};

const linsert: Write = {
  usage: 'key BEFORE|AFTER pivot element',
  validate: ([where]) =>
    isWord(where, 'before') || isWord(where, 'after') ? null : reject('syntax', 'linsert says before or after'),
  apply: (state, [where, pivot, element], record) => {
    if (state === null) return answer(result.integer(0));
    const row = rowOf(LIST_ROW, state);
    const [place] = equalTo(row, pivot, 1);
    if (place === undefined) return answer(result.integer(-1));
    const at = isWord(where, 'before') ? place.from : place.to;
    const count = row.count + 1;
    const edits = [{ block: place.block, from: at, to: at, insert: packed([element]) }];
    return changeRow(state, record, row, { count, edits, answer: result.integer(count) });
  },
};

/** A positive count removes that many matches from the left, a negative one from the right, and 0 removes all. */
const lrem: Write = {
  usage: 'key count element',
  validate: integersAt([0, 'count']),
  apply: (state, [countArg, element], record) => {
    const row = rowOf(LIST_ROW, state);
    const wanted = integerOf(countArg)!;
    const all = equalTo(row, element, wanted > 0 ? wanted : Infinity);
    const edits = wanted < 0 ? all.slice(wanted) : all;
    const removed = edits.length;
    if (removed === 0) return answer(result.integer(0));
    return changeRow(state, record, row, { count: row.count - removed, edits, answer: result.integer(removed) });
  },
};

const ltrim: Write = {
  usage: 'key start stop',
  validate: integersAt([0, 'start'], [1, 'stop']),
  apply: (state, [startArg, stopArg], record) => {
    if (state === null) return answer(result.ok);
    const row = rowOf(LIST_ROW, state);
    const { from, to } = rangeOf(startArg, stopArg, row.count);
    const edits = [...removal(row, 0, from), ...removal(row, to, row.count)];
    return changeRow(state, record, row, { count: to - from, edits, answer: result.ok });
  },
};

/** Comparing an element where it lies costs about as much as passing this many bytes. */
const SKIPPED_ELEMENT_BYTES = 4;

const LPOS_OPTIONS = ['rank', 'count', 'maxlen'] as const;

const lposOptions = (args: readonly Buffer[]): Partial<Record<(typeof LPOS_OPTIONS)[number], Buffer>> | null => {
  const options: Partial<Record<(typeof LPOS_OPTIONS)[number], Buffer>> = {};
  for (let i = 0; i < args.length; i += 2) {
    const name = LPOS_OPTIONS.find((word) => isWord(args[i], word));
    if (name === undefined || i + 1 === args.length) return null;
    options[name] = args[i + 1];
  }
  return options;
};

const lposProblem = (args: readonly Buffer[]): Problem => {
  const options = lposOptions(args);
  if (options === null) return reject('syntax', 'after the element come rank, count and maxlen, each with a number');
  const { rank, count, maxlen } = options;
  if (rank !== undefined) {
    const problem = integerProblem(rank, 'rank');
    if (problem !== null) return problem;
    if (integerOf(rank) === 0) return reject('index-out-of-range', 'rank is 1 for the first match, −1 for the last');
  }
  return (count && withinProblem(count, 'count', 0)) ?? (maxlen && withinProblem(maxlen, 'maxlen', 0)) ?? null;
};

const lpos: Read = {
  usage: 'key element [RANK rank] [COUNT matches] [MAXLEN length]',
  validate: ([, ...options]) => lposProblem(options),
  read: (state, [element, ...rest]) => {
    const options = lposOptions(rest)!;
    const numberOf = (arg: Buffer | undefined, unless: number): number =>
      arg === undefined ? unless : integerOf(arg)!;
    const rank = numberOf(options.rank, 1);
    const row = rowOf(LIST_ROW, state);
    const { blocks, count: length } = row;
    const wanted = numberOf(options.count, 1) || Infinity;
    const scanned = Math.min(length, numberOf(options.maxlen, 0) || Infinity);
    const first = rank < 0 ? length - scanned : 0;
    scanWork.bytes += scanned * SKIPPED_ELEMENT_BYTES;
    const matches: number[] = [];
    let { block, at } = placeAt(row, first);
    for (let i = first; i < first + scanned; i++) {
      if (at === blocks[block].bytes.length) at = blocks[++block].start;
      const { bytes } = blocks[block];
      const to = elementEnd(bytes, at);
      if (compareAt(bytes, elementStart(bytes, at), to, element) === 0) matches.push(i);
      at = to;
    }
    if (rank < 0) matches.reverse();
    const found = matches.slice(Math.abs(rank) - 1).slice(0, wanted);
    if (options.count !== undefined) return result.list(found.map(result.integer));
    return found.length === 0 ? result.none : result.integer(found[0]);
  },
};

/** A list is stored as its elements, in order. An empty list is deleted. */
export const listType: DataType = {
  name: 'list',
  contentType: 'application/vnd.tideline.list',
  readsInPlace: true,
  commands: {
    lpush: push(true, false),
    rpush: push(false, false),
    lpushx: push(true, true),
    rpushx: push(false, true),
    lpop: pop(true),
    rpop: pop(false),
    llen,
    lrange,
    lindex,
    lset,
    linsert,
    lrem,
    ltrim,
    lpos,
  },
};
