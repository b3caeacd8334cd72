import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { queryOf } from '../queries/query.js';
import { checkFields } from './query-fields.js';
import type { Schema } from './schema.js';
import { topic } from './topic.js';

const booking = z.object({
  size: z.int().nullable(),
  start: z.coerce.date(),
  tags: z.array(z.string()),
  room: z.object({ name: z.string() }).optional(),
  items: z.array(z.object({ sku: z.string() })),
  state: z.enum(['open', 'closed']).nullable(),
  extra: z.record(z.string(), z.number()),
  code: z.string().transform(Number),
});
const check = (value: Schema, query: object) => () => checkFields(topic('t', { value }), queryOf(query));

test.each([
  { where: { size: ['4', 4], tags: 'a', 'room.name': null, 'extra.any': 1, code: 7, $key: 'k', start: [] } },
  { where: { start: new Date(5) }, orderBy: 'start', from: '2029-01-01T22:00:00.000Z' },
  { where: { size: { gt: 1, not: null }, or: [{ tags: { all: ['a'] } }, { or: [] }] }, orderBy: ['size', 'start'] },
  { where: { state: { not: ['open', null] }, or: [{ state: { not: 'OPEN', mode: 'insensitive' } }] } },
  { where: { tags: { isEmpty: true }, items: { isEmpty: false }, code: { isEmpty: true }, state: { endsWith: 'n' } } },
])('a query that may match passes (%#)', (query) => {
  expect(check(booking, query)).not.toThrow();
});

test.each<[object, string]>([
  [{ where: { key: 'k' } }, 'field key of topic t is not in its schema; there are $key, size, start'],
  [{ where: { 'room.nam': 'a' } }, 'room.nam of topic t is not in'],
  [{ orderBy: 'strat' }, 'strat of topic t is not in'],
  [{ where: { size: '4' } }, 'has the type integer or null, and not string'],
  [{ where: { tags: 1 } }, 'has the type string, and not number'],
  [{ orderBy: 'start', to: '2029-01-01T23:00:00+05:00' }, 'in the form 2029-01-01T18:00:00.000Z'],
  [{ orderBy: 'start', from: 1000 }, 'in the form 1970-01-01T00:00:01.000Z'],
  [{ orderBy: ['size', ['strat', 'desc']] }, 'strat of topic t is not in'],
  [{ where: { or: [{ size: 1 }, { sise: 1 }] } }, 'sise of topic t is not in'],
  [{ where: { size: { not: '4' } } }, 'has the type integer or null, and not string'],
  [{ where: { size: { not: { contains: '4' } } } }, 'has the type integer or null, and not string'],
  [{ where: { tags: { all: ['a', 1] } } }, 'has the type string, and not number'],
  [{ where: { start: { lt: '2029-01-01' } } }, 'in the form 2029-01-01T00:00:00.000Z'],
  [{ where: { 'items.sku': 'tea' } }, 'lies within the list items'],
  [{ where: { state: { not: ['open', 'clsoed'] } } }, 'its values are open, closed'],
  [{ where: { size: { endsWith: '4' } } }, 'has the type integer or null, and not string'],
  [{ where: { 'room.name': { isEmpty: true } } }, "is no list, which isEmpty needs: an empty text is found by ''"],
  [{ where: { size: { not: { isEmpty: false } } } }, 'is no list'],
  [{ where: { OR: [] } }, 'where.OR is no operator: all conditions of one object must hold, alternatives go into'],
  [{ where: { or: [{ AND: [] }] } }, 'where.or[0].AND is no operator'],
])('a query that cannot match is refused with the reason (%#)', (query, problem) => {
  expect(check(booking, query)).toThrow(problem);
});

test('a schema that may give any field takes any query', () => {
  const open = [
    z.any(),
    booking.loose(),
    booking.transform((value) => value),
    z.union([booking, z.object({ other: z.string() })]),
  ];
  for (const value of open) expect(check(value, { where: { other: 'a' } })).not.toThrow();
});

test.each([
  [{ sise: null }, 'unique code: field sise of topic t is not in its schema'],
  [{ size: '4' }, 'unique code: field size of topic t has the type integer or null'],
])('the condition %j of a unique is refused, since it would exempt every row or none', (where, problem) => {
  expect(() => topic('t', { value: booking, unique: [{ fields: 'code', where }] } as never)).toThrow(problem);
});

test('a field that states the form of its texts refuses a whole value of another form, and takes any part', () => {
  const code = z.string().meta({ 'x-form': '^.{4}$', examples: ['a   '] });
  const value = z.object({ code: code.nullable() });
  for (const condition of ['😀/  ', null, { startsWith: 'e' }, { not: { contains: 'e' } }])
    expect(check(value, { where: { code: condition } })).not.toThrow();
  for (const condition of ['en', ['de  ', 'en'], { gt: 'en' }, { not: { lte: 'en' } }])
    expect(check(value, { where: { code: condition } })).toThrow(
      'such as "a   ", so give one of that form, and not "en"',
    );
});
