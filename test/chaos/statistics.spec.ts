import { expect, test } from '@jest/globals';
import { AwakeClock } from './awake-clock.js';
import { Statistics } from './statistics.js';

test('a pause counts for every fault active during it, but startup and a stall of this process do not count', () => {
  let now = 0;
  const logged: string[] = [];
  const clock = new AwakeClock({ now: () => now });
  const statistics = new Statistics(clock, (text) => logged.push(text));
  const advance = (ms: number): void => {
    for (const end = now + ms; now < end;) {
      now = Math.min(end, now + 100);
      void clock.ms;
    }
  };
  advance(10_000);
  statistics.acknowledged();
  statistics.faultBegins('kill');
  advance(1000);
  statistics.faultEnds('kill');
  advance(500);
  statistics.acknowledged();
  statistics.faultBegins('cut');
  advance(4000);
  statistics.acknowledged();
  statistics.faultEnds('cut');
  // The process is suspended, so the clock is not read.
  now += 60_000;
  statistics.acknowledged();
  expect([...statistics.pauses]).toEqual([
    ['kill', 1500],
    ['cut', 4000],
  ]);
  expect(statistics.longestPauseMs).toBe(4000);
  expect(logged).toEqual(['no write was acknowledged for 4000 ms: cut']);
});
