import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { declaredFields, shapeOf, skeletonOf, type JsonSchema } from './json-schema';

const described = (schema: z.ZodType): JsonSchema => schema['~standard'].jsonSchema.input({ target: 'draft-07' });

const order = z.object({
  state: z.enum(['open', 'paid']),
  to: z.object({ city: z.string(), 'zip code': z.string().nullable() }),
  lines: z.array(z.object({ quantity: z.int().min(1).max(99) })),
  mail: z.email().optional(),
});

test('a skeleton has the required fields, with values of their types', () => {
  const skeleton: unknown = JSON.parse(skeletonOf(described(order)));
  expect(skeleton).toEqual({ state: 'open', to: { city: '', 'zip code': '' }, lines: [{ quantity: 1 }] });
});

test('a shape names the fields with their types and bounds', () => {
  expect(shapeOf(described(order)).replace(/\s+/g, ' ')).toBe(
    '{ state: "open" | "paid" to: { city: string "zip code": string | null } lines: [{ quantity: integer (≥ 1, ≤ 99) }, …] mail?: string (email) }',
  );
});

test('the fields of a schema are named like those of rows', () => {
  expect(declaredFields(described(order), 3)).toEqual(['state', 'to.city', 'to."zip code"', 'lines', 'mail']);
});

test('a schema that contains itself has a finite shape and skeleton', () => {
  const tree: z.ZodType = z.lazy(() => z.object({ children: z.array(tree) }));
  const schema = described(z.object({ tree }));
  expect(JSON.parse(skeletonOf(schema))).toEqual({ tree: { children: [] } });
  expect(shapeOf(schema).replace(/\s+/g, ' ')).toBe('{ tree: { children: [any, …] } }');
});

test('a shape has patterns, steps and the lengths of lists', () => {
  const schema = z.object({
    card: z.string().regex(/^C\d+$/),
    both: z.string().regex(/a/).regex(/b/),
    cents: z.number().multipleOf(5),
    tags: z.array(z.string()).max(3),
  });
  expect(shapeOf(described(schema)).replace(/\s+/g, ' ')).toBe(
    '{ card: string (matches /^C\\d+$/) both: string (matches /a/, matches /b/) cents: number (multiple of 5) tags: [string, …] (length ≤ 3) }',
  );
});
