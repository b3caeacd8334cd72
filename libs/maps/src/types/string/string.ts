import { asLogTime } from '#kernel';
import { result } from '#wire';
import { lengthProblem, type DataType, type Read, type Write } from '../data-type.js';
import { integerOf, integerProblem, integersAt, isWord, stringRangeOf, withinProblem } from '../arguments.js';
import { answer, change, reject } from '../effects.js';

const NO_BYTES = Buffer.alloc(0);

const get: Read = {
  usage: 'key',
  read: (state) => result.bytesOrNone(state?.value),
};

const getset: Write = {
  usage: 'key value',
  takesContent: true,
  apply: (state, [value]) => ({ effect: 'put', value, result: result.bytesOrNone(state?.value) }),
};

const getdel: Write = {
  usage: 'key',
  takesContent: true,
  apply: (state) => (state ? { effect: 'delete', result: result.bytes(state.value) } : answer(result.none)),
};

/** Sets the expiry from the record's TTL or from `pxat`, or removes it with `persist`. Otherwise the entry keeps its own. */
const getex: Write = {
  usage: 'key [PERSIST|PXAT time]',
  takesContent: true,
  validate: ([word, time]) => {
    if (word === undefined || (isWord(word, 'persist') && time === undefined)) return null;
    return isWord(word, 'pxat') && time !== undefined
      ? integerProblem(time, 'time')
      : reject('syntax', 'getex takes persist, or pxat with a time');
  },
  apply: (state, [word, time], { logTime, expiresAt }) => {
    if (state === null) return answer(result.none);
    const wanted =
      word === undefined ? expiresAt : time === undefined ? null : asLogTime(Math.max(integerOf(time)!, logTime));
    const given = word !== undefined || expiresAt !== null;
    return { effect: 'renew', ...(given && { expiresAt: wanted }), result: result.bytes(state.value) };
  },
};

const append: Write = {
  usage: 'key value',
  apply: (state, [more], record) => {
    const value = state ? Buffer.concat([state.value, more]) : more;
    return change(state, record, value, result.integer(value.length));
  },
};

const strlen: Read = {
  usage: 'key',
  read: (state) => result.integer(state?.value.length ?? 0),
};

const getrange: Read = {
  usage: 'key start end',
  validate: integersAt([0, 'start'], [1, 'end']),
  read: (state, [start, end]) => {
    const value = state?.value ?? NO_BYTES;
    const { from, to } = stringRangeOf(start, end, value.length);
    return result.bytes(value.subarray(from, to));
  },
};

const setrange: Write = {
  usage: 'key offset value',
  validate: ([at]) => withinProblem(at, 'offset', 0),
  apply: (state, [at, bytes], record, flags) => {
    const old = state?.value ?? NO_BYTES;
    if (bytes.length === 0) return answer(result.integer(old.length));
    const offset = integerOf(at)!;
    const length = Math.max(old.length, offset + bytes.length);
    const tooLong = lengthProblem(length, flags, '');
    if (tooLong !== null) return tooLong;
    const value = Buffer.alloc(length);
    old.copy(value);
    bytes.copy(value, offset);
    return change(state, record, value, result.integer(length));
  },
};

/** A string is the entry's value itself, which PUT writes and GET reads. */
export const stringType: DataType = {
  name: 'string',
  entries: 'plain',
  readsInPlace: true,
  commands: { get, getset, getdel, getex, append, strlen, getrange, setrange },
};
