/** Asks for `postgres.timeZone` where a `timestamp` column may have local times. */
import { TimeZone } from '#kernel';
import { OID, type BaseType } from './column-json.js';
import type { PostgresConnection } from './connection.js';
import { scalarOf } from './field-checks.js';
import { isUtc } from './local-times.js';

/** A question names at most this many columns. */
const NAMED_MAX = 8;

/**
 * The zone that a new session gets, under a null for most roles, and under the name of each writing role that has its own. If the asking
 * role or its URL has a zone, that hides the server's. `log_timezone` then stands in, since `initdb` gives both settings the same value.
 */
const SESSION_ZONES = `
  select distinct on (setrole) rolname as role, zone from (
    select setrole, setdatabase::int8, substr(setting, length('TimeZone=') + 1) zone from pg_db_role_setting, unnest(setconfig) setting
    where setting ilike 'TimeZone=%' and setdatabase in (0, (select oid from pg_database where datname = current_database()))
    union all
    select 0::oid, -1, case when source in ('user', 'database user', 'client') then current_setting('log_timezone') else setting end
    from pg_settings where name = 'TimeZone'
  ) settings left join pg_roles on pg_roles.oid = setrole
  where setrole = 0 or rolcanlogin and exists (
    select from pg_class where relkind in ('r', 'p') and has_any_column_privilege(pg_roles.oid, pg_class.oid, 'insert, update')
      and relnamespace <> 'pg_catalog'::regnamespace)
  order by setrole, setdatabase desc`;

/** A zone other than UTC in which the application may write. */
export interface LocalZone {
  /** Such as `the database`. */
  readonly owner: string;
  readonly name: string;
}

/** The connection must leave `TimeZone` as the server has it. `processZone` stands for the zone of the application's process. */
export const localZonesOf = async (connection: PostgresConnection, processZone = 'UTC'): Promise<LocalZone[]> => {
  const sessions = await connection.rows<{ role: string | null; zone: string }>(SESSION_ZONES);
  return [
    { owner: 'this process', name: processZone },
    ...sessions.map(({ role, zone }) => ({ owner: role === null ? 'the database' : `the role ${role}`, name: zone })),
  ].filter(({ name }) => !isUtc(name));
};

/** Returns the names of the columns whose type is `timestamp`, or an array or a domain of it. */
export const timestampsAmong = (columns: readonly { readonly name: string; readonly base: BaseType }[]): string[] => [
  ...new Set(columns.filter(({ base }) => scalarOf(base).oid === OID.timestamp).map(({ name }) => name)),
];

/** Returns the zone that a question proposes. PostgreSQL also takes names that a declaration does not, such as `CET`. */
export const proposedZoneOf = (zones: readonly LocalZone[]): string =>
  zones.find(({ name }) => TimeZone.named(name) !== null)?.name ?? 'Area/City';

/** Returns the question about these `timestamp` columns of a topic that has no `timeZone`, or null if there is no doubt. */
export const zoneQuestionOf = (columns: readonly string[], zones: readonly LocalZone[]): string | null => {
  if (columns.length === 0 || zones.length === 0) return null;
  const more = columns.length > NAMED_MAX ? ` and ${columns.length - NAMED_MAX} more` : '';
  const subject =
    columns.length === 1 ? `column ${columns[0]} has` : `columns ${columns.slice(0, NAMED_MAX).join(', ')}${more} have`;
  const found = zones.map(({ owner, name }) => `${owner} is in ${name}`).join(', and ');
  return `${subject} the type timestamp, which Tideline takes as UTC, but ${found}. Say in which zone your application writes: add timeZone: '${proposedZoneOf(zones)}' to the topic's postgres if it uses TypeORM or pg in that zone, or timeZone: 'UTC' if it uses Prisma. A column of the type timestamptz needs no zone`;
};
