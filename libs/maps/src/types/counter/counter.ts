import { result } from '#wire';
import type { CommandEffect, CommandRecord, CommandState, DataType, Write } from '../data-type.js';
import { decimalOf, decimalProblem, integerOf, integersAt } from '../arguments.js';
import { change, decimalResult, decimalText, reject } from '../effects.js';

const add = (state: CommandState | null, by: number, record: CommandRecord): CommandEffect => {
  const before = state ? integerOf(state.value) : 0;
  if (before === null)
    return reject('not-an-integer', 'the value is not a whole number of at most 2^53 − 1 either way');
  const after = before + by;
  if (!Number.isSafeInteger(after)) return reject('overflow', 'the counter would be beyond 2^53 − 1');
  return change(state, record, Buffer.from(String(after)), result.integer(after));
};

const incr: Write = {
  usage: 'key',
  apply: (state, _args, record) => add(state, 1, record),
};

const decr: Write = { ...incr, apply: (state, _args, record) => add(state, -1, record) };

const incrby: Write = {
  usage: 'key increment',
  validate: integersAt([0, 'increment']),
  apply: (state, [by], record) => add(state, integerOf(by)!, record),
};

const decrby: Write = {
  ...incrby,
  usage: 'key decrement',
  apply: (state, [by], record) => add(state, -integerOf(by)!, record),
};

const incrbyfloat: Write = {
  usage: 'key increment',
  validate: ([by]) => decimalProblem(by, 'increment'),
  apply: (state, [by], record) => {
    const before = state ? decimalOf(state.value) : 0;
    if (before === null) return reject('not-a-number', 'the value is not a decimal number');
    const after = before + decimalOf(by)! + 0;
    if (!Number.isFinite(after)) return reject('overflow', 'the sum would not be finite');
    return change(state, record, Buffer.from(decimalText(after)), decimalResult(after));
  },
};

/**
 * The value is the number's decimal text, so a counter may be PUT, and a GET reads it. Integers go up to 2^53 − 1, and then fail with
 * `overflow`. Other numbers are doubles, where Redis uses long doubles for `incrbyfloat`.
 */
export const counterType: DataType = {
  name: 'counter',
  entries: 'plain',
  readsInPlace: true,
  commands: { incr, decr, incrby, decrby, incrbyfloat },
};
