import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { round } from './round.js';

test.each([
  [1.005, 2, 1.01],
  [-1.005, 2, -1.01],
  [1.004999999, 2, 1],
  [2.5, undefined, 3],
  [-2.5, undefined, -3],
  [-0.004, 2, 0],
  [-0, 2, 0],
  [1250, -2, 1300],
  [-49, -2, 0],
  [99_999_999_999.9949, 2, 99_999_999_999.99],
  [2 ** 53 - 1, 2, 2 ** 53 - 1],
  [1e300, 100, 1e300],
  [1.5e-30, 30, 2e-30],
  ['1.005', 2, '1.01'],
  ['7', 2, '7.00'],
  ['-0.004', 2, '0.00'],
  ['-1250', -2, '-1300'],
  ['123456789012345678901234.5', 0, '123456789012345678901235'],
  [null, 2, null],
  [undefined, 2, null],
])('round(%p, %p) is %p', (value, places, expected) => {
  expect(round(value, places)).toBe(expected);
});

test('round refuses what is no amount, and places that are no whole number', () => {
  for (const value of [NaN, 1 / 0, 'ten']) expect(() => round(value)).toThrow('round takes finite numbers');
  for (const places of [0.5, 101, NaN]) expect(() => round(1, places)).toThrow('a whole number of places');
});

/** Rounds a fraction by whole numbers alone. The denominator is positive. */
const exactly = (numerator: bigint, denominator: bigint, places: number): number => {
  const above = (numerator < 0n ? -numerator : numerator) * 10n ** BigInt(Math.max(places, 0));
  const below = denominator * 10n ** BigInt(Math.max(-places, 0));
  const units = above / below + (2n * (above % below) >= below ? 1n : 0n);
  return Number(`${numerator < 0n ? -units : units}e${-places}`);
};

test('round agrees with exact arithmetic on amounts, their products, differences and quotients', () => {
  const rng = new SeededRng(Number(process.env['SIM_SEED'] ?? 1));
  // Multiples of 5 and 25 make many results that are exactly a half.
  const units = (bound: number): number => {
    const step = [1, 5, 25][randomBelow(rng, 3)];
    return step * (1 + randomBelow(rng, bound / step));
  };
  const wrong: unknown[] = [];
  let naiveMisses = 0;
  for (let i = 0; i < 5000; i++) {
    const [a, b, c] = [units(10 ** (2 + (i % 6))) * (i % 5 === 0 ? -1 : 1), units(10_000), units(100)];
    const [x, y, z] = [BigInt(a), BigInt(b), BigInt(c)];
    const places = [2, 2, 2, 3, 1, 0, -1][randomBelow(rng, 7)];
    const cases: [number, bigint, bigint][] = [
      [a / 1000, x, 1000n],
      [(a / 100) * (b / 100), x * y, 10n ** 4n],
      [(a / 100) * (b / 10_000), x * y, 10n ** 6n],
      [(a / 100) * (b / 100) * (1 - c / 100), x * y * (100n - z), 10n ** 6n],
      [((a + b) / 100 - a / 100) * (c / 100), y * z, 10n ** 4n],
      [a / 100 / (b / 100), x, y],
      [a / 100 / c, x, 100n * z],
    ];
    for (const [value, numerator, denominator] of cases) {
      const expected = exactly(numerator, denominator, places);
      if (!Object.is(round(value, places), expected)) wrong.push([value, places, expected]);
      if (places === 2 && Math.round(value * 100) / 100 !== expected) naiveMisses++;
    }
    if (Number(round(`${a}e-3`, places)) !== exactly(x, 1000n, places)) wrong.push([`${a}e-3`, places]);
  }
  expect(wrong).toEqual([]);
  expect(naiveMisses).toBeGreaterThan(100);
});
