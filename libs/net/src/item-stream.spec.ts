import { expect, test } from '@jest/globals';
import { Subject, take, toArray, firstValueFrom } from 'rxjs';
import { isCollected } from '../../kernel/src/testing/index.js';
import { ItemStream, type ItemBatch } from './item-stream.js';

const setUp = (signal?: AbortSignal) => {
  const batches = new Subject<ItemBatch<number>>();
  const released: number[] = [];
  const send = (...items: number[]) => batches.next({ parts: [items], release: () => released.push(items.length) });
  return { batches, released, send, stream: new ItemStream(batches, signal) };
};

test('a loop releases a batch once it has consumed it, and an observer once its callback has returned', async () => {
  const { released, send, stream } = setUp();
  const loop = stream.mapItems((item) => `${item}`)[Symbol.asyncIterator]();
  const first = loop.next();
  send(1, 2);
  send(3);
  expect([await first, await loop.next()].map(({ value }) => value)).toEqual(['1', '2']);
  expect(released).toEqual([]);
  expect(await loop.next()).toEqual({ done: false, value: '3' });
  expect(released).toEqual([2]);
  await loop.return();
  const seen = firstValueFrom(stream.pipe(take(2), toArray()));
  send(4, 5, 6);
  expect(await seen).toEqual([4, 5]);
  expect(released).toEqual([2, 3]);
});

test('a loop ends at once when it is left or its signal aborts, and unsubscribes from the source', async () => {
  const stop = new AbortController();
  const { batches, send, stream } = setUp(stop.signal);
  const left = stream[Symbol.asyncIterator]();
  const aborted = stream[Symbol.asyncIterator]();
  const ends = [left.next(), aborted.next()];
  await left.return();
  send(1, 2);
  expect(await Promise.all(ends)).toEqual([{ done: true }, { done: false, value: 1 }]);
  stop.abort();
  expect(await aborted.next()).toEqual({ done: true });
  expect(batches.observed).toBe(false);
  expect(await stream[Symbol.asyncIterator]().next()).toEqual({ done: true });
});

test('items that arrived before an error are delivered before the error', async () => {
  const { batches, send, stream } = setUp();
  const loop = stream[Symbol.asyncIterator]();
  const first = loop.next();
  send(1);
  batches.error(new Error('lost'));
  expect(await first).toEqual({ done: false, value: 1 });
  await expect(loop.next()).rejects.toThrow('lost');
});

test('a loop with a signal frees the batches that it has not read when it is left', async () => {
  const leaveOneUnread = async () => {
    const { batches, send, stream } = setUp(new AbortController().signal);
    const loop = stream[Symbol.asyncIterator]();
    const first = loop.next();
    const unread = [2];
    send(1);
    batches.next({ parts: [unread], release: () => undefined });
    await first;
    await loop.return();
    return new WeakRef(unread);
  };
  expect(await isCollected(await leaveOneUnread())).toBe(true);
});
