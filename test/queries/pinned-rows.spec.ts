import { expect, test } from '@jest/globals';
import { ByteWriter, SeededRng, randomBelow } from '#kernel';
import { BUILT_IN_TYPES, MapView, type PageBounds, type ScanPage } from '#maps';
import {
  Apply,
  FormerEntries,
  IndexedTable,
  PinnedTable,
  Projection,
  View,
  definitionOf,
  findRequestOf,
  projectionMapOptions,
} from '#views';
import { CLEAR, encodeOp } from '#wire';
import { BatchSource } from '../../libs/maps/src/testing/index.js';
import { Partition } from '../../libs/views/src/testing/index.js';
import { RandomQueries } from './random-queries.js';

const FIRST_SEED = Number(process.env['SIM_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['SIM_SEEDS'] ?? 0) || 2 }, (_, n) => FIRST_SEED + n);
const TOO_LONG_FOR_AN_INDEX = 'x'.repeat(2048);
const VALUES = [null, true, 0, 2, 255, '', 'a', 'ab', 'é', TOO_LONG_FOR_AN_INDEX];
const FIELDS = ['a', 'b', 'tags'];
const KEYS = ['a', 'a/1', 'a/2', 'b', 'é', ...Array.from({ length: 25 }, (_, n) => `k${n}`)];

type ListedSelection = Parameters<IndexedTable['page']>[0];
type Rows = IndexedTable | PinnedTable;
/** A read of a table. It must give at a pin what it gave when that pin was made. */
type Read = (rows: Rows) => unknown;

const randomOf = (seed: number) => {
  const rng = new SeededRng(seed);
  return new RandomQueries((count) => randomBelow(rng, count), FIELDS);
};

const pinOf = (formers: FormerEntries) =>
  new PinnedTable(formers, { offset: formers.table.offset, logTime: formers.table.logTime });

/** Keeps up to four pins while the table changes, and compares each one's answers after every change. */
const comparePins = (table: IndexedTable, random: RandomQueries, change: () => void, newRead: () => Read) => {
  const formers = new FormerEntries(table);
  const open: { pin: PinnedTable; reads: Read[]; answers: unknown[] }[] = [];
  let differing = 0;
  for (let step = 0; step < 40; step++) {
    change();
    if (open.length === 4) open.splice(random.below(4), 1)[0].pin.release();
    for (const { pin, reads, answers } of open) {
      expect(reads.map((read) => read(pin.catchUp()))).toEqual(answers);
      differing += reads.filter((read, i) => JSON.stringify(read(table)) !== JSON.stringify(answers[i])).length;
    }
    const reads = Array.from({ length: 5 }, newRead);
    if (random.below(2) === 0) open.push({ reads, answers: reads.map((read) => read(table)), pin: pinOf(formers) });
  }
  // Without the pins, the answers would have been others.
  expect(differing).toBeGreaterThan(50);
  for (const { pin } of open) pin.release();
  change();
  expect(formers.bytes).toBe(0);
};

const shown = ({ entries, more, total }: ScanPage) => ({
  entries: entries.map(({ key, value, offset, place }) => [String(key), String(value), offset, place?.toString('hex')]),
  more,
  total,
});

/** Reads all pages, each behind the last one's cursor. */
const pagesOf = (rows: Rows, limit: number, read: (bounds: PageBounds) => ScanPage) => {
  const pages = [];
  rows.map.prepareScan(Infinity);
  for (let after: Buffer | null = null; pages.length < 6;) {
    const page = read({ after, limit, bytesMax: Infinity, values: limit !== 2, time: rows.map.logTime });
    pages.push(shown(page));
    if (!page.more || page.entries.length === 0) break;
    after = page.entries.at(-1)!.place ?? page.entries.at(-1)!.key;
  }
  return pages;
};

const listing =
  (selection: ListedSelection, limit: number): Read =>
  (rows) =>
    pagesOf(rows, limit, (bounds) => rows.page(selection, bounds));

test.each(SEEDS)(
  'queries, scans and gets at a pin answer as they did before later writes and expiries (seed %i)',
  (seed) => {
    const random = randomOf(seed);
    const { below, pick, some } = random;
    const partition = new Partition([['a'], ['b', 'a'], ['tags', 'b']]);
    const change = () => {
      for (const key of partition.map.entries === 0 ? KEYS : some(KEYS, 8)) {
        const row = { a: pick(VALUES), b: pick(VALUES), tags: some(VALUES, 2) };
        partition.put([below(5) === 0 ? [key, null] : [key, row, below(4) === 0 ? 1 + below(10) : undefined]]);
      }
      partition.pass(below(4));
      if (below(2) === 0) partition.map.expire({ until: partition.map.logTime, max: 100 });
      if (below(30) === 0)
        partition.map.applyBatches(partition.source.records([{ key: null, op: encodeOp(CLEAR, []) }]));
    };
    const query = (): Read => {
      const fields = { ...Object.fromEntries(FIELDS.map((field) => [field, VALUES])), $key: KEYS };
      const asked = below(3) === 0 ? { orderBy: pick(['a', '$key']) } : random.query(fields, ['$key', 'a', 'b']);
      const request = findRequestOf({
        ...asked,
        offset: pick([0, 0, 2]),
        limit: pick([0, 1, 3, 50]),
        total: below(3) > 0,
      });
      const selection = { ...request, kind: 'find', partitions: 1 } as const;
      return (rows) =>
        pagesOf(rows, request.limit, (bounds) => rows.search(selection, { ...bounds, view: 'v' }).page());
    };
    const gets: Read = (rows) => {
      const writer = new ByteWriter(64);
      const keys = KEYS.map((key) => Buffer.from(key));
      rows.writeFound(keys, rows.map.logTime, Infinity, writer);
      return [writer.finish().toString('hex'), keys.map((key) => rows.get(key, rows.map.logTime)?.value.toString())];
    };
    const scan = () => listing({ kind: 'scan', prefix: Buffer.from(pick(['', 'a', 'k1'])) }, pick([1, 2, 50]));
    comparePins(partition.table, random, change, () => pick([query, query, query, scan, () => gets])());
  },
);

@View<{ by: number }>({
  topic: 't',
  name: 'v',
  version: 1,
  indexes: { rest: ({ by }) => by % 3 },
  sorted: { by: ({ by }) => by },
})
class Latest {
  @Apply()
  any(_state: unknown, { value }: { value: { by: number } }) {
    return value.by === 0 ? null : value;
  }
}

test.each(SEEDS)('lookups and ranges at a pin answer as they did before later writes (seed %i)', (seed) => {
  const random = randomOf(seed);
  const { below, pick, some } = random;
  const definition = definitionOf(Latest);
  const projection = new Projection(definition, new MapView(projectionMapOptions(definition)), 0);
  const source = new BatchSource();
  const headers = [{ name: 'content-type', value: Buffer.from('application/json') }];
  const recordOf = (key: string) => ({ key: Buffer.from(key), value: Buffer.from(`{"by":${below(9)}}`), headers });
  const change = () => projection.applyBatches(source.records([pick(KEYS), ...some(KEYS, 10)].map(recordOf)));
  const selectionOf = (): ListedSelection =>
    pick<ListedSelection>([
      { kind: 'scan', prefix: Buffer.alloc(0) },
      { kind: 'lookup', index: 'rest', value: `${below(3)}` },
      { kind: 'range', index: 'by', from: pick([null, '3']), to: pick([null, '7']), descending: below(2) === 0 },
    ]);
  comparePins(projection.table, random, change, () => listing(selectionOf(), pick([1, 2, 50])));
});

test.each(SEEDS)('commands at a pin read the former collections, also large ones (seed %i)', (seed) => {
  const random = randomOf(seed);
  const { below, pick } = random;
  const map = new MapView({ dataTypes: BUILT_IN_TYPES });
  const source = new BatchSource();
  const bytesOf = (words: readonly unknown[]) => words.map((word) => Buffer.from(String(word)));
  const run = (key: string, name: string, ...args: unknown[]) =>
    map.applyBatches(source.records([{ key: Buffer.from(key), op: encodeOp(name, bytesOf(args)) }]));
  run('large', 'sadd', ...Array.from({ length: 300 }, (_, n) => `${n}`.repeat(500)));
  expect(map.read(Buffer.from('large'), map.logTime)!.isInBlocks).toBe(true);
  const change = () => {
    for (const key of ['large', pick(['one', 'other'])]) run(key, pick(['sadd', 'srem']), `member ${below(5)}`);
    run('count', 'incrby', 1);
  };
  const commands = [
    ['large', 'scard'],
    ['one', 'sinter', 'large'],
    ['other', 'sunion', 'one'],
    ['count', 'get'],
    ['count', 'scard'],
  ];
  comparePins(new IndexedTable(map), random, change, () => {
    const [key, name, ...args] = pick(commands);
    return (rows) => rows.readCommands([{ key: Buffer.from(key), name, args: bytesOf(args) }], map.logTime);
  });
});

test('a query parses a changed row once, however many queries and pins follow, and refuses too many of them', () => {
  const partition = new Partition([['n']]);
  const putAll = (count: number, n: number) =>
    partition.put(Array.from({ length: count }, (_, i) => [`k${i}`, { n }] as const));
  putAll(100, 1);
  const formers = new FormerEntries(partition.table);
  const pins = [pinOf(formers), pinOf(formers)];
  putAll(100, 2);
  const request = findRequestOf({ where: { n: 1 }, limit: 1 });
  const bounds = { ...request, view: 'v', bytesMax: Infinity, values: true, time: partition.map.logTime };
  const totalAt = (pin: PinnedTable) =>
    pin
      .catchUp()
      .search({ ...request, kind: 'find', partitions: 1 }, bounds)
      .page().total;
  partition.parsed = 0;
  expect([...pins, ...pins].map(totalAt)).toEqual([100, 100, 100, 100]);
  // Each key has its former row and its present one.
  expect(partition.parsed).toBe(200);
  partition.put(Array.from({ length: 50_001 }, (_, i) => [`new${i}`, 0] as const));
  expect(() => totalAt(pins[0])).toThrow(/more than 50000 keys/);
  expect(String(pins[0].get(Buffer.from('k1'))!.value)).toBe('{"n":1}');
});
