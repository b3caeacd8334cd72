import { expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { batchesOfTransaction, encodeGuard, encodeTransaction, stampBatch } from '#wire';
import { MapView } from './map-view.js';

test.each([
  ['holds', 'absent', ['a', 'b']],
  ['does not hold', 'present', []],
] as const)('a condition that %s decides all batches of its transaction, and no others', (_name, kind, keys) => {
  const view = new MapView();
  const [a, b, c] = ['a', 'b', 'c'].map((text) => Buffer.from(text));
  const puts = [a, b].map((key) => ({ key, value: key }));
  const guard = { key: a, op: encodeGuard([{ key: c, condition: { kind } }], 9) };
  const options = { createTime: 0, batchBytesMax: 1 };
  const batches = [
    ...batchesOfTransaction(encodeTransaction([guard, ...puts], 'first', options))!,
    encodeTransaction([{ key: c, value: c }], 'second', options),
  ];
  for (const [i, batch] of batches.entries()) {
    stampBatch(batch, { firstOffset: asOffset(i + 1), term: asTerm(1), logTime: asLogTime(1), group: asGroupId(1) });
  }
  view.applyBatches(Buffer.concat(batches));
  expect([a, b, c].filter((key) => view.get(key, asLogTime(1)) !== null).map(String)).toEqual([...keys, 'c']);
});
