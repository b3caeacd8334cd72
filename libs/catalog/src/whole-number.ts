import { AssertionFailure } from '#kernel';

/**
 * Checks every BIGINT that is written or read. Such a column holds more than a JS number: SQLite returns a bigint above 2^53 − 1,
 * and pg returns text. A value that does not fit is a defect, and is never rounded.
 */
export function wholeNumber(value: unknown): number {
  const number = typeof value === 'string' ? Number(value) : value;
  if (typeof number !== 'number' || !Number.isSafeInteger(number) || number < 0) {
    throw new AssertionFailure(`${String(value)} is no whole number from 0 to 2^53 − 1`);
  }
  return number;
}

/** The options of a column of type bigint. */
export const bigintColumn = { type: 'bigint', transformer: { to: wholeNumber, from: wholeNumber } } as const;

const wholeNumberOrNull = (value: unknown): number | null => (value === null ? null : wholeNumber(value));

/** A column of whole numbers that may be null. */
export const optionalBigintColumn = {
  type: 'bigint',
  nullable: true,
  transformer: { to: wholeNumberOrNull, from: wholeNumberOrNull },
} as const;
