import { inspect } from 'node:util';
import { afterEach, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { MapView } from '#maps';
import { BatchSource } from '../../../maps/src/testing/index.js';
import { projectionMapOptions } from '../projection/indexed-table.js';
import { Projection } from '../projection/projection.js';
import { DATE_MARKS } from '../projection/step-rule.js';
import { StreamDefinition } from '../streams/stream-definition.js';
import { StreamProjection } from '../streams/stream-projection.js';
import { topic } from '../topics/topic.js';
import { collect, count } from './aggregate-calls.js';
import { encodeWithDates, parseWithDates, withoutDateMarks } from './date-marks.js';
import { groupKey } from './grouping.js';
import { PlannedViews, viewDefinitionOf } from './plan.js';
import { RowDates } from './row-dates.js';
import { events, table } from './sources.js';
import { testViews } from './test-views.js';
import type { DerivedView, Table } from './table.js';

const [due, at] = [new Date(1000), new Date(2000)];
const task = z.object({
  due: z.coerce.date().nullable(),
  text: z.string(),
  notes: z.array(z.object({ at: z.coerce.date() })),
});
const tasks = topic('tasks', { value: task });
/** Its text only looks like a date. */
const row = { due, text: at.toJSON(), notes: [{ at }] };
const open = table(tasks).filter(({ text }) => text !== '');

/** Returns the view's row, and the mistakes that were printed. */
const computed = <Row>(view: DerivedView<Row>): [Row, unknown[]] => {
  const warned = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
  const views = testViews([view]);
  views.put(tasks, 'k', row);
  expect(views.deadLetters(view)).toEqual([]);
  return [views.rows(view)['k'], warned.mock.calls.flat()];
};
afterEach(() => void jest.restoreAllMocks());

test('a view that only filters a topic gives the dates of its schema, and no mistake is reported', () => {
  const kept = open.whereExists(table(tasks), (_, key) => key);
  expect(computed(kept.view({ name: 'v', version: 1 }))).toEqual([row, []]);
});

test('the option dates gives dates to readers, index functions and further views', () => {
  const sorted = { due: ({ due: date }: { due: Date | null }) => date?.getTime() };
  const inner = open
    .map((each) => ({ ...each, none: null, size: each.notes.length }))
    .view({ name: 'inner', version: 1, dates: ['due', 'notes.at', 'none', 'absent.at'], sorted });
  const expected = [{ ...row, none: null, size: 1 }, []];
  expect(computed(inner)).toEqual(expected);
  const later = table(inner).filter(({ notes }) => notes[0].at.getTime() > 0);
  expect(computed(later.view({ name: 'outer', version: 1 }))).toEqual(expected);
});

test('readers, index functions and further views get the dates that no option lists, and texts stay texts', () => {
  const seen: unknown[] = [];
  const indexes = { text: (each: typeof row) => (seen.push(each), each.due as never) };
  const inner = open.map((each) => ({ ...each, due: each.due! })).view({ name: 'inner', version: 1, indexes });
  expect(computed(inner)).toEqual([row, []]);
  const later = table(inner).filter(({ notes }) => notes[0].at.getTime() > 0);
  expect(computed(later.view({ name: 'outer', version: 1 }))).toEqual([row, []]);
  expect(new Set(seen.map((each) => inspect(each)))).toEqual(new Set([inspect(row)]));
});

test('a row of a node that writes no marks gets its dates from the schema, or from the option', () => {
  const text = JSON.stringify(row);
  const listed = open.map((each) => each).view({ name: 'v', version: 1, dates: ['due', 'notes.at'] });
  for (const { step } of [open.view({ name: 'v', version: 1 }), listed])
    expect(new RowDates(step).read('k', text, () => JSON.parse(text))).toEqual(row);
});

test.each<unknown>(
  [
    due,
    [due.toJSON(), due, [new Date(-1e15), new Date(1e15)]],
    { 2: due, 1: at.toJSON(), [at.toJSON()]: due, gone: undefined, last: at },
    { quoted: `: "${due.toJSON()}"`, open: 'a, ', nested: JSON.stringify([due]), due },
    { ['__proto__']: due, tail: `a\\`, due, within: ` "${at.toJSON()}` },
  ].map((value) => [value]),
)('the marked JSON of %j is the same to any parser, and gives its dates back', (value) => {
  const json = encodeWithDates(value);
  expect(JSON.stringify(JSON.parse(json.toString()))).toBe(JSON.stringify(value));
  expect(withoutDateMarks(json).toString()).toBe(JSON.stringify(value));
  expect(parseWithDates(json.toString())).toEqual(value);
});

test('an object that only writes itself as a date gets no mark, and moves none', () => {
  const json = encodeWithDates([{ toJSON: () => at.toJSON() }, Object(at.toJSON()), { toJSON: () => ({ due }) }, due]);
  expect(parseWithDates(json.toString())).toEqual([at.toJSON(), at.toJSON(), { due }, due]);
});

const byDue = open.groupBy((each) => ({ due: each.due })).aggregate({ n: count() });

test('a date makes a group and a window, and joins find it', () => {
  const v1 = { name: 'v', version: 1 };
  const days = open.window({ sizeMs: 1000, at: (each) => each.due! }).aggregate({ n: count() });
  const joined = open
    .join(
      byDue.view({ name: 'inner', version: 1 }),
      (each) => each.due,
      (_, group) => group,
    )
    .join(
      days,
      (group) => group.due,
      (group, { n }) => ({ ...group, inWindow: n }),
    )
    .whereExists(byDue, (group) => group.due)
    .whereExists(
      open.joinMany(
        byDue,
        (each) => each.due,
        (group) => group.due,
        (_, group) => group,
      ),
      (each) => each.due,
      (pair) => pair.due,
    );
  expect(computed(joined.view(v1))).toEqual([{ due, n: 1, inWindow: 1 }, []]);
});

test.each([table(tasks), events(tasks)])(
  'a date and its text are two groups, and the first has the key of groupKey',
  (rows) => {
    const view = (rows as Table<z.output<typeof task>>)
      .groupBy((each) => ({ at: each.text === '' ? each.due : each.text, a: 'x/y' }))
      .aggregate({ n: count() })
      .view({ name: 'v', version: 1 });
    const views = testViews([view]);
    for (const key of ['a', 'b']) views.put(tasks, key, { ...row, text: '' });
    expect(views.rows(view)).toEqual({ [groupKey({ due, a: 'x/y' })]: { at: due, a: 'x/y', n: 2 } });
    views.put(tasks, 'c', { ...row, text: due.toJSON() });
    expect(Object.values(views.rows(view))).toEqual([
      { at: due, a: 'x/y', n: 2 },
      { at: due.toJSON(), a: 'x/y', n: 1 },
    ]);
  },
);

test("a stream looks a group up by a date, and gets the group's dates", () => {
  const stream = events<number>('asks')
    .lookup(
      byDue.view({ name: 'v', version: 1 }),
      (ms) => new Date(ms),
      (_, group) => ({ ms: group?.due?.getTime() }),
    )
    .to('out', { name: 's', version: 1 });
  const views = testViews([stream]);
  views.put(tasks, 'k', row);
  views.put('asks', 'k', due.getTime());
  expect(views.records(stream)).toMatchObject([{ value: { ms: due.getTime() } }]);
});

test.each([
  [
    'partial aggregates',
    events(tasks)
      .aggregate({ all: collect((each) => each.due) })
      .view({ name: 'v', version: 1 }),
  ],
  [
    'a stream',
    events(tasks)
      .sessions(1000, { all: collect((each) => each.due) })
      .to('out', { name: 'v', version: 1 }),
  ],
])('beside hosts of 0.6.0, %s must keep the bytes that those keep', (_, view) => {
  const planned = new PlannedViews([viewDefinitionOf(view)]);
  const [definition] = [...planned.hidden, ...planned.projections];
  const storedBy = (isFirst: boolean): string => {
    const map = new MapView(projectionMapOptions(definition));
    const projection =
      definition instanceof StreamDefinition
        ? new StreamProjection(definition, map, 0)
        : new Projection(definition, map, 0);
    for (const rule of projection.rules) rule.begin({ isFirst: isFirst && rule.change === DATE_MARKS });
    projection.applyBatches(
      new BatchSource().records([{ key: Buffer.from('k'), value: Buffer.from(JSON.stringify(row)) }]),
    );
    const { items } = map.scanStored({ from: 0, limit: 10, time: map.logTime }, ({ valueText }) => valueText);
    return /( +)\\"1970/.exec(items.join())![1];
  };
  // One space ends the value's place, and the second is the mark.
  expect([storedBy(true), storedBy(false)]).toEqual([' ', '  ']);
});

test("a row that the reader's schema refuses is read as it is stored", () => {
  const dates = new RowDates(open.view({ name: 'v', version: 1 }).step);
  expect(dates.read('k', JSON.stringify({ due }), () => ({ due: due.toJSON() }))).toEqual({ due: due.toJSON() });
});

test('dates is a list of fields', () => {
  expect(() => open.view({ name: 'v', version: 1, dates: 'due' as never })).toThrow(
    'view v: dates is a list of fields',
  );
});
