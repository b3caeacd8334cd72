import { JSON_DEPTH_MAX } from '#kernel';
import { isLenient } from './boundary.js';

const TOO_DEEP = Symbol('too deep');
/** The global `Date` is later replaced by a proxy (record-clock.ts), which takes three times as long to make a date. */
const PlainDate = Date;

const copyWithin = (value: unknown, depth: number): unknown => {
  if (typeof value !== 'object' || value === null) return value;
  if (depth === 0) throw TOO_DEEP;
  if (Array.isArray(value)) return value.map((item) => copyWithin(item, depth - 1));
  const prototype = Object.getPrototypeOf(value) as object | null;
  // In a test, the prototype of plain objects may be that of another realm.
  if (prototype !== Object.prototype && prototype !== null && Object.getPrototypeOf(prototype) !== null)
    return copyOfInstance(value, depth - 1);
  const copy: Record<string, unknown> = { ...value };
  for (const name in copy) if (typeof copy[name] === 'object') copy[name] = copyWithin(copy[name], depth - 1);
  return prototype === null ? Object.setPrototypeOf(copy, null) : copy;
};

/** An instance of the user's own class may have private fields, which no copy has. So it stays shared. */
const copyOfInstance = (value: object, depth: number): unknown => {
  if (value instanceof PlainDate) return new PlainDate(value.getTime());
  if (value instanceof Set) return new Set(Array.from(value, (item) => copyWithin(item, depth)));
  if (value instanceof Map) return new Map(Array.from(value, ([key, item]) => [key, copyWithin(item, depth)]));
  return Buffer.isBuffer(value) ? Buffer.from(value) : value;
};

/**
 * Returns a copy that a user's function may change, of a value that another call gets too. By the rule of 0.4.0 the value is shared, and so
 * is one that contains itself.
 */
export const ownCopy = <Value>(value: Value): Value => {
  if (typeof value !== 'object' || isLenient()) return value;
  try {
    return copyWithin(value, JSON_DEPTH_MAX) as Value;
  } catch {
    return value;
  }
};
