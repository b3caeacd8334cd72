import { describe, expect, jest, test } from '@jest/globals';
import { SeededRng, asLogTime, asOffset, randomBelow } from '#kernel';
import { MapView } from '#maps';
import { Dataflow } from './dataflow.js';
import { Drift } from './dead-rows.js';
import type { InPlacePartition } from './in-place-partition.js';
import type { Work } from './operator.js';
import { PlannedViews, viewDefinitionOf } from './plan.js';
import { table } from './sources.js';
import { count, countDistinct, max, median, min, sum, top } from './aggregate-calls.js';
import type { Table } from './table.js';

interface Row {
  readonly n: number;
  readonly to?: string | null;
}

/** Tables of one partition, and views that read them in place. */
const shop = () => {
  const maps = new Map<string, MapView>();
  const mapOf = (name: string): MapView => maps.get(name) ?? maps.set(name, new MapView()).get(name)!;
  const memory = { bytes: 0, bytesMax: Infinity };
  let [offset, now] = [0, 1];
  const put = (name: string, key: string, row: unknown, ttlMs: number | null = null): void => {
    const made =
      row === undefined ? null : { value: Buffer.from(JSON.stringify(row)), ttlMs, contentType: '', isComputed: true };
    mapOf(name).set(Buffer.from(key), made, { offset: asOffset(++offset), logTime: asLogTime(now) });
  };
  const open = (chain: Table<unknown>) => {
    const [plan] = new PlannedViews([viewDefinitionOf(chain.view({ name: 'v', version: 1 }))]).derived.get('v')!;
    const sources = plan.sources.map(() => ({ partitions: 1, isScattered: false, inPlace: 'all' as const }));
    const dataflow = new Dataflow(plan, { partitions: 1, owned: [0], sources });
    const inputs = (dataflow.inputs as InPlacePartition[]).toReversed();
    for (const input of inputs) input.attach(mapOf(input.source.planned.view), { isProjection: false, memory });
    const catchUp = function* (): Work {
      const end = { view: '', offset: asOffset(++offset), commitOffset: asOffset(offset), logTime: asLogTime(now) };
      for (const input of inputs) {
        while (input.hasWork) yield* dataflow.apply(input.applyNext());
        input.cut(end);
        yield* dataflow.apply(input.applyNext());
      }
      yield* dataflow.publish();
    };
    const rows = (): Record<string, unknown> => {
      Array.from(catchUp());
      const all = { from: 0, limit: 1e6, time: asLogTime(0) };
      const { map } = dataflow.result.partitions.get(0)!;
      return Object.fromEntries(
        map.scanStored(all, ({ key, valueText }) => [String(key), JSON.parse(valueText)]).items,
      );
    };
    const turn = (): void => void Array.from(dataflow.apply(inputs[0].applyNext()));
    return { dataflow, rows, catchUp, turn, input: inputs[0], mistakes: plan.definition.result.boundary.mistakes };
  };
  return { put, open, memory, mapOf, pass: (ms: number) => (now += ms) };
};

const a = table<Row>('a');
const b = table<Row>('b');
const totalOf = (rows: Table<Row>) => rows.aggregate({ rows: count(), total: sum(({ n }) => n) });

test('views that are built at different speeds and times are exact, while rows of any size are written', () => {
  const { put, open, memory } = shop();
  const rng = new SeededRng(5);
  const model = new Map<string, number>();
  const write = (): void => {
    const [key, n] = [`k${randomBelow(rng, 20_000)}`, randomBelow(rng, 1000)];
    put('a', key, n < 100 ? undefined : { n, text: 'x'.repeat(n === 999 ? 300_000 : 0) });
    if (n < 100) model.delete(key);
    else model.set(key, n);
  };
  for (let i = 0; i < 12_000; i++) write();
  const views = [open(totalOf(a)), open(totalOf(a))];
  for (let turn = 0; turn < 140; turn++) {
    if (turn === 3 || turn === 70) views.push(open(totalOf(a)));
    // The second view stops for so long that the others go on without it.
    for (const [i, view] of views.entries()) if (i !== 1 || turn < 2 || turn > 100) view.turn();
    for (let left = turn % 60 < 8 ? 900 : 5; left > 0; left--) write();
  }
  const all = { rows: model.size, total: [...model.values()].reduce((x, y) => x + y) };
  for (const { rows } of views) expect(rows()).toEqual({ all });
  expect(memory.bytes).toBe(0);
});

describe('a build whose sources change faster than it applies changes', () => {
  const ROWS = 24_000;

  /** Builds a join while three rows of the busy table are written for each one that the view takes. Returns how many rows it takes for each that it scans. */
  const build = (busy: 'a' | 'b', waitingBytesMax = Infinity) => {
    const { put, open, memory } = shop();
    const rng = new SeededRng(1);
    const values = Array.from({ length: ROWS }, () => 0);
    for (const name of ['a', 'b']) for (let n = 0; n < ROWS; n++) put(name, `k${n}`, { n: 0, to: `k${n}` });
    const { dataflow, rows } = open(
      totalOf(
        a.join(
          b,
          ({ to }) => to,
          (left, right) => ({ n: left.n + right.n }),
        ),
      ),
    );
    const [left, right] = dataflow.inputs as InPlacePartition[];
    const takes = dataflow.sources.map((source) => jest.spyOn(source, 'take'));
    const taken = (): number => takes.reduce((all, { mock }) => all + mock.calls.length, 0);
    let offset = 0;
    const turn = (input: InPlacePartition): void => {
      input.cut({ view: '', offset: asOffset(++offset), commitOffset: asOffset(offset), logTime: asLogTime(1) });
      if (input.hasWork) Array.from(dataflow.apply(input.applyNext()));
    };
    memory.bytesMax = waitingBytesMax;
    while (!right.isLoaded) turn(right);
    for (const take of takes) take.mockClear();
    for (let written = 0; !left.isLoaded;) {
      for (const input of [right, left]) turn(input);
      for (; written < 3 * taken(); written++) {
        const n = randomBelow(rng, ROWS);
        put(busy, `k${n}`, { n: ++values[n], to: `k${n}` });
      }
    }
    const passes = taken() / ROWS;
    for (const take of takes) take.mockRestore();
    turn(right);
    expect(rows()).toEqual({ all: { rows: ROWS, total: values.reduce((x, y) => x + y) } });
    return passes;
  };

  test.each([
    ['the table that it scans', 'a'],
    ['a table that it has scanned', 'b'],
  ] as const)('takes a bounded number of changes of %s', (_which, busy) => {
    expect(build(busy)).toBeLessThan(4);
  });

  test('holds no changes back while their memory is scarce', () => {
    expect(build('b', 1)).toBeGreaterThan(4);
  });
});

test('views of one source parse each row once at a start, and none sees what another has done to it', () => {
  const { put, open } = shop();
  for (let n = 0; n < 6000; n++) put('a', `k${n}`, { n: 1 });
  const doubled = a.map((row) => Object.assign(row, { n: 2 * row.n }));
  const views = [0, 1, 2].map(() => open(totalOf(doubled)));
  const parse = jest.spyOn(JSON, 'parse');
  const shares = new Set<number>();
  for (let turn = 0; turn < 20; turn++) for (const view of views) shares.add((view.turn(), view.input.loadedShare));
  const calls = parse.mock.calls.length;
  parse.mockRestore();
  expect(calls).toBe(6000);
  expect([...shares].map((share) => Math.round(3 * share))).toEqual([0, 1, 2, 3]);
  for (const { rows } of views) expect(rows()).toEqual({ all: { rows: 6000, total: 12_000 } });
});

const parsesOf = (work: () => unknown): number => {
  const parse = jest.spyOn(JSON, 'parse');
  work();
  const calls = parse.mock.calls.length;
  parse.mockRestore();
  return calls;
};

test('views keep sharing their scan while one of them sorts its inputs', () => {
  const { put, open } = shop();
  for (let n = 0; n < 12_000; n++) put('a', `k${n}`, { n });
  const [counted, sorted] = [totalOf(a), a.aggregate({ most: max(({ n }) => n) })].map(open);
  let mergeSteps = 0;
  const build = (): void => {
    let steps = 0;
    for (const _ of sorted.catchUp()) {
      if (steps++ % 200 === 0) counted.turn();
      if (!sorted.input.isMerging) continue;
      mergeSteps++;
      for (let turn = 0; turn < 10; turn++) counted.turn();
    }
  };
  for (const view of [sorted, counted]) view.turn();
  expect(parsesOf(build)).toBe(12_000);
  expect(mergeSteps).toBeGreaterThan(20);
  expect(sorted.rows()).toEqual({ all: { most: 11_999 } });
});

const added = (row: Row, other: Row): number => row.n + other.n;
const toOf = (row: Row) => row.to;

test.each([
  ['join', a.join(b, toOf, added)],
  ['joinMany', a.joinMany(b, toOf, (_, key) => key, added)],
])(
  '%s and sorted inputs that are loaded in batches follow the changes of both sides, in the build and after it',
  (_, joined) => {
    const { put, open } = shop();
    const rng = new SeededRng(7);
    const model = { a: new Map<string, Row>(), b: new Map<string, Row>() };
    const write = (count: number): void => {
      for (let i = 0; i < count; i++) {
        const name = i % 20 === 0 ? 'b' : 'a';
        const key = `key-${randomBelow(rng, name === 'a' ? 12_000 : 500)}`;
        const row = { n: randomBelow(rng, 30_000), to: `key-${randomBelow(rng, 500)}` };
        put(name, key, row.n < 3000 ? undefined : row);
        if (row.n < 3000) model[name].delete(key);
        else model[name].set(key, row);
      }
    };
    write(15_000);
    const { rows, dataflow, input, turn } = open(
      joined.aggregate({ most: max((n) => n), kinds: countDistinct((n) => n), middle: median((n) => n) }),
    );
    const lefts = dataflow.inputs[0] as InPlacePartition;
    while (input.hasWork) turn();
    for (let offset = asOffset(1); lefts.hasWork; offset = asOffset(offset + 1)) {
      Array.from(dataflow.apply(lefts.applyNext()));
      write(1500);
      input.cut({ view: '', offset, commitOffset: offset, logTime: asLogTime(1) });
      turn();
    }
    for (let round = 0; round < 2; round++) {
      write(2000);
      const sums = [...model.a.values()].flatMap(({ n, to }) => (model.b.has(to!) ? n + model.b.get(to!)!.n : []));
      sums.sort((x, y) => x - y);
      const middle = (sums[(sums.length - 1) >> 1] + sums[sums.length >> 1]) / 2;
      expect(rows()).toEqual({ all: { most: sums.at(-1), kinds: new Set(sums).size, middle } });
    }
  },
);

test('a view keeps nothing of a row on the heap, and a count at most eight bytes elsewhere', () => {
  const { put, open } = shop();
  for (let n = 0; n < 10_000; n++) put('a', `key-${n}`, { n, to: `b${n % 100}` });
  for (let n = 0; n < 100; n++) put('b', `b${n}`, { n });
  const joined = a.join(
    b,
    (row) => row.to,
    (row, other) => ({ n: row.n + other.n }),
  );
  const many = a
    .union(b)
    .joinMany(
      b,
      toOf,
      (_, key) => key,
      (row) => row,
    )
    .whereNotExists(b, toOf, toOf)
    .join(b, toOf, (row) => row);
  const [counted, ...others] = [
    totalOf(a),
    a.aggregate({ most: max(({ n }) => n) }),
    totalOf(joined),
    totalOf(many),
  ].map(open);
  for (const { rows, dataflow } of [counted, ...others]) {
    rows();
    expect(dataflow.heapBytes / 10_000).toBeLessThan(dataflow === others.at(-1)!.dataflow ? 10 : 3);
  }
  expect(counted.dataflow.bufferBytes / 10_000).toBeLessThan(8);
  for (let n = 0; n < 10_000; n++) put('a', `key-${n}`, undefined);
  for (const { rows, dataflow } of [counted, ...others]) {
    expect(rows()).toEqual({});
    expect(dataflow.bufferBytes).toBeLessThan(dataflow === others.at(-1)!.dataflow ? 20_000 : 5000);
  }
});

test('during keeps no row of a table that it reads in place, and a build passes on only rows of about the present', () => {
  const { put, open, pass } = shop();
  pass(9999);
  for (let n = 0; n < 10_000; n++) put('a', `key-${n}`, { n });
  const calls = { bounds: 0, passed: 0 };
  const recent = a.during(({ n }) => (calls.bounds++, { until: n + 5001 })).filter(() => ++calls.passed);
  const { rows, dataflow } = open(totalOf(recent));
  expect([rows(), calls]).toMatchObject([{ all: { rows: 5000 } }, { bounds: 10_000, passed: 5000 }]);
  expect(dataflow.heapBytes / 5000).toBeLessThan(3);
  const { bufferBytes } = dataflow;
  pass(10);
  expect([rows(), calls]).toMatchObject([{ all: { rows: 4990 } }, { bounds: 10_010, passed: 5010 }]);
  pass(5000);
  expect(rows()).toEqual({});
  expect(bufferBytes - dataflow.bufferBytes).toBeGreaterThan(5000 * 'key-0000'.length);
});

test('during counts the rows of an aggregate that have yet to enter in the heap, until they have', () => {
  const { put, open, pass } = shop();
  for (let n = 0; n < 100; n++) put('a', `key-${n}`, { n });
  const groups = a.groupBy(({ n }) => ({ n })).aggregate({});
  const { rows, dataflow } = open(groups.map(({ n }) => ({ n, text: 'x'.repeat(1000) })).during(() => ({ from: 5 })));
  rows();
  const { heapBytes } = dataflow;
  pass(5);
  expect(Object.keys(rows())).toHaveLength(100);
  expect(heapBytes - dataflow.heapBytes).toBeGreaterThan(100 * 1000);
});

let isChanged = false;
const orThrow = (row: Row): Row => (isChanged ? JSON.parse('') : row);
const partnerOf = (on: (row: Row) => string | null, rights = b) => a.join(rights, on, (_, other) => other);

test.each<[string, Table<unknown>, string?, Row?]>([
  ['another summand', totalOf(a.map(({ n }) => ({ n: n + Number(isChanged) })))],
  ['another group', a.groupBy(() => ({ isChanged })).aggregate({ rows: count() })],
  ['another field', a.groupBy(() => ({ [isChanged ? 'x' : 'y']: 1 })).aggregate({ rows: count() })],
  ['another maximum', a.aggregate({ most: max(() => Number(isChanged)) })],
  ['another window', a.window({ sizeMs: 1, at: () => Number(isChanged) }).aggregate({ rows: count() })],
  [
    'another value of a row',
    a.joinMany(
      b,
      () => isChanged,
      () => false,
      (row) => row,
    ),
  ],
  [
    'another value of a partner',
    a.whereExists(
      b,
      () => false,
      () => isChanged,
    ),
    'b',
  ],
  [
    'another pair',
    totalOf(
      a.joinMany(
        b,
        () => 1,
        () => 1,
        () => ({ n: Number(isChanged) }),
      ),
    ),
  ],
  ['a filter that drops the row', totalOf(a.filter(() => !isChanged))],
  [
    'another left row',
    a
      .map(() => ({ isChanged }))
      .join(
        b,
        () => 'k',
        (row) => row,
      ),
    'b',
  ],
  [
    'another partner',
    partnerOf(
      () => 'k',
      b.map(() => ({ n: Number(isChanged) })),
    ),
    'a',
    { n: 3 },
  ],
  [
    'a partner that a new row lacks',
    partnerOf(
      () => 'k',
      b.filter(() => !isChanged),
    ),
    'a',
    { n: 3 },
  ],
  ['a filter that keeps the row', totalOf(a.filter(() => isChanged))],
  ['other bounds', a.during(() => ({ until: isChanged ? 5 : 500 }))],
  ['a function that throws', totalOf(a.map(orThrow))],
  ['fewer items', a.flatMap((row) => (isChanged ? [] : [row]))],
  ['another foreign key', partnerOf(() => (isChanged ? 'other' : 'k'))],
  ['no foreign key', partnerOf(() => (isChanged ? null : 'k'))],
  ['a foreign key in place of none', partnerOf(() => (isChanged ? 'k' : null))],
  [
    'a partner that is dropped',
    totalOf(
      partnerOf(
        () => 'k',
        b.filter(() => !isChanged),
      ),
    ),
  ],
  [
    'a partner that appears',
    totalOf(
      partnerOf(
        () => 'k',
        b.filter(() => isChanged),
      ),
    ),
  ],
  [
    'another combination',
    totalOf(
      a.join(
        b,
        () => 'k',
        () => ({ n: Number(isChanged) }),
      ),
    ),
    'b',
  ],
  [
    'a left row that is dropped',
    a
      .filter(() => !isChanged)
      .join(
        b,
        () => 'k',
        (row) => row,
      ),
    'b',
  ],
])('an impure function is found at the first change of its row: %s', (_, chain, changed = 'a', last = undefined) => {
  const { put, open } = shop();
  isChanged = false;
  for (const name of ['a', 'b']) put(name, 'k', { n: 1 });
  const { rows, mistakes } = open(chain);
  rows();
  put(changed, 'k', { n: 2 });
  rows();
  expect(mistakes.size).toBe(0);
  isChanged = true;
  put(changed, 'k', last);
  expect(rows).toThrow(Drift);
  expect(mistakes.get('impure')).toMatchObject({ key: expect.stringMatching(/^k(\/k)?$/) });
});

test('a former row gets its own time and random numbers, and functions may change their arguments', () => {
  const { put, open, pass } = shop();
  const noisy = (row: Row): Row => Object.assign(row, { n: row.n + Date.now() + Math.random() });
  const joined = a.map(noisy).join(
    b.map(noisy),
    (row) => noisy(row).to,
    (row, other) => noisy({ n: noisy(other).n + row.n }),
  );
  const { rows, mistakes } = open(totalOf(joined));
  for (const name of ['a', 'b', 'a', 'b', 'a']) {
    pass(10);
    put(name, 'k', { n: 1, to: 'k' });
    rows();
  }
  expect(rows()).toEqual(open(totalOf(joined)).rows());
  put('a', 'k', undefined);
  expect([rows(), mistakes.size]).toEqual([{}, 0]);
});

test('a row that fails is listed once, and has contributed nothing when it is corrected', () => {
  const { put, open } = shop();
  const seen: unknown[] = [];
  const { rows, dataflow } = open(a.aggregate({ total: sum(({ n }) => (seen.push(n), n)) }));
  put('a', 'good', { n: 1 });
  put('a', 'bad', { n: 'x' });
  expect([rows(), dataflow.deadRows.size]).toEqual([{ all: { total: 1 } }, 1]);
  put('a', 'bad', { n: 10 });
  expect([rows(), dataflow.deadRows.size]).toEqual([{ all: { total: 11 } }, 0]);
  expect(seen.filter((n) => n === 'x')).toHaveLength(1);
});

test('an expired row is subtracted once, whether the view or its source is first', () => {
  const { put, open, pass, mapOf, memory } = shop();
  const { rows } = open(totalOf(a));
  const remove = (until: number): number => {
    mapOf('a').moveTime(until);
    return mapOf('a').expire({ until: asLogTime(until), max: 10 });
  };
  for (const [n, ttlMs] of [
    [1, null],
    [10, 5],
    [100, 15],
  ] as const)
    put('a', `k${n}`, { n }, ttlMs);
  rows();
  const time = pass(10);
  expect(rows()).toEqual({ all: { rows: 2, total: 101 } });
  expect([remove(time), memory.bytes, remove(pass(10))]).toEqual([1, 0, 1]);
  expect([rows(), memory.bytes]).toEqual([{ all: { rows: 1, total: 1 } }, 0]);
});

test('texts keep the order and the identity that JavaScript gives them', () => {
  const { put, open } = shop();
  const texts = ['', '\0', 'a\0b', 'é', '\u00ff', '\u{1f600}', '\uffff', '\ud83d'];
  for (const [i, to] of texts.entries()) put('a', `é${i}`, { n: 1, to });
  const to = (row: Row): string => row.to!;
  const { rows } = open(
    a.aggregate({ least: min(to), most: max(to), kinds: countDistinct(to), best: top(1, () => 0) }),
  );
  expect(rows()).toEqual({ all: { least: '', most: '\uffff', kinds: 8, best: [{ n: 1, to: '' }] } });
  const joined = open(partnerOf(to));
  joined.rows();
  // A lone surrogate is written as U+FFFD, and must not find that key.
  for (const [n, key] of ['a', 'a\0b', 'é', '\ufffd'].entries()) put('b', key, { n });
  expect(joined.rows()).toEqual({ é2: { n: 1 }, é3: { n: 2 } });
  expect(open(partnerOf(to)).rows()).toEqual(joined.rows());
});

test('the many items of one row, and the many partners of one, are passed on in steps', () => {
  const { put, open } = shop();
  let calls = 0;
  const counted = (rows: Table<Row>) => totalOf(rows.filter(() => ++calls));
  const items = a.flatMap(({ n }) => Array.from({ length: n }, () => ({ n: 1 })));
  const views = [
    items,
    partnerOf(() => 'k'),
    a.joinMany(
      b,
      () => 1,
      () => 1,
      (_, other) => other,
    ),
  ]
    .map(counted)
    .map(open);
  for (let n = 0; n < 1000; n++) put('a', `k${n}`, { n: 0 });
  for (const { rows } of views) rows();
  put('a', 'k0', { n: 1000 });
  put('b', 'k', { n: 1 });
  for (const { catchUp, rows } of views) {
    let most = 0;
    calls = 0;
    for (const _ of catchUp()) [most, calls] = [Math.max(most, calls), 0];
    expect([most, rows()]).toEqual([1, { all: { rows: 1000, total: 1000 } }]);
  }
});
