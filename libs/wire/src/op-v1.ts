import { ByteReader, ByteWriter, TidelineError } from '#kernel';

/**
 * The op of a record: a command of a data type, version 1.
 *
 *     op = u8 version (1)
 *          varint length, name (UTF-8)
 *          varint count, then count × (varint length, argument bytes)
 *          u8 1, if a collection may exceed 1 MiB afterwards; since level 4, ignored by earlier programs
 *
 * Names that every map view knows:
 *
 *     put-if   the record's value replaces the entry if the condition holds
 *     del-if   the entry is deleted if the condition holds
 *
 * whose one argument is a condition: u8 kind (1 absent · 2 present · 3 offset is · 4 version is), then u64 offset for kinds 3 and 4. The
 * version is the offset of the last write or touch, 0 for no entry.
 *
 *     guard    in front of a transaction: if one of its conditions does not hold, the next records of the batch have no effect
 *     also     in front of a command on several keys: the record's key is one of them
 *     clear    all entries of the partition are deleted; the record has no key
 *
 * Arguments of a guard: varint number of these records, then key and condition in turn.
 * Other names belong to the data types of libs/views.
 */
export const OP_VERSION = 1;
const ALLOWS_LARGE = 1;
const LARGE = Buffer.from([ALLOWS_LARGE]);

export interface Op {
  readonly name: string;
  readonly args: readonly Buffer[];
  /** Set if a collection may exceed 1 MiB afterwards. The flag is in the record, so that every program builds the same entries. */
  readonly allowsLarge?: true;
}

export type EntryCondition =
  | { readonly kind: 'absent' }
  | { readonly kind: 'present' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'version'; readonly offset: number };

export interface KeyCondition {
  readonly key: Buffer;
  readonly condition: EntryCondition;
}

export const encodeOp = (name: string, args: readonly Uint8Array[]): Buffer => {
  const writer = new ByteWriter(64).u8(OP_VERSION).string(name).varint(args.length);
  for (const arg of args) writer.lengthPrefixed(arg);
  return writer.finish();
};

/** @throws TidelineError `malformed-frame` | `unsupported-version` */
export const decodeOp = (bytes: Uint8Array): Op => {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== OP_VERSION) throw new TidelineError('unsupported-version', `op version ${version}`);
  const name = reader.string();
  const count = reader.varint();
  if (count > reader.remaining) throw new TidelineError('malformed-frame', `${count} arguments do not fit`);
  const args: Buffer[] = [];
  for (let i = 0; i < count; i++) args.push(reader.lengthPrefixed());
  return reader.remaining > 0 && reader.u8() === ALLOWS_LARGE ? { name, args, allowsLarge: true } : { name, args };
};

/** Marks the op as allowed to grow a collection beyond 1 MiB. The cluster must have LEVEL_OF.largeCollections. */
export const allowLarge = (op: Uint8Array): Buffer => Buffer.concat([op, LARGE]);

export const PUT_IF = 'put-if';
export const DEL_IF = 'del-if';
export const GUARD = 'guard';
export const CLEAR = 'clear';
export const ALSO = 'also';
/** Restores an exported entry. The record's value is the state of the data type that the argument names. */
export const RESTORE_ENTRY = 'restore-entry';

/** Applies all changes that a script made to the entry (libs/views, types/steps). */
export const STEPS = 'steps';
/** Returns everything that a command can observe of an entry. */
export const COPY_ENTRY = 'copy-entry';

/** Commands that only remove an entry. They accept an empty key, because an earlier version stored entries under it. */
export const REMOVING_COMMANDS: ReadonlySet<string> = new Set(['del', 'getdel', DEL_IF]);

const encodeCondition = (condition: EntryCondition): Buffer => {
  const arg = new ByteWriter(9);
  if (condition.kind === 'absent') arg.u8(1);
  else if (condition.kind === 'present') arg.u8(2);
  else arg.u8(condition.kind === 'offset' ? 3 : 4).u64(condition.offset);
  return arg.finish();
};

export const encodeConditionalOp = (name: typeof PUT_IF | typeof DEL_IF, condition: EntryCondition): Buffer =>
  encodeOp(name, [encodeCondition(condition)]);

export const encodeGuard = (conditions: readonly KeyCondition[], records: number): Buffer =>
  encodeOp(GUARD, [
    new ByteWriter(8).varint(records).finish(),
    ...conditions.flatMap(({ key, condition }) => [key, encodeCondition(condition)]),
  ]);

/** @throws TidelineError `malformed-frame` */
export const decodeGuard = (
  args: readonly Buffer[],
): { readonly records: number; readonly conditions: readonly KeyCondition[] } => {
  if (args.length % 2 !== 1)
    throw new TidelineError('malformed-frame', 'a guard has a number, then keys and conditions');
  const conditions: KeyCondition[] = [];
  for (let i = 1; i < args.length; i += 2) conditions.push({ key: args[i], condition: decodeCondition(args[i + 1]) });
  return { records: new ByteReader(args[0]).varint(), conditions };
};

/** @throws TidelineError `malformed-frame` */
export const decodeCondition = (arg: Uint8Array): EntryCondition => {
  const reader = new ByteReader(arg);
  const kind = reader.u8();
  if (kind === 1) return { kind: 'absent' };
  if (kind === 2) return { kind: 'present' };
  if (kind === 3) return { kind: 'offset', offset: reader.u64() };
  if (kind === 4) return { kind: 'version', offset: reader.u64() };
  throw new TidelineError('malformed-frame', `condition kind ${kind}`);
};
