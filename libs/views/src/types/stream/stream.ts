import { LEVEL_OF } from '#kernel';
import { result, type Result } from '#wire';
import { integerOf, isWord, withinProblem } from '../arguments.js';
import type { CommandEffect, CommandRecord, CommandState, DataType, Problem, Read, Write } from '../data-type.js';
import { answer, change, reject } from '../effects.js';
import {
  endOfEntry,
  entriesBetween,
  entryBytes,
  idAt,
  storedStreamOf,
  streamBytes,
  type StoredStream,
  type StreamEntry,
} from './stored-stream.js';
import { FIRST_ID, LAST_ID, boundOf, compareIds, streamIdOf, textOfId, type StreamId } from './stream-id.js';

/** With `~`, a stream keeps at most this many bytes whatever the threshold, because each change rewrites the whole entry. */
const APPROXIMATE_BYTES_MAX = 64 * 1024;

const since = LEVEL_OF.scripts;

const invalidId = reject('bad-request', 'no id of a stream');
const bytesOfId = (id: StreamId): Result => result.bytes(Buffer.from(textOfId(id)));

interface Trimming {
  /** Most entries kept; Infinity: no limit. */
  readonly countMax: number;
  /** Entries with lower ids are removed. */
  readonly firstId: StreamId;
  readonly isApproximate: boolean;
}

const NO_TRIMMING: Trimming = { countMax: Infinity, firstId: FIRST_ID, isApproximate: false };

/** Parses a leading `maxlen|minid [=|~] threshold [limit count]`, and returns how many arguments it took. */
const trimmingOf = (args: readonly Buffer[]): { trimming: Trimming; length: number } | Problem => {
  const isLength = isWord(args[0], 'maxlen');
  if (!isLength && !isWord(args[0], 'minid')) return { trimming: NO_TRIMMING, length: 0 };
  const isApproximate = isWord(args[1], '~');
  let length = isApproximate || isWord(args[1], '=') ? 2 : 1;
  const threshold = args[length++];
  if (threshold === undefined) return reject('syntax', 'a threshold is missing');
  if (isWord(args[length], 'limit')) {
    const problem = args[length + 1] === undefined ? reject('syntax', 'a count is missing') : null;
    if (problem !== null || !isApproximate) return problem ?? reject('syntax', 'limit goes with ~');
    length += 2;
  }
  if (isLength) {
    const problem = withinProblem(threshold, 'maxlen', 0);
    if (problem !== null) return problem;
    return { trimming: { countMax: integerOf(threshold)!, firstId: FIRST_ID, isApproximate }, length };
  }
  const firstId = streamIdOf(threshold.toString('latin1'), 0);
  return firstId === null ? invalidId : { trimming: { countMax: Infinity, firstId, isApproximate }, length };
};

const isTrimming = (parsed: ReturnType<typeof trimmingOf>): parsed is { trimming: Trimming; length: number } =>
  typeof parsed === 'object' && parsed !== null && 'trimming' in parsed;

/** Returns the start of the kept entries, and the number removed. `newBytes` is the size of an entry about to be added. */
const trimmed = (
  { body, count }: StoredStream,
  trimming: Trimming,
  newBytes = 0,
): { from: number; removed: number } => {
  const { countMax, firstId, isApproximate } = trimming;
  const bytesMax = isApproximate ? APPROXIMATE_BYTES_MAX - newBytes : Infinity;
  const countNow = count + (newBytes > 0 ? 1 : 0);
  let from = 0;
  let removed = 0;
  while (
    from < body.length &&
    (countNow - removed > countMax || body.length - from > bytesMax || compareIds(idAt(body, from), firstId) < 0)
  ) {
    from = endOfEntry(body, from);
    removed++;
  }
  return { from, removed };
};

/** `*` uses the record's log time, and `*ms` a time from the sender. Both give an id above the last one. */
const nextId = (given: string, { ms, seq }: StreamId, record: CommandRecord): StreamId | null => {
  if (given.startsWith('*')) {
    const now = given === '*' ? record.logTime : Number(given.slice(1));
    return now > ms ? { ms: now, seq: 0 } : { ms, seq: seq + 1 };
  }
  if (!given.endsWith('-*')) return streamIdOf(given, 0);
  const time = Number(given.slice(0, -2));
  return { ms: time, seq: time === ms ? seq + 1 : 0 };
};

const NEW_ID = /^(\*\d{0,15}|\d{1,15}-\*|\d{1,16}(-\d{1,16})?)$/;

interface Addition {
  readonly noMkStream: boolean;
  readonly trimming: Trimming;
  readonly id: string;
  readonly elements: readonly Buffer[];
}

const additionOf = (args: readonly Buffer[]): Addition | Problem => {
  const noMkStream = isWord(args[0], 'nomkstream');
  const rest = noMkStream ? args.slice(1) : args;
  const parsed = trimmingOf(rest);
  if (!isTrimming(parsed)) return parsed;
  const [given, ...elements] = rest.slice(parsed.length);
  if (given === undefined || elements.length === 0 || elements.length % 2 === 1) {
    return reject('bad-request', 'an entry has an id, then fields and values');
  }
  const id = given.toString('latin1');
  if (!NEW_ID.test(id)) return invalidId;
  if (/^0+(-0+)?$/.test(id)) return reject('bad-request', 'an id is above 0-0');
  return { noMkStream, trimming: parsed.trimming, id, elements };
};

const isAddition = (parsed: ReturnType<typeof additionOf>): parsed is Addition =>
  typeof parsed === 'object' && parsed !== null && 'elements' in parsed;

const xadd: Write = {
  usage: 'key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] id (field value)…',
  since,
  validate: (args) => {
    const parsed = additionOf(args);
    return isAddition(parsed) ? null : parsed;
  },
  apply: (state, args, record): CommandEffect => {
    const parsed = additionOf(args);
    if (!isAddition(parsed)) return invalidId;
    if (state === null && parsed.noMkStream) return answer(result.none);
    const stream = storedStreamOf(state);
    const id = nextId(parsed.id, stream.lastId, record);
    if (id === null) return invalidId;
    if (compareIds(id, stream.lastId) <= 0) return reject('bad-request', 'an id is above the last one of its stream');
    const entry = entryBytes({ id, elements: parsed.elements });
    const { from, removed } = trimmed(stream, parsed.trimming, entry.length);
    const keepsNew = parsed.trimming.countMax > 0 && compareIds(id, parsed.trimming.firstId) >= 0;
    const count = stream.count - removed + (keepsNew ? 1 : 0);
    const value = streamBytes({ lastId: id, added: stream.added + 1, count }, [
      stream.body.subarray(from),
      ...(keepsNew ? [entry] : []),
    ]);
    return change(state, record, value, bytesOfId(id));
  },
};

const xtrim: Write = {
  usage: 'key MAXLEN|MINID [=|~] threshold [LIMIT count]',
  since,
  validate: (args) => {
    const parsed = trimmingOf(args);
    if (!isTrimming(parsed)) return parsed;
    return parsed.length === args.length && parsed.length > 0 ? null : reject('syntax', 'maxlen or minid');
  },
  apply: (state, args, record) => {
    const parsed = trimmingOf(args);
    if (state === null || !isTrimming(parsed)) return answer(result.integer(0));
    const stream = storedStreamOf(state);
    const { from, removed } = trimmed(stream, parsed.trimming);
    if (removed === 0) return answer(result.integer(0));
    const value = streamBytes({ ...stream, count: stream.count - removed }, [stream.body.subarray(from)]);
    return change(state, record, value, result.integer(removed));
  },
};

const xdel: Write = {
  usage: 'key id…',
  since,
  validate: (ids) => (ids.every((id) => streamIdOf(id.toString('latin1'), 0) !== null) ? null : invalidId),
  apply: (state, args, record) => {
    if (state === null) return answer(result.integer(0));
    const stream = storedStreamOf(state);
    const ids = args.map((id) => streamIdOf(id.toString('latin1'), 0)!);
    const kept: Buffer[] = [];
    for (let at = 0, end = 0; at < stream.body.length; at = end) {
      end = endOfEntry(stream.body, at);
      const id = idAt(stream.body, at);
      if (!ids.some((each) => compareIds(each, id) === 0)) kept.push(stream.body.subarray(at, end));
    }
    const removed = stream.count - kept.length;
    if (removed === 0) return answer(result.integer(0));
    return change(state, record, streamBytes({ ...stream, count: kept.length }, kept), result.integer(removed));
  },
};

const xlen: Read = {
  usage: 'key',
  since,
  read: (state) => result.integer(storedStreamOf(state).count),
};

const entryResult = ({ id, elements }: StreamEntry): Result =>
  result.list([bytesOfId(id), result.list(elements.map(result.bytes))]);

const range = (reverse: boolean): Read => ({
  usage: `key ${reverse ? 'end start' : 'start end'} [COUNT count]`,
  since,
  validate: ([from, to, count, number]) => {
    const [start, end] = reverse ? [to, from] : [from, to];
    if (boundOf(start, 'start') === null || boundOf(end, 'end') === null) return invalidId;
    if (count === undefined) return null;
    if (!isWord(count, 'count') || number === undefined) return reject('syntax', 'count and a number');
    return withinProblem(number, 'count', Number.MIN_SAFE_INTEGER);
  },
  read: (state: CommandState | null, [from, to, , number]) => {
    const [start, end] = reverse ? [to, from] : [from, to];
    const max = number === undefined ? Infinity : Math.max(0, integerOf(number)!);
    const between = { start: boundOf(start, 'start')!, end: boundOf(end, 'end')!, max, reverse };
    return result.list(entriesBetween(storedStreamOf(state), between).map(entryResult));
  },
});

/** Returns the fields of XINFO STREAM: length, last id, entries ever added, first and last entry. */
const xinfo: Read = {
  usage: 'key',
  since,
  read: (state) => {
    if (state === null) return result.none;
    const stream = storedStreamOf(state);
    const ends = [false, true].map((reverse) => {
      const [entry] = entriesBetween(stream, { start: FIRST_ID, end: LAST_ID, max: 1, reverse });
      return entry === undefined ? result.none : entryResult(entry);
    });
    return result.list([result.integer(stream.count), bytesOfId(stream.lastId), result.integer(stream.added), ...ends]);
  },
};

/** A short log in an entry. */
export const streamType: DataType = {
  name: 'stream',
  readsInPlace: true,
  contentType: 'application/vnd.tideline.stream',
  commands: { xadd, xtrim, xdel, xlen, xrange: range(false), xrevrange: range(true), xinfo },
};
