import { ByteWriter, CONTENT_TYPE_HEADER, JSON_TYPE, copyBytes, type LogTime } from '#kernel';
import type { RecordCursor, RecordHeader } from '#wire';
import { asInTable } from '../derived/chain-event.js';
import { unrounded } from '../derived/rows.js';
import { textOfKey } from '../projection/key-text.js';
import { eventOf, type ViewEvent } from '../projection/view-event.js';
import { parseJson } from '../types/json/json-text.js';
import type { FoldEvent } from './stream-steps.js';

/** An event on its way through a stream. Its `value` and `bytes` stay those of its record. */
export interface StreamEvent extends ViewEvent {
  /** The record's headers as bytes. They belong to the event, and not to a batch of the log. */
  readonly recordHeaders: readonly RecordHeader[];
}

/** A dead letter that is no event of the source has this header. A replay takes it up where it has failed. */
export const FAILED_IN = 'tideline-failed-in';

export const JSON_HEADER: RecordHeader = {
  name: CONTENT_TYPE_HEADER,
  value: Buffer.from(JSON_TYPE),
  encoded: new ByteWriter(64).string(CONTENT_TYPE_HEADER).string(JSON_TYPE).finish(),
};
/** Most records have no header but the content type of JSON, and share this list. */
export const ONLY_JSON: readonly RecordHeader[] = [JSON_HEADER];

type Headers = Pick<StreamEvent, 'headers' | 'recordHeaders'>;

const sharedHeaders = (recordHeaders: readonly RecordHeader[]): Headers => {
  const byName = Object.fromEntries(recordHeaders.map(({ name, value }) => [name, String(value)]));
  return { headers: Object.freeze(Object.setPrototypeOf(byName, null) as typeof byName), recordHeaders };
};
const [WITHOUT_HEADERS, WITH_ONLY_JSON] = [[], ONLY_JSON].map(sharedHeaders);

const hasOnlyJson = ({ bytes, headerCount, headersStart, recordEnd }: RecordCursor): boolean => {
  const encoded = JSON_HEADER.encoded!;
  if (headerCount !== 1 || recordEnd - headersStart !== encoded.length) return false;
  for (let i = 0; i < encoded.length; i++) if (bytes[headersStart + i] !== encoded[i]) return false;
  return true;
};

const copyOf = (bytes: Buffer, start: number, end: number): Buffer => {
  const copy = Buffer.allocUnsafe(end - start);
  copyBytes(copy, 0, bytes, start, end);
  return copy;
};

/** Returns the event of a record that has JSON and no other header. Returns null for any other record. */
const usualEventOf = (cursor: RecordCursor, partition: number, logTime: LogTime): StreamEvent | null => {
  const shared = cursor.headerCount === 0 ? WITHOUT_HEADERS : hasOnlyJson(cursor) ? WITH_ONLY_JSON : null;
  if (shared === null || cursor.valueStart < 0) return null;
  const bytes = copyOf(cursor.bytes, cursor.valueStart, cursor.valueEnd);
  const text = bytes.toString();
  const json = parseJson(bytes, text);
  if ('problem' in json) return null;
  const keyBytes = cursor.keyStart < 0 ? null : copyOf(cursor.bytes, cursor.keyStart, cursor.keyEnd);
  const key = keyBytes && keyBytes.toString();
  return {
    type: cursor.type ?? null,
    key: key?.includes('\ufffd') === true ? textOfKey(keyBytes!) : key,
    keyBytes,
    value: unrounded(json.value, text),
    bytes,
    headers: shared.headers,
    ttlMs: cursor.ttlMs < 0 ? null : cursor.ttlMs,
    partition,
    offset: cursor.offset,
    logTime,
    timestamp: cursor.timestamp,
    recordHeaders: shared.recordHeaders,
  };
};

/** Returns the event at the cursor, or why it cannot be read. */
export const streamEventOf = (cursor: RecordCursor, partition: number, logTime: LogTime): StreamEvent | string => {
  const usual = usualEventOf(cursor, partition, logTime);
  if (usual !== null) return usual;
  const read = eventOf(cursor, { partition, logTime });
  if ('problem' in read) return read.problem;
  const event = read.event.bytes === null ? read.event : asInTable(read.event);
  const recordHeaders = cursor.headers.map(({ name, value }) => ({ name, value: Buffer.from(value) }));
  return Object.assign(event, { recordHeaders });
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
