import { CONTENT_TYPE_HEADER, JSON_TYPE, type LogTime } from '#kernel';
import type { RecordCursor, RecordHeader } from '#wire';
import { asInTable } from '../derived/chain-event.js';
import { ONLY_JSON, eventOf, headersAt, type ViewEvent } from '../projection/view-event.js';
import type { FoldEvent } from './stream-steps.js';

/** An event on its way through a stream. Its `value` and `bytes` stay those of its record. */
export interface StreamEvent extends ViewEvent {
  /** The record's headers as bytes. They belong to the event, and not to a batch of the log. */
  readonly recordHeaders: readonly RecordHeader[];
}

/** A dead letter that is no event of the source has this header. A replay takes it up where it has failed. */
export const FAILED_IN = 'tideline-failed-in';

type Headers = ViewEvent['headers'];

const frozen = (headers: Headers): Headers => Object.freeze(Object.setPrototypeOf(headers, null) as Headers);
/** Events of JSON with the usual headers share these. */
const [WITHOUT_HEADERS, WITH_ONLY_JSON] = [frozen({}), frozen({ [CONTENT_TYPE_HEADER]: JSON_TYPE })];

/** Returns the event at the cursor with the key and the value that a table would have, or why it cannot be read. */
export const streamEventOf = (cursor: RecordCursor, partition: number, logTime: LogTime): StreamEvent | string => {
  const headers = headersAt(cursor);
  const read = eventOf(cursor, partition, logTime, headers);
  if (typeof read === 'string') return read;
  const event = read.bytes === null ? read : asInTable(read);
  const shared = headers === ONLY_JSON ? WITH_ONLY_JSON : headers.length === 0 ? WITHOUT_HEADERS : null;
  const isUsual = shared !== null && event.value !== event.bytes;
  return {
    type: event.type,
    key: event.key,
    keyBytes: event.keyBytes,
    value: event.value,
    bytes: event.bytes,
    headers: isUsual ? shared : event.headers,
    ttlMs: event.ttlMs,
    partition,
    offset: event.offset,
    logTime,
    timestamp: event.timestamp,
    recordHeaders: isUsual ? headers : headers.map(({ name, value }) => ({ name, value: Buffer.from(value) })),
  };
};

/** Returns the event as a fold's handler gets it. The fields are spelt out, since a spread with further fields takes V8 microseconds. */
export const foldEventOf = (
  event: StreamEvent,
  streamTime: number,
  emit: FoldEvent['emit'],
  late: () => void,
): FoldEvent => ({
  type: event.type,
  key: event.key!,
  keyBytes: event.keyBytes,
  value: event.value,
  bytes: event.bytes,
  headers: event.headers,
  ttlMs: event.ttlMs,
  partition: event.partition,
  offset: event.offset,
  logTime: event.logTime,
  timestamp: event.timestamp,
  streamTime,
  emit,
  late,
});
