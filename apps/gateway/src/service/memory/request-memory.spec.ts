import { PassThrough } from 'node:stream';
import { describe, expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../../libs/kernel/src/testing/index.js';
import { Subject } from 'rxjs';
import { ArrivingRequests } from './arriving-requests.js';
import { heldIn } from './held-chunks.js';
import { RequestMemory } from './request-memory.js';

const MIB = 1024 * 1024;

const budgetOf = (mib: number) => {
  const time = new VirtualTime();
  const warnings: string[] = [];
  const limits = { requestMemory: mib * MIB, readTimeoutMs: 10_000 };
  const parts = { limits, time: { clock: time, scheduler: time }, warn: (line: string) => void warnings.push(line) };
  const memory = new RequestMemory(parts);
  const reader = (bytes: number) => {
    const state = { bytes, dropped: '' };
    memory.track({ answerBytes: () => state.bytes, drop: ({ message }) => (state.dropped = message) });
    memory.note(bytes);
    return state;
  };
  /** Returns an object whose `is` tells how the promise has ended so far. */
  const watched = (promise: Promise<unknown>) => {
    const state = { is: 'waiting' };
    promise.then(
      () => (state.is = 'granted'),
      ({ message }: Error) => (state.is = message),
    );
    return state;
  };
  return { time, warnings, memory, reader, watched, arrivals: new ArrivingRequests(memory, parts) };
};

describe('the budget of requests', () => {
  test('lets a large request wait until a reservation ends, and never a small one', async () => {
    const { time, memory, watched } = budgetOf(32);
    const first = await memory.reserve(16 * MIB);
    const [large, small] = [watched(memory.reserve(MIB)), watched(memory.reserve(1000))];
    await time.advance(500);
    expect([large.is, small.is]).toEqual(['waiting', 'granted']);
    first.release();
    await time.advance(1);
    expect(large.is).toBe('granted');
  });

  test('refuses a request that has waited for the timeout, and names its option', async () => {
    const { time, memory, watched } = budgetOf(32);
    await memory.reserve(16 * MIB);
    const late = watched(memory.reserve(MIB));
    await time.advance(10_100);
    expect(late.is).toMatch(/waited too long: .* 32 ?MiB \(--request-memory\)/);
  });

  test('drops the clients that have stalled when others wait, and none that reads', async () => {
    const { time, memory, reader, watched, warnings } = budgetOf(32);
    const [stalled, slow] = [reader(15 * MIB), reader(17 * MIB)];
    const other = watched(memory.reserve(4 * MIB));
    for (let step = 0; step < 25; step++) {
      slow.bytes -= 1000;
      await time.advance(100);
    }
    expect([stalled.dropped, slow.dropped, other.is]).toEqual([expect.stringMatching(/does not read/), '', 'granted']);
    expect(warnings).toEqual([expect.stringMatching(/^dropped 1 of the clients/)]);
  });

  test('drops no stalled client while there is room, and sets no timer once nothing is held', async () => {
    const { time, reader } = budgetOf(32);
    const stalled = reader(20 * MIB);
    await time.advance(20_000);
    expect(stalled.dropped).toBe('');
    stalled.bytes = 0;
    await time.advance(1000);
    expect(time.pendingTimers).toBe(0);
  });

  test('drops clients within the turn in which a message is multiplied', () => {
    const { reader } = budgetOf(32);
    const readers = Array.from({ length: 1000 }, () => reader(MIB));
    expect(readers.filter(({ dropped }) => dropped === '').length).toBeLessThanOrEqual(3 * 32);
  });

  test('lets an answer go for which there is no room, and reads it again', async () => {
    const { time, memory, reader } = budgetOf(32);
    const other = reader(32 * MIB);
    let reads = 0;
    const answer = memory.answer(
      async () => ++reads,
      () => MIB,
    );
    await time.advance(100);
    other.bytes = 0;
    await time.advance(100);
    expect(await answer).toBe(2);
  });

  test('grants a smaller share the less is free', async () => {
    const { memory, reader } = budgetOf(128);
    expect((await memory.share(16 * MIB)).bytes).toBe(16 * MIB);
    reader(104 * MIB);
    expect((await memory.share(16 * MIB)).bytes).toBe(2 * MIB);
  });

  test('counts a chunk that many tails share once, and until it is released', async () => {
    const { time, memory } = budgetOf(32);
    const chunks = new Subject<{ bytes: Buffer; release(): void }>();
    const received: { release(): void }[] = [];
    const held = chunks.pipe(
      heldIn(
        memory,
        ({ bytes }) => bytes.length,
        ({ bytes }) => bytes.buffer,
      ),
    );
    for (let tail = 0; tail < 100; tail++) held.subscribe((chunk) => received.push(chunk));
    chunks.next({ bytes: Buffer.alloc(MIB), release: () => undefined });
    await time.advance(5000);
    expect([received.length, memory.bytes]).toEqual([100, MIB]);
    for (const chunk of received) chunk.release();
    await time.advance(500);
    expect(memory.bytes).toBe(0);
  });
});

describe('requests that are arriving', () => {
  const sendersOf = (arrivals: ArrivingRequests, count: number) =>
    Array.from({ length: count }, () => {
      const stream = new PassThrough();
      const sender = {
        stream,
        requestBytes: 0,
        dropped: '',
        answerBytes: () => 0,
        drop: ({ message }: Error) => (sender.dropped = message),
        send: (bytes: number) => stream.emit('data', { length: bytes }),
      };
      stream.on('data', ({ length }) => (sender.requestBytes += length));
      arrivals.follow(stream, sender);
      return sender;
    });

  test('wait beyond a quarter of the budget, but for small ones and two that may finish', async () => {
    const { time, arrivals } = budgetOf(32);
    const [small, ...large] = sendersOf(arrivals, 7);
    for (const sender of large) sender.send(3 * MIB);
    small.send(1000);
    expect([small, ...large].map(({ stream }) => stream.isPaused())).toEqual([
      false,
      false,
      false,
      true,
      true,
      true,
      true,
    ]);
    await time.advance(20);
    expect(large.filter(({ stream }) => stream.isPaused())).toHaveLength(2);
    for (const sender of large.slice(0, 4)) sender.requestBytes = 0;
    await time.advance(20);
    expect(large.filter(({ stream, dropped }) => stream.isPaused() || dropped !== '')).toEqual([]);
  });

  test('are dropped if they do not finish when it is their turn', async () => {
    const { time, arrivals } = budgetOf(32);
    const senders = sendersOf(arrivals, 8);
    for (const sender of senders) sender.send(3 * MIB);
    await time.advance(1500);
    expect(senders.filter(({ dropped }) => /does not finish.*--request-memory/.test(dropped))).toHaveLength(2);
  });
});
