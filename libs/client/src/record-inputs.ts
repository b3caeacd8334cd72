import { COMMANDS_MAX, CONTENT_TYPE_HEADER, TidelineError, emptyKey } from '#kernel';
import {
  DEL_IF,
  PUT_IF,
  encodeConditionalOp,
  encodeGuard,
  encodeOp,
  type EntryCondition,
  type RecordHeader,
  type RecordInput,
} from '#wire';
import { CONDITIONS, checkIsRecord, refuseMisplaced, wrongKind } from './argument-checks.js';
import type { ArgumentInput, DeleteOptions, RecordToAppend, SetOptions, Transaction } from './client-requests.js';
import { contentBytes, recordBytes } from './producer/record-limits.js';
import { TypedValue, keyBytes, passingKeyBytes, valueBytes, type KeyInput, type ValueInput } from './values.js';

export const NO_OPTIONS: SetOptions = {};

export const toBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

export const conditionOf = ({ ifOffset, ifAbsent, ifPresent }: SetOptions): EntryCondition | null => {
  const given = Number(ifOffset !== undefined) + Number(ifAbsent === true) + Number(ifPresent === true);
  if (given > 1) throw new TidelineError('bad-request', 'ifOffset, ifAbsent and ifPresent exclude each other');
  // An object would be encoded as the offset 0, which stands for a missing entry.
  if (typeof ifOffset === 'object' && ifOffset !== null) throw wrongKind('ifOffset', ifOffset, 'pass a number');
  if (ifAbsent) return { kind: 'absent' };
  if (ifPresent) return { kind: 'present' };
  return ifOffset === undefined ? null : { kind: 'offset', offset: ifOffset };
};

export const isConditional = ({ ifOffset, ifAbsent, ifPresent }: SetOptions): boolean =>
  ifOffset !== undefined || ifAbsent === true || ifPresent === true;

/** Makes the record of a `set`, for a producer that copies it at once. @throws TidelineError `bad-request` for an empty key */
export const setRecord = (key: KeyInput, value: ValueInput, options: SetOptions): RecordInput => {
  if (key?.length === 0) throw emptyKey();
  // Most records have a value without options.
  if (options === NO_OPTIONS && !(value instanceof TypedValue)) {
    return { key: passingKeyBytes(key), value: valueBytes(value) };
  }
  refuseMisplaced('set', options, ['ttl', 'idempotencyKey']);
  const contentType = options.contentType ?? (value instanceof TypedValue ? value.contentType : undefined);
  const condition = conditionOf(options);
  return {
    key: passingKeyBytes(key),
    value: valueBytes(value),
    ...(options.ttlMs !== undefined && { ttlMs: options.ttlMs }),
    ...(contentType !== undefined && { headers: [{ name: CONTENT_TYPE_HEADER, value: Buffer.from(contentType) }] }),
    ...(condition && { op: encodeConditionalOp(PUT_IF, condition) }),
  };
};

export const deleteRecord = (key: KeyInput, options: DeleteOptions): RecordInput => {
  const condition = conditionOf(options);
  return { key: passingKeyBytes(key), value: null, ...(condition && { op: encodeConditionalOp(DEL_IF, condition) }) };
};

/** Encodes the arguments of a command. @throws TidelineError `bad-request` */
export const argumentBytes = (args: readonly ArgumentInput[]): Buffer[] => {
  if (!Array.isArray(args)) throw wrongKind('the list of arguments', args, 'pass an array');
  return args.map((arg: ArgumentInput) => {
    if (arg instanceof TypedValue || ArrayBuffer.isView(arg)) return toBuffer(valueBytes(arg));
    const text = String(arg);
    if (arg === undefined || text === '[object Object]')
      throw wrongKind('an argument', arg, 'pass text, bytes, a number or json(value)');
    return Buffer.from(text);
  });
};

const MISPLACED_IN_RECORD = [...CONDITIONS, 'ttl'] as const;

/** Encodes a record, unless it is encoded already, as those of a tail are. @throws TidelineError `bad-request` */
export const recordInput = (record: RecordToAppend | RecordInput): RecordInput => {
  checkIsRecord(record);
  return isEncoded(record) ? record : encodedRecord(record);
};

/**
 * Checks a record as the server will, and gives an upper bound of the bytes it takes in a batch.
 * @throws TidelineError `key-too-large` · `record-too-large` · `bad-request`
 */
export const bytesOfRecord = (record: RecordToAppend): number => recordBytes(recordInput(record));

/** True if the record consists of bytes already. It is then used as it is, which saves one object per record. */
const isEncoded = (record: RecordToAppend | RecordInput): record is RecordInput =>
  (record.headers === undefined || Array.isArray(record.headers)) &&
  (record.op === undefined || record.op instanceof Uint8Array) &&
  isBytesOrNone(record.key) &&
  isBytesOrNone(record.value);

const isBytesOrNone = (field: unknown): boolean => field instanceof Uint8Array || field === undefined || field === null;

const headerList = (headers: RecordToAppend['headers'] | RecordInput['headers']): RecordHeader[] => {
  if (Array.isArray(headers)) return [...(headers as readonly RecordHeader[])];
  return Object.entries((headers ?? {}) as NonNullable<RecordToAppend['headers']>).flatMap(([name, texts]) =>
    [texts].flat().map((text) => {
      if (typeof text === 'string') return { name, value: Buffer.from(text) };
      if (ArrayBuffer.isView(text)) return { name, value: text };
      throw wrongKind(`the header ${name}`, text, 'pass text or bytes');
    }),
  );
};

const encodedRecord = (record: RecordToAppend | RecordInput): RecordInput => {
  refuseMisplaced('a record', record, MISPLACED_IN_RECORD);
  const { key, value, headers, ttlMs, type, timestamp, op } = record;
  // An empty key is allowed as bytes, so that an entry that an earlier version stored under it can be restored.
  if (key === '' && (op ?? value ?? null) !== null) throw emptyKey();
  const list = headerList(headers);
  if (value instanceof TypedValue) list.push({ name: CONTENT_TYPE_HEADER, value: Buffer.from(value.contentType) });
  return {
    key: key === undefined || key === null ? null : keyBytes(key),
    value: value === undefined || value === null ? null : valueBytes(value),
    ...(list.length > 0 && { headers: list }),
    ...(ttlMs !== undefined && { ttlMs }),
    ...(type !== undefined && { type }),
    ...(timestamp !== undefined && { timestamp }),
    ...(op !== undefined && { op: op instanceof Uint8Array ? op : encodeOp(op.name, argumentBytes(op.args)) }),
  };
};

/** Returns the log records of a transaction. The first one is the guard if there are conditions. */
export const transactionRecords = ({
  conditions = [],
  commands,
}: Transaction): {
  readonly records: readonly RecordInput[];
  readonly guards: number;
  /** The keys of the commands and of the conditions. */
  readonly keys: readonly Uint8Array[];
} => {
  const records = commands.map(recordInput);
  if (records.length === 0 || records.length > COMMANDS_MAX || conditions.length > COMMANDS_MAX)
    throw new TidelineError(
      'bad-request',
      `a transaction has 1 to ${COMMANDS_MAX} commands, and as many conditions at most`,
    );
  const keys = records.map(({ key }) => {
    if (!key) throw new TidelineError('bad-request', 'each command of a transaction has a key');
    return key;
  });
  if (conditions.length === 0) return { records, guards: 0, keys };
  const guarded = conditions.map(({ key, ...given }) => {
    const condition = conditionOf(given);
    if (condition === null) throw new TidelineError('bad-request', 'a condition has ifOffset, ifAbsent or ifPresent');
    return { key: Buffer.from(keyBytes(key)), condition };
  });
  const guard = { key: guarded[0].key, op: encodeGuard(guarded, records.length) };
  return { records: [guard, ...records], guards: 1, keys: [...keys, ...guarded.map(({ key }) => key)] };
};

/** Returns the bytes of a record that count towards `--record-bytes-max`. */
export const contentBytesOf = (record: RecordToAppend): number => contentBytes(recordInput(record));
