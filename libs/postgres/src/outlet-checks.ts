import type { OutletField, OutletTopic } from '#kernel';
import {
  LOCK_NOT_AVAILABLE,
  quotedName,
  quotedTable,
  sqlStateOf,
  tableNameOf,
  type PostgresConnection,
} from './connection.js';
import type { DatabaseProblem } from './database-problem.js';
import { ROLE, missingRightOf, type Role } from './own-role.js';
import { privateCreationOf } from './private-creation.js';
import { catalogTablesOf, type CatalogTable, type Column } from './table-catalog.js';
import { LOGGING_ADVICE, columnOf, schemaProblemOf, snakeCaseOf } from './table-shapes.js';

/* Checks that outlets can write their tables and their positions. It changes nothing, and only the warnings read those tables. */

const [TEXT, VARCHAR] = [25, 1043];
const JSON_TYPES = new Set(['string', 'boolean', 'integer', 'number', 'array', 'object']);
const RIGHTS = 'SELECT, INSERT, UPDATE, DELETE';

export interface OutletColumn extends Column {
  /** The type as SQL, with its modifiers. */
  readonly typeName: string;
  /** Whether an insert must give the column a value. */
  readonly isRequired: boolean;
}

/** The table of an outlet. It can be written only if there are no problems. */
export interface OutletShape {
  readonly problems: readonly DatabaseProblem[];
  /** The column of each field. */
  readonly columns: readonly OutletColumn[];
  /** Changes when the table is created again, truncated or rewritten, or a field gets another column. */
  readonly identity: unknown;
}

interface Access {
  readonly role: Role;
  readonly mayUseSchema: boolean;
  readonly mayWrite: boolean;
  readonly columns: Readonly<Record<number, Pick<OutletColumn, 'typeName' | 'isRequired'>>>;
}

const TABLE_ACCESS = `
  select json_build_object('role', ${ROLE},
    'mayUseSchema', exists (select from pg_namespace where nspname = $2 and has_schema_privilege(oid, 'usage')),
    'mayWrite', (select bool_and(has_table_privilege($1::oid, wanted)) from unnest(string_to_array('${RIGHTS}', ', ')) wanted),
    'columns', (
      select json_object_agg(attnum, json_build_object('typeName', format_type(atttypid, atttypmod),
        'isRequired', attnotnull and not atthasdef and attidentity = ''))
      from pg_attribute where attrelid = $1::oid and attnum > 0 and not attisdropped)
  ) described`;

const POSITIONS_ACCESS = `
  select ${ROLE} described, s.oid is not null has_schema, c.oid is not null has_table,
    has_schema_privilege(s.oid, 'usage') may_use,
    coalesce(has_schema_privilege(s.oid, 'create') and has_schema_privilege(s.oid, 'usage'),
      has_database_privilege(current_database(), 'create')) may_create,
    (select bool_and(has_table_privilege(c.oid, wanted)) from unnest('{select,insert,update}'::text[]) wanted) may_write
  from (select) one left join pg_namespace s on s.nspname = 'tideline'
  left join pg_class c on c.relnamespace = s.oid and c.relname = 'positions'`;

const CREATE_POSITIONS =
  'CREATE TABLE tideline.positions (outlet text, partition integer, claim text NOT NULL, position text, PRIMARY KEY (outlet, partition));';

const typeOf = ({ types }: OutletField): string => {
  const known = types.filter((type) => JSON_TYPES.has(type));
  const isOnly = (...some: string[]): boolean => known.every((type) => some.includes(type));
  if (types.includes('date') && isOnly('string')) return 'timestamptz';
  if (isOnly()) return 'jsonb';
  if (isOnly('string')) return 'text';
  if (isOnly('boolean')) return 'boolean';
  if (isOnly('integer')) return 'bigint';
  return isOnly('integer', 'number') ? 'double precision' : 'jsonb';
};

const definitionOf = (field: OutletField): string =>
  `${quotedName(field.column ?? snakeCaseOf(field.name))} ${typeOf(field)}`;

/** Returns the name under which `tideline.positions` has a table. */
export const outletNameOf = (target: string): string => {
  const { schema, name } = tableNameOf(target);
  return `${schema}.${name}`;
};

/** Returns the problem of `tideline.positions`, or else the SQL by which this role creates the table; null if nothing is missing. */
export const positionsStateOf = async (connection: PostgresConnection): Promise<DatabaseProblem | string | null> => {
  const [{ described, ...flags }] = await connection.rows(POSITIONS_ACCESS);
  const is = (flag: string): boolean => flags[flag] === 't';
  const role = JSON.parse(described!) as Role;
  const grantsOf = (to: string): string =>
    `GRANT USAGE ON SCHEMA tideline TO ${to}; GRANT SELECT, INSERT, UPDATE ON tideline.positions TO ${to};`;
  if (is('has_table'))
    return is('may_use') && is('may_write')
      ? null
      : missingRightOf(role, 'the role may not write tideline.positions', grantsOf);
  const creation = `${is('has_schema') ? '' : 'CREATE SCHEMA tideline; '}${CREATE_POSITIONS}`;
  if (is('may_create')) return creation;
  const printed = await privateCreationOf(connection, { schema: 'tideline', table: 'tideline.positions', creation });
  return missingRightOf(
    role,
    'the role may not create the table tideline.positions',
    (to) => `${printed} ${grantsOf(to)}`,
  );
};

const problemsOfColumns = (
  { target, fields }: OutletTopic,
  all: readonly OutletColumn[],
  used: readonly (OutletColumn | undefined)[],
): DatabaseProblem[] => {
  const alter = `ALTER TABLE ${quotedTable(target)}`;
  const ofFields = fields.flatMap((field, i): DatabaseProblem | [] => {
    const column = used[i];
    if (column === undefined)
      return { detail: `has no column for the field ${field.name}`, sql: `${alter} ADD ${definitionOf(field)};` };
    if (column.name !== 'key' && !column.isGenerated && used.indexOf(column) === i) return [];
    const detail = `cannot take the field ${field.name} in its column ${column.name}: name another one in postgres.columns`;
    return { detail, sql: null };
  });
  const unfilled = all.filter((column) => column.isRequired && column.name !== 'key' && !used.includes(column));
  return [
    ...ofFields,
    ...unfilled.map(({ name }) => ({
      detail: `requires its column ${name}, which no field fills: declare that field, or let the column have a default or nulls`,
      sql: null,
    })),
  ];
};

const hasOutletKey = ({ columns, keys }: CatalogTable): boolean =>
  columns.some(
    ({ name, base, number }) => name === 'key' && [TEXT, VARCHAR].includes(base.oid) && String(keys) === String(number),
  );

const writingProblemOf = (role: Role, target: string): DatabaseProblem =>
  missingRightOf(role, 'cannot be written by the role', (to) => `GRANT ${RIGHTS} ON ${quotedTable(target)} TO ${to};`);

const problemsOfTable = ({ target }: OutletTopic, table: CatalogTable, { role, mayWrite }: Access): DatabaseProblem[] =>
  [
    !table.isLogged && { detail: `is unlogged, so a crash would empty it. ${LOGGING_ADVICE}`, sql: null },
    !table.hasUsableSchema && schemaProblemOf(role, target),
    !mayWrite && writingProblemOf(role, target),
    table.hidesRows &&
      missingRightOf(
        role,
        'has row-level security, which would hide rows from the outlet',
        (to) => `ALTER ROLE ${to} BYPASSRLS;`,
      ),
  ].filter((problem) => problem !== false);

/** Returns the SQL of a missing table. It has the rights on that table only for Tideline's own role. */
const creationOf = async (
  connection: PostgresConnection,
  { target, fields }: OutletTopic,
  { role, mayUseSchema }: Access,
): Promise<string> => {
  const [{ schema }, table] = [tableNameOf(target), quotedTable(target)];
  const columns = ['key text PRIMARY KEY', ...fields.map(definitionOf)].join(', ');
  const creation = `${mayUseSchema ? '' : `CREATE SCHEMA IF NOT EXISTS ${quotedName(schema)}; `}CREATE TABLE ${table} (${columns});`;
  return [
    await privateCreationOf(connection, { schema, table, creation }),
    mayUseSchema ? null : schemaProblemOf(role, target).sql,
    writingProblemOf(role, target).sql,
  ]
    .filter((sql) => sql !== null)
    .join(' ');
};

export const outletShapeOf = async (connection: PostgresConnection, outlet: OutletTopic): Promise<OutletShape> => {
  const { target, fields } = outlet;
  const { schema } = tableNameOf(target);
  const [table] = await catalogTablesOf(connection, '', [target]);
  const [{ described }] = await connection.rows(TABLE_ACCESS, [table?.oid ?? null, schema]);
  const access = JSON.parse(described!) as Access;
  const named = (problem: DatabaseProblem): DatabaseProblem => ({
    ...problem,
    detail: `table ${target} ${problem.detail}`,
  });
  if (table === null)
    return {
      problems: [named({ detail: 'does not exist', sql: await creationOf(connection, outlet, access) })],
      columns: [],
      identity: null,
    };
  const all = table.columns.map((column) => ({ ...column, ...access.columns?.[column.number] }));
  const used = fields.map((field) => columnOf(field, all));
  const columns = used.filter((column) => column !== undefined);
  // A table with another key may be the application's, named by mistake. It gets no column, and the role no right to delete its rows.
  const problems = hasOutletKey(table)
    ? [...problemsOfTable(outlet, table, access), ...problemsOfColumns(outlet, all, used)]
    : [{ detail: 'must be a table with the column: key text PRIMARY KEY', sql: null }];
  return {
    problems: problems.map(named),
    columns,
    identity: [table.oid, table.files, columns.map(({ number, typeName }) => [number, typeName])],
  };
};

export interface OutletProblem extends DatabaseProblem {
  /** Null for a problem of the positions, which stops all outlets. */
  readonly topic: string | null;
}

/** Returns why these outlets could not write, each with the SQL that is missing. */
export const outletProblemsOf = async (
  connection: PostgresConnection,
  outlets: readonly OutletTopic[],
): Promise<OutletProblem[]> => {
  if (outlets.length === 0) return [];
  const problems: OutletProblem[] = [];
  for (const outlet of outlets)
    for (const problem of (await outletShapeOf(connection, outlet)).problems)
      problems.push({ ...problem, topic: outlet.name });
  const positions = await positionsStateOf(connection);
  return positions === null || typeof positions === 'string' ? problems : [...problems, { ...positions, topic: null }];
};

/** Warns of each table that has rows although no outlet has written it. The outlets must have no problems. */
export const outletWarningsOf = async (
  connection: PostgresConnection,
  outlets: readonly OutletTopic[],
): Promise<OutletProblem[]> => {
  const hasPositions = outlets.length > 0 && (await positionsStateOf(connection)) === null;
  const filled = hasPositions ? await connection.rows('select distinct outlet from tideline.positions') : [];
  const warnings: OutletProblem[] = [];
  for (const { name, target } of outlets) {
    if (filled.some(({ outlet }) => outlet === outletNameOf(target))) continue;
    const detail = `table ${target} has rows that Tideline has not written. A node will delete or overwrite all of them`;
    // A migration may have locked the table, and a warning is not worth waiting for its end.
    await connection.rows("set lock_timeout = '1s'");
    const rows = await connection.rows(`select from ${quotedTable(target)} limit 1`).catch((error: unknown) => {
      if (sqlStateOf(error) !== LOCK_NOT_AVAILABLE) throw error;
      return [];
    });
    if (rows.length > 0) warnings.push({ topic: name, detail, sql: null });
  }
  return warnings;
};
