import { describe, expect, test } from '@jest/globals';
import { type } from 'arktype';
import * as v from 'valibot';
import { z } from 'zod';
import { declarationsAmong, topicsOf } from '../declarations.js';
import { events, table } from '../derived/sources.js';
import { count, sum } from '../derived/aggregate-calls.js';
import { testViews } from '../derived/test-views.js';
import { constraintsOf } from './constraints.js';
import { earlierFieldsTestOf } from './earlier-fields.js';
import { followedTopicOf } from './followed-topics.js';
import type { Schema } from './schema.js';
import { checkIndexable } from './topic-rows.js';
import { indexesOfTopic, topic, type DeclaredTopic } from './topic.js';

const order = z.object({ customer: z.string(), totalCents: z.int() });
const orders = topic('orders', { value: order, postgres: { table: 'shop.orders' } });
const mails = topic('mails', { events: { sent: order }, postgres: { outbox: 'outbox', columns: { key: 'id' } } });
const start = (...values: unknown[]) => topicsOf(declarationsAmong(values));
const unchecked = (options: object): DeclaredTopic => topic('t', options as never);

/** Returns whether each field is a number, by its name. */
const numbersOf = (value: Schema, columns?: Record<string, string>): Record<string, boolean> => {
  const { fields } = followedTopicOf(unchecked({ value, postgres: { table: 't', columns } }))!;
  return Object.fromEntries(fields.map(({ name, isNumber }) => [name, isNumber]));
};

describe('the declaration', () => {
  test('tells the origin, and the column of each field that names one', () => {
    expect(followedTopicOf(orders)).toEqual({
      name: 'orders',
      kind: 'table',
      origin: 'shop.orders',
      fields: [
        { name: 'customer', column: null, isNumber: false },
        { name: 'totalCents', column: null, isNumber: true },
      ],
    });
    expect(followedTopicOf(mails)!.fields.map(({ name, column }) => [name, column])).toEqual([
      ['key', 'id'],
      ['type', null],
      ['value', null],
    ]);
    const audit = topic('audit', { events: { seen: order }, postgres: { messages: 'audit' } });
    expect(followedTopicOf(audit)).toEqual({ name: 'audit', kind: 'messages', origin: 'audit', fields: [] });
    expect(followedTopicOf(topic('rows', { value: order, postgres: { into: 'rows' } }))).toBeNull();
  });

  test('tells of where and keys only if they are chosen, so that stored states stay equal', () => {
    const postgres = { table: 'shop.orders', keys: 'text', where: undefined } as const;
    expect(followedTopicOf(topic('orders', { value: order, postgres }))).toStrictEqual(followedTopicOf(orders));
    const value = z.object({ at: z.coerce.date() });
    const late = topic('t', { value, postgres: { table: 't', keys: 'fields', where: (row) => row.at.getTime() > 0 } });
    expect(followedTopicOf(late)).toMatchObject({ keys: 'fields', isFiltered: true });
    expect(followedTopicOf(late)).toBe(followedTopicOf(late));
    // @ts-expect-error The row has no such field.
    topic('t', { value, postgres: { table: 't', where: (row) => row.ta > 0 } });
    // @ts-expect-error Only a followed table has a filter.
    expect(() => topic('t', { value, postgres: { into: 't', where: () => true } })).toThrow('where goes only with');
  });

  test('has a timeZone only with a table, and only by its full name', () => {
    const declare = (timeZone: string) => topic('t', { value: order, postgres: { table: 't', timeZone } });
    expect(followedTopicOf(declare('Europe/Berlin'))).toMatchObject({ timeZone: 'Europe/Berlin' });
    for (const name of ['Berlin', 'EST', '+01:00', '']) expect(() => declare(name)).toThrow('the full name of a zone');
    const postgres = { outbox: 'outbox', timeZone: 'UTC' };
    expect(() => topic('t', { events: { seen: order }, postgres })).toThrow('timeZone goes only with');
  });

  test('of a link table needs no fields', () => {
    for (const value of [z.object({}), z.strictObject({}), v.object({}), type({})])
      expect(numbersOf(value)).toEqual({});
    expect(() => numbersOf(z.looseObject({}))).toThrow('must name each one');
  });

  test("makes a table's topic compacted unless it states a retention", () => {
    const retention = { ms: 1000, bytes: null };
    expect(orders.settings).toEqual({ compact: true });
    expect(topic('t', { value: order, retention, postgres: { table: 't' } }).settings).toEqual({ retention });
    expect(mails.settings).toEqual({});
  });

  test('finds the fields and numbers of zod, also behind references, transforms and unions', () => {
    const cents = z.int().meta({ id: 'followed-cents' });
    const tree: z.ZodType = z.lazy(() => z.union([z.number(), z.array(tree)]));
    const row = z.object({
      cents,
      maybe: z.number().nullish(),
      list: z.array(z.number()),
      tree,
      level: z.literal([1, 2]),
      either: z.union([z.number(), z.string()]),
      parsed: z.string().transform(Number),
      at: z.coerce.date(),
    });
    const numbers = { cents: true, maybe: true, list: true, tree: true, level: true };
    const expected = { ...numbers, either: false, parsed: false, at: false };
    expect(numbersOf(row)).toEqual(expected);
    expect(numbersOf(row.meta({ id: 'followed-row' }).refine(() => true))).toEqual(expected);
    const variants = z.union([z.object({ a: z.number(), b: z.number() }), z.object({ b: z.string() })]);
    expect(numbersOf(variants)).toEqual({ a: true, b: false });
  });

  test('finds the fields and numbers of ArkType', () => {
    const row = type({
      id: 'string',
      cents: 'number.integer > 0',
      'maybe?': 'number | null',
      level: '1 | 2',
      at: 'string.date.iso.parse',
      day: 'Date',
      even: type('number').narrow((number) => number % 2 === 0),
    });
    expect(numbersOf(row)).toEqual({
      id: false,
      cents: true,
      maybe: true,
      level: true,
      at: false,
      day: false,
      even: true,
    });
  });

  test('takes the fields of valibot from columns, and finds its numbers', () => {
    const row = v.object({
      id: v.string(),
      cents: v.pipe(v.number(), v.minValue(5)),
      list: v.nullable(v.array(v.number())),
      level: v.picklist([1, 2]),
      either: v.union([v.number(), v.literal('none')]),
    });
    const columns = Object.fromEntries(Object.keys(row.entries).map((name) => [name, name]));
    expect(numbersOf(row, columns)).toEqual({ id: false, cents: true, list: true, level: true, either: false });
    expect(() => numbersOf(row)).toThrow('postgres.columns must name each one');
  });

  test('does not compile with a misspelt field, with two origins, or with the origin of the other kind of topic', () => {
    // @ts-expect-error The field is misspelt.
    const misspelt = topic('t', { value: order, postgres: { table: 't', columns: { total: 'x' } } });
    expect(() => start(misspelt)).toThrow('postgres.columns names total, which is no field of it');
    // @ts-expect-error The field of valibot is misspelt.
    topic('t', { value: v.object({ id: v.string() }), postgres: { table: 't', columns: { di: 'x' } } });
    // @ts-expect-error The field of ArkType is misspelt.
    topic('t', { value: type({ id: 'string' }), postgres: { table: 't', columns: { di: 'x' } } });
    // @ts-expect-error A topic has one origin.
    expect(() => topic('t', { value: order, postgres: { table: 't', into: 'u' } })).toThrow('either table or into');
    // @ts-expect-error An outbox gives events.
    expect(() => topic('t', { value: order, postgres: { outbox: 't' } })).toThrow('either table or into');
    // @ts-expect-error A table gives values.
    expect(() => topic('t', { events: { order }, postgres: { table: 't' } })).toThrow('either outbox or messages');
    // @ts-expect-error Messages have no columns.
    const audit = topic('t', { events: { order }, postgres: { messages: 't', columns: { key: 'k' } } });
    expect(() => start(audit)).toThrow('names key');
  });

  test.each([
    [{ postgres: 'orders' }, 'either table or into'],
    [{ postgres: { table: 't', where: 'total > 0' } }, 'where must be an ordinary function'],
    [{ postgres: { table: 't', where: async () => true } }, 'where must be an ordinary function'],
    [{ postgres: { table: 't', keys: ['id'] } }, "keys is 'text', which is the default, or 'fields'"],
    [{ postgres: { into: 't', keys: 'text' } }, 'keys goes only with postgres.table'],
    [{ postgres: null }, 'either table or into'],
    [{ postgres: { table: '' } }, 'either table or into'],
    [{ postgres: { table: 'a\0b' } }, 'either table or into'],
    [{ postgres: { table: 't', colums: {} } }, 'either table or into'],
    [{ postgres: { table: 't', columns: ['customer'] } }, 'has the name of a column for each field'],
    [{ postgres: { table: 't', columns: null } }, 'has the name of a column for each field'],
    [{ postgres: { table: 't', columns: { customer: 1 } } }, 'has the name of a column for each field'],
    [{ postgres: { table: 't' }, view: { kind: 'none' } }, 'needs a view without expiry'],
    [{ postgres: { table: 't' }, view: { defaultTtlMs: 1000 } }, 'needs a view without expiry'],
    [{ postgres: { table: 't' }, value: z.record(z.string(), z.string()) }, 'must name each one'],
  ])('is refused with %j', (options, reason) => {
    expect(() => start(unchecked({ value: order, ...options }))).toThrow(reason);
  });
});

describe('a followed topic', () => {
  const own = topic('own', { value: order });

  test('is no target of a stream, of publishTo or of expiredTo', () => {
    const writers = [
      events(own).to(orders, { name: 'copy', version: 1 }),
      table(own).view({ name: 'copy', version: 1, publishTo: 'orders' }),
      topic('carts', { value: order, expiredTo: 'orders' }),
    ];
    for (const writer of writers)
      expect(() => start(writer, orders)).toThrow('writes to topic orders, which follows PostgreSQL');
  });

  test('leaves unique and belongsTo to the database, and keeps their indexes', () => {
    const value = z.object({ order: z.string(), code: z.any() });
    const items = topic('items', {
      value,
      unique: ['code'],
      belongsTo: { order: orders },
      postgres: { table: 'items' },
    });
    expect(constraintsOf(start(items)).size).toBe(0);
    expect(indexesOfTopic(items)).toEqual([['code'], ['order']]);
    expect(() => checkIndexable(items, { key: null, type: null }, { order: 'a', code: {} })).not.toThrow();
  });

  test('is neither the parent nor the child of a topic that is not followed', () => {
    const notes = topic('notes', { value: order, belongsTo: { customer: orders } });
    expect(() => start(notes)).toThrow('orders follows PostgreSQL, which deletes rows without regard to notes');
    const rows = topic('rows', { value: order, belongsTo: { customer: own }, postgres: { table: 'rows' } });
    expect(() => start(rows)).toThrow('rows follows PostgreSQL, which does not know the entries of own');
  });

  test('feeds its views in a test without a database', () => {
    const revenue = table(orders)
      .groupBy(({ customer }) => ({ customer }))
      .aggregate({ cents: sum(({ totalCents }) => totalCents), orders: count() })
      .view({ name: 'revenue', version: 1 });
    const views = testViews([revenue]);
    views.put(orders, '1', { customer: 'ada', totalCents: 5 });
    views.put(orders, '2', { customer: 'ada', totalCents: 7 });
    views.delete(orders, '1');
    expect(views.rows(revenue)).toMatchObject({ ada: { cents: 7, orders: 1 } });
  });
});

test.each<[object, boolean]>([
  [{ n: 1, text: '1', list: [] }, false],
  [{ n: 1, text: '1' }, true],
  [{ n: '9.50', text: '1', list: [] }, true],
  [{ n: 1, text: 1, list: [] }, true],
  [{ n: 1, text: '1', list: [['2']] }, true],
  [{ n: '9007199254740993', text: '1', list: [] }, false],
  [{ n: null, text: null, list: ['many'] }, false],
])(
  'a copy of the table replaces the stored row %j, whose amounts may have another form by now: %s',
  (row, isReplaced) => {
    const value = z.object({ n: z.number(), text: z.string(), list: z.array(z.int()) });
    const followed = unchecked({ value, postgres: { table: 't' } });
    const reversed = z.object({ n: z.string(), text: z.number(), list: z.array(z.string()) });
    const isEarlier = (declared: DeclaredTopic, running: z.ZodType, isEntry: boolean): boolean =>
      earlierFieldsTestOf(declared, z.toJSONSchema(running))(Buffer.from(JSON.stringify(row)), { isEntry });
    expect({
      entryBeforeChange: isEarlier(followed, reversed, true),
      recordAfterChange: isEarlier(followed, value, false),
      entryWithoutChange: isEarlier(followed, value, true),
      ownTopic: isEarlier(unchecked({ value }), reversed, true),
    }).toEqual({
      entryBeforeChange: isReplaced,
      recordAfterChange: isReplaced,
      entryWithoutChange: !('list' in row),
      ownTopic: false,
    });
  },
);
