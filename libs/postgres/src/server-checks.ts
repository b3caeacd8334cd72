import { quotedName, type PostgresConnection } from './connection.js';
import type { DatabaseProblem } from './table-shapes.js';

const VERSION_MIN = 140_000;
/** The slots and senders that the proposed SQL adds, for connections that have not ended yet and for backups. */
const SPARE = 4;
/** The `application_name` of an intake's connections begins with this. */
export const APPLICATION_PREFIX = 'tideline intake ';

export interface ServerProblem extends DatabaseProblem {
  /** False for a warning, with which the intake runs. */
  readonly stops: boolean;
  /** True if the stream may go on, but no table can be copied. */
  readonly stopsCopies?: true;
}

const SERVER = `
  select current_setting('server_version_num') as version, current_setting('wal_level') wal_level, pg_is_in_recovery() is_standby,
    current_setting('synchronous_standby_names') standbys, current_setting('max_slot_wal_keep_size', true) keep_size, current_user as role,
    (select rolreplication or rolsuper from pg_roles where rolname = current_user)
      or exists (select from pg_roles where rolname = 'rds_replication' and pg_has_role(oid, 'member')) may_replicate,
    has_database_privilege(current_database(), 'create') may_create,
    (select pubinsert and pubupdate and pubdelete and pubtruncate and to_jsonb(p) -> 'pubviaroot' = 'true'
      from pg_publication p where pubname = $1) publishes_all,
    current_setting('max_replication_slots') max_replication_slots, current_setting('max_wal_senders') max_wal_senders,
    (select count(*) from pg_replication_slots where slot_name <> $1 and not temporary) other_slots,
    (select count(*) from pg_stat_replication where not starts_with(application_name, '${APPLICATION_PREFIX}')) other_senders`;

export const creationOf = (publication: string): string =>
  `CREATE PUBLICATION ${quotedName(publication)} WITH (publish_via_partition_root = true);`;

export const UNBOUNDED_SLOT: DatabaseProblem = {
  detail: "max_slot_wal_keep_size is unlimited, so the slot fills PostgreSQL's disk while Tideline is stopped",
  sql: "ALTER SYSTEM SET max_slot_wal_keep_size = '10GB'; SELECT pg_reload_conf();",
};

/** Returns what the server, the role and the publication lack, and changes nothing. */
export const serverProblemsOf = async (connection: PostgresConnection, slot: string): Promise<ServerProblem[]> => {
  const [server] = await connection.rows(SERVER, [slot]);
  const stop = (detail: string, sql: string | null = null): ServerProblem => ({ detail, sql, stops: true });
  const publication = quotedName(slot);
  const shortageOf = (setting: string, used: string): ServerProblem | false => {
    const needed = Number(server[used]) + 2;
    const detail = `${setting} must leave two for the intake's stream and its copies, which takes a restart of the server`;
    const sql = `ALTER SYSTEM SET ${setting} = ${needed + SPARE};`;
    return Number(server[setting]) < needed && { detail, sql, stops: false, stopsCopies: true };
  };
  if (Number(server['version']) < VERSION_MIN) return [stop('PostgreSQL must be of version 14 or later')];
  return [
    server['is_standby'] === 't' && stop('the server is a standby, and the intake needs the primary'),
    server['wal_level'] !== 'logical' &&
      stop('wal_level must be logical, which takes a restart of the server', "ALTER SYSTEM SET wal_level = 'logical';"),
    server['may_replicate'] !== 't' &&
      stop('the role may not replicate', `ALTER ROLE ${quotedName(server['role']!)} REPLICATION;`),
    server['standbys']!.includes('*') &&
      stop("synchronous_standby_names has *, so the database's commits would wait for the intake: name the standbys"),
    server['publishes_all'] === null &&
      server['may_create'] !== 't' &&
      stop(`there is no publication ${slot}, and the role may not create it`, creationOf(slot)),
    server['publishes_all'] === 'f' &&
      stop(
        `the publication ${slot} leaves out changes`,
        `ALTER PUBLICATION ${publication} SET (publish = 'insert, update, delete, truncate', publish_via_partition_root = true);`,
      ),
    shortageOf('max_replication_slots', 'other_slots'),
    shortageOf('max_wal_senders', 'other_senders'),
    server['keep_size'] === '-1' && { ...UNBOUNDED_SLOT, stops: false },
  ].filter((problem) => problem !== false);
};
