import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { CREDIT_MS, HELD_SHARE, HoldBudget } from './hold-budget.js';

test('a hold is followed by a rest of its own topics only', () => {
  const budget = new HoldBudget();
  budget.spend(['lots', 'bids'], { heldMs: 10, nowMs: 1_000 });
  expect([['lots'], ['users', 'bids'], ['users']].map((topics) => budget.freeAtMs(topics))).toEqual([
    1_240,
    1_240,
    -Infinity,
  ]);
});

test('one hold that has met a frozen node is followed by a short rest, and a second such hold by a long one', () => {
  const budget = new HoldBudget();
  budget.spend(['lots'], { heldMs: 500, nowMs: 500 });
  expect(budget.freeAtMs(['lots'])).toBe(1_300);
  budget.spend(['lots'], { heldMs: 500, nowMs: 2_000 });
  expect(budget.freeAtMs(['lots'])).toBe(10_000);
});

test("a coordinator's successor pays for a long hold at once, until it has earned its own credit", () => {
  const budget = new HoldBudget();
  budget.forfeitCredit(0);
  budget.spend(['lots'], { heldMs: 500, nowMs: 500 });
  budget.spend(['bids'], { heldMs: 500, nowMs: 10_500 });
  expect([budget.freeAtMs(['lots']), budget.freeAtMs(['bids'])]).toEqual([10_000, 11_300]);
});

test.each([1, 2, 3])(
  'no stretch of time has more held time than the share, the credit and one hold (seed %i)',
  (seed) => {
    const rng = new SeededRng(seed);
    const budget = new HoldBudget();
    const holds: { beganMs: number; heldMs: number }[] = [];
    for (let nowMs = 0; holds.length < 200;) {
      const beganMs = Math.max(nowMs + (randomBelow(rng, 10) === 0 ? 30_000 : 0), budget.freeAtMs(['lots']));
      const heldMs = 1 + randomBelow(rng, [10, 60, 500][randomBelow(rng, 3)]);
      nowMs = beganMs + heldMs;
      budget.spend(['lots'], { heldMs, nowMs });
      holds.push({ beganMs, heldMs });
    }
    const excesses = holds.flatMap((first, from) => {
      let heldMs = 0;
      return holds.slice(from).map((last) => {
        const excess = heldMs - HELD_SHARE * (last.beganMs - first.beganMs);
        heldMs += last.heldMs;
        return excess;
      });
    });
    expect(Math.max(...excesses)).toBeLessThanOrEqual(CREDIT_MS + 1e-6);
  },
);
