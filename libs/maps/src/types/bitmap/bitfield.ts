import { result, type Result } from '#wire';
import type { Problem, Read, Write } from '../data-type.js';
import { BITS_MAX, SMALL_BITS_MAX, levelOfBits } from './bit-limits.js';
import { integerOf, integerProblem, isWord } from '../arguments.js';
import { answer, change, reject } from '../effects.js';

const OVERFLOWS = ['wrap', 'sat', 'fail'] as const;

/** One step of a bitfield command. */
interface Step {
  readonly operation: 'get' | 'set' | 'incrby';
  readonly signed: boolean;
  readonly bits: number;
  /** Position of the field's highest bit in the string. */
  readonly at: number;
  readonly by: bigint;
  readonly overflow: (typeof OVERFLOWS)[number];
}

const OUTSIDE = reject(
  'index-out-of-range',
  'an offset is a whole number within the largest entry, or # and the number of a field',
);

/** Parses `get type at`, `set type at value`, `incrby type at n`, and `overflow wrap|sat|fail`, which applies to later steps. */
const stepsOf = (args: readonly Buffer[]): Step[] | Problem => {
  const steps: Step[] = [];
  let overflow: Step['overflow'] = 'wrap';
  for (let i = 0; i < args.length;) {
    if (isWord(args[i], 'overflow')) {
      const found = OVERFLOWS.find((word) => isWord(args[i + 1], word));
      if (found === undefined) return reject('syntax', 'overflow is wrap, sat or fail');
      overflow = found;
      i += 2;
      continue;
    }
    const operation = (['get', 'set', 'incrby'] as const).find((word) => isWord(args[i], word));
    const length = operation === 'get' ? 3 : 4;
    if (operation === undefined || i + length > args.length)
      return reject('syntax', 'a step is get, set, incrby or overflow, with what belongs to it');
    const [, type, place, value] = args.slice(i, i + length);
    const [, sign, digits] = /^([iu])([1-9]\d?)$/.exec(type.toString('latin1')) ?? [];
    const bits = Number(digits);
    if (sign === undefined || bits > (sign === 'i' ? 64 : 63)) return 'a type is i1 to i64 or u1 to u63';
    const isCounted = place[0] === 0x23;
    const offset = integerOf(isCounted ? place.subarray(1) : place);
    const at = (offset ?? -1) * (isCounted ? bits : 1);
    if (at < 0 || at + bits > BITS_MAX) return OUTSIDE;
    const problem = value === undefined ? null : integerProblem(value, 'value');
    if (problem !== null) return problem;
    const by = value === undefined ? 0n : BigInt(integerOf(value)!);
    steps.push({ operation, signed: sign === 'i', bits, at, by, overflow });
    i += length;
  }
  return steps;
};

const readField = (bytes: Buffer, { at, bits, signed }: Step): bigint => {
  let value = 0n;
  for (let position = at; position < at + bits; position++)
    value = (value << 1n) | BigInt(((bytes[position >>> 3] ?? 0) >>> (7 - (position & 7))) & 1);
  return signed ? BigInt.asIntN(bits, value) : value;
};

const writeField = (bytes: Buffer, { at, bits }: Step, value: bigint): void => {
  let rest = BigInt.asUintN(bits, value);
  for (let position = at + bits - 1; position >= at; position--, rest >>= 1n) {
    const mask = 0x80 >>> (position & 7);
    if (rest & 1n) bytes[position >>> 3] |= mask;
    else bytes[position >>> 3] &= ~mask;
  }
};

/** Applies the step's overflow rule to the value. Returns null if it does not fit and the rule is `fail`. */
const fitted = (value: bigint, { bits, signed, overflow }: Step): bigint | null => {
  const size = 1n << BigInt(signed ? bits - 1 : bits);
  const [min, max] = signed ? [-size, size - 1n] : [0n, size - 1n];
  if (value >= min && value <= max) return value;
  if (overflow === 'fail') return null;
  if (overflow === 'sat') return value < min ? min : max;
  return signed ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value);
};

/** Runs the steps on `bytes` in place, and returns their answers, or null if a number is beyond 2^53 − 1. */
const run = (bytes: Buffer, steps: readonly Step[]): Result[] | null => {
  const results: Result[] = [];
  for (const step of steps) {
    const old = readField(bytes, step);
    let reply: bigint | null = old;
    if (step.operation !== 'get') {
      const isUnsignedSet = step.operation === 'set' && !step.signed;
      const wanted =
        step.operation === 'incrby' ? old + step.by : isUnsignedSet ? BigInt.asUintN(64, step.by) : step.by;
      const value = fitted(wanted, step);
      if (value !== null) writeField(bytes, step, value);
      reply = value === null || step.operation === 'incrby' ? value : old;
    }
    if (reply !== null && !Number.isSafeInteger(Number(reply))) return null;
    results.push(reply === null ? result.none : result.integer(Number(reply)));
  }
  return results;
};

const stepsProblem = (args: readonly Buffer[]): Problem => {
  const steps = stepsOf(args);
  return Array.isArray(steps) ? null : steps;
};

const endOf = (steps: readonly Step[]): number => steps.reduce((end, { at, bits }) => Math.max(end, at + bits), 0);

const levelOfSteps = (args: readonly Buffer[]): number => {
  const steps = stepsOf(args);
  return levelOfBits(Array.isArray(steps) ? endOf(steps) : 0);
};

const NO_BYTES = Buffer.alloc(0);
const tooLarge = () => reject('overflow', 'a field has a number beyond 2^53 − 1 either way');

export const bitfield: Write = {
  usage: 'key [GET type offset|SET type offset value|INCRBY type offset increment|OVERFLOW WRAP|SAT|FAIL]…',
  since: levelOfSteps,
  validate: stepsProblem,
  apply: (state, args, record, flags) => {
    const steps = stepsOf(args) as Step[];
    if (!flags.allowsLargeValue && endOf(steps) > SMALL_BITS_MAX) return OUTSIDE;
    const writes = steps.filter(({ operation }) => operation !== 'get');
    const old = state?.value ?? NO_BYTES;
    const length = Math.max(old.length, ...writes.map(({ at, bits }) => Math.ceil((at + bits) / 8)));
    const value = Buffer.alloc(length);
    old.copy(value);
    const results = run(value, steps);
    if (results === null) return tooLarge();
    return writes.length === 0 ? answer(result.list(results)) : change(state, record, value, result.list(results));
  },
};

export const bitfieldRo: Read = {
  usage: 'key [GET type offset]…',
  since: levelOfSteps,
  validate: (args) =>
    stepsProblem(args) ??
    ((stepsOf(args) as Step[]).every(({ operation }) => operation === 'get')
      ? null
      : 'bitfield_ro has steps of get alone'),
  read: (state, args) => {
    const results = run(state?.value ?? NO_BYTES, stepsOf(args) as Step[]);
    return results === null ? tooLarge() : result.list(results);
  },
};

/** Returns the length that the steps give a value at least. */
export const bytesWrittenBy = (args: readonly Buffer[]): number => {
  const steps = stepsOf(args);
  return Array.isArray(steps) ? endOf(steps.filter(({ operation }) => operation !== 'get')) / 8 : 0;
};
