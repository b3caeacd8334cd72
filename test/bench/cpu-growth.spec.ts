import { expect, test } from '@jest/globals';
import { cpuGrowthOf } from './cpu-growth.js';

/** The machine's speed drifts by a factor of two, which both runs of a pair share. */
const pairsOf = (ratios: readonly number[]) =>
  ratios.map((ratio, i) => ({ released: 100 + 15 * i, ours: ratio * (100 + 15 * i) }));

test('a steady growth of a fifth fails, although the machine drifts by more', () => {
  const { ratio, hasGrown } = cpuGrowthOf(pairsOf([1.2, 1.22, 1.18, 1.2, 1.21, 1.19, 1.2]));
  expect([ratio.toFixed(2), hasGrown]).toEqual(['1.20', true]);
});

test('a growth within the noise of a start passes, however steady it is', () => {
  expect(cpuGrowthOf(pairsOf(Array(7).fill(1.04))).hasGrown).toBe(false);
});

test('one disturbed run neither fails a build nor hides a growth', () => {
  expect(cpuGrowthOf(pairsOf([1, 1.01, 3, 0.99, 1, 1.02, 1])).hasGrown).toBe(false);
  expect(cpuGrowthOf(pairsOf([1.3, 1.31, 0.4, 1.29, 1.3, 1.32, 1.3])).hasGrown).toBe(true);
});

test('scattered runs raise the noise', () => {
  const { ratio, noise, hasGrown } = cpuGrowthOf(pairsOf([0.8, 1.5, 1.2, 0.9, 1.6, 1, 1.4]));
  expect([ratio.toFixed(2), noise > 0.2, hasGrown]).toEqual(['1.20', true, false]);
});

test('a saving passes', () => {
  expect(cpuGrowthOf(pairsOf(Array(7).fill(0.6))).hasGrown).toBe(false);
});
