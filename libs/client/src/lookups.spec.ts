import { expect, test } from '@jest/globals';
import { lookupCheckOf } from './lookups.js';

const UNIQUE = [['token'], ['team', 'profile.nick']];

const check = (where: unknown, orderBy?: string): void => lookupCheckOf({ where, orderBy })?.('users', UNIQUE);

test.each<[where: object, field: string, operator: string]>([
  ...['not', 'gt', 'gte', 'lt', 'lte', 'startsWith', 'contains'].map((name): [object, string, string] => [
    { token: { [name]: '' } },
    'token',
    name,
  ]),
  [{ token: { all: [] } }, 'token', 'all'],
  [{ token: { mode: 'insensitive', equals: 'a', not: 'b' } }, 'token', 'not'],
  [{ token: Object.assign(Object.create(null), { not: '' }) }, 'token', 'not'],
  [{ token: { not: null }, age: 5, or: [{ age: 5 }] }, 'token', 'not'],
  [{ team: 'red', 'profile.nick': { not: '' } }, 'profile.nick', 'not'],
  [{ team: { not: '' }, 'profile.nick': null }, 'team', 'not'],
])('the lookup %j is refused', (where, field, operator) => {
  expect(() => check(where)).toThrow(`where.${field} takes a value or equals, and no "${operator}", because`);
});

test.each<[where: object, orderBy?: string]>([
  [{ token: { not: '' } }, '$key'],
  [{ team: { not: '' } }, undefined],
  [{ token: 'a', team: { not: '' } }, undefined],
  [{ $key: { startsWith: 'acme/' } }, undefined],
  [{ or: [{ token: { not: '' } }] }, undefined],
])('%j with the order %s has no operator on the fields of a lookup', (where, orderBy) => {
  expect(() => check(where, orderBy)).not.toThrow();
});

test('values, null, lists, dates and equals need no declaration to pass', () => {
  for (const token of ['a', null, ['a', 'b'], new Date(0), { equals: 'a', mode: 'insensitive' }])
    expect(lookupCheckOf({ where: { token } })).toBeNull();
});
