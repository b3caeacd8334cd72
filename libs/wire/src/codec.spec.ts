import { expect, test } from '@jest/globals';
import { choice, decode, encode, list, message, nothing, rest, since, text, u8 } from './codec.js';

test('a list of zero-size items, or a field after the trailing bytes, cannot be defined', () => {
  expect(() => list(nothing)).toThrow('bounded by their bytes');
  expect(() => message({ batch: rest, more: u8 })).toThrow('come last');
  expect(message({ more: u8, batch: rest }).bytesMin).toBe(1);
});

test('a value that is not among the choices cannot be encoded', () => {
  expect(encode(choice('a', 'b'), 'b')).toEqual(Buffer.from([1]));
  expect(() => encode(choice('a', 'b'), 'c' as 'a')).toThrow('none of a, b');
});

test('a field is encoded only from its level on, also within a list and before trailing bytes', () => {
  const node = message({ id: u8, version: since(2, text, '0.1.0') });
  const codec = message({ nodes: list(node), more: since(3, u8, 7), batch: rest });
  const value = { nodes: [{ id: 1, version: '0.2.0' }], more: 5, batch: Buffer.from('batch') };
  const bytesAt = (level: number): Buffer => Buffer.concat(encode(codec, value, level) as Uint8Array[]);
  expect(bytesAt(1)).toEqual(Buffer.from([1, 1, ...Buffer.from('batch')]));
  expect(decode(codec, bytesAt(1), 1)).toEqual({ ...value, nodes: [{ id: 1, version: '0.1.0' }], more: 7 });
  expect(decode(codec, bytesAt(2), 2)).toEqual({ ...value, more: 7 });
  expect(decode(codec, bytesAt(3), 3)).toEqual(value);
});
