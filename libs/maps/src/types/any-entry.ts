import { FIRST_PROGRAM, LEVEL_OF, LIFETIME_MS_MAX, asLogTime } from '#kernel';
import { result } from '#wire';
import type { CommandEffect, CommandRecord, CommandState, DataType, Problem, Read, Write } from './data-type.js';
import { integerOf, integerProblem, isWord } from './arguments.js';
import { answer, reject } from './effects.js';

const del: Write = {
  usage: 'key',
  apply: (state) => (state === null ? answer(result.integer(0)) : { effect: 'delete', result: result.integer(1) }),
};

const exists: Read = {
  usage: 'key',
  read: (state) => result.yes(state !== null),
};

/** Returns the name that Redis has for the entries of a data type; others have their own name. */
export const redisTypeOf = (dataType: string): string =>
  dataType === '' ? 'string' : dataType === 'sorted-set' ? 'zset' : dataType;

const type: Read = {
  usage: 'key',
  read: (state) => result.word(state === null ? 'none' : redisTypeOf(state.dataType)),
};

const CONDITIONS = ['nx', 'xx', 'gt', 'lt'] as const;

/** Whether the last option says that a time in the past deletes the entry, as in Redis. */
const deletes = (options: readonly Buffer[]): boolean => isWord(options.at(-1), 'del');

const conditionsIn = (options: readonly Buffer[]): readonly Buffer[] =>
  deletes(options) ? options.slice(0, -1) : options;

const levelOfExpiry = (args: readonly Buffer[]): number =>
  deletes(args) ? LEVEL_OF.deletingExpiry : FIRST_PROGRAM.level;

const conditionsProblem = (options: readonly Buffer[]): Problem => {
  const conditions = conditionsIn(options);
  if (conditions.length > 2) return 'an expiry has at most two conditions';
  const unknown = conditions.find((word) => !CONDITIONS.some((known) => isWord(word, known)));
  if (unknown !== undefined) return reject('syntax', `a condition is one of ${CONDITIONS.join(', ')}`);
  const has = (word: string): boolean => conditions.some((one) => isWord(one, word));
  if (has('nx') && (has('xx') || has('gt') || has('lt'))) return reject('syntax', 'nx does not go with xx, gt and lt');
  return has('gt') && has('lt') ? reject('syntax', 'gt does not go with lt') : null;
};

/** An entry without a TTL lives for ever, and so longer than any, as in Redis. */
const conditionHolds = (condition: Buffer, { expiresAt }: CommandState, wanted: number): boolean => {
  if (isWord(condition, 'nx')) return expiresAt === null;
  if (isWord(condition, 'xx')) return expiresAt !== null;
  if (isWord(condition, 'gt')) return expiresAt !== null && wanted > expiresAt;
  return expiresAt === null || wanted < expiresAt;
};

/** A time in the past expires the entry at once, unless the options say to delete it. */
const expireAt = (
  state: CommandState | null,
  wanted: number,
  options: readonly Buffer[],
  { logTime }: CommandRecord,
): CommandEffect => {
  if (state === null || !conditionsIn(options).every((condition) => conditionHolds(condition, state, wanted)))
    return answer(result.integer(0));
  if (wanted <= logTime && deletes(options)) return { effect: 'delete', result: result.integer(1) };
  return { effect: 'renew', expiresAt: asLogTime(Math.max(wanted, logTime)), result: result.integer(1) };
};

/** Restarts the entry's idle time. Returns 1 if the entry exists. */
const touch: Write = {
  usage: 'key',
  apply: (state, _args, { expiresAt }) =>
    state === null
      ? answer(result.integer(0))
      : { effect: 'renew', ...(expiresAt !== null && { expiresAt }), result: result.integer(1) },
};

/** Sets a time to live, counted from the command's log time. Returns 1 if the entry exists and the conditions hold. */
const expire: Write = {
  usage: 'key milliseconds [NX|XX] [GT|LT] [DEL]',
  since: levelOfExpiry,
  validate: ([ttl, ...conditions]) =>
    (integerOf(ttl) ?? Infinity) > LIFETIME_MS_MAX
      ? reject('not-an-integer', `the time to live is a whole number of milliseconds up to ${LIFETIME_MS_MAX}`)
      : conditionsProblem(conditions),
  apply: (state, [ttl, ...conditions], record) => expireAt(state, record.logTime + integerOf(ttl)!, conditions, record),
};

/** Takes a time in milliseconds since the Unix epoch; otherwise as `expire`. */
const pexpireat: Write = {
  usage: 'key milliseconds [NX|XX] [GT|LT] [DEL]',
  since: levelOfExpiry,
  validate: ([time, ...conditions]) => integerProblem(time, 'time') ?? conditionsProblem(conditions),
  apply: (state, [time, ...conditions], record) => expireAt(state, integerOf(time)!, conditions, record),
};

/** Removes the time to live. Returns 1 if the entry had one. */
const persist: Write = {
  usage: 'key',
  apply: (state) =>
    state === null || state.expiresAt === null
      ? answer(result.integer(0))
      : { effect: 'renew', expiresAt: null, result: result.integer(1) },
};

/** −2: there is no entry; −1: it has no TTL. */
const ofExpiry = (measure: (expiresAt: number, time: number) => number): Read => ({
  usage: 'key',
  read: (state, _args, { time }) =>
    result.integer(state === null ? -2 : state.expiresAt === null ? -1 : measure(state.expiresAt, time)),
});

/**
 * Commands on the existence, type and lifetime of an entry of any type. `touch`, `expire`, `pexpireat` and `persist` keep its value and ETag.
 * `touch` restarts the idle time. `expire` counts milliseconds from the command's log time, and `pexpireat` from 1970. A time in the past
 * expires the entry, or deletes it with `DEL`. `version` returns the offset of the last write or touch, or 0 if there is no entry.
 */
export const anyEntry: DataType = {
  name: '',
  readsInPlace: true,
  commands: {
    del,
    exists,
    type,
    touch,
    expire,
    pexpireat,
    persist,
    pttl: ofExpiry((expiresAt, time) => expiresAt - time),
    pexpiretime: ofExpiry((expiresAt) => expiresAt),
  },
};
