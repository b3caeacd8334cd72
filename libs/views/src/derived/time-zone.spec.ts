import { describe, expect, test } from '@jest/globals';
import { SeededRng, partitionOf, randomBelow } from '#kernel';
import { count, events, table, testViews, type WindowOptions } from '../index.js';
import { Grouping } from './grouping.js';
import { isSelected, selectionOf } from './partials.js';
import { PlannedViews, viewDefinitionOf } from './plan.js';
import { endOf, paneOf, shapeOf, windowsOf } from './windows.js';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const BERLIN_DAYS = { sizeMs: DAY, timeZone: 'Europe/Berlin' };
const named = { name: 'days', version: 1 };
const iso = (time: number): string => new Date(time).toISOString();
const countsOf = (options: WindowOptions) => events('taps').window(options).aggregate({ n: count() });
const finalCountsOf = (options: WindowOptions) =>
  events('taps').finalWindows(options, { n: count() }).to('out', { name: 'final', version: 1 });

test.each([
  ['summer time begins', 'Europe/Berlin', '2026-03-29T12:00Z', '2026-03-29T00:00+01:00', 23],
  ['summer time ends', 'Europe/Berlin', '2026-10-25T22:59:59.999Z', '2026-10-25T00:00+02:00', 25],
  ['midnight is skipped', 'America/Sao_Paulo', '2018-11-04T12:00Z', '2018-11-04T01:00-02:00', 23],
  ['the last hour is repeated', 'America/Sao_Paulo', '2018-02-17T23:30-03:00', '2018-02-17T00:00-02:00', 25],
  ['midnight is repeated', 'America/Havana', '2025-11-02T00:30-05:00', '2025-11-02T00:00-04:00', 25],
  ['the date goes back', 'America/St_Johns', '2006-10-28T23:30-03:30', '2006-10-29T00:00-02:30', 25],
  ['the day before is missing', 'Pacific/Apia', '2011-12-30T10:00Z', '2011-12-31T00:00+14:00', 24],
  ['the clocks move by half an hour', 'Australia/Lord_Howe', '2025-10-05T00:00Z', '2025-10-05T00:00+10:30', 23.5],
  ['the offset has seconds', 'Africa/Monrovia', '1970-01-01T00:00Z', '1969-12-31T00:44:30Z', 24],
  ['time ends', 'Asia/Kathmandu', '9999-12-31T12:00Z', '9999-12-31T00:00+05:45', 24],
])('a day has the right start and length when %s', (_, timeZone, time, start, hours) => {
  const shape = shapeOf({ sizeMs: DAY, timeZone });
  const pane = paneOf(Date.parse(time), shape);
  expect([iso(pane), (endOf(pane, shape) - pane) / HOUR]).toEqual([iso(Date.parse(start)), hours]);
});

test('weeks begin on Monday with a zone, and on Thursday without one', () => {
  const startOf = (zone: object): string =>
    iso(paneOf(Date.parse('2026-03-29'), shapeOf({ sizeMs: 7 * DAY, ...zone })));
  expect([{ timeZone: 'UTC' }, {}].map(startOf)).toEqual(['2026-03-23T00:00:00.000Z', '2026-03-26T00:00:00.000Z']);
});

test('a window is kept for keepMs after the end of its short day', () => {
  const view = countsOf({ ...BERLIN_DAYS, keepMs: HOUR }).view(named);
  const views = testViews([view], { now: Date.parse('2026-03-29T23:00+02:00') });
  views.append('taps', { value: 1 });
  views.advance(2 * HOUR - 1);
  expect(Object.keys(views.rows(view))).toEqual(['2026-03-28T23:00:00.000Z']);
  views.advance(1);
  expect(views.rows(view)).toEqual({});
});

test.each([
  [{ timeZone: 'Europe/Berlim' }, `timeZone is the full name of a zone, such as 'Europe/Berlin', not "Europe/Berlim"`],
  [{ timeZone: 'BST' }, 'not "BST"'],
  [{ timeZone: '+01:00' }, 'not "+01:00"'],
  [{ timeZone: null as never }, 'not null'],
  [{ sizeMs: HOUR }, 'are multiples of 86400000, not 3600000'],
  [{ everyMs: 12 * HOUR }, 'are multiples of 86400000, not 43200000'],
])('windows with %j are refused', (wrong, message) => {
  expect(() => countsOf({ ...BERLIN_DAYS, ...wrong }).view(named)).toThrow(message);
  expect(() => finalCountsOf({ ...BERLIN_DAYS, ...wrong })).toThrow(message);
});

test('each zone has partial aggregates and states of its own, and windows without one keep those of 0.6.0', () => {
  const idsOf = (options: WindowOptions): unknown[] => [
    new PlannedViews([viewDefinitionOf(countsOf(options).view(named))]).hidden[0].id,
    Reflect.get(viewDefinitionOf(finalCountsOf(options)), 'shape'),
  ];
  const all = [{ sizeMs: DAY }, BERLIN_DAYS, { sizeMs: DAY, timeZone: 'Asia/Tokyo' }].flatMap(idsOf);
  expect(new Set(all).size).toBe(6);
  expect(all.slice(0, 2)).toEqual(['__tideline.days.1.0@1-ecccd9b', 'windows 86400000 86400000 count']);
});

test.each([1, 7])('the owner of a window of %i days is fed each of its panes', (days) => {
  const grouping = new Grouping({
    fields: undefined,
    window: { ...BERLIN_DAYS, sizeMs: days * DAY, everyMs: DAY },
    aggregates: {},
  });
  const pane = paneOf(Date.parse('2026-03-31'), grouping.window!);
  for (const start of windowsOf(pane, grouping.window!)) {
    const selection = selectionOf({ partitions: 64, owned: [partitionOf(Buffer.from(iso(start)), 64)] }, grouping);
    expect(selection === null || isSelected(`p\n${iso(pane)}`, selection)).toBe(true);
  }
});

describe('around a change of the clocks', () => {
  const STEP = HOUR / 4;

  /** Reads the zone's date every quarter of an hour, and returns when each new date first appears. It knows no offsets. */
  const daysAround = (timeZone: string, middle: number): { date: number; start: number }[] => {
    const format = new Intl.DateTimeFormat('sv-SE', { timeZone });
    const days: { date: number; start: number }[] = [];
    for (let time = middle - 18 * DAY; time < middle + 18 * DAY; time += STEP) {
      const date = Date.parse(format.format(time)) / DAY;
      if (date > (days.at(-1)?.date ?? 0)) days.push({ date, start: time });
    }
    return days.slice(1);
  };

  test.each([
    ['Europe/Berlin', '2026-03-29'],
    ['Europe/Berlin', '2026-10-25'],
    ['America/Sao_Paulo', '2018-11-04'],
    ['America/Havana', '2025-11-02'],
    ['America/St_Johns', '2006-10-29'],
    ['Australia/Lord_Howe', '2025-04-06'],
    ['Pacific/Apia', '2011-12-30'],
  ])('the windows of events, tables and streams in %s on %s equal those of a calendar', (timeZone, change) => {
    const middle = Date.parse(change);
    const rng = new SeededRng(middle / DAY);
    const days = daysAround(timeZone, middle);
    const startOf = (date: number): number => days.find((day) => day.date >= date)!.start;
    const monday = Date.parse('1970-01-05') / DAY;
    for (const [size, every] of [
      [1, 1],
      [7, 7],
      [2, 2],
      [3, 1],
      [6, 2],
      [7, 1],
    ]) {
      const nearMidnight = (): number => startOf(middle / DAY - 2 + randomBelow(rng, 5)) - randomBelow(rng, 2);
      const anyTime = (): number => middle - 3 * DAY + randomBelow(rng, 6 * DAY);
      const times = Array.from({ length: 30 }, (_, i) => (i % 2 === 0 ? nearMidnight() : anyTime())).sort(
        (a, b) => a - b,
      );
      const expected = new Map<string, { windowStart: string; n: number; last: number }>();
      for (let date = middle / DAY - 11; date < middle / DAY + 5; date++) {
        const [start, end] = [startOf(date), startOf(date + size)];
        const n = times.filter((time) => time >= start && time < end).length;
        if ((date - monday) % every === 0 && n > 0)
          expected.set(iso(start), { windowStart: iso(start), n, last: end - 1 });
      }

      const options = { sizeMs: size * DAY, everyMs: every * DAY, timeZone };
      const ofEvents = countsOf(options).view(named);
      const ofTable = table<number>('rows')
        .window({ ...options, at: (time) => time })
        .aggregate({ n: count() })
        .view({ name: 'of-table', version: 1 });
      const stream = finalCountsOf(options);
      const views = testViews([ofEvents, ofTable, stream], { now: times[0] });
      for (const [i, time] of times.entries()) {
        views.append('taps', { key: 'k', value: 1, logTime: time });
        views.put('rows', `row-${i}`, time);
      }
      views.advance(9 * DAY);
      const rows = [...expected.values()].map(({ windowStart, n }) => ({ windowStart, n }));
      expect(Object.values(views.rows(ofEvents))).toEqual(rows);
      expect(Object.values(views.rows(ofTable))).toEqual(rows);
      // Two windows end together where a date is missing, and those have no order.
      const sent = views.records(stream).map(({ value, timestamp }) => ({ ...value!, last: timestamp }));
      expect(sent.toSorted((a, b) => a.windowStart.localeCompare(b.windowStart))).toEqual(
        [...expected.values()].map((row) => ({ key: 'k', ...row })),
      );
    }
  });
});
