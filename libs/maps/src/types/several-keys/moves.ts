import { result } from '#wire';
import type { CommandEffect, CommandRecord, CommandState, MultiKeyWrite, Rejection } from '../data-type.js';
import { isWord } from '../arguments.js';
import { reject, stateWith } from '../effects.js';
import { listType } from '../list/list.js';
import { setType } from '../set/set.js';
import { NOTHING, asType, typeProblem } from './typed-state.js';

type Applied = ReturnType<MultiKeyWrite['applyAll']>;

const write = (
  type: typeof listType,
  name: string,
  state: CommandState | null,
  args: Buffer[],
  record: CommandRecord,
) => {
  const command = type.commands[name];
  return 'apply' in command ? command.apply(state, args, record, {}) : NOTHING;
};

const stateAfter = (effect: CommandEffect, before: CommandState): CommandState | null =>
  effect.effect === 'put' ? stateWith(effect.value, before) : null;

const move = (
  [from, to]: readonly (CommandState | null)[],
  { key, left, right }: { readonly key: Buffer; readonly left: boolean; readonly right: boolean },
  record: CommandRecord,
): Applied => {
  if (from === null) return { effects: [NOTHING, NOTHING], result: result.none };
  const problem = typeProblem([from, to], 'list');
  if (problem !== null) return problem;
  const popped = write(listType, left ? 'lpop' : 'rpop', from, [], { ...record, expiresAt: null });
  const element = popped.effect === 'reject' ? undefined : popped.result;
  if (element?.tag !== 'bytes') return popped as Rejection;
  const isSame = record.key.equals(key);
  const target = isSame ? stateAfter(popped, from) : to;
  const pushed = asType(write(listType, right ? 'rpush' : 'lpush', target, [element.value], record), 'list');
  if (isSame && pushed.effect === 'put') {
    const kept = { ...pushed, expiresAt: from.expiresAt };
    return { effects: [kept, NOTHING], result: element };
  }
  return { effects: [asType(popped, 'list'), pushed], result: element };
};

const isSide = (word: Buffer): boolean => isWord(word, 'left') || isWord(word, 'right');

const lmove: MultiKeyWrite = {
  usage: 'source destination LEFT|RIGHT LEFT|RIGHT',
  takesContent: true,
  validate: ([, from, to]) => (isSide(from) && isSide(to) ? null : reject('syntax', 'a side is left or right')),
  keys: ([to]) => [to],
  applyAll: (states, [key, from, to], record) =>
    move(states, { key, left: isWord(from, 'left'), right: isWord(to, 'right') }, record),
};

const rpoplpush: MultiKeyWrite = {
  usage: 'source destination',
  takesContent: true,
  keys: ([to]) => [to],
  applyAll: (states, [key], record) => move(states, { key, left: false, right: false }, record),
};

const smove: MultiKeyWrite = {
  usage: 'source destination member',
  keys: ([to]) => [to],
  applyAll: ([from, to], [key, member], record) => {
    if (from === null) return { effects: [NOTHING, NOTHING], result: result.integer(0) };
    const problem = typeProblem([from, to], 'set');
    if (problem !== null) return problem;
    const removed = write(setType, 'srem', from, [member], record);
    const isThere = removed.effect !== 'none';
    if (!isThere || record.key.equals(key)) return { effects: [NOTHING, NOTHING], result: result.yes(isThere) };
    const added = write(setType, 'sadd', to, [member], record);
    return { effects: [asType(removed, 'set'), asType(added, 'set')], result: result.integer(1) };
  },
};

/** Commands that move an element from one collection to another. */
export const moveCommands = { lmove, rpoplpush, smove };
