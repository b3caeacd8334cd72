import { createHash, randomUUID } from 'node:crypto';
import { TidelineError, type OutletChange, type OutletTopic, type OutletWriter, type TargetState } from '#kernel';
import { quotedName, quotedTable, quotedText, sqlStateOf, type PostgresConnection } from './connection.js';
import { textOfProblem, textOfProblems } from './database-problem.js';
import { zoneOf } from './local-times.js';
import { outletNameOf, outletShapeOf, positionsStateOf, type OutletColumn } from './outlet-checks.js';
import { jsonOfRows, toColumnOf, type ToColumn } from './outlet-values.js';
import { printableSql } from './printable-sql.js';
import { STAMP_OF_TABLES, namesOf } from './table-catalog.js';

const PAGE_KEYS = 1000;
/** The classes of errors that concern the connection, the server, a lock, a right or the statement. Any other one refuses a row. */
const OF_NO_ROW = /^(08|0A|25|26|28|3D|3F|40|42|53|55|57|58|XX)/;
const UNIQUE_VIOLATION = '23505';
/** The outlet swaps unique values by deleting and inserting rows, and `replace` cannot always do that. */
const SWAP_ADVICE =
  'If this lasts although no two entries have that value, rows are swapping their values, and you must drop the constraint. ' +
  'The outlet swaps none while a foreign key with ON DELETE CASCADE or SET refers to the table, and only up to 1,000 rows of one partition if the table has columns that no field fills';
/** Foreign keys, and unique and exclusion constraints. */
const CONFLICTS = new Set(['23503', UNIQUE_VIOLATION, '23P01']);
/** Another node has just created the same schema or table. */
const DUPLICATES = new Set([UNIQUE_VIOLATION, '42P06', '42P07', '42710']);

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

/** The columns that no field fills, and whether a deletion would change the rows of a table that refers to this one. */
const REPLACEABILITY = `
  select (select coalesce(json_agg(attname), '[]') from pg_attribute
      where attrelid = $1::regclass and attnum > 0 and not attisdropped and attgenerated = '' and attname <> all($2::name[])) others,
    exists (select from pg_constraint where contype = 'f' and confdeltype not in ('a', 'r')
      and (confrelid = $1::regclass or confrelid in (select relid from pg_partition_tree($1::regclass)))) cascades`;

/** The parts of a statement that writes the rows in `$7`. Each list begins with the key, since a table may have no other column. */
const partsOf = (columns: readonly OutletColumn[]) => {
  const names = ['key', ...columns.map(({ name }) => quotedName(name))];
  const given = ['given.key', ...columns.map((_, i) => `given.c${i}`)].join();
  return {
    names,
    given,
    rows: `json_to_recordset($7) given(${['key text', ...columns.map(({ typeName }, i) => `c${i} ${typeName}`)].join()})`,
    isKept: `row(${names.map((name) => `kept.${name}`).join()})::text = row(${given})::text`,
  };
};

/** Deletions come first, since they may free a unique value. A row that would stay as it is, is not written, so no trigger sees it twice. */
const writeOf = (table: string, columns: readonly OutletColumn[]): string => {
  const { names, given, rows, isKept } = partsOf(columns);
  const updates = names.slice(1).map((name) => `${name} = excluded.${name}`);
  return `
    with moved as (${MOVE}),
    gone as (delete from ${table} where key = any($6::text[]) and exists (table moved) returning 1),
    put as (
      insert into ${table} (${names.join()}) select ${given} from ${rows}
      where exists (table moved) and (select count(*) from gone) >= 0 and not exists (
        select from ${table} kept where kept.key = given.key and ${isKept})
      on conflict (key) do ${updates.length === 0 ? 'nothing' : `update set ${updates.join()}`})
    table moved`;
};

/**
 * PostgreSQL checks a unique index after each row, so no order of updates can swap two values. This statement deletes the changed rows, and
 * inserts them again with the values that their `others` columns had. It returns the keys of the rows that it has left out.
 */
const replacementOf = (
  table: string,
  columns: readonly OutletColumn[],
  { others, mayLeaveOut }: { readonly others: readonly string[]; readonly mayLeaveOut: boolean },
): string => {
  const { names, given, rows, isKept } = partsOf(columns);
  const carried = others.map(quotedName);
  const afterDeletions = `exists (table moved) and (select count(*) from gone) >= 0 ${mayLeaveOut ? 'on conflict do nothing' : ''} returning key`;
  return `
    with moved as (${MOVE}),
    due as (select given.*, kept.key is null is_new from ${rows} left join ${table} kept on kept.key = given.key where not ${isKept}),
    gone as (delete from ${table} where key = any($6::text[] || array(select key from due)) and exists (table moved) returning *),
    back as (
      insert into ${table} (${[...names, ...carried].join()}) overriding system value
      select ${[given, ...carried.map((name) => `gone.${name}`)].join()} from due given join gone on gone.key = given.key
      where ${afterDeletions}),
    added as (insert into ${table} (${names.join()}) select ${given} from due given where given.is_new and ${afterDeletions})
    select array_to_json(array(select key from due except table back except table added)) left_out from moved`;
};

/** Returns the values `$6` and `$7` of those statements. */
const valuesOf = (changes: readonly OutletChange[], toColumns: readonly ToColumn[]): [gone: string[], rows: string] => {
  const gone: string[] = [];
  const rows: object[] = [];
  for (const { key, values } of changes) {
    if (values !== null) {
      const row: Record<string, unknown> = { key };
      for (const [i, value] of values.entries()) row[`c${i}`] = toColumns[i](value);
      rows.push(row);
    } else if (!key.includes('\0')) gone.push(key);
  }
  return [gone, jsonOfRows(rows)];
};

const hashOf = (value: unknown): string =>
  createHash('sha256').update(JSON.stringify(value)).digest('base64url').slice(0, 16);

/** A table that has passed its checks. */
interface Checked {
  readonly fingerprint: string;
  readonly sql: string;
  readonly columns: readonly OutletColumn[];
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
    this.removalAdvice = `DELETE FROM tideline.positions WHERE outlet = ${printableSql(quotedText(this.outlet))};`;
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

  async replace(
    partition: number,
    changes: readonly OutletChange[],
    { position, mayLeaveOut }: { readonly position: string; readonly mayLeaveOut: boolean },
  ): Promise<readonly string[] | null> {
    const connection = this.connect();
    const held = this.claims.get(partition)!;
    const { columns, toColumns } = this.checked!;
    const table = quotedTable(this.topic.target);
    const filled = ['key', ...columns.map(({ name }) => name)];
    const [found] = await this.watched(connection.rows(REPLACEABILITY, [table, filled]));
    if (found['cascades'] === 't') return null;
    const others = JSON.parse(found['others']!) as string[];
    // A row that stays out would lose the values that the team keeps in it.
    const sql = replacementOf(table, columns, { others, mayLeaveOut: mayLeaveOut && others.length === 0 });
    const values = [this.outlet, partition, held.claim, held.position, position, ...valuesOf(changes, toColumns)];
    // The caller reports the refusal of its write, which has the constraint's name.
    const [moved] = await this.watched(connection.rows(sql, values)).catch((error: unknown) =>
      sqlStateOf(error) === null ? Promise.reject(error) : [],
    );
    if (moved === undefined) return null;
    held.position = position;
    return JSON.parse(moved['left_out']!) as string[];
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
    const toColumns = columns.map(({ base }) => toColumnOf(base, zoneOf(this.topic)));
    return { fingerprint: hashOf(identity), sql, columns, toColumns, preparedOn: null };
  }

  private async change(move: readonly unknown[], changes: readonly OutletChange[]): Promise<unknown[]> {
    const [connection, checked] = [this.connect(), this.checked!];
    const { sql, toColumns } = checked;
    const name = hashOf([sql, checked.fingerprint]);
    const values = valuesOf(changes, toColumns);
    // Parsing locks the table. A run that moves nothing parses ahead, so that no lock is held while the rows are on their way.
    if (checked.preparedOn !== connection) await connection.rows(sql, [...move.map(() => null), [], '[]'], name);
    checked.preparedOn = connection;
    return connection.rows(sql, [...move, ...values], name).catch((error: TidelineError) => {
      const state = sqlStateOf(error);
      if (state === null || OF_NO_ROW.test(state)) throw error;
      const message = state === UNIQUE_VIOLATION ? `${error.message}. ${SWAP_ADVICE}` : error.message;
      throw new TidelineError('invalid-value', message, { details: { isConflict: CONFLICTS.has(state) } });
    });
  }
}
