import { expect, test } from '@jest/globals';
import { PasswordAttempts } from './password-attempts.js';

/** Time that stands still until a test moves it. */
const fakeTime = () => {
  const timers: { readonly atMs: number; readonly task: () => void }[] = [];
  let nowMs = 0;
  return {
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    scheduler: {
      defer: (task: () => void) => task(),
      after: (delayMs: number, task: () => void) => {
        timers.push({ atMs: nowMs + delayMs, task });
        return () => undefined;
      },
    },
    pass: async (ms: number) => {
      nowMs += ms;
      for (const timer of timers.splice(0)) {
        if (timer.atMs <= nowMs) timer.task();
        else timers.push(timer);
      }
      await Promise.resolve();
    },
  };
};

test('after ten wrong passwords the next attempt is delayed, for that user and address only', async () => {
  const time = fakeTime();
  const attempts = new PasswordAttempts(time);
  const wrongAttempt = async (): Promise<void> => {
    await attempts.turn('ada', '10.0.0.1');
    attempts.ended('ada', '10.0.0.1', false);
  };
  for (let i = 0; i < 10; i++) await wrongAttempt();
  let finished = 0;
  const next = wrongAttempt().then(() => finished++);
  await time.pass(100);
  expect(finished).toBe(0);
  await attempts.turn('ada', '10.0.0.2');
  await attempts.turn('bob', '10.0.0.1');
  await time.pass(1000);
  await next;
  expect(finished).toBe(1);
});

test('waiting attempts are limited, and a correct password ends the delay', async () => {
  const time = fakeTime();
  const attempts = new PasswordAttempts(time);
  for (let i = 0; i < 10; i++) attempts.ended('ada', 'here', false);
  const waiting = Array.from({ length: 10 }, () => attempts.turn('ada', 'here'));
  await expect(attempts.turn('ada', 'here')).rejects.toMatchObject({ code: 'overloaded' });
  attempts.ended('ada', 'here', true);
  await attempts.turn('ada', 'here');
  await time.pass(1_000_000);
  await Promise.all(waiting);
});
