import { Type } from 'typebox';
import {
  anyObject,
  anything,
  array,
  boolean,
  described,
  integer,
  integers,
  object,
  orNull,
  pageOf,
  ref,
  string,
  time,
  typed,
  type JsonOf,
} from './schema-parts.js';

/** A key or value is text or JSON where possible, else Base64. */
export const keyAndValue = { key: orNull(string), keyBase64: string, value: anything, valueBase64: string };

export const logPosition = integers('partition', 'offset', 'logTime');

export const Command = object({ name: string, args: array(described(anything, 'A string, or {"base64": string}')) });
export type Command = JsonOf<typeof Command>;

export const LogRecord = object(
  { ...logPosition, timestamp: integer },
  {
    ...keyAndValue,
    headers: typed<Record<string, unknown>>(anyObject),
    ttlMs: integer,
    type: string,
    op: ref<Command>('Command'),
    opBase64: string,
    outcome: described(
      Type.Enum(['applied', 'rejected', 'unknown']),
      'Of a write under a condition: with raw, or if it is unknown',
    ),
  },
);
export type LogRecord = JsonOf<typeof LogRecord>;

/** A backward search has read `searched` of `total` offsets. */
const progress = integers('searched', 'total');

export const SearchPage = pageOf({ records: array(ref<LogRecord>('Record')), ...progress });
export type SearchPage = JsonOf<typeof SearchPage>;

export type SearchProgress = Omit<SearchPage, 'records'>;

/** One change of a key. */
export const Version = object(
  {
    ...integers('offset', 'logTime'),
    change: described(
      Type.Enum(['put', 'touch', 'delete', 'none', 'unknown']),
      'touch: only the time to live changed; none: the record had no effect; unknown: the result depends on records that were not read',
    ),
  },
  { command: string, user: string, contentType: string, expiresAt: time, value: anything, valueBase64: string },
);
export type Version = JsonOf<typeof Version>;

export const HistoryPage = pageOf({
  versions: array(ref<Version>('EntryVersion')),
  ...progress,
  ...integers('partition', 'logStartOffset'),
});
export type HistoryPage = JsonOf<typeof HistoryPage>;

const commandResult = {
  result: anything,
  code: described(string, 'A command that has failed on its entry has `code` and `message` in place of `result`'),
  message: string,
};

/** The effect of a record on its view. */
export const RecordResult = object({ ok: boolean }, commandResult);
export type RecordResult = JsonOf<typeof RecordResult>;

const range = integers('partition', 'firstOffset', 'lastOffset');

export const Appended = object(range, { partitions: array(object(range)), results: array(RecordResult) });

export const Written = object(integers('partition', 'offset'));

/** The answer to a transaction across topics. */
export const Transacted = object({
  skipped: described(boolean, 'True if the group was past the consumed record, so that nothing was written'),
  results: described(
    array(object({ topic: string, ...integers('partition', 'offset'), ok: boolean }, commandResult)),
    'The results have the order of the commands',
  ),
});
export type Transacted = JsonOf<typeof Transacted>;
