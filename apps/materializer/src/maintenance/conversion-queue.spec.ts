import { afterEach, expect, test } from '@jest/globals';
import { asLogTime, asOffset } from '#kernel';
import { encodeBatch } from '#wire';
import { concatMap } from 'rxjs';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { after } from '../partition/scheduled.js';
import { ViewHost } from '../view-host.js';

const VALUE_BYTES = 100_000;
const MEMORY_BYTES = 100 * VALUE_BYTES;

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

/** A host on which the topic `prices` takes this share of the memory, and `cache` a third. Then `prices` becomes compacted. */
const compact = async (share: number, partitions: number) => {
  const time = new VirtualTime();
  const timing = { clock: time, scheduler: time };
  const log = new MemoryCommandLog({ topics: [{ name: 'prices', partitions }, { name: 'cache' }], ...timing });
  const host = new ViewHost({ log, ...timing, memoryMax: { bytes: MEMORY_BYTES, say: () => undefined } });
  closing.push(
    () => host.close(),
    () => log.close(),
  );
  const fill = async (topic: string, count: number, value: Buffer | null): Promise<void> => {
    for (let n = 0; n < count; n++) {
      const batch = encodeBatch([{ key: Buffer.from(`k${n}`), value }], { createTime: 1 });
      await time.until(log.append({ topic, partition: topic === 'prices' ? n % partitions : 0 }, batch));
    }
    await time.advance(100);
  };
  await fill('prices', share * 100, Buffer.alloc(VALUE_BYTES));
  await fill('cache', 33, Buffer.alloc(VALUE_BYTES));
  const seen = { buildsMax: 0, waits: [] as string[] };
  host.events.subscribe((event) => event.type === 'conversion-waits' && seen.waits.push(event.reason));
  const prices = host.hosted.named('prices');
  // A rebuild takes three seconds, so that rebuilds can overlap.
  const { tail } = log;
  log.tail = (target, from, options) => {
    seen.buildsMax = Math.max(seen.buildsMax, host.hosted.health.length);
    return after(time, 3000).pipe(concatMap(() => tail.call(log, target, from, options)));
  };
  log.cluster.topics[0] = { ...log.cluster.topics[0], compact: true, retention: { ms: 3_600_000, bytes: null } };
  log.cluster.recordChange();
  await time.advance(30_000);
  const converted = (): boolean[] => prices.partitions.map((hosted) => hosted!.view.compacted.isConverted);
  return { time, host, fill, seen, converted, topicId: prices.topicId };
};

test('a view that does not fit twice waits with its conversion, says why, and is converted when there is room', async () => {
  const { time, host, fill, seen, converted, topicId } = await compact(0.4, 1);
  const reason = /needs 3MiB more than --memory-max leaves\. Delete entries/;
  expect([converted(), seen.waits]).toEqual([[false], [expect.stringMatching(reason)]]);
  const request = {
    view: 'prices',
    partition: 0,
    topicId,
    from: asOffset(1),
    below: asOffset(2),
    notBefore: asLogTime(0),
    bytesMax: 1000,
    timeoutMs: 1000,
  };
  await expect(time.until(host.reader.compacted(request))).rejects.toMatchObject({
    code: 'not-ready',
    message: expect.stringMatching(reason),
  });
  await fill('cache', 33, null);
  await time.advance(10_000);
  expect(converted()).toEqual([true]);
});

test('the partitions of such a view are converted as they fit, so that the memory never fills', async () => {
  const { seen, converted } = await compact(0.44, 4);
  expect([converted(), seen]).toEqual([[true, true, true, true], { buildsMax: 1, waits: [] }]);
});
