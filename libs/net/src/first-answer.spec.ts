import { beforeEach, expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import { FirstAnswer } from './first-answer.js';

class Server {
  requestCount = 0;
  error: TidelineError | null = null;

  constructor(
    readonly name: string,
    public latencyMs: number,
  ) {}
}

let time: VirtualTime;
let answers: FirstAnswer;
let near: Server;
let far: Server;

beforeEach(() => {
  time = new VirtualTime();
  answers = new FirstAnswer({ clock: time, scheduler: time });
  near = new Server('near', 10);
  far = new Server('far', 40);
});

const ask = (first = near, second = far): Promise<string> =>
  time.until(
    answers.ask({
      kind: 'get',
      first,
      second: () => second,
      ask: (server) =>
        new Promise<string>((resolve, reject) => {
          server.requestCount++;
          time.after(server.latencyMs, () => (server.error === null ? resolve(server.name) : reject(server.error)));
        }),
    }),
  );

test('only the first server is asked while it answers in its usual time', async () => {
  for (let i = 0; i < 20; i++) expect(await ask()).toBe('near');
  expect(far.requestCount).toBe(0);
});

test('a request is hedged after twice the usual time, and the slow server is demoted for longer each time', async () => {
  await ask();
  near.latencyMs = 3000;
  const beganMs = time.monotonicMs();
  expect(await ask()).toBe('far');
  expect(time.monotonicMs() - beganMs).toBeCloseTo(20 + 40);
  expect(answers.isSlow(near)).toBe(true);
  time.pass(50);
  expect(answers.isSlow(near)).toBe(false);
  expect(await ask()).toBe('far');
  time.pass(50);
  expect(answers.isSlow(near)).toBe(true);
});

test('hedging is limited by a budget, and stops after a server was overloaded', async () => {
  await ask();
  near.latencyMs = 1000;
  far.latencyMs = 2000;
  for (let i = 0; i < 30; i++) await ask();
  expect(far.requestCount).toBeLessThanOrEqual(12);
  answers = new FirstAnswer({ clock: time, scheduler: time });
  near.latencyMs = 10;
  await ask();
  near.error = new TidelineError('overloaded', 'a queue is full');
  await expect(ask()).rejects.toMatchObject({ code: 'overloaded' });
  near.error = null;
  near.latencyMs = 1000;
  far.requestCount = 0;
  await ask();
  expect(far.requestCount).toBe(0);
});

test('varying latency does not use up the hedging budget that a stall needs', async () => {
  for (let i = 0; i < 200; i++) {
    near.latencyMs = i % 4 === 0 ? 60 : 5;
    await ask();
  }
  far.requestCount = 0;
  near.latencyMs = 3000;
  expect(await ask()).toBe('far');
});

test('a hedged request fails only if both servers fail', async () => {
  await ask();
  near.latencyMs = 30;
  near.error = new TidelineError('connection-lost', 'gone');
  expect(await ask()).toBe('far');
  far.error = new TidelineError('not-ready', 'starting');
  near.latencyMs = 300;
  await expect(ask()).rejects.toMatchObject({ code: 'connection-lost' });
  expect(far.requestCount).toBe(2);
});

test('a server that answers before the hedge is not marked slow', async () => {
  await ask();
  near.latencyMs = 30;
  expect(await ask()).toBe('near');
  expect(far.requestCount).toBe(1);
  time.pass(100);
  await Promise.resolve();
  expect(answers.isSlow(near)).toBe(false);
});

test("a distant server's latency does not delay hedging for a near one", async () => {
  for (let i = 0; i < 20; i++) await ask();
  far.latencyMs = 150;
  for (let i = 0; i < 20; i++) await ask(far, near);
  near.latencyMs = 3000;
  const beganMs = time.monotonicMs();
  expect(await ask()).toBe('far');
  expect(time.monotonicMs() - beganMs).toBeLessThan(200);
});

test('all concurrent requests to a stalled server are hedged', async () => {
  await ask();
  near.latencyMs = 3000;
  const beganMs = time.monotonicMs();
  const names = await Promise.all(Array.from({ length: 100 }, () => ask()));
  expect(new Set(names)).toEqual(new Set(['far']));
  expect(time.monotonicMs() - beganMs).toBeLessThan(200);
});
