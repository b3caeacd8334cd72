import type { BaseType } from './column-json.js';
import { tableNameOf, type PostgresConnection } from './connection.js';

/* Reads what PostgreSQL's catalog says of tables. It takes no lock on them, and needs no right. */

export interface Column {
  readonly number: number;
  readonly name: string;
  /** The oid of the declared type, as the replication stream names it. */
  readonly type: number;
  readonly base: BaseType;
  /** The labels of the enum in its type, as JSON; empty if there is none. */
  readonly labels: string;
  readonly isGenerated: boolean;
  readonly isNullable: boolean;
  readonly isReadable: boolean;
}

export interface CatalogTable {
  readonly oid: number;
  /** `r` for a table, and `p` for a partitioned one. */
  readonly kind: string;
  readonly isLogged: boolean;
  readonly isPartition: boolean;
  readonly hasHeirs: boolean;
  /** A stream of PostgreSQL 14 that has passed over a table's rows goes on doing so after that table has become a published partition. */
  readonly mayMissPartitions: boolean;
  /** Whether the table and each partition log their primary keys for updates and deletions. */
  readonly logsKeys: boolean;
  readonly hidesRows: boolean;
  readonly isOwn: boolean;
  readonly hasUsableSchema: boolean;
  /** The numbers of the columns of a primary key that is not deferrable; null without one. */
  readonly keys: readonly number[] | null;
  /** Changes when the table or a partition is rewritten, or the partitions change. */
  readonly files: string;
  readonly rowsEstimate: number;
  /** Changes when the table leaves the publication and comes back; null while it is not in it, and `implied` if that has whole schemas. */
  readonly membership: string | null;
  /** Whether the publication has a row filter or a column list for it. */
  readonly isFiltered: boolean;
  readonly columns: readonly Column[];
}

interface TypeRow {
  readonly oid: number;
  readonly base: number;
  readonly element: number | null;
  readonly labels: string | null;
}

/** The rows of a table that was never analysed are estimated from its pages. */
const TABLES = `
  with recursive named as (
    select n, c.* from unnest($1::name[], $2::name[]) with ordinality t(schema, name, n)
    join pg_namespace s on s.nspname = t.schema join pg_class c on c.relnamespace = s.oid and c.relname = t.name
  ), tree as (
    select oid root, oid from named union select root, inhrelid from tree join pg_inherits on inhparent = tree.oid
  ), publication as (select oid from pg_publication where pubname = $3)
  select n, json_build_object(
    'oid', c.oid::int8, 'kind', relkind, 'isLogged', relpersistence = 'p', 'isPartition', relispartition,
    'hasHeirs', relkind = 'r' and exists (select from pg_inherits where inhparent = c.oid),
    'mayMissPartitions', relkind = 'p' and current_setting('server_version_num')::int < 150000,
    'hidesRows', row_security_active(c.oid), 'isOwn', pg_has_role(relowner, 'usage'),
    'hasUsableSchema', has_schema_privilege(relnamespace, 'usage'),
    'keys', (select (indkey::int2[])[0:indnkeyatts - 1] from pg_index where indrelid = c.oid and indisprimary and indimmediate),
    'logsKeys', parts.logs_keys, 'files', parts.files, 'rowsEstimate', parts.estimate,
    'membership', coalesce(r.oid::text, (
      select 'implied' from pg_publication_tables t join pg_namespace s on s.nspname = t.schemaname
      where r.oid is null and pubname = $3 and tablename = c.relname and s.oid = c.relnamespace)),
    'isFiltered', coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') is not null,
    'columns', (
      select coalesce(json_agg(json_build_object('number', attnum, 'name', attname, 'type', atttypid::int8,
        'isGenerated', attgenerated <> '', 'isNullable', not attnotnull, 'isReadable', has_column_privilege(c.oid, attnum, 'select')) order by attnum), '[]')
      from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped)
  ) described
  from named c
  left join pg_publication_rel r on r.prrelid = c.oid and r.prpubid = (table publication)
  cross join lateral (
    select bool_and(p.relreplident in ('d', 'f')) logs_keys, string_agg(p.relfilenode::text, ',' order by p.oid) files,
      sum(case when p.relkind = 'p' then 0 when p.reltuples > 0 then p.reltuples::int8
        else (select n_live_tup from pg_stat_all_tables where relid = p.oid) end) estimate
    from tree join pg_class p using (oid) where root = c.oid
  ) parts`;

/** Arrays whose elements are not separated by commas stay text. */
const TYPES = `
  with recursive types as (
    select unnest($1::oid[]) oid
    union select unnest(array[typbasetype, typelem]) from types join pg_type using (oid)
  )
  select json_build_object('oid', oid::int8, 'base', typbasetype::int8,
    'element', case when typoutput = 'array_out'::regproc and typdelim = ',' then typelem::int8 end,
    'labels', (select json_agg(enumlabel order by e.oid)::text from pg_enum e where enumtypid = t.oid)) described
  from types join pg_type t using (oid)`;

/** Changes when one of the tables is created, dropped or rewritten, gains a column, or gains or loses a partition. It is cheap. */
export const STAMP_OF_TABLES = `(
  select coalesce(string_agg(concat_ws('/', c.oid, c.relfilenode, c.relnatts, case when c.relkind = 'p' then (
    select sum(p.relfilenode::int8) from pg_inherits join pg_class p on p.oid = inhrelid where inhparent = c.oid) end), ',' order by c.oid), '')
  from unnest($1::name[], $2::name[]) t(schema, name)
  join pg_namespace s on s.nspname = t.schema join pg_class c on c.relnamespace = s.oid and c.relname = t.name)`;

/** Returns the values `$1` and `$2` of the queries about these tables. */
export const namesOf = (tables: readonly string[]): [schemas: string[], names: string[]] => {
  const names = tables.map(tableNameOf);
  return [names.map(({ schema }) => schema), names.map(({ name }) => name)];
};

/** Returns each table as it is declared, or null if it does not exist. */
export const catalogTablesOf = async (
  connection: PostgresConnection,
  publication: string,
  tables: readonly string[],
): Promise<(CatalogTable | null)[]> => {
  const rows = await connection.rows<{ n: string; described: string }>(TABLES, [...namesOf(tables), publication]);
  const found = new Map(rows.map(({ n, described }) => [Number(n) - 1, JSON.parse(described) as CatalogTable]));
  const oids = [...found.values()].flatMap(({ columns }) => columns.map(({ type }) => type));
  const typeRows = await connection.rows<{ described: string }>(TYPES, [[...new Set(oids)]]);
  const types = new Map(typeRows.map(({ described }) => JSON.parse(described) as TypeRow).map((row) => [row.oid, row]));
  const resolved = (oid: number): Pick<Column, 'base' | 'labels'> => {
    const { base = 0, element = null, labels = null } = types.get(oid) ?? {};
    if (base !== 0) return resolved(base);
    const inner = element === null ? null : resolved(element);
    return { base: { oid, element: inner?.base ?? null }, labels: labels ?? inner?.labels ?? '' };
  };
  return tables.map((_, i) => {
    const table = found.get(i);
    return table
      ? { ...table, columns: table.columns.map((column) => ({ ...column, ...resolved(column.type) })) }
      : null;
  });
};
