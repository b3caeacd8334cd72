import { assert } from '#kernel';
import { resultBytes, type Op, type OpFlags, type Result } from '#wire';
import { BlockedValue } from '../memory/blocked-value.js';
import {
  RESULT_BYTES_MAX,
  SMALL_RESULT_BYTES_MAX,
  rejectionOf,
  valueProblem,
  type CommandEffect,
  type CommandInput,
  type CommandState,
  type DataType,
  type FoundCommand,
  type Rejection,
} from './data-type.js';
import { reject } from './effects.js';
import { wrongArity } from './usage.js';

/** Returns a read that is not a record as an op. No replica repeats such a read, so it needs no flags of a level. */
export const opOfRead = ({ name, args }: Op): Op => ({ name, args, allowsLargeValue: true });

/** Which entries the commands of a type are for. */
export type CommandEntries = NonNullable<DataType['entries']>;

export const entriesOf = (type: DataType): CommandEntries => type.entries ?? (type.name === '' ? 'any' : 'own');

/** The entries that a command works on, in a view or in a script's copies. */
export interface CommandEntrySource {
  /** Data type of the entry under the command's key: '' if it is plain, null if there is no live entry. */
  readonly dataType: string | null;
  /** Returns the state of the entry under the command's key, then those under the other keys. */
  states(type: DataType, otherKeys: readonly Buffer[]): readonly (CommandState | null)[];
}

/** Looks each key up once. A key that is named again gets the same object, by which a command can skip it. */
export const statesOfKeys = (
  keys: readonly Buffer[],
  stateOf: (key: Buffer) => CommandState | null,
): (CommandState | null)[] => {
  const states = new Map<string, CommandState | null>();
  return keys.map((key) => {
    const name = key.toString('latin1');
    if (!states.has(name)) states.set(name, stateOf(key));
    return states.get(name) ?? null;
  });
};

/** Checks a command's arguments and entry type, then calls `work`. If the data type throws, it calls `failed` and rejects. */
export const runCommand = <Answer>(
  { type, command, arity }: FoundCommand,
  op: Op,
  record: CommandInput,
  source: CommandEntrySource,
  failed: (error: unknown) => void,
  work: (states: readonly (CommandState | null)[], args: readonly Buffer[]) => Answer,
): Answer | Rejection => {
  if (op.args.length < arity.min || op.args.length > arity.max)
    return reject('bad-request', wrongArity(op.name, arity, op.args.length));
  const entries = entriesOf(type);
  if (source.dataType !== null && entries !== 'any' && source.dataType !== (entries === 'own' ? type.name : '')) {
    const held = source.dataType === '' ? 'plain' : `a ${source.dataType}`;
    return reject('wrong-type', `${op.name} is not for this entry, which is ${held}`);
  }
  const args = type.readsInPlace ? op.args : op.args.map((arg) => Buffer.from(arg));
  try {
    const problem = rejectionOf(command.validate?.(args, record));
    if (problem !== null) return problem;
    return work(source.states(type, 'keys' in command ? command.keys(args) : NO_KEYS), args);
  } catch (error) {
    // Commands are pure, so every host fails here. The engine's error text may differ, so it is not in the result.
    failed(error);
    return reject('internal', `the data type failed on ${op.name}`);
  }
};

const NO_KEYS: readonly Buffer[] = [];

const KNOWN_EFFECTS: ReadonlySet<string> = new Set<CommandEffect['effect']>([
  'put',
  'renew',
  'delete',
  'none',
  'reject',
]);

/** Returns the effect if the view can work with it; one that is too large is rejected. @throws AssertionError */
export const checkEffect = (effect: CommandEffect, live: boolean, { type }: FoundCommand, op: Op): CommandEffect => {
  const { effect: kind } = effect;
  assert(KNOWN_EFFECTS.has(kind), 'a command has no such effect');
  assert(kind !== 'renew' || live, 'a command renewed what is not there');
  if (kind === 'reject') return effect;
  const isValue = kind !== 'put' || Buffer.isBuffer(effect.value) || effect.value instanceof BlockedValue;
  assert(isValue, 'a command put something else than a buffer');
  const tooLong = kind === 'put' ? valueProblem(effect.value, op, effect.dataType ?? type.name) : null;
  if (tooLong !== null) return tooLong;
  const answer = effect.result === undefined ? null : checkAnswer(effect.result, op);
  return answer !== null && 'effect' in answer ? answer : effect;
};

export const RESULT_TOO_LONG = reject('record-too-large', 'the result is too long; ask for less');

export const checkAnswer = (answer: Result | Rejection, flags: OpFlags): Result | Rejection => {
  if ('effect' in answer) return answer;
  const bytes = resultBytes(answer);
  assert(bytes > 0, 'a command has no such result');
  const bytesMax = flags.allowsLargeValue ? RESULT_BYTES_MAX : SMALL_RESULT_BYTES_MAX;
  return bytes > bytesMax ? RESULT_TOO_LONG : answer;
};
