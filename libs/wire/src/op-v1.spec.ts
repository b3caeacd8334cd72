import { expect, test } from '@jest/globals';
import { allowLarge, decodeOp, encodeOp, flaggedOp, limitedOp } from './op-v1.js';

test('the flag that allows a large collection is appended to an op, where older versions ignore it', () => {
  const op = encodeOp('sadd', [Buffer.from('a')]);
  expect(decodeOp(op)).toEqual({ name: 'sadd', args: [Buffer.from('a')] });
  const larger = allowLarge(op);
  expect(larger.subarray(0, op.length)).toEqual(op);
  expect(decodeOp(larger)).toEqual({ name: 'sadd', args: [Buffer.from('a')], allowsLarge: true });
  expect(decodeOp(allowLarge(larger))).toEqual(decodeOp(larger));
});

test('an op has the flags of the highest level among those that flagged it', () => {
  const op = encodeOp('xlen', []);
  const flags = (...levels: number[]): string[] => Object.keys(decodeOp(levels.reduce(flaggedOp, op))).slice(2);
  expect([flags(3), flags(4), flags(4, 4)]).toEqual([[], ['allowsLarge'], ['allowsLarge']]);
  for (const levels of [[5], [4, 5], [5, 4]]) expect(flags(...levels)).toEqual(['allowsLarge', 'allowsLargeStream']);
});

test('the last limit of an op counts, and a limit whose bytes equal flags is not taken for them', () => {
  const limited = (op: Uint8Array, limit: number): Buffer => limitedOp(flaggedOp(op, 6), limit);
  const op = limited(limited(encodeOp('append', []), 0x4_04), 3);
  expect(decodeOp(op)).toMatchObject({ allowsLargeStream: true, allowsLargeValue: true, valueBytesMax: 3 });
  expect(decodeOp(flaggedOp(encodeOp('append', []), 5)).allowsLargeValue).toBeUndefined();
});

test('any name survives encoding, however many others are cached', () => {
  const names = ['', 'größe', 'x'.repeat(200), ...Array.from({ length: 3000 }, (_, i) => `name${i}`)];
  const twice = names.flatMap((name) => [name, name]);
  expect(twice.map((name) => decodeOp(encodeOp(name, [])).name)).toEqual(twice);
  expect(() => decodeOp(encodeOp('name1', []).subarray(0, 6))).toThrow('needs 5 bytes');
});
