/*
 * A table's replica identity is the set of columns by which its log names the former row of an update or a deletion. It decides two things:
 * whether PostgreSQL allows those statements while the table is published, and which index can be the key of a topic.
 */
import { quotedName } from './connection.js';
import type { DatabaseProblem } from './database-problem.js';
import type { CatalogTable, Column, TablePart, UniqueIndex } from './table-catalog.js';

const leavesOf = ({ kind, parts }: CatalogTable): TablePart[] =>
  parts.filter(({ isLeaf, link }) => isLeaf && (kind === 'p' || link === ''));

const logs = ({ identity }: TablePart, { name }: Column): boolean =>
  identity === 'full' || identity?.includes(name) === true;

const columnsOf = (table: CatalogTable, index: UniqueIndex): Column[] =>
  table.columns.filter(({ number }) => index.columns.includes(number));

/** A new partition does not inherit a replica identity. Without a primary key it would have none, so no other index serves there. */
const candidatesOf = (table: CatalogTable): UniqueIndex[] =>
  table.uniques.filter((index) =>
    table.keys !== null || table.kind === 'p'
      ? index.isPrimary
      : columnsOf(table, index).every(({ isNullable }) => !isNullable),
  );

const leavesWithout = (table: CatalogTable, index: UniqueIndex): TablePart[] =>
  leavesOf(table).filter((leaf) => !columnsOf(table, index).every((column) => logs(leaf, column)));

/** The filters and column lists of another publication must fit the replica identity, or updates fail, and its readers rely on it too. */
const identityProblemOf = (
  table: CatalogTable,
  detail: string,
  leaves: readonly TablePart[],
  { isPrimary, name }: UniqueIndex,
): DatabaseProblem => {
  if (table.isPublishedElsewhere)
    return {
      detail: `${detail}. Another publication has the table too, so choose an identity that also suits it`,
      sql: null,
    };
  const identity = isPrimary ? 'DEFAULT' : `USING INDEX ${quotedName(name)}`;
  return { detail, sql: leaves.map(({ quoted }) => `ALTER TABLE ${quoted} REPLICA IDENTITY ${identity};`).join(' ') };
};

/** Returns the primary key, or else a unique index of columns that are not null, if the replica identity has its columns. */
export const keyIndexOf = (table: CatalogTable): UniqueIndex | null =>
  candidatesOf(table).find((index) => leavesWithout(table, index).length === 0) ?? null;

/** Returns why the table has no `keyIndexOf`. */
export const keyProblemOf = (table: CatalogTable): DatabaseProblem => {
  const [index] = candidatesOf(table);
  if (index !== undefined) {
    const detail = `needs a replica identity with the columns of its ${index.isPrimary ? 'primary key' : `unique index ${index.name}`}, so that PostgreSQL logs which row an update has changed`;
    return identityProblemOf(table, detail, leavesWithout(table, index), index);
  }
  const other = table.kind === 'p' ? ', as it is partitioned' : ', or a unique index on columns that are not null';
  return {
    detail: `needs a primary key${other}. A deferrable one does not serve, since two rows can share it for a moment`,
    sql: null,
  };
};

/** Returns why PostgreSQL would refuse the application's updates and deletions while the table is published, or null. */
export const harmOf = (table: CatalogTable): DatabaseProblem | null => {
  const leaves = leavesOf(table);
  if (leaves.some(({ identity }) => identity === null) || (table.kind === 'p' && table.keys === null))
    return keyProblemOf(table);
  const generated = table.columns.find((column) => !column.isStreamed && leaves.some((leaf) => logs(leaf, column)));
  if (generated === undefined || table.serverVersion < 180_000) return null;
  const index = candidatesOf(table).find((each) => columnsOf(table, each).every(({ isStreamed }) => isStreamed));
  const affected = leaves.filter((leaf) => logs(leaf, generated));
  const detail = `has the generated column ${generated.name} in its replica identity. The publication lacks that column, so PostgreSQL would refuse the table's updates and deletions. Choose a replica identity without it`;
  return index === undefined ? { detail, sql: null } : identityProblemOf(table, detail, affected, index);
};
