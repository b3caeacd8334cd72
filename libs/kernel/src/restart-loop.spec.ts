import { describe, expect, test } from '@jest/globals';
import { pause } from './clock.js';
import { TidelineError } from './errors.js';
import { RestartLoop, type AttemptEnd } from './restart-loop.js';
import { VirtualTime } from './testing/virtual-time.js';

const REFUSED = new TidelineError('forbidden', 'refused');
const BROKEN = new TidelineError('not-ready', 'broken');

interface Session {
  isProven: boolean;
  end(end: AttemptEnd): void;
  fail(error: Error): void;
}

/** Each attempt connects for 10 ms, and then fails with the error that the system had when the attempt began. */
const startLoop = (firstError: TidelineError | null) => {
  const time = new VirtualTime();
  const system = { error: firstError };
  const starts: number[] = [];
  const loop = new RestartLoop<Session>(
    { clock: time, scheduler: time },
    {
      retry: { minMs: 1_000, maxMs: 4_000 },
      attempt: async (attempt) => {
        const { error } = system;
        starts.push(time.monotonicMs());
        await pause(time, 10);
        if (error !== null) throw error;
        if (attempt.isOutdated) return 'idle';
        return new Promise((resolve, reject) => attempt.begin({ isProven: false, end: resolve, fail: reject }));
      },
      stop: (session) => session.end({ pauseMs: 0 }),
      isLasting: (error) => error === REFUSED,
      isOverdue: ({ count }) => count >= 3,
      hasRecovered: ({ isProven }) => isProven,
    },
  );
  loop.restart();
  const read = (use = async (): Promise<unknown> => 'answer') =>
    time.until(loop.within(500, { check: () => undefined, use, timeoutText: (error) => error?.message ?? 'late' }));
  return { time, system, starts, loop, read };
};

describe('a restart loop', () => {
  test('backs off, and has a problem from when the failures are overdue until a run has recovered', async () => {
    const { time, system, starts, loop } = startLoop(BROKEN);
    await time.advance(3_000);
    expect(loop.problem).toBeNull();
    await time.advance(1_000);
    system.error = null;
    await time.advance(4_000);
    expect(starts).toEqual([0, 1_010, 3_020, 7_030]);
    expect(loop.problem).toBe(BROKEN);
    loop.run!.isProven = true;
    expect(loop.problem).toBeNull();
    loop.run!.fail(BROKEN);
    await time.settle();
    expect(loop.failure).toMatchObject({ count: 1, sinceMs: 8_000 });
  });

  test('has a lasting error as its problem at once, but makes a hurried attempt before it refuses a reader', async () => {
    const { time, starts, loop, read } = startLoop(REFUSED);
    await time.advance(10);
    expect(loop.problem).toBe(REFUSED);
    await expect(read()).rejects.toBe(REFUSED);
    expect(starts).toEqual([0, 110]);
  });

  test('does not refuse a reader because of an attempt that began before the read', async () => {
    const { system, read } = startLoop(REFUSED);
    system.error = null;
    expect(await read()).toBe('answer');
  });

  test('keeps its pause for a reader if the error passes by itself', async () => {
    const { starts, read } = startLoop(BROKEN);
    await expect(read()).rejects.toMatchObject({ code: 'not-ready', message: 'late' });
    expect(starts).toEqual([0]);
  });

  test('repeats a call until its time is up, unless its error is lasting', async () => {
    const { time, read } = startLoop(null);
    await expect(read(() => Promise.reject(BROKEN))).rejects.toThrow('broken');
    await expect(read(() => new Promise(() => undefined))).rejects.toThrow('late');
    await expect(read(() => Promise.reject(REFUSED))).rejects.toBe(REFUSED);
    expect(time.monotonicMs()).toBe(1_000);
  });

  test('begins a new attempt after a restart, whether it was starting, running or idle', async () => {
    const { time, starts, loop } = startLoop(null);
    loop.restart();
    await time.advance(100);
    loop.restart();
    await time.advance(100);
    loop.run!.end('idle');
    await time.advance(9_800);
    loop.restart();
    expect(starts).toEqual([0, 10, 100, 10_000]);
  });

  test.each([
    ['starting', null, 0],
    ['running', null, 20],
    ['pausing', BROKEN, 20],
  ])('leaves no run and no timer when it is closed while %s', async (_state, error, afterMs) => {
    const { time, starts, loop } = startLoop(error);
    await time.advance(afterMs);
    loop.close();
    loop.restart();
    await time.advance(10);
    expect([starts, loop.run, time.pendingTimers]).toEqual([[0], null, 0]);
  });
});
