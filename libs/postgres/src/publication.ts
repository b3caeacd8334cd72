import type { FollowedTopic } from '#kernel';
import { quotedName, type PostgresConnection } from './connection.js';
import { creationOf } from './server-checks.js';
import { additionOf, removalOf, tableShapesOf, type TableShape } from './table-shapes.js';

/** The tables of the role's publication that it could add again, or whose updates fail while they are in it. */
const REMOVABLE = `
  select c.oid, c.oid::regclass::text quoted, pg_has_role(relowner, 'usage') is_own
  from pg_publication p join pg_publication_rel r on prpubid = p.oid join pg_class c on c.oid = prrelid
  where pubname = $1 and pg_has_role(pubowner, 'usage')`;

/** The publication of an intake. It has the followed tables that have a key, as far as the role may decide that. */
export class Publication {
  constructor(
    private readonly connection: PostgresConnection,
    private readonly name: string,
  ) {}

  /** Returns its oid, or null if it does not exist. */
  async oid(): Promise<string | null> {
    const [row] = await this.connection.rows('select oid from pg_publication where pubname = $1', [this.name]);
    return row?.['oid'] ?? null;
  }

  async ensure(): Promise<string> {
    if ((await this.oid()) === null) await this.connection.rows(creationOf(this.name));
    return (await this.oid())!;
  }

  /** Adds and removes tables, and returns their shapes. A change that does not get its lock is left to a later call. */
  async follow(topics: readonly FollowedTopic[]): Promise<TableShape[]> {
    const { connection, name } = this;
    const shapes = await tableShapesOf(connection, name, topics);
    const missing = shapes.filter(({ table, problems }) => table?.membership === null && problems.length === 0);
    const isUnwanted = ({ oid, is_own }: Record<string, string | null>): boolean => {
      const shape = shapes.find(({ table }) => table?.oid === Number(oid));
      return shape === undefined ? is_own === 't' : !shape.mayBePublished;
    };
    const removals = (await connection.rows(REMOVABLE, [name]))
      .filter(isUnwanted)
      .map(({ quoted }) => removalOf(name, quoted!));
    const statements = new Set([...removals, ...missing.map(({ topic }) => additionOf(name, topic.origin))]);
    if (statements.size === 0) return shapes;
    const failures = new Map<string, string>();
    for (const sql of statements) await connection.rows(sql).catch(({ message }: Error) => failures.set(sql, message));
    return (await tableShapesOf(connection, name, topics)).map((shape) => {
      if (shape.fingerprint !== null || shape.problems.length > 0) return shape;
      const { origin } = shape.topic;
      const why = failures.get(additionOf(name, origin)) ?? 'it has just changed';
      return { ...shape, problems: [{ detail: `table ${origin} is not published yet: ${why}`, sql: null }] };
    });
  }

  /** A publication that its owner has made for the role stays. */
  async drop(): Promise<void> {
    const { connection, name } = this;
    const own = await connection.rows(
      `select from pg_publication where pubname = $1 and pg_has_role(pubowner, 'usage')`,
      [name],
    );
    if (own.length > 0) await connection.rows(`DROP PUBLICATION ${quotedName(name)}`);
  }
}
