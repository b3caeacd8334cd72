import { result } from '#wire';
import { type CommandState, type MultiKeyWrite } from '../data-type.js';
import { isWord } from '../arguments.js';
import { reject } from '../effects.js';
import { NOTHING, typeProblem } from './typed-state.js';

const OPERATIONS = {
  and: (a: number, b: number) => a & b,
  or: (a: number, b: number) => a | b,
  xor: (a: number, b: number) => a ^ b,
  not: (a: number) => ~a,
} as const;

const NO_BYTES = Buffer.alloc(0);

const operationOf = (word: Buffer) =>
  (Object.keys(OPERATIONS) as (keyof typeof OPERATIONS)[]).find((name) => isWord(word, name));

/** Shorter strings are padded with zeros to the length of the longest. */
const combined = (name: keyof typeof OPERATIONS, sources: readonly (CommandState | null)[]): Buffer => {
  const length = Math.max(...sources.map((state) => state?.value.length ?? 0));
  const value = Buffer.alloc(length);
  sources[0]?.value.copy(value);
  const operate = OPERATIONS[name];
  if (name === 'not') for (let i = 0; i < length; i++) value[i] = operate(value[i], 0);
  // Applying an entry twice changes nothing for `and` and `or`, and takes it back for `xor`.
  const others = new Set<CommandState | null>();
  for (const source of sources.slice(1)) if (name !== 'xor' || !others.delete(source)) others.add(source);
  let shortest = length;
  for (const source of others) {
    const bytes = source?.value ?? NO_BYTES;
    shortest = Math.min(shortest, bytes.length);
    for (let i = 0; i < bytes.length; i++) value[i] = operate(value[i], bytes[i]);
  }
  if (name === 'and') value.fill(0, shortest);
  return value;
};

/** The record's key is the destination. */
export const bitop: MultiKeyWrite = {
  usage: 'destination AND|OR|XOR|NOT key…',
  validate: ([word, ...keys]) => {
    const name = operationOf(word);
    if (name === undefined) return reject('syntax', 'an operation is and, or, xor or not');
    return name === 'not' && keys.length > 1 ? 'not takes one key' : null;
  },
  keys: ([, ...keys]) => keys,
  applyAll: ([, ...sources], [word]) => {
    const problem = typeProblem(sources, '');
    if (problem !== null) return problem;
    const value = combined(operationOf(word)!, sources);
    const effect =
      value.length === 0
        ? ({ effect: 'delete' } as const)
        : ({ effect: 'put', value, dataType: '', contentType: null } as const);
    return { effects: [effect, ...sources.map(() => NOTHING)], result: result.integer(value.length) };
  },
};
