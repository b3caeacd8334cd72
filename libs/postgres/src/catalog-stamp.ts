import type { FollowedTopic } from '#kernel';
import { hasDoubtfulFiles } from './table-baseline.js';
import { namesOf } from './table-catalog.js';
import { usedColumnsOf } from './table-rows.js';
import type { TableShape } from './table-shapes.js';

/** The server parses a text only if it comes to this expression, whereas it parses a parameter of the type `oid[]` for every question. */
const PARTS = '(select $4::text::oid[])::oid[]';

const versionsIn = (rows: string): string => `(select sum(hashtext(xmin::text)) from ${rows})`;

/**
 * An expression that changes with every row of the catalog that a baseline depends on. It is much cheaper than an inspection, so each
 * default read and each round of changes asks for it, and inspects the tables only if it has changed. Its values come from `watchedOf`.
 *
 * A truncation writes its table's row in `pg_class`. That needs no inspection for most tables, so only some values of their rows count.
 * Partitions are looked for only below the tables that can have some, since the server compares each link with the whole list.
 *
 * It must read only what transactions change, and thus not `relpages` or a file's size, because `LogEnd` keeps it until a transaction ends.
 */
export const STAMP = `row(
  array(select (select oid from pg_class where relname = t.name and relnamespace = (select oid from pg_namespace where nspname = t.schema))
    from unnest($1::name[], $2::name[]) t(schema, name)),
  (select row(p.xmin, ${versionsIn("pg_depend where refclassid = 'pg_publication'::regclass and refobjid = p.oid")})
    from pg_publication p where pubname = $3),
  ${versionsIn(`pg_class where oid = any(${PARTS})`)}, ${versionsIn('pg_inherits where inhparent = any($6)')},
  (select sum(hashtext(row(oid, relreplident, relrowsecurity, relforcerowsecurity, relowner, relacl)::text)) from pg_class where oid = any($5)),
  ${versionsIn('pg_attribute where attrelid = any($5) and attnum > 0')}, ${versionsIn('pg_index where indrelid = any($5)')},
  ${versionsIn('pg_enum where enumtypid = any($5)')})::text`;

export const watchedOf = (
  publication: string,
  topics: readonly FollowedTopic[],
  shapes: readonly TableShape[],
): unknown[] => {
  const tables = shapes.flatMap(({ table }) => table ?? []);
  const types = shapes.flatMap(usedColumnsOf).flatMap(({ definedBy }) => definedBy);
  const parts = tables.filter(hasDoubtfulFiles).flatMap((table) => table.parts);
  const oidsOf = (some: readonly { readonly oid: number }[]): number[] => some.map(({ oid }) => oid);
  return [
    ...namesOf(topics.filter(({ kind }) => kind !== 'messages').map(({ origin }) => origin)),
    publication,
    `{${oidsOf(parts).join()}}`,
    [...new Set([...oidsOf(tables), ...types])],
    [...new Set(oidsOf([...tables, ...parts.filter(({ isLeaf }) => !isLeaf)]))],
  ];
};
