import { expect, test } from '@jest/globals';
import { queryOf, topic, type Operators, type Where } from '#views';
import { z } from 'zod';
import { op, refuseUnmarked } from './marked-operators.js';
import { TidelineClient } from './tideline-client.js';

class Body {
  not = '';
}

test.each<[where: object, parameter: string]>([
  [{ name: JSON.parse('{ "not": "" }') }, 'where.name'],
  [{ name: { equals: 'ann' } }, 'where.name'],
  [{ name: Object.assign(Object.create(null), { not: '' }) }, 'where.name'],
  [{ name: new Body() }, 'where.name'],
  [{ name: JSON.parse(JSON.stringify(op({ not: '' }))) }, 'where.name'],
  [{ $key: { startsWith: '' } }, 'where.$key'],
  [{ name: op({ not: { startsWith: 'x' } }) }, 'where.name.not'],
  [{ or: [{ age: 1 }, { or: [{ name: { not: '' } }] }] }, 'where.or[1].or[0].name'],
  [{ or: { not: '' } }, 'where.or'],
])('the operators in %j lack their mark', (where, parameter) => {
  expect(() => refuseUnmarked({ where })).toThrow(`${parameter} is an object, and not a value`);
});

test('values and marked operators pass, also those of a spread or of another copy of the package', () => {
  const where = {
    name: op({ not: op({ contains: 'test' }), mode: 'insensitive' }),
    age: { ...op({ gt: 1 }), lt: 5 },
    team: { startsWith: 'r', [Symbol.for('tideline.operators')]: true },
    or: [{ at: new Date(0) }, { tags: ['a', null] }, { due: null }],
  };
  expect(() => refuseUnmarked({ where })).not.toThrow();
  expect(queryOf({ where })).toStrictEqual(queryOf(JSON.parse(JSON.stringify({ where }))));
});

test('a where that is nested without end gets the error of its limit', () => {
  const where = { or: [] as object[] };
  where.or.push(where);
  expect(() => refuseUnmarked({ where })).toThrow('where has at most 4 levels of or');
});

test('op marks a copy, and takes only an object', () => {
  const given = { gt: 2 };
  op(given);
  expect(() => refuseUnmarked({ where: { age: given } })).toThrow('where.age is an object');
  for (const wrong of ['a', null, undefined, [1]]) expect(() => op(wrong as never)).toThrow('the argument of op is');
});

test('the condition of a unique is the same with and without marks', () => {
  const value = z.object({ email: z.string(), age: z.int() });
  const { uniqueWhere } = topic('users', { value, unique: [{ fields: 'email', where: { age: op({ gt: 17 }) } }] });
  expect(uniqueWhere).toStrictEqual([{ age: { gt: 17 } }]);
});

test('the compiler checks marked operators against their field', () => {
  type Row = { age: number; state: 'open' | 'done'; due: Date | null; tags: string[] };
  const adult = op({ gte: 18 });
  const fitting: Where<Row>[] = [
    { age: adult, state: op({ not: ['done'] }), due: op({ lt: new Date(0), not: null }) },
    { tags: op({ all: ['a'], not: op({ startsWith: 'x' }), mode: 'insensitive' }), $key: op({ equals: 'k' }) },
    // @ts-expect-error The field is a number.
    { age: op({ gt: '2' }) },
    // @ts-expect-error A number has no beginning.
    { age: op({ startsWith: '2' }) },
    // @ts-expect-error The field never has this value.
    { state: op({ equals: 'closed' }) },
    // @ts-expect-error The mistake is within not.
    { age: op({ not: op({ gt: '2' }) }) },
  ];
  for (const where of fitting) expect(() => refuseUnmarked({ where })).not.toThrow();
  // @ts-expect-error There is no such operator.
  expect(() => refuseUnmarked({ where: { age: op({ gt: 1, below: 5 }) } })).toThrow('has no operator below');
});

test.each(['Marked', true, null])('connect refuses the option operators: %j', async (operators) => {
  await expect(TidelineClient.connect({ addresses: ['no:port'], operators: operators as never })).rejects.toMatchObject(
    {
      code: 'bad-option',
      message: expect.stringContaining("operators is 'marked'"),
    },
  );
});

test('the compiler takes isEmpty for any list, and endsWith for texts', () => {
  type Row = { title: string; age: number; tags?: string[]; items: { sku: string }[] };
  const ofText: Operators<string> = op({ endsWith: 'x' });
  const fitting: Where<Row>[] = [
    { title: ofText, tags: ofText },
    { tags: op({ not: op({ isEmpty: false }) }), items: op({ isEmpty: true }) },
    // @ts-expect-error A text is no list.
    { title: op({ isEmpty: true }) },
    // @ts-expect-error A number has no end.
    { age: op({ endsWith: '2' }) },
    // @ts-expect-error No element of the list is a text.
    { items: 'tea' },
  ];
  const ofUnknownRow: Where<unknown> = { tags: op({ isEmpty: true }) };
  for (const where of [...fitting, ofUnknownRow]) expect(() => refuseUnmarked({ where })).not.toThrow();
});
