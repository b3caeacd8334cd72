import { TimeZone, type GivenTopicSettings } from '#kernel';
import { isOrdinaryFunction } from './upgrade.js';

/**
 * The option `postgres` of a topic of values. A table's name keeps its case, and is in the schema `public` unless it is `schema.table`.
 *
 * - `table`: each row is an entry, with the declared fields alone. Its key is the text of the primary key, or else of a unique index; several columns are joined with
 *   `/`, in which `%` and `/` are escaped as `%25` and `%2F`. The topic is compacted unless it declares a retention.
 * - `into`: the table, which has `key text primary key` and a column for each field, is kept equal to the topic's entries. Other rows are
 *   deleted. A field that is absent has its default, or is null, and a number in a column of times counts milliseconds since 1970.
 *   `TRUNCATE` has the table filled again; other writes to it go unnoticed until then. A restore and a failover refill it too.
 *   Rows follow shortly after their entries, and a key that changes quickly may skip values. A refused row, or a missing column or right,
 *   stops that table alone, and `outlet-stopped` names the key or the SQL. The positions are in the table `tideline.positions`.
 *   Each partition is written by itself, up to 1,000 rows at a time, so the table can show a part of a change. Rows that swap the values of
 *   a unique column are deleted and inserted again in one statement. If they are in different writes, one of them is absent in between. That
 *   needs a table without further columns, and no swap works while a foreign key to the table has `ON DELETE CASCADE` or `SET`.
 *
 * | column | JSON |
 * |---|---|
 * | `bigint`, `numeric` | text, or a number if the field is declared as one. A value from 2^53 on stays text, and so does one of up to six decimal places that a number would change. Longer fractions are rounded |
 * | `timestamptz`, `timestamp` (in UTC or in `timeZone`) | `"2026-03-01T07:10:11.000000Z"` |
 * | other numbers, `boolean`, `json`, `jsonb`, arrays | themselves; `NaN` and `Infinity` are text |
 * | `bytea` | Base64 |
 * | the rest | PostgreSQL's text, with ISO dates and intervals |
 *
 * The dry run tries values of each column's type on its field, and warns of these mistakes among others:
 *
 * | column and field | what goes wrong | declare instead |
 * |---|---|---|
 * | a nullable `int` as `z.int()` | Rows with null do not fit. | `z.int().nullable()` |
 * | a nullable time as `z.coerce.date()` | Null becomes 1970. | `z.coerce.date().nullable()` |
 * | an enum with a label that `z.enum` lacks | Rows with that label do not fit. | the new label, before the migration adds it, or an enum that takes any label, as `tideline declare` prints it |
 * | `numeric(18, 2)` as `z.number()` | A number keeps 15 digits, so rows with longer amounts do not fit. | `z.string()`, if you have such amounts |
 * | `char(6)` as `z.string()` | The field has `en` with four spaces, so it differs from `'en'`. | `z.string().overwrite((text) => text.replace(/ +$/, ''))` |
 *
 * `columns` names the column of a field, unless that has the field's name or that name in snake case. A validator without JSON Schema needs every field in `columns`.
 * A link table, whose key says everything, can be followed or filled with a schema without fields, such as `z.object({})`.
 *
 * A unique index serves as the key if its columns are `NOT NULL` and PostgreSQL logs them, by `REPLICA IDENTITY USING INDEX` or `FULL`. A
 * partitioned table needs a primary key, because a new partition inherits no replica identity. A deferrable key does not serve, because two
 * rows can share it within a transaction.
 *
 * `where` and `keys` go with `table`. When either changes, the node takes a new table snapshot, and deletes the former keys.
 *
 * `where: (row) => row.region === 'eu'` follows a part of the table. The node calls it with the schema's output for each row, and deletes the
 * entry of a row that stops matching. A topic that is not bound, as in a test without a database, keeps all that is written to it.
 *
 * - A row that does not fit the schema, or for which the filter throws, is left out and reported.
 * - The filter must depend only on the row and on constants. If it reads the clock or `Math.random`, returns a promise or does not return,
 *   the topic stops. "The last 30 days" cannot work, because PostgreSQL sends no change when a row grows old. Use `during` in a view for that.
 * - The filter counts as changed when its text changes, a constant or function that it uses, or a conversion in the schema. If the node
 *   cannot read such a value, as with an object that has private fields, it takes a table snapshot after every restart.
 * - A filter that has stopped its topic does so until the node restarts. An endless one first holds up the node for five seconds.
 * - PostgreSQL leaves unchanged large values, from about 2 kB on, out of an update. If the topic lacks that row, the node reads it from the
 *   table, and all followed topics wait for that. It takes a table snapshot if a lock blocks that query for ten seconds.
 *   With `where`, or once a row has been left out, it also reads a row whose primary key has changed.
 *   During a table snapshot, any topic can lack such a row. The node then spends only a share of its time on those queries, and reads the
 *   table once more for the rest. `REPLICA IDENTITY FULL` avoids all that.
 *
 * `keys: 'fields'` gives each part of the key the form that a field of that column has, so that a join by a foreign key finds its row. A time
 * is then in ISO form, `bytea` in Base64, a boolean `true` or `false`, and `citext` in lower case. The `numeric` 7.50 is `7.5`, unless the
 * topic declares that column as a text field. With the default, `'text'`, each part is PostgreSQL's text.
 * So declare a `numeric` that you join by as a number, or as a string in both topics, and join by the `toLowerCase()` of a `citext`.
 *
 * `timeZone: 'America/New_York'` names the zone in which the table's `timestamp` columns are written, also those of arrays and domains.
 * TypeORM and `pg` write the local time of their process, and Prisma writes UTC. A topic gets the moments in UTC, also in the keys of
 * `keys: 'fields'`, so topics that you join by such a column need the same zone. A table of `into` gets the zone's local times. When the zone
 * changes, the node reads or fills the table again, except that `'UTC'` is the same as no zone.
 *
 * - `DEFAULT now()` writes in the zone of the database's session. If that is not the process's zone, the table has times of both zones,
 *   and only `timestamptz` mends that.
 * - A time that the clocks show twice is the earlier moment, as `pg` reads it. PostgreSQL's `AT TIME ZONE` takes the later one.
 *   Only `timestamptz` can tell the two apart.
 * - A time that the clocks skip, such as 02:30, is the same moment as 03:30. Its text has a seventh decimal place, so their keys differ.
 * - The last hours of the year 9999 keep their local time and have an offset, if they are in the year 10000 in UTC.
 * - The option leaves `date`, ranges and composite types as they are, and also infinity and the years outside of 1 to 9999.
 * - The zone's rules are those of the node's version of Node. If a country changes them, stored times do not follow, so keep future times
 *   in `timestamptz` if they are in a key.
 */
export type PostgresRows<Field extends string = string, Row = any> =
  | {
      readonly table: string;
      readonly into?: undefined;
      readonly columns?: Readonly<Partial<Record<Field, string>>>;
      /** Chooses the rows that the topic has. It must depend only on the row and on constants. Default: all rows. */
      readonly where?: ((row: Row) => boolean | null | undefined) | undefined;
      /** With `fields`, each part of the key has the form of a field, as joins by foreign keys need. Default `text`. */
      readonly keys?: 'text' | 'fields' | undefined;
      /** The zone in which the columns of the type `timestamp` are written, such as `Europe/Berlin`. Default `UTC`. */
      readonly timeZone?: string | undefined;
    }
  | {
      readonly into: string;
      readonly table?: undefined;
      readonly columns?: Readonly<Partial<Record<Field, string>>>;
      readonly where?: undefined;
      readonly keys?: undefined;
      /** The zone in which the columns of the type `timestamp` are to be written. Default `UTC`. */
      readonly timeZone?: string | undefined;
    };

/**
 * The option `postgres` of a topic of events.
 *
 * - `outbox`: each later insert into the table is an event, from the columns `key`, `type` and `value`. Updates and deletions are ignored.
 * - `messages`: each `pg_logical_emit_message(true, PREFIX, '{"key":…,"type":…,"value":…}')` is an event. Any role can send one.
 */
export type PostgresEvents =
  | {
      readonly outbox: string;
      readonly messages?: undefined;
      readonly columns?: Readonly<Partial<Record<'key' | 'type' | 'value', string>>>;
    }
  | { readonly messages: string; readonly outbox?: undefined; readonly columns?: undefined };

/** Either option, as a declaration has it. Exactly one of the four names is present. */
export interface PostgresBinding {
  readonly table?: string;
  readonly into?: string;
  readonly outbox?: string;
  readonly messages?: string;
  readonly columns?: Readonly<Record<string, string>>;
  readonly where?: ((row: any) => unknown) | undefined;
  readonly keys?: 'text' | 'fields' | undefined;
  readonly timeZone?: string | undefined;
}

const isName = (value: unknown): boolean => typeof value === 'string' && /^[^\0]+$/.test(value);

export const postgresProblem = (postgres: unknown, hasEvents: boolean): string | null => {
  if (postgres === undefined) return null;
  const { columns = {}, where, keys, timeZone, ...named } = (postgres ?? {}) as PostgresBinding;
  const given = Object.entries(named).filter(([, name]) => name !== undefined);
  const kinds = hasEvents ? ['outbox', 'messages'] : ['table', 'into'];
  if (given.length !== 1 || !kinds.includes(given[0][0]) || !isName(given[0][1]))
    return `postgres of a topic of ${hasEvents ? 'events' : 'values'} has either ${kinds.join(' or ')}, as { ${kinds[0]}: 'name' }`;
  if (named.table === undefined && (where !== undefined || keys !== undefined))
    return `postgres.${where === undefined ? 'keys' : 'where'} goes only with postgres.table, and not with postgres.${given[0][0]}`;
  if (where !== undefined && !isOrdinaryFunction(where))
    return "postgres.where must be an ordinary function, neither SQL nor async, as (row) => row.region === 'eu'";
  if (keys !== undefined && keys !== 'text' && keys !== 'fields')
    return "postgres.keys is 'text', which is the default, or 'fields'";
  if (timeZone !== undefined && hasEvents)
    return 'postgres.timeZone goes only with postgres.table or postgres.into, since the value of an event is JSON already';
  if (timeZone !== undefined && TimeZone.named(timeZone) === null)
    return "postgres.timeZone is 'UTC', or the full name of a zone, such as 'Europe/Berlin'";
  return typeof columns === 'object' && !Array.isArray(columns) && Object.values(columns ?? [null]).every(isName)
    ? null
    : "postgres.columns has the name of a column for each field, as { total: 'total_cents' }";
};

/** The log of a table would grow for ever, although only each row's latest record is needed. */
export const withPostgresDefaults = (settings: GivenTopicSettings, postgres?: PostgresBinding): GivenTopicSettings =>
  postgres?.table === undefined || settings.retention !== undefined ? settings : { compact: true, ...settings };
