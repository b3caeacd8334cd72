import { toUSVString } from 'node:util';
import { CONTENT_TYPE_HEADER, JSON_TYPE, TidelineError, recordTooLarge, emptyKey, parseIsoTime } from '#kernel';
import type { ErrorCode } from '#kernel';
import { isReadCommand, type Entry } from '#maps';
import {
  REMOVING_COMMANDS,
  TTL_MS_MAX,
  USER_HEADER,
  decodeOp,
  encodeOp,
  bytesMember,
  valueMember,
  type JsonCheck,
  type RecordHeader,
  type RecordInput,
} from '#wire';
import { aheadMsOf, type RemovedEntry, type ParkedEvent } from '#views';
import type { EntryVersion } from '../history/entry-versions.js';
import type { GatewayLimits } from '../gateway-options.js';

/**
 * Records and entries as JSON, and back.
 *
 *     record = { "key": string | null   or "keyBase64": string        (absent: no key)
 *                "value": any JSON      or "valueBase64": string       null: a tombstone
 *                "headers": { name: string | {"base64": string} | [of these] }
 *                "ttlMs": number, "type": string, "op": {"name": string, "args": [any JSON]}
 *                "timestamp": number of ms, or ISO 8601 with a zone }
 *
 * A string value is its UTF-8 bytes. Other JSON is its compact text, under the header content-type: application/json.
 * Going out, bytes are JSON when that header says so and they parse, else a string when they are UTF-8, else Base64.
 */
const TYPE_BYTES_MAX = 256;
const HEADERS_MAX = 64;
const HEADER_NAME_BYTES_MAX = 256;
export const OP_ARGS_MAX = 1024;
const OP_NAME_BYTES_MAX = 64;
/** The end of the year 9999. A greater number counts something smaller than milliseconds. */
const TIMESTAMP_MAX = 253_402_300_799_999;

const MEMBERS = new Set(['key', 'keyBase64', 'value', 'valueBase64', 'headers', 'ttlMs', 'type', 'op', 'timestamp']);

const fail = (message: string, member: string, code: ErrorCode = 'bad-request'): never => {
  throw new TidelineError(code, message, { details: { member } });
};

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const BASE64 = /^[A-Za-z0-9+/_-]*={0,2}$/;

/** Decodes Base64 or base64url, with or without padding. @throws TidelineError `bad-request` */
export const bytesOfBase64 = (text: unknown, member: string): Buffer => {
  if (typeof text !== 'string' || !BASE64.test(text)) return fail(`${member} is not Base64`, member);
  return Buffer.from(text, 'base64');
};

/** A lone surrogate has no UTF-8 form, and encoding would silently replace it. @throws TidelineError `bad-request` */
export const utf8Bytes = (text: string, member: string): Buffer => {
  if (toUSVString(text) !== text) fail(`${member} holds half a surrogate pair, which UTF-8 cannot`, member);
  return Buffer.from(text);
};

/** @throws TidelineError `key-too-large` */
export const checkKey = (key: Buffer, limits: GatewayLimits): Buffer => {
  if (key.length > limits.keyBytesMax) {
    throw new TidelineError('key-too-large', `the key has ${key.length} bytes, the limit is ${limits.keyBytesMax}`, {
      details: { limit: limits.keyBytesMax, size: key.length },
    });
  }
  return key;
};

/**
 * Checks the key of a record to be written. The empty key is rejected, since no URL's path can name it. An entry that a Kafka producer or
 * an earlier version stored under it can be read and removed. @throws TidelineError `key-too-large` | `bad-request`
 */
export const checkRecordKey = (
  { key, value = null, op }: { readonly key: Buffer; readonly value?: Uint8Array | null; readonly op?: Uint8Array },
  limits: GatewayLimits,
): void => {
  if (checkKey(key, limits).length > 0) return;
  const name = op && decodeOp(op).name;
  const stores = name === undefined ? value !== null : !REMOVING_COMMANDS.has(name) && !isReadCommand(name);
  if (stores) throw emptyKey();
};

/** @throws TidelineError `record-too-large` */
export const checkRecordBytes = (bytes: number, limits: GatewayLimits): void => {
  if (bytes > limits.recordBytesMax) throw recordTooLarge('the record', bytes, limits.recordBytesMax);
};

const keyOf = (record: Record<string, unknown>, limits: GatewayLimits): Buffer | null => {
  const { key, keyBase64 } = record;
  if (keyBase64 !== undefined) {
    if (key !== undefined) fail('key and keyBase64 cannot both be given', 'keyBase64');
    return checkKey(bytesOfBase64(keyBase64, 'keyBase64'), limits);
  }
  if (key === undefined || key === null) return null;
  if (typeof key !== 'string') return fail(`key is a string, not ${describeJson(key)}`, 'key');
  return checkKey(utf8Bytes(key, 'key'), limits);
};

const describeJson = (value: unknown): string =>
  value === null
    ? 'null'
    : Array.isArray(value)
      ? 'an array'
      : typeof value === 'object'
        ? 'an object'
        : `a ${typeof value}`;

/** Control characters other than tab, line feed and carriage return. */
// eslint-disable-next-line no-control-regex
const CONTROL_CHARACTERS = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/;

const headerValues = (name: string, value: unknown, into: RecordHeader[]): void => {
  if (typeof value === 'string') {
    if (CONTROL_CHARACTERS.test(value))
      fail(`header ${name} has control characters; bytes are sent as {"base64": "…"}`, `headers.${name}`);
    into.push({ name, value: Buffer.from(value) });
  } else if (Array.isArray(value)) for (const one of value) headerValues(name, one, into);
  else if (isObject(value) && Object.keys(value).length === 1 && 'base64' in value) {
    into.push({ name, value: bytesOfBase64(value['base64'], `headers.${name}`) });
  } else fail(`header ${name} is a string, not ${describeJson(value)}`, `headers.${name}`);
};

const headersOf = (headers: unknown): RecordHeader[] => {
  if (headers === undefined || headers === null) return [];
  if (!isObject(headers)) return fail(`headers is an object, not ${describeJson(headers)}`, 'headers');
  const list: RecordHeader[] = [];
  for (const [name, value] of Object.entries(headers)) headerValues(name, value, list);
  return list;
};

/** An argument of a command as bytes: a string is itself, everything else its JSON text. */
const argumentBytes = (value: unknown): Buffer =>
  Buffer.from(typeof value === 'string' ? value : JSON.stringify(value));

/** @throws TidelineError `bad-request` */
export const opOfJson = (name: unknown, args: unknown, member: string): Buffer => {
  if (typeof name !== 'string' || name === '' || Buffer.byteLength(name) > OP_NAME_BYTES_MAX) {
    return fail(`${member} is the name of a command, 1 to ${OP_NAME_BYTES_MAX} bytes`, member);
  }
  if (args !== undefined && !Array.isArray(args)) return fail(`args is an array, not ${describeJson(args)}`, 'args');
  const list = args ?? [];
  if (list.length > OP_ARGS_MAX) fail(`a command has at most ${OP_ARGS_MAX} arguments`, 'args');
  return encodeOp(name, list.map(argumentBytes));
};

/** @throws TidelineError `bad-request` */
export const checkTtlMs = (ttlMs: unknown, name: string): number => {
  if (typeof ttlMs === 'number' && Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= TTL_MS_MAX) return ttlMs;
  return fail(`${name} is a whole number of milliseconds from 1 to ${TTL_MS_MAX}`, name);
};

/** A text needs a zone, because clients do not know the server's. @throws TidelineError `bad-request` */
export const timestampOf = (given: unknown): number => {
  const time = typeof given === 'string' ? parseIsoTime(given) : undefined;
  if (time?.hasZone === false) fail('timestamp needs a time and a zone, as in 2026-03-01T09:30:00Z', 'timestamp');
  const ms = time?.ms ?? given;
  if (typeof ms === 'number' && Number.isInteger(ms) && ms >= 0 && ms <= TIMESTAMP_MAX) return ms;
  const forms = 'a whole number of milliseconds since 1970, or a text such as 2026-03-01T09:30:00Z';
  return fail(`timestamp is a time in the years 1970 to 9999: ${forms}`, 'timestamp');
};

const hasContentType = (headers: readonly RecordHeader[]): boolean =>
  headers.some((header) => header.name.toLowerCase() === CONTENT_TYPE_HEADER);

const TYPE_EXPECTED = `type is a string of 1 to ${TYPE_BYTES_MAX} bytes`;

/**
 * Checks a record of a request, for every protocol.
 * @throws TidelineError `bad-request` | `key-too-large` | `record-too-large`, with the member's name in details
 */
export const checkRecord = (
  record: RecordInput & { readonly key: Buffer | null; readonly value: Buffer | null },
  limits: GatewayLimits,
): RecordInput => {
  const { key, value, headers = [], ttlMs, type, op } = record;
  if (type !== undefined && (type === '' || Buffer.byteLength(type) > TYPE_BYTES_MAX)) fail(TYPE_EXPECTED, 'type');
  if (op !== undefined && key === null) fail('a record with an op has a key', 'op');
  if (key !== null) checkRecordKey({ key, value, ...(op && { op }) }, limits);
  if (headers.length > HEADERS_MAX) fail(`a record has at most ${HEADERS_MAX} headers`, 'headers');
  let headerBytes = 0;
  for (const { name, value: header } of headers) {
    const nameBytes = Buffer.byteLength(name);
    if (nameBytes === 0 || nameBytes > HEADER_NAME_BYTES_MAX)
      fail(`a header name has 1 to ${HEADER_NAME_BYTES_MAX} bytes`, 'headers');
    headerBytes += name.length + header.length;
  }
  if (headerBytes > limits.headerBytesMax) {
    throw new TidelineError(
      'record-too-large',
      `the headers have ${headerBytes} bytes, the limit is ${limits.headerBytesMax}`,
      {
        details: { member: 'headers', limit: limits.headerBytesMax, size: headerBytes },
      },
    );
  }
  checkRecordBytes((key?.length ?? 0) + (value?.length ?? 0) + (op?.length ?? 0) + headerBytes, limits);
  if (ttlMs !== undefined) checkTtlMs(ttlMs, 'ttlMs');
  return record;
};

/** @throws TidelineError `bad-request` | `key-too-large` | `record-too-large`, with the member's name in details */
export const recordOfJson = (json: unknown, limits: GatewayLimits): RecordInput => {
  if (!isObject(json)) throw new TidelineError('bad-request', `a record is an object, not ${describeJson(json)}`);
  for (const member of Object.keys(json))
    if (!MEMBERS.has(member))
      fail(`a record has no member ${member.slice(0, 80)}; there are ${[...MEMBERS].join(', ')}`, member);
  const key = keyOf(json, limits);
  const headers = headersOf(json['headers']);
  const { value, valueBase64, ttlMs, type, op, timestamp } = json;
  let bytes: Buffer | null = null;
  if (valueBase64 !== undefined) {
    if (value !== undefined) fail('value and valueBase64 cannot both be given', 'valueBase64');
    bytes = bytesOfBase64(valueBase64, 'valueBase64');
  } else if (typeof value === 'string') {
    bytes = utf8Bytes(value, 'value');
  } else if (value !== undefined && value !== null) {
    bytes = Buffer.from(JSON.stringify(value));
    if (!hasContentType(headers)) headers.push({ name: CONTENT_TYPE_HEADER, value: Buffer.from(JSON_TYPE) });
  } else if (value === undefined && op === undefined) {
    fail('a record has a value (null deletes the key)', 'value');
  }
  if (type !== undefined && typeof type !== 'string') fail(TYPE_EXPECTED, 'type');
  let opBytes: Buffer | undefined;
  if (op !== undefined) {
    if (!isObject(op)) return fail(`op is an object, not ${describeJson(op)}`, 'op');
    opBytes = opOfJson(op['name'], op['args'], 'op.name');
  }
  return checkRecord(
    {
      key,
      value: bytes,
      headers,
      ...(ttlMs === undefined || ttlMs === null ? {} : { ttlMs: ttlMs as number }),
      ...(type === undefined ? {} : { type: type as string }),
      ...(opBytes ? { op: opBytes } : {}),
      ...(timestamp === undefined || timestamp === null ? {} : { timestamp: timestampOf(timestamp) }),
    },
    limits,
  );
};

export const keyToJson = (key: Buffer): string => bytesMember('key', key);

export const entryToJson = (entry: Entry, isJson: JsonCheck, withValue = true): string => {
  let text = `{${keyToJson(entry.key)},"offset":${entry.offset},"logTime":${entry.logTime}`;
  if (entry.contentType !== null) text += `,"contentType":${JSON.stringify(entry.contentType)}`;
  if (entry.expiresAt !== null) text += `,"expiresAt":${JSON.stringify(isoTime(entry.expiresAt))}`;
  if (withValue) text += `,${valueMember(entry.value, entry.contentType, isJson)}`;
  return `${text}}`;
};

/** The change that a record made to the entry of its key; if it wrote the entry, also the entry as it was then. */
export const versionToJson = ({ record, change, command, entry }: EntryVersion, isJson: JsonCheck): string => {
  let text = `{"offset":${record.offset},"logTime":${record.logTime},"change":"${change}"`;
  if (command !== null) text += `,"command":${JSON.stringify(command)}`;
  const user = record.headers.find(({ name }) => name === USER_HEADER)?.value.toString();
  if (user !== undefined) text += `,"user":${JSON.stringify(user)}`;
  if (entry !== null && change !== 'none') {
    if (entry.contentType !== null) text += `,"contentType":${JSON.stringify(entry.contentType)}`;
    if (entry.expiresAt !== null) text += `,"expiresAt":${JSON.stringify(isoTime(entry.expiresAt))}`;
    text += `,${valueMember(entry.value, entry.contentType, isJson)}`;
  }
  return `${text}}`;
};

export const causeOf = ({ evicted }: RemovedEntry): 'evicted' | 'expired' => (evicted ? 'evicted' : 'expired');

/** Formats an expired or evicted entry with its partition, cause and archive time. `archivedAt` is null until it is archived. */
export const removedEntryToJson = (entry: RemovedEntry, isJson: JsonCheck): string => {
  const { partition, archivedAt } = entry;
  const archived = archivedAt === null ? 'null' : JSON.stringify(isoTime(archivedAt));
  const more = `"partition":${partition},"archivedAt":${archived},"cause":"${causeOf(entry)}"`;
  return `${entryToJson(entry, isJson).slice(0, -1)},${more}}`;
};

/** `source` is the event's place in a log. It is null for a row of a table that a derived view leaves out. */
export type ListedDeadLetter = ParkedEvent & {
  readonly source: { readonly topic: string; readonly partition: number } | null;
  readonly isWithheld?: true;
};

/** Formats a skipped event or a left-out row: its position, its content and the error. */
export const parkedEventToJson = (event: ListedDeadLetter, isJson: JsonCheck): string => {
  const { partition, offset, logTime, type, key, value, contentType, error, attempts, source, late } = event;
  let text = `{"position":"${partition}:${offset}","partition":${partition},"offset":${offset},"logTime":${logTime}`;
  text += `,"type":${JSON.stringify(type)}`;
  text += key === null ? ',"key":null' : `,${bytesMember('key', key)}`;
  text += value === null ? ',"value":null' : `,${valueMember(value, contentType, isJson)}`;
  text += late
    ? `,"timestamp":${late.timestamp},"lateMs":${late.lateMs}`
    : `,"error":${JSON.stringify(error)},"attempts":${attempts}`;
  const aheadMs = late ? aheadMsOf({ timestamp: late.timestamp, logTime }) : 0;
  if (aheadMs > 0) text += `,"aheadMs":${aheadMs}`;
  if (event.place !== undefined) text += `,"place":${JSON.stringify(event.place)}`;
  if (event.isWithheld) text += ',"isWithheld":true';
  return `${text},${source ? `"topic":${JSON.stringify(source.topic)},"topicPartition":${source.partition}` : '"isRow":true'}}`;
};

/** The largest time that a Date can hold. Later times are clamped to it. */
const DATE_MS_MAX = 8.64e15;

/** Returns a formatter that keeps its last text, because the reads that share a barrier have the same time. */
const timeFormat = (unitMs: number, format: (date: Date) => string): ((ms: number) => string) => {
  let lastUnits = NaN;
  let text = '';
  return (ms) => {
    const units = Math.floor(Math.min(ms, DATE_MS_MAX) / unitMs);
    if (units !== lastUnits) text = format(new Date(units * unitMs));
    lastUnits = units;
    return text;
  };
};

export const isoTime = timeFormat(1, (date) => date.toISOString());
export const httpDate = timeFormat(1000, (date) => date.toUTCString());
