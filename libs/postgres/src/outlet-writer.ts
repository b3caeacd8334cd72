import { createHash, randomUUID } from 'node:crypto';
import { TidelineError, type OutletChange, type OutletTopic, type OutletWriter, type TargetState } from '#kernel';
import { quotedName, quotedTable, quotedText, sqlStateOf, type PostgresConnection } from './connection.js';
import { textOfProblem, textOfProblems } from './database-problem.js';
import { outletNameOf, outletShapeOf, positionsStateOf, type OutletColumn } from './outlet-checks.js';
import { jsonOfRows, toColumnOf, type ToColumn } from './outlet-values.js';
import { STAMP_OF_TABLES, namesOf } from './table-catalog.js';

const PAGE_KEYS = 1000;
/** The classes of errors that concern the connection, the server, a lock, a right or the statement. Any other one refuses a row. */
const OF_NO_ROW = /^(08|0A|25|26|28|3D|3F|40|42|53|55|57|58|XX)/;
/** Foreign keys, and unique and exclusion constraints. */
const CONFLICTS = new Set(['23503', '23505', '23P01']);
/** Another node has just created the same schema or table. */
const DUPLICATES = new Set(['23505', '42P06', '42P07', '42710']);

/**
 * Whether the team has made the database read-only. `ALTER SYSTEM` reaches an open session, but `ALTER DATABASE` does not.
 * So the catalog is asked what a new session would get, where a role with a setting of its own is exempt.
 */
const IS_FROZEN = `(current_setting('transaction_read_only')::bool or (
  select setrole = 0 and split_part(setting, '=', 2)::bool from pg_db_role_setting, unnest(setconfig) setting
  where starts_with(setting, 'default_transaction_read_only=') and setrole in (0, to_regrole(quote_ident(session_user))::oid)
    and setdatabase in (0, (select oid from pg_database where datname = current_database()))
  order by setrole desc, setdatabase desc limit 1) is true)`;
const FROZEN =
  'the database is read-only, because default_transaction_read_only is on. The outlet goes on by itself once that setting is off for its role';

/** A role that only reads by default is no freeze. It was granted the outlet's table on purpose. */
const LIFT_DEFAULT_OF_ROLE = `
  select set_config(name, 'off', false) from pg_settings
  where current_setting('transaction_read_only')::bool and name = 'default_transaction_read_only' and source in ('user', 'database user')`;

const SERVER_STATE = `select pg_is_in_recovery() is_standby, ${IS_FROZEN} is_frozen`;

const LOOK = `
  select ${STAMP_OF_TABLES} stamp,
    (select json_agg(json_build_array(partition, position)) from tideline.positions where outlet = $3) positions`;

const CLAIM = `
  insert into tideline.positions (outlet, partition, claim) values ($1, $2, $3)
  on conflict (outlet, partition) do update set claim = excluded.claim returning position`;

/** The position is compared too, because a standby that takes over may have the claim and lack the last writes. */
const MOVE = `
  update tideline.positions set position = $5
  where outlet = $1 and partition = $2 and claim = $3 and position is not distinct from $4 and not ${IS_FROZEN} returning 1`;

/** Deletions come first, since they may free a unique value. A row that would stay as it is, is not written, so no trigger sees it twice. */
const writeOf = (table: string, columns: readonly OutletColumn[]): string => {
  const names = columns.map(({ name }) => quotedName(name));
  const given = columns.map((_, i) => `given.c${i}`).join();
  return `
    with moved as (${MOVE}),
    gone as (delete from ${table} where key = any($6::text[]) and exists (table moved) returning 1),
    put as (
      insert into ${table} (key, ${names.join()}) select given.key, ${given}
      from json_to_recordset($7) given(key text, ${columns.map(({ typeName }, i) => `c${i} ${typeName}`).join()})
      where exists (table moved) and (select count(*) from gone) >= 0 and not exists (
        select from ${table} kept
        where kept.key = given.key and row(${names.map((name) => `kept.${name}`).join()})::text = row(${given})::text)
      on conflict (key) do update set ${names.map((name) => `${name} = excluded.${name}`).join()})
    table moved`;
};

const hashOf = (value: unknown): string =>
  createHash('sha256').update(JSON.stringify(value)).digest('base64url').slice(0, 16);

/** A table that has passed its checks. */
interface Checked {
  readonly fingerprint: string;
  readonly sql: string;
  readonly toColumns: readonly ToColumn[];
  /** The connection on which `sql` is prepared. */
  preparedOn: PostgresConnection | null;
}

/**
 * Writes one table, with its positions in `tideline.positions`. Each write is one statement outside any transaction, which moves the
 * position if it is unchanged, and only then deletes and upserts. So a node that is paused holds no lock.
 */
export class PostgresOutletWriter implements OutletWriter {
  readonly removalAdvice: string;
  /** The name of the table's positions. */
  private readonly outlet: string;
  private readonly claims = new Map<number, { readonly claim: string; position: string | null }>();
  private checked: Checked | null = null;
  /** The table's stamp from before its last check; null if it must be checked. */
  private stamp: string | null = null;

  /** `connect` returns an open connection, which other outlets may share. */
  constructor(
    private readonly topic: OutletTopic,
    private readonly connect: () => PostgresConnection,
  ) {
    this.outlet = outletNameOf(topic.target);
    this.removalAdvice = `DELETE FROM tideline.positions WHERE outlet = ${quotedText(this.outlet)};`;
  }

  async inspect(): Promise<TargetState> {
    const connection = this.connect();
    await this.requireWritable(connection);
    if (this.stamp === null) await this.providePositions(connection);
    const values = [...namesOf([this.topic.target]), this.outlet];
    const [{ stamp, positions }] = await this.watched(connection.rows(LOOK, values));
    if (stamp !== this.stamp) {
      this.stamp = null;
      this.checked = await this.check(connection);
      this.stamp = stamp;
    }
    const stored = JSON.parse(positions ?? '[]') as [number, string | null][];
    return { fingerprint: this.checked!.fingerprint, positions: new Map(stored) };
  }

  async claim(partition: number): Promise<string | null> {
    const claim = randomUUID();
    const [{ position }] = await this.watched(this.connect().rows(CLAIM, [this.outlet, partition, claim]));
    this.claims.set(partition, { claim, position });
    return position;
  }

  async write(partition: number, changes: readonly OutletChange[], position: string): Promise<boolean> {
    const held = this.claims.get(partition)!;
    const move = [this.outlet, partition, held.claim, held.position, position];
    const moved = await this.watched(
      changes.length === 0 ? this.connect().rows(MOVE, move) : this.change(move, changes),
    );
    if (moved.length > 0) held.position = position;
    return moved.length > 0;
  }

  async keys(after: string | null): Promise<readonly string[]> {
    const table = quotedTable(this.topic.target);
    const sql = `select key from ${table} ${after === null ? '' : 'where key > $1'} order by key limit ${PAGE_KEYS}`;
    const rows = await this.watched(this.connect().rows<{ key: string }>(sql, after === null ? [] : [after]));
    return rows.map(({ key }) => key);
  }

  /** A migration that the stamp does not show makes a statement fail, and the table is then checked again. */
  private async watched<Result>(statement: Promise<Result>): Promise<Result> {
    try {
      return await statement;
    } catch (error) {
      this.stamp = null;
      throw error;
    }
  }

  private async requireWritable(connection: PostgresConnection): Promise<void> {
    await this.watched(connection.rows(LIFT_DEFAULT_OF_ROLE));
    const [{ is_standby, is_frozen }] = await this.watched(connection.rows(SERVER_STATE));
    if (is_standby !== 't' && is_frozen !== 't') return;
    const reason = new TidelineError('not-ready', is_standby === 't' ? 'the server is a standby' : FROZEN);
    // Only a new connection can lead to the primary, or lose the setting with which this session began.
    connection.close(reason);
    throw reason;
  }

  private async providePositions(connection: PostgresConnection): Promise<void> {
    const state = await positionsStateOf(connection);
    if (state === null) return;
    if (typeof state !== 'string') throw new TidelineError('bad-request', textOfProblem(state));
    await connection.rows(state).catch((error: unknown) => {
      if (!DUPLICATES.has(sqlStateOf(error) ?? '')) throw error;
    });
  }

  private async check(connection: PostgresConnection): Promise<Checked> {
    const { problems, columns, identity } = await outletShapeOf(connection, this.topic);
    if (problems.length > 0) throw new TidelineError('bad-request', textOfProblems(problems));
    const sql = writeOf(quotedTable(this.topic.target), columns);
    const toColumns = columns.map(({ base }) => toColumnOf(base));
    return { fingerprint: hashOf(identity), sql, toColumns, preparedOn: null };
  }

  private async change(move: readonly unknown[], changes: readonly OutletChange[]): Promise<unknown[]> {
    const [connection, checked] = [this.connect(), this.checked!];
    const { sql, toColumns } = checked;
    const name = hashOf([sql, checked.fingerprint]);
    const gone: string[] = [];
    const rows: object[] = [];
    for (const { key, values } of changes) {
      if (values !== null) {
        const row: Record<string, unknown> = { key };
        for (const [i, value] of values.entries()) row[`c${i}`] = toColumns[i](value);
        rows.push(row);
      } else if (!key.includes('\0')) gone.push(key);
    }
    const json = jsonOfRows(rows);
    // Parsing locks the table. A run that moves nothing parses ahead, so that no lock is held while the rows are on their way.
    if (checked.preparedOn !== connection) await connection.rows(sql, [...move.map(() => null), [], '[]'], name);
    checked.preparedOn = connection;
    return connection.rows(sql, [...move, gone, json], name).catch((error: TidelineError) => {
      const state = sqlStateOf(error);
      if (state === null || OF_NO_ROW.test(state)) throw error;
      throw new TidelineError('invalid-value', error.message, { details: { isConflict: CONFLICTS.has(state) } });
    });
  }
}
