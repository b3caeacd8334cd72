import { afterEach, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { topic } from '../topics/topic.js';
import { RowDates } from './row-dates.js';
import { table } from './sources.js';
import { testViews } from './test-views.js';
import type { DerivedView } from './table.js';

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

test.each<[string, DerivedView<unknown>]>([
  ['a reader', open.map((each) => ({ ...each })).view({ name: 'v', version: 1, dates: ['due'] })],
  ['an index function', open.view({ name: 'v', version: 1, indexes: { text: ({ text }) => text } })],
  ['a further view', table(open.view({ name: 'inner', version: 1 })).view({ name: 'v', version: 1 })],
] as never)('a date that %s would get as a text is reported, with the option to give', (_, view) => {
  expect(computed(view)[1]).toEqual([expect.stringMatching(/of the row is a Date.*option dates/)]);
});

test("a row that the reader's schema refuses is read as it is stored", () => {
  const dates = new RowDates(open.view({ name: 'v', version: 1 }).step);
  expect(dates.read('k', () => ({ due: due.toJSON() }))).toEqual({ due: due.toJSON() });
});

test('dates is a list of fields', () => {
  expect(() => open.view({ name: 'v', version: 1, dates: 'due' as never })).toThrow(
    'view v: dates is a list of fields',
  );
});
