import { OID } from './column-json.js';
import type { PostgresConnection } from './connection.js';
import { hasOwnForm, isDeclaredAsNumber } from './key-forms.js';
import { zoneOf } from './local-times.js';
import type { Column } from './table-catalog.js';
import type { TableShape } from './table-shapes.js';

/** The pairs of columns of the foreign keys between these tables. */
const REFERENCES = `
  select conrelid child, c.attnum child_column, confrelid parent, p.attnum parent_column, c.atttypmod = p.atttypmod and p.atttypmod >= 0 is_same_size,
    exists (select from pg_collation where oid = p.attcollation and not collisdeterministic) is_loose
  from pg_constraint cross join unnest(conkey, confkey) pair(own, other)
  join pg_attribute c on (c.attrelid, c.attnum) = (conrelid, own) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, other)
  where contype = 'f' and conrelid = any($1) and confrelid = any($1)`;

/** Equal values have the same form in all types of one of these lists. */
const KINDRED = [
  ['int2', 'int4', 'int8'],
  ['text', 'varchar'],
];

interface Side {
  readonly shape: TableShape;
  readonly column: Column;
}

export interface KeyWarning {
  readonly topic: string;
  readonly detail: string;
}

/** Returns what to do if a field can differ from the key that it refers to, even with `keys: 'fields'`; otherwise null. */
const remedyOf = (
  child: Side,
  parent: Side,
  { is_same_size, is_loose }: Record<string, string | null>,
): string | null => {
  const [own, other] = [child.column.baseName, parent.column.baseName];
  if (other === 'citext') return 'PostgreSQL ignores their case, so join by the field in lower case';
  if (parent.column.base.oid === OID.numeric) {
    const numbers = [child, parent].filter(({ shape, column }) => isDeclaredAsNumber(shape, column) ?? true).length;
    if (numbers === 2 || (numbers === 0 && is_same_size === 't')) return null;
    return 'Declare both columns as numbers, or give them the same scale and declare both as texts';
  }
  const isKindred = own === other || KINDRED.some((types) => types.includes(own) && types.includes(other));
  if (!isKindred || (other === 'bpchar' && is_same_size !== 't')) return 'Give both columns the same type';
  if (other === 'timestamp' && zoneOf(child.shape.topic) !== zoneOf(parent.shape.topic))
    return 'Give both topics the same postgres.timeZone';
  const isLoose = is_loose === 't' || ['interval', 'jsonb'].includes(other) || parent.column.base.element !== null;
  return isLoose
    ? "PostgreSQL takes different texts of this column as equal, so the join's function has to make the key's text"
    : null;
};

const warningsOfTable = (shape: TableShape): KeyWarning[] => {
  const { topic, table, keys, mayBePublished } = shape;
  const unlike = topic.keys === 'fields' ? undefined : keys.find((column) => hasOwnForm(shape, column));
  return [
    unlike !== undefined &&
      `its keys have PostgreSQL's text of the column ${unlike.name}, and a field of the type ${unlike.baseName} can have another form. A join by a foreign key then finds no row. To change the keys, declare postgres: { keys: 'fields' }`,
    mayBePublished &&
      table!.serverVersion >= 180_000 &&
      table!.parts.some(({ identity }) => identity === 'full') &&
      `table ${topic.origin} has REPLICA IDENTITY FULL. If a migration adds a virtual generated column, PostgreSQL refuses its updates and deletions until it has left the publication. Choose another replica identity before such a migration`,
  ].flatMap((detail) => (detail === false ? [] : { topic: topic.name, detail }));
};

/** Returns the dry run's warnings about keys and replica identities, above all of keys that a join would not find. */
export const keyWarningsOf = async (
  connection: PostgresConnection,
  shapes: readonly TableShape[],
): Promise<KeyWarning[]> => {
  const references = await connection.rows(REFERENCES, [shapes.flatMap(({ table }) => table?.oid ?? [])]);
  const keys = shapes.flatMap((shape) => shape.keys.map((column) => ({ shape, column })));
  const fields = shapes.flatMap((shape) => shape.fields.map(({ column }) => ({ shape, column })));
  const ofReferences = references.flatMap((reference) => {
    const among = (sides: readonly Side[], end: 'child' | 'parent'): Side[] =>
      sides.filter(
        ({ shape, column }) =>
          shape.table!.oid === Number(reference[end]) && column.number === Number(reference[`${end}_column`]),
      );
    return among(fields, 'child').flatMap((child) =>
      among(keys, 'parent').flatMap((parent) => {
        const remedy = remedyOf(child, parent, reference);
        const detail = `column ${child.column.name} refers to the key ${parent.column.name} of topic ${parent.shape.topic.name}, but their texts can differ, and a join then finds no row. ${remedy}`;
        return remedy === null ? [] : { topic: child.shape.topic.name, detail };
      }),
    );
  });
  return [...shapes.flatMap(warningsOfTable), ...ofReferences];
};
