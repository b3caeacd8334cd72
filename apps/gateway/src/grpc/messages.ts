import { isUtf8 } from 'node:buffer';
import { Type, type TProperties } from 'typebox';
import type { ApplyResult, Entry } from '#maps';
import { decodeOp, type LogRecord, type RecordInput, type Result } from '#wire';
import { parameters, reject, requestCheck, type Given } from '../json/request-schema.js';
import type { GatewayLimits } from '../service/gateway-options.js';
import { checkKey, checkRecord, opOfJson, timestampOf } from '../service/records/record-json.js';

/** A message of tideline.proto: only the fields that were sent, enums by their names, 64-bit numbers as doubles. */
export type Message = Readonly<Record<string, unknown>>;

/** The fields that are `optional` in tideline.proto, for which 0 differs from absent. */
const OPTIONAL = new Set(['partition']);
const ENUMS = new Set(['acks', 'consistency']);

/** Validates a request with the schemas of REST's parameters, which have the same names but lower-case enums. */
export const messageCheck = <P extends TProperties>(members: P): ((message: Message) => Given<P>) => {
  const check = requestCheck(parameters(members));
  return (message) => {
    const given: Record<string, unknown> = {};
    for (const [field, value] of Object.entries(message)) {
      if (value === '' || value === 'TOPIC_DEFAULT' || (value === 0 && !OPTIONAL.has(field))) continue;
      given[field] = ENUMS.has(field) ? String(value).toLowerCase() : value;
    }
    return check(given);
  };
};

export const name = Type.String({ default: 'default' });
const bytes = Type.Optional(Type.Unsafe<Buffer>({}));
export const keyFields = { key: Type.String({ default: '' }), keyBytes: bytes };
export const valueField = { value: bytes };
/** A repeated field, whose items the schema does not validate. */
export const listOf = <Item>() => Type.Unsafe<readonly Item[]>({ default: [] });

export const NO_BYTES = Buffer.alloc(0);

export interface GivenKey {
  readonly key?: string;
  readonly keyBytes?: Buffer;
}

/** @throws TidelineError `bad-request` · `key-too-large` */
export const keyOrNone = ({ key = '', keyBytes = NO_BYTES }: GivenKey, limits: GatewayLimits): Buffer | null => {
  const isText = keyBytes.length === 0;
  if (!isText && key !== '') reject('keyBytes', 'does not go with key');
  return isText && key === '' ? null : checkKey(isText ? Buffer.from(key) : keyBytes, limits);
};

/** @throws TidelineError `bad-request` · `key-too-large` */
export const keyOf = (given: GivenKey, limits: GatewayLimits): Buffer =>
  keyOrNone(given, limits) ?? reject('key', 'is needed');

/** A key is sent as text if it is UTF-8, else as bytes. */
export const keyMessage = (key: Buffer): Message => (isUtf8(key) ? { key: key.toString() } : { keyBytes: key });

export const entryMessage = (entry: Entry, withValue = true): Message => ({
  ...keyMessage(entry.key),
  ...(withValue && { value: entry.value }),
  contentType: entry.contentType,
  offset: entry.offset,
  logTime: entry.logTime,
  expiresAt: entry.expiresAt,
});

/** `NewRecord` of tideline.proto. */
export interface GivenRecord extends GivenKey {
  readonly value?: Buffer;
  readonly tombstone?: boolean;
  readonly headers?: readonly { readonly name?: string; readonly value?: Buffer }[];
  readonly ttlMs?: number;
  readonly type?: string;
  readonly timestamp?: number;
  readonly op?: { readonly name?: string; readonly args?: readonly string[] };
}

/** @throws TidelineError `bad-request` · `key-too-large` · `record-too-large` */
export const recordOf = (given: GivenRecord, limits: GatewayLimits): RecordInput => {
  const { value, tombstone = false, headers = [], ttlMs = 0, type = '', op, timestamp } = given;
  if (tombstone && (value?.length || op)) reject('tombstone', 'does not go with a value or an op');
  return checkRecord(
    {
      key: keyOrNone(given, limits),
      value: tombstone || op ? null : (value ?? NO_BYTES),
      headers: headers.map((header) => ({ name: header.name ?? '', value: header.value ?? NO_BYTES })),
      ...(ttlMs !== 0 && { ttlMs }),
      ...(type !== '' && { type }),
      ...(timestamp !== undefined && { timestamp: timestampOf(timestamp) }),
      ...(op && { op: opOfJson(op.name, op.args, 'op.name') }),
    },
    limits,
  );
};

export const recordMessage = (record: LogRecord, partition: number): Message => {
  const { key, value, op, ...rest } = record;
  const command = op && decodeOp(op);
  return {
    ...rest,
    partition,
    ...(key !== null && keyMessage(key)),
    value,
    tombstone: value === null && !op,
    ...(command && { op: { name: command.name, args: command.args } }),
  };
};

const valueMessage = (result: Result): Message => {
  switch (result.tag) {
    case 'none':
    case 'no-list':
      return {};
    case 'ok':
      return { ok: true };
    case 'word':
    case 'text':
      return { text: result.value };
    case 'json':
      return { json: result.value };
    case 'integer':
      return { integer: result.value };
    case 'double':
      return { number: result.value };
    case 'bytes':
      return { bytes: result.value };
    case 'list':
    case 'set':
      return { list: { values: result.value.map(valueMessage) } };
    case 'map':
    case 'pairs':
      return { list: { values: result.value.map((pair) => ({ list: { values: pair.map(valueMessage) } })) } };
  }
};

export const resultMessage = (result: ApplyResult | null): Message | null =>
  result?.value ? valueMessage(result.value) : null;

/** Returns the message for the view's result of a record. */
export const appliedMessage = (applied: ApplyResult): Message =>
  applied.ok
    ? { ok: true, result: resultMessage(applied) }
    : { ok: false, code: applied.code, message: applied.message };
