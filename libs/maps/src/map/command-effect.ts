import { asLogTime, asOffset, assert } from '#kernel';
import { type Op, type RecordCursor, type Result } from '#wire';
import {
  type CommandEffect,
  type CommandRecord,
  type CommandState,
  type DataType,
  type MultiKeyEffect,
  type FoundCommand,
  type ReadContext,
  type Rejection,
} from '../types/data-type.js';
import { reject, stateWith } from '../types/effects.js';
import { statesOfKeys, checkAnswer, checkEffect, runCommand, type CommandEntrySource } from '../types/run-command.js';
import type { BlockedValue } from '../memory/blocked-value.js';
import { SHARED_ENTRY_BYTES_MAX } from '../memory/slot.js';
import type { StoredEntry } from '../memory/stored-entry.js';

export type PutEffect = Extract<CommandEffect, { readonly effect: 'put' }>;

/** The entry that a command works on. */
export interface CommandTarget {
  /** The live entry, or null if the key has none. */
  readonly live: StoredEntry | null;
  /** Data types by number. */
  readonly names: readonly string[];
  contentTypeOf(entry: StoredEntry): string | null;
  /** Returns the value of an entry that is stored in blocks. */
  blocksOf(entry: StoredEntry): BlockedValue;
  /** Returns the live entry under another key. The call invalidates `live` and every entry found before. */
  find(key: Buffer): StoredEntry | null;
}

/** A data type that might write to its arguments gets copies, so that a defect in it cannot corrupt the batch or the entries. */
const ownBytes = (type: Pick<DataType, 'readsInPlace'>, bytes: Buffer): Buffer =>
  type.readsInPlace ? bytes : Buffer.from(bytes);

export const recordOfCommand = (cursor: RecordCursor, logTime: number, type: DataType): CommandRecord => ({
  key: ownBytes(type, cursor.key!),
  value: cursor.value === null ? null : ownBytes(type, cursor.value),
  offset: cursor.offset,
  logTime: asLogTime(logTime),
  expiresAt: cursor.ttlMs < 0 ? null : asLogTime(logTime + cursor.ttlMs),
});

/** Returns the command's effect on the entry. If the data type throws, `failed` is called, and every host rejects the command. */
export const effectOf = (
  found: FoundCommand,
  op: Op,
  record: CommandRecord,
  target: CommandTarget,
  failed: (error: unknown) => void,
): CommandEffect =>
  runCommand(found, op, record, sourceOf(target), failed, ([state], args) => {
    const { command } = found;
    if ('apply' in command) return checkEffect(command.apply(state, args, record, op), state !== null, found, op);
    const answer = readWith(found, op, [state], args, { key: record.key, time: record.logTime });
    return 'effect' in answer ? answer : { effect: 'none', result: answer };
  });

/** Returns the effects of a multi-key command on its entries. */
export const effectsOf = (
  found: FoundCommand,
  op: Op,
  record: CommandRecord,
  target: CommandTarget,
  failed: (error: unknown) => void,
): MultiKeyEffect | Rejection => effectsOn(found, op, record, sourceOf(target), failed);

/** Like `effectsOf`, for entries that need not be a view's. */
export const effectsOn = (
  found: FoundCommand,
  op: Op,
  record: CommandRecord,
  source: CommandEntrySource,
  failed: (error: unknown) => void,
): MultiKeyEffect | Rejection =>
  runCommand(found, op, record, source, failed, (states, args) => {
    const { command } = found;
    const at = { key: record.key, time: record.logTime };
    if (!('applyAll' in command)) {
      const answer = readWith(found, op, states, args, at);
      return 'effect' in answer ? answer : { effects: [], result: answer };
    }
    const made = command.applyAll(states, args, record);
    if ('effect' in made) return made;
    assert(made.effects.length === states.length, 'a command has an effect for each of its keys');
    const effects = made.effects.map((effect, i) => checkEffect(effect, states[i] !== null, found, op));
    const answer = checkAnswer(made.result, op);
    return (
      (effects.find(({ effect }) => effect === 'reject') as Rejection | undefined) ??
      ('effect' in answer ? answer : made)
    );
  });

/** Returns the answer of a read-only command. */
export const answerOf = (
  found: FoundCommand,
  op: Op,
  at: ReadContext,
  source: CommandEntrySource,
  failed: (error: unknown) => void,
): Result | Rejection =>
  runCommand(found, op, { key: at.key, value: null }, source, failed, (states, args) =>
    readWith(found, op, states, args, at),
  );

const readWith = (
  { command }: FoundCommand,
  op: Op,
  states: readonly (CommandState | null)[],
  args: readonly Buffer[],
  at: ReadContext,
): Result | Rejection => {
  if ('read' in command) return checkAnswer(command.read(states[0], args, at), op);
  if ('readAll' in command) return checkAnswer(command.readAll(states, args, at), op);
  return reject('bad-request', `${op.name} writes, and so it has to be a record`);
};

export const sourceOf = (target: CommandTarget): CommandEntrySource => {
  const { live, names } = target;
  return {
    dataType: live === null ? null : live.dataType < 0 ? '' : names[live.dataType],
    states: (type, otherKeys) => {
      const stateOf = (entry: StoredEntry | null): CommandState | null =>
        entry === null ? null : commandState(type, entry, target);
      const states = [stateOf(live)];
      return otherKeys.length === 0
        ? states
        : states.concat(statesOfKeys(otherKeys, (key) => stateOf(target.find(key))));
    },
  };
};

/** The bytes of an entry with a chunk of its own never change, so results may refer to them. Smaller values are copied. */
export const commandState = (
  type: Pick<DataType, 'readsInPlace'>,
  live: StoredEntry,
  { names, contentTypeOf, blocksOf }: CommandTarget,
): CommandState =>
  stateWith(live.isInBlocks ? blocksOf(live) : valueOf(type, live), {
    offset: asOffset(live.offset),
    logTime: asLogTime(live.logTime),
    expiresAt: live.ttlEnd === Infinity ? null : asLogTime(live.ttlEnd),
    version: asOffset(live.usedAt),
    dataType: live.dataType < 0 ? '' : names[live.dataType],
    contentType: contentTypeOf(live),
  });

const valueOf = (type: Pick<DataType, 'readsInPlace'>, live: StoredEntry): Buffer =>
  live.end - live.start > SHARED_ENTRY_BYTES_MAX ? ownBytes(type, live.value) : Buffer.from(live.value);
