import { afterEach, expect, test } from '@jest/globals';
import { NO_OFFSET, revealed, toTidelineError } from '#kernel';
import { count, sum, table, type ViewDeclaration } from '#views';
import { encodeBatch } from '#wire';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { tallyOf } from '../memory/accounts.js';
import { ViewHost, type ViewHostOptions } from '../view-host.js';

const MIB = 1024 * 1024;
const MEMORY_BYTES = 8 * MIB;
/** The rows for which a view of `rowsOf` takes about a fifth of MEMORY_BYTES. */
const ROWS = 3000;

const total = table<number>('numbers')
  .aggregate({ total: sum((number) => number) })
  .view({ name: 'total', version: 1 });
const rowsOf = (name: string): ViewDeclaration =>
  table<number>('numbers')
    .flatMap((length) => Array.from({ length }, (_, i) => i))
    .groupBy((i) => ({ i }))
    .aggregate({ rows: count() })
    .view({ name, version: 1 });

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

const open = (
  projections: readonly ViewDeclaration[],
  limit: Partial<ViewHostOptions> = { memoryBytes: MEMORY_BYTES },
  msPerLook = 0,
) => {
  const time = new VirtualTime();
  const timing = { clock: time, scheduler: time };
  const log = new MemoryCommandLog({ topics: [{ name: 'numbers' }, { name: 'cache' }], ...timing });
  // A clock that moves at each look ends the host's turns, so that the host checks its memory within a long piece of work.
  let spentMs = 0;
  const clock = { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + (spentMs += msPerLook) };
  const host = new ViewHost({ log, ...timing, clock, projections, ...limit });
  closing.push(
    () => host.close(),
    () => log.close(),
  );
  const halts: string[] = [];
  host.events.subscribe((event) => event.type === 'derived-halted' && halts.push(event.view));
  const append = (topic: string, key: string, value: Buffer | null): Promise<unknown> =>
    time.until(log.append({ topic, partition: 0 }, encodeBatch([{ key: Buffer.from(key), value }], { createTime: 1 })));
  const put = async (key: string, number: number | null): Promise<void> => {
    await append('numbers', key, number === null ? null : Buffer.from(String(number)));
    await time.advance(2000);
  };
  /** Gives the cache this share of the memory. Its values are large, so that a deletion frees them at once. */
  const fillCache = async (share: number): Promise<void> => {
    for (let n = 0; n < 20; n++)
      await append('cache', `k${n}`, n < share * 20 ? Buffer.alloc(MEMORY_BYTES / 20) : null);
    await time.advance(2000);
  };
  /** Returns the row, or the error's code and message. */
  const get = (view: string, key: string = '0'): Promise<string> => {
    const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
    return time.until(host.reader.get({ view, partition: 0, key: Buffer.from(key), at, timeoutMs: 1000 })).then(
      ({ entry }) => String(entry?.value),
      (error: unknown) => `${toTidelineError(error).code}: ${toTidelineError(error).message}`,
    );
  };
  return { time, log, host, halts, put, fillCache, get };
};

const ROW = '{"i":0,"rows":1}';

test('a full node halts no small derived view', async () => {
  const { host, halts, put, fillCache, get } = open([total]);
  await fillCache(1);
  await put('a', 7);
  expect(host.memory.bytes).toBeGreaterThan(MEMORY_BYTES);
  expect([await get('total', 'all'), halts]).toEqual(['{"total":7}', []]);
});

test('a large view halts on a full node, says what helps, and is built again when there is room', async () => {
  const { time, host, halts, put, fillCache, get } = open([total, rowsOf('large')]);
  await put('a', ROWS);
  await fillCache(1);
  const refusal = await get('large');
  expect(refusal).toMatch(
    /^view-halted: .* --memory allows 8MiB.*Delete entries or topics.*built again when there is room/,
  );
  expect(refusal).not.toMatch(/partitioned|restart/);
  await fillCache(0.85);
  await time.advance(60_000);
  expect(await get('large')).toMatch(/^view-halted/);
  await fillCache(0.5);
  const delayingReadiness: string[] = [];
  host.derived.parts.worked.subscribe(() => delayingReadiness.push(...host.derived.building));
  await time.advance(10_000);
  expect([await get('large'), halts, host.hosted.declaredProblems, delayingReadiness]).toEqual([
    ROW,
    ['large'],
    [],
    [],
  ]);
});

test('small views that together take a real share halt until they no longer do, and all come back', async () => {
  const names = Array.from({ length: 8 }, (_, n) => `view-${n}`);
  const { time, host, halts, put, fillCache, get } = open(names.map(rowsOf));
  await put('a', ROWS / 6);
  await fillCache(1);
  await time.advance(5000);
  expect(tallyOf(host.derived.accounts).bytes / MEMORY_BYTES).toBeGreaterThan(0.15);
  expect(tallyOf(host.derived.accounts).bytes / MEMORY_BYTES).toBeLessThan(0.25);
  const halted = [...halts];
  await fillCache(0);
  await time.advance(60_000);
  for (const name of names) expect(await get(name)).toBe(ROW);
  expect([halts, halted.length > 0]).toEqual([halted, true]);
});

test.each([
  [{ memoryBytes: MEMORY_BYTES / 4 }, /--memory allows.*partitioned: true/],
  [{ heapBytes: MEMORY_BYTES / 2 }, /--max-old-space-size.*partitioned: true/],
])('a view that alone outgrows %j stays halted until its source has shrunk', async (limit, advice) => {
  const { time, halts, put, get } = open([rowsOf('large')], limit);
  for (const key of ['a', 'b', 'c']) await put(key, 1);
  await put('d', 2 * ROWS);
  await time.advance(600_000);
  expect([await get('large'), halts]).toEqual([expect.stringMatching(advice), ['large']]);
  for (const key of ['d', 'c', 'b']) await put(key, null);
  await time.advance(10_000);
  expect([await get('large'), halts]).toEqual([ROW, ['large']]);
});

test('a join on values is built again, and does not halt, when more rows change at once than its heap holds', async () => {
  const wide = table<number>('numbers').map((n) => ({ n, text: '.'.repeat(1000) }));
  const nOf = ({ n }: { n: number }): number => n;
  const pairs = wide.joinMany(wide, nOf, nOf, nOf).aggregate({ pairs: count() });
  const { time, log, halts, put, get } = open(
    [pairs.view({ name: 'pairs', version: 1 })],
    { heapBytes: MEMORY_BYTES },
    0.5,
  );
  await put('first', -1);
  const records = Array.from({ length: 3000 }, (_, n) => ({ key: Buffer.from(`k${n}`), value: Buffer.from(`${n}`) }));
  await time.until(log.append({ topic: 'numbers', partition: 0 }, encodeBatch(records, { createTime: 1 })));
  await time.advance(2000);
  expect([await get('pairs', 'all'), halts]).toEqual(['{"pairs":3001}', []]);
});

test('a view whose pairs of one value outgrow the memory names that value, and is built again once its rows are corrected', async () => {
  const numbers = table<number>('numbers');
  const pairs = numbers.joinMany(numbers, Number, Number, () => '.'.repeat(200)).view({ name: 'pairs', version: 1 });
  const { time, log, halts, put, get } = open([pairs], { memoryBytes: MEMORY_BYTES / 4 }, 0.5);
  const writeAll = async (numberOf: (n: number) => number): Promise<void> => {
    const records = Array.from({ length: 400 }, (_, n) => ({
      key: Buffer.from(`k${n}`),
      value: Buffer.from(`${numberOf(n)}`),
    }));
    await time.until(log.append({ topic: 'numbers', partition: 0 }, encodeBatch(records, { createTime: 1 })));
    await time.advance(60_000);
  };
  await put('first', -1);
  await writeAll(() => 7);
  expect([revealed(await get('pairs')), halts]).toEqual([
    expect.stringMatching(/160,000 pairs for the value "7".* --memory allows.*when those rows have been corrected/),
    ['pairs'],
  ]);
  await writeAll((n) => n);
  expect([await get('pairs', 'k3/k3'), halts]).toEqual([`"${'.'.repeat(200)}"`, ['pairs']]);
});

test('a view stays halted while room comes and goes, and returns once it lasts', async () => {
  const { time, halts, put, fillCache, get } = open([rowsOf('large')]);
  await put('a', ROWS);
  for (let round = 0; round < 6; round++) {
    await fillCache(1);
    await fillCache(0);
    await time.advance(10_000);
  }
  expect(halts).toHaveLength(2);
  await time.advance(20_000);
  expect(await get('large')).toBe(ROW);
});
