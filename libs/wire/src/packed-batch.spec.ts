import { randomBytes } from 'node:crypto';
import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { batchIsPacked, packBatch, unpackBatch, unpackedLength } from './packed-batch.js';
import { batchPayloadCrc, checkBatch, encodeBatch, stampBatch } from './record-batch-v1.js';

const STAMP = { firstOffset: asOffset(7), term: asTerm(2), logTime: asLogTime(9), group: asGroupId(1) };
const batchOf = (value: Buffer): Buffer => encodeBatch([{ value }], { createTime: 1 });

test('a packed batch is valid, has the payload checksum of the plain one, and unpacks to it after it is stamped', async () => {
  await fc.assert(
    fc.property(fc.string({ minLength: 1 }), fc.integer({ min: 600, max: 5000 }), (text, length) => {
      const plain = batchOf(Buffer.alloc(length, text));
      const packed = packBatch(plain);
      checkBatch(packed);
      expect([batchIsPacked(packed), batchPayloadCrc(packed), unpackedLength(packed)]).toEqual([
        true,
        batchPayloadCrc(plain),
        plain.length,
      ]);
      for (const batch of [plain, packed]) stampBatch(batch, STAMP);
      expect(unpackBatch(packed).equals(plain)).toBe(true);
    }),
    { seed: 1, numRuns: 50 },
  );
});

test('a batch that is small or does not shrink stays plain', () => {
  for (const plain of [batchOf(Buffer.alloc(100)), batchOf(randomBytes(5000))]) expect(packBatch(plain)).toBe(plain);
});

test('a batch that unpacks to more than it says is damaged', () => {
  const packed = packBatch(batchOf(Buffer.alloc(5000)));
  packed.writeUInt32LE(100, 72);
  expect(() => unpackBatch(packed)).toThrow(expect.objectContaining({ code: 'storage-damaged' }));
});
