import {
  ByteWriter,
  CONTENT_TYPE_HEADER,
  JSON_TYPE,
  copyBytes,
  isJsonType,
  mayBeJson,
  type LogTime,
  type Offset,
} from '#kernel';
import { parseJson } from '#maps';
import type { RecordCursor, RecordHeader } from '#wire';
import { checkedValue, parsedValue } from '../topics/topic-values.js';
import type { DeclaredTopic } from '../topics/topic.js';
import { readPlainJson } from './plain-json.js';

/** An event as a projection's methods see it: a record of the topic that carries no command of a data type. */
export interface ViewEvent<Value = unknown> {
  /** Type that the producer named; null for a record without one. */
  readonly type: string | null;
  /** The record's key as text; null for none. */
  readonly key: string | null;
  readonly keyBytes: Buffer | null;
  /** The parsed value if its content type is JSON, or if it has none and is a JSON object or array. Else the bytes; null: a tombstone. */
  readonly value: Value;
  readonly bytes: Buffer | null;
  /** Headers by name. Of headers with the same name, the last one wins. */
  readonly headers: Readonly<Record<string, string>>;
  /** The record's time to live, in ms. */
  readonly ttlMs: number | null;
  readonly partition: number;
  readonly offset: Offset;
  /** The time of the append, which is the same on every host. `Date` gives it too. */
  readonly logTime: LogTime;
  /** The producer's timestamp, in ms since the epoch. In a stream or a window, it is the time of the topic's `at` if there is one. */
  readonly timestamp: number;
}

/** Returns the event's value as a method gets it, or a `problem` if its content type is JSON and it does not parse. */
export const eventValueOf = (
  bytes: Buffer | null,
  contentType: string | null,
): { readonly value: unknown } | { readonly problem: string } => {
  if (bytes === null || !(contentType === null ? mayBeJson(bytes) : isJsonType(contentType))) return { value: bytes };
  const plain = readPlainJson(bytes);
  if (plain !== undefined) return { value: plain };
  const json = parseJson(bytes);
  if (!('problem' in json)) return json;
  return contentType === null ? { value: bytes } : { problem: `the value is called JSON and ${json.problem}` };
};

/** Returns the output of the topic's schema for an event that has a value. @throws TidelineError `invalid-value` */
export const declaredValueOf = (declared: DeclaredTopic, event: ViewEvent): unknown =>
  Buffer.isBuffer(event.value) ? parsedValue(declared, event, event.value) : checkedValue(declared, event, event.value);

export const JSON_HEADER: RecordHeader = {
  name: CONTENT_TYPE_HEADER,
  value: Buffer.from(JSON_TYPE),
  encoded: new ByteWriter(64).string(CONTENT_TYPE_HEADER).string(JSON_TYPE).finish(),
};
/** Most records have no header but the content type of JSON, and share this list. */
export const ONLY_JSON: readonly RecordHeader[] = [JSON_HEADER];

/** Returns the headers of the record at the cursor. The usual ones are recognised without being decoded. */
export const headersAt = (cursor: RecordCursor): readonly RecordHeader[] => {
  const { bytes, headerCount, headersStart, recordEnd } = cursor;
  const encoded = JSON_HEADER.encoded!;
  if (headerCount !== 1 || recordEnd - headersStart !== encoded.length) return cursor.headers;
  for (let i = 0; i < encoded.length; i++) if (bytes[headersStart + i] !== encoded[i]) return cursor.headers;
  return ONLY_JSON;
};

const copyOf = (bytes: Buffer, start: number, end: number): Buffer | null => {
  if (start < 0) return null;
  const copy = Buffer.allocUnsafe(end - start);
  copyBytes(copy, 0, bytes, start, end);
  return copy;
};

/**
 * Returns the event at the cursor, or why it cannot be read. Projections, aggregates of events and streams all read with this. Bytes are
 * copied, so a method cannot corrupt a view.
 */
export const eventOf = (
  cursor: RecordCursor,
  partition: number,
  logTime: LogTime,
  recordHeaders = headersAt(cursor),
): ViewEvent | string => {
  // A header may be called __proto__.
  const headers = Object.create(null) as Record<string, string>;
  let contentType: string | null = null;
  if (recordHeaders === ONLY_JSON) contentType = headers[CONTENT_TYPE_HEADER] = JSON_TYPE;
  else
    for (const { name, value } of recordHeaders) {
      headers[name] = (value as Buffer).toString();
      if (name.toLowerCase() === CONTENT_TYPE_HEADER) contentType = headers[name];
    }
  const keyBytes = copyOf(cursor.bytes, cursor.keyStart, cursor.keyEnd);
  const bytes = copyOf(cursor.bytes, cursor.valueStart, cursor.valueEnd);
  const read = eventValueOf(bytes, contentType);
  if ('problem' in read) return read.problem;
  return {
    type: cursor.type ?? null,
    key: keyBytes === null ? null : keyBytes.toString(),
    keyBytes,
    value: read.value,
    bytes,
    headers,
    ttlMs: cursor.ttlMs < 0 ? null : cursor.ttlMs,
    partition,
    offset: cursor.offset,
    logTime,
    timestamp: cursor.timestamp,
  };
};
