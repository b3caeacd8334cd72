import { toUSVString } from 'node:util';
import { TypedValue, type RecordToAppend, type ValueInput } from '#client';
import { decodeOp } from '#client/internal';
import { CONTENT_TYPE_HEADER, JSON_TYPE, isJsonType } from '#kernel';
import { UsageError } from '../exit-code.js';
import { DOUBLE_DIGITS, plainJson } from './extended-json.js';
import type { FileTypes } from './file-types.js';
import { compactJson, memberTexts } from './json-texts.js';
import type { Row } from './json-values.js';
import { memberPath } from './member-path.js';
import { isObject } from './odd-rows.js';
import { RowTimes, type TimeOptions } from './row-times.js';

/** The contents of a row: a value · a record as `tail`, `search`, `export` and REST show it · a message of `kcat -J`. */
export type RowShape = 'values' | 'records' | 'kcat';

export interface RecordOptions {
  /** Null detects the shape from the first row. */
  readonly shape: RowShape | null;
  /** Member of each value that becomes the key: `id`, or `user.id` for a nested one. */
  readonly key?: string;
  /** The topic's only event. It stands in for `type`, except in tombstones and commands, which are no events. */
  readonly onlyEvent?: string | undefined;
  /** Event type of records that have none. */
  readonly type?: string;
  readonly types?: FileTypes;
  /** Where the rows have their timestamps. Without it, only exported records have any. */
  readonly time?: TimeOptions | undefined;
}

type Members = Readonly<Record<string, unknown>>;
type HeaderValue = string | Uint8Array;

/** Members of a record in REST and in the commands' output. Its position and its user are not imported. */
const RECORD_MEMBERS = new Set([
  'key',
  'keyBase64',
  'keyEncoding',
  'value',
  'valueBase64',
  'valueEncoding',
  'headers',
  'type',
  'ttlMs',
  'op',
  'opBase64',
  'timestamp',
  'partition',
  'offset',
  'logTime',
  'user',
  'outcome',
]);
/** Conditions of this kind and of higher ones name an offset (libs/wire/src/op-v1.ts). */
const OFFSET_CONDITION = 3;
/** The most member names that a message lists. */
const NAMES_SHOWN = 10;

const shapeOf = ({ value }: Row): RowShape => {
  if (!isObject(value) || !Number.isInteger(value['partition']) || !Number.isInteger(value['offset'])) return 'values';
  if ('topic' in value && 'payload' in value) return 'kcat';
  const isRecord = 'timestamp' in value && Object.keys(value).every((name) => RECORD_MEMBERS.has(name));
  return isRecord ? 'records' : 'values';
};

/** Converts the rows of a file to records. @throws UsageError for a row that is not a valid record */
export class RecordReader {
  private shape: RowShape | null;
  private readonly times: RowTimes | null;

  constructor(private readonly options: RecordOptions) {
    // If the key is to be taken from the rows, the rows are values.
    this.shape = options.shape ?? (options.key === undefined ? null : 'values');
    const { time, types } = options;
    // How a column writes its dates is known only after the survey.
    this.times = time && types?.isSettled ? new RowTimes(time, (text) => types.remark(text)) : null;
  }

  recordOf(row: Row): RecordToAppend {
    this.shape ??= shapeOf(row);
    const read = this.read(row, this.shape);
    const timestamp = this.times?.timeOf(row, this.shape === 'values' ? null : read);
    const record = timestamp === undefined ? read : { ...read, timestamp };
    const isEvent = (record.value ?? null) !== null && record.op === undefined;
    const type = this.options.type ?? (isEvent ? this.options.onlyEvent : undefined);
    return type === undefined || record.type !== undefined ? record : { ...record, type };
  }

  private valueOf({ json, cells }: Row): ValueInput {
    const { types } = this.options;
    const declared = types?.declared;
    const compact = compactJson(declared && cells ? declared.jsonOfCells(cells) : json);
    const text = types?.jsonOfValue(compact) ?? compact;
    return declared ? new TypedValue(Buffer.from(cells ? text : declared.jsonOfValue(text)), JSON_TYPE) : text;
  }

  private read(row: Row, shape: RowShape): RecordToAppend {
    if (shape === 'values') {
      const { key } = this.options;
      return { ...(key !== undefined && { key: memberKey(row, key) }), value: this.valueOf(row) };
    }
    if (!isObject(row.value)) throw new UsageError('it is not an object, as the records before it are');
    return shape === 'kcat' ? kcatRecord(row, row.value) : loggedRecord(row, row.value);
  }
}

const memberKey = ({ json, value }: Row, name: string): string => {
  const path = memberPath(value, name);
  const member = path?.reduce((parent, step) => (parent as Members)[step], value);
  if (isObject(member)) {
    const wrapped = JSON.stringify(member);
    const plain = plainJson(wrapped);
    if (plain !== wrapped && !plain.startsWith('{') && plain !== 'null') return wellFormed(String(JSON.parse(plain)));
  }
  if (typeof member === 'number') {
    if (Number.isSafeInteger(member) && member !== 0) return String(member);
    return numberKey(path!.reduce((text, step) => memberTexts(text).get(step)!, json));
  }
  if (typeof member === 'string' && member !== '') return wellFormed(member);
  const names = path === null && isObject(value) ? Object.keys(value).slice(0, NAMES_SHOWN) : [];
  const hint = names.length === 0 ? '' : `; it has ${names.map((each) => JSON.stringify(each)).join(', ')}`;
  throw new UsageError(
    `it has no member ${JSON.stringify(name)} that is a string or number${member === '' ? ', and not empty' : hint}`,
  );
};

const loggedRecord = ({ json }: Row, members: Members): RecordToAppend => {
  const unknownMember = Object.keys(members).find((name) => !RECORD_MEMBERS.has(name));
  if (unknownMember !== undefined) throw new UsageError(`a record has no member ${JSON.stringify(unknownMember)}`);
  const { type, ttlMs, op, opBase64, outcome } = members;
  if (outcome === 'rejected')
    throw new UsageError(
      'it was rejected when it was written; tideline export TOPIC FILE --log leaves such records out',
    );
  const key = bytesOf(members, 'key');
  const headers = headersOf(members['headers']);
  const value = valueOf(bytesOf(members, 'value'), json, 'value', headers, members['offset'] !== undefined);
  if (value === undefined && op === undefined && opBase64 === undefined)
    throw new UsageError('it has no value (null deletes the key)');
  if (type !== undefined && typeof type !== 'string') throw new UsageError('its type is not a string');
  if (ttlMs !== undefined && ttlMs !== null && typeof ttlMs !== 'number')
    throw new UsageError('its ttlMs is not a number');
  return {
    ...(key !== undefined && { key: key as HeaderValue }),
    ...(value !== undefined && { value }),
    ...(headers !== undefined && { headers }),
    ...(type !== undefined && { type }),
    ...(typeof ttlMs === 'number' && { ttlMs }),
    ...(members['timestamp'] !== undefined && { timestamp: timeOf(members['timestamp']) }),
    ...(op !== undefined && { op: commandOf(op) }),
    ...(opBase64 !== undefined && { op: encodedCommandOf(opBase64) }),
  };
};

/** `kcat -J`: headers are a list of names and values in turn. */
const kcatRecord = ({ json }: Row, members: Members): RecordToAppend => {
  const { ts, key, payload, headers: list } = members;
  const headers: Record<string, HeaderValue[]> = Object.create(null) as Record<string, HeaderValue[]>;
  if (Array.isArray(list))
    for (let i = 0; i + 1 < list.length; i += 2) (headers[String(list[i])] ??= []).push(String(list[i + 1] ?? ''));
  const value = valueOf(payload, json, 'payload', headers);
  if (key !== undefined && key !== null && typeof key !== 'string')
    throw new UsageError('its key is not a string; kcat -s key=s gives one');
  return {
    ...(typeof key === 'string' && { key: wellFormed(key) }),
    ...(value !== undefined && { value }),
    headers,
    ...(typeof ts === 'number' && ts >= 0 && { timestamp: ts }),
  };
};

/**
 * A string gives its text. Other JSON gives its source text with every digit, and the JSON content type. If the row shows a record from a
 * log (`isShown`), a string with a JSON content type is JSON, too: it was stored with its quotes.
 */
const valueOf = (
  value: unknown,
  json: string,
  member: string,
  headers: RecordToAppend['headers'] = {},
  isShown = false,
): ValueInput | null | undefined => {
  if (value === undefined || value === null || value instanceof Uint8Array) return value;
  const type = Object.entries(headers).find(([name]) => name.toLowerCase() === CONTENT_TYPE_HEADER)?.[1];
  if (typeof value === 'string' && !(isShown && isJsonType(String(type)))) return wellFormed(value);
  const written = memberTexts(json).get(member)!;
  const text = isShown ? written : compactJson(written);
  return type === undefined ? new TypedValue(Buffer.from(text), JSON_TYPE) : text;
};

/** Returns the member, decoded if it is Base64: `keyBase64`, or `key` with `keyEncoding`. */
const bytesOf = (members: Members, name: 'key' | 'value'): unknown => {
  const encoding = members[`${name}Encoding`];
  const encoded = members[`${name}Base64`] ?? (encoding === 'base64' ? members[name] : undefined);
  if (encoded !== undefined) return base64Of(encoded, name);
  const given = members[name];
  if (name === 'value' || given === undefined || given === null) return given;
  if (typeof given === 'string') return wellFormed(given);
  throw new UsageError(`its ${name} is not a string`);
};

const base64Of = (text: unknown, name: string): Buffer => {
  if (typeof text === 'string' && /^[A-Za-z0-9+/_-]*={0,2}$/.test(text)) return Buffer.from(text, 'base64');
  throw new UsageError(`its ${name} is not Base64`);
};

const headersOf = (headers: unknown): RecordToAppend['headers'] => {
  if (headers === undefined || headers === null) return undefined;
  if (!isObject(headers)) throw new UsageError('its headers are not an object');
  const valueOfHeader = (value: unknown): HeaderValue => {
    if (typeof value === 'string') return wellFormed(value);
    if (isObject(value) && 'base64' in value) return base64Of(value['base64'], 'header');
    throw new UsageError('one of its headers is not a string');
  };
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, [value].flat().map(valueOfHeader)]));
};

const timeOf = (time: unknown): number => {
  const ms = typeof time === 'number' ? time : typeof time === 'string' ? Date.parse(time) : Number.NaN;
  if (Number.isSafeInteger(ms) && ms >= 0) return ms;
  throw new UsageError(`its timestamp ${JSON.stringify(time)} is neither an ISO time nor milliseconds since 1970`);
};

const commandOf = (op: unknown): RecordToAppend['op'] => {
  const { name, args = [] } = isObject(op) ? op : {};
  if (typeof name !== 'string' || !Array.isArray(args)) throw new UsageError('its op has no name, or args are no list');
  const list = args.map((arg: unknown) => {
    if (isObject(arg) && 'base64' in arg) return base64Of(arg['base64'], 'op');
    return Buffer.from(typeof arg === 'string' ? wellFormed(arg) : JSON.stringify(arg));
  });
  return portableOp({ name, args: list });
};

const encodedCommandOf = (text: unknown): RecordToAppend['op'] => {
  try {
    return portableOp(decodeOp(base64Of(text, 'op')));
  } catch (error) {
    throw error instanceof UsageError ? error : new UsageError('its op is not a command');
  }
};

/** Rejects offset conditions and transaction guards, which are meaningful only in the log that they were written to. */
const portableOp = (op: { readonly name: string; readonly args: readonly Uint8Array[] }): RecordToAppend['op'] => {
  const isConditional = op.name === 'put-if' || op.name === 'del-if';
  if (op.name !== 'guard' && !(isConditional && op.args[0]?.[0] >= OFFSET_CONDITION)) return op;
  const help = 'tideline export TOPIC FILE --log writes the accepted records without their conditions';
  throw new UsageError(`it was written under a condition (${op.name}), which holds in its own log only; ${help}`);
};

/** Rejects lone surrogates. They have no UTF-8 encoding, so two different texts would become equal. */
const wellFormed = (text: string): string => {
  if (toUSVString(text) === text) return text;
  throw new UsageError('half a surrogate pair cannot be written as UTF-8');
};

/** Converts a JSON number to a key. 1, 1.0 and 1e0 give one key; numbers that a double cannot tell apart give different keys. */
const numberKey = (source: string): string => {
  const digits = source.replace(/e.*$/i, '').replace(/\D/g, '').replace(/^0+/, '');
  const value = Number(source);
  const isExact = digits.length <= DOUBLE_DIGITS && Number.isFinite(value) && (value !== 0 || digits === '');
  return isExact ? String(value) : source;
};
