import { notAnInteger } from '../errors.js';

const INTEGER = /^(0|-?[1-9]\d{0,18})$/;

/** Parses a 64-bit integer. Beyond 2^53 − 1 the result is the nearest double. @throws RedisError */
export const integerOf = (argument: Buffer): number => {
  const text = argument.toString('latin1');
  if (!INTEGER.test(text) || BigInt.asIntN(64, BigInt(text)) !== BigInt(text)) throw notAnInteger();
  return Number(text);
};

/** Returns a keyword argument in upper case, for comparison. */
export const wordOf = (argument: Buffer): string => argument.toString('latin1').toUpperCase();
