import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { decodeCondition, decodeOp, encodeConditionalOp, encodeOp } from './op-v1.js';
import { encodeBatch } from './record-batch-v1.js';
import {
  followsProducer,
  idempotencySession,
  isIdempotencyKey,
  producerPlace,
  producerSession,
  sessionTableKey,
} from './session.js';

test('an idempotency key maps deterministically to two safe integers that are never a session id', async () => {
  await fc.assert(
    fc.property(fc.string(), (key) => {
      const session = idempotencySession(key);
      expect(Number.isSafeInteger(session.low) && Number.isSafeInteger(session.high)).toBe(true);
      expect(isIdempotencyKey(session.high)).toBe(true);
      expect(session).toEqual(idempotencySession(key));
      expect(session.sequence).toBe(1);
    }),
  );
});

test('different idempotency keys get different table keys', () => {
  const keys = new Set<number | string>();
  for (let i = 0; i < 10_000; i++) {
    const { low, high } = idempotencySession(`key ${i}`);
    keys.add(sessionTableKey(low, high));
  }
  expect(keys.size).toBe(10_000);
});

test('the table key of a session is its id', () => {
  expect(sessionTableKey(42, 0)).toBe(42);
  expect(sessionTableKey(42, 2 ** 20)).toHaveLength(16);
});

test('an op is read back as it was', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'grapheme' }), fc.array(fc.uint8Array({ maxLength: 300 })), (name, args) => {
      const op = decodeOp(encodeOp(name, args));
      expect(op.name).toBe(name);
      expect(op.args.map((arg) => [...arg])).toEqual(args.map((arg) => [...arg]));
    }),
  );
});

test('a condition is read back as it was', () => {
  for (const condition of [{ kind: 'absent' }, { kind: 'present' }, { kind: 'offset', offset: 2 ** 40 }] as const) {
    expect(decodeCondition(decodeOp(encodeConditionalOp('put-if', condition)).args[0])).toEqual(condition);
  }
});

test('an op of a later version is refused', () => {
  expect(() => decodeOp(Buffer.from([2, 0, 0]))).toThrow(expect.objectContaining({ code: 'unsupported-version' }));
});

const batchOfProducer = (firstNumber: number, records: number, epoch = 0): Buffer =>
  encodeBatch(
    Array.from({ length: records }, () => ({ value: Buffer.from('x') })),
    { createTime: 0, session: producerSession({ producerId: 7, epoch, firstNumber }) },
  );

test('a producer sequence counts records, wraps at 2^31, and restarts at 0 in a higher epoch', () => {
  const follows = (batch: Buffer, before: Buffer): boolean => followsProducer(batch, producerPlace(before));
  expect(isIdempotencyKey(producerSession({ producerId: 1, epoch: 32_767, firstNumber: 0 }).high)).toBe(false);
  expect(follows(batchOfProducer(5, 1), batchOfProducer(2, 3))).toBe(true);
  expect(follows(batchOfProducer(4, 1), batchOfProducer(2, 3))).toBe(false);
  expect(follows(batchOfProducer(1, 1), batchOfProducer(2 ** 31 - 2, 3))).toBe(true);
  expect(follows(batchOfProducer(0, 1), batchOfProducer(2 ** 31 - 3, 3))).toBe(true);
  expect(follows(batchOfProducer(0, 1, 1), batchOfProducer(2, 3))).toBe(true);
  expect(follows(batchOfProducer(5, 1, 1), batchOfProducer(2, 3))).toBe(false);
  expect(follows(batchOfProducer(0, 1), batchOfProducer(2, 3, 1))).toBe(false);
});
