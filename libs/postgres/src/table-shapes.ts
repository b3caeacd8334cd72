import type { FollowedField, FollowedTopic } from '#kernel';
import { toJsonOf } from './column-json.js';
import { quotedName, quotedTable, tableNameOf, type PostgresConnection } from './connection.js';
import type { DatabaseProblem } from './database-problem.js';
import { zoneOf } from './local-times.js';
import { ROLE, missingRightOf, type Role } from './own-role.js';
import { catalogTablesOf, type CatalogTable, type Column, type UniqueIndex } from './table-catalog.js';
import { harmOf, keyIndexOf, keyProblemOf } from './replica-identity.js';
import type { RowField } from './table-rows.js';

/** A table that a topic follows, with the columns of its fields and of its key. */
export interface TableShape {
  readonly topic: FollowedTopic;
  /** Null if it does not exist. */
  readonly table: CatalogTable | null;
  /** These two are complete only without problems. */
  readonly fields: readonly (RowField & { readonly column: Column })[];
  readonly keys: readonly Column[];
  /** The index that has the columns of the key. */
  readonly keyIndex: UniqueIndex | null;
  /** A table that is not published yet is no problem if this role can publish it. */
  readonly problems: readonly DatabaseProblem[];
  /** Whether the team's updates and deletions go on while the table is published. */
  readonly mayBePublished: boolean;
}

export const snakeCaseOf = (name: string): string =>
  name.replace(/([a-z\d])([A-Z])|([A-Z])([A-Z][a-z])/g, '$1$3_$2$4').toLowerCase();

/** Returns the column of a field: the one that is declared, or has the field's name, or has that name in snake case. */
export const columnOf = <Named extends { readonly name: string }>(
  { name, column }: Pick<FollowedField, 'name' | 'column'>,
  columns: readonly Named[],
): Named | undefined => {
  const wanted = column === null ? [name, snakeCaseOf(name)] : [column];
  return wanted.map((each) => columns.find((other) => other.name === each)).find((found) => found !== undefined);
};

export const additionOf = (publication: string, table: string): string =>
  `ALTER PUBLICATION ${quotedName(publication)} ADD TABLE ONLY ${quotedTable(table)};`;

export const removalOf = (publication: string, quoted: string): string =>
  `ALTER PUBLICATION ${quotedName(publication)} DROP TABLE ONLY ${quoted};`;

export const schemaProblemOf = (role: Role, table: string): DatabaseProblem =>
  missingRightOf(
    role,
    'is in a schema that the role may not use',
    (to) => `GRANT USAGE ON SCHEMA ${quotedName(tableNameOf(table).schema)} TO ${to};`,
  );

/** A logged table also enters every publication of all tables, in which its updates may fail. So the team decides that. */
export const LOGGING_ADVICE = 'A migration can make it logged, which rewrites it under a lock and slows its writes';

/** Returns why the table must not be in a publication, or null. */
const publishingProblemOf = (table: CatalogTable): DatabaseProblem | null => {
  const problem = (detail: string): DatabaseProblem => ({ detail, sql: null });
  if (table.kind !== 'r' && table.kind !== 'p') return problem('is a view or a foreign table, which log no changes');
  if (!table.isLogged) return problem(`is unlogged. ${LOGGING_ADVICE}`);
  if (table.isPartition) return problem('is a partition: follow the table that it is a partition of');
  // A stream of version 14 that has passed over a table's rows goes on doing so after that table has become a published partition.
  if (table.kind === 'p' && table.serverVersion < 150_000)
    return problem(
      'is partitioned, which needs PostgreSQL 15: version 14 can omit the changes of an attached partition',
    );
  return harmOf(table);
};

/** Returns why the stream would lack changes of a published table. */
const streamingProblemsOf = (table: CatalogTable, origin: string, publication: string): DatabaseProblem[] => {
  const unlogged = table.parts.filter(({ isLeaf, isLogged, link }) => isLeaf && !isLogged && link !== '');
  return [
    table.hasHeirs && {
      detail:
        'has tables that inherit from it, as a hypertable of TimescaleDB does. Their rows would be missing, so it cannot be followed',
      sql: null,
    },
    unlogged.length > 0 && {
      detail: `has the unlogged partition ${unlogged[0].quoted}, whose changes PostgreSQL does not stream. ${LOGGING_ADVICE}`,
      sql: null,
    },
    table.isFiltered && {
      detail: `has a row filter or a column list in the publication ${publication}: add it without them, and use postgres.where instead`,
      sql:
        harmOf(table) === null
          ? `${removalOf(publication, quotedTable(origin))} ${additionOf(publication, origin)}`
          : null,
    },
    table.lacksChanges && {
      detail: `cannot be followed, since the publication ${publication} leaves out changes. Name a new one with --postgres-slot. Or let this one publish all four kinds of changes, with publish_via_partition_root, after which PostgreSQL refuses to update those of its tables that have no replica identity`,
      sql: null,
    },
  ].filter((problem) => problem !== false);
};

interface PublishingRole extends Role {
  /** Whether it owns the publication, or may create it. */
  readonly mayPublish: boolean;
  readonly hasPublication: boolean;
}

/** An outbox is never read, so it needs no right. */
const readingProblemsOf = (
  topic: FollowedTopic,
  table: CatalogTable,
  used: readonly Column[],
  role: Role,
): DatabaseProblem[] => {
  if (topic.kind !== 'table') return [];
  return [
    !table.hasUsableSchema && schemaProblemOf(role, topic.origin),
    used.some(({ isReadable }) => !isReadable) &&
      missingRightOf(
        role,
        'cannot be read by the role',
        (to) => `GRANT SELECT ON ${quotedTable(topic.origin)} TO ${to};`,
      ),
    table.hidesRows &&
      missingRightOf(
        role,
        'has row-level security, which would hide rows from a copy. Its topic gets the rows of all tenants, so the role needs BYPASSRLS',
        (to) => `ALTER ROLE ${to} BYPASSRLS;`,
      ),
  ].filter((problem) => problem !== false);
};

const shapeOf = (
  topic: FollowedTopic,
  table: CatalogTable | null,
  publication: string,
  role: PublishingRole,
): TableShape => {
  const named = (problem: DatabaseProblem): DatabaseProblem => ({
    ...problem,
    detail: `table ${topic.origin} ${problem.detail}`,
  });
  if (table === null) {
    const hint = /^"|"$/.test(topic.origin)
      ? ': write its name without the quotes of SQL, since it keeps its case and spaces anyway'
      : '';
    const problems = [named({ detail: `does not exist${hint}`, sql: null })];
    return { topic, table, fields: [], keys: [], keyIndex: null, problems, mayBePublished: false };
  }
  const problems: DatabaseProblem[] = [];
  const add = (detail: string, sql: string | null = null): void => void problems.push({ detail, sql });
  const unpublishable = publishingProblemOf(table);
  const keyIndex = topic.kind === 'table' ? keyIndexOf(table) : null;
  const obstacle = unpublishable ?? (topic.kind === 'table' && keyIndex === null ? keyProblemOf(table) : null);
  if (obstacle !== null) problems.push(obstacle);
  if (table.membership !== null && harmOf(table) !== null)
    add(
      `is still in the publication ${publication}, so PostgreSQL may refuse its updates and deletions`,
      table.membership === 'implied' ? null : removalOf(publication, quotedTable(topic.origin)),
    );
  problems.push(...streamingProblemsOf(table, topic.origin, publication));
  const fields = topic.fields.flatMap((field) => {
    const column = columnOf(field, table.columns);
    if (column === undefined)
      add(
        `has no column ${field.column ?? field.name}. Delete the field ${field.name} from the topic's schema if no view needs it, or name another column for it in postgres.columns`,
      );
    return column === undefined
      ? []
      : { name: field.name, column, toJson: toJsonOf(column.base, field.isNumber, zoneOf(topic)) };
  });
  const keys = (keyIndex?.columns ?? []).map((key) => table.columns.find(({ number }) => number === key)!);
  const used = [...fields.map(({ column }) => column), ...keys];
  for (const { name } of new Set(used.filter(({ isStreamed }) => !isStreamed)))
    add(`generates its column ${name}, and PostgreSQL streams no such column: compute it in a view`);
  problems.push(...readingProblemsOf(topic, table, used, role));
  // psql goes on after a statement has failed. So a table is added only once its obstacle is gone, or its updates could fail.
  if (table.membership === null && obstacle === null && !(role.mayPublish && table.isOwn)) {
    const detail = `is not in the publication ${publication}`;
    const sql = additionOf(publication, topic.origin);
    const addition = role.hasPublication ? { detail, sql } : missingRightOf(role, detail, () => sql);
    problems.push({ ...addition, isUnpublished: true });
  }
  return {
    topic,
    table,
    fields,
    keys,
    keyIndex,
    problems: problems.map(named),
    mayBePublished: unpublishable === null,
  };
};

/** Returns the shape of each topic's table, and changes nothing. Topics of messages are left out. */
export const tableShapesOf = async (
  connection: PostgresConnection,
  publication: string,
  topics: readonly FollowedTopic[],
): Promise<TableShape[]> => {
  const ofTables = topics.filter(({ kind }) => kind !== 'messages');
  const [{ described, may_publish, has_publication }] = await connection.rows(
    `select ${ROLE} described, exists (select from pg_publication where pubname = $1) has_publication,
      coalesce((select pg_has_role(pubowner, 'usage') from pg_publication where pubname = $1),
      has_database_privilege(current_database(), 'create')) may_publish`,
    [publication],
  );
  const role = {
    ...(JSON.parse(described!) as Role),
    mayPublish: may_publish === 't',
    hasPublication: has_publication === 't',
  };
  const tables = await catalogTablesOf(
    connection,
    publication,
    ofTables.map(({ origin }) => origin),
  );
  return ofTables.map((topic, i) => shapeOf(topic, tables[i], publication, role));
};
