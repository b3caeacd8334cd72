import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { OID, toJsonOf, warningsOfField } from '#postgres';
import { declaredFieldOf, followedTopicOf, topic } from '#views';

const TIME = 'timestamp with time zone';
const TEXT_OID = 25;
const OIDS: Record<string, number> = {
  ...OID,
  boolean: OID.bool,
  integer: OID.int4,
  bigint: OID.int8,
  [TIME]: OID.timestamptz,
};

/** A type that ends with `?` is nullable, and `state` is an enum. */
const warningsOf = (type: string, v: z.ZodType): string[] => {
  const declared = type.replace('?', '');
  const scalar = declared.replace('[]', '');
  const element = { oid: OIDS[scalar.replace(/\(.*/, '')] ?? TEXT_OID, element: null };
  const base = scalar === declared ? element : { oid: 0, element };
  const column = {
    name: 'v',
    base,
    labels: scalar === 'state' ? '["open","void"]' : '',
    isNullable: type !== declared,
  };
  const rows = topic('rows', { value: z.object({ v, other: z.email() }), postgres: { table: 'rows' } });
  const toJson = toJsonOf(base, followedTopicOf(rows)!.fields[0].isNumber);
  return warningsOfField(
    { name: 'v', column, toJson },
    { declared, scalar, type: scalar, sizes: [], isNotNull: false, hasLooseCollation: false },
    declaredFieldOf(rows, 'v'),
  );
};

test.each<[string, string, z.ZodType]>([
  [`${TIME}?`, 'turns into "1970-01-01T00:00:00.000Z"', z.coerce.date()],
  [`${TIME}?`, 'turns into "1970', z.union([z.coerce.date(), z.null()])],
  ['integer?', 'turns into 0', z.coerce.number()],
  ['text?', 'turns into "null"', z.coerce.string()],
  ['text?', 'can be null, which the field v refuses', z.string().optional()],
  ['money', 'in the form "$12.50"', z.coerce.number()],
  ['integer', 'such as z.number()', z.string()],
  ['boolean', 'such as z.boolean()', z.int()],
  [TIME, 'such as z.string()', z.number()],
  ['date', 'in the form "2025-03-01"', z.iso.datetime()],
  ['numeric(8,2)', 'in the form 1.5', z.int()],
  ['integer[]', 'such as z.array(z.number())', z.array(z.string())],
  ['text[]', 'such as z.array(z.string())', z.string()],
  ['text', 'such as z.string()', z.array(z.string())],
  ['text', 'such as z.string()', z.object({ a: z.int() })],
  ['state[]', 'can be "void"', z.array(z.enum(['open']))],
  ['numeric(18,2)', 'can lose digits', z.number()],
  ['numeric[]', 'can lose digits', z.array(z.number())],
  ['bigint', 'can lose digits', z.coerce.number()],
  ['regclass', 'is renamed', z.string()],
  ['citext', 'ignores case in SQL', z.string()],
  ['citext[]', 'ignores case in SQL', z.array(z.email())],
  ['bpchar', 'is filled with spaces', z.string()],
  ['money', 'neither adds nor orders', z.string()],
  ['interval', 'P10D is less than P2D', z.string()],
])('a column of the type %s gets the warning: %s', (type, warning, field) => {
  expect(warningsOf(type, field)).toEqual([expect.stringContaining(warning)]);
});

test.each<[string, z.ZodType[]]>([
  ['text', [z.email(), z.uuid(), z.enum(['a']), z.iso.datetime(), z.coerce.date(), z.coerce.number().min(1000)]],
  ['text?', [z.unknown(), z.email().nullish(), z.nullable(z.string()).transform((text) => text ?? '')]],
  ['text[]', [z.array(z.email()).min(2)]],
  ['uuid', [z.uuid(), z.uuidv7()]],
  ['integer', [z.int().min(1_000_000), z.literal([7, 8]), z.coerce.string()]],
  ['bigint', [z.int(), z.number(), z.string()]],
  ['numeric(15,2)', [z.number().negative(), z.string().regex(/\.\d\d$/)]],
  ['numeric', [z.string(), z.int()]],
  [TIME, [z.iso.datetime(), z.coerce.date().min(new Date('2026-01-01'))]],
  [`${TIME}?`, [z.coerce.date().nullable()]],
  ['date[]', [z.array(z.iso.date()).min(2), z.tuple([z.iso.date(), z.iso.date()]), z.array(z.coerce.date())]],
  ['state[]', [z.array(z.array(z.enum(['open', 'void']))), z.array(z.string()).min(2)]],
  ['bytea', [z.base64()]],
  ['citext', [z.string().toLowerCase()]],
  ['bpchar', [z.string().trim()]],
  ['jsonb', [z.object({ a: z.int() }), z.array(z.string())]],
])('sensible fields for a column of the type %s get no warning', (type, fields) => {
  expect(fields.flatMap((field) => warningsOf(type, field))).toEqual([]);
});
