import { ByteReader, ByteWriter, LEVEL_OF, TidelineError, copyBytes, varintSize, writeVarint } from '#kernel';
import { encodeName, readName } from './op-names.js';

/**
 * The op of a record: a command of a data type, version 1.
 *
 *     op = u8 version (1)
 *          varint length, name (UTF-8)
 *          varint count, then count × (varint length, argument bytes)
 *          u8 1, if a collection may exceed 1 MiB afterwards; since level 4, ignored by earlier programs
 *          u8 2, if streams are large, too; since level 5
 *          u8 3, if other values and results are large, too; since level 6
 *          u8 5, if a collection may exceed 16 MiB afterwards; since level 7
 *          u8 4, varint bytes: the sender's `--record-bytes-max`, which limits the value that the command computes; since level 6
 *
 * A client and a gateway may each append their flags, so flags may repeat. The last limit counts.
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
 *     rule-change    the projection that the argument names leaves out rejected writes from here on; the record has no key; since level 5
 *
 * Arguments of a guard: varint number of these records, then key and condition in turn.
 * Other names belong to the data types of libs/maps.
 */
export const OP_VERSION = 1;
const ALLOWS_LARGE = 1;
const ALLOWS_LARGE_STREAM = 2;
const ALLOWS_LARGE_VALUE = 3;
const VALUE_LIMIT = 4;
const ALLOWS_HUGE = 5;
const LARGE = Buffer.from([ALLOWS_LARGE]);
const LARGE_WITH_STREAMS = Buffer.from([ALLOWS_LARGE, ALLOWS_LARGE_STREAM]);
const LARGE_WITH_VALUES = Buffer.from([ALLOWS_LARGE, ALLOWS_LARGE_STREAM, ALLOWS_LARGE_VALUE]);
const HUGE = Buffer.from([...LARGE_WITH_VALUES, ALLOWS_HUGE]);

/** The features that the cluster's level allowed when the command was sent. They are in the record, so that all hosts build the same entries. */
export interface OpFlags {
  /** Set if a list, set, sorted set or hash may exceed 1 MiB afterwards. */
  readonly allowsLarge?: true;
  /** Set if a stream may exceed 1 MiB, has ids of 64 bits, and keeps more than 64 kB under `~`. */
  readonly allowsLargeStream?: true;
  /** Set if any other value may exceed 1 MiB, and a result 8 MiB. */
  readonly allowsLargeValue?: true;
  /** Set if a collection may exceed 16 MiB. */
  readonly allowsHuge?: true;
  /** The most bytes of a value that the command computes, by the option of its sender. Collections have a fixed limit instead. */
  readonly valueBytesMax?: number;
}

export interface Op extends OpFlags {
  readonly name: string;
  readonly args: readonly Buffer[];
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
  const encodedName = encodeName(name);
  let length = 1 + encodedName.length + varintSize(args.length);
  for (const arg of args) length += varintSize(arg.length) + arg.length;
  const op = Buffer.allocUnsafe(length);
  op[0] = OP_VERSION;
  let at = writeVarint(op, copyBytes(op, 1, encodedName), args.length);
  for (const arg of args) at = copyBytes(op, writeVarint(op, at, arg.length), arg);
  return op;
};

/** @throws TidelineError `malformed-frame` | `unsupported-version` */
export const decodeOp = (bytes: Uint8Array): Op => {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== OP_VERSION) throw new TidelineError('unsupported-version', `op version ${version}`);
  const name = readName(reader);
  const count = reader.varint();
  if (count > reader.remaining) throw new TidelineError('malformed-frame', `${count} arguments do not fit`);
  const args: Buffer[] = [];
  for (let i = 0; i < count; i++) args.push(reader.lengthPrefixed());
  if (reader.remaining === 0 || reader.u8() !== ALLOWS_LARGE) return { name, args };
  const op: { -readonly [field in keyof Op]: Op[field] } = { name, args, allowsLarge: true };
  while (reader.remaining > 0) {
    const flag = reader.u8();
    if (flag === ALLOWS_LARGE_STREAM) op.allowsLargeStream = true;
    else if (flag === ALLOWS_LARGE_VALUE) op.allowsLargeValue = true;
    else if (flag === ALLOWS_HUGE) op.allowsHuge = true;
    else if (flag === VALUE_LIMIT && op.allowsLargeValue) op.valueBytesMax = reader.varint();
  }
  return op;
};

/** Reads only the name of an op. @throws TidelineError `malformed-frame` */
export const nameOfOp = (bytes: Uint8Array): string => readName(new ByteReader(bytes, 1));

const withFlags = (op: Uint8Array, flags: Buffer): Buffer => {
  const flagged = Buffer.allocUnsafe(op.length + flags.length);
  copyBytes(flagged, copyBytes(flagged, 0, op), flags);
  return flagged;
};

/** Marks the op as allowed to grow a collection beyond 1 MiB. The cluster must have LEVEL_OF.largeCollections. */
export const allowLarge = (op: Uint8Array): Buffer => withFlags(op, LARGE);

/** Returns the op with all flags that a cluster of this level understands. */
export const flaggedOp = (op: Uint8Array, level: number): Uint8Array => {
  if (level >= LEVEL_OF.hugeCollections) return withFlags(op, HUGE);
  if (level >= LEVEL_OF.largeValues) return withFlags(op, LARGE_WITH_VALUES);
  if (level >= LEVEL_OF.largeStreams) return withFlags(op, LARGE_WITH_STREAMS);
  return level >= LEVEL_OF.largeCollections ? allowLarge(op) : op;
};

/** Returns an op that has the flags of LEVEL_OF.largeValues with a limit on the value that it computes. */
export const limitedOp = (op: Uint8Array, valueBytesMax: number): Buffer =>
  withFlags(op, new ByteWriter(8).u8(VALUE_LIMIT).varint(valueBytesMax).finish());

export const PUT_IF = 'put-if';
export const DEL_IF = 'del-if';
/** `check-if key condition` only reads. It answers −1 if the condition holds, and otherwise the entry's offset, or 0 if there is none. */
export const CHECK_IF = 'check-if';
export const GUARD = 'guard';
export const CLEAR = 'clear';
export const RULE_CHANGE = 'rule-change';
export const ALSO = 'also';
/** Restores an exported entry. The record's value is the state of the data type that the argument names. */
export const RESTORE_ENTRY = 'restore-entry';

/** Applies all changes that a script made to the entry (libs/maps, types/steps). */
export const STEPS = 'steps';
/** Returns everything that a command can observe of an entry. */
export const COPY_ENTRY = 'copy-entry';

/** Commands that only remove an entry. They accept an empty key, because an earlier version stored entries under it. */
export const REMOVING_COMMANDS: ReadonlySet<string> = new Set(['del', 'getdel', DEL_IF]);

export const encodeCondition = (condition: EntryCondition): Buffer => {
  const arg = new ByteWriter(9);
  if (condition.kind === 'absent') arg.u8(1);
  else if (condition.kind === 'present') arg.u8(2);
  else arg.u8(condition.kind === 'offset' ? 3 : 4).u64(condition.offset);
  return arg.finish();
};

export const encodeConditionalOp = (name: typeof PUT_IF | typeof DEL_IF, condition: EntryCondition): Buffer =>
  encodeOp(name, [encodeCondition(condition)]);

export const encodeGuard = (conditions: readonly KeyCondition[], records: number): Buffer => {
  const args = [new ByteWriter(8).varint(records).finish()];
  for (const { key, condition } of conditions) args.push(key, encodeCondition(condition));
  return encodeOp(GUARD, args);
};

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
