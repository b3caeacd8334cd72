import { Type } from 'typebox';
import { TopicConstraints } from './constraints.js';
import { Followed } from './intakes.js';
import {
  all,
  array,
  boolean,
  described,
  integer,
  integers,
  object,
  orNull,
  ref,
  string,
  type JsonOf,
} from './schema-parts.js';

export const Partition = object({
  ...integers('partition', 'group', 'leader', 'term'),
  ...all(described(orNull(integer), 'Null if no node answered in time'), 'commitOffset', 'logStartOffset'),
  ...all(array(integer), 'replicas', 'learners', 'hosts', 'nextHosts'),
});
export type Partition = JsonOf<typeof Partition>;

export const ViewSettings = object({
  archive: boolean,
  ...all(orNull(integer), 'defaultTtlMs', 'maxIdleMs', 'maxEntries', 'maxBytes'),
});
export type ViewSettings = JsonOf<typeof ViewSettings>;

const split = object(
  { ...integers('from', 'to', 'atMs'), fences: array(integer), keys: Type.Enum(['hashed', 'free', 'unordered']) },
  integers('level'),
);

export const ReadableKeys = described(
  array(string),
  "Present if the user may read only some keys. It lists them as the user's rules do, with a `*` behind each prefix",
);

export const Topic = object(
  {
    name: string,
    partitions: array(Partition),
    copies: integer,
    retention: Type.Union([Type.Literal('state'), object(all(orNull(integer), 'ms', 'bytes'))]),
    regions: array(string),
    spread: boolean,
    reads: object({
      consistency: Type.Enum(['linearizable', 'session', 'bounded', 'stale']),
      maxLagMs: orNull(integer),
    }),
    view: object({ kind: Type.Enum(['map', 'none']), ...ViewSettings.properties }),
  },
  {
    compact: boolean,
    expiredTo: string,
    expiredSince: integer,
    intake: described(
      string,
      'The kind of source that the topic is bound to, such as `postgres`; such a topic refuses writes',
    ),
    followed: described(Followed, 'The state of a bound topic, while a node reports it'),
    nextPartitions: described(integer, 'The count of partitions to which the topic is growing'),
    splits: array(split),
    readableKeys: ReadableKeys,
    configs: Type.Record(Type.String(), string, { description: "The configs that Kafka's clients have set, if any" }),
  },
);
export type Topic = JsonOf<typeof Topic>;

export const TopicList = object({ topics: array(ref<Topic>('Topic')) });
export type TopicList = JsonOf<typeof TopicList>;

export const TopicSchema = object({
  type: described(orNull(string), 'The type of the event; null in a topic of values'),
  jsonSchema: described(
    orNull(Type.Object({}, { additionalProperties: true })),
    'JSON Schema draft 7, without checks that are code; null if the validator gives none',
  ),
});
export type TopicSchema = JsonOf<typeof TopicSchema>;

/** A keyword of our own in a part of a `jsonSchema`. */
export interface TextHint {
  /** The validator gives a text to a function first, takes any text for `true`, expects a date in it, or makes a `Date` of it. */
  readonly 'x-text'?: 'preprocessed' | 'true' | 'date' | 'instant';
}

export const TopicSchemas = object(
  { schemas: described(array(TopicSchema), 'Empty for a topic that is not declared') },
  { constraints: TopicConstraints },
);
export type TopicSchemas = JsonOf<typeof TopicSchemas>;

/** The most complaints of a validator that a check returns. */
export const ISSUES_MAX = 20;

const misfit = object({
  index: integer,
  field: orNull(string),
  detail: string,
  issues: described(
    array(object({ field: orNull(string), problem: string })),
    `The validator's first ${ISSUES_MAX} complaints about the value`,
  ),
});

export const RecordsCheck = object({
  checked: described(boolean, 'Whether the topic is declared'),
  misfit: described(orNull(misfit), 'The first record that does not fit'),
});
export type RecordsCheck = JsonOf<typeof RecordsCheck>;
