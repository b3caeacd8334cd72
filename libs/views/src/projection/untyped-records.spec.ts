import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { NO_OFFSET } from '#kernel';
import { MapView } from '#maps';
import { BatchSource } from '../../../maps/src/testing/index.js';
import { count, events, fold, foldView, testViews, topic } from '../index.js';
import { definitionOf, type ViewType } from './definition.js';
import { projectionMapOptions } from './indexed-table.js';
import { Projection } from './projection.js';

const page = z.object({ page: z.string() });
const clicks = topic('clicks', { events: { click: page } });
const visits = topic('visits', { events: { click: page, leave: page } });
const UNTYPED = { key: 'ann', value: { page: '/' } };
const NO_TYPE = expect.stringContaining('tideline-type');
const counterOf = (source: typeof clicks): ViewType =>
  fold(source, { name: 'per-user', version: 1, initial: 0, on: { click: (n) => n + 1 } });

const applied = (view: ViewType, length: number, { isFirst = false } = {}): Projection => {
  const definition = definitionOf(view);
  const projection = new Projection(definition, new MapView(projectionMapOptions(definition)), 0);
  for (const rule of projection.rules) rule.begin({ isFirst });
  const key = Buffer.from('ann');
  const records = Array.from({ length }, () => ({ key, value: Buffer.from('{"page":"/"}') }));
  projection.applyBatches(new BatchSource().records([{ key, value: null }, ...records]));
  return projection;
};

test("a record without a type is its topic's only event", () => {
  const { map, parkedCount } = applied(counterOf(clicks), 3);
  expect([map.read(Buffer.from('ann'), map.logTime)?.valueText, parkedCount]).toEqual(['3', 0]);
  expect(foldView(counterOf(clicks), [UNTYPED]).states.get('ann')).toBe(1);
});

test('among several events the first such records are listed, and no number of them halts the view', () => {
  const projection = applied(counterOf(visits), 2_000);
  expect([projection.entries, projection.parkedCount, projection.halt]).toEqual([0, 100, null]);
  expect(projection.parkedEvents({ after: NO_OFFSET, limit: 1 }).events).toMatchObject([{ offset: 2, error: NO_TYPE }]);
  expect(foldView(counterOf(visits), [UNTYPED]).deadLetters).toEqual([{ offset: 1, error: NO_TYPE }]);
});

test('beside hosts of 0.4.0 a view passes over them as those do', () => {
  for (const source of [clicks, visits]) expect(applied(counterOf(source), 3, { isFirst: true }).map.entries).toBe(0);
});

test('a view that has met one is built anew if other hosts turn out to have passed over it', () => {
  const [rule] = applied(counterOf(clicks), 1).rules;
  rule.switch();
  expect(rule.isWrong).toBe(true);
});

test.each([undefined, 'click'] as const)('aggregates and streams of the type %s follow the same rule', (type) => {
  const [[total, copy], unsure] = [clicks, visits].map((source: typeof clicks) => {
    const chain = type === undefined ? events(source) : events(source, type);
    return [
      chain.aggregate({ n: count() }).view({ name: `${source.name}-total`, version: 1 }),
      chain.to(`${source.name}-out`, { name: `${source.name}-copy`, version: 1 }),
    ] as const;
  });
  const views = testViews([total, copy, ...unsure]);
  for (const name of ['clicks', 'visits']) views.append(name, UNTYPED);
  expect(views.rows(total)).toEqual({ all: { n: 1 } });
  expect(views.records(copy)).toMatchObject([{ ...UNTYPED, type: 'click' }]);
  for (const view of unsure) expect(views.deadLetters(view)).toEqual([{ key: 'ann', error: NO_TYPE }]);
});
