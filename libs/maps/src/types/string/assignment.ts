import { asLogTime } from '#kernel';
import { result } from '#wire';
import type { CommandEffect, CommandState, DataType, Problem, Write } from '../data-type.js';
import { integerOf, integerProblem, isWord } from '../arguments.js';
import { answer, reject } from '../effects.js';

const WORDS = ['nx', 'xx', 'get', 'keepttl', 'pxat'] as const;
type Word = (typeof WORDS)[number];

interface Options {
  readonly words: ReadonlySet<Word>;
  /** The argument after `pxat`. */
  readonly time: Buffer | null;
}

/** Returns null if a word is unknown or repeated. */
const optionsOf = (args: readonly Buffer[]): Options | null => {
  const words = new Set<Word>();
  let time: Buffer | null = null;
  for (let i = 0; i < args.length; i++) {
    const word = WORDS.find((known) => isWord(args[i], known));
    if (word === undefined || words.has(word)) return null;
    words.add(word);
    if (word !== 'pxat') continue;
    if (++i === args.length) return null;
    time = args[i];
  }
  return { words, time };
};

const optionsProblem = (args: readonly Buffer[]): Problem => {
  const options = optionsOf(args);
  if (options === null) return reject('syntax', 'after the value come nx or xx, get, and keepttl or pxat with a time');
  const { words, time } = options;
  if (words.has('nx') && words.has('xx')) return reject('syntax', 'nx does not go with xx');
  if (words.has('keepttl') && time !== null) return reject('syntax', 'keepttl does not go with pxat');
  return time === null ? null : integerProblem(time, 'time');
};

const notPlain = (state: CommandState): CommandEffect =>
  reject('wrong-type', `the entry is a ${state.dataType}, and get gives plain ones`);

/** The record's TTL applies, as in a PUT, or else `pxat` gives the expiry. The result is null if the condition did not hold. */
const set: Write = {
  usage: 'key value [NX|XX] [GET] [KEEPTTL] [PXAT time]',
  takesContent: ([, ...options]) => options.some((word) => isWord(word, 'get')),
  validate: ([, ...options]) => optionsProblem(options),
  apply: (state, [value, ...rest], record) => {
    const { words, time } = optionsOf(rest)!;
    const get = words.has('get');
    if (get && state !== null && state.dataType !== '') return notPlain(state);
    const before = result.bytesOrNone(get ? state?.value : null);
    if (words.has('nx') ? state !== null : words.has('xx') && state === null) return answer(before);
    const expiresAt =
      time !== null
        ? asLogTime(Math.max(integerOf(time)!, record.logTime))
        : words.has('keepttl')
          ? state?.expiresAt
          : undefined;
    return {
      effect: 'put',
      value,
      ...(expiresAt !== undefined && record.expiresAt === null && { expiresAt }),
      result: get ? before : result.ok,
    };
  },
};

const setnx: Write = {
  usage: 'key value',
  apply: (state, [value]) => (state ? answer(result.integer(0)) : { effect: 'put', value, result: result.integer(1) }),
};

/** `set` and `setnx` replace an entry of any type with a string, as a PUT does. `PXAT` takes milliseconds since 1970. */
export const assignment: DataType = { name: '', readsInPlace: true, commands: { set, setnx } };
