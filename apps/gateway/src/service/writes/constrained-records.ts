import { isHiddenKey } from '#kernel';
import { isReadCommand, otherKeysOf } from '#maps';
import { invalidValue, type Constraints } from '#views';
import { ALSO, CLEAR, DEL_IF, GUARD, PUT_IF, decodeOp, type RecordInput } from '#wire';

/** `expiry` changes at most when an entry ends, and `command` may do anything to its entries. */
type Effect = 'none' | 'put' | 'delete' | 'clear' | 'expiry' | 'command';

const EFFECT_OF: ReadonlyMap<string, Effect> = new Map([
  [GUARD, 'none'],
  [ALSO, 'none'],
  [DEL_IF, 'delete'],
  ['del', 'delete'],
  ['getdel', 'delete'],
  ...'getex touch expire pexpireat persist'.split(' ').map((name) => [name, 'expiry'] as const),
]);

/** Returns what a record does to its entry if its conditions hold. */
export const effectOf = ({ key, value, op }: RecordInput): Effect => {
  if (op === undefined) return key ? (value ? 'put' : 'delete') : 'none';
  const { name, args } = decodeOp(op);
  if (!key) return name === CLEAR ? 'clear' : 'none';
  // The view rejects a command with other arguments, so its entry stays.
  if (name === PUT_IF) return value && args.length === 1 ? 'put' : 'command';
  const effect = EFFECT_OF.get(name) ?? (isReadCommand(name) ? 'none' : 'command');
  return effect === 'delete' && args.length !== Number(name === DEL_IF) ? 'command' : effect;
};

/** A put to a mere parent breaks no constraint, nor does the deletion of an entry to which nothing can belong. */
export const needsRound = (constraints: Constraints | undefined, record: RecordInput): boolean => {
  if (constraints === undefined || !record.key || isHiddenKey(record.key)) return false;
  const { unique, parents, children } = constraints;
  const effect = effectOf(record);
  return effect === 'put' ? unique.length + parents.length > 0 : effect === 'delete' && children.length > 0;
};

const WAYS = 'REST, Nest TCP, gRPC or the TypeScript client';

const problemOf = (constraints: Constraints, record: RecordInput, takesRounds: boolean): string | null => {
  const { key, op, ttlMs } = record;
  const effect = effectOf(record);
  const isParent = constraints.children.length > 0;
  if (effect === 'clear' && isParent)
    return 'other entries belong to those of this topic, so it cannot be cleared: delete its keys';
  const command = op && decodeOp(op);
  if (!key || [key, ...(command ? otherKeysOf(command.name, command.args) : [])].every((each) => isHiddenKey(each)))
    return null;
  if (effect === 'command')
    return `${command!.name.slice(0, 64)} is refused, because the topic has constraints: set or delete the whole value with ${WAYS}`;
  if (isParent && (effect === 'expiry' || (effect === 'put' && ttlMs !== undefined)))
    return 'the entry cannot expire, because other entries may belong to it: delete it, which deletes those too';
  return !takesRounds && needsRound(constraints, record)
    ? `this protocol cannot obey the topic's constraints: write with ${WAYS}`
    : null;
};

/** Refuses a record that no check could make safe, or that needs a round which its door cannot take. @throws TidelineError `invalid-value` */
export const checkObeys = (constraints: Constraints, record: RecordInput, takesRounds: boolean): void => {
  const problem = problemOf(constraints, record, takesRounds);
  if (problem !== null)
    throw invalidValue(constraints.declared, { key: record.key ?? null, type: null }, { field: null, problem });
};
