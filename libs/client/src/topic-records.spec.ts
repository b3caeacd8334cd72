import { describe, expect, jest, test } from '@jest/globals';
import { type } from 'arktype';
import * as v from 'valibot';
import { z } from 'zod';
import { count, events, fold, sum, table, topic, type DerivedView, type Fold, type RowOf, type Schema } from '#views';
import type { PageOptions } from './pages.js';
import type { FoldedStates } from './rounds/decide.js';
import type { TidelineClient } from './tideline-client.js';
import type { TailRecord } from './record-tail.js';
import { encodeValue, type RecordOf, filterOf } from './topic-records.js';
import type { TypedView } from './typed-view.js';

const KEY = { key: 'acme', type: null };
const storedBy = (value: Schema, given: unknown) =>
  Buffer.from(encodeValue(topic('t', { value }), KEY, given).stored.bytes).toString();

const TENANTS = {
  zod: z.object({ plan: z.enum(['free', 'pro']).default('free'), seats: z.array(z.object({ n: z.int() })) }),
  valibot: v.object({
    plan: v.optional(v.picklist(['free', 'pro']), 'free'),
    seats: v.array(v.object({ n: v.pipe(v.number(), v.integer()) })),
  }),
  arktype: type({ plan: "'free' | 'pro' = 'free'", seats: type({ n: 'number.integer' }).array() }),
};

describe.each(Object.entries(TENANTS))('a schema of %s', (_, schema) => {
  test('fills in defaults before the value is stored', () => {
    expect(JSON.parse(storedBy(schema, { seats: [] }))).toEqual({ plan: 'free', seats: [] });
  });

  test('refuses a value with the key and the field', () => {
    expect(() => storedBy(schema, { seats: [{ n: 1 }, { n: 'two' }] })).toThrow(
      expect.objectContaining({
        code: 'invalid-value',
        message: expect.stringMatching(/^topic t, key "acme", field seats\.1\.n: ./),
        details: { topic: 't', key: 'acme', field: 'seats.1.n' },
      }),
    );
  });
});

test('a schema may trim and coerce, because it then keeps its own output', () => {
  const schema = z.object({ name: z.string().trim(), n: z.coerce.number(), at: z.coerce.date() });
  expect(storedBy(schema, { name: ' a ', n: '5', at: 0, more: 1 })).toBe(
    '{"name":"a","n":5,"at":"1970-01-01T00:00:00.000Z"}',
  );
});

test.each([
  ['scales', z.number().transform((n) => n * 100), 5, /changes its own output/],
  ['wants a Date', z.object({ at: z.date() }), { at: new Date() }, /field at: .*once it is stored as JSON/],
  ['is asynchronous', z.number().refine(async () => true), 5, /asynchronous/],
  ['gives a bigint', z.bigint(), 5n, /has no JSON/],
  ['gives null', z.null(), null, /null stands for a missing entry/],
  ['throws', v.custom(() => JSON.parse('{')), 5, /has thrown/],
])('a value is refused if its schema %s', (_, schema, value, message) => {
  expect(() => storedBy(schema, value)).toThrow(message);
});

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
const same = <A, B>(proof: Same<A, B>) => proof;

/** The compiler checks this function, which never runs. */
export const typesFollowFromDeclarations = async (client: TidelineClient) => {
  const byZod = topic('a', { value: TENANTS.zod });
  const byValibot = topic('b', { value: TENANTS.valibot });
  const byArk = topic('c', { value: TENANTS.arktype });
  for (const tenant of [
    await client.topic(byZod).get('k'),
    await client.topic(byValibot).get('k'),
    await client.topic(byArk).get('k'),
  ])
    same<NonNullable<typeof tenant>['plan'], 'free' | 'pro'>(true);
  await client.topic(byValibot).set('k', { seats: [] });
  await client.topic(byArk).update('k', (old) => old && { ...old, plan: 'pro' });
  // @ts-expect-error There is no such plan.
  await client.topic(byZod).set('k', { plan: 'gold', seats: [] });
  // @ts-expect-error There is no such plan.
  await client.topic(byValibot).set('k', { plan: 'gold', seats: [] });
  // @ts-expect-error There is no such plan.
  await client.topic(byArk).set('k', { plan: 'gold', seats: [] });
  // @ts-expect-error The function is synchronous.
  await client.topic(byZod).update('k', async (old) => old);
  // @ts-expect-error A topic of values has no events.
  await client.topic(byZod).append({ key: 'k', value: {} });
  // @ts-expect-error The output is no valid input.
  topic('d', { value: z.string().transform(Number) });
  // @ts-expect-error The output is no valid input.
  topic('d', { events: { e: z.string().transform(Number) } });

  const usage = topic('usage', { events: { used: z.object({ units: z.int() }), reset: v.object({ by: v.string() }) } });
  // @ts-expect-error The value is that of another type.
  await client.topic(usage).append({ key: 'k', type: 'reset', value: { units: 1 } });
  // @ts-expect-error A topic of events has no entries.
  await client.topic(usage).set('k', { units: 1 });
  await client.topic(usage).consume({ group: 'g', types: ['used'] }, ({ value }) => value.units);
  // @ts-expect-error Without a filter, the type must be narrowed.
  await client.topic(usage).consume({ group: 'g' }, ({ value }) => value.units);
  // @ts-expect-error There is no such event.
  client.topic(usage).tail({ types: ['usde'] });
  same<RecordOf<typeof usage, 'reset'>['value'], { by: string }>(true);

  const balances = fold(usage, {
    name: 'balances',
    version: 1,
    initial: { units: 0 },
    on: { used: (state, { units }) => ({ units: state.units + units }), reset: () => null },
    sorted: { units: (state) => state.units },
  });
  // @ts-expect-error The next state has another shape.
  fold(usage, { name: 'x', version: 1, initial: { units: 0 }, on: { used: () => ({ units: 'many' }) } });
  // @ts-expect-error There is no such event.
  fold(usage, { name: 'x', version: 1, initial: 0, on: { usde: () => 1 } });
  await client.view(balances).decide('k', ({ units }) => (units < 5 ? { type: 'used', value: { units } } : undefined));
  // @ts-expect-error The value is that of another type.
  await client.view(balances).decide('k', () => ({ type: 'used', value: { by: 'ann' } }));

  const totals = table(balances)
    .join(
      table(byZod),
      (_, id) => id,
      ({ units }, { plan }) => ({ units, plan }),
    )
    .view({ name: 'totals', version: 1 });
  same<RowOf<typeof totals>, { units: number; plan: 'free' | 'pro' }>(true);
  const { entries } = await client.view(totals).page();
  same<(typeof entries)[0]['value'], RowOf<typeof totals>>(true);
  // @ts-expect-error A derived view has no events.
  await client.view(totals).decide('k', () => undefined);
  events(usage, 'used').aggregate({ calls: count(), units: sum((used) => used.units) });
  // @ts-expect-error That event has no units.
  events(usage, 'reset').aggregate({ units: sum((reset) => reset.units) });

  const open = fold(usage, { name: 'open', version: 1, initial: null as { by: string } | null, on: {} });
  const initial = { status: 'open' as 'open' | 'closed' };
  fold(usage, { name: 'x', version: 1, initial, on: { reset: (state) => ({ ...state, status: 'closed' }) } });
  const rows = table(open);
  same<RowOf<typeof rows>, { by: string }>(true);
};

/** The compiler checks this function, which never runs. */
export const viewsKnowTheirIndexes = async (client: TidelineClient, name: string, options: PageOptions) => {
  const row = z.object({ n: z.int() });
  const [rows, log] = [topic('rows', { value: row }), topic('log', { events: { row } })];
  const list = table(rows).view({
    name: 'a',
    version: 1,
    indexes: { odd: ({ n }) => n % 2 },
    sorted: { n: ({ n }) => n },
  });
  const other = table(rows).view({ name: 'b', version: 1, indexes: { even: ({ n }) => n % 2 === 0 } });
  const sums = fold(log, {
    name: 'c',
    version: 1,
    initial: 0,
    on: (all, { n }) => all + n,
    indexes: { odd: (n) => n % 2 },
  });
  const [view, states] = [client.view(list), client.view(sums)];
  view.lookup('odd', 1);
  view.range('n');
  states.lookup('odd', 1);
  await view.page({ index: { name: 'odd', value: 1 } });
  await view.page({ sorted: 'n', limit: 5 });
  // @ts-expect-error There is no such index.
  view.lookup('od', 1);
  // @ts-expect-error There is no such index.
  states.lookup('od', 1);
  // @ts-expect-error That index is not sorted.
  view.range('odd');
  // @ts-expect-error The view has no sorted index.
  client.view(other).range('even');
  // @ts-expect-error There is no such index.
  await view.page({ index: { name: 'od', value: 1 } });
  // @ts-expect-error There is no such index.
  await view.page({ sorted: 'm' });
  // @ts-expect-error There is no such index.
  view.entries({ range: { index: 'm' } });
  // @ts-expect-error There is no such option.
  await view.page({ offset: 5 });
  // @ts-expect-error A derived view takes no writes.
  await view.set('k', { n: 1 });
  // @ts-expect-error A derived view takes no writes.
  await view.del('k');
  // @ts-expect-error A projection takes no writes.
  await states.set('k', 1);

  // Programs of earlier releases name no index in their types.
  view.lookup(name, 1);
  await view.page(options);
  await view.page({ ...options, limit: 1 });
  await view.page();
  await client.view<{ n: number }>('by-name').set('k', { n: 1 });
  client.view<{ n: number }>(list).lookup('any', 1);
  const handles: [TypedView<{ n: number }>, TypedView<number>, FoldedStates<number, typeof log.events>] = [
    view,
    states,
    states,
  ];
  const declared: [DerivedView<{ n: number }>, typeof list, Fold<number, typeof log.events>] = [list, other, sums];
  const alike: (typeof view)[] = [client.view(other), client.view<{ n: number }>('by-name')];
  for (const each of [list, other]) await client.view(each).get('k');
  client.view(declared[0]).lookup('any', 1);
  return [handles, declared, alike];
};

test('a typed reader of several events skips records without a type, and warns once', () => {
  const warn = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  const isWanted = filterOf(topic('visits', { events: { click: z.int(), leave: z.int() } }), undefined);
  const record = { partition: 0, offset: 7, value: Buffer.from('1') } as unknown as TailRecord;
  const wanted = [record, record, { ...record, type: 'click' }].map(isWanted);
  const warnings = warn.mock.calls.map(([text]) => text);
  warn.mockRestore();
  expect(wanted).toEqual([false, false, true]);
  expect(warnings).toEqual([expect.stringContaining('0:7: send the header tideline-type')]);
});
