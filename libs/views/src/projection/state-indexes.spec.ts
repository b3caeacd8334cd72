import { describe, expect, test } from '@jest/globals';
import { SeededRng, asLogTime, asOffset, randomBelow, revealed } from '#kernel';
import { MapView, PASSED_ENTRIES_MAX, sharePartitionOf, type Fence } from '#maps';
import { encodeOp, encodeTtlRecord } from '#wire';
import { BatchSource, restoreMapView } from '../../../maps/src/testing/index.js';
import { Overrun } from '../boundary/boundary.js';
import { textOfMistake } from '../boundary/mistakes.js';
import { DeadRows } from '../derived/dead-rows.js';
import { DerivedMap } from '../derived/derived-map.js';
import { SLICE_ITEMS } from '../queries/remembered-items.js';
import type { ListedSelection } from '../queries/selection.js';
import { Apply, View, definitionOf, type ProjectionDefinition, type ViewOptions } from './definition.js';
import { IndexedTable, projectionMapOptions } from './indexed-table.js';
import { migrateStates } from './migration.js';
import { Projection } from './projection.js';
import { encodeReplay } from './replay-command.js';
import type { ViewEvent } from './view-event.js';

interface State {
  readonly n: number;
}
type Options = Partial<ViewOptions<State>>;

const headers = [{ name: 'content-type', value: Buffer.from('application/json') }];
const ALL = { after: null, limit: 1e6, bytesMax: 1e9, values: false };
const RANGE = { kind: 'range', index: 'by', from: null, to: null, descending: false } as const;

/** The latest value of each key. */
const viewOf = (options: Options) => {
  @View<State>({ topic: 't', name: 'v', version: 1, ...options })
  class Latest {
    @Apply()
    any(_state: unknown, { value }: ViewEvent): unknown {
      return value;
    }
  }
  return Latest;
};

const recordOf = (key: string, n: number | null) => ({
  key: Buffer.from(key),
  value: n === null ? null : Buffer.from(JSON.stringify({ n })),
  headers,
});

const keysOf = (table: IndexedTable, selection: ListedSelection): string[] =>
  table.page(selection, { ...ALL, time: table.logTime }).entries.map(({ key }) => String(key));

const itemsOf = (table: IndexedTable, name = 'by'): string[] => {
  const items: string[] = [];
  table.indexNamed(name).items.walk('', (item) => items.push(item) > 0);
  return items;
};

class Partition {
  readonly definition: ProjectionDefinition;
  readonly projection: Projection;

  constructor(
    private readonly options: Options,
    map = new MapView(projectionMapOptions({ archive: false })),
    readonly source = new BatchSource(1000),
  ) {
    this.definition = definitionOf(viewOf(options));
    this.projection = new Projection(this.definition, map, 0);
    for (const _ of this.projection.buildIndexes());
  }

  get table(): IndexedTable {
    return this.projection.table;
  }

  get mistake(): string | null {
    const { boundary } = this.definition;
    return boundary.mistakes.size === 0 ? null : revealed(textOfMistake(boundary, 'impure-index'));
  }

  put(key: string, n: number | null): void {
    this.source.logTime += 7;
    this.projection.applyBatches(this.source.records([recordOf(key, n)]));
  }

  fill(count: number, nOf = (n: number): number | null => n): this {
    const records = Array.from({ length: count }, (_, n) => recordOf(`k${n}`, nOf(n)));
    this.source.logTime += 7;
    this.projection.applyBatches(this.source.records(records));
    return this;
  }

  keysBy(value: string, index = 'by'): string[] {
    return keysOf(this.table, { kind: 'lookup', index, value });
  }

  restarted(options = this.options): Partition {
    const map = restoreMapView(this.table.map.freeze(), projectionMapOptions(this.definition));
    return new Partition(options, map, this.source);
  }
}

describe('an index that reads the clock and random numbers', () => {
  const timed = { indexes: { by: ({ n }: State) => [Date.now(), Math.random(), `n${n}`] } };
  const expectToEmpty = (partition: Partition, count: number): void => {
    expect(itemsOf(partition.table)).toHaveLength(3 * partition.projection.entries);
    partition.fill(count, () => 1).fill(count, () => null);
    expect([itemsOf(partition.table), partition.mistake]).toEqual([[], null]);
  };

  test('has the same items live, after a restart, and when its states leave', () => {
    const live = new Partition(timed).fill(20);
    for (let n = 0; n < 20; n += 3) live.put(`k${n}`, -n);
    const restarted = live.restarted();
    expect(itemsOf(restarted.table)).toEqual(itemsOf(live.table));
    expectToEmpty(live, 20);
    expectToEmpty(restarted, 20);
  });

  test('loses the items of an expired state, whether that is removed or overwritten', () => {
    const partition = new Partition({ ...timed, ttlMs: 100 }).fill(20);
    partition.source.logTime += 100;
    partition.put('k0', 5);
    const restarted = partition.restarted();
    for (const { table } of [partition, restarted]) table.map.expire({ until: table.logTime, max: 100 });
    expect(itemsOf(restarted.table)).toEqual(itemsOf(partition.table));
    expectToEmpty(partition, 1);
  });

  test('gives a replayed event the time of its replay', () => {
    let isMended = false;
    const by = (state: State): unknown[] => (isMended ? timed.indexes.by(state) : JSON.parse('{'));
    const partition = new Partition({ indexes: { by: by as never } }).fill(2);
    isMended = true;
    partition.source.logTime += 500;
    partition.projection.applyBatches(partition.source.records([encodeReplay({ view: 'v', offset: null })]));
    expect(partition.keysBy(String(partition.source.logTime))).toEqual(['k0', 'k1']);
    expectToEmpty(partition, 2);
  });

  test('follows a migration', () => {
    const old = new Partition(timed).fill(10);
    old.put('k3', 30);
    const options = {
      ...timed,
      version: 2,
      migrate: { from: viewOf(timed), state: (state: unknown) => state as State },
    };
    const map = new MapView(projectionMapOptions(old.definition));
    for (const _ of migrateStates(definitionOf(viewOf(options)), old.table.map, map));
    const migrated = new Partition(options, map, old.source);
    expect(migrated.keysBy('n30')).toEqual(['k3']);
    expect(itemsOf(migrated.restarted().table)).toEqual(itemsOf(migrated.table));
    expectToEmpty(migrated, 10);
  });

  test('has the items of the parent in the shares of a split, which are scanned if that was', () => {
    const parent = new Partition(timed).fill(30);
    const counts: Omit<Fence, 'offset'> = { from: 1, to: 2 };
    const plan = { ...counts, parent: 0, wanted: [0, 1] };
    const shares = parent.table.map.share({ ...plan, place: ({ key }) => sharePartitionOf(0, counts, key) }, {});
    while (shares.copySlot());
    parent.put('k4', 40);
    keysOf(parent.table, { kind: 'scan', prefix: Buffer.alloc(0) });
    const children = [...shares.finish(parent.table.offset).values()].map(
      (share) => new Partition(timed, new MapView({}, share), parent.source),
    );
    expect(children.flatMap(({ table }) => itemsOf(table)).sort()).toEqual(itemsOf(parent.table));
    expect(children.map(({ table }) => table.map.isScanned)).toEqual([true, true]);
    for (const child of children) expectToEmpty(child, 30);
  });

  test('follows entries that are touched, or get another expiry', () => {
    const definition = definitionOf(viewOf(timed));
    const options = { ...projectionMapOptions(definition), resultsMax: 100, defaultTtlMs: 10_000, maxIdleMs: 50_000 };
    const source = new BatchSource(1000);
    const table = new IndexedTable(new MapView(options), definition);
    const { map } = table;
    map.applyBatches(source.records([recordOf('a', 1), recordOf('b', 2)]));
    source.logTime = 2000;
    map.applyBatches(source.control(encodeTtlRecord({ atMs: 1, ttlMs: 20_000, formerMs: null })));
    map.applyBatches(source.records([{ key: Buffer.from('a'), op: encodeOp('touch', []) }]));
    expect(['a', 'b'].map((key) => map.get(Buffer.from(key), map.logTime))).toMatchObject([
      { logTime: 2000 },
      { logTime: 1000, expiresAt: 21_000 },
    ]);
    expect(['2000', '1000'].map((value) => keysOf(table, { kind: 'lookup', index: 'by', value }))).toEqual([
      ['a'],
      ['b'],
    ]);
    map.applyBatches(source.records([recordOf('a', null), recordOf('b', null)]));
    expect([itemsOf(table), definition.boundary.mistakes.size]).toEqual([[], 0]);
  });

  test("goes by a derived row's own time, which its entry does not have", () => {
    const definition = definitionOf(viewOf({ indexes: { by: ({ n }) => (n > 0 ? Date.now() : 'none') } }));
    const failures = new DeadRows([], definition.boundary).ofStep({ step: 'view', halts: false, isFollowed: false });
    const rows = new DerivedMap(definition, { partitions: 1, owned: [0] }, failures);
    const keysBy = (value: string) => keysOf(rows.partitions.get(0)!, { kind: 'lookup', index: 'by', value });
    rows.writingAt = { offset: asOffset(1), logTime: asLogTime(900) };
    rows.put('a', { n: 0 }, 100);
    rows.put('b', { n: 1 }, 200);
    rows.put('a', { n: 1 }, 300);
    rows.put('b', { n: 1 }, 300);
    expect(['none', '200', '300'].map(keysBy)).toEqual([[], [], ['a', 'b']]);
    for (const key of 'ab') rows.put(key, undefined, 400);
    expect([itemsOf(rows.partitions.get(0)!), definition.boundary.mistakes.size]).toEqual([[], 0]);
  });
});

describe('an index that is not pure', () => {
  test.each<[string, (state: State) => string[] | null]>([
    ['other values', () => ['c', 'd']],
    ['fewer values', () => ['a']],
    ['more values', () => ['a', 'b', 'c']],
    ['no value', () => null],
    ['an error', ({ n }) => (n === 99 ? ['z'] : JSON.parse('{'))],
  ])(
    'is reported at the first state for which it gives %s, and finds neither moved nor deleted states',
    (_what, later) => {
      let by: typeof later = () => ['a', 'b'];
      const indexes = { pure: ({ n }: State) => n, by: (state: State) => (state.n === 99 ? ['z'] : by(state)) };
      const partition = new Partition({ indexes }).fill(4);
      by = later;
      partition.put('k1', 99);
      expect(partition.mistake).toMatch(/^view v: the index by gives other values .*, for key "k1"/);
      partition.put('k2', null);
      expect(['a', 'b', 'c', 'z'].map((value) => partition.keysBy(value))).toEqual([
        ['k0', 'k3'],
        ['k0', 'k3'],
        [],
        ['k1'],
      ]);
      expect(['1', '2', '99'].map((value) => partition.keysBy(value, 'pure'))).toEqual([[], [], ['k1']]);
      expect(['pure', 'by'].map((name) => partition.table.indexNamed(name).remembers)).toEqual([false, true]);
    },
  );

  test('always has the values that it gave when each state was stored, and ends without outdated items', () => {
    const rng = new SeededRng(68);
    let epoch = 0;
    const sorted = { by: ({ n }: State) => (n + epoch) % 50 };
    const partition = new Partition({ sorted, indexes: { tag: ({ n }) => [(n + epoch) % 5, 'any'] } }).fill(1500);
    const model = new Map(Array.from({ length: 1500 }, (_, n) => [`k${n}`, n]));
    const counts: number[] = [];
    for (let round = 0; round < 150; round++) {
      epoch++;
      const key = `k${randomBelow(rng, round % 2 === 0 ? 1700 : 20)}`;
      const n = randomBelow(rng, 4) === 0 ? null : randomBelow(rng, 1000);
      partition.put(key, n);
      if (n === null) model.delete(key);
      else model.set(key, n + epoch);
      counts.push(itemsOf(partition.table).length - model.size);
      if (round % 10 !== 3) continue;
      const keys = [...model.keys()].sort();
      const ordered = keys.toSorted((a, b) => (model.get(a)! % 50) - (model.get(b)! % 50));
      expect(keysOf(partition.table, RANGE).join()).toBe(ordered.join());
      expect(partition.keysBy('2', 'tag').join()).toBe(keys.filter((each) => model.get(each)! % 5 === 2).join());
    }
    // Outdated items last for a while, since each change remembers only a slice of the index.
    expect(counts.findLastIndex((count) => count > 0)).toBeGreaterThan(1000 / SLICE_ITEMS);
    expect([counts.at(-1), itemsOf(partition.table, 'tag').length]).toEqual([0, 2 * model.size]);
  });

  test('remembers its items after a call for a former state was stopped, and makes no more of those', () => {
    let stopped = 0;
    const by = ({ n }: State): number => {
      if (n === 0 && stopped++ > 0) throw new Overrun('a function did not return');
      return n;
    };
    const partition = new Partition({ indexes: { by } }).fill(2);
    partition.put('k0', 5);
    partition.put('k1', null);
    expect(['0', '1', '5'].map((value) => partition.keysBy(value))).toEqual([[], [], ['k0']]);
    expect([partition.projection.halt, stopped]).toEqual([null, 2]);
  });
});

describe('indexes', () => {
  test('are built one state a step without the order of keys, and count as bytes of the map', () => {
    let calls = 0;
    const options = { indexes: { by: ({ n }: State) => (calls++, n % 1000) } };
    const { table, definition } = new Partition(options).fill(5000);
    const map = restoreMapView(table.map.freeze(), projectionMapOptions(definition));
    const { bytes } = map;
    calls = 0;
    let steps = 0;
    for (const _ of new Projection(definition, map, 0).buildIndexes()) if (calls === steps + 1) steps++;
    expect([steps, calls, map.bytes - bytes]).toEqual([5000, 5000, map.indexBytes]);
    expect(map.indexBytes).toBe(map.indexMemory.bytes);
    expect(map.indexBytes / 5000).toBeGreaterThan(20);
    expect(map.indexBytes / 5000).toBeLessThan(45);
    expect(map.heapBytes / 5000).toBeLessThan(3);
  });

  test('take no more memory when states change and keep their values', () => {
    const partition = new Partition({ indexes: { by: ({ n }) => n % 10 } }).fill(500);
    const { indexBytes } = partition.table.map;
    for (let round = 1; round < 4; round++) partition.fill(500, (n) => n + 10 * round);
    expect(partition.table.map.indexBytes).toBe(indexBytes);
  });

  test('leave out a stored state on which new code throws, and that is no mistake when it leaves', () => {
    const partition = new Partition({}).fill(3).restarted({
      indexes: { by: ({ n }) => (n === 1 ? JSON.parse('{') : 'x'), other: () => 'x' },
    });
    expect([partition.keysBy('x'), partition.keysBy('x', 'other')]).toEqual([
      ['k0', 'k2'],
      ['k0', 'k1', 'k2'],
    ]);
    partition.put('k1', 5);
    expect([partition.keysBy('x'), partition.mistake]).toEqual([['k0', 'k1', 'k2'], null]);
  });

  test('answer no lookup if a stopped call has halted their build', () => {
    const by = (): never => {
      throw new Overrun('a function did not return');
    };
    const partition = new Partition({}).fill(3).restarted({ indexes: { by } });
    expect(partition.projection.halt?.reason).toContain('an index, a function did not return');
    expect(() => partition.keysBy('x')).toThrow('the indexes of view v could not be built');
  });

  test('end a page among many expired states, and say where to go on', () => {
    const partition = new Partition({ indexes: { by: () => 'x' }, ttlMs: 100 }).fill(PASSED_ENTRIES_MAX + 10);
    partition.source.logTime += 100;
    partition.put('last', 1);
    const { table } = partition;
    const pageAfter = (after: Buffer | null) =>
      table.page({ kind: 'lookup', index: 'by', value: 'x' }, { ...ALL, after, time: table.logTime });
    const first = pageAfter(null);
    expect(first).toMatchObject({ entries: [], more: true });
    expect(pageAfter(first.passed!)).toMatchObject({ entries: [{ key: Buffer.from('last') }], more: false });
  });
});
