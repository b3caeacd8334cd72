import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { ByteReader, asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { encodeBatch, stampBatch } from '#wire';
import { IdempotencyKeys } from './idempotency-keys.js';

/** A batch at this offset and log time with one of a few keys, whose places in the hash table are the same. */
const batchWith = (key: number, at: number): Buffer => {
  const session = { low: 7, high: key + 1, sequence: 1 };
  const batch = encodeBatch([{ value: Buffer.from(`${key}`) }], { createTime: 0, session });
  stampBatch(batch, { firstOffset: asOffset(at), term: asTerm(1), logTime: asLogTime(at), group: asGroupId(1) });
  return batch;
};

const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constant('add' as const), n: fc.nat(30) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('expire' as const), n: fc.nat(200) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('copy' as const), n: fc.constant(0) }) },
);

test('idempotency keys are found until they expire, also after reuse and after an encode and decode', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 100, maxLength: 400 }), (steps) => {
      let keys = new IdempotencyKeys();
      let model: { key: number; at: number }[] = [];
      steps.forEach(({ kind, n }, at) => {
        if (kind === 'add') {
          keys.add(batchWith(n, at + 1));
          model.push({ key: n, at: at + 1 });
        } else if (kind === 'expire') {
          keys.expireUpTo(at - n);
          model = model.filter((each) => each.at > at - n);
        } else {
          keys = IdempotencyKeys.decode(new ByteReader(Buffer.concat(keys.encode())));
        }
        expect([keys.size, keys.oldestLogTime, keys.find(batchWith(n, 0))?.firstOffset]).toEqual([
          model.length,
          model[0]?.at ?? Number.POSITIVE_INFINITY,
          model.findLast(({ key }) => key === n)?.at,
        ]);
      });
    }),
    { numRuns: 20 },
  );
});

test('the memory of idempotency keys stays level while as many expire as are added', () => {
  const keys = new IdempotencyKeys();
  for (let at = 1; at <= 10_000; at++) {
    keys.add(batchWith(at, at));
    keys.expireUpTo(at - 100);
  }
  const [, ...pieces] = keys.encode();
  // The hundred live keys lie in two blocks of 128 keys, at 40 bytes each.
  expect(pieces.map(({ buffer }) => buffer.byteLength)).toEqual([128 * 40, 128 * 40]);
});
