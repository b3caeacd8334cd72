import { afterEach, expect, test } from '@jest/globals';
import { NO_OFFSET, isMemoryFull, toTidelineError } from '#kernel';
import type { Heap } from '#platform';
import { DeclaredTopics, count, fold, sum, table, topic, type ViewDeclaration } from '#views';
import { encodeBatch } from '#wire';
import { z } from 'zod';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { ViewHost, type ViewHostOptions } from '../view-host.js';
import { tallyOf } from './accounts.js';

const MIB = 1024 * 1024;
const HEAP_BYTES = 16 * MIB;

/** A heap that holds what the accounts show, what other code keeps, and garbage. */
class FakeHeap implements Heap {
  otherBytes = 0;
  garbageBytes = 0;
  forced = 0;
  host: ViewHost | null = null;
  readonly listeners = new Set<(liveBytes: number) => void>();

  usedBytes(): number {
    const accounts = [...(this.host?.memory.holders ?? [])].flatMap((holder) => holder.accounts);
    return tallyOf(accounts).heapBytes + this.otherBytes + this.garbageBytes;
  }

  collect(): number {
    this.forced++;
    this.garbageBytes = 0;
    return this.usedBytes();
  }

  onCollected(listener: (liveBytes: number) => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /** Lets other code keep this share of the heap, and V8 collect by itself. */
  fill(share: number): void {
    this.otherBytes = share * HEAP_BYTES;
    for (const listener of this.listeners) listener(this.usedBytes());
  }
}

const total = table<number>('numbers')
  .aggregate({ total: sum((number) => number) })
  .view({ name: 'total', version: 1 });
const groups = table<number>('numbers')
  .groupBy((number) => ({ number }))
  .aggregate({ rows: count() })
  .view({ name: 'groups', version: 1 });
const events = topic('events', { events: { set: z.number() }, view: { kind: 'none' } });
const statesOf = (name: string, tags: number): ViewDeclaration =>
  fold(events, {
    name,
    version: 1,
    initial: 0,
    on: { set: (_, number) => number },
    indexes: { tag: (number) => Array.from({ length: tags }, (_, i) => `${'tag'.repeat(20)}-${number}-${i}`) },
  });

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

const open = () => {
  const time = new VirtualTime();
  // Work takes time, so that the budget measures during a build.
  let readings = 0;
  const clock = { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + readings++ / 4 };
  const topics = [{ name: 'numbers' }, { name: 'events', view: { kind: 'none' as const } }];
  const log = new MemoryCommandLog({ topics, clock: time, scheduler: time });
  const heap = new FakeHeap();
  const halts: string[] = [];
  const said: string[] = [];
  closing.push(() => log.close());
  const start = async (projections: readonly ViewDeclaration[], limits: Partial<ViewHostOptions> = {}) => {
    heap.host?.close();
    heap.host = null;
    const memoryMax = { bytes: Infinity, say: (line: string) => void said.push(line) };
    const options = { log, clock, scheduler: time, projections, heap, heapBytes: HEAP_BYTES, memoryMax };
    const host = (heap.host = new ViewHost({ ...options, ...limits }));
    closing.unshift(() => host.close());
    host.events.subscribe((event) => event.type.endsWith('-halted') && halts.push(event.view));
    await time.advance(3000);
    return host;
  };
  /** Writes the keys from 0 on, each with its number, or deletes them. */
  const write = async (name: string, length: number, value = (n: number): Buffer | null => Buffer.from(String(n))) => {
    const type = name === 'events' && { type: 'set' };
    const records = Array.from({ length }, (_, n) => ({ key: Buffer.from(String(n)), value: value(n), ...type }));
    await time.until(log.append({ topic: name, partition: 0 }, encodeBatch(records, { createTime: 1 })));
    await time.advance(2000);
  };
  /** Returns the value, or the error's code and message. */
  const get = (view: string, key = '1'): Promise<string> => {
    const request = {
      view,
      partition: 0,
      key: Buffer.from(key),
      at: { offset: NO_OFFSET, time: null },
      timeoutMs: 1000,
    };
    return time.until(heap.host!.reader.get(request)).then(
      ({ entry }) => String(entry?.value),
      (error: unknown) => `${toTidelineError(error).code}: ${toTidelineError(error).message}`,
    );
  };
  const refusal = () => heap.host!.streams.fullHosts.refusalOf({ topic: 'numbers', partition: 0 });
  return { time, heap, halts, said, start, write, get, refusal };
};

test('a full heap halts its largest holder, which is built again when there is room', async () => {
  const { time, heap, halts, start, write, get, refusal } = open();
  await write('numbers', 8000);
  const host = await start([total, groups]);
  heap.fill(0.65);
  await time.advance(60_000);
  expect(await get('groups')).toMatch(/^view-halted: .* heap had .* of 16.* and it held .*--max-old-space-size/);
  expect([host.hosted.declaredProblems.length, refusal()]).toEqual([1, null]);
  heap.otherBytes = 0;
  await time.advance(120_000);
  expect([await get('groups'), halts]).toEqual(['{"number":1,"rows":1}', ['groups']]);
});

test('a heap that other code has filled refuses writes and halts no view, until that data has become garbage', async () => {
  const { time, heap, halts, said, start, write, get, refusal } = open();
  await write('numbers', 100);
  const host = await start([total, groups]);
  for (const share of [0.8, 0.85, 0.9]) heap.fill(share);
  await time.advance(600_000);
  expect(isMemoryFull(refusal()!)).toBe(true);
  expect(refusal()!.message).toMatch(/Node's heap .*--max-old-space-size/);
  expect([halts, await get('total', 'all'), host.memory.error?.code]).toEqual([[], '{"total":4950}', 'not-ready']);
  expect(heap.forced).toBeLessThan(50);
  [heap.garbageBytes, heap.otherBytes] = [heap.otherBytes, 0];
  await time.advance(20_000);
  expect([refusal(), host.memory.heapProblem]).toEqual([null, null]);
  expect(said).toEqual([expect.stringContaining('are refused'), expect.stringContaining('room again')]);
});

test('garbage that a collection has left refuses nothing, and a heap with room is never collected by force', async () => {
  const { heap, halts, start, write, refusal } = open();
  await start([groups]);
  await write('numbers', 4000);
  heap.fill(0.3);
  expect(heap.forced).toBe(0);
  heap.garbageBytes = HEAP_BYTES / 2;
  heap.fill(0.3);
  expect([refusal(), halts]).toEqual([null, []]);
});

test('views are built at a start although other code holds most of the heap', async () => {
  const { heap, halts, start, write, get } = open();
  await write('numbers', 2000);
  heap.otherBytes = 0.8 * HEAP_BYTES;
  await start([total]);
  expect([await get('total', 'all'), halts]).toEqual(['{"total":1999000}', []]);
});

test.each(['numbers', 'events'])(
  'a function that leaks while %s are read halts its view before the heap ends',
  async (source) => {
    const { heap, halts, start, write, get } = open();
    const leak = (number: number): number => ((heap.otherBytes += HEAP_BYTES / 10_000), number);
    const leaking =
      source === 'numbers'
        ? table<number>('numbers')
            .aggregate({ total: sum(leak) })
            .view({ name: 'leaking', version: 1 })
        : fold(events, { name: 'leaking', version: 1, initial: 0, on: { set: (_, number) => leak(number) } });
    await write(source, 20_000);
    const host = await start([leaking]);
    expect(await get('leaking')).toMatch(/^view-halted: .* grew while this view worked/);
    expect([halts, host.hosted.lagRecords]).toEqual([['leaking'], 0]);
    expect(heap.usedBytes()).toBeLessThan(HEAP_BYTES);
  },
);

test('indexes that do not fit into --memory halt their projection, until there is room', async () => {
  const { time, halts, start, write, get } = open();
  await write('events', 2000);
  await write('numbers', 20, () => Buffer.alloc(MIB / 2));
  const host = await start([statesOf('small', 1), statesOf('large', 30)], { memoryBytes: 10 * MIB });
  expect(await get('large')).toMatch(/^view-halted: .* its indexes took .* --memory allows 10MiB/);
  expect(host.hosted.problems).toEqual([
    { code: 'view-halted', view: 'large', detail: expect.stringContaining('--memory') },
  ]);
  expect([await get('small'), host.hosted.lagRecords]).toEqual(['1', 0]);
  await write('numbers', 20, () => null);
  await time.advance(30_000);
  expect([await get('large', '1999'), halts, host.hosted.problems]).toEqual(['1999', ['large'], []]);
});

test("a topic's new indexes give way if they do not fit into --memory, while its entries are served", async () => {
  const { time, start, write, get } = open();
  const tags = (number: number) => Array.from({ length: 30 }, (_, i) => `${'tag'.repeat(20)}-${number}-${i}`);
  await write('numbers', 2000, (number) =>
    Buffer.from(JSON.stringify({ tags: number < 20 ? 'x'.repeat(MIB / 2) : tags(number) })),
  );
  const declared = new DeclaredTopics();
  const host = await start([], { declared, memoryBytes: 14 * MIB });
  declared.byName = new Map([['numbers', topic('numbers', { value: z.any(), by: [['tags']] })]]);
  await time.advance(1000);
  expect(host.hosted.problems).toEqual([
    {
      code: 'view-stalled',
      view: 'numbers',
      detail: expect.stringMatching(/refuses queries: its indexes took .* allows 14MiB/),
    },
  ]);
  expect([await get('numbers', '1999'), host.reader.isReady('numbers', 0)]).toEqual([
    JSON.stringify({ tags: tags(1999) }),
    true,
  ]);
  await write('numbers', 20, () => null);
  await time.advance(30_000);
  expect([host.hosted.problems, host.hosted.partition('numbers', 0).content.fields!.all[0].items.size]).toEqual([
    [],
    1980 * 30,
  ]);
});

test('a host that was filled a little beyond --memory starts with its indexes', async () => {
  const { halts, start, write, get } = open();
  await write('events', 2000);
  const { bytes } = (await start([statesOf('large', 30)])).memory;
  await start([statesOf('large', 30)], { memoryBytes: Math.round(bytes / 1.15) });
  expect([await get('large', '1999'), halts]).toEqual(['1999', []]);
});

test('the figures of each view divide its bytes by purpose, and add up to the budget', async () => {
  const { start, write } = open();
  for (const name of ['numbers', 'events']) await write(name, 1000);
  const host = await start([groups, statesOf('states', 3)]);
  const stats = await host.reader.stats();
  const used = stats.map(({ view, memory }) => [
    view,
    Object.entries(memory!).flatMap(([name, bytes]) => (bytes > 20_000 ? name : [])),
  ]);
  expect(Object.fromEntries(used)).toEqual({
    numbers: ['entries'],
    states: ['entries', 'indexes'],
    groups: ['entries', 'workingState'],
  });
  for (const { bytes, memory } of stats) expect(memory!.entries + memory!.indexes + memory!.workingState).toBe(bytes);
  expect(stats.reduce((all, { bytes }) => all + bytes, 0)).toBe(host.memory.bytes);
});
