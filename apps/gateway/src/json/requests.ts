import { Type, type Static } from 'typebox';
import {
  CONSISTENCIES,
  DURATION_SYNTAX,
  TIME_SYNTAX,
  parseDurationMs,
  parseRequestTimeMs,
  PARTITIONS_MAX,
  asLogTime,
  asOffset,
  type LogTime,
  type Clock,
} from '#kernel';
import { consistencyOf, type Consistency, type ScanRequest } from '#view-reads';
import type { KeyCondition } from '#wire';
import type { Moment } from '../service/history/entry-history.js';
import type { EntryCommand } from '../service/records/commands.js';
import { entityTag, writeCondition } from '../service/records/entry-precondition.js';
import { type GatewayLimits, type GatewayTime } from '../service/gateway-options.js';
import { byElements, parseConditions } from '../service/records/member-conditions.js';
import type { EntryFilter } from '../service/reads/entry-search.js';
import type { RecordQuery } from '../service/records/record-filter.js';
import { bytesOfBase64, checkKey, checkTtlMs, recordOfJson } from '../service/records/record-json.js';
import { parsePosition, parseStart, type StreamPosition } from '../service/streams/stream-position.js';
import type { TailRequest } from '../service/streams/tail-stream.js';
import type { SearchRequest } from '../service/history/topic-search.js';
import type { Transaction } from '../service/writes/transaction.js';
import type { WatchRequest } from '../service/streams/watch-stream.js';
import { WRITE_ACKS } from '../service/writes/write-path.js';
import { recordsOfJson } from './records-body.js';
import { flag, type Given, parameters, reject, text, wholeNumber, wholeNumberOr } from './request-schema.js';

// REST takes these parameters in a query and Nest TCP in a payload, under the same names and with the same limits.

const PARTITION_MAX = PARTITIONS_MAX - 1;
/** The upper bound of `maxLagMs` and `timeoutMs`: ten minutes. */
const WAIT_MS_MAX = 600_000;

export const partition = wholeNumber('Only this partition', 0, PARTITION_MAX);

export const acks = Type.Enum([...WRITE_ACKS], {
  default: 'quorum',
  description:
    'When to respond. none: immediately and without offsets, but like quorum with an Idempotency-Key; quorum or leader: once a majority has the write on disk; applied: once the view has also applied it',
});

export const keyEncoding = Type.Enum(['utf8', 'base64url'], {
  default: 'utf8',
  description: 'Encoding of the key; use base64url for binary keys',
});

/** Keys are text; other bytes come as `keyEncoding=base64url`. @throws TidelineError `bad-request` · `key-too-large` */
export const keyOf = (key: string, encoding: Static<typeof keyEncoding>, limits: GatewayLimits): Buffer =>
  checkKey(encoding === 'utf8' ? Buffer.from(key) : bytesOfBase64(key, 'key'), limits);

export const consistencyParameters = {
  consistency: Type.Optional(
    Type.Enum([...CONSISTENCIES], {
      description:
        "Read consistency; defaults to the topic's setting, which is linearizable unless changed. " +
        'A stale read may return an entry that has just expired',
    }),
  ),
  minOffset: text(
    'Wait until the view has applied this offset, or these partition:offset pairs (0:12,1:7); works with every consistency',
  ),
  maxLagMs: wholeNumber('With consistency=bounded: maximum staleness in milliseconds', 0, WAIT_MS_MAX),
  timeoutMs: wholeNumber(
    "How long to wait for the view, in milliseconds; defaults to and is capped by the node's request-timeout-ms",
    1,
    WAIT_MS_MAX,
  ),
};

/** @throws TidelineError `bad-request` */
export const consistencyAsked = ({
  consistency,
  minOffset,
  maxLagMs,
}: Given<typeof consistencyParameters>): Consistency =>
  consistencyOf({
    consistency,
    minOffset: minOffset === undefined ? null : minOffsetOf(minOffset),
    maxLagMs: maxLagMs ?? null,
  });

const minOffsetOf = (given: string): StreamPosition | ReturnType<typeof asOffset> => {
  if (given.includes(':')) return parsePosition(given, 'minOffset');
  const offset = /^\d{1,16}$/.test(given) ? Number(given) : Number.NaN;
  return Number.isSafeInteger(offset) ? asOffset(offset) : reject('minOffset', 'is an offset or a position');
};

/** @throws TidelineError `bad-request` */
export const momentOf = (at: string, clock: Clock): Moment => {
  if (/^\d{1,16}$/.test(at) && Number.isSafeInteger(Number(at))) return { offset: asOffset(Number(at)) };
  const time = parseRequestTimeMs(at, clock) ?? reject('at', `is an offset, ${TIME_SYNTAX}`);
  return { time: asLogTime(time) };
};

/** @throws TidelineError `bad-request` */
export const timeOf = (given: string | undefined, name: string, clock: Clock): LogTime | null => {
  if (given === undefined) return null;
  return asLogTime(parseRequestTimeMs(given, clock) ?? reject(name, `is ${TIME_SYNTAX}, or milliseconds since 1970`));
};

const raw = flag(
  "Also return rejected writes, and the guard records that hold a transaction's conditions. " +
    'Each write under a condition then has an `outcome`, which is also its last header, `tideline-outcome`. ' +
    '`applied` means that the conditions held, even if a command then failed by itself. ' +
    'A writer that sets this header on a plain record mislabels it, but every reader still gets the record',
);
const effects = flag('In place of each command, return a plain record with its result, as Kafka consumers get it');

export const fetchParameters = ({ fetchRecordsMax, fetchBytesMax, fetchWaitMsMax }: GatewayLimits) => ({
  partition: wholeNumberOr(0, 'Partition to read', 0, PARTITION_MAX),
  from: Type.String({
    default: 'earliest',
    description: 'Where to start: earliest, latest, an offset, or an ISO 8601 time',
  }),
  limit: wholeNumberOr(100, 'Maximum number of records', 1, fetchRecordsMax),
  maxBytes: wholeNumberOr(
    Math.min(1024 * 1024, fetchBytesMax),
    'Maximum bytes to read, as stored in the log',
    1,
    fetchBytesMax,
  ),
  waitMs: wholeNumberOr(0, 'How long to wait for the first record, in milliseconds', 0, fetchWaitMsMax),
  raw,
  effects,
});

export const cursor = text('The cursor from the previous page');

/** Characters of a cursor besides the key: the value in a sorted index, with its zero bytes escaped, as Base64. */
const PLACE_CHARS_MAX = 4096;

export const scanParameters = ({ scanEntriesMax }: GatewayLimits) => ({
  ...consistencyParameters,
  prefix: text('Only keys with this prefix'),
  index: text('Name of an index: with value for a lookup, or a sorted one with from, to and order; excludes prefix'),
  value: text('Value to look up in the index'),
  from: text('In a sorted index: the least value, inclusive'),
  to: text('In a sorted index: the greatest value, exclusive'),
  order: Type.Optional(Type.Enum(['asc', 'desc'], { description: 'In a sorted index: the direction, asc by default' })),
  limit: wholeNumberOr(100, 'Maximum number of entries', 1, scanEntriesMax),
  cursor,
  values: flag('Include the values of the entries'),
  partition,
});

/** @throws TidelineError `bad-request` */
export const scanOf = (
  asked: Given<ReturnType<typeof scanParameters>>,
  { keyBytesMax, scanBytesMax }: GatewayLimits,
): ScanRequest => {
  const { prefix, index, value, from, to, order, limit, cursor: after, values, partition: one } = asked;
  if (index === undefined && value !== undefined) reject('value', 'goes with index');
  for (const name of ['from', 'to', 'order'] as const)
    if (asked[name] !== undefined && (index === undefined || value !== undefined))
      reject(name, 'goes with a sorted index, and without value');
  if (index !== undefined && prefix !== undefined) reject('prefix', 'does not go with index');
  if (
    after &&
    (!/^[\w-]+$/.test(after) || after.length > keyBytesMax * 2 + (index === undefined ? 0 : PLACE_CHARS_MAX))
  )
    reject('cursor', 'must be the cursor that the previous page returned');
  let selection: ScanRequest['selection'];
  if (index === undefined) selection = { kind: 'scan', prefix: Buffer.from(prefix ?? '') };
  else if (value !== undefined) selection = { kind: 'lookup', index, value };
  else selection = { kind: 'range', index, from: from ?? null, to: to ?? null, descending: order === 'desc' };
  return {
    selection,
    /** The cursor is the last key or place of the previous page, so it stays valid whatever is written meanwhile. */
    after: after ? Buffer.from(after, 'base64url') : null,
    limit,
    values,
    partition: one ?? null,
    bytesMax: scanBytesMax,
  };
};

const CONDITIONS =
  'e.g. qty>1 to.city="New York"; operators: = != < > <= >=, ^= for the beginning of a text and *= for a part of it. ' +
  'A ~ before = != ^= or *= ignores case. Of conditions that are joined by or, one must hold';

export const entryFilterParameters = {
  where: text(`Only entries whose JSON value meets all these conditions, ${CONDITIONS}`),
  elements: flag(
    'Let where compare a list by its elements, as find does; otherwise a list meets only conditions with !=',
  ),
  contains: text('Only entries that contain this text in the key or value'),
  valuesAt: text(
    'Compare and return the values that the present keys had at this time, ISO 8601 or Unix milliseconds; keys that had none are left out',
  ),
};

/** Returns null if nothing is filtered. @throws TidelineError `bad-request` */
export const entryFilterOf = (
  { where, elements, contains, valuesAt }: Given<typeof entryFilterParameters>,
  clock: Clock,
): EntryFilter | null =>
  where || contains || valuesAt !== undefined
    ? {
        where: where ? (elements ? byElements(parseConditions(where)) : parseConditions(where)) : null,
        contains: contains ? Buffer.from(contains) : null,
        valuesAt: timeOf(valuesAt, 'valuesAt', clock),
      }
    : null;

/** A time to live: `30s`, `1500ms`; a number alone is milliseconds. @throws TidelineError `bad-request` */
export const ttlMsOf = (ttl: string | undefined): number | null => {
  if (ttl === undefined) return null;
  return checkTtlMs(parseDurationMs(ttl, 'ms') ?? reject('ttl', `is ${DURATION_SYNTAX}`), 'ttl');
};

/** The filter parameters that searches and tails share. */
const recordParameters = {
  key: text('Only records with this key'),
  keyEncoding,
  keyPrefix: text('Only records whose key has this prefix'),
  type: text('Only records of this event type'),
  contains: text('Only records that contain this text in the key, value, event type or headers'),
  where: text(`Only records whose JSON value meets all these conditions, ${CONDITIONS}`),
  partition,
  raw,
};

/** @throws TidelineError `bad-request` · `key-too-large` */
const recordQueryOf = (asked: Given<typeof recordParameters>, limits: GatewayLimits): RecordQuery => {
  const bytesOf = (given: string | undefined): Buffer | null => (given ? Buffer.from(given) : null);
  return {
    key: asked.key === undefined ? null : keyOf(asked.key, asked.keyEncoding, limits),
    keyPrefix: bytesOf(asked.keyPrefix),
    type: asked.type || null,
    contains: bytesOf(asked.contains),
    where: asked.where ? parseConditions(asked.where) : null,
    raw: asked.raw,
  };
};

const lastEventId = text('Same as the Last-Event-ID header, for clients that cannot set headers');

export const tailParameters = {
  ...recordParameters,
  from: Type.String({
    default: 'latest',
    description: 'Where to start: latest, earliest, an offset, or an ISO 8601 time',
  }),
  effects,
  lastEventId,
  positions: flag('For WebSocket and Nest TCP: send the starting position first, as Server-Sent Events always do'),
};

const afterOf = (given: string | undefined): StreamPosition | null =>
  given ? parsePosition(given, 'Last-Event-ID') : null;

/** `lastEventId` wins over `from`. @throws TidelineError `bad-request` · `key-too-large` */
export const tailOf = (
  topic: string,
  asked: Given<typeof tailParameters>,
  { limits, time }: { readonly limits: GatewayLimits; readonly time: GatewayTime },
): TailRequest => ({
  topic,
  partition: asked.partition ?? null,
  start: parseStart(asked.from, time.clock),
  after: afterOf(asked.lastEventId),
  effects: asked.effects,
  ...recordQueryOf(asked, limits),
});

export const searchParameters = {
  ...recordParameters,
  from: text('Only records appended at or after this time: ISO 8601 or Unix milliseconds'),
  to: text('Only records appended before this time'),
  limit: wholeNumberOr(100, 'Maximum number of records', 1, 1000),
  cursor,
};

/** @throws TidelineError `bad-request` · `key-too-large` */
export const searchOf = (
  topic: string,
  asked: Given<typeof searchParameters>,
  { limits, time }: { readonly limits: GatewayLimits; readonly time: GatewayTime },
): SearchRequest => ({
  topic,
  partition: asked.partition ?? null,
  from: timeOf(asked.from, 'from', time.clock),
  to: timeOf(asked.to, 'to', time.clock),
  limit: asked.limit,
  cursor: asked.cursor ? parsePosition(asked.cursor, 'cursor') : null,
  ...recordQueryOf(asked, limits),
});

export const watchParameters = {
  prefix: text('Only keys with this prefix'),
  partition,
  current: Type.Boolean({ default: true, description: 'Send the current entries before the changes' }),
  lastEventId,
};

export const watchOf = (view: string, asked: Given<typeof watchParameters>): WatchRequest => ({
  view,
  partition: asked.partition ?? null,
  prefix: Buffer.from(asked.prefix ?? ''),
  current: asked.current,
  after: afterOf(asked.lastEventId),
});

export const tag = text('An offset, its ETag, or *');

export const tagOf = (given: string | undefined): string | undefined =>
  given !== undefined && /^\d+$/.test(given) ? entityTag(Number(given)) : given;

const anything = Type.Optional(Type.Unknown());
export const conditionMembers = { key: anything, keyBase64: anything, ifMatch: tag, ifNoneMatch: tag };
export const conditionsSchema = Type.Optional(
  Type.Array(parameters(conditionMembers), {
    description:
      'Conditions on one entry each; ifMatch and ifNoneMatch work like the If-Match and If-None-Match headers',
  }),
);

/** @throws TidelineError `bad-request` · `key-too-large` */
export const keyConditionOf = (
  { key, keyBase64, ifMatch, ifNoneMatch }: GivenCondition,
  limits: GatewayLimits,
): KeyCondition => ({
  key: (recordOfJson({ key, keyBase64, value: null }, limits).key as Buffer | null) ?? reject('key', 'is needed'),
  condition: writeCondition(tagOf(ifMatch), tagOf(ifNoneMatch)) ?? reject('conditions', 'have ifMatch or ifNoneMatch'),
});

/** Parses the body of a transaction. @throws (rejects) TidelineError `bad-request` */
export const transactionOf = async (
  { conditions = [], commands }: { readonly conditions?: readonly GivenCondition[]; readonly commands: unknown },
  limits: GatewayLimits,
): Promise<Transaction> => ({
  conditions: conditions.map((given) => keyConditionOf(given, limits)),
  commands: (await recordsOfJson({ records: commands }, limits)).map((record) => ({
    ...(record as EntryCommand),
    key: (record.key as Buffer | null) ?? reject('commands', 'have a key each'),
  })),
});

interface GivenCondition {
  readonly key?: unknown;
  readonly keyBase64?: unknown;
  readonly ifMatch?: string;
  readonly ifNoneMatch?: string;
}
