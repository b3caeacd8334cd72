import { shown } from '../boundary/shown-value.js';
import type { Accumulator, Input } from './aggregates.js';

/*
 * `sum` and `avg` with a scale count in units of the last decimal place, so 12.34 at scale 2 is 1234 units. An input is one of these:
 *
 *     1234       the units of a number
 *     "n1234"    the same, for any number of digits
 *     "t1234"    the units of a decimal text
 *     "s2"       a number of rows without a value, which must not divide the sum
 */
const [OF_NUMBER, OF_TEXT, SKIPPED] = ['n', 't', 's'];
export const ONE_SKIPPED = `${SKIPPED}1`;

export const SCALE_MAX = 100;
const DECIMAL_CHARS_MAX = 400;
const DECIMAL = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d{1,3}))?$/i;
/** The decimal places that a mean has beyond the scale, which is what PostgreSQL gives at least. */
const MEAN_PLACES = 16;

/*
 * Arithmetic on doubles leaves noise: 19.99 * 3 is 59.96999999999999. A number may differ from a whole number of units by the larger of
 * two amounts. The first allows for the difference of two large numbers, and the second for a few roundings.
 */
const NOISE_UNITS_MAX = 1e-4;
const NOISE_SHARE_MAX = 2 ** -50;
/** Above this many units, noise could not be told from a digit, so the number's own digits count. */
const NOISY_UNITS_MAX = 2 ** 46;

/** Reads a number or a decimal text, which is its sign and digits times ten to the exponent. @throws TypeError */
export const decimalOf = (value: unknown, call: string): { sign: string; digits: string; exponent: number } => {
  const text = typeof value === 'number' || typeof value === 'bigint' ? String(value) : value;
  const parts = typeof text === 'string' && text.length <= DECIMAL_CHARS_MAX ? DECIMAL.exec(text) : null;
  if (parts === null)
    throw new TypeError(
      `${call} takes finite numbers, or decimal texts of up to ${DECIMAL_CHARS_MAX} characters, not ${shown(value)}`,
    );
  const [, sign, whole, fraction = '', exponent = '0'] = parts;
  return { sign, digits: whole + fraction, exponent: Number(exponent) - fraction.length };
};

/** Returns the input for a number or a decimal text. @throws TypeError, or RangeError if the value has more decimal places than the scale */
export const decimalInputOf = (value: unknown, scale: number, call: string): Input => {
  if (typeof value === 'number') {
    const scaled = value * 10 ** scale;
    const [units, size] = [Math.round(scaled), Math.abs(scaled)];
    const isNoise = Math.abs(scaled - units) < Math.max(NOISE_UNITS_MAX, size * NOISE_SHARE_MAX);
    // Adding 0 turns −0 into 0, as JSON does.
    if (size < NOISY_UNITS_MAX && isNoise) return units + 0;
  }
  const { sign, digits: text, exponent } = decimalOf(value, call);
  const [digits, shift] = [BigInt(sign + text), scale + exponent];
  const factor = 10n ** BigInt(Math.abs(shift));
  if (shift < 0 && digits % factor !== 0n)
    throw new RangeError(
      `${shown(value)} has more decimal places than the scale of ${call}, which is ${scale}. Raise the scale, or round the value`,
    );
  return (typeof value === 'number' ? OF_NUMBER : OF_TEXT) + String(shift < 0 ? digits / factor : digits * factor);
};

export const textOfUnits = (units: bigint, scale: number): string => {
  const digits = String(units < 0n ? -units : units).padStart(scale + 1, '0');
  const point = digits.length - scale;
  return (units < 0n ? '-' : '') + digits.slice(0, point) + (scale === 0 ? '' : '.') + digits.slice(point);
};

/** Divides, and rounds a half away from zero. The divisor is positive. */
export const roundedQuotient = (dividend: bigint, divisor: bigint): bigint =>
  (2n * dividend + (dividend < 0n ? -divisor : divisor)) / (2n * divisor);

/** The result is a decimal text if any input is one, and otherwise a number. */
export class DecimalSum implements Accumulator {
  private units = 0n;
  private summands = 0;
  private texts = 0;
  private skipped = 0;

  constructor(
    private readonly scale: number,
    private readonly isMean: boolean,
  ) {}

  add(input: Input): void {
    this.count(input, 1);
  }

  remove(input: Input): void {
    this.count(input, -1);
  }

  private count(input: Input, sign: 1 | -1): void {
    const [mark, digits] = typeof input === 'number' ? [OF_NUMBER, input] : [input[0], input.slice(1)];
    if (mark === SKIPPED) this.skipped += sign * Number(digits);
    else {
      this.units += sign > 0 ? BigInt(digits) : -BigInt(digits);
      this.summands += sign;
      if (mark === OF_TEXT) this.texts += sign;
    }
  }

  /** @throws RangeError for a total of numbers that no number can hold */
  result(rows: number): number | string | null {
    const { units, scale, texts } = this;
    if (this.summands === 0) return null;
    if (this.isMean) {
      // A number gets twice the places, so that a small mean of many rows has all its digits.
      const places = texts > 0 ? MEAN_PLACES : 2 * MEAN_PLACES;
      const mean = roundedQuotient(units * 10n ** BigInt(places), BigInt(rows - this.skipped));
      return texts > 0 ? textOfUnits(mean, scale + places) : Number(textOfUnits(mean, scale + places));
    }
    const text = textOfUnits(units, scale);
    if (texts > 0) return text;
    const total = Number(text);
    if (holdsUnits(total, units, scale)) return total;
    throw new RangeError(
      `the sum ${text} has more digits than a number holds. Let its function return a decimal text, as toFixed(${scale}) does`,
    );
  }

  /** Returns the short list of inputs that stands for all that were added. */
  get condensed(): Input[] {
    const total = this.summands === 0 ? [] : [(this.texts > 0 ? OF_TEXT : OF_NUMBER) + String(this.units)];
    return this.skipped === 0 ? total : [...total, SKIPPED + String(this.skipped)];
  }

  save(values: unknown[]): void {
    values.push(String(this.units), this.summands, this.texts, this.skipped);
  }

  restore(next: <Value>() => Value): void {
    this.units = BigInt(next<string>());
    [this.summands, this.texts, this.skipped] = [next(), next(), next()];
  }
}

/** Every decimal number with fewer units than this is read back from its double. */
const SAFE_UNITS = 10n ** 15n;

/** Whether the digits that JSON writes for the number are these units. */
const holdsUnits = (number: number, units: bigint, scale: number): boolean => {
  if (units < SAFE_UNITS && units > -SAFE_UNITS) return true;
  return Number.isFinite(number) && decimalInputOf(String(number), scale, 'sum') === OF_TEXT + String(units);
};

export const condenseDecimals = (inputs: Input[], input: Input): void => {
  const sum = new DecimalSum(0, false);
  for (const each of [...inputs, input]) sum.add(each);
  inputs.splice(0, inputs.length, ...sum.condensed);
};
