/** Compares the rows of a typed read with those of SQL. */
import { isDeepStrictEqual } from 'node:util';
import { isPadded, rowOf, type Typed } from './column-types.js';
import type { Query } from './random-queries.js';

const TEXT_OR_NUMBER = /"(?:[^"\\]|\\.)*"|-?\d[\d.]*/g;
const APPROXIMATION = 1e-12;

const withoutZeros = (decimal: string): string => decimal.replace(/(\.\d*?)0+$/, '$1').replace(/\.$/, '');

/** Parses PostgreSQL's JSON. A number that parsing would change becomes a text, so that no rounded number can equal it. */
export const parseExactly = (json: string): unknown =>
  JSON.parse(
    json.replace(TEXT_OR_NUMBER, (token) =>
      token.startsWith('"') || token.length <= 15 || String(Number(token)) === withoutZeros(token)
        ? token
        : `"${token}"`,
    ),
  );

/** PostgreSQL writes a time without a zone as it is, and such a time counts as one of UTC. */
const msOf = (time: string): number => Date.parse(/T[\d:.]+$/.test(time) ? `${time}Z` : time);

const isSame = ({ type, isKey }: Typed, read: unknown, expected: unknown): boolean => {
  if (read === null || expected === null) return read === expected;
  switch (type.family) {
    case 'row':
      return type.members!.every((member) =>
        isSame(member, Reflect.get(Object(read), member.name), Reflect.get(Object(expected), member.name)),
      );
    case 'array': {
      const items = expected as unknown[];
      return (
        Array.isArray(read) &&
        read.length === items.length &&
        read.every((item, i) => isSame(type.element!, item, items[i]))
      );
    }
    case 'moment':
      if (isKey) return typeof read === 'string' && msOf(read) === msOf(expected as string);
      return read instanceof Date && read.getTime() === msOf(expected as string);
    case 'decimal':
    case 'double':
    case 'real':
      if (isKey && typeof read === 'string') return withoutZeros(read) === String(expected);
      if (typeof read !== 'number') return false;
      if (type.isApproximate) return Math.abs(read - Number(expected)) <= APPROXIMATION * Math.max(1, Math.abs(read));
      return read === (type.family === 'decimal' ? expected : Number(expected));
    case 'text': {
      const unpadded = (text: unknown): string => String(text).replace(/ +$/, '');
      return isPadded(type) ? (isKey ? unpadded(read) : read) === unpadded(expected) : read === expected;
    }
    default:
      return isDeepStrictEqual(read, expected);
  }
};

/** Returns the rows that only one side has, or null if the answers are equal. */
export const differenceOf = (
  { fields, isOrdered }: Query,
  read: readonly unknown[],
  expected: readonly unknown[],
): { onlyRead: unknown[]; onlyInSql: unknown[] } | null => {
  const row = { type: rowOf(fields) };
  const unmatched = new Map(expected.entries());
  const onlyRead = read.filter((each, position) => {
    const candidates = isOrdered ? [position].filter((i) => unmatched.has(i)) : [...unmatched.keys()];
    return !unmatched.delete(candidates.find((i) => isSame(row, each, expected[i])) ?? -1);
  });
  return onlyRead.length + unmatched.size === 0 ? null : { onlyRead, onlyInSql: [...unmatched.values()] };
};
