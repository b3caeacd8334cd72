/** Reads what `tideline declare` needs of the catalog. It reads no row of a table, and changes nothing. */
import { TidelineError, type FollowedTopic } from '#kernel';
import type { ComparedColumn } from '../comparison-caveats.js';
import { PostgresConnection, labelOf, tableNameOf } from '../connection.js';
import { textOfProblems } from '../database-problem.js';
import { declaredTypesOf, scalarOf } from '../field-checks.js';
import { tableShapesOf, type TableShape } from '../table-shapes.js';
import { localZonesOf, type LocalZone } from '../zone-checks.js';
import { tellingNameOf } from './secret-columns.js';

export interface DescribedColumn extends ComparedColumn {
  readonly name: string;
  /** The type as it is declared in SQL. */
  readonly declared: string;
  readonly isArray: boolean;
  /** The labels of an enum in their order; empty for other types. */
  readonly labels: readonly string[];
  readonly isNullable: boolean;
  /** Whether the type has other types within it. */
  readonly isComposed: boolean;
  /** Whether a foreign key of any table refers to it. */
  readonly isReferenced: boolean;
  /** Whether it is in a foreign key. */
  readonly isReferring: boolean;
  /** The `tellingNameOf` each column whose values it repeats by foreign keys, directly or through further tables. */
  readonly repeats: readonly string[];
  /** Why no topic can have it, or null. */
  readonly obstacle: 'generated' | 'unreadable' | null;
  readonly comment: string | null;
}

export interface DescribedReference {
  /** The `origin` of the table that it refers to. */
  readonly parent: string;
  /** Each pair has the name of an own column, and that of the parent's column. */
  readonly pairs: readonly (readonly [own: string, other: string])[];
}

export interface DescribedTable {
  /** The name as `postgres.table` takes it. */
  readonly origin: string;
  readonly columns: readonly DescribedColumn[];
  /** The names of the columns of a topic's key, in the key's order. */
  readonly keys: readonly string[];
  readonly references: readonly DescribedReference[];
  /** See `CatalogTable.lowered`. */
  readonly lowered: string;
  readonly comment: string | null;
}

export interface DescribedTables {
  readonly tables: readonly DescribedTable[];
  /** One text for each table that cannot be followed, with its name and the reason. */
  readonly refusals: readonly string[];
  /** The number of SQL views that were passed over. They have no refusal each, unless they were named. */
  readonly viewCount: number;
  /** See `DatabaseLocale`. */
  readonly moneyScale: number;
  /** The zone of the `timestamp` columns, if the user has named it. */
  readonly timeZone?: string | undefined;
  readonly localZones: readonly LocalZone[];
}

export interface TableChoice {
  readonly url: string;
  readonly publication: string;
  /** The tables as `postgres.table` takes them. Without any, all tables of the users' schemas are chosen. */
  readonly names: readonly string[];
  readonly timeZone?: string | undefined;
  /** The zone of the user's process. Default: UTC. */
  readonly processZone?: string | undefined;
}

/** The planner overestimates the recursive queries, and would spend most of the time on compiling them. */
const READING = {
  name: 'tideline-declare',
  settings: { default_transaction_read_only: 'on', jit: 'off', TimeZone: null },
};

/** A partition is followed through its table. The tables of extensions and the positions of outlets are not the application's. */
const USER_TABLES = `
  select nspname as schema, relname as name, relkind as kind from pg_class c join pg_namespace s on s.oid = relnamespace
  where relkind in ('r', 'p', 'v', 'm', 'f') and not relispartition and nspname !~ '^(pg_|information_schema$)'
    and (nspname, relname) <> ('tideline', 'positions')
    and not exists (select from pg_depend where (classid, objid, deptype) = ('pg_class'::regclass, c.oid, 'e'))
  order by nspname, relname`;

/** A foreign key of a partition, or to one, counts as its table's. A partition has the same names of columns, but not their numbers. */
const REFERENCES = `
  select json_build_object('child', coalesce(pg_partition_root(conrelid), conrelid)::oid::int8, 'parent', p.oid::int8,
    'schema', nspname, 'name', relname, 'pairs', array(
      select json_build_array(a.attname, b.attname) from unnest(conkey, confkey) pair(own, other)
      join pg_attribute a on (a.attrelid, a.attnum) = (conrelid, own) join pg_attribute b on (b.attrelid, b.attnum) = (confrelid, other)
      order by b.attname)) described
  from pg_constraint join pg_class p on p.oid = coalesce(pg_partition_root(confrelid), confrelid) join pg_namespace s on s.oid = relnamespace
  where contype = 'f' and conparentid = 0 order by nspname, relname, conname`;

/** From version 18 on, a column can be `NOT NULL` for new rows alone. */
const COLUMNS = `
  select json_build_object('comment', col_description($1, attnum),
    'labels', array(select enumlabel from pg_enum where enumtypid = t.oid order by enumsortorder),
    'hasOldNulls', exists (select from pg_constraint where conrelid = $1 and contype = 'n' and conkey = array[attnum] and not convalidated)
  ) described
  from unnest($2::int2[], $3::oid[]) with ordinality given(number, scalar, n)
  join pg_attribute on (attrelid, attnum) = ($1, number) join pg_type t on t.oid = scalar order by n`;

interface ReferenceRow extends Pick<DescribedReference, 'pairs'> {
  readonly child: number;
  readonly parent: number;
  readonly schema: string;
  readonly name: string;
}

interface ColumnRow extends Pick<DescribedColumn, 'comment' | 'labels'> {
  readonly hasOldNulls: boolean;
}

type TableName = ReturnType<typeof tableNameOf>;

const originOf = ({ schema, name }: TableName): string =>
  schema === 'public' && !name.includes('.') ? name : `${schema}.${name}`;

const describedRows = async <Row>(
  connection: PostgresConnection,
  sql: string,
  values: unknown[] = [],
): Promise<Row[]> => (await connection.rows(sql, values)).map(({ described }) => JSON.parse(described!) as Row);

const repeatsOf = (references: readonly ReferenceRow[], table: number, column: string): string[] => {
  const found = new Map([[`${table} ${column}`, { table, column, telling: column }]]);
  for (const each of found.values())
    for (const { parent, name, pairs } of references.filter(({ child }) => child === each.table))
      for (const [own, other] of pairs)
        if (own === each.column)
          found.set(`${parent} ${other}`, { table: parent, column: other, telling: tellingNameOf(name, other) });
  return [...found.values()].slice(1).map(({ telling }) => telling);
};

const describe = async (
  connection: PostgresConnection,
  shape: TableShape,
  references: readonly ReferenceRow[],
): Promise<DescribedTable> => {
  const { oid, columns, lowered } = shape.table!;
  const types = await declaredTypesOf(connection, oid);
  const [numbers, scalars] = [columns.map(({ number }) => number), columns.map(({ base }) => scalarOf(base).oid)];
  const rows = await describedRows<ColumnRow>(connection, COLUMNS, [oid, numbers, scalars]);
  const [{ comment }] = await connection.rows(`select obj_description($1, 'pg_class') as comment`, [oid]);
  const referenced = references.flatMap(({ parent, pairs }) => (parent === oid ? pairs.map(([, other]) => other) : []));
  const own = references
    .filter(({ child }) => child === oid)
    .map((each) => ({ parent: originOf(each), pairs: each.pairs }));
  return {
    origin: shape.topic.origin,
    keys: shape.keys.map(({ name }) => name),
    references: [...new Map(own.map((each) => [JSON.stringify(each), each])).values()],
    lowered,
    comment,
    columns: columns.map((column, i) => {
      const { declared, type, sizes, isNotNull, hasLooseCollation } = types.get(column.number)!;
      const { hasOldNulls, ...row } = rows[i];
      return {
        ...row,
        name: column.name,
        declared,
        type,
        sizes,
        isArray: column.base.element !== null,
        isNullable: (column.isNullable || hasOldNulls) && !isNotNull,
        isComposed: column.structure !== '',
        hasLooseCollation,
        isReferenced: referenced.includes(column.name),
        isReferring: own.some(({ pairs }) => pairs.some(([name]) => name === column.name)),
        repeats: repeatsOf(references, oid, column.name),
        obstacle: column.isStreamed ? (column.isReadable ? null : 'unreadable') : 'generated',
      };
    }),
  };
};

const readTables = async (
  connection: PostgresConnection,
  { publication, names, timeZone, processZone }: TableChoice,
): Promise<DescribedTables> => {
  // All queries see the same catalog, even beside a migration.
  await connection.rows('begin isolation level repeatable read');
  const found = names.length > 0 ? [] : await connection.rows<TableName & { kind: string }>(USER_TABLES);
  const isView = ({ kind }: { kind: string }): boolean => kind === 'v' || kind === 'm';
  const chosen = names.length > 0 ? names.map(tableNameOf) : found.filter((each) => !isView(each));
  const refusals = chosen
    .filter(({ schema }) => schema.includes('.'))
    .map((table) => `table ${originOf(table)} is in a schema with a dot in its name, which postgres.table cannot name`);
  const origins = new Set(chosen.filter(({ schema }) => !schema.includes('.')).map(originOf));
  const topics = [...origins]
    .sort()
    .map((origin): FollowedTopic => ({ name: origin, kind: 'table', origin, fields: [] }));
  const references = await describedRows<ReferenceRow>(connection, REFERENCES);
  const tables: DescribedTable[] = [];
  for (const shape of await tableShapesOf(connection, publication, topics)) {
    // Publishing a table is a later step, for which the dry run prints the SQL.
    const problems = shape.problems.filter(({ isUnpublished }) => !isUnpublished);
    if (problems.length > 0) refusals.push(textOfProblems(problems));
    else tables.push(await describe(connection, shape, references));
  }
  const [{ scale }] = await connection.rows('select scale(1::money::numeric)');
  const localZones = await localZonesOf(connection, processZone);
  return { tables, refusals, viewCount: found.filter(isView).length, moneyScale: Number(scale), timeZone, localZones };
};

/** Returns the tables in the order of their names. @throws (rejects) TidelineError `bad-option` for the URL, or `not-ready` */
export const describeTables = async (choice: TableChoice): Promise<DescribedTables> => {
  const connection = new PostgresConnection(choice.url, READING);
  try {
    return await readTables(connection, choice);
  } catch (cause) {
    const message = `PostgreSQL at ${labelOf(choice.url)} cannot be read: ${(cause as Error).message}`;
    throw new TidelineError('not-ready', message, { cause });
  } finally {
    connection.close();
  }
};
