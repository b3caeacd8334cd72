import { TidelineError, wordsOf } from '#kernel';
import type { BatchWriter, HeaderRanges, KafkaHeader, KafkaRecord, RangeSource } from '#kafka';
import {
  NULLS_HEADER,
  OP_HEADER,
  RecordAttribute,
  TTL_MS_MAX,
  USER_HEADER,
  asEvent,
  decodeOp,
  nullableHeaders,
  storedHeaders,
  type LogRecord,
  type RecordCursor,
  type RecordInput,
} from '#wire';

/*
 * Converts between Kafka's records and Tideline's. Both have key, value, headers and timestamp. Tideline's other fields become headers:
 * `tideline-ttl` (time to live in ms), `tideline-type` (event type), and, only towards Kafka's clients, `tideline-op` (name of a command).
 */
const TTL_HEADER = 'tideline-ttl';
const TYPE_HEADER = 'tideline-type';
const OWN_HEADERS: ReadonlySet<string> = new Set([TTL_HEADER, TYPE_HEADER, NULLS_HEADER, USER_HEADER]);

const NO_BYTES = Buffer.alloc(0);

/** A negative timestamp is left out. @throws TidelineError `bad-request` */
export const fromKafka = ({ key, value, headers, timestamp }: KafkaRecord): RecordInput => {
  const plain = timestamp < 0 ? { key, value } : { key, value, timestamp };
  if (headers.length === 0) return plain;
  const ttl = headers.find(({ name }) => name === TTL_HEADER);
  const type = headers.find(({ name }) => name === TYPE_HEADER)?.value?.toString();
  const others = headers.filter(({ name }) => !OWN_HEADERS.has(name));
  return {
    ...plain,
    ...(others.length > 0 && { headers: storedHeaders(others) }),
    ...(ttl && { ttlMs: ttlOf(ttl) }),
    ...(type !== undefined && { type }),
  };
};

const ttlOf = ({ value }: KafkaHeader): number => {
  const ttlMs = Number(value?.toString());
  if (Number.isInteger(ttlMs) && ttlMs > 0 && ttlMs <= TTL_MS_MAX) return ttlMs;
  throw new TidelineError('bad-request', `the header ${TTL_HEADER} is a whole number of milliseconds, at least 1`);
};

const USER_NAME = Buffer.from(USER_HEADER);
const NULLS_NAME = Buffer.from(NULLS_HEADER);
const TYPE_NAME = Buffer.from(TYPE_HEADER);
const TYPE_SOURCE: RangeSource = { bytes: TYPE_NAME, words: wordsOf(TYPE_NAME) };

/** Finds the headers that `toKafka` shows as ranges of the record's batch. One object serves any number of records. */
export class ShownHeaders implements HeaderRanges {
  count = 0;
  readonly ranges: number[] = [];
  lastName: RangeSource | undefined = undefined;

  /** Returns false if the record has headers without a value, which no range can express. */
  find(cursor: RecordCursor): boolean {
    this.count = 0;
    const { ranges } = this;
    if (cursor.headerCount > 0) cursor.placeHeaders(ranges);
    for (let at = 0; at < 4 * cursor.headerCount; at += 4) {
      if (this.isNamed(cursor.bytes, at, NULLS_NAME)) return false;
      if (this.isNamed(cursor.bytes, at, USER_NAME)) continue;
      for (let i = 0; i < 4; i++) ranges[4 * this.count + i] = ranges[at + i];
      this.count++;
    }
    this.lastName = cursor.typeStart < 0 ? undefined : TYPE_SOURCE;
    if (cursor.typeStart < 0) return true;
    const at = 4 * this.count++;
    ranges[at] = 0;
    ranges[at + 1] = TYPE_NAME.length;
    ranges[at + 2] = cursor.typeStart;
    ranges[at + 3] = cursor.typeEnd;
    return true;
  }

  private isNamed(bytes: Buffer, at: number, name: Buffer): boolean {
    const start = this.ranges[at];
    if (this.ranges[at + 1] - start !== name.length) return false;
    for (let i = 0; i < name.length; i++) if (bytes[start + i] !== name[i]) return false;
    return true;
  }
}

/** The fields that become headers with a computed value. A record with one of them is converted by `toKafka`. */
const OWN_FIELDS = RecordAttribute.Ttl | RecordAttribute.Op;

/** Adds the cursor's record as Kafka's clients see it. A plain record is copied without an object. */
export const addShown = (
  writer: BatchWriter,
  source: RangeSource,
  cursor: RecordCursor,
  headers: ShownHeaders,
): void => {
  if ((cursor.attributes & OWN_FIELDS) === 0 && headers.find(cursor)) writer.addRanges(source, cursor, headers);
  else writer.add(toKafka(cursor.toRecord()));
};

export const toKafka = (record: LogRecord): KafkaRecord => {
  const { offset, timestamp, key, value, headers, ttlMs, type, op } = asEvent(record);
  const shown = nullableHeaders(headers);
  if (ttlMs !== undefined) shown.push({ name: TTL_HEADER, value: Buffer.from(String(ttlMs)) });
  if (type !== undefined) shown.push({ name: TYPE_HEADER, value: Buffer.from(type) });
  if (op === undefined) return { offset, timestamp, key, value, headers: shown };
  shown.push({ name: OP_HEADER, value: Buffer.from(decodeOp(op).name) });
  // A command has no value, and without one the record would be read as a tombstone.
  return { offset, timestamp, key, value: value ?? NO_BYTES, headers: shown };
};
