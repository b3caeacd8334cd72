import { expect, test } from '@jest/globals';
import { trendOf } from './trend.js';

const NOISE = 10;

/** Judges 120 samples of the function. */
const grows = (valueAt: (sample: number) => number): boolean =>
  trendOf(
    Array.from({ length: 120 }, (_, i) => valueAt(i)),
    NOISE,
  ).isGrowing;

const warmUp = (i: number): number => 1000 * (1 - Math.exp(-i / 10));
const sawTooth = (i: number): number => 500 * (i % 25);

test.each<[string, (sample: number) => number]>([
  ['a steady leak', (i) => i],
  ['a leak in steps', (i) => 20 * Math.floor(i / 25)],
  ['a small leak behind a large warm-up', (i) => warmUp(i) + i],
  ['a small leak below a large saw-tooth', (i) => sawTooth(i) + i],
  ['a leak that begins late', (i) => Math.max(0, i - 45)],
])('%s is growth', (_, valueAt) => expect(grows(valueAt)).toBe(true));

test.each<[string, (sample: number) => number]>([
  ['a warm-up', warmUp],
  ['a saw-tooth', sawTooth],
  ['a cache that is full at half time', (i) => 100 * Math.min(i, 60)],
  ['a single step late in the run', (i) => (i < 80 ? 0 : 1000)],
  ['a peak at the end', (i) => (i < 115 ? 0 : 1000)],
  ['a drift within the noise', (i) => i / 4],
])('%s is no growth', (_, valueAt) => expect(grows(valueAt)).toBe(false));

test('the floors are the lowest samples of the quarters', () => {
  expect(trendOf([5, 1, 2, 9, 7, 3, 4, 8], 0)).toEqual({ floors: [1, 2, 3, 4], isGrowing: true });
});

test('a run that was stopped before each quarter had a sample has no verdict', () => {
  expect(() => trendOf([1, 2, 3], 0)).toThrow('3 samples are too few');
});
