import { describe, expect, test } from '@jest/globals';
import { asGroupId } from '#kernel';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { FakePartition } from '../testing/fake-partition.js';
import type { AppendPort } from './append-port.js';
import { BatchingProducer } from './batching-producer.js';

const TARGET = { topic: 'orders', partition: 0 };
const ROUND_TRIP_MS = 140;
const INFLIGHT_BATCHES_MAX = 7;
const RECORDS = 3 * ROUND_TRIP_MS;

/** Writes a record each millisecond to a log that is a round trip away. */
const writeSteadily = async (hasSeveralRegions: boolean) => {
  const time = new VirtualTime();
  const log = new FakePartition(asGroupId(1), time);
  let batches = 0;
  const port: AppendPort = {
    hasSeveralRegions,
    openSession: async () => log.openSession(),
    append: (_target, batch) => {
      const receipt = log.append(batch);
      batches++;
      return new Promise((resolve) => {
        time.after(ROUND_TRIP_MS, () => resolve(receipt));
      });
    },
  };
  const producer = new BatchingProducer(port, { clock: time, scheduler: time });
  const write = (): Promise<{ readonly offset: number; readonly tookMs: number }> =>
    new Promise((resolve, reject) => {
      const beganMs = time.monotonicMs();
      producer.send(TARGET, { value: Buffer.from('v') }, 'quorum', (error, receipt, index) =>
        error ? reject(error) : resolve({ offset: receipt!.firstOffset + index, tookMs: time.monotonicMs() - beganMs }),
      );
    });
  const first = await time.until(write());
  const writes = [];
  while (writes.length < RECORDS) {
    writes.push(write());
    await time.advance(1);
  }
  const written = await time.until(Promise.all(writes));
  expect(written.map(({ offset }) => offset - first.offset)).toEqual(written.map((_, i) => i + 1));
  return { batches: batches - 1, longestMs: Math.max(...written.map(({ tookMs }) => tookMs)) };
};

describe('small records that are written while a slow batch is in flight', () => {
  test('take little more than one round trip in a cluster of several regions, and keep their order', async () => {
    const { longestMs } = await writeSteadily(true);
    expect(longestMs).toBeLessThanOrEqual(ROUND_TRIP_MS + ROUND_TRIP_MS / INFLIGHT_BATCHES_MAX + INFLIGHT_BATCHES_MAX);
  });

  test('share the next batch in a cluster of one region', async () => {
    const { batches } = await writeSteadily(false);
    expect(batches).toBe(RECORDS / ROUND_TRIP_MS + 1);
  });
});
