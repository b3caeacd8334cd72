import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { asLogTime, asOffset, revealed, withheld } from '#kernel';
import { events, table } from '../derived/sources.js';
import type { ChainStep, DerivedViewOptions, WindowOptions } from '../derived/steps.js';
import { collect, count, max, sum, top } from '../derived/aggregate-calls.js';
import { testViews, type TestViews } from '../derived/test-views.js';
import { definitionOf, expiring, type ViewOptions } from '../projection/definition.js';
import { foldView } from '../projection/fold-view.js';
import { fold } from '../projection/fold.js';
import { StreamDefinition } from '../streams/stream-definition.js';
import { withinSchemas } from '../topics/schema-boundary.js';
import { TableFilter } from '../topics/table-filter.js';
import { checkWrite } from '../topics/topic-writes.js';
import { topic } from '../topics/topic.js';
import { Overrun } from './boundary.js';
import { printMistakes } from './mistakes.js';

const NOW = 1_000_000;
const v1 = { name: 'v', version: 1 };
const n = z.object({ n: z.number() });
const sales = topic('sales', { events: { sold: n } });
const STATE = { key: Buffer.from('k'), value: Buffer.from('{}'), offset: asOffset(1) };

/** Stands where a user's function returns. It makes the mistake, or else returns the correct result. */
type Act = <Result>(correct: Result) => Result;
/** Runs one record through a place, and returns what was stored and the errors. */
type Place = (act: Act) => { stored?: unknown; errors: string[] };

const warn = () => jest.spyOn(console, 'warn').mockImplementation(() => undefined);
afterEach(() => void jest.restoreAllMocks());

const fed = (view: any, read: (views: TestViews) => unknown) => {
  const views = testViews([view], { now: NOW });
  try {
    views.put('right', 'k', { n: 2 });
    views.append('sales', { key: 'k', type: 'other', value: { n: 1 } });
    views.append('sales', { key: 'k', type: 'sold', value: { n: 1 } });
    views.put('left', 'k', { n: 1 });
    views.advance(5000);
    return { stored: read(views), errors: views.deadLetters(view).map(({ error }) => error) };
  } catch (error) {
    return { errors: [(error as Error).message] };
  }
};
const derived = (chain: any, options: object = {}) => {
  const view = chain.view({ ...v1, ...options });
  return fed(view, (views) => views.rows(view));
};
const streamed = (chain: any, target: any = 'out') => {
  const stream = chain.to(target, v1);
  return fed(stream, (views) => views.records(stream).map(({ value }) => value));
};
const projected = (options: object, of: any = sales) => {
  const view = fold(of, { ...v1, initial: {}, on: () => ({ n: 1 }), ...options });
  const { states, deadLetters } = foldView(view, [{ type: 'sold', key: 'k', value: { n: 1 }, logTime: NOW }]);
  return { stored: [...states.values()], errors: deadLetters.map(({ error }) => error) };
};
const migrated = (definition: ReturnType<typeof definitionOf>) => {
  const step = definition.migrate(STATE, asLogTime(NOW), null);
  printMistakes(definition.boundary);
  return step.effect === 'error' ? { errors: [step.message] } : { errors: [] };
};
const left = () => table<any>('left');
const sold = () => events<any>('sales', 'sold');
const timed = (act: Act) => events(topic('sales', { events: { sold: n }, at: () => act(NOW) }));
const other = () => events<any>('sales', 'other');
const lookedUp = (on: any, combine: any, rows = table<any>('right')) => streamed(sold().lookup(rows, on, combine));
/** Joins on values, where one of the three functions acts. */
const onValues =
  (call: 'joinMany' | 'leftJoinMany' | 'whereExists' | 'whereNotExists', acting: number): Place =>
  (act) => {
    const functions = ['k', 'k', { n: 1 }].map((result, i) => () => (i === acting ? act(result) : result));
    return derived((left() as any)[call](table('right'), ...functions));
  };
const checked = (act: Act) => n.transform((value) => act(value));

/** The fields of these types that hold a user's function. A new one does not compile until it has a place below. */
type Functions<Of> = Of extends unknown
  ? { [Name in keyof Of]-?: NonNullable<Of[Name]> extends (...args: never[]) => unknown ? Name : never }[keyof Of]
  : never;
type StepFunctions<Step = ChainStep> = Step extends { kind: string }
  ? `${Step['kind']}.${Functions<Step> & string}`
  : never;
type Needed =
  | Exclude<StepFunctions, 'fold.delaysAfter' | 'fold.openTable' | `where${string}.combine`>
  | Functions<ViewOptions | DerivedViewOptions | WindowOptions>;

const PLACES = {
  handler: (act) => projected({ on: () => act({ n: 1 }) }),
  key: (act) => projected({ key: () => act('k') }),
  index: (act) => projected({ indexes: { i: () => act(1) } }),
  sorted: (act) => projected({ sorted: { i: () => act(1) } }),
  "a stored state's index": (act) => {
    const definition = definitionOf(fold(sales, { ...v1, initial: {}, on: () => ({}), indexes: { i: () => act(1) } }));
    const values = definition.storedIndexedBy(STATE.key, '{}', NOW);
    if ('message' in values) return { errors: [values.message] };
    return { errors: values[0].length === 0 ? ['the index leaves the state out'] : [] };
  },
  schema: (act) => projected({}, topic('sales', { events: { sold: checked(act) } })),
  upgrade: (act) => projected({}, topic('sales', { events: { sold: n }, upgrade: { sold: (old) => act(old as any) } })),
  migration: (act) => {
    const first = fold(sales, { ...v1, initial: {}, on: () => ({}) });
    const migrate = { from: first, state: () => act({ n: 1 }) };
    return migrated(definitionOf(fold(sales, { ...v1, version: 2, initial: {}, on: () => ({}), migrate })));
  },
  "a table's schema": (act) => derived(table(topic('left', { value: checked(act) }))),
  'filter.apply': (act) => derived(left().filter(() => act(true))),
  'map.apply': (act) => derived(left().map(() => act({ n: 1 }))),
  'flatMap.apply': (act) => derived(left().flatMap(() => [act({ n: 1 })])),
  'join.on': (act) =>
    derived(
      left().join(
        table('right'),
        () => act('k'),
        (row) => row,
      ),
    ),
  'join.combine': (act) =>
    derived(
      left().join(
        table('right'),
        () => 'k',
        () => act({ n: 1 }),
      ),
    ),
  'leftJoin.on': (act) =>
    derived(
      left().leftJoin(
        table('right'),
        () => act('k'),
        (row) => row,
      ),
    ),
  'leftJoin.combine': (act) =>
    derived(
      left().leftJoin(
        table('right'),
        () => null,
        () => act({ n: 1 }),
      ),
    ),
  'during.bounds': (act) => derived(left().during(() => act({ from: 0 }))),
  'joinMany.on': onValues('joinMany', 0),
  'joinMany.otherOn': onValues('joinMany', 1),
  'joinMany.combine': onValues('joinMany', 2),
  'leftJoinMany.on': onValues('leftJoinMany', 0),
  'leftJoinMany.otherOn': onValues('leftJoinMany', 1),
  'leftJoinMany.combine': onValues('leftJoinMany', 2),
  'whereExists.on': onValues('whereExists', 0),
  'whereExists.otherOn': onValues('whereExists', 1),
  'whereNotExists.on': onValues('whereNotExists', 0),
  'whereNotExists.otherOn': onValues('whereNotExists', 1),
  'a collected value': (act) => derived(left().aggregate({ all: collect(() => act({ n: 1 })) })),
  'a field of an order': (act) => derived(left().aggregate({ best: top(1, [() => act(1)]) })),
  'aggregate.fields': (act) =>
    derived(
      left()
        .groupBy(() => act({ n: 1 }))
        .aggregate({ rows: count() }),
    ),
  at: (act) =>
    derived(
      left()
        .window({ sizeMs: 1000, at: () => act(0) })
        .aggregate({ rows: count() }),
    ),
  'a column': (act) => derived(left().aggregate({ n: sum(() => act(1)) })),
  "a row's index": (act) => derived(left(), { indexes: { i: () => act(1) } }),
  "an event's filter before an aggregate": (act) =>
    derived(
      sold()
        .filter(() => act(true))
        .aggregate({ rows: count() }),
    ),
  "an event's column": (act) => derived(sold().aggregate({ n: max(() => act(1)) })),
  "an event's row in top": (act) =>
    derived(
      sold()
        .map(() => act({ n: 1 }))
        .aggregate({ best: top(1, () => 1) }),
    ),
  "a stream's filter": (act) => streamed(sold().filter(() => act(true))),
  "a stream's map": (act) => streamed(sold().map(() => act({ n: 1 }))),
  "a stream's flatMap": (act) => streamed(sold().flatMap(() => [act({ n: 1 })])),
  "a stream's target": (act) => streamed(sold(), topic('out', { value: checked(act) })),
  'keyBy.apply': (act) => streamed(sold().keyBy(() => act('k'))),
  "a stream's fold": (act) => streamed(sold().fold({ initial: {}, on: () => act({ n: 1 }) })),
  "a fold's emit": (act) =>
    streamed(sold().fold({ initial: {}, on: (_state, _value, { emit }) => emit(act({ n: 1 })) as any })),
  'fold.expired': (act) =>
    streamed(sold().fold({ initial: {}, on: () => expiring({}, 1000), expired: () => act({ n: 1 }) })),
  deduplicate: (act) => streamed(sold().deduplicate(1000, () => act('id'))),
  sessions: (act) => streamed(sold().sessions(1000, { n: sum(() => act(1)) })),
  finalWindows: (act) => streamed(sold().finalWindows({ sizeMs: 1000, at: () => act(NOW) }, { rows: count() })),
  "a topic's at in a stream": (act) => streamed(timed(act).finalWindows({ sizeMs: 1000 }, { rows: count() })),
  "a topic's at in a window": (act) => derived(timed(act).window({ sizeMs: 1000 }).aggregate({ rows: count() })),
  joinWithin: (act) => streamed(sold().joinWithin(other(), 1000, () => act({ n: 1 }))),
  'lookup.on': (act) =>
    lookedUp(
      () => act('k'),
      (value: any) => value,
    ),
  'lookup.combine': (act) =>
    lookedUp(
      () => 'k',
      () => act({ n: 1 }),
    ),
  "a lookup's table": (act) =>
    lookedUp(
      () => 'k',
      (_: any, row: any) => row,
      table('right').map(() => act({ n: 1 })),
    ),
  "a stream's migration": (act) => {
    const chain = sold().fold({ initial: {}, on: () => ({}) });
    const { stream } = chain.to('out', { ...v1, version: 2, migrate: { from: 1, state: () => act({ n: 1 }) } });
    return migrated(new StreamDefinition(stream));
  },
} satisfies Record<Needed, Place> & Record<string, Place>;
type Name = keyof typeof PLACES;

describe.each(Object.entries(PLACES) as [Name, Place][])('in %s', (name, place) => {
  test('a correct function gives no error and no warning', () => {
    const warned = warn();
    const act = jest.fn((correct: any) => correct);
    expect([place(act).errors, warned.mock.calls]).toEqual([[], []]);
    expect(act).toHaveBeenCalled();
  });

  test('a call that is stopped fails', () => {
    const { errors } = place(() => {
      throw new Overrun('a function did not return');
    });
    expect(errors).toHaveLength(1);
  });

  test("the clock is the record's, random numbers are the same on each host, and both are real again afterwards", () => {
    const [date, { random }] = [Date, Math];
    const read = () => {
      const seen: number[][] = [];
      place(
        (correct) => (seen.push([Date.now(), +new Date(), Date.parse(Date()), Math.random(), Math.random()]), correct),
      );
      return seen[0];
    };
    const [one, another] = [read(), read()];
    const time = name === 'fold.expired' ? NOW + 1000 : NOW;
    expect(one.slice(0, 3)).toEqual([time, time, time]);
    expect(one[3]).not.toBe(one[4]);
    expect(another).toEqual(one);
    expect([Date, Math.random]).toEqual([date, random]);
  });

  test('a promise fails the record', () => {
    expect(place((correct) => Promise.resolve(correct) as any).errors).toHaveLength(1);
  });
});

// A row of PostgreSQL has no time on which two copies of its table agree, so this place has rules of its own.
describe('in postgres.where', () => {
  const filterOf = (where: (row: any) => any, value: z.ZodType = n) =>
    new TableFilter(topic('t', { value, postgres: { table: 't', where } }));
  const stop = (): never => {
    throw new Overrun('a function did not return');
  };

  test("the filter gets the schema's output, whose checks may read the clock", () => {
    const past = z.object({ at: z.coerce.date().refine((at) => +at < Date.now() + Math.random()) });
    const filter = filterOf(({ at }) => at >= new Date('2020-01-01'), past);
    expect(['2019', '2021'].map((at) => filter.test('k', JSON.stringify({ at })))).toEqual([false, true]);
  });

  test.each([
    ['{"n":"1"}', /does not fit.*field n: .*for key "ann"/],
    ['{"n":101}', /has thrown.*RangeError.*for key "ann", at .*boundary\.spec/],
  ])('the row %s fails alone, and its key is confidential', (json, text) => {
    const filter = filterOf((row) => (1).toFixed(row.n));
    const { problem, stopsTopic } = filter.test('ann', json) as any;
    expect([revealed(problem), stopsTopic]).toEqual([expect.stringMatching(text), false]);
    expect(withheld(problem)).not.toContain('"ann"');
    expect(filter.test('k', '{"n":1}')).toBe(true);
  });

  test.each<[string, () => unknown]>([
    ['did not return', stop],
    ['returns a promise', () => Promise.reject(new Error('late'))],
    ['reads the clock', () => Date.now() > 0],
    ['reads the clock', () => JSON.parse(String(new Date()))],
    ['calls Math.random', () => Math.random() < 1],
  ])('a filter that %s stops the topic, and is not called again', (text, act) => {
    let calls = 0;
    const filter = filterOf(() => (calls++, act()));
    for (const key of ['a', 'b'])
      expect(filter.test(key, '{"n":1}')).toEqual({ problem: expect.stringContaining(text), stopsTopic: true });
    expect(calls).toBe(1);
  });
});

/** The results of these functions become rows of a derived view, whose readers get a date back. */
const KEEPING_DATES: Name[] = [
  'map.apply',
  'flatMap.apply',
  'join.combine',
  'leftJoin.combine',
  'joinMany.combine',
  'a collected value',
  "a table's schema",
  "an event's row in top",
];

const STORING: Name[] = [
  'handler',
  'migration',
  ...KEEPING_DATES,
  "a stream's map",
  "a stream's flatMap",
  "a stream's fold",
  "a fold's emit",
  'fold.expired',
  'joinWithin',
  'lookup.combine',
  "a lookup's table",
  "a stream's migration",
];

describe.each(STORING)('what %s returns', (name) => {
  const returning = (value: unknown) => PLACES[name](() => ({ inner: [{ value }] }) as any);

  test.each([
    [new Set(['a']), 'field inner.0.value of the \\w+ is a Set'],
    [new Map([[1, 2]]), 'field inner.0.value of the \\w+ is a Map'],
    [Promise.resolve(), 'field inner.0.value of the \\w+ is a promise'],
    [new Date(NaN), 'field inner.0.value of the \\w+ is an invalid Date'],
    [NaN, '(field inner.0.value of the state is NaN|NaN in field value)'],
  ])('fails with the field if JSON loses it: %p', (value, error) => {
    expect(returning(value).errors).toEqual([expect.stringMatching(error)]);
  });

  test.each([new Date(0), new Set(), Buffer.from('a')])(
    'is stored and reported once if JSON changes its type: %p',
    (value) => {
      const warned = warn();
      expect(returning(value).errors).toEqual([]);
      const isKept = KEEPING_DATES.includes(name) && value instanceof Date;
      const mistake = [expect.stringMatching(/field inner.0.value of the \w+ is a \w+, which JSON/)];
      expect(warned.mock.calls).toEqual(isKept ? [] : [mistake]);
    },
  );
});

describe('a value that JSON changes', () => {
  test('is reported with its view, key, file and line, and with no name that may be data', () => {
    const warned = warn();
    const { stored } = projected({ on: () => ({ byMail: { 'ann@example.com': new Date(0) } }) });
    expect(stored).toEqual([{ byMail: { 'ann@example.com': '1970-01-01T00:00:00.000Z' } }]);
    expect(warned.mock.calls[0][0]).toMatch(
      /^tideline: view v: field byMail\.\* of the state is a Date, which JSON stores as a text, for key "k", at .*boundary\.spec\.[jt]s:\d+\. /,
    );
  });

  test('is reported in an initial state, and in an index', () => {
    const warned = warn();
    projected({ initial: { lowest: Infinity } });
    projected({ indexes: { byDay: () => new Date(0) } });
    expect(warned.mock.calls).toEqual([
      [expect.stringContaining('field lowest of the initial state is Infinity')],
      [expect.stringContaining('a value in byDay is an object')],
    ]);
  });

  test('is no mistake on the way to a declared topic, whose schema gives the type back', () => {
    const warned = warn();
    const target = topic('out', { value: z.object({ at: z.coerce.date() }) });
    expect([
      streamed(
        sold().map(() => ({ at: new Date(0) })),
        target,
      ).errors,
      warned.mock.calls,
    ]).toEqual([[], []]);
  });

  test('does not include instances of plain classes, undefined fields or a Date that the code has converted', () => {
    const warned = warn();
    class Money {
      cents = 1;
    }
    projected({ on: () => ({ money: new Money(), none: undefined, at: new Date().toISOString() }) });
    expect(warned.mock.calls).toEqual([]);
  });
});

test('async functions are refused as indexes and keys', () => {
  for (const options of [{ indexes: { i: async () => 1 } }, { sorted: { i: async () => 1 } }, { key: async () => 'k' }])
    expect(() => projected(options)).toThrow('view v: key, indexes and sorted take ordinary functions');
});

describe('the clock', () => {
  test("gives a joined row the later time of its entries, whichever has come first, and keeps Date's other uses", () => {
    const view = left()
      .join(
        table('right'),
        () => 'k',
        () => ({ now: Date.now(), own: new Date(5) instanceof Date && +new Date(5), utc: Date.UTC(1970, 0, 2) }),
      )
      .view(v1);
    for (const order of [
      ['left', 'right'],
      ['right', 'left'],
    ]) {
      const views = testViews([view], { now: NOW });
      for (const name of order) views.append(name, { key: 'k', value: {}, logTime: NOW + 1000 * order.indexOf(name) });
      views.advance(60_000);
      expect(views.rows(view)).toEqual({ k: { now: NOW + 1000, own: 5, utc: 86_400_000 } });
    }
  });

  const inView = (read: () => unknown) => (derived(left().map(read)).stored as any).k;

  test('leaves a date recognizable, inside a call and after it', () => {
    const [Kept, { now }, made] = [Date, Date, new Date(5)];
    class Day extends Date {}
    const recognitions = () =>
      [new Date(), new Date(5), made, structuredClone(made)].flatMap((date) => [
        date.constructor === Date,
        date.constructor.name === 'Date',
        date instanceof Date && date instanceof Kept && new Day() instanceof Date && new Day().constructor === Day,
        Object.getPrototypeOf(date) === Date.prototype,
        Object.prototype.toString.call(date) === '[object Date]',
      ]);
    expect(inView(recognitions)).not.toContain(false);
    expect(recognitions()).not.toContain(false);
    expect(inView(() => [Kept.now(), +new (made.constructor as any)(), +new (class extends Date {})()])).toEqual([
      NOW,
      NOW,
      NOW,
    ]);
    expect([Date, Date.now]).toEqual([Kept, now]);
  });

  test("is the record's in a formatter of Intl that is given no date", () => {
    const years = new Intl.DateTimeFormat('en', { year: 'numeric', timeZone: 'UTC' });
    const read = () => [years.format(), years.formatToParts()[0].value, years.format(Date.UTC(2001, 0))];
    const year = String(new Date().getUTCFullYear());
    expect([inView(read), read()]).toEqual([
      ['1970', '1970', '2001'],
      [year, year, '2001'],
    ]);
  });

  test('is the real one behind an aggregate, where hosts then differ, which is reported', () => {
    const warned = warn();
    const { stored } = derived(
      left()
        .aggregate({ rows: count() })
        .map(() => ({ now: Date.now() })),
    );
    expect((stored as any).all.now).toBeGreaterThan(NOW + 60_000);
    expect(warned.mock.calls).toEqual([[expect.stringContaining('reads the clock behind an aggregate')]]);
  });

  test('gives evenly spread random numbers that differ between records', () => {
    const view = fold(sales, { ...v1, initial: 0, on: () => Math.random() });
    const records = Array.from({ length: 2000 }, (_, i) => ({ type: 'sold', key: `k${i}`, value: { n: 1 } }));
    const numbers = [...foldView<number>(view, records).states.values()];
    expect(new Set(numbers).size).toBe(2000);
    for (let tenth = 0; tenth < 10; tenth++)
      expect(Math.abs(numbers.filter((each) => Math.floor(each * 10) === tenth).length - 200)).toBeLessThan(50);
  });
});

describe('a function that changes its arguments', () => {
  const marked = (value: any) => (value.marks.push('x'), value);

  test('leaves no field in a joined row that the right row has lost, and changes no other left row', () => {
    const view = left()
      .join(
        table<any>('right'),
        () => 'r',
        (row, right) => Object.assign(row, marked(right)),
      )
      .view(v1);
    const views = testViews([view]);
    views.put('right', 'r', { marks: [], vip: true });
    for (const key of ['a', 'b']) views.put('left', key, {});
    views.put('right', 'r', { marks: [] });
    expect(views.rows(view)).toEqual({ a: { marks: ['x'] }, b: { marks: ['x'] } });
  });

  test('changes neither the other reader of a table, nor the other items of flatMap', () => {
    const rows = left();
    const both = rows
      .map(marked)
      .join(
        rows,
        (_row, key) => key,
        (one, two) => [one, two],
      )
      .view(v1);
    const items = rows
      .flatMap((row) => [{ row }, { row }])
      .map(({ row }) => marked(row))
      .view({ ...v1, name: 'w' });
    const views = testViews([both, items]);
    views.put('left', 'k', { marks: [] });
    expect(views.rows(both)).toEqual({ k: [{ marks: ['x'] }, { marks: [] }] });
    expect(views.rows(items)).toEqual({ 'k/0': { marks: ['x'] }, 'k/1': { marks: ['x'] } });
  });

  const sent = (chain: any, ...values: [type: string, json: string][]) => {
    const stream = chain.to('out', v1);
    const views = testViews([stream]);
    for (const [type, json] of values) views.append('sales', { key: 'k', type, value: Buffer.from(json) });
    return views.records(stream).map(({ value }) => value);
  };
  const EMPTY = '{ "marks": [] }';

  test.each<[string, () => any]>([
    ['map', () => sold().map(marked)],
    ['flatMap', () => sold().flatMap((value) => [marked(value)])],
    ['fold', () => sold().fold({ initial: 0, on: (_state, value, { emit }) => emit(marked(value)) as any })],
    ['lookup', () => sold().lookup(table('right'), () => null, marked)],
  ])("has its change published by a stream's %s", (_call, chain) => {
    expect(sent(chain(), ['sold', EMPTY])).toEqual([{ marks: ['x'] }]);
  });

  test("changes no other record of a stream, no side of its join and no fold's state", () => {
    const twice = [{ marks: ['x'] }, { marks: ['x'] }];
    expect(
      sent(
        sold()
          .flatMap((value) => [value, value])
          .map(marked),
        ['sold', EMPTY],
      ),
    ).toEqual(twice);
    const state = sold().fold({ initial: { marks: [] }, on: (own, _value, { emit }) => (emit(own), own) });
    expect(sent(state.map(marked), ['sold', EMPTY], ['sold', EMPTY])).toEqual(twice);
    expect(sent(sold().joinWithin(other(), 1000, marked), ['sold', EMPTY], ['other', '1'], ['other', '2'])).toEqual(
      twice,
    );
    expect(
      sent(
        sold()
          .map(marked)
          .joinWithin(sold(), 1000, (_one, two) => two),
        ['sold', EMPTY],
      ),
    ).toEqual([{ marks: [] }]);
  });

  test('leaves the bytes of a value that it has not changed, with their long numbers', () => {
    const chain = sold()
      .flatMap((value) => [value, value])
      .map((value) => value);
    const { chain: running } = new StreamDefinition(chain.to('out', v1).stream);
    const bytes = Buffer.from('{ "id": 12345678901234567891 }');
    const event: any = { type: 'sold', key: 'k', keyBytes: STATE.key, value: { id: '12345678901234567891' }, bytes };
    const { outputs } = running.apply({ ...event, recordHeaders: [], timestamp: 0, logTime: 0 }, () => null, {} as any);
    expect(outputs.map(({ record }) => record.value)).toEqual([bytes, bytes]);
  });
});

test('a check or an upgrade that throws is reported with its error and its own line, not that of the topic', () => {
  const throwing = (): never => {
    throw new RangeError('no shelf');
  };
  for (const declared of [topic('t', { value: n.refine(throwing) }), topic('t', { value: n, upgrade: throwing })]) {
    const record = { key: STATE.key, value: Buffer.from('{"n":1}') };
    const write = () => withinSchemas(declared, record, () => checkWrite(declared, record));
    expect(write).toThrow(/has thrown: RangeError: no shelf.*, at .*boundary\.spec/);
  }
  const definition = definitionOf(
    fold(topic('t', { events: { sold: n.refine(throwing) } }), { ...v1, initial: 0, on: () => 1 }),
  );
  const step = definition.step({ type: 'sold', key: 'k', bytes: STATE.value, value: { n: 1 } } as any, () => null);
  const { place } = step as { place: string };
  const thrownAt = definition.boundary.failureOf(
    (() => {
      try {
        throwing();
      } catch (error) {
        return error;
      }
    })(),
  ).place;
  expect(place).toBe(thrownAt);
});
