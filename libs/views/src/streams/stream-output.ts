import { CONTENT_TYPE_HEADER, KEY_BYTES_MAX, RECORD_BYTES_MAX, isHiddenKey } from '#kernel';
import { parseJson } from '#maps';
import { headersWithout, type RecordCursor, type RecordHeader, type RecordInput } from '#wire';
import { running } from '../boundary/running-call.js';
import { shown } from '../boundary/shown-value.js';
import { encodeRow, unrounded } from '../derived/rows.js';
import { TooLarge } from '../projection/definition.js';
import { bytesOfKey } from '../projection/key-text.js';
import { JSON_HEADER, ONLY_JSON } from '../projection/view-event.js';
import { checkWrite } from '../topics/topic-writes.js';
import { isDeclaredTopic, type DeclaredTopic } from '../topics/topic.js';
import type { StreamEvent } from './stream-event.js';
import { stepsUpTo, type StreamStep } from './stream-steps.js';

export interface StreamRecord extends RecordInput {
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers: readonly RecordHeader[];
  readonly timestamp: number;
}

/** The limits on what one event or timer may send, which all goes into one batch for each partition. */
export const RECORDS_PER_EVENT_MAX = 10_000;
const OF_RECORD = { what: 'record', bytesMax: RECORD_BYTES_MAX };
/** A batch stores twice the difference between a record's timestamp and its own. */
const TIMESTAMP_MAX = 2 ** 51;

const timestampOf = ({ timestamp, logTime }: Pick<StreamEvent, 'timestamp' | 'logTime'>): number =>
  timestamp >= 0 && timestamp <= TIMESTAMP_MAX ? timestamp : logTime;

const isContentType = ({ name }: Pick<RecordHeader, 'name'>): boolean => name.toLowerCase() === CONTENT_TYPE_HEADER;

/** Returns the bytes of a key that a user's function has returned. @throws TypeError or RangeError */
export const keyBytesOf = (given: unknown, call: string): Buffer => {
  const isText = typeof given === 'string' || Number.isFinite(given);
  if (!isText && !(given instanceof Uint8Array))
    throw new TypeError(`the key of ${call} is a text, a number or bytes, not ${shown(given)}`);
  const key = isText ? bytesOfKey(String(given)) : Buffer.from(given as Uint8Array);
  if (key.length > KEY_BYTES_MAX) throw new RangeError(`the key of ${call} has more than ${KEY_BYTES_MAX} bytes`);
  if (isHiddenKey(key)) throw new RangeError(`the key of ${call} is reserved`);
  return key;
};

/** Whether an event's own value still says what its bytes say. A function may have changed it in place. */
const isIntact = (value: unknown, bytes: Buffer): boolean => {
  if (typeof value !== 'object' || value === bytes) return true;
  const [text, own] = [bytes.toString(), JSON.stringify(value)];
  const json = own === text ? null : parseJson(bytes, text);
  return json === null || ('value' in json && own === JSON.stringify(unrounded(json.value, text)));
};

export interface RecordOptions {
  /** Default: that of the event. */
  readonly type?: string | undefined;
  /** False if the value has met no function whose job is to change it. */
  readonly mayHaveChanged?: boolean;
  /** See `checkStored`. */
  readonly keepsTypes?: boolean;
}

/** Returns the record of a value, with the key, type, time and headers of its event. A value that no call has changed keeps its bytes. */
export const recordOf = (
  value: unknown,
  event: StreamEvent,
  { type = event.type ?? undefined, mayHaveChanged = true, keepsTypes = true }: RecordOptions = {},
): StreamRecord => {
  const { keyBytes: key, recordHeaders: own, bytes } = event;
  const timestamp = timestampOf(event);
  const isUnchanged = value === event.value && bytes !== null && (!mayHaveChanged || isIntact(value, bytes));
  if (isUnchanged && (value === bytes || own === ONLY_JSON || own.some(isContentType)))
    return { key, value: bytes, type, timestamp, headers: own };
  const others = own === ONLY_JSON ? [] : headersWithout(own, isContentType);
  if (value === null || value instanceof Uint8Array)
    return { key, value: value && Buffer.from(value), type, timestamp, headers: others };
  const headers = others.length === 0 ? ONLY_JSON : [...others, JSON_HEADER];
  return { key, value: isUnchanged ? bytes : encodeRow(value, OF_RECORD, keepsTypes), type, timestamp, headers };
};

/** Returns a copy of the event's record, which is at the cursor. A record without a type gets the one that its topic implies. */
export const originalRecordOf = (event: StreamEvent, cursor: RecordCursor): StreamRecord => {
  const { type, recordHeaders, timestamp } = event;
  const { key, value } = cursor;
  return {
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    type: type ?? undefined,
    timestamp: timestampOf({ timestamp, logTime: cursor.logTime }),
    headers: recordHeaders,
  };
};

export const bytesOfRecord = ({ key, value, headers, type = '' }: StreamRecord): number => {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0) + type.length;
  for (const header of headers) bytes += header.name.length + header.value.length;
  return bytes;
};

/** @throws RangeError if the records of one event are too many for a batch */
export const checkOutput = (count: number, bytes: number): void => {
  if (count > RECORDS_PER_EVENT_MAX)
    throw new TooLarge('output', `one event gives more than ${RECORDS_PER_EVENT_MAX} records`);
  if (count > 1 && bytes > RECORD_BYTES_MAX)
    throw new TooLarge('output', `the records of one event have more than ${RECORD_BYTES_MAX} bytes`);
};

/** Makes the records for a stream's topic. No gateway checks them, so a declared topic's schema is checked here. */
export class StreamTarget {
  private readonly declared: DeclaredTopic | null;
  /** The type of all records; null: they have none; undefined: each keeps that of its event. */
  private readonly type: string | null | undefined;
  private readonly options: RecordOptions;

  constructor({ input, target, options }: StreamStep) {
    const steps = stepsUpTo(input);
    const hasFold = steps.some(({ kind }) => kind === 'fold');
    const declared = (this.declared = isDeclaredTopic(target) ? target : null);
    const types = declared?.kind === 'events' ? Object.keys(declared.events) : [];
    const hasNone = hasFold || declared?.kind === 'values';
    this.type = options.type ?? (types.length === 1 ? types[0] : hasNone ? null : undefined);
    const mayHaveChanged = steps.some(({ kind }) => !['events', 'filter', 'keyBy'].includes(kind));
    this.options = { type: this.type ?? undefined, mayHaveChanged, keepsTypes: declared !== null };
  }

  /** @throws TypeError, RangeError, or TidelineError `invalid-value` */
  recordOf(value: unknown, event: StreamEvent): StreamRecord {
    const { declared, type } = this;
    const record = recordOf(value, type === null && event.type !== null ? { ...event, type } : event, this.options);
    if (record.key === null && record.value === null) throw new TypeError('null is a tombstone, which needs a key');
    if (declared === null) return record;
    // The rule of 0.4.0 sends a record that lacks a generated field. The check is a call of its own, because how many random numbers it
    // draws depends on what this host has checked before.
    const { boundary } = running.call!;
    boundary.run(event, () => checkWrite(declared, record, boundary.isLenient));
    return record;
  }
}
