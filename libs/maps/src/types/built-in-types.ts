import { FIRST_PROGRAM, LEVEL_OF, SMALL_RECORD_BYTES_MAX, type TidelineError } from '#kernel';
import { ALSO, decodeOp, flaggedOp, limitedOp, nameOfOp } from '#wire';
import { CommandTable } from './command-table.js';
import { isCollection, isRead, type Command, type CommandInput, type DataType } from './data-type.js';
import { bitmapType } from './bitmap/bitmap.js';
import { counterType } from './counter/counter.js';
import { hashType } from './hash/hash.js';
import { jsonType } from './json/json.js';
import { listType } from './list/list.js';
import { setType } from './set/set.js';
import { severalKeys } from './several-keys/several-keys.js';
import { sortedSetType } from './sorted-set/sorted-set.js';
import { assignment } from './string/assignment.js';
import { streamType } from './stream/stream.js';
import { stringType } from './string/string.js';

/** Every map view of this product knows these types. */
export const BUILT_IN_TYPES: readonly DataType[] = [
  stringType,
  assignment,
  counterType,
  bitmapType,
  hashType,
  listType,
  setType,
  sortedSetType,
  jsonType,
  streamType,
  severalKeys,
];

/** The commands of all types. */
export const BUILT_IN_COMMANDS = new CommandTable(BUILT_IN_TYPES);

const commandOf = (name: string): Command | undefined => BUILT_IN_COMMANDS.find(name)?.command;

/** Returns the cluster level that a command needs. An op that belongs to no data type needs the first level. */
export const levelOfCommand = (name: string, args: readonly Buffer[]): number => {
  const { since = FIRST_PROGRAM.level } = commandOf(name) ?? {};
  return typeof since === 'number' ? since : since(args);
};

/** Whether a record with a command is too large for the nodes before LEVEL_OF.largeValues, which would reject what it makes. */
export const isLargeCommand = ({
  op,
  value,
}: {
  readonly op?: Uint8Array;
  readonly value?: Uint8Array | null;
}): boolean => op !== undefined && op.length + (value?.length ?? 0) > SMALL_RECORD_BYTES_MAX;

/**
 * Returns the op with the flags of the cluster's level. Only a command that may compute a long value also gets the sender's limit, so
 * that the records of all others are the same from every gateway, and a retry through another gateway is recognised.
 */
export const flaggedCommand = (op: Uint8Array, level: number, recordBytesMax: number): Uint8Array => {
  const flagged = flaggedOp(op, level);
  if (level < LEVEL_OF.largeValues) return flagged;
  const found = BUILT_IN_COMMANDS.find(nameOfOp(op));
  // An op of the view itself, such as a guard, stores nothing.
  if (found === undefined) return flagged;
  const { type, command } = found;
  const isBounded = type.name === '' || type === counterType || isCollection(type.name) || isRead(command);
  return isBounded ? flagged : limitedOp(flagged, recordBytesMax);
};

/** Whether a command is read-only, and so need not be a record. */
export const isReadCommand = (name: string): boolean => {
  const command = commandOf(name);
  return command !== undefined && isRead(command);
};

/** Tells whether the result of a record may be as long as an entry, so that only a few of them can be kept. */
export const hasLongResult = (op: Uint8Array): boolean => {
  const command = commandOf(nameOfOp(op));
  if (command === undefined || isRead(command)) return command !== undefined;
  const { takesContent = false } = command;
  return typeof takesContent === 'boolean' ? takesContent : takesContent(decodeOp(op).args);
};

/** Whether the effect of a command's record depends on entries under other keys. */
export const isOnSeveralKeys = (name: string): boolean => {
  const command = commandOf(name);
  return name === ALSO || (command !== undefined && 'applyAll' in command);
};

/** Returns the keys that a command works on besides the record's own. */
export const otherKeysOf = (name: string, args: readonly Buffer[]): readonly Buffer[] => {
  const { command, arity } = BUILT_IN_COMMANDS.find(name) ?? {};
  return command !== undefined && 'keys' in command && args.length >= arity!.min ? command.keys(args) : [];
};

const NO_RECORD: CommandInput = { key: Buffer.alloc(0), value: null };

/** Validates a command without its entry, before it is appended. Returns null, or an error `unknown-command` or `bad-request`. */
export const validateCommand = (
  op: string,
  args: readonly Buffer[],
  record: CommandInput = NO_RECORD,
): TidelineError | null => BUILT_IN_COMMANDS.check(op, args, record);
