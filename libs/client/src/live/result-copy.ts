import { types } from 'node:util';

const copyOf = (value: unknown): unknown => {
  if (typeof value !== 'object' || value === null) return value;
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
 */
export const comparableCopyOf = (result: unknown): unknown => {
  try {
    return copyOf(result);
  } catch {
    return Symbol();
  }
};
