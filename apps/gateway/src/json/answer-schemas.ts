import { Type, type TSchema } from 'typebox';
import {
  Appended,
  ArchivedEntry,
  Cluster,
  Command,
  DeadLetter,
  GroupProgress,
  GroupSummary,
  LateEvent,
  ListedEntry,
  LogRecord,
  Projection,
  Restoring,
  Snapshot,
  Topic,
  TopicView,
  User,
  Version,
  Written,
  all,
  anyObject,
  anything,
  array,
  integer,
  keyAndValue,
  object,
  string,
} from '#api';
import { ERROR_CODES } from '#kernel';

/** A part of the OpenAPI document. */
export type Json = Readonly<Record<string, unknown>>;

const writeOutcome =
  'For writes. rejected: the write did not and will not take effect; unknown: it may have or still may, so retry with the same Idempotency-Key within five minutes';
const inputValue =
  'A string is stored as UTF-8; null deletes the key; any other JSON is stored as compact text with content-type application/json. ' +
  'Numbers are doubles: to keep every digit, send the JSON as a string, with that content-type in headers';

/** The schemas that the OpenAPI document names, and to which `ref` refers. Those of answers are in libs/api. */
export const components = {
  Problem: object(
    { ...all(string, 'type', 'title', 'detail'), status: integer, code: Type.Enum(Object.keys(ERROR_CODES)) },
    { outcome: Type.Enum(['rejected', 'unknown'], { description: writeOutcome }), details: anyObject },
  ),
  RecordInput: object(
    {},
    {
      ...keyAndValue,
      keyBase64: { ...string, description: 'A binary key, in place of key' },
      value: Type.Unknown({ description: inputValue }),
      valueBase64: { ...string, description: 'Bytes, in place of value; they are returned as value if they are UTF-8' },
      headers: Type.Object(
        {},
        { additionalProperties: Type.Unknown({ description: 'A string, {"base64": string}, or an array of these' }) },
      ),
      ttlMs: Type.Integer({ minimum: 1, description: 'Time to live of the entry, in milliseconds' }),
      type: { ...string, description: 'Event type' },
      timestamp: Type.Union([Type.Integer({ minimum: 0 }), Type.String({ format: 'date-time' })], {
        description:
          'When the event happened, in milliseconds since 1970 or as ISO 8601 with a zone; by default now. Retention and ttlMs count from the append',
      }),
      op: { ...object({ name: string }, { args: array(anything) }), description: "A data type's command" },
    },
  ),
  Command,
  Record: LogRecord,
  Appended,
  Written,
  Entry: ListedEntry,
  EntryVersion: Version,
  ArchivedEntry,
  Topic,
  View: TopicView,
  Projection,
  Group: GroupSummary,
  GroupProgress,
  LateEvent,
  DeadLetter,
  Snapshot,
  Restoring,
  User,
  Cluster,
};

/** An answer with a JSON body. */
export const json = (description: string, schema: TSchema, headers?: Json): Json => ({
  description,
  content: { 'application/json': { schema } },
  ...(headers && { headers }),
});

/** An answer without a body. */
export const done = (description: string): Json => ({ description });

/** A write with acks `none` may be answered before its offsets are known. */
export const sent = json(
  'With acks=none: the write was sent, and its outcome is unknown',
  object({ partition: integer }),
);

/** Every answer about data has these headers: the offset that it reflects, and the partition's leader. */
export const dataHeaders = {
  'Tideline-Offset': Type.String({
    description:
      'The offset that the response reflects; partition:offset pairs for several partitions. ' +
      'For a derived view, the sum of the offsets of its sources, which measures only progress',
  }),
  'Tideline-Term': Type.Integer({
    minimum: 0,
    description: 'Raft term of the partition leader that the response is based on',
  }),
  'Tideline-Node': Type.Integer({
    minimum: 0,
    description: 'Node id of the partition leader that the response is based on',
  }),
};

const timeHeader = (description: string) => Type.String({ format: 'date-time', description });

/** The further headers of a read of entries. */
export const readHeaders = {
  'Tideline-Consistency': Type.Enum(['latest'], {
    description:
      "Present where a default read is not linearizable: on an external Kafka's topic, and on a derived view with several source partitions. " +
      'Such a derived view has every write acknowledged before the read began, but of two writes during the read perhaps only the later one',
  }),
  'Tideline-Log-Time': timeHeader(
    'Log time that the read used to decide which entries have expired; for several partitions, the latest. ' +
      'Compute the remaining time to live from it, not from your clock',
  ),
};

export const entityTagHeader = {
  ETag: Type.String({ description: 'Offset of the record that wrote the entry, in double quotes' }),
};

/** REST returns an entry's value as the body, and its other fields as headers. */
export const valueAnswers = {
  200: {
    description: 'The value',
    content: { '*/*': { schema: {} } },
    headers: {
      ...dataHeaders,
      ...readHeaders,
      ...entityTagHeader,
      'Last-Modified': Type.String({ description: 'Log time of the record that wrote the entry' }),
      'Tideline-Expires-At': timeHeader('When the entry expires, or when it expired or was evicted'),
      'Tideline-Removed': Type.Enum(['expired', 'evicted'], {
        description: 'With archived=true: why the entry is no longer in the view',
      }),
      'Tideline-Archived-At': timeHeader('When the entry was archived; absent while it is waiting to be archived'),
    },
  },
  304: { description: "Not modified: the client's cached value is current", type: 'null' },
};
