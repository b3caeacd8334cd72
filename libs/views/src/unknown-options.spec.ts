import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { View, asc, avg, count, desc, events, fold, foldView, max, min, sum } from './index.js';
import { takeUnknownOptions, testViews, topic } from './index.js';

const value = z.number();
const taps = topic('taps', { events: { tap: value } });
const all = events(taps);
const named = { name: 'out', version: 1 };
const columns = { n: count() };
const same = (n: number): number => n;
const folding = { initial: 0, on: same };
/** Adds options behind the compiler's back, as a file does that a node loads. */
const plus = <Known>(known: Known, more: object): Known => ({ ...known, ...more });

// Other spec files share this process, and may have left warnings.
beforeEach(() => void takeUnknownOptions());
afterEach(() => void jest.restoreAllMocks());

test.each<[call: string, unknown: string, meant: string, make: (more: object) => unknown]>([
  ['window', 'timezone', 'timeZone', (more) => all.window(plus({ sizeMs: 1 }, more))],
  ['window', 'keep', 'keepMs', (more) => all.groupBy((n) => ({ n })).window(plus({ sizeMs: 1 }, more))],
  ['finalWindows', 'zone', 'timeZone', (more) => all.finalWindows(plus({ sizeMs: 1 }, more), columns)],
  ['sessions', 'grace', 'graceMs', (more) => all.sessions(1, columns, more)],
  ['joinWithin', 'unmached', 'unmatched', (more) => all.joinWithin(all, 1, same, more)],
  ['fold', 'expire', 'expired', (more) => all.fold<number>(plus(folding, more))],
  ['fold', 'ttl', 'ttlMs', (more) => fold(taps, plus({ ...named, ...folding }, more))],
  ['View', 'index', 'indexes', (more) => View(plus({ ...named, topic: taps }, more))],
  ['view', 'publish', 'publishTo', (more) => all.aggregate(columns).view(plus(named, more))],
  [
    'to',
    'migrate.stat',
    'state',
    () => all.to('out', { ...named, version: 2, migrate: plus({ from: 1, state: same }, { stat: 1 }) }),
  ],
  ['topic', 'view.ttlMs', 'defaultTtlMs', () => topic('a', { value, view: plus({}, { ttlMs: 1 }) })],
  ['topic', 'retention.byte', 'bytes', () => topic('a', { value, retention: plus({}, { byte: 1 }) })],
  ['sum', 'scales', 'scale', (more) => sum(same, plus({ scale: 1 }, more))],
  ['avg', 'scales', 'scale', (more) => avg(same, plus({ scale: 1 }, more))],
  ['min', 'numerical', 'numeric', (more) => min(same, more as never)],
  ['max', 'numerical', 'numeric', (more) => max(same, more as never)],
  ['asc', 'isNumeric', 'numeric', (more) => asc(same, more as never)],
  ['desc', 'isNumeric', 'numeric', (more) => desc(same, more as never)],
])('%s() warns once of %s, with its line, and suggests %s', (call, unknown, meant, make) => {
  make({ [unknown]: 1 });
  const warnings = takeUnknownOptions().map((warning) => warning.replace(/^.*unknown-options\.spec\.\w+:\d+/, 'here'));
  expect(warnings).toEqual([`here: ${call}() has no option ${unknown}, and ignores it. Did you mean ${meant}?`]);
});

test('known options give no warning', () => {
  all.finalWindows({ sizeMs: 86_400_000, timeZone: 'UTC', graceMs: 1 }, columns).to('out', named);
  fold(taps, { ...named, ...folding, ttlMs: 1, indexes: { any: same } });
  topic('a', { value, retention: 'state', view: { maxEntries: 1 } });
  [same, same].map(sum);
  expect(takeUnknownOptions()).toEqual([]);
});

test('tests of views print the warnings, and the views run', () => {
  const warn = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
  const view = all
    .window(plus({ sizeMs: 10 }, { offsetMs: 5 }))
    .aggregate(columns)
    .view(named);
  const views = testViews([view]);
  views.append(taps, { type: 'tap', value: 1 });
  expect(Object.values(views.rows(view))).toMatchObject([{ n: 1 }]);
  foldView(fold(taps, { ...named, ...folding }), [], plus({}, { untill: 1 }));
  expect(warn.mock.calls.flat()).toEqual([
    expect.stringContaining(
      'window() has no option offsetMs, and ignores it. The options are sizeMs, everyMs, timeZone, at, keepMs',
    ),
    expect.stringContaining('foldView() has no option untill'),
  ]);
});

test('an option that is refused as misplaced is not called ignored', () => {
  expect(() => all.sessions(1, columns, plus({}, { delayMs: 1 })).to('out', named)).toThrow('an option of the topic');
  expect(() => all.aggregate(columns).view(plus(named, { migrate: {} }))).toThrow('migrate is for projections');
  expect(takeUnknownOptions()).toEqual([]);
});

test('topic() and to() go on refusing an unknown option of their own, and suggest a name', () => {
  expect(() => topic('a', plus({ value }, { delay: 1 }))).toThrow('there is no option delay. Did you mean delayMs?');
  expect(() => all.to('out', plus(named, { late: 'a' }))).toThrow('there is no option late. Did you mean lateTo?');
  expect(takeUnknownOptions()).toEqual([]);
});
