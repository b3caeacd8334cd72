import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { topicsOf } from '../declarations.js';
import { PlannedViews, viewDefinitionOf } from '../derived/plan.js';
import { events, table } from '../derived/sources.js';
import { sum } from '../derived/aggregate-calls.js';
import { testViews } from '../derived/test-views.js';
import { foldView } from '../projection/fold-view.js';
import { fold } from '../projection/fold.js';
import { parsedValue } from './topic-values.js';
import { checkWrite } from './topic-writes.js';
import { topic, type DeclaredTopic } from './topic.js';

const user = z.object({ fullName: z.string().default(''), language: z.string().optional() });
const paid = z.object({ cents: z.int() });
const users = topic('users', { value: user, upgrade: ({ name, ...rest }) => ({ fullName: name, ...rest }) });
const payments = topic('payments', {
  events: { paid, refunded: paid },
  upgrade: { paid: (stored) => ('euros' in stored ? { cents: stored.euros * 100 } : stored) },
});

const bytesOf = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));
const read = (declared: DeclaredTopic, value: unknown, type: string | null = null): unknown =>
  parsedValue(declared, { key: 'k', type }, bytesOf(value));
const write = (declared: DeclaredTopic, value: unknown) => () =>
  checkWrite(declared, { key: Buffer.from('k'), value: bytesOf(value) });

test('upgrade runs on every stored value, also on one that fits the schema by its defaults', () => {
  expect([read(users, { name: 'Ann' }), read(users, { fullName: 'Bob' })]).toEqual([
    { fullName: 'Ann' },
    { fullName: 'Bob' },
  ]);
});

test('events are upgraded by the function of their type, or by one that gets the type', () => {
  expect(read(payments, { euros: 2 }, 'paid')).toEqual({ cents: 200 });
  expect(() => read(payments, { euros: 2 }, 'refunded')).toThrow('event "refunded", field cents');
  const signed = topic('signed', {
    events: { paid, refunded: paid },
    upgrade: (stored, type) => ({ cents: stored.cents ?? (type === 'paid' ? 1 : -1) }),
  });
  expect([read(signed, {}, 'paid'), read(signed, {}, 'refunded')]).toEqual([{ cents: 1 }, { cents: -1 }]);
});

test('projections, derived views, streams and lookups get upgraded values', () => {
  const totals = fold(payments, { name: 'totals', version: 1, initial: 0, on: { paid: (n, { cents }) => n + cents } });
  const old = { key: 'ann', type: 'paid', value: { euros: 2 } };
  expect(foldView(totals, [old, { ...old, value: { cents: 5 } }]).states.get('ann')).toBe(205);

  const names = table(users).view({ name: 'names', version: 1 });
  const all = events(payments, 'paid')
    .aggregate({ cents: sum(({ cents }) => cents) })
    .view({ name: 'all', version: 1 });
  const copies = events(payments, 'paid').to('copies', { name: 'copies', version: 1 });
  const receipts = events(payments, 'paid')
    .lookup(
      table(users),
      (_, { key }) => key,
      ({ cents }, payer) => ({ cents, to: payer?.fullName }),
    )
    .to('receipts', { name: 'receipts', version: 1 });
  const views = testViews([names, all, copies, receipts]);
  views.put(users, 'ann', { name: 'Ann' });
  views.append(payments, old);
  expect(views.rows(names)).toEqual({ ann: { fullName: 'Ann' } });
  expect(views.rows(all)).toEqual({ all: { cents: 200 } });
  expect(views.records(copies)).toMatchObject([{ value: { cents: 200 } }]);
  expect(views.records(receipts)).toMatchObject([{ value: { cents: 200, to: 'Ann' } }]);
});

test('an upgrade that changes its argument changes no row that another step reads', () => {
  const counts = topic('counts', { value: z.object({ n: z.int() }), upgrade: (stored) => (stored.n++, stored) });
  const pairs = table(counts)
    .join(
      table<{ n: number }>('counts'),
      (_, key) => key,
      (typed, raw) => [typed.n, raw.n],
    )
    .view({ name: 'pairs', version: 1 });
  const views = testViews([pairs]);
  views.put(counts, 'a', { n: 1 });
  expect(views.rows(pairs)).toEqual({ a: [2, 1] });
});

test.each([
  [() => JSON.parse('{'), 'key "k": upgrade has thrown: SyntaxError'],
  [() => undefined, 'upgrade has returned nothing'],
  [() => Promise.reject(new Error('late')), 'upgrade is asynchronous'],
  [() => ({ fullName: 5 }), /field fullName: .* \(after upgrade\)$/],
])('a faulty upgrade is named by reads and by writes: %#', (upgrade, problem) => {
  const faulty = topic('t', { value: user, upgrade: upgrade as never });
  expect(() => read(faulty, {})).toThrow(problem);
  expect(write(faulty, {})).toThrow(/upgrade.*must return them as they are$/);
});

test.each([
  [{ value: user, upgrade: async () => ({}) }, 'upgrade must be an ordinary function'],
  [{ value: user, upgrade: {} }, 'upgrade must be an ordinary function'],
  [{ events: { paid }, upgrade: null }, 'upgrade must be an ordinary function'],
  [{ events: { paid }, upgrade: { paid: async () => ({}) } }, 'upgrade.paid must be an ordinary function'],
  [{ events: { paid }, upgrade: { piad: () => ({}) } }, 'upgrade names "piad", which is no declared event'],
])('a wrong upgrade is refused with the declaration: %#', (options, problem) => {
  expect(() => topic('t', options as never)).toThrow(`topic t: ${problem}`);
});

test('a node takes a write of the earlier form, and one of the present form that the upgrade does not change', () => {
  const strict = topic('t', { value: paid, upgrade: (stored) => ({ cents: 0, ...stored }) });
  expect(write(strict, {})).not.toThrow();
  expect(write(strict, { cents: 'five' })).toThrow('field cents');
  expect(write(users, { name: 'Ann' })).not.toThrow();
  const overwriting = topic('t', { value: user, upgrade: (stored) => ({ ...stored, language: 'en' }) });
  expect(write(overwriting, {})).not.toThrow();
  expect(write(overwriting, { language: 'de' })).toThrow('field language: readers would get another value');
});

test('an upgrade is part of the code of the views that read it, and of the declaration', () => {
  const codeWith = (options: object): string[] => {
    const source = topic('source', { events: { paid }, ...options });
    const { projections, hidden } = new PlannedViews(
      [
        fold(source, { name: 'folded', version: 1, initial: 0, on: () => 1 }),
        events(source).to('target', { name: 'sent', version: 1 }),
        events(source)
          .aggregate({ cents: sum(({ cents }) => cents) })
          .view({ name: 'summed', version: 1 }),
      ].map((view) => viewDefinitionOf(view)),
    );
    return [...projections, ...hidden].map(({ code }) => String(code));
  };
  const options = [{}, { upgrade: () => ({ cents: 1 }) }, { upgrade: { paid: () => ({ cents: 2 }) } }];
  expect(new Set(options.flatMap(codeWith)).size).toBe(9);
  const topics = [users, topic('users', { value: user })];
  expect(() => topicsOf({ definitions: [], topics })).toThrow('two different declarations');
});

/** The compiler checks this function, which never runs. */
export const upgradesAreTyped = (): void => {
  // @ts-expect-error The result does not fit the schema.
  topic('t', { value: paid, upgrade: () => ({ cents: 'five' }) });
  // @ts-expect-error The function is synchronous.
  topic('t', { value: paid, upgrade: async () => ({ cents: 5 }) });
  // @ts-expect-error There is no such event.
  topic('t', { events: { paid }, upgrade: { piad: () => ({ cents: 5 }) } });
  topic('t', { value: paid, upgrade: (stored: { euros: number } | { cents: number }) => ({ cents: 0, ...stored }) });
};
