import { afterEach, expect, test } from '@jest/globals';
import { z } from 'zod';
import { NO_OFFSET, asOffset } from '#kernel';
import { Apply, PlannedViews, View, count, table, topic, viewDefinitionOf, type ViewDeclaration } from '#views';
import { decodeRecords, encodeBatch, forEachBatch, batchLength } from '#wire';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { ViewHost } from '../view-host.js';

const multiples = (version: number, more = {}) =>
  table<number>('numbers')
    .map((number) => number * 10 ** version)
    .view({ name: 'multiples', version, publishTo: 'changes', ...more });

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

const open = (target: object = {}, partitions = 1) => {
  const time = new VirtualTime();
  const topics = [
    { name: 'numbers', partitions },
    { name: 'changes', partitions: 1, ...target },
  ];
  const log = new MemoryCommandLog({ topics, clock: time, scheduler: time });
  closing.push(() => log.close());
  const wait = (ms: number) => time.until(new Promise<void>((resolve) => void time.after(ms, resolve)));
  return {
    start: (...projections: ViewDeclaration[]): ViewHost => {
      const host = new ViewHost({ log, bookmarks: log, clock: time, scheduler: time, projections });
      closing.push(() => host.close());
      return host;
    },
    put: async (key: string, value: number | null, topic = 'numbers') => {
      const record = { key: Buffer.from(key), value: value === null ? null : Buffer.from(String(value)) };
      await time.until(log.append({ topic, partition: 0 }, encodeBatch([record], { createTime: time.wallMs() })));
      await wait(3000);
    },
    published: async (): Promise<string[]> => {
      await wait(3000);
      const limits = { maxBytes: 1e6, maxWaitMs: 0 };
      const { batches } = await time.until(
        log.fetch({ topic: 'changes', partition: 0 }, asOffset(NO_OFFSET + 1), limits),
      );
      const texts: string[] = [];
      forEachBatch(batches, (at) => {
        for (const { key, value, timestamp } of decodeRecords(batches.subarray(at, at + batchLength(batches, at)))) {
          expect(Math.abs(timestamp - time.wallMs())).toBeLessThan(60_000);
          if (key !== null) texts.push(`${key.toString()}=${String(value)}`);
        }
      });
      return texts;
    },
    wait,
  };
};

const problemOf = async (host: ViewHost): Promise<string | undefined> =>
  (await host.reader.projections()).at(-1)!.derived?.publishTo?.problem;

test('two hosts publish each change once, and a restart appends only what changed meanwhile', async () => {
  const { start, put, published } = open();
  const hosts = [start(multiples(1)), start(multiples(1))];
  for (const [key, value] of Object.entries({ a: 1, b: 2, c: 3 })) await put(key, value);
  await put('a', null);
  for (const host of hosts) host.close();
  await put('b', null);
  start(multiples(1));
  expect(await published()).toEqual(['a=10', 'b=20', 'c=30', 'a=null', 'b=null']);
});

test('a host of an older version stops publishing when a newer one has begun, and says so', async () => {
  const { start, put, published } = open();
  const older = start(multiples(1));
  await put('a', 1);
  start(multiples(2));
  expect(await published()).toEqual(['a=10', 'a=100']);
  expect(await problemOf(older)).toBe('version 2 of the view has written topic changes');
});

/** Only numbers from `least` on fit the schema. */
const numbersFrom = (least: number) => table(topic('numbers', { value: z.int().min(least) }));

test('a row that no longer fits its schema stays published until it fits or is deleted', async () => {
  const { start, put, published } = open();
  const copies = (version: number, least: number) =>
    numbersFrom(least).view({ name: 'copies', version, publishTo: 'changes' });
  const older = start(copies(1, 0));
  for (const [key, value] of Object.entries({ a: 1, b: 2, c: 3, d: 10, e: 11, f: 12 })) await put(key, value);
  older.close();
  await put('f', null);
  const [host] = [start(copies(2, 10)), start(copies(2, 10))];
  expect((await published()).slice(6)).toEqual(['f=null']);
  expect(await problemOf(host)).toBe('3 entries stay as they were, while rows of a source do not fit their schema');
  await put('a', 20);
  await put('b', null);
  await put('d', 4);
  await put('e', null);
  expect((await published()).slice(7)).toEqual(['a=20', 'b=null', 'e=null']);
  for (const key of ['c', 'd']) await put(key, null);
  expect([(await published()).slice(10), await problemOf(host)]).toEqual([['c=null', 'd=null'], '']);
});

test('a group of rows that no longer fit stays published until none is left, while other groups are deleted', async () => {
  const { start, put, published } = open();
  const counts = (version: number, least: number) =>
    numbersFrom(least)
      .groupBy((n) => ({ n }))
      .aggregate({ rows: count() })
      .map(({ rows }) => rows)
      .view({ name: 'counts', version, publishTo: 'changes' });
  const older = start(counts(1, 0));
  for (const [key, value] of Object.entries({ a: 1, b: 2, c: 10 })) await put(key, value);
  older.close();
  start(counts(2, 10));
  expect((await published()).slice(3)).toEqual([]);
  await put('c', null);
  await put('a', 11);
  expect((await published()).slice(3)).toEqual(['10=null', '11=1']);
  await put('b', null);
  expect((await published()).slice(5).toSorted()).toEqual(['1=null', '2=null']);
});

/** A view that publishes the sum of a projection and of an inner view, each of which has its version as a digit. */
const layered = (own: number, ofProjection: number, ofInner: number): ViewDeclaration[] => {
  @View({ topic: 'numbers', name: 'digits', version: ofProjection })
  class Digits {
    @Apply()
    set(): number {
      return 10 * ofProjection;
    }
  }
  const inner = table<number>('digits')
    .map((digits) => digits + ofInner)
    .view({ name: 'inner', version: ofInner });
  return [Digits, inner.view({ name: 'outer', version: own, publishTo: 'changes' })];
};

test.each([
  ['a projection', [1, 1, 1], [1, 2, 1], 'a=21'],
  ['an inner view', [1, 2, 1], [1, 2, 2], 'a=22'],
  ['the view itself, with earlier sources', [1, 5, 5], [2, 1, 1], 'a=11'],
] as const)('no host undoes the rows of one that has a later version of %s', async (_, [a, b, c], [x, y, z], row) => {
  const { start, put, published } = open();
  const older = start(...layered(a, b, c));
  await put('a', 1);
  start(...layered(x, y, z));
  expect(await published()).toEqual([`a=${b}${c}`, row]);
  expect(await problemOf(older)).toMatch(/has written topic changes/);
});

test('of two hosts that have raised different sources, one prevails', async () => {
  const { start, put, published } = open();
  const hosts = [start(...layered(1, 2, 1)), start(...layered(1, 1, 2))];
  await put('a', 1);
  expect((await published()).length).toBeLessThanOrEqual(2);
  expect((await Promise.all(hosts.map(problemOf))).filter(Boolean)).toHaveLength(1);
});

test('entries that the topic had before are left alone, and later writes of others are undone', async () => {
  const { start, put, published } = open();
  await put('mine', 7, 'changes');
  const host = start(multiples(1));
  await put('a', 1);
  expect(await problemOf(host)).toMatch(/^topic changes has entries that view multiples did not write/);
  await put('mine', null, 'changes');
  await put('a', 5, 'changes');
  expect([await published(), await problemOf(host)]).toEqual([['mine=7', 'mine=null', 'a=10', 'a=5', 'a=10'], '']);
});

test.each([
  [{ name: 'other' }, 'is no topic: create it first'],
  [{ view: { kind: 'none' } }, 'has no view to compare the rows with'],
  [{ view: { kind: 'map', maxEntries: 10 } }, 'expires or evicts entries'],
  [{ partitions: 3 }, 'must have 2 partitions, as the partitioned view has, or a multiple of that'],
])('a view is rejected if its topic has %j', async (target, reason) => {
  const { start, wait } = open(target, 2);
  const host = start(multiples(1, { partitioned: true }));
  await wait(100);
  expect((await host.reader.projections())[0].rejection).toBe(`publishTo names changes, which ${reason}`);
});

test.each([
  ['would read what it publishes', [table('changes').view({ name: 'back', version: 1, publishTo: 'numbers' })]],
  ['publishes to changes too', [table('numbers').view({ name: 'twin', version: 1, publishTo: 'changes' })]],
  ['must be registered itself', [multiples(1, { name: 'inner', publishTo: 'x' }).view({ name: 'outer', version: 1 })]],
])('views are refused if one %s', (reason, others) => {
  expect(() => new PlannedViews([multiples(1), ...others].map((view) => viewDefinitionOf(view)))).toThrow(reason);
});
