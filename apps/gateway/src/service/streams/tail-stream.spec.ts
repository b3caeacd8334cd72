import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asOffset, SeededRng } from '#kernel';
import { encodeBatch } from '#wire';
import type { ViewQuery } from '#views';
import { MemoryCommandLog, VirtualTime } from '../../../../../libs/command-log/src/testing/index.js';
import { GatewayServices } from '../../gateway-services.js';
import { parsePosition } from './stream-position.js';
import type { TailRequest, TailStream } from './tail-stream.js';
import { Account, SYSTEM_USER } from '../../access/user.js';

const EARLIEST: TailRequest = {
  topic: 't',
  partition: null,
  start: { kind: 'earliest' },
  after: null,
  key: null,
  keyPrefix: null,
  type: null,
  contains: null,
  where: null,
};

const start = async (partitions = 1) => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({ topics: [{ name: 't', partitions }], clock: time, scheduler: time });
  const services = new GatewayServices({
    ...log.ports,
    views: {} as ViewQuery,
    rng: new SeededRng(1),
    time: { clock: time, scheduler: time },
    limits: { tailCreditBytes: 64 * 1024, slowReaderMs: 1000 },
  });
  const until = async <T>(promise: Promise<T>): Promise<T> => {
    const state = { settled: false };
    const watched = promise.finally(() => {
      state.settled = true;
    });
    watched.catch(() => undefined);
    while (!state.settled) await time.advance(10);
    return watched;
  };
  let next = 0;
  const append = (partition: number, count: number) =>
    until(
      log.append(
        { topic: 't', partition },
        encodeBatch(
          Array.from({ length: count }, () => ({ value: Buffer.from(String(next++)) })),
          { createTime: 1 },
        ),
      ),
    );
  return { time, log, services, until, append };
};

describe('a tail', () => {
  test('hands on a large record only when the memory for requests has room', async () => {
    const { services, log, until, time } = await start();
    const bytes = 3 * 1024 * 1024;
    const tail = await until(services.tail(SYSTEM_USER, EARLIEST));
    const taken = await services.memory.reserve(services.memory.bytesMax);
    const lengths: number[] = [];
    const giving = tail.giveTo({
      take: ({ record }) => lengths.push(record.value!.length) > 0,
      whenReady: () => undefined,
    });
    await until(
      log.append({ topic: 't', partition: 0 }, encodeBatch([{ value: Buffer.alloc(bytes) }], { createTime: 1 })),
    );
    await time.advance(500);
    expect(lengths).toEqual([]);
    taken.release();
    await time.advance(500);
    expect(lengths).toEqual([bytes]);
    tail.end(null);
    await until(giving);
  });

  test('gives every record once and in order, however its reader pauses, and resumes exactly where it was', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.nat(2), fc.integer({ min: 1, max: 6 })), { minLength: 1, maxLength: 12 }),
        fc.iterator(fc.integer({ min: 1, max: 9 }), { minLength: Infinity }),
        fc.iterator(fc.boolean(), { minLength: Infinity }),
        async (batches, runs, cuts) => {
          const { services, append, until, time } = await start(3);
          const seen: { partition: number; offset: number; value: string }[] = [];
          let position = '';
          let written = 0;
          let resume = (): void => undefined;
          const follow = async (): Promise<TailStream> => {
            let left = runs.next().value!;
            const after = position === '' ? null : parsePosition(position, 'position');
            const tail = await until(services.tail(SYSTEM_USER, { ...EARLIEST, after }));
            void tail.giveTo({
              take: ({ partition, record }) => {
                seen.push({ partition, offset: record.offset, value: String(record.value) });
                position = tail.positionText;
                if (--left > 0) return true;
                left = runs.next().value!;
                return false;
              },
              whenReady: (callback) => (resume = callback),
            });
            return tail;
          };
          let tail = await follow();
          for (const [partition, count] of batches) {
            await append(partition, count);
            written += count;
            await time.advance(1);
            resume();
            if (cuts.next().value) {
              tail.end(null);
              tail = await follow();
            }
          }
          while (seen.length < written) {
            await time.advance(1);
            resume();
          }
          await time.settle();
          tail.end(null);
          expect(seen.map((record) => record.value).toSorted((a, b) => Number(a) - Number(b))).toEqual(
            Array.from({ length: written }, (_, i) => String(i)),
          );
          for (let partition = 0; partition < 3; partition++) {
            const offsets = seen.filter((record) => record.partition === partition).map((record) => record.offset);
            expect(offsets).toEqual(offsets.toSorted((a, b) => a - b));
          }
          await services.close();
        },
      ),
      { numRuns: 15 },
    );
  });

  test('ends with too-slow when its reader stalls, and delivers nothing more', async () => {
    const { services, log, append, until, time } = await start();
    let delivered = 0;
    const tail = await until(services.tail(SYSTEM_USER, EARLIEST));
    const ended = tail
      .giveTo({ take: () => ++delivered < 3, whenReady: () => undefined })
      .catch((error: unknown) => error);
    for (let i = 0; i < 50; i++) await append(0, 100);
    expect(delivered).toBe(3);
    await time.advance(2000);
    expect(await ended).toMatchObject({ code: 'too-slow', details: { position: tail.positionText } });
    expect(services.streams.count).toBe(0);
    await append(0, 10);
    expect(delivered).toBe(3);
    await until(log.close());
  });

  test('ends at once and is released if its reader leaves while it waits', async () => {
    const { services, until } = await start();
    const tail = await until(services.tail(SYSTEM_USER, { ...EARLIEST, start: { kind: 'latest' } }));
    const items = tail[Symbol.asyncIterator]();
    const next = items.next();
    await items.return();
    expect(await next).toEqual({ done: true, value: undefined });
    expect(services.streams.count).toBe(0);
  });

  test('that the user may not read takes no place among the open streams', async () => {
    const { services, until } = await start();
    const tail = services.tail(new Account('nobody', null).by('http'), EARLIEST);
    await expect(until(tail)).rejects.toMatchObject({ code: 'unauthorized' });
    expect(services.streams.count).toBe(0);
  });

  test('rejects a start offset without a partition on a topic with several', async () => {
    const { services, until } = await start(2);
    const tail = services.tail(SYSTEM_USER, { ...EARLIEST, start: { kind: 'offset', offset: asOffset(5) } });
    await expect(until(tail)).rejects.toMatchObject({ code: 'bad-request' });
    expect(services.streams.count).toBe(0);
  });
});
