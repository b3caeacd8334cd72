import { expect, test } from '@jest/globals';
import { allowLarge, decodeOp, encodeOp } from './op-v1.js';

test('the flag that allows a large collection is appended to an op, where older versions ignore it', () => {
  const op = encodeOp('sadd', [Buffer.from('a')]);
  expect(decodeOp(op)).toEqual({ name: 'sadd', args: [Buffer.from('a')] });
  const larger = allowLarge(op);
  expect(larger.subarray(0, op.length)).toEqual(op);
  expect(decodeOp(larger)).toEqual({ name: 'sadd', args: [Buffer.from('a')], allowsLarge: true });
  expect(decodeOp(allowLarge(larger))).toEqual(decodeOp(larger));
});
