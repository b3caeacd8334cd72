import { LEVEL_OF, isTidelineError } from '#kernel';
import { COPY_ENTRY, STEPS, decodeOp, result, type Op } from '#wire';
import { storedValueOf } from '../effects.js';
import { isHuge } from '../../memory/blocked-value.js';
import { integerOf, withinProblem } from '../arguments.js';
import { COLLECTION_BYTES_MAX, type Commands, type DataType, type Read, type Write } from '../data-type.js';
import { decodeStep, takeStep, type Step, type SteppedEntry } from './step.js';

interface DecodedStep {
  readonly step: Step;
  readonly op: Op | null;
}

/** The arguments that were decoded last. A view validates a record and then applies it, and so decodes it once. */
let last: { readonly args: readonly Buffer[]; readonly steps: readonly DecodedStep[] } | null = null;

/** @throws TidelineError `malformed-frame` · `unsupported-version` */
const decodedStepsOf = (args: readonly Buffer[]): readonly DecodedStep[] => {
  if (last?.args !== args) {
    const steps = args.map(decodeStep).map((step) => ({ step, op: step.op === undefined ? null : decodeOp(step.op) }));
    last = { args, steps };
  }
  return last.steps;
};

/**
 * Applies all of a script's changes to an entry, and stores the entry once. The gateway has run the steps on a copy (entry-copies.ts), and
 * a guard record in front makes sure that the entry has not changed since.
 */
const stepsOf = (commands: Commands): Write => ({
  usage: 'key step…',
  since: LEVEL_OF.scripts,
  validate: (args) => {
    try {
      const isNested = decodedStepsOf(args).some(({ op }) => op?.name === STEPS);
      return isNested ? 'a step has no steps' : null;
    } catch (error) {
      if (isTidelineError(error)) return error.message;
      throw error;
    }
  },
  apply: (state, args, record) => {
    let entry: SteppedEntry = { state, expiresByDefault: false };
    let failure: unknown = null;
    let isPut = false;
    for (const { step, op } of decodedStepsOf(args)) {
      const after = takeStep(commands, entry, step, record, (error) => (failure ??= error), op);
      if (failure !== null) throw failure;
      isPut ||= after.effect.effect === 'put';
      entry = after;
    }
    const after = entry.state;
    if (after === null) return state === null ? { effect: 'none' } : { effect: 'delete' };
    if (!isPut) return after === state ? { effect: 'none' } : { effect: 'renew', expiresAt: after.expiresAt };
    const { dataType, contentType, expiresAt } = after;
    const value = storedValueOf(after);
    return entry.expiresByDefault
      ? { effect: 'put', value, dataType, contentType }
      : { effect: 'put', value, dataType, contentType, expiresAt };
  },
});

/**
 * Returns all fields of the entry's CommandState, or a null list if there is no entry. A huge value comes in parts, each from the given byte
 * on and followed by the length of the whole.
 */
const copyEntry: Read = {
  usage: 'key [from]',
  since: (args) => (args.length === 0 ? LEVEL_OF.scripts : LEVEL_OF.hugeCollections),
  validate: ([from]) => (from === undefined ? null : withinProblem(from, 'from', 0)),
  read: (state, args) => {
    if (state === null) return result.noList;
    const value = storedValueOf(state);
    const from = args.length === 0 ? 0 : integerOf(args[0])!;
    const to = from + COLLECTION_BYTES_MAX;
    const { offset, logTime, expiresAt, version, dataType, contentType } = state;
    const numbers = [offset, logTime, expiresAt ?? -1, version].map(result.integer);
    return result.list([
      ...numbers,
      result.word(dataType),
      result.bytes(Buffer.from(contentType ?? '')),
      result.bytes(Buffer.isBuffer(value) ? value.subarray(from, to) : value.part(from, to)),
      ...(isHuge(value.length) ? [result.integer(value.length)] : []),
    ]);
  },
};

/** The commands by which scripts read and write the entries of a map view. */
export const scriptedEntry = (commands: Commands): DataType => ({
  name: '',
  readsInPlace: true,
  isInRedis: false,
  commands: { [STEPS]: stepsOf(commands), [COPY_ENTRY]: copyEntry },
});
