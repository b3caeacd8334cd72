import { CONTENT_TYPE_HEADER, asLogTime, isJsonType, mayBeJson, type LogTime, type Offset } from '#kernel';
import type { RecordCursor } from '#wire';
import { checkedValue, parsedValue } from '../topics/topic-values.js';
import type { DeclaredTopic } from '../topics/topic.js';
import { parseJson } from '../types/json/json-text.js';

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
  /** The only time that a projection may use, because it is the same on every host. */
  readonly logTime: LogTime;
  /** The producer's timestamp, in ms since the epoch. */
  readonly timestamp: number;
}

/** Returns the event's value as a method gets it, or a `problem` if its content type is JSON and it does not parse. */
export const eventValueOf = (
  bytes: Buffer | null,
  contentType: string | null,
): { readonly value: unknown } | { readonly problem: string } => {
  if (bytes === null || !(contentType === null ? mayBeJson(bytes) : isJsonType(contentType))) return { value: bytes };
  const json = parseJson(bytes);
  if (!('problem' in json)) return json;
  return contentType === null ? { value: bytes } : { problem: `the value is called JSON and ${json.problem}` };
};

/** Returns the output of the topic's schema for an event that has a value. @throws TidelineError `invalid-value` */
export const declaredValueOf = (declared: DeclaredTopic, event: ViewEvent): unknown =>
  Buffer.isBuffer(event.value) ? parsedValue(declared, event, event.value) : checkedValue(declared, event, event.value);

/** Returns the event at the cursor, or a `problem` as `eventValueOf` does. Bytes are copied, so a method cannot corrupt a view. */
export const eventOf = (
  cursor: RecordCursor,
  at: { readonly partition: number; readonly logTime: number },
): { readonly event: ViewEvent } | { readonly problem: string } => {
  // A header may be called __proto__.
  const headers: Record<string, string> = Object.create(null) as Record<string, string>;
  let contentType: string | null = null;
  for (const { name, value } of cursor.headers) {
    headers[name] = (value as Buffer).toString();
    if (name.toLowerCase() === CONTENT_TYPE_HEADER) contentType = headers[name];
  }
  const { key, value } = cursor;
  const keyBytes = key === null ? null : Buffer.from(key);
  const bytes = value === null ? null : Buffer.from(value);
  const read = eventValueOf(bytes, contentType);
  if ('problem' in read) return read;
  return {
    event: {
      type: cursor.type ?? null,
      key: keyBytes === null ? null : keyBytes.toString(),
      keyBytes,
      value: read.value,
      bytes,
      headers,
      ttlMs: cursor.ttlMs < 0 ? null : cursor.ttlMs,
      partition: at.partition,
      offset: cursor.offset,
      logTime: asLogTime(at.logTime),
      timestamp: cursor.timestamp,
    },
  };
};
