import { shown } from '../boundary/shown-value.js';
import type { DecimalText } from './aggregate-calls.js';
import { SCALE_MAX, decimalOf, roundedQuotient, textOfUnits } from './decimal-sum.js';

/*
 * Arithmetic on doubles leaves noise, which decides the result where the exact value is a half: 1.005 * 100 is 100.49999999999999. Two rules
 * remove it. A product or a quotient is off only after its 15th digit, so no further digit counts. A difference keeps the noise of its
 * larger operands, so a number that is very near to a half counts as that half.
 *
 * `sum` can allow far more noise, because its scale says that the values have no further places. Here they may have any.
 */
const TRUSTED_DIGITS = 15;
/** This distance is in units of the last place that is kept. It is less than a digit seven places further on. */
const HALF_NOISE_MAX = 5e-8;
/** From this many units on, the digit that decides is beyond the trusted ones, so all digits of the number count. */
const NOISY_UNITS_MAX = 10 ** (TRUSTED_DIGITS - 1);

/** Returns the rounded value in units of its last place. @throws TypeError */
const unitsOf = (value: unknown, places: number): bigint => {
  const { sign, digits, exponent } = decimalOf(value, 'round');
  const shift = places + exponent;
  const factor = 10n ** BigInt(Math.abs(shift));
  return shift < 0 ? roundedQuotient(BigInt(sign + digits), factor) : BigInt(sign + digits) * factor;
};

const unitsOfNumber = (value: number, places: number): bigint => {
  const size = Math.abs(value) * 10 ** places;
  if (!(size < NOISY_UNITS_MAX)) return unitsOf(value, places);
  const isHalf = Math.abs((size % 1) - 0.5) < HALF_NOISE_MAX;
  return isHalf ? BigInt(Math.sign(value) * Math.ceil(size)) : unitsOf(value.toPrecision(TRUSTED_DIGITS), places);
};

interface Round {
  (value: number, places?: number): number;
  <Value extends number | string | null | undefined>(
    value: Value,
    places?: number,
  ): Value extends string ? DecimalText : Value extends number ? number : null;
}

/**
 * Rounds to `places` decimal places, and a half away from zero, as SQL's `round` of a `numeric`: `round(1.005, 2)` is 1.01, where
 * `Math.round(1.005 * 100) / 100` is 1. `places` is from -100 to 100, and 0 by default; -2 rounds to hundreds. Null and undefined give null.
 *
 * A number gives a number. The noise of binary arithmetic is ignored, so the result is SQL's if the exact value has up to 15 digits, and up
 * to 7 places more than are kept. A decimal text gives a text with `places` places, and is exact at any length.
 * @throws TypeError for a number that is not finite, such as a quotient by zero · RangeError for wrong `places`
 */
export const round: Round = ((value: unknown, places = 0): number | string | null => {
  if (!Number.isInteger(places) || Math.abs(places) > SCALE_MAX)
    throw new RangeError(
      `round takes a whole number of places from -${SCALE_MAX} to ${SCALE_MAX}, not ${shown(places)}`,
    );
  if (value === null || value === undefined) return null;
  if (typeof value === 'number') return Number(`${unitsOfNumber(value, places)}e${-places}`);
  const units = unitsOf(value, places);
  return places < 0 ? String(units * 10n ** BigInt(-places)) : textOfUnits(units, places);
}) as Round;
