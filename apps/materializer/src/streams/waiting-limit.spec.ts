import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { asOffset } from '#kernel';
import { count, events, topic } from '#views';
import { decodeFrom, encodeBatch } from '#wire';
import type { Account } from '../memory/accounts.js';
import { World, event } from '../testing/projection-world.js';

const MIB = 1024 * 1024;
const BATCHES = 60;
const BATCH_EVENTS = 10;

const taps = topic('events', { events: { tap: z.string() }, view: { kind: 'none' }, delayMs: 60_000 });
const windows = events(taps).finalWindows({ sizeMs: 1000 }, { n: count() }).to('out', { name: 'windows', version: 1 });

test('a stream that replays its log stays paused far beyond --memory-max, and goes on when there is room', async () => {
  const world = new World(['events', 'out'].map((name) => ({ name, partitions: 1 })));
  world.time.wallOffsetMs += 3_600_000;
  world.memoryBytes = 8 * MIB;
  world.memoryMax.bytes = 16 * MIB;
  const records = Array.from({ length: BATCH_EVENTS }, (_, i) => event(`k${i}`, `"${'x'.repeat(10_000)}"`, 'tap'));
  for (let i = 0; i < BATCHES; i++) {
    const batch = encodeBatch(records, { createTime: world.time.wallMs() });
    await world.time.until(world.log.append({ topic: 'events', partition: 0 }, batch));
    await world.time.advance(100);
  }
  await world.time.advance(120_000);

  const host = world.host([windows]);
  const others: Account = { view: '', count: (tally) => void tally.add('entries', 200 * MIB) };
  const holder = { accounts: [others] };
  host.memory.holders.add(holder);
  await world.time.advance(30_000);
  const { stream: paused } = await world.described(host);
  expect(paused!.problem).toMatch(/reached --memory-max\. Nothing is lost, and it goes on when there is room/);
  expect(paused!.clock!.waitingEvents).toBeLessThan(BATCHES * BATCH_EVENTS);

  host.memory.holders.delete(holder);
  await world.time.advance(30_000);
  expect((await world.described(host)).stream).toMatchObject({ problem: '', lag: 0, lateEvents: 0 });
  const fetch = world.log.fetch({ topic: 'out', partition: 0 }, asOffset(1), { maxBytes: MIB, maxWaitMs: 0 });
  const sent = [...decodeFrom((await world.time.until(fetch)).batches, asOffset(1), {})].flat();
  const counts = sent.map(({ value }) => (JSON.parse(String(value)) as { n: number }).n);
  expect(counts.reduce((sum, n) => sum + n, 0)).toBe(BATCHES * BATCH_EVENTS);
});
