import { readColumnTypes, type ColumnType } from './column-types.js';
import { tableNameOf, type PostgresConnection } from './connection.js';

/*
 * Reads what PostgreSQL's catalog says of tables. It takes no lock on them, and needs no right.
 *
 * A `version` is the id of the transaction that has last written a row of the catalog (`xmin`). Unlike the row's values, it also shows a
 * change that was undone. Vacuuming and a failover keep it.
 */

export interface Column extends ColumnType {
  readonly number: number;
  readonly name: string;
  /** The oid of the declared type, as the replication stream names it. */
  readonly type: number;
  readonly version: string;
  readonly isGenerated: boolean;
  /** False for a generated column, unless it is stored and a publication of PostgreSQL 18 includes such columns. */
  readonly isStreamed: boolean;
  readonly isNullable: boolean;
  readonly isReadable: boolean;
}

/** A table itself, or one of its partitions at any depth. */
export interface TablePart {
  readonly oid: number;
  /** Its name, as a statement needs it. */
  readonly quoted: string;
  /** False if it is partitioned, so that it has no rows of its own. */
  readonly isLeaf: boolean;
  readonly isLogged: boolean;
  /** Changes when the part is truncated or rewritten. */
  readonly file: number;
  /** The table of its large values, or 0. A rewrite by `ALTER TABLE` replaces that table, whereas `TRUNCATE` and `VACUUM FULL` keep it. */
  readonly toast: number;
  readonly version: string;
  /** The version of its link to its parent; empty for the table itself. */
  readonly link: string;
  /** The columns that an update or a deletion logs of the former row (its replica identity); null if there are none. */
  readonly identity: 'full' | readonly string[] | null;
}

/** A unique index of whole columns that covers all rows, and is not deferrable. */
export interface UniqueIndex {
  /** The oid of its constraint, which outlasts `REINDEX CONCURRENTLY`, or else its own. */
  readonly id: number;
  readonly name: string;
  readonly isPrimary: boolean;
  readonly columns: readonly number[];
}

export interface CatalogTable {
  readonly oid: number;
  /** `r` for a table, and `p` for a partitioned one. */
  readonly kind: string;
  readonly isLogged: boolean;
  readonly isPartition: boolean;
  readonly hasHeirs: boolean;
  /** Such as 150018 for 15.18. */
  readonly serverVersion: number;
  /** The database's result of `lower('IÉ')` shows which letters `citext` takes as equal. Outside of UTF-8, a space replaces the `É`. */
  readonly lowered: string;
  readonly hidesRows: boolean;
  readonly isOwn: boolean;
  readonly hasUsableSchema: boolean;
  /** The numbers of the columns of a primary key that is not deferrable; null without one. */
  readonly keys: readonly number[] | null;
  /** The primary key comes first, then the index of the replica identity, and then the oldest. */
  readonly uniques: readonly UniqueIndex[];
  readonly parts: readonly TablePart[];
  /** Changes when the table or a partition is rewritten, or the partitions change. */
  readonly files: string;
  readonly rowsEstimate: number;
  /** Changes when the table leaves the publication and comes back; null while it is not in it, and `implied` if that has whole schemas. */
  readonly membership: string | null;
  /** Changes with the publication's options and owner. With `implied`, it also changes when the table or its schema leaves and comes back. */
  readonly publicationVersion: string;
  /** Whether the publication's options leave out changes, or send those of partitions under their own names. */
  readonly lacksChanges: boolean;
  /** Whether the publication has a row filter or a column list for it. */
  readonly isFiltered: boolean;
  /** Whether another publication has the table or one of its partitions, by name, by schema or among all tables. */
  readonly isPublishedElsewhere: boolean;
  readonly columns: readonly Column[];
}

const KEY_COLUMNS = '(indkey::int2[])[0:indnkeyatts - 1]';

/**
 * A partition that is being detached no longer counts, as in a query. A publication that does not exist has the options that the intake
 * would give it. `to_jsonb` reads the columns that earlier versions lack.
 */
const TABLES = `
  with recursive named as (
    select n, c.* from unnest($1::name[], $2::name[]) with ordinality t(schema, name, n)
    join pg_namespace s on s.nspname = t.schema join pg_class c on c.relnamespace = s.oid and c.relname = t.name
  ), tree as (
    select oid root, oid, '' link from named
    union select root, inhrelid, i.xmin::text from tree join pg_inherits i on inhparent = tree.oid and to_jsonb(i) ->> 'inhdetachpending' is distinct from 'true'
  )
  select n, json_build_object(
    'oid', c.oid::int8, 'kind', relkind, 'isLogged', relpersistence = 'p', 'isPartition', relispartition,
    'hasHeirs', relkind = 'r' and exists (select from pg_inherits where inhparent = c.oid),
    'serverVersion', current_setting('server_version_num')::int,
    'lowered', lower('I' || chr(case getdatabaseencoding() when 'UTF8' then 201 else 32 end)),
    'hidesRows', row_security_active(c.oid), 'isOwn', pg_has_role(relowner, 'usage'),
    'hasUsableSchema', has_schema_privilege(relnamespace, 'usage'),
    'uniques', array(
      select json_build_object('id', coalesce(k.oid, indexrelid)::int8, 'name', (select relname from pg_class where oid = indexrelid),
        'isPrimary', indisprimary, 'columns', ${KEY_COLUMNS})
      from pg_index left join pg_constraint k on conrelid = indrelid and conindid = indexrelid and contype in ('p', 'u')
      where indrelid = c.oid and indisunique and indimmediate and (indisvalid or indisprimary) and indpred is null and indexprs is null
      order by indisprimary desc, indisreplident desc, coalesce(k.oid, indexrelid)),
    'parts', parts.described, 'rowsEstimate', parts.estimate,
    'membership', coalesce(r.oid::text, case when pub.puballtables and relpersistence = 'p' or of_schema.objid is not null then 'implied' end),
    'publicationVersion', concat_ws('/', pub.xmin, case when r.oid is null then of_schema.objid || '/' || (
      select d.xmin::text from pg_depend d where (classid, objid, refclassid) = ('pg_class'::regclass, c.oid, 'pg_namespace'::regclass)) end),
    'lacksChanges', (pubinsert and pubupdate and pubdelete and pubtruncate and to_jsonb(pub) ->> 'pubviaroot' = 'true') is false,
    'isFiltered', coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') is not null,
    'isPublishedElsewhere', exists (
      select from pg_publication other where other.pubname <> $3 and (other.puballtables
        or exists (select from pg_publication_rel where prpubid = other.oid and prrelid = any(parts.oids))
        or exists (select from pg_depend p join pg_depend s using (classid, objid)
          where (p.refclassid, p.refobjid) = ('pg_publication'::regclass, other.oid) and classid <> 'pg_publication_rel'::regclass
            and s.refclassid = 'pg_namespace'::regclass and s.refobjid = any(parts.schemas)))),
    'columns', array(
      select json_build_object('number', attnum, 'name', attname, 'type', atttypid::int8, 'version', a.xmin::text,
        'isGenerated', attgenerated <> '', 'isStreamed', attgenerated = '' or attgenerated = 's'
          and current_setting('server_version_num')::int >= 180000 and (pub.oid is null or to_jsonb(pub) ->> 'pubgencols' = 's'),
        'isNullable', not attnotnull, 'isReadable', has_column_privilege(c.oid, attnum, 'select'))
      from pg_attribute a where attrelid = c.oid and attnum > 0 and not attisdropped order by attnum)
  ) described
  from named c
  left join pg_publication pub on pubname = $3
  left join pg_publication_rel r on r.prrelid = c.oid and r.prpubid = pub.oid
  left join lateral (
    select objid from pg_depend p join pg_depend s using (classid, objid)
    where r.oid is null and relpersistence = 'p' and (p.refclassid, p.refobjid) = ('pg_publication'::regclass, pub.oid)
      and (s.refclassid, s.refobjid) = ('pg_namespace'::regclass, relnamespace) limit 1
  ) of_schema on true
  cross join lateral (
    select json_agg(json_build_object('oid', p.oid::int8, 'quoted', concat(p.relnamespace::regnamespace, '.', quote_ident(p.relname)),
        'isLeaf', p.relkind <> 'p', 'isLogged', p.relpersistence = 'p', 'file', p.relfilenode::int8, 'version', p.xmin::text, 'link', link,
        'toast', p.reltoastrelid::int8, 'identity', case when p.relreplident = 'f' then '"full"' else (
          select json_agg(attname) from pg_index join pg_attribute on attrelid = indrelid and attnum = any(${KEY_COLUMNS})
          where indrelid = p.oid and indimmediate and case p.relreplident when 'd' then indisprimary when 'i' then indisreplident end) end
      ) order by p.oid) described, array_agg(p.oid) oids, array_agg(distinct p.relnamespace) schemas,
      sum(case when p.relkind = 'p' then 0 when p.reltuples > 0 then p.reltuples::int8 else pg_stat_get_live_tuples(p.oid) end) estimate
    from tree join pg_class p using (oid) where root = c.oid
  ) parts`;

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
  const rows = await connection.rows<{ n: string; described: string }>(
    TABLES,
    [...namesOf(tables), publication],
    'tables',
  );
  const found = new Map(rows.map(({ n, described }) => [Number(n) - 1, JSON.parse(described) as CatalogTable]));
  const oids = [...found.values()].flatMap(({ columns }) => columns.map(({ type }) => type));
  const typeOf = await readColumnTypes(connection, oids);
  return tables.map((_, i) => {
    const table = found.get(i);
    if (table === undefined) return null;
    return {
      ...table,
      keys: table.uniques.find(({ isPrimary }) => isPrimary)?.columns ?? null,
      files: table.parts.map(({ file }) => file).join(),
      columns: table.columns.map((column) => ({ ...column, ...typeOf(column.type) })),
    };
  });
};
