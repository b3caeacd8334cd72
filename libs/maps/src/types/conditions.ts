import { isTidelineError, LEVEL_OF } from '#kernel';
import { DEL_IF, PUT_IF, decodeCondition, result, CHECK_IF, type EntryCondition } from '#wire';
import type { CommandState, DataType, Read, Write } from './data-type.js';

export const conditionHolds = (
  state: Pick<CommandState, 'offset' | 'version'> | null,
  condition: EntryCondition,
): boolean => {
  if (condition.kind === 'absent') return state === null;
  if (condition.kind === 'present') return state !== null;
  if (condition.kind === 'version') return (state?.version ?? 0) === condition.offset;
  return state !== null && state.offset === condition.offset;
};

/** Returns the message with which a transaction's guard is rejected. */
export const failedConditionText = (key: Buffer): string =>
  `the condition for key ${JSON.stringify(key.toString().slice(0, 64))} does not hold`;

const conditionProblem = (arg: Buffer): string | null => {
  try {
    decodeCondition(arg);
    return null;
  } catch (error) {
    if (isTidelineError(error)) return error.message;
    throw error;
  }
};

const failed = (state: CommandState | null) =>
  ({
    effect: 'reject',
    code: 'condition-failed',
    message: state === null ? 'there is no entry' : `the entry was last written at offset ${state.offset}`,
  }) as const;

const putIf: Write = {
  usage: 'key condition',
  validate: ([condition], record) => (record.value === null ? 'there is no value to put' : conditionProblem(condition)),
  apply: (state, [condition], record) =>
    conditionHolds(state, decodeCondition(condition)) ? { effect: 'put', value: record.value! } : failed(state),
};

const delIf: Write = {
  usage: 'key condition',
  validate: ([condition]) => conditionProblem(condition),
  apply: (state, [condition]) =>
    conditionHolds(state, decodeCondition(condition)) ? { effect: 'delete' } : failed(state),
};

const checkIf: Read = {
  since: LEVEL_OF.transactions,
  usage: 'key condition',
  validate: ([condition]) => conditionProblem(condition),
  read: (state, [condition]) =>
    result.integer(conditionHolds(state, decodeCondition(condition)) ? -1 : (state?.offset ?? 0)),
};

/** Offset of the last write or touch; 0: there is no entry. */
const version: Read = {
  usage: 'key',
  read: (state) => result.integer(state?.version ?? 0),
};

/** Conditional put and delete of plain entries, and the version that a condition may name. Every map view has them (op-v1.ts). */
export const conditions: DataType = {
  name: '',
  readsInPlace: true,
  isInRedis: false,
  commands: { [PUT_IF]: putIf, [DEL_IF]: delIf, [CHECK_IF]: checkIf, version },
};
