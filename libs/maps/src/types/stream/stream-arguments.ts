import { LEVEL_OF } from '#kernel';
import { integerOf, isWord, withinProblem } from '../arguments.js';
import { rejectionOf, type Rejection } from '../data-type.js';
import { reject } from '../effects.js';
import { FIRST_ID, isShortId, streamIdOf, type StreamId } from './stream-id.js';

export const INVALID_ID = reject('bad-request', 'no id of a stream');

export const textOf = (argument: Buffer): string => argument.toString('latin1');

/** Returns the level that a command with these ids needs. */
export const levelOfIds = (ids: readonly string[]): number =>
  ids.every(isShortId) ? LEVEL_OF.scripts : LEVEL_OF.largeStreams;

export interface Trimming {
  /** Most entries kept; Infinity: no limit. */
  readonly countMax: number;
  /** Entries with lower ids are removed. */
  readonly firstId: StreamId;
  readonly isApproximate: boolean;
  /** The count after LIMIT. It is not validated here, because 0.2.0 accepted any word. */
  readonly limit: Buffer | null;
  /** The ids among the arguments, as they were written. */
  readonly ids: readonly string[];
  /** Number of arguments. */
  readonly length: number;
}

const NO_TRIMMING: Trimming = {
  countMax: Infinity,
  firstId: FIRST_ID,
  isApproximate: false,
  limit: null,
  ids: [],
  length: 0,
};

/** Parses a leading `maxlen|minid [=|~] threshold [limit count]`. */
export const trimmingOf = (args: readonly Buffer[]): Trimming | Rejection => {
  const isLength = isWord(args[0], 'maxlen');
  if (!isLength && !isWord(args[0], 'minid')) return NO_TRIMMING;
  const isApproximate = isWord(args[1], '~');
  let length = isApproximate || isWord(args[1], '=') ? 2 : 1;
  const threshold = args[length++];
  if (threshold === undefined) return reject('syntax', 'a threshold is missing');
  let limit: Buffer | null = null;
  if (isWord(args[length], 'limit')) {
    if (args[length + 1] === undefined) return reject('syntax', 'a count is missing');
    if (!isApproximate) return reject('syntax', 'limit goes with ~');
    limit = args[length + 1];
    length += 2;
  }
  if (isLength) {
    const problem = rejectionOf(withinProblem(threshold, 'maxlen', 0));
    return problem ?? { countMax: integerOf(threshold)!, firstId: FIRST_ID, isApproximate, limit, ids: [], length };
  }
  const ids = [textOf(threshold)];
  const firstId = streamIdOf(ids[0]);
  return firstId === null ? INVALID_ID : { countMax: Infinity, firstId, isApproximate, limit, ids, length };
};

export interface Addition {
  readonly noMkStream: boolean;
  readonly trimming: Trimming;
  /** An id, `ms-*`, `*`, or `*ms` with a time from the sender. */
  readonly id: string;
  readonly elements: readonly Buffer[];
}

/** Parses the arguments of `xadd`. */
export const additionOf = (args: readonly Buffer[]): Addition | Rejection => {
  const noMkStream = isWord(args[0], 'nomkstream');
  const rest = noMkStream ? args.slice(1) : args;
  const trimming = trimmingOf(rest);
  if ('effect' in trimming) return trimming;
  const elements = rest.slice(trimming.length + 1);
  if (elements.length === 0 || elements.length % 2 === 1) {
    return reject('bad-request', 'an entry has an id, then fields and values');
  }
  const id = textOf(rest[trimming.length]);
  if (!/^\*\d{0,15}$/.test(id)) {
    const isOpen = /^\d+-\*$/.test(id);
    const parsed = streamIdOf(isOpen ? id.slice(0, -2) : id);
    if (parsed === null) return INVALID_ID;
    if (parsed === FIRST_ID && !isOpen) return reject('bad-request', 'an id is above 0-0');
  }
  return { noMkStream, trimming, id, elements };
};

/** The values that `xsetid` gives to a stream's head. Null keeps the present value. */
export interface HeadChange {
  readonly lastId: StreamId;
  readonly added: number | null;
  readonly deletedId: StreamId | null;
}

/** Parses `id [entriesadded count] [maxdeletedid id]`. */
export const headChangeOf = ([given, ...options]: readonly Buffer[]): HeadChange | Rejection => {
  const lastId = streamIdOf(textOf(given));
  if (lastId === null) return INVALID_ID;
  let added: number | null = null;
  let deletedId: StreamId | null = null;
  for (let at = 0; at < options.length; at += 2) {
    const value = options.at(at + 1);
    if (value !== undefined && isWord(options[at], 'entriesadded')) {
      const problem = rejectionOf(withinProblem(value, 'entriesadded', 0));
      if (problem !== null) return problem;
      added = integerOf(value);
    } else if (value !== undefined && isWord(options[at], 'maxdeletedid')) {
      deletedId = streamIdOf(textOf(value));
      if (deletedId === null) return INVALID_ID;
    } else return reject('syntax', 'after the id come entriesadded and maxdeletedid, each with a value');
  }
  return { lastId, added, deletedId };
};
