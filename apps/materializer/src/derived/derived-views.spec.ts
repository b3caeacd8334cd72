import { runInThisContext } from 'node:vm';
import { afterEach, expect, test } from '@jest/globals';
import { NO_OFFSET, asLogTime, partitionOf, revealed, type Clock } from '#kernel';
import {
  count,
  events,
  sum,
  table,
  textOfMistake,
  viewDefinitionOf,
  type DerivedDefinition,
  type ViewDeclaration,
} from '#views';
import { encodeBatch, encodeOp } from '#wire';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { tallyOf } from '../memory/accounts.js';
import { ViewHost, type ViewHostOptions } from '../view-host.js';
import type { RunningView } from './running-view.js';

const totalOf = (version: number, factor = 1, more = {}) =>
  table<number>('numbers')
    .aggregate({ total: sum((number) => factor * number) })
    .view({ name: 'total', version, ...more });

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

const open = (projections: readonly ViewDeclaration[], options: Partial<ViewHostOptions> = {}, tickMs = 0) => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({ topics: [{ name: 'numbers', partitions: 2 }], clock: time, scheduler: time });
  // With `tickMs`, each look at the clock takes time, so that work is spread over many turns.
  let spentMs = 0;
  const clock: Clock = { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + (spentMs += tickMs) };
  const host = new ViewHost({ log, clock, scheduler: time, projections, ...options });
  closing.push(
    () => host.close(),
    () => log.close(),
  );
  const append = (entries: readonly (readonly [string, unknown])[], more = {}) => {
    const records = entries.map(([key, value]) => ({
      key: Buffer.from(key),
      value: Buffer.from(JSON.stringify(value)),
      ...more,
    }));
    return log.append(
      { topic: 'numbers', partition: partitionOf(records[0].key, 2) },
      encodeBatch(records, { createTime: 1 }),
    );
  };
  const read = async (view: string, key: string, isStale = false): Promise<unknown> => {
    const at = { offset: NO_OFFSET, time: null, ...(!isStale && { maxLagMs: 0 }) };
    const { entry } = await host.reader.get({ view, partition: 0, key: Buffer.from(key), at, timeoutMs: 600_000 });
    return entry && JSON.parse(entry.value.toString());
  };
  return {
    time,
    log,
    host,
    append,
    read,
    put: (key: string, value: unknown, more = {}) => time.until(append([[key, value]], more)),
    get: (view = 'total', key = 'all', isStale = false) => time.until(read(view, key, isStale)),
    wait: (ms: number) => time.until(new Promise<void>((resolve) => void time.after(ms, resolve))),
  };
};

test('a row leaves the view when it expires, also while nobody writes', async () => {
  const { put, get, wait } = open([totalOf(1)]);
  await put('a', 1);
  await put('b', 10, { ttlMs: 5000 });
  expect(await get()).toEqual({ total: 11 });
  await wait(8000);
  expect(await get('total', 'all', true)).toEqual({ total: 1 });
});

test('a read asks the log to promise the present time only when a row is due to expire', async () => {
  const { log, put, get, time } = open([totalOf(1)]);
  const timedBarrier = log.barrier.bind(log);
  let [promises, aheadMs] = [0, 0];
  log.barrier = async (target, options) => {
    const barrier = await timedBarrier(target, options);
    const present = asLogTime(time.wallMs() + aheadMs);
    if (options?.isUntimed) return { ...barrier, unloggedTime: present };
    promises++;
    return { ...barrier, time: present };
  };
  await put('a', 1);
  await put('b', 10, { ttlMs: 3_600_000 });
  expect([await get(), promises]).toEqual([{ total: 11 }, 0]);
  aheadMs = 3_600_000;
  expect([await get(), promises]).toEqual([{ total: 1 }, 2]);
  expect([await get(), promises]).toEqual([{ total: 1 }, 2]);
});

test('a read that times out before the view is built says so', async () => {
  const { log, host, time, wait } = open([totalOf(1)]);
  const barrier = log.barrier.bind(log);
  log.barrier = (target, options) => (options?.isUntimed ? new Promise(() => undefined) : barrier(target, options));
  await wait(100);
  const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
  const read = host.reader.get({ view: 'total', partition: 0, key: Buffer.from('all'), at, timeoutMs: 500 });
  await expect(time.until(read)).rejects.toMatchObject({
    code: 'timeout',
    message: expect.stringContaining('view total is being built'),
  });
});

test('the older version serves until the newer one has been built', async () => {
  const { host, put, get, read, wait } = open([totalOf(1)]);
  await put('a', 1);
  await get();
  host.changeProjections([viewDefinitionOf(totalOf(2, 100))]);
  expect(await read('total', 'all', true)).toEqual({ total: 1 });
  await wait(100);
  expect([await get(), (await host.reader.projections())[0].version]).toEqual([{ total: 100 }, 2]);
});

test('no read sees a part of a batch, although the work takes many turns', async () => {
  const ofEvents = events<number[]>('numbers')
    .aggregate({ total: sum(([number]) => number) })
    .view({ name: 'events', version: 1 });
  const ofTable = table<number[]>('numbers')
    .aggregate({ total: sum(([number]) => number) })
    .view({ name: 'table', version: 1 });
  const { append, get, wait } = open([ofEvents, ofTable], {}, 0.05);
  await wait(100);
  await get('table');
  await get('events');
  const totals = new Set<unknown>();
  for (let round = 1; round <= 3; round++) {
    void append(Array.from({ length: 1200 }, (_, i) => [`k${i}`, [i < 600 ? round : -round]]));
    for (let i = 0; i < 20; i++)
      for (const view of ['table', 'events'])
        totals.add(((await get(view, 'all', i % 10 < 9)) as { total: number } | null)?.total ?? 0);
  }
  expect([[...totals], await get('events')]).toEqual([[0], { total: 0 }]);
});

test.each([
  [{ heapBytes: 400_000 }, '--max-old-space-size'],
  [{ memoryBytes: 1_500_000 }, '--memory allows'],
])('a view that outgrows %j halts with a message, and the others go on', async (limit, advice) => {
  const large = table<number>('numbers')
    .flatMap((length) => Array.from({ length }, (_, i) => i))
    .groupBy((i) => ({ i }))
    .aggregate({ rows: count() })
    .view({ name: 'large', version: 1 });
  const { host, put, get, wait } = open([large, totalOf(1)], limit);
  await put('a', 4000);
  await wait(2000);
  await expect(get('large')).rejects.toMatchObject({ code: 'view-halted', message: expect.stringContaining(advice) });
  expect([await get(), host.hosted.declaredProblems.length]).toEqual([{ total: 4000 }, 1]);
  expect(tallyOf(host.derived.accounts).bytes).toBeLessThan(200_000);
});

test('a view with onError halt refuses reads only while a bad row exists', async () => {
  const { put, get } = open([totalOf(1, 1, { onError: 'halt' })]);
  await put('a', 'x');
  await expect(get()).rejects.toMatchObject({ code: 'view-halted' });
  await put('a', 2);
  expect(await get()).toEqual({ total: 2 });
});

test('a view of an unknown source is rejected with its name and the cause', async () => {
  const { host, get, wait } = open([table('nothing').view({ name: 'lost', version: 1 })]);
  await wait(100);
  const message = 'view lost is not hosted: there is no view nothing';
  await expect(get('lost')).rejects.toMatchObject({ code: 'not-ready', message });
  expect(host.hosted.declaredProblems).toMatchObject([{ code: 'view-rejected', detail: message }]);
});

test('of a key in two partitions the latest entry counts, whenever the view is built', async () => {
  const { log, time, host, put, get, wait } = open([totalOf(1)]);
  const putAstray = async (key: string, value: number | null): Promise<void> => {
    const record = { key: Buffer.from(key), value: value === null ? null : Buffer.from(String(value)) };
    await wait(5);
    await time.until(
      log.append(
        { topic: 'numbers', partition: 1 - partitionOf(record.key, 2) },
        encodeBatch([record], { createTime: 1 }),
      ),
    );
    await wait(5);
  };
  const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
  for (const key of keys) await put(key, 1);
  expect(await get()).toEqual({ total: 6 });
  for (const key of keys) await putAstray(key, 10);
  expect(await get()).toEqual({ total: 60 });
  for (const key of keys.slice(0, 3)) await put(key, 100);
  await putAstray('a', null);
  expect(await get()).toEqual({ total: 330 });
  host.changeProjections([]);
  host.changeProjections([viewDefinitionOf(totalOf(1))]);
  expect(await get()).toEqual({ total: 330 });
});

test('a view that is added later gets short, long and expiring rows, and a hash as an object', async () => {
  const { host, log, time, put, get, wait } = open([]);
  await put('short', { n: 1 });
  await put('long', { n: 10, text: 'é'.repeat(1000) });
  await put('k'.repeat(100), { n: 100 });
  await put('expiring', { n: 1000 }, { ttlMs: 5000 });
  const [key, op] = [Buffer.from('hash'), encodeOp('hset', [Buffer.from('n'), Buffer.from('10000')])];
  await time.until(
    log.append({ topic: 'numbers', partition: partitionOf(key, 2) }, encodeBatch([{ key, op }], { createTime: 1 })),
  );
  await wait(100);
  const total = table<{ n: number | string }>('numbers').aggregate({ total: sum(({ n }) => Number(n)) });
  host.changeProjections([viewDefinitionOf(total.view({ name: 'total', version: 1 }))]);
  expect(await get()).toEqual({ total: 11_111 });
  await wait(8000);
  expect(await get()).toEqual({ total: 10_111 });
});

test('a table has a Redis hash as an object', async () => {
  const { append, time, get } = open([table('numbers').view({ name: 'copy', version: 1 })]);
  const op = encodeOp('hset', [Buffer.from('cents'), Buffer.from('5')]);
  await time.until(append([['order', null]], { value: null, op }));
  expect(await get('copy', 'order')).toEqual({ cents: '5' });
});

test('late events are among the figures for the metrics', async () => {
  const view = events<number>('numbers')
    .window({ sizeMs: 10, at: (at) => at, keepMs: 0 })
    .aggregate({})
    .view({ name: 'late', version: 1 });
  const { host, put, get, wait } = open([view, totalOf(1)]);
  await wait(100);
  for (const key of ['a', 'b', 'c']) await put(key, 1);
  await get('late');
  const late = host.hosted.partitionStats().filter(({ lateEvents }) => lateEvents !== null);
  expect(late).toMatchObject([{ view: 'late@1', lateEvents: 3 }]);
});

test('an impure function is reported, and its view is built again and stays right', async () => {
  let calls = 0;
  const counted = table<number>('numbers').aggregate({ rows: count(), calls: sum(() => ++calls) });
  const definition = viewDefinitionOf(counted.view({ name: 'total', version: 1 }));
  const { host, log, time, put, get } = open([]);
  host.changeProjections([definition]);
  for (const key of ['a', 'b', 'a', 'b', 'a']) {
    await put(key, 1);
    await get();
  }
  const key = Buffer.from('b');
  await time.until(
    log.append({ topic: 'numbers', partition: partitionOf(key, 2) }, encodeBatch([{ key }], { createTime: 1 })),
  );
  expect(await get()).toEqual({ rows: 1, calls });
  const { boundary } = (definition as DerivedDefinition).result;
  expect(revealed(textOfMistake(boundary, 'impure'))).toMatch(/aggregate, or a function before it, .* for key "a"/);
});

test('a view whose changes overflow is built anew, and its last rows answer stale reads meanwhile', async () => {
  const { host, append, put, get, time, wait } = open([totalOf(1)], { heapBytes: 8_000_000 }, 0.05);
  await put('a', 1);
  await get();
  const views = new Set<RunningView>();
  const staleRows = new Set<unknown>();
  const request = { view: 'total', partition: 0, key: Buffer.from('all'), at: { offset: NO_OFFSET, time: null } };
  host.derived.parts.worked.subscribe((view) => {
    views.add(view);
    if (view.standIn === null) return;
    expect(host.derived.building).toEqual([]);
    void host.reader.get({ ...request, timeoutMs: 1000 }).then(({ entry }) => staleRows.add(String(entry?.value)));
  });
  const keys = Array.from({ length: 3000 }, (_, i) => `${'k'.repeat(900)}${i}`);
  await time.until(append(keys.filter((key) => partitionOf(Buffer.from(key), 2) === 0).map((key) => [key, 1])));
  await wait(100);
  const total = 1 + keys.filter((key) => partitionOf(Buffer.from(key), 2) === 0).length;
  expect([await get(), views.size, [...staleRows]]).toEqual([{ total }, 2, ['{"total":1}']]);
  expect(host.derived.feedMemory.bytes).toBe(0);
});

test('a row whose time to live is changed is counted once until it expires', async () => {
  const { append, time, put, get, wait } = open([totalOf(1)]);
  const command = (key: string, name: string, ...words: string[]) =>
    time.until(
      append([[key, null]], {
        value: null,
        op: encodeOp(
          name,
          words.map((word) => Buffer.from(word)),
        ),
      }),
    );
  await put('a', 1, { ttlMs: 5000 });
  await put('b', 10);
  expect(await get()).toEqual({ total: 11 });
  await command('a', 'persist');
  await command('b', 'expire', '2000');
  expect(await get()).toEqual({ total: 11 });
  await wait(8000);
  expect(await get()).toEqual({ total: 1 });
});

/** Returns why the host has built its views, from now on. */
const buildsOf = (host: ViewHost): (string | null)[] => {
  const reasons: (string | null)[] = [];
  host.events.subscribe((event) => event.type === 'started' && reasons.push(event.whyBuilt));
  return reasons;
};

test('a function that reaches its row in a way that its code does not show gets whole rows from then on', async () => {
  // In code that is not strict, a function can take the arguments of its caller.
  const centsOf = runInThisContext(`{
    function peek() { return peek.caller.arguments[0].cents; }
    (function (row) { return peek(); })
  }`) as (row: object) => number;
  const view = table<object>('numbers').aggregate({ total: sum(centsOf) });
  const { host, put, get } = open([view.view({ name: 'total', version: 1 })]);
  await get();
  const builds = buildsOf(host);
  for (const cents of [1, 2, 3]) {
    await put('a', { cents });
    expect(await get()).toEqual({ total: cents });
  }
  expect(builds).toEqual(['a function has used more of a row than its code shows']);
});

test('a view that has dropped changes is built again once when a function begins to read the clock', async () => {
  const view = table<{ n: number }>('numbers').aggregate({ total: sum(({ n }) => (n === 0 ? Date.now() : n)) });
  const { host, put, get, wait } = open([view.view({ name: 'total', version: 1 })]);
  await get();
  const builds = buildsOf(host);
  const totals: number[] = [];
  for (const [visits, n] of [1, 1, 0, 0].entries()) {
    await wait(100);
    await put('a', { n, visits });
    totals.push(((await get()) as { total: number }).total);
  }
  expect(totals[3] - totals[2]).toBeGreaterThanOrEqual(100);
  expect(builds).toEqual(['a function has begun to read the clock or a random number']);
});

test('the rows that views share count in the memory budget, keep to their share of it, and leave when the host is idle', async () => {
  const memoryBytes = 64_000_000;
  const { host, put, get, wait } = open([totalOf(1), totalOf(1, 2, { name: 'twice' })], { memoryBytes });
  const { sharedRows } = host.derived.parts;
  await get();
  for (let n = 0; n < 100; n++) await put(`k${n}`, 'x'.repeat(5000));
  await get();
  const [counted, shared] = [host.memory.bytes, sharedRows.bytes];
  expect([shared > memoryBytes / 200, shared <= memoryBytes / 64]).toEqual([true, true]);
  sharedRows.clear();
  expect(counted - host.memory.bytes).toBe(shared);
  await put('a', 1);
  await get('twice');
  expect(sharedRows.bytes).toBeGreaterThan(0);
  await wait(2100);
  expect(sharedRows.bytes).toBe(0);
});
