import { expect, test } from '@jest/globals';
import { codeOfQuery, findQueryOf, prefersFind, whereOfTexts, type Ordering } from './find-query';

const BY_KEY: Ordering = { keys: [], hasNullsLast: false };

test('a query has the prefix and all sort keys', () => {
  const keys = [
    ['priority', 'desc'],
    ['due', 'asc'],
  ] as const;
  expect(findQueryOf('a=b', 'k', { keys, hasNullsLast: true })).toEqual({
    where: { a: ['b'] },
    prefix: 'k',
    orderBy: keys,
    nulls: 'last',
  });
});

test.each([
  ['to."zip code"=12 id="7" zip=007', { 'to.zip code': [12, '12'], id: ['7'], zip: ['007'] }],
  ['labels=bug labels="u i" labels=x', { labels: { all: ['bug', 'u i', 'x'] } }],
  ['ids=1 ids=2', { ids: [1, '1'], or: [{ ids: [2, '2'] }] }],
  ['who!=me who!=null', { who: { not: ['me', null, 'null'] } }],
  ['at>=5 at<9 day<=2027-01-04', { at: { gte: 5, lt: 9 }, day: { lte: '2027-01-04' } }],
  ['at>5 at>7', { at: { gt: 5 }, or: [{ at: { gt: 7 } }] }],
  ['a^=x b*=12', { a: { startsWith: 'x' }, b: { contains: '12' } }],
  ['a~=x a~*=y', { a: { equals: 'x', mode: 'insensitive' }, or: [{ a: { contains: 'y', mode: 'insensitive' } }] }],
  ['a~!=x b~=1', { a: { not: ['x'], mode: 'insensitive' }, b: [1, '1'] }],
  ['a=x b=y or c=z', { a: ['x'], or: [{ b: ['y'] }, { c: ['z'] }] }],
  [
    'a=x or b=x c=x or d=x',
    {
      or: [
        { a: ['x'], or: [{ c: ['x'] }, { d: ['x'] }] },
        { b: ['x'], or: [{ c: ['x'] }, { d: ['x'] }] },
      ],
    },
  ],
  ['or=x', { or: ['x'] }],
])('all terms of %s must match', (conditions, where) => {
  expect(findQueryOf(conditions, '', BY_KEY)).toEqual({ where });
});

test.each([
  'lines.0.qty>1',
  'lines.length=2',
  'id=12345678901234567891',
  'n>1e3',
  '$key=a',
  'or=x a=1 or b=1',
  'a*=1 a*=2 a*=3 a*=4 a*=5 a*=6',
])('%s is no query', (conditions) => {
  expect(findQueryOf(conditions, '', BY_KEY)).toBeNull();
});

test.each([
  [null, false],
  ['at>1 title*=null', true],
  ['at=null', false],
  ['at="7"', false],
  ['at>007', false],
  ['author=a at=null', true],
  ['author=a at!=null', false],
])('without an order, %s goes to find: %s', (conditions, isFound) => {
  expect(prefersFind(conditions, [['author', 'at']])).toBe(isFound);
});

test('a comparison with a number asks whether its field holds texts', () => {
  expect(whereOfTexts('a=x day>2027-01-04')).toBeNull();
  expect(whereOfTexts('a=x n>1 n<5')).toEqual({ a: ['x'], n: { gte: '' } });
  expect(whereOfTexts('n>1 or a=x m<2')).toEqual({ or: [{ n: { gte: '' } }, { m: { gte: '' } }] });
});

test('the code of a query marks its operators, also in alternatives, and is JSON otherwise', () => {
  const plain = { where: { state: ['open', null] }, prefix: 'acme/' };
  expect(codeOfQuery(plain)).toBe(JSON.stringify(plain));
  expect(codeOfQuery({ where: { qty: { gt: 2 }, or: [{ a: ['x'] }, { b: { not: ['y'] } }] }, nulls: 'last' })).toBe(
    '{"where":{"qty":op({"gt":2}),"or":[{"a":["x"]},{"b":op({"not":["y"]})}]},"nulls":"last"}',
  );
});

test.each([
  ['at<2027-01-05 day<2027-01-05', { at: { lt: '2027-01-05T00:00:00.000Z' }, day: { lt: '2027-01-05' } }],
  ['in.at=2027-01-05T01:00+01:00', { 'in.at': ['2027-01-05T00:00:00.000Z'] }],
  ['at<2027-02-31', { at: { lt: '2027-02-31' } }],
  ['at<2027-13-01', { at: { lt: '2027-13-01' } }],
  ['at<2027-01-05T25:00Z', { at: { lt: '2027-01-05T25:00Z' } }],
  ['at<2027-01-05T09:00', { at: { lt: '2027-01-05T09:00' } }],
  ['at^=2027-01-05', { at: { startsWith: '2027-01-05' } }],
])('only a certain moment in a field of dates gets its full form: %s', (conditions, where) => {
  const at = { anyOf: [{ 'x-text': 'instant' }, { type: 'null' }] };
  const schema = { properties: { at, day: { type: 'string' }, in: { properties: { at } } } };
  expect(findQueryOf(conditions, '', BY_KEY, schema)).toEqual({ where });
});
