import { copyBytes, varintSize, writeVarint } from '#kernel';
import { result, type Result } from '#wire';

/**
 * Elements lie one after the other in the states of collections:
 *
 *     element            varint length, bytes       an item of a list or a set, and one of two of a hash
 */

/** Reads the varint at `at`. Lengths and counts have at most 28 bits. */
export const lengthBefore = (bytes: Buffer, at: number): number => {
  let byte = bytes[at];
  if (byte < 0x80) return byte;
  let value = byte & 0x7f;
  for (let i = 1, shift = 7; shift < 28; i++, shift += 7) {
    byte = bytes[at + i];
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return value;
};

/** Returns the position after the varint at `at`, where the element's bytes begin. */
export const elementStart = (bytes: Buffer, at: number): number => {
  let start = at;
  while (bytes[start++] >= 0x80);
  return start;
};

/** Where the element that begins at `at` ends. */
export const elementEnd = (bytes: Buffer, at: number): number => {
  const length = bytes[at];
  return length < 0x80 ? at + 1 + length : elementStart(bytes, at) + lengthBefore(bytes, at);
};

/** Returns the element's bytes without copying them. */
export const elementAt = (bytes: Buffer, at: number): Buffer =>
  bytes.subarray(elementStart(bytes, at), elementEnd(bytes, at));

/** Returns `count` elements from `start` on. */
export const elementsFrom = (bytes: Buffer, start: number, count: number): Buffer[] => {
  const elements: Buffer[] = [];
  for (let at = start, i = 0; i < count; i++, at = elementEnd(bytes, at)) elements.push(elementAt(bytes, at));
  return elements;
};

export const elementResults = (elements: readonly Buffer[]): Result[] => elements.map(result.bytes);

/** Returns the elements in the form in which they lie in a row. */
export const packed = (elements: readonly Buffer[]): Buffer => {
  const bytes = Buffer.allocUnsafe(elements.reduce((sum, { length }) => sum + varintSize(length) + length, 0));
  let at = 0;
  for (const element of elements) at = copyBytes(bytes, writeVarint(bytes, at, element.length), element);
  return bytes;
};

/** Compares the bytes start … end with `other`, as `Buffer.compare` does. */
export const compareAt = (bytes: Buffer, start: number, end: number, other: Buffer): number => {
  const length = Math.min(end - start, other.length);
  for (let i = 0; i < length; i++) {
    const difference = bytes[start + i] - other[i];
    if (difference !== 0) return difference;
  }
  return end - start - other.length;
};

/** Orders like `Buffer.compare`, and is faster for short buffers. */
export const compareBytes = (a: Buffer, b: Buffer): number => compareAt(a, 0, a.length, b);

/** Tells whether the element at `second` is above the one at `first`, as bytes are ordered. */
export const isAscending = (bytes: Buffer, first: number, second: number): boolean => {
  const start = elementStart(bytes, first);
  const otherStart = elementStart(bytes, second);
  const length = elementEnd(bytes, first) - start;
  const otherLength = elementEnd(bytes, second) - otherStart;
  for (let i = 0; i < length && i < otherLength; i++) {
    const difference = bytes[start + i] - bytes[otherStart + i];
    if (difference !== 0) return difference < 0;
  }
  return length < otherLength;
};

/** Returns the keys in ascending order, without duplicates. */
export const distinct = (keys: readonly Buffer[]): Buffer[] =>
  keys.length === 1
    ? [...keys]
    : [...keys].sort(Buffer.compare).filter((key, i, all) => i === 0 || !key.equals(all[i - 1]));
