import { TidelineError, type Clock, type FollowedTopic } from '#kernel';
import {
  LOCK_NOT_AVAILABLE,
  quotedName,
  quotedTable,
  quotedText,
  sqlStateOf,
  type PostgresConnection,
} from './connection.js';
import { APPLICATION_PREFIX, creationOf, isOutdated } from './server-checks.js';
import { additionOf, removalOf, tableShapesOf, type TableShape } from './table-shapes.js';

/** Statements that have failed are repeated at most this often. */
const RETRY_MS = 1_000;

const DESCRIPTION = `
  select oid, pg_has_role(pubowner, 'usage') is_own, obj_description(oid, 'pg_publication') as comment from pg_publication where pubname = $1`;

/** The tables of the role's publication that it could add again, or whose updates fail while they are in it. */
const REMOVABLE = `
  select c.oid, c.oid::regclass::text quoted, pg_has_role(relowner, 'usage') is_own
  from pg_publication p join pg_publication_rel r on prpubid = p.oid join pg_class c on c.oid = prrelid
  where pubname = $1 and pg_has_role(pubowner, 'usage')`;

/**
 * Autovacuum gives way only to a statement that has waited for `deadlock_timeout`. Such a wait harms nobody here, since reads and writes do
 * not conflict with the lock that `ALTER PUBLICATION` asks for.
 */
const OUTWAIT_AUTOVACUUM = `
  select set_config('lock_timeout', (setting::int + 1000)::text, false) from pg_settings where name = 'deadlock_timeout'`;

const RESTORES = `select from pg_stat_activity where application_name = 'pg_restore' and datname = current_database()`;
const RESTORING =
  'pg_restore is connected to the database, and may be about to restore the publication. The intake goes on when it has ended';

/** An outdated server overlooks a table that is added while a transaction writes it. Writers queue behind the second lock, so its wait is short. */
const safeAdditionOf = (publication: string, { topic: { origin }, table }: TableShape): string =>
  isOutdated(table!.serverVersion)
    ? `LOCK ${quotedTable(origin)} IN SHARE UPDATE EXCLUSIVE MODE; SET LOCAL lock_timeout = '50ms';
       LOCK ${quotedTable(origin)} IN SHARE MODE; ${additionOf(publication, origin)}`
    : additionOf(publication, origin);

export interface PublicationParts {
  readonly catalog: PostgresConnection;
  readonly clock: Clock;
  /** Opens a connection for statements that may wait for a lock. */
  connect(): PostgresConnection;
}

/** The publication of an intake. It has the followed tables that take no harm from it, as far as the role may decide that. */
export class Publication {
  /** The errors of the last attempt, by statement. */
  private failures = new Map<string, string>();
  /** When the next attempt may begin; null before the first inspection. */
  private dueMs: number | null = null;

  constructor(
    private readonly parts: PublicationParts,
    readonly name: string,
  ) {}

  /** Returns null if the publication does not exist. */
  async describe(): Promise<{ readonly oid: string; readonly isOwn: boolean; readonly comment: string | null } | null> {
    const [row] = await this.parts.catalog.rows(DESCRIPTION, [this.name]);
    return row === undefined ? null : { oid: row['oid']!, isOwn: row['is_own'] === 't', comment: row['comment'] };
  }

  /** Creates the publication if it is missing, and names the cluster in its comment unless somebody else has written one. Returns its oid. */
  async ensure(application: string, serverVersion: number): Promise<string> {
    const { catalog } = this.parts;
    const found = await this.describe();
    if (found === null) {
      await this.assertNoRestore();
      await catalog.rows(creationOf(this.name, serverVersion));
      return this.ensure(application, serverVersion);
    }
    const { oid, isOwn, comment } = found;
    if (isOwn && comment !== application && (comment?.startsWith(APPLICATION_PREFIX) ?? true))
      await catalog.rows(this.commentOf(application));
    return oid;
  }

  /** Returns the statement that names a cluster as the publication's user. */
  commentOf(application: string): string {
    return `COMMENT ON PUBLICATION ${quotedName(this.name)} IS ${quotedText(application)};`;
  }

  /**
   * Adds and removes tables, and returns their shapes. Only the first call waits for those statements. Default reads wait for the later
   * calls, so these leave the statements to run in the background.
   */
  async follow(topics: readonly FollowedTopic[]): Promise<TableShape[]> {
    const { name, dueMs } = this;
    const { catalog, clock } = this.parts;
    const isMissing = ({ table, problems }: TableShape): boolean => table?.membership === null && problems.length === 0;
    let shapes = await tableShapesOf(catalog, name, topics);
    const isUnwanted = ({ oid, is_own }: Record<string, string | null>): boolean => {
      const shape = shapes.find(({ table }) => table?.oid === Number(oid));
      return shape === undefined ? is_own === 't' : !shape.mayBePublished;
    };
    const removals = (await catalog.rows(REMOVABLE, [name], 'removable'))
      .filter(isUnwanted)
      .map(({ quoted }) => removalOf(name, quoted!));
    const additions = shapes.filter(isMissing).map((shape) => safeAdditionOf(name, shape));
    this.dueMs ??= -Infinity;
    if (removals.length + additions.length > 0 && this.dueMs <= clock.monotonicMs()) {
      const attempt = this.attempt(this.parts.connect(), { removals, additions });
      if (dueMs === null) shapes = await attempt.then(() => tableShapesOf(catalog, name, topics));
    }
    return shapes.map((shape) => {
      if (!isMissing(shape)) return shape;
      const why = this.failures.get(safeAdditionOf(name, shape)) ?? 'it has just changed';
      return {
        ...shape,
        problems: [{ detail: `table ${shape.topic.origin} is not published yet: ${why}`, sql: null }],
      };
    });
  }

  /** A publication that its owner has made for the role stays. */
  async drop(): Promise<void> {
    if ((await this.describe())?.isOwn) await this.parts.catalog.rows(`DROP PUBLICATION ${quotedName(this.name)}`);
  }

  private async attempt(
    connection: PostgresConnection,
    { removals, additions }: Record<'removals' | 'additions', string[]>,
  ): Promise<void> {
    const failures = new Map<string, string>();
    this.dueMs = Infinity;
    for (const sql of new Set([...removals, ...additions]))
      try {
        if (additions.includes(sql)) await this.assertNoRestore();
        await connection.rows(OUTWAIT_AUTOVACUUM);
        await connection.rows(sql);
      } catch (error) {
        const locked =
          'an open transaction, a VACUUM or an index build has a lock on it. The intake goes on when that has ended';
        failures.set(sql, sqlStateOf(error) === LOCK_NOT_AVAILABLE ? locked : (error as Error).message);
      }
    connection.close();
    this.failures = failures;
    this.dueMs = this.parts.clock.monotonicMs() + RETRY_MS;
  }

  /** A dump has the publication and its tables, and its restore would fail on finding them. */
  private async assertNoRestore(): Promise<void> {
    if ((await this.parts.catalog.rows(RESTORES)).length > 0) throw new TidelineError('not-ready', RESTORING);
  }
}
