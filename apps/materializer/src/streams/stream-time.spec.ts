import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { LEVEL_OF, NO_OFFSET, TidelineError, asOffset } from '#kernel';
import { encodeErasure } from '#maps';
import { STREAM_SIZES, count, events, topic as declare, type Events, type StreamOptions } from '#views';
import { batchHasBookmark, batchWriter, decodeFrom, encodeBatch, type RecordInput } from '#wire';
import { SampleProducer } from '../../../../libs/wire/src/testing/index.js';
import { World, errorOf } from '../testing/projection-world.js';
import type { ViewHost } from '../view-host.js';

const DAY_MS = 86_400_000;
const SIZES = { ...STREAM_SIZES };
const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

const rekeyed = (topic = 'events') =>
  events<number>(topic)
    .keyBy(() => 'all')
    .to('middle', { name: `from-${topic}`, version: 1 });
/** Its records show the order in which the state has got its events. */
const inOrder = (source: Events<number>, version = 1, options: Partial<StreamOptions> = {}) =>
  source
    .fold<number, number>({ initial: 0, on: (seen, value, { emit }) => (emit(value), seen + 1) })
    .to('out', { name: 'order', version, ...options });
const counted = (source: Events<number>) => source.aggregate({ n: count() }).view({ name: 'counted', version: 1 });

class Chains extends World {
  constructor() {
    const counts = { events: 4, more: 1, between: 2, middle: 1, out: 1 };
    super(Object.entries(counts).map(([name, partitions]) => ({ name, partitions })));
  }

  /** Appends each number to the partition of its remainder. With `from`, its timestamp is that many seconds later. */
  async write(values: number[], { topic = 'events', from = null as number | null } = {}): Promise<void> {
    const { partitions } = await this.log.topic(topic);
    for (const partition of range(partitions)) {
      const records = values
        .filter((value) => value % partitions === partition)
        .map((value) => ({
          key: Buffer.from('all'),
          value: Buffer.from(String(value)),
          ...(from !== null && { timestamp: from + 1000 * value }),
        }));
      if (records.length > 0) await this.put(topic, partition, records);
    }
  }

  async put(topic: string, partition: number, records: RecordInput[]): Promise<void> {
    await this.time.until(
      this.log.append({ topic, partition }, encodeBatch(records, { createTime: this.time.wallMs() })),
    );
  }

  load(values: number[]): Promise<void> {
    return this.write(values, { from: this.yesterday });
  }

  readonly yesterday = this.time.wallMs() - DAY_MS;

  async sent(): Promise<unknown[]> {
    const options = { maxBytes: 2 ** 28, maxWaitMs: 0 };
    const { batches } = await this.time.until(this.log.fetch({ topic: 'out', partition: 0 }, asOffset(1), options));
    return [...decodeFrom(batches, asOffset(1), {})].flat().map(({ value }) => JSON.parse(String(value)));
  }

  /** Lets the appends of one partition of the rekeying stream fail. Returns the function that ends this. */
  holdBack(host: ViewHost, partition: number): () => void {
    const { target, stream } = host.hosted.partition('stream.from-events', partition);
    const { writer } = host.streams.writerOf(stream!.definition, target);
    const append = this.log.append.bind(this.log);
    const spy = jest.spyOn(this.log, 'append').mockImplementation(async (to, batch, options) => {
      if (batchHasBookmark(batch) && batchWriter(batch) === writer) throw new TidelineError('storage-full', 'no room');
      return append(to, batch, options);
    });
    return () => spy.mockRestore();
  }

  async start(...views: Parameters<World['host']>[0]): Promise<ViewHost> {
    const host = this.host(views);
    await this.time.advance(1000);
    return host;
  }

  async stop(host: ViewHost): Promise<void> {
    await this.time.until(host.finish(5000));
    host.close();
  }

  async count(host: ViewHost): Promise<number> {
    const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
    const request = { view: 'counted', partition: 0, key: Buffer.from('all'), at, timeoutMs: 10_000 };
    return JSON.parse(String((await this.time.until(host.reader.get(request))).entry!.value)).n;
  }

  async entries(): Promise<number[]> {
    const all = this.log.topics.flatMap(({ name, partitions }) =>
      range(partitions).map((partition) => ({ topic: name, partition })),
    );
    return (await this.time.until(Promise.all(all.map((target) => this.log.extent(target))))).map(
      ({ lastOffset }) => lastOffset,
    );
  }
}

const orderOf = (host: ViewHost) => host.hosted.partition('stream.order', 0);

afterEach(() => {
  jest.restoreAllMocks();
  Object.assign(STREAM_SIZES, SIZES);
});

describe('a state gets the events of four partitions in the order of their timestamps', () => {
  test('when its chain is added to an old log, also through a stream without a state', async () => {
    const world = new Chains();
    await world.load(range(200));
    const between = events<number>('events')
      .keyBy((n) => n % 7)
      .to('between', { name: 'between', version: 1 });
    await world.start(inOrder(between.keyBy(() => 'all').to('middle', { name: 'on', version: 1 })));
    await world.time.advance(11_000);
    expect(await world.sent()).toEqual(range(200));
  });

  test('when it is added behind a stream that has sent its records long before', async () => {
    const world = new Chains();
    await world.load(range(200));
    await world.stop(await world.start(rekeyed()));
    await world.start(inOrder(rekeyed()));
    await world.time.advance(11_000);
    expect(await world.sent()).toEqual(range(200));
  });

  test('although an import pauses for long while the node is down', async () => {
    const world = new Chains();
    const first = await world.start(inOrder(rekeyed()));
    await world.load(range(50));
    first.close();
    await world.time.advance(60_000);
    await world.start(inOrder(rekeyed()));
    await world.load(range(100).slice(50));
    await world.time.advance(11_000);
    expect(await world.sent()).toEqual(range(100));
  });

  test('while one input is paused, and the others keep within their lead', async () => {
    Object.assign(STREAM_SIZES, { aheadBytesMax: 1000, outboxBytesMax: 8000 });
    const world = new Chains();
    const host = await world.start(inOrder(rekeyed()));
    const heal = world.holdBack(host, 2);
    await world.load(range(2000));
    await world.time.advance(20_000);
    expect(orderOf(host).stream!.waitingEvents).toBeLessThan(3 * 40);
    expect(orderOf(host).awaitedInput).toMatchObject({
      stream: 'stream.from-events',
      partition: 2,
      reason: expect.stringContaining('no room'),
    });
    heal();
    await world.time.advance(20_000);
    expect([await world.sent(), orderOf(host).awaitedInput]).toEqual([range(2000), null]);
  });
});

describe('a default read', () => {
  test('has an old event, and does not end the history', async () => {
    const world = new Chains();
    const host = await world.start(counted(inOrder(rekeyed())));
    await world.load([0, 1]);
    expect(await world.count(host)).toBe(2);
    await world.load([2, 3, 4, 5]);
    expect([await world.count(host), await world.sent()]).toEqual([6, range(6)]);
    expect(host.hosted.partition('stream.from-events', 0).stream!.clock!.mode).toBe('history');
  });

  test('changes no result while one partition is copied three seconds before the others', async () => {
    const world = new Chains();
    const host = await world.start(counted(inOrder(rekeyed())));
    await world.load([0, 4, 8]);
    const batch = encodeBatch(
      [{ key: Buffer.from('all'), value: Buffer.from('1'), timestamp: world.yesterday + 1000 }],
      { createTime: 0 },
    );
    world.time.after(3000, () => void world.log.append({ topic: 'events', partition: 1 }, batch));
    expect((await errorOf(world.count(host))).message).toContain('old events are being loaded');
    expect([await world.count(host), await world.sent()]).toEqual([4, [0, 1, 4, 8]]);
  });

  test('fails with the name of an open transaction, whose events keep their place', async () => {
    const world = new Chains();
    const host = await world.start(counted(inOrder(rekeyed())));
    const producer = new SampleProducer(1);
    const append = (batch: Buffer) => world.time.until(world.log.append({ topic: 'events', partition: 1 }, batch));
    await world.write([0]);
    await world.time.advance(4000);
    await append(producer.begin());
    await append(producer.batch({ key: Buffer.from('all'), value: Buffer.from('1'), timestamp: world.time.wallMs() }));
    await world.time.advance(2000);
    await world.write([2]);
    expect((await errorOf(world.count(host))).message).toContain('tideline transaction abort producer-1');
    await append(producer.marker('commit'));
    expect([await world.count(host), await world.sent()]).toEqual([3, [0, 1, 2]]);
  });

  test('is answered beside idle partitions, while the producers are steadily behind', async () => {
    const world = new Chains();
    const host = await world.start(counted(inOrder(rekeyed())));
    for (let i = 0; i < 12; i++) {
      await world.time.advance(1000);
      await world.write([0], { from: world.time.wallMs() - 15_000 });
    }
    const beganMs = world.time.wallMs();
    expect([await world.count(host), world.time.wallMs() - beganMs < 2000]).toEqual([12, true]);
  });

  test('of the states has the events that wait', async () => {
    const world = new Chains();
    const host = await world.start(inOrder(rekeyed()));
    await world.load([0, 1]);
    await world.time.advance(100);
    const at = await world.time.until(world.log.barrier({ topic: 'middle', partition: 0 }));
    const read = host.reader.get({
      view: 'stream.order',
      partition: 0,
      key: Buffer.from('all'),
      at,
      timeoutMs: 10_000,
    });
    expect(String((await world.time.until(read)).entry!.value)).toBe('2');
  });

  test('fails with the input that is paused', async () => {
    const world = new Chains();
    const host = await world.start(counted(inOrder(rekeyed())));
    world.holdBack(host, 1);
    await world.write([1, 2]);
    expect((await errorOf(world.count(host))).message).toMatch(/from-events@1, partition 1.*no room/);
  });
});

describe('waiting events', () => {
  /** Leaves the events from 2 on waiting, since the history has no later event in partition 1. */
  const withWaiting = async () => {
    const world = new Chains();
    const host = await world.start(inOrder(rekeyed()));
    await world.load([0, 1, 2, 3, 4, 6, 7]);
    await world.time.advance(1000);
    expect([await world.sent(), orderOf(host).stream!.waitingEvents]).toEqual([[0, 1], 5]);
    const described = (await host.reader.projections()).find(({ view }) => view === 'stream.order');
    expect(described!.stream!.lag).toBe(5);
    return { world, host };
  };

  test.each([
    ['a restart', () => inOrder(rekeyed())],
    ['a new version', () => inOrder(rekeyed(), 2)],
  ])('outlast %s', async (_, next) => {
    const { world, host } = await withWaiting();
    await world.stop(host);
    await world.start(next());
    await world.load([5, 8]);
    await world.time.advance(12_000);
    expect(await world.sent()).toEqual(range(9));
  });

  test('are sent by a new version without a state', async () => {
    const { world, host } = await withWaiting();
    await world.stop(host);
    await world.start(rekeyed().to('out', { name: 'order', version: 2, migrate: { from: 1, state: () => null } }));
    await world.time.advance(2000);
    expect(await world.sent()).toEqual([0, 1, 2, 3, 4, 6, 7]);
  });

  test('are erased with their key', async () => {
    const { world, host } = await withWaiting();
    await world.put('middle', 0, [encodeErasure('middle', Buffer.from('all'))]);
    await world.time.advance(12_000);
    expect([await world.sent(), orderOf(host).view.entries]).toEqual([[0, 1], 0]);
  });

  test('go on in a new version from the one that has halted the stream', async () => {
    const world = new Chains();
    const failing = rekeyed().map((n) => (n === 5 ? (null as any).n : n));
    const host = await world.start(inOrder(failing, 1, { onError: 'halt' }));
    await world.load(range(10));
    await world.time.advance(12_000);
    expect([await world.sent(), orderOf(host).haltedError?.code]).toEqual([range(5), 'view-halted']);
    await world.stop(host);
    await world.start(inOrder(rekeyed(), 2));
    await world.time.advance(12_000);
    expect(await world.sent()).toEqual(range(10));
  });

  test('are listed when they fail, and can fail in any order of their offsets', async () => {
    const world = new Chains();
    const host = await world.start(inOrder(rekeyed().map((n) => (n % 3 === 0 ? (null as any).n : n))));
    await world.load(range(10));
    await world.time.advance(12_000);
    const { events: listed } = orderOf(host).stream!.parkedEvents({ after: NO_OFFSET, limit: 10 });
    expect(listed.map(({ value }) => Number(String(value))).sort((a, b) => a - b)).toEqual([0, 3, 6, 9]);
    expect(await world.sent()).toEqual([1, 2, 4, 5, 7, 8]);
  });
});

describe('a live chain', () => {
  test('appends nothing while it is idle, although a timer is set', async () => {
    const world = new Chains();
    await world.start(rekeyed().sessions(DAY_MS, { n: count() }).to('out', { name: 'order', version: 1 }));
    await world.write([1]);
    await world.time.advance(1000);
    const before = await world.entries();
    await world.time.advance(600_000);
    expect(await world.entries()).toEqual(before);
  });

  test.each([
    ['in a first topic', events<number>('events')],
    ['behind a stream', rekeyed()],
  ])('counts an event whose append an outage has held up, %s', async (_, source) => {
    const world = new Chains();
    const visits = source.sessions(4000, { n: count() }).to('out', { name: 'order', version: 1 });
    const first = await world.start(visits);
    const from = world.time.wallMs();
    await world.write([0], { from });
    await world.time.advance(500);
    first.close();
    await world.time.advance(8000);
    world.log.cluster.elect(world.log.node.id);
    const second = await world.start(visits);
    await world.write([0], { from: from + 1000 });
    await world.time.advance(5000);
    expect([await world.sent(), orderOf(second).stream!.note.lateEvents]).toMatchObject([[{ n: 2 }], 0]);
  });

  test('takes the events of producers in the topic of a stream, and those of an empty input later', async () => {
    const world = new Chains();
    await world.start(rekeyed('more'), inOrder(rekeyed()));
    for (const [value, topic] of ['events', 'middle', 'more', 'middle'].entries()) {
      await world.write([value], { topic });
      await world.time.advance(200);
      expect(await world.sent()).toEqual(range(value + 1));
    }
  });

  test('is not held back by a stream that was removed', async () => {
    const world = new Chains();
    const first = await world.start(rekeyed('more'), inOrder(rekeyed()));
    await world.write([0], { topic: 'more' });
    await world.time.advance(200);
    await world.stop(first);
    const second = await world.start(inOrder(rekeyed()));
    await world.write([1]);
    await world.time.advance(200);
    await world.stop(second);
    await world.start(inOrder(events('middle')));
    await world.write([2], { topic: 'middle' });
    await world.time.advance(200);
    expect(await world.sent()).toEqual([0, 1, 2]);
  });
});

describe('a topic with delayMs', () => {
  const delayed = (delayMs: number) => events(declare('more', { events: { number: z.number() }, delayMs }));
  /** Appends the numbers one by one. Each has the timestamp of ten seconds ago, plus that many seconds. */
  const writeBehind = async (world: Chains, values: number[]) => {
    const from = world.time.wallMs() - 10_000;
    for (const value of values) await world.write([value], { topic: 'more', from });
  };

  test('has its events sorted through a restart, and a read has those that are released', async () => {
    const world = new Chains();
    const first = await world.start(counted(inOrder(delayed(12_000))));
    await writeBehind(world, [9, 0, 8, 1]);
    await world.time.advance(4000);
    expect(await world.count(first)).toBe(2);
    await world.stop(first);
    await world.start(counted(inOrder(delayed(12_000))));
    await world.time.advance(8000);
    expect(await world.sent()).toEqual([0, 1, 8, 9]);
  });

  test('lets a new version go on from the released event that has halted the stream', async () => {
    const world = new Chains();
    const failing = delayed(12_000).map((n) => (n === 1 ? (null as any).n : n));
    const host = await world.start(inOrder(failing, 1, { onError: 'halt' }));
    await world.write([2, 1, 0, 30, 31], { topic: 'more', from: world.yesterday });
    await world.time.advance(1000);
    expect([await world.sent(), orderOf(host).haltedError?.code]).toEqual([[0], 'view-halted']);
    await world.stop(host);
    await world.start(inOrder(delayed(12_000), 2));
    await world.time.advance(25_000);
    expect(await world.sent()).toEqual([0, 1, 2, 30, 31]);
  });

  test('counts from its note on for a stream that began without it, or by the rule of 0.5.0, also in a replay', async () => {
    const world = new Chains();
    world.level = LEVEL_OF.healthyTime - 1;
    const first = await world.start(inOrder(events(declare('more', { events: { number: z.number() } }))));
    await writeBehind(world, [10, 3]);
    await world.time.advance(1000);
    expect(orderOf(first).stream!.clock!.rule).toBeNull();
    first.close();
    world.level = LEVEL_OF.healthyTime;
    const second = await world.start(inOrder(delayed(12_000)));
    await world.time.advance(12_000);
    await writeBehind(world, [5, 4]);
    await world.time.advance(12_000);
    second.close();
    await world.start(inOrder(delayed(1)));
    expect(await world.sent()).toEqual([10, 3, 4, 5]);
  });
});

test('an event whose producer gave no timestamp counts at its arrival, and is not late', async () => {
  const world = new Chains();
  const host = await world.start(
    rekeyed().finalWindows({ sizeMs: 1000 }, { n: count() }).to('out', { name: 'order', version: 1 }),
  );
  const createTime = world.time.wallMs();
  for (let i = 0; i < 2; i++) {
    const batch = encodeBatch([{ key: Buffer.from('all'), value: Buffer.from('0') }], { createTime });
    await world.time.until(world.log.append({ topic: 'events', partition: 0 }, batch));
    await world.time.advance(5000);
  }
  expect([await world.sent(), orderOf(host).stream!.note.lateEvents]).toMatchObject([[{ n: 1 }, { n: 1 }], 0]);
});

test('a new chain with a state begins only when all nodes keep stream time', async () => {
  const world = new Chains();
  world.level = LEVEL_OF.streamTime - 1;
  await world.load(range(20));
  const host = await world.start(inOrder(rekeyed()));
  expect((await world.described(host)).stream!.problem).toContain('once all nodes run 0.5.0');
  world.level = LEVEL_OF.streamTime;
  await world.time.advance(12_000);
  expect(await world.sent()).toEqual(range(20));
});
