import { expect, test } from '@jest/globals';
import { Partition } from '../testing/searched-partition.js';
import { deletionQueryOf } from '../topics/deletion-query.js';
import type { QueryOptions } from './query-types.js';
import { cursorAfter, findRequestOf, queryOf, usesOperators } from './query.js';

test.each<[unknown, string]>([
  [{ where: { author: undefined } }, 'where.author is undefined'],
  [{ where: { author: ['a', undefined] } }, 'where.author is undefined'],
  [{ where: { at: new Date(NaN) } }, 'where.at is no date'],
  [{ orderBy: 'at', to: new Date(8.64e15) }, 'the years 0 to 9999'],
  [{ where: { $key: 1 } }, 'has only texts'],
  [{ where: { a: Array.from({ length: 10_001 }, () => 1) } }, 'at most 10000 values'],
  [{ where: [] }, 'where is an object'],
  [{ where: null }, 'where is an object'],
  [{ author: 'ann' }, 'author is no option of find'],
  [{ where: { at: {} } }, 'where.at needs a value, or one of the operators'],
  [{ where: { at: { mode: 'insensitive' } } }, 'where.at needs a value'],
  [{ where: { at: { in: [1] } } }, 'has no operator in; there are equals, not'],
  [{ where: { at: { in: [1] } } }, "Give the list itself, as { state: ['open', 'new'] }"],
  [{ where: { at: { notIn: [1] } } }, "Use the operator not, as { state: { not: ['open', 'new'] } }"],
  [{ where: { tags: { has: 'a' } } }, "Give the element itself, as { tags: 'bug' }"],
  [{ where: { tags: { constructor: 'a' } } }, "a nested field is written as 'tags.constructor'"],
  [{ where: { tags: { isEmpty: 'true' } } }, 'where.tags.isEmpty is true or false'],
  [{ where: { $key: { isEmpty: false } } }, 'where.$key.isEmpty is for lists'],
  [{ where: { title: { endsWith: 1 } } }, 'where.title.endsWith is a text'],
  [{ where: { or: Array.from({ length: 17 }, () => ({ a: { endsWith: 'x' } })) } }, 'at most 16 conditions with'],
  [{ where: { room: { name: 'a' } } }, "a nested field is written as 'room.name'"],
  [{ where: { at: { gt: undefined } } }, 'where.at.gt is undefined'],
  [{ where: { at: { not: undefined } } }, 'where.at.not is undefined'],
  [{ where: { $key: { startsWith: undefined } } }, 'where.$key.startsWith is undefined'],
  [{ where: { at: { gt: null } } }, 'is a text, a number or a date'],
  [{ where: { at: { gt: 1, lt: 'z' } } }, 'bounds of different types'],
  [{ where: { at: { gt: 'a', mode: 'insensitive' } } }, 'does not go with gt'],
  [{ where: { token: { equals: null } } }, 'neither null nor a list'],
  [{ where: { token: { equals: ['a', 'b'] } } }, 'neither null nor a list'],
  [{ where: { token: { equals: { not: '' } } } }, 'where.token.equals is no text'],
  [{ where: { title: { contains: 1 } } }, 'where.title.contains is a text'],
  [{ where: { tags: { all: 'a' } } }, 'where.tags.all is a list'],
  [{ where: { at: { not: { not: 1 } } } }, 'cannot hold another not'],
  [{ where: { or: [{ a: 1 }, {}] } }, 'where.or[1] is empty'],
  [{ where: { or: [{ a: 1 }, false] } }, 'where.or[1] is an object'],
  [{ where: { OR: [{ a: 1 }] } }, 'where.OR is no operator: all conditions'],
  [{ where: { AND: [{ a: 1 }] } }, 'where.AND is no operator'],
  [{ where: { NOT: { a: 1 } } }, 'where.NOT is no operator'],
  [{ where: { or: { a: 1 } } }, 'where.or is a list of alternatives'],
  [{ where: { where: { a: 1 } } }, 'first takes the conditions themselves'],
  [{ where: { at: { lt: Infinity } } }, 'where.at.lt is no finite number'],
  [{ where: { or: [{ or: [{ or: [{ or: [{ or: [{ a: 1 }] }] }] }] }] } }, 'at most 4 levels of or'],
  [{ where: { or: Array.from({ length: 101 }, () => ({ a: 1 })) } }, 'at most 100 conditions'],
  [{ where: { or: Array.from({ length: 17 }, () => ({ a: { contains: 'x' } })) } }, 'at most 16 conditions with'],
  [{ where: { a: { contains: 'İ'.repeat(2_000_001), mode: 'insensitive' } } }, 'at most 2000000 characters with'],
  [{ where: { a: { not: { all: ['İ'.repeat(2_000_000), 'a'] }, mode: 'insensitive' } } }, 'at most 2000000 characters'],
  [{ orderBy: ['priority', 'desc'] }, "as [['priority', 'desc'], 'due']"],
  [{ orderBy: [{ priority: 'desc' }] }, "as [['priority', 'desc'], 'due']"],
  [{ orderBy: ['a', ['a', 'desc']] }, 'names a field twice'],
  [{ nulls: 'none' }, 'first or last'],
  [{ orderBy: 'a', nulls: 'last', cursor: cursorAfter(Buffer.from('a'), queryOf({ orderBy: 'a' })) }, 'this order'],
  [{ order: 'DESC' }, 'asc or desc'],
  [{ from: '2026' }, 'from needs orderBy'],
  [{ orderBy: '$key', from: 1 }, 'which is a text'],
  [{ orderBy: 'a', from: 1, to: 'b' }, 'another type'],
  [{ limit: '20' }, 'limit is a whole number'],
  [{ offset: 100_001 }, 'from 0 to 100000'],
  [{ cursor: 'abcdefgh' }, 'cursor is not that of a page'],
  [{ order: 'desc', cursor: cursorAfter(Buffer.from('a'), findRequestOf({}).query) }, 'with this order'],
])('a wrong query is refused with its reason (%#)', (options, problem) => {
  expect(() => findRequestOf(options)).toThrow(problem);
});

test('a query of 0.5.0 keeps its form and its cursors, also on a field named or', () => {
  const query = queryOf({ where: { or: 'a', b: [] }, orderBy: 'desc', order: 'desc' });
  expect(query).toEqual({
    where: { or: ['a'], b: [] },
    prefix: '',
    orderBy: 'desc',
    order: 'desc',
    from: null,
    to: null,
  });
  expect(usesOperators(query)).toBe(false);
  expect(cursorAfter(Buffer.from('k'), query)).toBe('EBJNq2s');
  const partition = new Partition([['or']]);
  partition.put(Object.entries({ x: { or: 'a' }, y: { or: 'b' }, z: { or: null } }));
  const keysOf = (or: unknown) => partition.find({ where: { or } } as QueryOptions).keys.join('');
  expect([keysOf('a'), keysOf(['b', null]), keysOf([]), keysOf({ gt: 'a' })]).toEqual(['x', 'yz', '', 'y']);
  expect(keysOf([{ or: 'a' }, { or: null }])).toBe('xz');
});

test.each<QueryOptions>([{ where: { a: { not: 1 } } }, { where: { or: [{ a: 1 }] } }, { orderBy: 'a', nulls: 'last' }])(
  '%j has a form that a node of 0.5.0 refuses',
  (options) => {
    const { where, orderBy } = queryOf(options);
    const isPlain = Object.values(where).every((values) => Array.isArray(values) && typeof values[0] !== 'object');
    expect([isPlain && typeof orderBy === 'string', usesOperators(queryOf(options))]).toEqual([false, true]);
  },
);

test('the beginning of $key is a prefix, and so counts for rights', () => {
  expect(queryOf({ where: { $key: { startsWith: 'acme/' } } })).toEqual(queryOf({ prefix: 'acme/' }));
  expect(queryOf({ where: { $key: { startsWith: 'acme/', mode: 'insensitive' } } }).prefix).toBe('');
  expect(queryOf({ where: { $key: { startsWith: 'other/' } }, prefix: 'acme/' }).prefix).toBe('acme/');
});

test('a small partition names the index that a query lacks', () => {
  const partition = new Partition([['tenant']]);
  partition.put([['k', { tenant: 'a', at: 1 }]]);
  const lacking = (options: QueryOptions) => partition.find(options).missingIndex?.by;
  expect(lacking({ where: { author: 'a', title: { contains: 'x' } }, orderBy: 'at' })).toEqual([
    ['author', 'at', 'title'],
  ]);
  expect(lacking({ where: { tenant: 'a', at: 1 } })).toEqual([['tenant', 'at']]);
  expect(lacking({ prefix: 'k', orderBy: 'at' })).toEqual([['at']]);
  expect(lacking({ where: { or: [{ tenant: 'a' }, { author: 'a' }] } })).toEqual([['author']]);
  partition.table.unique = [['tenant']];
  expect(lacking({ where: { tenant: null, at: 1 } })).toEqual([['tenant', 'at']]);
  for (const served of [{}, { where: { tenant: 'a', at: 1 } }, { where: { $key: 'k', at: 1 } }, { where: { or: [] } }])
    expect(lacking(served)).toBeUndefined();
});

test.each([[[]], [[['tags']]]])('isEmpty tells an empty list from null and from objects, with the indexes %j', (by) => {
  const partition = new Partition(by);
  const rows = { e: [], l: ['a', 'b'], m: undefined, n: null, o: [{ sku: 1 }], p: [[]], t: [''] };
  partition.put(Object.entries(rows).map(([key, tags]) => [key, { tags }]));
  const keysOf = (tags: object) => partition.find({ where: { tags } }).keys.join('');
  partition.parsed = 0;
  expect([keysOf({ isEmpty: true }), keysOf({ isEmpty: false })]).toEqual(['e', 'lopt']);
  expect(partition.parsed === 0).toBe(by.length > 0);
  expect([keysOf({ not: { isEmpty: true } }), keysOf({ not: { isEmpty: false } })]).toEqual(['lmnopt', 'emn']);
  expect([keysOf({ isEmpty: true, equals: 'a' }), keysOf({ isEmpty: false, not: 'a' })]).toEqual(['', 'opt']);
});

test('endsWith finds the end of a text, of an element or of a key', () => {
  const partition = new Partition();
  partition.put(Object.entries({ a: { to: 'ann@x.de' }, b: { to: ['x.de.', 'BOB@X.DE'] }, c1: { to: 1 } }));
  const keysOf = (where: QueryOptions['where']) => partition.find({ where }).keys.join('');
  expect(keysOf({ to: { endsWith: 'x.de' } })).toBe('a');
  expect(keysOf({ to: { endsWith: 'x.de', contains: 'bob', mode: 'insensitive' } })).toBe('b');
  expect([keysOf({ to: { endsWith: '1' } }), keysOf({ $key: { endsWith: '1' } })]).toEqual(['', 'c1']);
});

test('a deletion refuses an empty end, which every text has', () => {
  expect(() => deletionQueryOf({ where: { to: { endsWith: '' } } })).toThrow('no condition that excludes an entry');
});
