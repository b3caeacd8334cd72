import { afterEach, expect, jest, test } from '@jest/globals';
import { NO_OFFSET, asOffset, assert } from '#kernel';
import { events, type StreamProjection } from '#views';
import { decodeFrom, encodeBatch } from '#wire';
import { World, errorOf, event } from './testing/projection-world.js';
import type { ViewHost } from './view-host.js';

const copy = events<number>('events').to('out', { name: 'copy', version: 1 });

class TwoPartitions extends World {
  /** The partitions for which a host has reported a failed assertion. */
  readonly failed: (number | undefined)[] = [];

  constructor() {
    super([
      { name: 'events', partitions: 2 },
      { name: 'out', partitions: 1 },
    ]);
  }

  async start(): Promise<ViewHost> {
    const host = this.host([copy]);
    host.events.subscribe((each) => each.type === 'assertion-failed' && this.failed.push(each.partition));
    await this.time.advance(1000);
    return host;
  }

  async write(partition: number, ...values: number[]): Promise<void> {
    const records = values.map((value) => event('k', String(value)));
    const batch = encodeBatch(records, { createTime: this.time.wallMs() });
    await this.time.until(this.log.append({ topic: 'events', partition }, batch));
    await this.time.advance(1000);
  }

  async sent(): Promise<number[]> {
    const fetching = this.log.fetch({ topic: 'out', partition: 0 }, asOffset(1), { maxBytes: 2 ** 20, maxWaitMs: 0 });
    const { batches } = await this.time.until(fetching);
    return [...decodeFrom(batches, asOffset(1), {})].flat().map(({ value }) => Number(String(value)));
  }

  read(host: ViewHost, view: string, partition: number): Promise<unknown> {
    const at = { offset: NO_OFFSET, time: null };
    return this.time.until(host.reader.get({ view, partition, key: Buffer.from('k'), at, timeoutMs: 1000 }));
  }
}

const moveTimeBack = ({ clock }: StreamProjection): void => {
  const endBatch = clock!.endBatch.bind(clock);
  jest.spyOn(clock!, 'endBatch').mockImplementation((batch) => {
    endBatch(batch);
    clock!.rule!.time.watermark -= 60_000;
  });
};

const giveAnEarlierPlace = ({ outbox }: StreamProjection): void => {
  const add = outbox.add.bind(outbox);
  jest
    .spyOn(outbox, 'add')
    .mockImplementation((outputs, place, origin) => add(outputs, outbox.oldest ? { time: 1, rank: 1 } : place, origin));
};

afterEach(() => void jest.restoreAllMocks());

test.each([
  ["a stream's time has gone back", moveTimeBack],
  ['a bookmark would go back', giveAnEarlierPlace],
])('if %s, only that partition halts, the status says so, and a restart loses nothing', async (rule, breakRule) => {
  const world = new TwoPartitions();
  const host = await world.start();
  await world.write(0, 1);
  breakRule(host.hosted.partition('stream.copy', 0).stream!);
  await world.write(0, 2, 3);
  await world.write(1, 4);

  const reason = expect.stringContaining(`assertion failed: ${rule}`);
  expect([await world.sent(), world.failed]).toEqual([[1, 4], [0]]);
  expect(host.hosted.problems).toEqual([{ code: 'view-halted', view: 'stream.copy', detail: reason }]);
  expect(await world.described(host)).toMatchObject({ state: 'halted', halted: [{ partition: 0, reason }] });
  expect(await errorOf(world.read(host, 'stream.copy', 0))).toMatchObject({ code: 'view-halted', message: reason });
  // The node stays ready.
  expect([host.hosted.lagRecords, host.hosted.health]).toEqual([0, []]);

  await world.time.until(host.finish(5000));
  host.close();
  const restarted = await world.start();
  expect([await world.sent(), restarted.hosted.problems]).toEqual([[1, 4, 2, 3], []]);
});

test("an assertion that fails in a topic's own view halts only that partition too", async () => {
  const world = new TwoPartitions();
  const host = await world.start();
  const { view } = host.hosted.partition('events', 0);
  jest.spyOn(view, 'applyWithin').mockImplementation(() => {
    assert(view.offset < 0, 'the map is broken');
    return true;
  });
  await world.write(0, 1);
  await world.write(1, 2);
  const detail = expect.stringContaining('view events has halted in partition 0: assertion failed: the map is broken');
  expect(host.hosted.problems).toEqual([{ code: 'view-halted', view: 'events', detail }]);
  expect(await errorOf(world.read(host, 'events', 0))).toMatchObject({ code: 'view-halted', message: detail });
  expect(await world.read(host, 'events', 1)).toMatchObject({ entry: { value: Buffer.from('2') } });
});
