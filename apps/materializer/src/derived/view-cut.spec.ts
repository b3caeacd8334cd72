import { afterEach, expect, jest, test } from '@jest/globals';
import { partitionKeyOf } from '#command-log';
import { NO_OFFSET, asLogTime, partitionOf, revealed, toTidelineError } from '#kernel';
import { count, events, sum, table, viewDefinitionOf, type ViewDeclaration } from '#views';
import { POSTGRES_WRITER, UNSEALED_RANK, encodeBatch, encodeBookmarkedBatch, encodeGuard } from '#wire';
import { encodeFirstCopy, encodeSeal, type RecordInput } from '#wire';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { SampleProducer, roundMarker, sampleRound } from '../../../../libs/wire/src/testing/index.js';
import { ViewHost, type ViewHostOptions } from '../view-host.js';
import { ViewCut } from './view-cut.js';

const total = table<number>('numbers').aggregate({ total: sum((number) => number) });
const totalOf = (version = 1) => total.view({ name: 'total', version });

/** Returns the nth key of a partition. */
const keyIn = (partition: number, nth = 0): Buffer => {
  for (let n = 0; ; n++)
    if (partitionOf(Buffer.from(`${nth}-${n}`), 2) === partition) return Buffer.from(`${nth}-${n}`);
};
const put = (partition: number, value: unknown, nth = 0): RecordInput => ({
  key: keyIn(partition, nth),
  value: Buffer.from(JSON.stringify(value)),
});

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/** A log of two partitions whose batches and markers the test writes one by one. `tickMs` spreads a host's work over many turns. */
const open = async (views: readonly ViewDeclaration[], options: Partial<ViewHostOptions> = {}, tickMs = 0) => {
  const time = new VirtualTime();
  const topics = [{ name: 'numbers', partitions: 2 }, { name: 'other' }];
  const log = new MemoryCommandLog({ topics, clock: time, scheduler: time });
  closing.push(() => log.close());
  let spentMs = 0;
  const clock = { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + (spentMs += tickMs) };
  const start = (): ViewHost => {
    const host = new ViewHost({ log, clock, scheduler: time, projections: views, ...options });
    closing.push(() => host.close());
    return host;
  };
  const { id } = await time.until(log.topic('numbers'));
  const sequences = [1, 1];
  const world = {
    time,
    log,
    host: start(),
    start,
    /** Appends the batches, and lets the views work. Resolves with the need for the last one. */
    append: async (partition: number, ...batches: Buffer[]) => {
      let offset = 0;
      for (const batch of batches)
        offset = (await time.until(log.append({ topic: 'numbers', partition }, batch))).lastOffset;
      await time.advance(50);
      return { partitionKey: partitionKeyOf(id, partition), offset };
    },
    /** Resolves with the row, or with the error's code and message. */
    get: (consistency: 'stale' | 'default', { view = 'total', key = 'all' } = {}): Promise<unknown> => {
      const at = { offset: NO_OFFSET, time: null, ...(consistency === 'default' && { maxLagMs: 0 }) };
      return time
        .until(world.host.reader.get({ view, partition: 0, key: Buffer.from(key), at, timeoutMs: 2_000 }))
        .then(
          ({ entry }) => entry && JSON.parse(entry.value.toString()),
          (error: unknown) => `${toTidelineError(error).code}: ${revealed(toTidelineError(error).message)}`,
        );
    },
    describe: async () => (await world.host.reader.projections()).find(({ view }) => view === 'total')!,
    warnings: () => world.host.derived.waitProblems.map(({ code, detail }) => `${code}: ${detail}`),
    bind: async (intake: string | null) => {
      await time.until(log.controller.bindTopic({ group: log.describe().topics[0].partitions[0].group, intake }));
      await time.until(log.refresh());
    },
    /** Returns the next bookmark of the intake. */
    next: (partition: number, rank: number) => ({ sequence: ++sequences[partition], time: 1, rank }),
    unsealed: (partition: number, records: RecordInput[]) =>
      world.append(partition, encodeBookmarkedBatch(records, POSTGRES_WRITER, world.next(partition, UNSEALED_RANK))),
    seal: (partition: number, ...needs: { partitionKey: number; offset: number }[]) =>
      world.append(partition, encodeSeal(needs, world.next(partition, 0))),
  };
  await time.advance(100);
  return world;
};
type World = Awaited<ReturnType<typeof open>>;

/** Writes a transfer whose second partition lacks its marker. Resolves with the function that appends that marker. */
const beginTransfer = async ({ append }: World) => {
  const needs = [await append(0, sampleRound(1, [put(0, -5)])), await append(1, sampleRound(1, [put(1, 5)]))];
  await append(0, roundMarker('commit', 1, needs));
  return () => append(1, roundMarker('commit', 1, needs));
};

test('a view keeps its last state while a part of a transaction is missing, and names the partition', async () => {
  const world = await open([totalOf()]);
  const { append, get, describe, warnings, time } = world;
  await append(0, encodeBatch([put(0, 100, 1)], { createTime: 1 }));
  const finish = await beginTransfer(world);
  const waitsFor = 'partition 1 of topic numbers to deliver its part of a transaction';
  expect([await get('stale'), (await describe()).derived!.sources[0].lag]).toEqual([{ total: 100 }, 2]);
  expect(await get('default')).toBe(`timeout: the view shows only whole transactions, and waits for ${waitsFor}`);
  expect([(await describe()).derived, warnings()]).toMatchObject([{ isWhole: true, waitsFor }, []]);
  await time.advance(5_000);
  expect(warnings()).toEqual([`view-held: view total keeps its last whole state, and waits for ${waitsFor}`]);
  expect(world.host.derived.digests()).toEqual([]);
  await finish();
  expect([await get('default'), warnings()]).toEqual([{ total: 100 }, []]);
  expect((await describe()).derived).toMatchObject({ isWhole: true, waitsFor: '', sources: [{ lag: 0 }] });
});

test('a view that takes half a transaction for a whole cut halts at an assertion, and the other views go on', async () => {
  const others = table('other').aggregate({ rows: count() }).view({ name: 'others', version: 1 });
  const world = await open([totalOf(), others]);
  const failed: string[] = [];
  world.host.events.subscribe((event) => event.type === 'assertion-failed' && failed.push(event.view));
  const defect = jest.spyOn(ViewCut.prototype, 'isWhole', 'get').mockReturnValue(true);
  closing.push(() => defect.mockRestore());
  await beginTransfer(world);
  const reason = "assertion failed: a view's cut ends inside a transaction";
  expect(await world.get('stale')).toContain(`view-halted: view total has halted: ${reason}`);
  expect(world.host.hosted.problems).toEqual([
    { code: 'view-halted', view: 'total', detail: expect.stringContaining(reason) },
  ]);
  await world.time.until(
    world.log.append({ topic: 'other', partition: 0 }, encodeBatch([put(0, 1)], { createTime: 1 })),
  );
  expect([await world.get('default', { view: 'others' }), failed]).toEqual([{ rows: 1 }, ['total']]);
});

test('a view keeps its last state for a transaction that has written a partition which it does not know yet', async () => {
  const { append, get } = await open([totalOf()]);
  await append(0, encodeBatch([put(0, 100, 1)], { createTime: 1 }));
  const own = await append(0, sampleRound(1, [put(0, -5)]));
  await append(0, roundMarker('commit', 1, [own, { partitionKey: own.partitionKey + 3, offset: 1 }]));
  expect(await get('stale')).toEqual({ total: 100 });
});

test('a function that fails on half a transaction neither halts its view nor lists a row', async () => {
  const strict = table<number>('numbers').leftJoin(
    table<number>('numbers'),
    () => keyIn(1).toString(),
    (own, partner) => partner ?? JSON.parse(`${own} has no partner`),
  );
  const world = await open([strict.view({ name: 'total', version: 1, onError: 'halt' })]);
  const key = keyIn(0).toString();
  const finish = await beginTransfer(world);
  expect(await world.get('stale', { key })).toBeNull();
  expect(await world.describe()).toMatchObject({ state: 'live', deadLetters: 0 });
  await finish();
  expect(await world.get('default', { key })).toBe(5);
  await world.append(1, encodeBatch([{ key: keyIn(1), value: null }], { createTime: 1 }));
  expect(await world.get('default', { key })).toMatch(/^view-halted/);
});

test('a row of two joined aggregates never has the new one beside the old one', async () => {
  const counted = table<number>('numbers').aggregate({ rows: count() });
  const joined = total.join(
    counted,
    () => 'all',
    ({ total: sums }, { rows }) => [sums, rows],
  );
  const { host, append, time } = await open([joined.view({ name: 'total', version: 1 })]);
  const rows: string[] = [];
  await time.until(
    host.hosted.declared
      .get('total')!
      .read({ partition: 0, timeoutMs: 1_000 }, ({ content }) =>
        content.onChange((change) => change.type === 'put' && rows.push(String(change.entry.value))),
      ),
  );
  for (const nth of [0, 1, 2]) await append(0, encodeBatch([put(0, 1, nth)], { createTime: 1 }));
  expect(rows).toEqual(['[1,1]', '[2,2]', '[3,3]']);
});

test('an aggregate of events shows a guarded transaction whole, although the outcome filter divides it', async () => {
  const ofEvents = events<string>('numbers').aggregate({ total: count() }).view({ name: 'total', version: 1 });
  const { host, append, get } = await open([ofEvents], {}, 1);
  const totals = new Set<string>();
  host.derived.parts.worked.subscribe(({ dataflow: { result, isReadable } }) => {
    if (isReadable) totals.add(String(result.partitions.get(0)!.map.get(Buffer.from('all'), asLogTime(0))?.value));
  });
  const records = Array.from({ length: 24 }, (_, nth) => put(0, 'x'.repeat(150_000), nth));
  await append(0, encodeBatch([{ key: null, op: encodeGuard([], records.length) }, ...records], { createTime: 1 }));
  expect(await get('default')).toEqual({ total: 24 });
  totals.delete('undefined');
  expect([...totals]).toEqual(['{"total":24}']);
});

test('a Kafka transaction shows whole although another one has opened between its batches', async () => {
  const { append, get, time } = await open([totalOf()]);
  const [one, other] = [new SampleProducer(1), new SampleProducer(2)];
  await append(0, one.begin(), other.begin(), one.batch(put(0, -5, 1)), other.batch(put(0, 100, 2)));
  await append(0, one.batch(put(0, 5, 3)), one.marker('commit'));
  await time.advance(3_000);
  expect([await get('stale'), await get('default')]).toEqual([
    null,
    expect.stringMatching(/^transaction-open.*producer-2/),
  ]);
  await append(0, other.marker('commit'));
  expect(await get('stale')).toEqual({ total: 100 });
});

test('a Kafka transaction shows at once if an open one hides only its marker', async () => {
  const { append, get } = await open([totalOf()]);
  const [one, other] = [new SampleProducer(1), new SampleProducer(2)];
  await append(
    0,
    one.begin(),
    other.begin(),
    one.batch(put(0, 7, 1)),
    other.batch(put(0, 100, 2)),
    one.marker('commit'),
  );
  expect([await get('stale'), await get('default')]).toEqual([{ total: 7 }, { total: 7 }]);
});

test("a read names the Kafka transaction that has opened between a round's records and its marker", async () => {
  const { append, get } = await open([totalOf()]);
  const producer = new SampleProducer(1);
  await append(
    0,
    producer.begin(),
    sampleRound(1, [put(0, 7)]),
    producer.batch(put(0, 1, 1)),
    roundMarker('commit', 1),
  );
  expect(await get('default')).toMatch(/^transaction-open.*producer-1/);
  await append(0, producer.marker('abort'));
  expect(await get('default')).toEqual({ total: 7 });
});

test('a view goes on under Kafka transactions that overlap without end, and says that it is not whole', async () => {
  const { append, get, describe, warnings } = await open([totalOf()]);
  const producers = [new SampleProducer(1), new SampleProducer(2)];
  const end = (n: number) => append(0, producers[n % 2].batch(put(0, 1, 2 * n + 1)), producers[n % 2].marker('commit'));
  for (let n = 0; n < 16; n++) {
    await append(0, producers[n % 2].begin(), producers[n % 2].batch(put(0, 1, 2 * n)));
    if (n > 0) await end(n - 1);
    if (n === 8) expect([await get('stale'), (await describe()).derived!.isWhole]).toEqual([null, true]);
  }
  expect([await get('stale'), (await describe()).derived!.isWhole]).toEqual([{ total: 29 }, false]);
  expect(warnings()).toEqual([expect.stringMatching(/^view-not-whole.*partition 0 of topic numbers.*Kafka/)]);
  await end(15);
  expect([await get('stale'), (await describe()).derived!.isWhole, warnings()]).toEqual([{ total: 32 }, true, []]);
});

test("stale reads get the rows of a table's first copy as they arrive, and those of a later copy at its seal", async () => {
  const { bind, append, next, unsealed, seal, get, describe } = await open([totalOf()]);
  const state = async () => [await get('stale'), (await describe()).derived!.isWhole];
  await bind('postgres');
  await append(0, encodeFirstCopy(next(0, UNSEALED_RANK)));
  await unsealed(0, [put(0, 1)]);
  expect(await state()).toEqual([{ total: 1 }, false]);
  await seal(0);
  expect(await state()).toEqual([{ total: 1 }, true]);
  await unsealed(0, [put(0, 10)]);
  await seal(0, await unsealed(1, [put(1, 20)]));
  expect(await state()).toEqual([{ total: 1 }, true]);
  await seal(1);
  expect(await state()).toEqual([{ total: 30 }, true]);
});

test('a host that starts within a transaction answers stale reads from what it has, until the topic leaves the intake', async () => {
  const world = await open([totalOf()]);
  const { bind, unsealed, get, describe, warnings, time } = world;
  await bind('postgres');
  await unsealed(0, [put(0, 1)]);
  world.host = world.start();
  await time.advance(8_000);
  expect([await get('stale'), await describe()]).toMatchObject([
    { total: 1 },
    { state: 'live', derived: { isWhole: false } },
  ]);
  expect(warnings()).toEqual([expect.stringMatching(/^view-not-whole.*partition 0 of topic numbers.*PostgreSQL/)]);
  await bind(null);
  await time.advance(1_000);
  expect([await get('default'), (await describe()).derived!.isWhole, warnings()]).toEqual([{ total: 1 }, true, []]);
});

test('a new version takes over from a whole one only when it is whole itself', async () => {
  const { host, bind, unsealed, seal, get, describe, time } = await open([totalOf()]);
  await bind('postgres');
  await unsealed(0, [put(0, 1)]);
  host.changeProjections([viewDefinitionOf(totalOf(2))]);
  await time.advance(5_000);
  expect([await get('stale'), await describe()]).toMatchObject([null, { version: 1, building: { version: 2 } }]);
  for (const partition of [0, 1]) await seal(partition);
  expect([await get('stale'), await describe()]).toMatchObject([{ total: 1 }, { version: 2, building: null }]);
});

test('after a restart, the older version serves until the table that the newer one joins has its first copy', async () => {
  const first = table<number>('other');
  const second = first.leftJoin(
    total,
    () => 'all',
    (_, partner) => partner,
  );
  const world = await open([first.view({ name: 'total', version: 1 }), second.view({ name: 'total', version: 2 })]);
  const { bind, append, next, unsealed, seal, get, describe, time, log } = world;
  const record = { key: Buffer.from('all'), value: Buffer.from('7') };
  await time.until(log.append({ topic: 'other', partition: 0 }, encodeBatch([record], { createTime: 1 })));
  await bind('postgres');
  world.host = world.start();
  await time.advance(5_000);
  expect(await describe()).toMatchObject({ version: 1, derived: { isWhole: true } });
  for (const partition of [0, 1]) await append(partition, encodeFirstCopy(next(partition, UNSEALED_RANK)));
  await unsealed(0, [put(0, 1)]);
  await time.advance(5_000);
  expect([await get('stale'), (await describe()).version]).toEqual([7, 1]);
  for (const partition of [0, 1]) await seal(partition);
  expect([await get('stale'), (await describe()).version]).toEqual([{ total: 1 }, 2]);
});

test('the rows of a large transaction leave the heap, while the last whole rows answer', async () => {
  const items = table<number>('numbers').flatMap((value) => Array<number>(500).fill(value));
  const heapBytes = 8_000_000;
  const { host, bind, unsealed, seal, get } = await open([items.view({ name: 'total', version: 1 })], { heapBytes });
  const key = `${keyIn(0).toString()}/0`;
  let heapBytesMax = 0;
  host.derived.parts.worked.subscribe((view) => (heapBytesMax = Math.max(heapBytesMax, view.heapBytes)));
  await bind('postgres');
  await unsealed(0, [put(0, 1)]);
  await seal(0);
  for (let nth = 0; nth < 24; nth++) {
    await unsealed(0, [put(0, 2, nth)]);
    expect(await get('stale', { key })).toBe(1);
  }
  await seal(0);
  expect([await get('stale', { key }), heapBytesMax < heapBytes / 4]).toEqual([2, true]);
});

test('the changes of other sources do not pile up while a view waits for long', async () => {
  const joined = total.leftJoin(
    table<number>('other'),
    () => 'k',
    (row, other) => ({ ...row, other }),
  );
  const world = await open([joined.view({ name: 'total', version: 1 })]);
  const { host, log, time, get } = world;
  await world.append(0, encodeBatch([put(0, 100, 1)], { createTime: 1 }));
  const finish = await beginTransfer(world);
  const record = { key: Buffer.from('k'), value: Buffer.from('1') };
  await time.until(log.append({ topic: 'other', partition: 0 }, encodeBatch([record], { createTime: 1 })));
  await time.advance(2_000);
  expect([host.derived.feedMemory.bytes, await get('stale')]).toEqual([0, { total: 100, other: null }]);
  await finish();
  expect(await get('stale')).toEqual({ total: 100, other: 1 });
});
