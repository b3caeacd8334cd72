import type { FollowedTopic } from '#kernel';
import { hasDoubtfulFiles } from './table-baseline.js';
import { namesOf } from './table-catalog.js';
import { usedColumnsOf } from './table-rows.js';
import type { TableShape } from './table-shapes.js';

const versionsIn = (rows: string): string => `(select sum(hashtext(xmin::text)) from ${rows})`;

/**
 * An expression that changes with every row of the catalog that a baseline depends on. It is much cheaper than an inspection, so each
 * default read and each round of changes asks for it, and inspects the tables only if it has changed. Its values come from `watchedOf`.
 *
 * A truncation writes its table's row in `pg_class`. That needs no inspection for most tables, so only some values of their rows count.
 */
export const STAMP = `row(
  array(select (select oid from pg_class where relname = t.name and relnamespace = (select oid from pg_namespace where nspname = t.schema))
    from unnest($1::name[], $2::name[]) t(schema, name)),
  (select row(p.xmin, ${versionsIn("pg_depend where refclassid = 'pg_publication'::regclass and refobjid = p.oid")})
    from pg_publication p where pubname = $3),
  ${versionsIn('pg_class where oid = any($4)')}, ${versionsIn('pg_inherits where inhparent = any($4 || $5::oid[])')},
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
  return [
    ...namesOf(topics.filter(({ kind }) => kind !== 'messages').map(({ origin }) => origin)),
    publication,
    tables.filter(hasDoubtfulFiles).flatMap(({ parts }) => parts.map(({ oid }) => oid)),
    [...new Set([...tables.map(({ oid }) => oid), ...types])],
  ];
};
