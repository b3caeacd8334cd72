import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { first, firstValueFrom, take, tap, toArray } from 'rxjs';
import type { LogTopic, TailChunk } from '#command-log';
import { KafkaError, listOffsets, readBatches, recordsOf } from '#kafka';
import { asOffset, systemClock, systemScheduler, type Clock, type Offset } from '#kernel';
import { batchIsControl, decodeRecords, encodeBatch, forEachBatch } from '#wire';
import { KafkaCommandLog, type KafkaCommandLogOptions } from './kafka-command-log.js';
import { KafkaTopicSource } from './kafka-topic-source.js';
import { ScriptedBroker } from './testing/index.js';

let broker: ScriptedBroker;
const cleanups: (() => Promise<void>)[] = [];

beforeEach(async () => {
  broker = await ScriptedBroker.start();
  cleanups.push(() => broker.close());
});
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

const open = (
  topics: string,
  clock: Clock = systemClock,
  more: Partial<KafkaCommandLogOptions> = {},
): KafkaCommandLog => {
  const access = { seeds: [broker.address], tls: null, sasl: null };
  const log = new KafkaCommandLog({
    access,
    topics: topics.split(','),
    isWritable: false,
    clock,
    scheduler: systemScheduler,
    ...more,
  });
  cleanups.push(() => log.close());
  return log;
};

const valuesOf = (batches: Buffer): string[] => {
  const values: string[] = [];
  forEachBatch(batches, (at) => {
    if (!batchIsControl(batches, at)) values.push(...decodeRecords(batches, at).map(({ value }) => String(value)));
  });
  return values;
};

/** Reads as far as the log goes. */
const readAll = (log: KafkaCommandLog, from: Offset = asOffset(1)): Promise<string[]> =>
  new Promise((resolve, reject) => {
    const values: string[] = [];
    const subscription = log.tail({ topic: 'orders', partition: 0 }, from).subscribe({
      next: ({ batches, nextOffset, commitOffset, release }: TailChunk) => {
        values.push(...valuesOf(batches));
        release();
        if (nextOffset <= commitOffset) return;
        queueMicrotask(() => subscription.unsubscribe());
        resolve(values);
      },
      error: reject,
    });
  });

const record = (value: string, offset?: number) => ({
  key: Buffer.from('k'),
  value: Buffer.from(value),
  ...(offset !== undefined && { offset }),
});

test('offsets begin at 1, and gaps that compaction left stay gaps', async () => {
  const [partition] = broker.create('orders', 1);
  partition.append(record('a', 0), record('b', 3));
  partition.append(record('c', 9));
  const log = open('orders');
  expect(await readAll(log)).toEqual(['a', 'b', 'c']);
  expect(await readAll(log, asOffset(4))).toEqual(['b', 'c']);
  expect(await log.barrier({ topic: 'orders', partition: 0 })).toMatchObject({ offset: 10 });
});

test('a tail resumes after all connections were lost', async () => {
  const [partition] = broker.create('orders', 1);
  partition.append(record('a'));
  const log = open('orders');
  const values: string[] = [];
  const received = new Promise<void>((resolve) => {
    const subscription = log.tail({ topic: 'orders', partition: 0 }, asOffset(1)).subscribe((chunk) => {
      values.push(...valuesOf(chunk.batches));
      chunk.release();
      if (values.length === 1) {
        broker.disconnect();
        partition.append(record('b'));
      } else {
        queueMicrotask(() => subscription.unsubscribe());
        resolve();
      }
    });
  });
  await received;
  expect(values).toEqual(['a', 'b']);
});

test('a barrier uses ListOffsets once per leader epoch, and only Fetch afterwards', async () => {
  const [partition] = broker.create('orders', 1);
  const log = open('orders');
  const barrier = async (value: string): Promise<{ offset: number; isListed: boolean }> => {
    partition.append(record(value));
    broker.asked.length = 0;
    const { offset } = await log.barrier({ topic: 'orders', partition: 0 });
    return { offset, isListed: broker.asked.includes(listOffsets.key) };
  };
  expect(await barrier('a')).toEqual({ offset: 1, isListed: true });
  expect(await barrier('b')).toEqual({ offset: 2, isListed: false });
  partition.leaderEpoch++;
  expect(await barrier('c')).toEqual({ offset: 3, isListed: true });
  expect(await barrier('d')).toEqual({ offset: 4, isListed: false });
});

test('a recreated topic has a new id and its own end offset', async () => {
  const [before] = broker.create('orders', 1);
  before.append(record('old'));
  const log = open('orders');
  const { id } = await log.topic('orders');
  broker.create('orders', 1);
  await expect(log.barrier({ topic: 'orders', id, partition: 0 })).rejects.toMatchObject({ code: 'unknown-topic' });
  const isAnother = ([topic]: readonly LogTopic[]): boolean => topic.id !== id;
  const [next] = await firstValueFrom(log.topicChanges.pipe(first(isAnother)));
  expect(await log.barrier({ topic: 'orders', id: next.id, partition: 0 })).toMatchObject({ offset: 0 });
});

test('an offset before the log start is refused with the log start offset', async () => {
  const [partition] = broker.create('orders', 1);
  partition.append(record('a'), record('b'));
  partition.logStart = 1;
  const log = open('orders');
  const outOfRange = { code: 'offset-out-of-range', details: { logStartOffset: 2 } };
  await expect(readAll(log)).rejects.toMatchObject(outOfRange);
  const fetching = log.fetch({ topic: 'orders', partition: 0 }, asOffset(1), { maxBytes: 100, maxWaitMs: 0 });
  await expect(fetching).rejects.toMatchObject(outOfRange);
});

test('a missing READ permission is reported as a problem until it is granted', async () => {
  const [partition] = broker.create('orders', 1);
  partition.append(record('a'));
  partition.isReadable = false;
  const log = open('orders');
  const reading = readAll(log);
  while (log.problems.length === 0) await nextTurn();
  expect(log.problems).toEqual([expect.stringMatching(/partition 0 of topic orders: it needs READ/)]);
  partition.isReadable = true;
  expect(await reading).toEqual(['a']);
  expect(log.problems).toEqual([]);
});

test('the TTL and snapshot age limit of a view derive from the topic configuration', async () => {
  const compacted = { 'cleanup.policy': 'compact', 'retention.ms': '1000', 'delete.retention.ms': '7000' };
  broker.create('state', 1, compacted);
  broker.create('events', 1, { 'cleanup.policy': 'delete', 'retention.ms': '1000' });
  const log = open('state,events');
  expect(await log.topic('state')).toMatchObject({
    view: { defaultTtlMs: null },
    external: { snapshotAgeMsMax: 7000 },
  });
  expect(await log.topic('events')).toMatchObject({
    view: { defaultTtlMs: 1000 },
    external: { snapshotAgeMsMax: null },
  });
});

test('a tail of a compacted topic fails if it finds a gap after a pause beyond delete.retention.ms', async () => {
  const [partition] = broker.create('orders', 1, { 'cleanup.policy': 'compact', 'delete.retention.ms': '60000' });
  partition.append(record('a'));
  let lateMs = 0;
  const clock = { ...systemClock, wallMs: () => Date.now() + lateMs };
  const log = open('orders', clock);
  const ended = new Promise((_resolve, reject) => {
    log.tail({ topic: 'orders', partition: 0 }, asOffset(1)).subscribe({
      next: ({ release }) => {
        release();
        lateMs = 61_000;
        partition.append(record('b', 5));
      },
      error: reject,
    });
  });
  await expect(ended).rejects.toMatchObject({ code: 'offset-out-of-range' });
});

test('a partition with large batches does not starve the other partitions', async () => {
  const partitions = broker.create('orders', 2);
  const value = Buffer.alloc(1_100_000);
  for (const partition of partitions) for (let n = 0; n < 3; n++) partition.append({ value });
  const log = open('orders');
  await log.topic('orders');
  const order: number[] = [];
  await new Promise<void>((resolve) => {
    for (const partition of partitions.keys()) {
      const subscription = log.tail({ topic: 'orders', partition }, asOffset(1)).subscribe(({ release }) => {
        release();
        order.push(partition);
        if (order.filter((each) => each === partition).length === 3) queueMicrotask(() => subscription.unsubscribe());
        if (order.length === 6) resolve();
      });
    }
  });
  expect(order.indexOf(1)).toBeLessThan(order.lastIndexOf(0));
});

const ORDERS = { topic: 'orders', partition: 0 };

test('a tail that finds no gap has missed nothing, however short delete.retention.ms is', async () => {
  const [partition] = broker.create('orders', 1, { 'cleanup.policy': 'compact', 'delete.retention.ms': '0' });
  partition.append(record('a', 7));
  let lateMs = 0;
  const log = open('orders', { ...systemClock, wallMs: () => Date.now() + (lateMs += 10) });
  const chunks = log.tail(ORDERS, asOffset(1)).pipe(
    tap(() => partition.append(record('b'))),
    take(3),
    toArray(),
  );
  expect((await firstValueFrom(chunks)).flatMap(({ batches }) => valuesOf(batches))).toEqual(['a', 'b', 'b']);
});

test('a write that a deposed leader leaves in doubt is sent again and is in the log once', async () => {
  const [partition] = broker.create('orders', 1);
  const log = open('orders', systemClock, { isWritable: true });
  partition.writeErrors.push(KafkaError.notLeaderOrFollower);
  const written = await Promise.all(
    ['a', 'b'].map((value) => log.append(ORDERS, encodeBatch([record(value)], { createTime: 1 }))),
  );
  expect(written.map(({ firstOffset }) => firstOffset)).toEqual([1, 2]);
  expect(await readAll(log)).toEqual(['a', 'b']);
});

test('a record that is read and written again keeps its null header, and is compressed as the access says', async () => {
  const [partition] = broker.create('orders', 1);
  const headers = [
    { name: 'empty', value: Buffer.alloc(0) },
    { name: 'null', value: null },
  ];
  partition.append({ ...record('a'.repeat(500)), headers });
  const access = { seeds: [broker.address], tls: null, sasl: null, codec: 'lz4' } as const;
  const log = open('orders', systemClock, { isWritable: true, access });
  const [read] = decodeRecords((await log.fetch(ORDERS, asOffset(1), { maxBytes: 1000, maxWaitMs: 0 })).batches);
  await log.append(ORDERS, encodeBatch([read], { createTime: 1 }));
  const [written] = readBatches(partition.batches[1].bytes);
  expect(written.codec).toBe('lz4');
  expect(await recordsOf(written)).toMatchObject([{ value: read.value, headers }]);
});

test('a throttled page is asked for again, and refused as overloaded if the wait is long', async () => {
  broker.create('orders', 1)[0].append(record('a'));
  const log = open('orders');
  const page = async (): Promise<string[]> =>
    valuesOf((await log.fetch(ORDERS, asOffset(1), { maxBytes: 100, maxWaitMs: 0 })).batches);
  broker.throttleTimesMs.push(1);
  expect(await page()).toEqual(['a']);
  broker.throttleTimesMs.push(60_000);
  await expect(page()).rejects.toMatchObject({ code: 'overloaded' });
});

test('a silent registry holds up only its topic, whose reader learns the lag, and a refusal is reported', async () => {
  const waiting: ServerResponse[] = [];
  const server = createServer((_, response) => waiting.push(response));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(async () => void server.close().closeAllConnections());
  broker.create('typed', 1)[0].append({ value: Buffer.from([0, 0, 0, 0, 1, 0]) });
  broker.create('orders', 1)[0].append(record('a'));
  const registry = { urls: [`http://127.0.0.1:${(server.address() as AddressInfo).port}`], login: null, tls: {} };
  const reports: string[] = [];
  const log = open('typed,orders', systemClock, { registry, report: (message) => reports.push(message) });
  const chunks: TailChunk[] = [];
  log
    .tail({ topic: 'typed', partition: 0 }, asOffset(1))
    .subscribe({ next: (chunk) => chunks.push(chunk), error: () => undefined });
  while (waiting.length === 0) await nextTurn();
  expect(await readAll(log)).toEqual(['a']);
  expect(chunks).toMatchObject([{ nextOffset: 1, commitOffset: 1 }]);
  waiting[0].writeHead(429, { 'retry-after': '30' }).end('{}');
  while (log.problems.length === 0) await nextTurn();
  expect(reports).toEqual([
    `partition 0 of topic typed cannot be read: the schema registry at ${registry.urls[0]} does not give schemas/ids/1: status 429`,
  ]);
  expect(log.problems).toEqual(reports);
});

test('every tail of a quiet partition gets its turn', async () => {
  const [partition] = broker.create('orders', 1);
  partition.append(record('a'));
  const log = open('orders');
  const tails: string[][] = [[], [], [], []];
  for (const values of tails) {
    const next = ({ batches }: TailChunk): unknown => values.push(...valuesOf(batches));
    log.tail(ORDERS, asOffset(1)).subscribe({ next, error: () => undefined });
    while (values.length === 0) await nextTurn();
  }
  partition.append(record('b'));
  broker.changed();
  while (tails.some((values) => values.length < 2)) await nextTurn();
  expect(tails).toEqual(tails.map(() => ['a', 'b']));
});

test('a tail reports a missing schema, and goes on by itself with the log times that it would have had', async () => {
  let status = 404;
  const server = createServer((_, response) => response.writeHead(status).end(JSON.stringify({ schema: '"int"' })));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(async () => void server.close().closeAllConnections());
  const [partition] = broker.create('orders', 1);
  partition.append({ value: Buffer.from('a'), timestamp: 1_000 });
  partition.append({ value: Buffer.from([0, 0, 0, 0, 2, 14]), timestamp: 2_000 });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const log = open('orders', systemClock, { registry: { urls: [url], login: null, tls: {} } });
  const read = firstValueFrom(log.tail(ORDERS, asOffset(1)).pipe(first(({ nextOffset }) => nextOffset > 1)));
  while (log.problems.length === 0) await nextTurn();
  expect(log.problems[0]).toContain(`${url} does not have schema 2`);
  status = 200;
  const { batches } = await read;
  expect([valuesOf(batches), decodeRecords(batches)[0].logTime, log.problems]).toEqual([['a', '7'], 1_000, []]);
});

test('a follower that is over its quota still sees an open transaction', async () => {
  const [partition] = broker.create('orders', 1);
  partition.append(record('a'));
  partition.openRecords = 2;
  const access = { seeds: [broker.address], tls: null, sasl: null };
  const source = new KafkaTopicSource({
    access,
    topics: ['orders'],
    isWritable: false,
    clock: systemClock,
    scheduler: systemScheduler,
  });
  cleanups.push(() => source.close());
  broker.throttleTimesMs.push(1);
  expect((await source.ends('orders')).ends).toMatchObject([{ stable: 1, written: 3 }]);
});
