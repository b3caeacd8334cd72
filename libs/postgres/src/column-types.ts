import type { BaseType } from './column-json.js';
import type { PostgresConnection } from './connection.js';

/** This describes a column's type with the types within it, since a change of any of them can change a value's text. */
export interface ColumnType {
  readonly base: BaseType;
  /** The name of the type without its domains, such as `citext`. */
  readonly baseName: string;
  /** The labels of an enum or of an array of one, as JSON; empty for other types. */
  readonly labels: string;
  /** One text for each of those labels. It changes when the label is renamed, even if the label later gets its name back. */
  readonly labelVersions: readonly string[];
  /** Changes with the attributes of a composite type, and with the labels of an enum within such a type or within a range. */
  readonly structure: string;
  /** The oids under which `pg_enum` and `pg_attribute` have those labels and attributes. */
  readonly definedBy: readonly number[];
}

interface TypeRow {
  readonly oid: number;
  readonly name: string;
  /** The type that a domain is made of, or 0. */
  readonly base: number;
  readonly element: number | null;
  readonly labels: string | null;
  readonly labelVersions: readonly string[] | null;
  /** The relation that has the attributes of a composite type, or 0. */
  readonly relation: number;
  /** The types of the attributes, with 0 for a dropped one, or that of a range's bounds. */
  readonly members: readonly number[];
}

const MEMBERS = `array(select atttypid from pg_attribute where attrelid = typrelid and attnum > 0 order by attnum)
  || array(select rngsubtype from pg_range r where typtype in ('r', 'm') and t.oid in (rngtypid, (to_jsonb(r) ->> 'rngmultitypid')::oid))`;

/** Arrays whose elements are not separated by commas stay text. */
const TYPES = `
  with recursive types as (
    select unnest($1::oid[]) oid
    union select unnest(array[typbasetype, typelem] || ${MEMBERS}) from types join pg_type t using (oid)
  )
  select json_build_object('oid', oid::int8, 'name', typname, 'base', typbasetype::int8, 'relation', typrelid::int8,
    'element', case when typoutput = 'array_out'::regproc and typdelim = ',' then typelem::int8 end,
    'labels', (select json_agg(enumlabel order by e.oid)::text from pg_enum e where enumtypid = t.oid),
    'labelVersions', (select json_agg(concat(e.oid, '/', e.xmin) order by e.oid) from pg_enum e where enumtypid = t.oid),
    'members', (${MEMBERS})::int8[]) described
  from types join pg_type t using (oid)`;

/** Reads these types, and returns the function that describes one of them. */
export const readColumnTypes = async (
  connection: PostgresConnection,
  oids: readonly number[],
): Promise<(oid: number) => ColumnType> => {
  const rows = await connection.rows<{ described: string }>(TYPES, [[...new Set(oids)]], 'types');
  const types = new Map(rows.map(({ described }) => JSON.parse(described) as TypeRow).map((row) => [row.oid, row]));
  const typeOf = (oid: number): ColumnType => {
    const {
      name = '',
      base = 0,
      element = null,
      labels,
      labelVersions,
      relation = 0,
      members = [],
    } = types.get(oid) ?? {};
    if (base !== 0) return typeOf(base);
    if (element !== null) {
      const inner = typeOf(element);
      return { ...inner, base: { oid, element: inner.base }, baseName: name };
    }
    const inner = members.map(typeOf);
    return {
      base: { oid, element: null },
      baseName: name,
      labels: labels ?? '',
      labelVersions: labelVersions ?? [],
      structure: inner.map((each) => `(${each.base.oid} ${each.labelVersions.join()} ${each.structure})`).join(''),
      definedBy: [labels ? oid : relation, ...inner.flatMap(({ definedBy }) => definedBy)].filter((each) => each !== 0),
    };
  };
  return typeOf;
};
