import type { ProblemCode } from '#kernel';
import { quotedName, type PostgresConnection } from './connection.js';
import type { DatabaseProblem } from './database-problem.js';
import { ROLE, missingRightOf, type Role } from './own-role.js';

const VERSION_MIN = 140_000;
/** The minor releases of May 2025, by major version. Before them, the stream could overlook a change of the catalog. */
const FIRST_SOUND_MINOR: Readonly<Record<number, number>> = { 14: 18, 15: 13, 16: 9, 17: 5 };
/** The slots and senders that the proposed SQL adds, for connections that have not ended yet and for backups. */
const SPARE = 4;
/** The `application_name` of an intake's connections begins with this. */
export const APPLICATION_PREFIX = 'tideline intake ';

export interface ServerProblem extends DatabaseProblem {
  /** False for a warning, with which the intake runs. */
  readonly stops: boolean;
  /** True if the stream may go on, but no table can be copied. */
  readonly stopsCopies?: true;
  /** The code under which the cluster's status has this warning. Without one, only the dry run shows it. */
  readonly code?: ProblemCode;
}

const SERVER = `
  select current_setting('server_version_num') as version, current_setting('wal_level') wal_level, pg_is_in_recovery() is_standby,
    current_setting('synchronous_standby_names') standbys, current_setting('max_slot_wal_keep_size', true) keep_size, ${ROLE} as role,
    (select rolreplication or rolsuper from pg_roles where rolname = current_user)
      or exists (select from pg_roles where rolname = 'rds_replication' and pg_has_role(oid, 'member')) may_replicate,
    has_database_privilege(current_database(), 'create') may_create,
    exists (select from pg_publication where pubname = $1) has_publication, getdatabaseencoding() as encoding,
    (select bool_and(has_function_privilege(oid, 'execute')) from pg_proc
      where proname = 'pg_logical_emit_message' and proargtypes[2] = 'text'::regtype) may_send_messages,
    (select min(rolname::text) from pg_roles
      where rolname in ('rds_replication', 'azure_pg_admin', 'cloudsqlsuperuser', 'neon_superuser', 'supabase_admin')) service_role,
    current_setting('max_replication_slots') max_replication_slots, current_setting('max_wal_senders') max_wal_senders,
    (select count(*) from pg_replication_slots where slot_name <> $1 and not temporary) other_slots,
    (select count(*) from pg_stat_replication where not starts_with(application_name, '${APPLICATION_PREFIX}')) other_senders`;

/** From version 18 on, the server refuses to update a table whose replica identity has a generated column that is not published. */
export const creationOf = (publication: string, version: number): string =>
  `CREATE PUBLICATION ${quotedName(publication)} WITH (publish_via_partition_root = true${version >= 180_000 ? ', publish_generated_columns = stored' : ''});`;

/** Whether the stream of this version may overlook a change of a publication that is made while a transaction writes the table. */
export const isOutdated = (version: number): boolean =>
  version % 10_000 < (FIRST_SOUND_MINOR[Math.floor(version / 10_000)] ?? 0);

/** A managed service is known by a role of its own. It refuses `ALTER SYSTEM`, and has this parameter in the place of `wal_level`. */
const LOGICAL_PARAMETER: Readonly<Record<string, string>> = {
  rds_replication: 'rds.logical_replication = 1',
  cloudsqlsuperuser: 'cloudsql.logical_decoding = on',
  neon_superuser: 'logical replication to enabled',
};

/**
 * Returns what the server and the role lack, and changes nothing. A role that may create the publication leaves that to the node, unless
 * `needsPublication` says that another role has to add tables first.
 */
export const serverProblemsOf = async (
  connection: PostgresConnection,
  slot: string,
  needsPublication = false,
): Promise<ServerProblem[]> => {
  const [server] = await connection.rows(SERVER, [slot], 'server');
  const { service_role: service, encoding } = server;
  const version = Number(server['version']);
  const role = JSON.parse(server['role']!) as Role;
  const major = Math.floor(version / 10_000);
  const stop = (detail: string): ServerProblem => ({ detail, sql: null, stops: true });
  const warning = (detail: string, sql: string | null = null): ServerProblem => ({ detail, sql, stops: false });
  const ofSetting = (detail: string, setting: string, reload = ''): ServerProblem =>
    service === null
      ? warning(detail, `ALTER SYSTEM SET ${setting};${reload}`)
      : warning(`${detail}. Set ${setting} in the parameters of your database service`);
  const shortageOf = (setting: string, used: string): ServerProblem | false => {
    const needed = Number(server[used]) + 2;
    const detail = `${setting} must leave two for the intake's stream and its copies, which takes a restart of the server. Raise it on any standby first`;
    return (
      Number(server[setting]) < needed && { ...ofSetting(detail, `${setting} = ${needed + SPARE}`), stopsCopies: true }
    );
  };
  const unbounded =
    "max_slot_wal_keep_size is unlimited, so the slot fills PostgreSQL's disk while Tideline is stopped";
  const ofAllSlots = `${unbounded}. A limit holds for all slots of the server, so a standby or a reader such as Debezium that falls further behind loses its slot`;
  const limit =
    server['other_slots'] === '0'
      ? ofSetting(ofAllSlots, "max_slot_wal_keep_size = '10GB'", ' SELECT pg_reload_conf();')
      : warning(`${ofAllSlots}. This server has other slots, so choose a limit that suits them too`);
  // The publication's owner can take a table out of it when a migration would make the table's updates fail. A service's administrator
  // is no superuser, and may be unable to give it away.
  const publicationFor = (owner: string): string =>
    `${creationOf(slot, version)}${service === null ? ` ALTER PUBLICATION ${quotedName(slot)} OWNER TO ${owner};` : ''}`;
  if (version < VERSION_MIN) return [stop('PostgreSQL must be of version 14 or later')];
  return [
    server['is_standby'] === 't' && stop('the server is a standby, and the intake needs the primary'),
    server['wal_level'] !== 'logical' && {
      ...ofSetting(
        'wal_level must be logical, which takes a restart of the server',
        LOGICAL_PARAMETER[service ?? ''] ?? "wal_level = 'logical'",
      ),
      stops: true,
    },
    server['may_replicate'] !== 't' && {
      ...missingRightOf(role, 'the role may not replicate', (to) =>
        service === 'rds_replication' ? `GRANT rds_replication TO ${to};` : `ALTER ROLE ${to} REPLICATION;`,
      ),
      stops: true,
    },
    server['standbys']!.includes('*') &&
      stop("synchronous_standby_names has *, so the database's commits would wait for the intake: name the standbys"),
    server['has_publication'] !== 't' &&
      (server['may_create'] !== 't' || needsPublication) && {
        ...missingRightOf(
          role,
          `there is no publication ${slot}, and the role may not ${server['may_create'] === 't' ? 'add the tables to one' : 'create it'}`,
          publicationFor,
        ),
        stops: true,
      },
    shortageOf('max_replication_slots', 'other_slots'),
    shortageOf('max_wal_senders', 'other_senders'),
    // Azure and Neon do not let their customers change this setting, so a problem in the status would never end.
    server['keep_size'] === '-1' &&
      (service === 'azure_pg_admin' || service === 'neon_superuser'
        ? warning(`${unbounded}. Set an alert on the server's storage`)
        : { ...limit, code: 'slot-unbounded' as const }),
    isOutdated(version) && {
      ...warning(
        `PostgreSQL ${major}.${version % 10_000} can stream wrong or no changes of a table after somebody has altered the publication or an enum while that table was written. Upgrade the server to version ${major}.${FIRST_SOUND_MINOR[major]} or later`,
      ),
      code: 'postgres-outdated' as const,
    },
    server['may_send_messages'] !== 't' && {
      ...missingRightOf(
        role,
        'the role may not call pg_logical_emit_message, so a default read beside an open transaction waits for wal_writer_delay',
        (to) =>
          `GRANT EXECUTE ON FUNCTION pg_logical_emit_message(boolean, text, text${major >= 17 ? ', boolean' : ''}) TO ${to};`,
      ),
      stops: false,
    },
    encoding === 'SQL_ASCII'
      ? warning(
          'the encoding SQL_ASCII takes any byte. A row is left out and reported if a declared column is not UTF-8',
        )
      : encoding !== 'UTF8' &&
        encoding !== 'LATIN1' &&
        warning(
          `the encoding ${encoding} may have characters that UTF-8 lacks. PostgreSQL cannot stream past one, so all tables are then copied again, and events have a gap`,
        ),
  ].filter((problem) => problem !== false);
};
