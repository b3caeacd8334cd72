import { TidelineError, VIEW_LIMIT_NAMES, topicNameProblem, topicSettingsOf, type GivenTopicSettings } from '#kernel';
import { placeOfCaller, type Place } from '../boundary/places.js';
import { shown } from '../boundary/shown-value.js';
import { adviceOnOption, noteUnknownOptions, type OptionNames } from '../boundary/unknown-options.js';
import { INDEXES_MAX, byProblem, isFieldName, type FieldLists } from '../queries/fields.js';
import type { By, KeyFieldOf, SingleFieldOf, Where } from '../queries/query-types.js';
import {
  postgresProblem,
  withPostgresDefaults,
  type PostgresBinding,
  type PostgresEvents,
  type PostgresRows,
} from './postgres-binding.js';
import { isSchema, misfitsOf, type InputOf, type OutputOf, type Schema } from './schema.js';
import { declaredUniqueOf, indexOfUnique, uniqueProblem, uniquesOf, type DeclaredUnique } from './unique.js';
import { isOrdinaryFunction, upgradeProblem, type UpgradeFunction } from './upgrade.js';

export type EventSchemas = Readonly<Record<string, Schema>>;

/** The record of an event, as the option `at` of its topic gets it. */
export interface TimedRecord<Type = string | null> {
  readonly type: Type;
  readonly key: string | null;
  /** The record's own timestamp, in ms since the epoch. */
  readonly timestamp: number;
  readonly headers: Readonly<Record<string, string>>;
}

interface EventTimeOption<Value, Type> {
  /**
   * Returns the time of an event: ms since the epoch as a number or a bigint, a `Date`, or an ISO 8601 text with a zone. It gets the value as
   * readers get it, and must be pure. Streams, `delayMs` and derived views over the topic's events then go by that time in place of the record's
   * timestamp. Their functions get it as `event.timestamp`, and a stream's records carry it on. The stored record keeps its own timestamp, which
   * consumers and projections get. `table(topic)` does not use the option.
   *
   * - If it throws or returns no time, each of those views skips and lists the event. Times before 1970 or after 9999 are refused in that way.
   *   So are numbers from 1e8 to below 1e11, which look like seconds. For a time between 1970 and March 1973, return a `Date`.
   * - It is part of the code of those views, so raise their versions when you add or change it.
   * - Declare it on the first topic of a chain. A topic between a stream and a state may only repeat the `at` of that stream's source, and only
   *   if it gets unchanged values: through `filter`, `keyBy`, `deduplicate` or `lateTo`.
   */
  readonly at?: (value: Value, record: TimedRecord<Type>) => number | bigint | Date | string;
}

interface Declared {
  readonly name: string;
  /** The settings that the declaration states. The others have their defaults when the topic is created, and may be changed freely. */
  readonly settings: GivenTopicSettings;
  /** Typed clients always validate their writes. With `node`, the node also validates those of every protocol. */
  readonly check: 'node' | 'client';
  /** The option `upgrade`: one function, or one for each type of event that has changed. */
  readonly upgrade?: UpgradeFunction | Readonly<Record<string, UpgradeFunction>>;
  readonly postgres?: PostgresBinding;
  readonly delayMs?: number;
  /** It is absent unless the topic halts its views. */
  readonly onError?: 'halt';
  readonly at?: (value: unknown, record: TimedRecord) => unknown;
}

const ON_DELETE = ['delete', 'null', 'refuse'] as const;

/**
 * The deletion of a parent deletes a row that names it, sets the row's field to null, or is refused.
 *
 * With `null`, the row keeps its expiry, its exact numbers, and the members that the schema does not know. `topic` refuses the declaration if
 * the schema allows no null in the field. If only some rows cannot take the null, because of a `refine` or a `unique`, the node refuses to
 * delete their parent.
 */
export type OnDelete = (typeof ON_DELETE)[number];

/** The long form of a parent in `belongsTo`. A text is the topic's own name. */
interface Relation {
  readonly topic: ValueTopic | string;
  readonly onDelete: OnDelete;
}

/** A topic whose keys each have one value. Declarations are plain data, because an application and its node may each bundle this library. */
export interface ValueTopic<Value extends Schema = Schema> extends Declared, DeclaredUnique {
  readonly kind: 'values';
  readonly value: Value;
  /** The fields of each index. It is absent if there is none. */
  readonly by?: FieldLists;
  /** The parent of each field that holds a key. A text is the topic's own name. It is absent if there is no parent. */
  readonly belongsTo?: Readonly<Record<string, ValueTopic | string>>;
  /** The action of each field of `belongsTo` that states one. The other fields have `delete`. It is absent if no field states one. */
  readonly onDelete?: Readonly<Record<string, OnDelete>>;
}

/** A topic of events, with a schema for each type. */
export interface EventTopic<Events extends EventSchemas = EventSchemas> extends Declared {
  readonly kind: 'events';
  readonly events: Events;
}

export type DeclaredTopic = ValueTopic | EventTopic;

export interface TopicOptions extends GivenTopicSettings {
  /** With `client`, nodes accept any write, and only typed clients validate. Default `node`. */
  readonly check?: Declared['check'];
  /**
   * How long after its timestamp, or its time by `at`, a producer may append an event, in ms from 1 up to 30 days. A stream with a state holds each event back for
   * that long, in memory, and applies the events in the order of their timestamps. So none of them is late, and the results come that much
   * later. The time of outages does not count. Without the option, streams apply events at once, and expect them within a second.
   * - Events of the same millisecond in different partitions have no order among them.
   * - A stream behind several topics waits for the greatest of their delays. A stream behind another one with a state takes the records in the
   *   order in which that stream made them.
   * - A changed value needs no new version of a stream, and counts for the events from then on. A stream's time never goes back, so after you
   *   raise the value, the stream stands still until it is that far behind.
   */
  readonly delayMs?: number;
  /**
   * The `onError` of every view that reads the topic and states none of its own, also through other views. Give `halt` to a topic that
   * follows a table: the database has accepted each row, so a total without one of them is wrong. Default `dead-letter`.
   *
   * - A derived view refuses reads with `view-halted` while any of its steps fails for a row, and publishes nothing meanwhile. It goes on
   *   when the row, the schema or the code is mended.
   * - It also halts while the intake of PostgreSQL leaves out a row of the table. Default reads of the topic itself and of its projections
   *   then fail too. Consumers and streams go on, and get a deletion if that row had an entry.
   * - A `find` in a followed table fails if it would have to compare a row that does not fit, or a number that is not finite.
   * - A projection, a stream and an aggregate of events stop at the first record that fails, until the schema or the code takes it. A later
   *   record of its key does not help. They keep their states when you add the option.
   * - A view with `onError: 'dead-letter'` leaves rows out as usual, unless it reads another view that has halted.
   * - The option does not concern the gaps of a topic that follows an outbox or Kafka, which the status reports.
   */
  readonly onError?: 'dead-letter' | 'halt';
}

/** A value as it comes back from JSON, in which a `Date` is text. */
type AsJson<Value> = Value extends { toJSON(): infer Json }
  ? Json
  : Value extends object
    ? { [Name in keyof Value]: AsJson<Value[Name]> }
    : Value;

/** Readers parse the stored output of a schema again, so the schema must accept that output. */
type Storable<Checked extends Schema> = [OutputOf<Checked>] extends [InputOf<Checked>]
  ? unknown
  : [AsJson<OutputOf<Checked>>] extends [InputOf<Checked>]
    ? unknown
    : 'the output of this schema is no valid input of it';

/** A stored value has the form of any earlier release, which no type describes. The function may state the type that it expects. */
type Stored = any;

/** The option `upgrade` of a topic of events. */
type EventUpgrade<Events extends EventSchemas> =
  | ((stored: Stored, type: keyof Events & string) => InputOf<Events[keyof Events]>)
  | { readonly [Type in keyof Events]?: (stored: Stored) => InputOf<Events[Type]> };

type UniqueField<Row> = Exclude<SingleFieldOf<Row>, '$key'>;
type UniqueFields<Row> = UniqueField<Row> | readonly UniqueField<Row>[];

/** One constraint of the option `unique`. */
type UniqueOption<Row> = UniqueFields<Row> | { readonly fields: UniqueFields<Row>; readonly where?: Where<Row> };

export const DELAY_MS_MAX = 30 * 86_400_000;
const DECLARED = Symbol.for('tideline.topic');

interface GivenOptions extends TopicOptions {
  readonly value?: unknown;
  readonly events?: Readonly<Record<string, unknown>>;
  readonly upgrade?: unknown;
  readonly by?: unknown;
  readonly unique?: unknown;
  readonly belongsTo?: unknown;
  readonly postgres?: unknown;
  readonly at?: unknown;
}

type NamesIn<Setting extends keyof GivenTopicSettings> = OptionNames<Extract<GivenTopicSettings[Setting], object>>;

const OPTIONS: OptionNames<GivenOptions> = {
  value: true,
  events: true,
  check: true,
  upgrade: true,
  by: true,
  unique: true,
  belongsTo: true,
  postgres: true,
  delayMs: true,
  onError: true,
  at: true,
  partitions: true,
  copies: true,
  retention: { ms: true, bytes: true } satisfies NamesIn<'retention'>,
  regions: true,
  spread: true,
  reads: { consistency: true, maxLagMs: true } satisfies NamesIn<'reads'>,
  view: {
    kind: true,
    archive: true,
    defaultTtlMs: true,
    maxIdleMs: true,
    maxEntries: true,
    maxBytes: true,
  } satisfies NamesIn<'view'>,
  compact: true,
  expiredTo: true,
};

const isRelation = (given: unknown): given is Relation =>
  typeof given === 'object' && given !== null && !isDeclaredTopic(given) && 'topic' in given;

/** Only a complaint about the field itself counts. Any other schema is asked again for each row, when a parent is deleted. */
const refusesNull = (schema: Schema, field: string): boolean => {
  const probe = field.split('.').reduceRight<unknown>((inner, name) => ({ [name]: inner }), null);
  return misfitsOf(schema, probe, Infinity).some((misfit) => misfit.field === field);
};

const relationProblem = (field: string, relation: Relation, { value, upgrade }: GivenOptions): string | null => {
  const unknown = Object.keys(relation).find((option) => option !== 'topic' && option !== 'onDelete');
  if (unknown !== undefined) return `belongsTo of ${field} has topic and onDelete, and no option ${unknown}`;
  if (!ON_DELETE.includes(relation.onDelete))
    return `onDelete of ${field} is 'delete', 'null' or 'refuse', not ${shown(relation.onDelete)}`;
  if (relation.onDelete === 'null' && upgrade === undefined && refusesNull(value as Schema, field))
    return `onDelete of ${field} is 'null', but the schema refuses null there: make the field nullable, or choose 'delete' or 'refuse'`;
  return null;
};

const parentsProblem = (name: string, options: GivenOptions): string | null => {
  const { belongsTo = {}, view } = options;
  const form =
    "belongsTo has a declared topic of values for each field, as { author: users } or { author: { topic: users, onDelete: 'refuse' } }, or the topic's own name";
  if (typeof belongsTo !== 'object' || belongsTo === null || Array.isArray(belongsTo)) return form;
  if (Object.keys(belongsTo).length > INDEXES_MAX) return `belongsTo has at most ${INDEXES_MAX} fields`;
  for (const [field, stated] of Object.entries(belongsTo)) {
    const given: unknown = isRelation(stated) ? stated.topic : stated;
    const parent =
      given === name
        ? { name, settings: { view }, check: 'node' }
        : isDeclaredTopic(given) && given.kind === 'values' && given;
    if (!isFieldName(field) || !parent) return form;
    const limit = VIEW_LIMIT_NAMES.find((each) => parent.settings.view?.[each]);
    if (parent.settings.view?.kind === 'none' || parent.check === 'client')
      return `its parent ${parent.name} needs a view, and writes that the node checks`;
    if (limit)
      return `its parent ${parent.name} has ${limit}, and an entry that expires or is evicted would leave its rows behind`;
    const problem = isRelation(stated) ? relationProblem(field, stated, options) : null;
    if (problem !== null) return problem;
  }
  return null;
};

/** Parts the long forms of `belongsTo`, so that a declared topic has a plain parent for each field. */
const parentsOf = (belongsTo: unknown): Pick<ValueTopic, 'belongsTo' | 'onDelete'> => {
  if (!belongsTo) return {};
  const fields = Object.entries(belongsTo as Record<string, ValueTopic | string | Relation>);
  const actions = fields.flatMap(([field, given]) => (isRelation(given) ? [[field, given.onDelete] as const] : []));
  return {
    belongsTo: Object.fromEntries(fields.map(([field, given]) => [field, isRelation(given) ? given.topic : given])),
    ...(actions.length > 0 && { onDelete: Object.fromEntries(actions) }),
  };
};

const problemOf = (name: string, options: GivenOptions): string | null => {
  const { value, events, check, upgrade, by, unique, belongsTo, postgres, delayMs = 1, at, ...others } = options;
  const { onError = 'dead-letter', ...settings } = others;
  const unknown = Object.keys(options).find((option) => !Object.hasOwn(OPTIONS, option));
  if (unknown !== undefined) return `there is no option ${unknown}. ${adviceOnOption(unknown, OPTIONS)}`;
  if (check !== undefined && check !== 'node' && check !== 'client') return 'check is node or client';
  if (onError !== 'dead-letter' && onError !== 'halt')
    return `onError is 'dead-letter' or 'halt', not ${shown(onError)}`;
  if (!Number.isInteger(delayMs) || delayMs < 1 || delayMs > DELAY_MS_MAX)
    return `delayMs is a whole number from 1 to ${DELAY_MS_MAX} (30 days), not ${shown(delayMs)}. Leave it out if the producers are punctual`;
  if (at !== undefined && !isOrdinaryFunction(at))
    return `at is an ordinary function that returns an event's time, such as (tap) => tap.at, not ${shown(at)}`;
  if ((value === undefined) === (events === undefined)) return 'it has either value or events';
  const schemas = events === undefined ? [['value', value]] : Object.entries(events ?? {});
  if (schemas.length === 0 || isSchema(events)) return 'events has a schema for each type, as { placed: schema }';
  if (schemas.some(([type]) => type === '')) return 'the type of an event is not empty';
  const [wrong] = schemas.find(([, schema]) => !isSchema(schema)) ?? [];
  if (wrong !== undefined) return `${String(wrong)} is no Standard Schema, as those of zod, valibot or ArkType are`;
  const checked = topicSettingsOf(settings);
  if (typeof checked === 'string') return checked;
  if (by !== undefined && (events !== undefined || checked.view?.kind === 'none'))
    return 'by is for a topic of values with a view; a fold of events takes it too';
  if (
    (unique ?? belongsTo) !== undefined &&
    (events !== undefined || checked.view?.kind === 'none' || check === 'client')
  )
    return 'unique and belongsTo are for a topic of values with a view, whose writes the node checks';
  const ofFields =
    byProblem(by) ?? uniqueProblem({ name, value: value as Schema }, unique) ?? parentsProblem(name, options);
  return ofFields ?? upgradeProblem(upgrade, events) ?? postgresProblem(postgres, events !== undefined);
};

/**
 * Declares a topic with its settings, and with the schema of its values or of each type of its events.
 *
 * A node knows the topics that its views are declared on, and those that its `--views` files export. Two different declarations of one name
 * stop the start, except in two versions of one view; the exported one then counts. The node creates a topic unless one of that name exists
 * or was deleted. Its `/docs` show the schema, if the validator gives JSON Schema.
 *
 * The node parses each value as JSON, validates it, and stores the bytes as they came. `client.validate` has it check without a write.
 *
 * - A value is refused if it lacks a field whose default is generated, such as an id or the time. Typed clients fill those in.
 * - A put needs a key. Of Redis's commands, `set`, `setnx`, `getset`, `mset` and `msetnx` are puts; Redis cannot append events.
 * - An event needs no key, but a fold skips and lists one without.
 * - Deletions and changes of expiry are accepted, since they have no value to check.
 * - A key must be in its own partition, so librdkafka needs `partitioner=murmur2_random`. A topic that was split forwards the record.
 * - What the cluster appends for `expiredTo` and `publishTo` is not checked. The target of `publishTo` is declared with `value`, and that
 *   of `expiredTo` with `value` or with the events `expired` and `evicted`.
 *
 * `upgrade: (stored) => value` gives stored values the schema's present form. For events it is `(stored, type) => value`, or has a function
 * for each type that has changed, as `{ paid: (stored) => value }`.
 *
 * - It runs before the schema at every read, on a copy of the stored JSON: in typed clients, and in the views and streams that name this
 *   declaration. It must be pure and synchronous. If it throws, the value counts as one that does not fit.
 * - It also gets values of the present form. A write of one is refused if it would change a written field.
 * - Nodes also accept a write that fits only after it, as one of an older instance does. A typed client writes only the present form.
 * - Nothing is rewritten. REST, the other protocols, the console, `tideline history` and exports show what is stored.
 *   `update(key, (old) => old)` would store the new form, but streams and consumers take that for a change.
 * - Its text is part of the code of the projections and streams that read the topic, as `view-code-changed` compares it.
 *
 * | protocol | error | what is refused |
 * |---|---|---|
 * | REST, Nest TCP | `invalid-value`, 422 | the request |
 * | gRPC | `INVALID_ARGUMENT` | the call |
 * | TypeScript client | `invalid-value` | the call's records in that partition |
 * | `tideline import` | the first ten invalid lines | the whole file |
 * | Kafka | `INVALID_RECORD`, with the message from version 8 of Produce on | the partition's batch |
 * | Redis | `ERR` | the command or its `MULTI`; a script keeps its earlier writes |
 *
 * `unique: ['email', ['team', 'name']]` and `belongsTo: { author: users }` are *constraints*. They see values as readers get them, and
 * exempt null and missing fields. Each has an index. A violation is `not-unique` or `missing-parent`, with `topic`, `key` and `field` in its
 * details, and `otherKey` if a stored entry that the writer may read has the value. A writer with rights to only some keys of a
 * parent's topic can name only those, and gets `missing-parent` for all others. A writer with no right to that topic may name any key.
 *
 * - With `unique: [{ fields: ['email'], where: { deletedAt: null } }]` only the entries that match `where` hold their values. A softly deleted
 *   entry then frees its address, and the write that restores it is checked like a new entry. `where` has at most 1,024 characters as JSON.
 * - A write that they concern is a transaction of at most 4,096 writes in 64 partitions, and is judged by its end state. `unique` reads all
 *   partitions of its topic when a value changes. A deletion reads all partitions of the topics below it.
 * - Deleting a parent deletes its rows, and theirs, at the same moment. The right to write the parent is enough. Above the limit,
 *   nothing is deleted, and `details.topic` of `request-too-large` names the topic that has too many rows. `deleteMany` has no such limit.
 *   Nor has `tideline erase`, which erases the rows too.
 * - With `belongsTo: { assignee: { topic: users, onDelete: 'null' } }` the rows stay, and the deletion sets their field to null. With
 *   `onDelete: 'refuse'` the deletion fails with `missing-parent` if such a row would remain. The short form means `onDelete: 'delete'`.
 * - Kafka and Redis can only put to a topic that is a mere parent, and delete in one that is none. Commands can only delete or set an expiry.
 * - A parent takes no TTL, eviction or clear, and cannot be deleted before its children's topics. Neither it nor a topic with constraints
 *   is the target of a stream, `publishTo` or `expiredTo`.
 * - A constraint that names a list, or a field that the schema lacks, causes a warning when the node starts. The dry run fails for such a
 *   field, and for a list that the schema demands.
 * - The status has `constraints-pending` until all processes declare them, and `constraint-broken` while stored entries break one.
 *
 * With `postgres: { table }`, `{ outbox }` or `{ messages }` the topic is *followed*. A cluster with `--postgres` binds it to that source,
 * and elsewhere it is an ordinary topic, so that tests write to it.
 *
 * - A bound topic refuses every write with `method-not-allowed`, for Kafka `POLICY_VIOLATION`. It gains no partitions and no TTL.
 * - Its dead letters can be replayed and discarded. `tideline erase` takes the keys of its events, and those of rows that are deleted.
 * - A transaction can read it, and conflicts with the commits in PostgreSQL that change what it has read.
 * - Bound or not, it is not the target of a stream, `publishTo` or `expiredTo`. Its `unique` and `belongsTo` only give indexes, and are left
 *   to the database. `belongsTo` between a followed topic and another one is refused.
 *
 * @throws TidelineError `bad-option` with the topic's name and the cause
 */
export function topic<Value extends Schema>(
  name: string,
  options: TopicOptions &
    EventTimeOption<OutputOf<NoInfer<Value>>, string | null> & {
      readonly value: Value & Storable<Value>;
      readonly events?: undefined;
      readonly upgrade?: (stored: Stored) => InputOf<NoInfer<Value>>;
      /** The indexes that serve `find`. They see each value as its readers get it. */
      readonly by?: By<OutputOf<NoInfer<Value>>>;
      /**
       * Fields whose value no two entries share. A list stands for its fields together. Null and a missing field are exempt.
       * With `{ fields: 'email', where: { deletedAt: null } }`, so is every entry that does not match `where`, which is that of `find`.
       */
      readonly unique?: readonly UniqueOption<OutputOf<NoInfer<Value>>>[];
      /**
       * The parent topic of each field that holds a key, or this topic's own name. An entry needs its parent, and is deleted with it.
       * `{ topic: users, onDelete: 'null' }` keeps the entry and sets its field to null, and `onDelete: 'refuse'` keeps the parent.
       */
      readonly belongsTo?: {
        readonly [Field in KeyFieldOf<OutputOf<NoInfer<Value>>>]?: ValueTopic | string | Relation;
      };
      /** The table that the topic follows, or fills, on a node with `--postgres`. */
      readonly postgres?: PostgresRows<keyof InputOf<NoInfer<Value>> & string, OutputOf<NoInfer<Value>>>;
    },
): ValueTopic<Value>;
export function topic<Events extends EventSchemas>(
  name: string,
  options: TopicOptions &
    EventTimeOption<OutputOf<NoInfer<Events>[keyof Events]>, keyof Events & string> & {
      readonly events: Events & { readonly [Type in keyof Events]: Storable<Events[Type]> };
      readonly value?: undefined;
      readonly upgrade?: EventUpgrade<NoInfer<Events>>;
      /** The outbox or the messages that the topic follows on a node with `--postgres`. */
      readonly postgres?: PostgresEvents;
    },
): EventTopic<Events>;
export function topic(name: string, options: GivenOptions = {}): DeclaredTopic {
  const badName = topicNameProblem(String(name));
  if (badName !== null) throw new TidelineError('bad-option', `topic ${badName}`);
  const problem = problemOf(name, options);
  if (problem !== null) throw new TidelineError('bad-option', `topic ${name}: ${problem}`);
  noteUnknownOptions('topic', topic, options, OPTIONS);
  const { value, events, check = 'node', upgrade, by, unique, belongsTo, postgres, delayMs, at, ...others } = options;
  const { onError, ...stated } = others;
  const settings = withPostgresDefaults(stated, postgres as PostgresBinding | undefined);
  const ofFields = Object.entries({
    by,
    ...declaredUniqueOf(unique),
    ...parentsOf(belongsTo),
  }).filter(([, given]) => given);
  const schemas =
    events === undefined ? { kind: 'values', value, ...Object.fromEntries(ofFields) } : { kind: 'events', events };
  const declared = {
    name,
    settings,
    check,
    ...schemas,
    ...(upgrade !== undefined && { upgrade }),
    ...(postgres !== undefined && { postgres }),
    ...(delayMs !== undefined && { delayMs }),
    ...(onError === 'halt' && { onError }),
    ...(at !== undefined && { at }),
  };
  return Object.defineProperty(declared, DECLARED, { value: placeOfCaller(topic) }) as DeclaredTopic;
}

export const isDeclaredTopic = (value: unknown): value is DeclaredTopic =>
  typeof value === 'object' && value !== null && DECLARED in value;

/** The place of the call that has declared the topic. A copy of this library from before 0.5.0 notes none. */
export const placeOfTopic = (declared: DeclaredTopic): Place | null => {
  const noted = Reflect.get(declared, DECLARED) as Place | true | null;
  return noted === true ? null : noted;
};

/** Returns the indexes of `by`, and one for each constraint whose fields do not begin another index. */
export const indexesOfTopic = (declared: DeclaredTopic | undefined): FieldLists => {
  if (declared?.kind !== 'values') return [];
  const { by = [], unique, belongsTo } = declared;
  if (unique === undefined && belongsTo === undefined) return by;
  const indexes = [...by];
  for (const fields of [
    ...uniquesOf(declared).map(indexOfUnique),
    ...Object.keys(belongsTo ?? {}).map((field) => [field]),
  ])
    if (!indexes.some((index) => fields.every((field) => index.slice(0, fields.length).includes(field))))
      indexes.push(fields);
  return indexes;
};

export const nameOfTopic = (given: string | DeclaredTopic): string => (isDeclaredTopic(given) ? given.name : given);

/** Returns the schema of a record of this type, or undefined if the topic declares no such event. */
export const schemaOf = (declared: DeclaredTopic, type: string | null): Schema | undefined => {
  if (declared.kind === 'values') return declared.value;
  return type !== null && Object.hasOwn(declared.events, type) ? declared.events[type] : undefined;
};

/** Returns the type of a record that has a value and names none: the topic's only event. Returns null if it has several, or none. */
export const impliedTypeOf = (declared: DeclaredTopic | undefined): string | null => {
  const types = declared?.kind === 'events' ? Object.keys(declared.events) : [];
  return types.length === 1 ? types[0] : null;
};

/** Returns the lists of fields whose values no two rows of a topic share, whatever else the rows have. */
export const alwaysUniqueOf = (declared: DeclaredTopic | undefined): FieldLists =>
  declared?.kind === 'values' ? uniquesOf(declared).flatMap(({ fields, where }) => (where ? [] : [fields])) : [];
