import { types } from 'node:util';
import { TidelineError } from '#kernel';
import type { FoundEntryMessage } from '#wire';
import { ViewEntry } from '../values.js';

const HAS_PROMISE = new Error('the result has a promise');

const copyOf = (value: unknown): unknown => {
  if (typeof value !== 'object' || value === null) return value;
  if (types.isPromise(value)) throw HAS_PROMISE;
  if (ArrayBuffer.isView(value)) return Buffer.from(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  if (Array.isArray(value) || types.isMap(value) || types.isSet(value))
    return Array.from(value as Iterable<unknown>, copyOf);
  if ('toJSON' in value && typeof value.toJSON === 'function') return copyOf(value.toJSON());
  const members = Object.entries(value);
  // An instance without visible fields may differ from any other.
  if (members.length === 0 && (value.constructor?.name ?? 'Object') !== 'Object') return Symbol();
  return Object.fromEntries(members.map(([name, member]) => [name, copyOf(member)]));
};

/**
 * Returns a copy by which a result is compared with the next one. A subscriber may change the result itself, as Nest's `@Sse` does by
 * giving it an id. A result that cannot be copied, such as one with a cycle, equals no other.
 * @throws TidelineError `bad-request` if the result has a promise, which JSON would send as `{}`
 */
export const comparableCopyOf = (result: unknown): unknown => {
  try {
    return copyOf(result);
  } catch (error) {
    if (error !== HAS_PROMISE) return Symbol();
    throw new TidelineError('bad-request', 'the result of a function of live contains a promise: await each read');
  }
};

/** Copies the arguments or the answer of a read, which consist of bytes, entries, arrays and plain objects. */
export const ownCopyOf = <Value>(value: Value): Value => {
  if (typeof value !== 'object' || value === null || types.isDate(value)) return value;
  if (value instanceof Uint8Array) return Buffer.from(value) as Value;
  if (value instanceof ViewEntry)
    return new ViewEntry(
      { ...value, value: Buffer.from(value.value) } as FoundEntryMessage,
      Buffer.from(value.key),
    ) as Value;
  if (Array.isArray(value)) return value.map(ownCopyOf) as Value;
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, ownCopyOf(member)])) as Value;
};
