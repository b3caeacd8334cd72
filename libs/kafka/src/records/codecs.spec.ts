import { createHash } from 'node:crypto';
import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { writeBatch } from './batch-writer.js';
import { WRITTEN_CODECS, compressBatch, recordsOf } from './codecs.js';
import { readBatches } from './record-batch.js';

const lengths = fc.oneof(fc.nat(300), fc.constantFrom(15, 19, 60, 61, 64, 65, 270, 274, 65_536, 140_000));
const noise = (length: number): Buffer => createHash('shake128', { outputLength: length }).digest();
const parts = fc.array(
  fc.oneof(
    lengths.map(noise),
    lengths.map((length) => Buffer.alloc(length, 'abc')),
  ),
  { maxLength: 6 },
);

test.each([...WRITTEN_CODECS])('any mix of noise and repetition is read back from a batch with the codec %s', (codec) =>
  fc.assert(
    fc.property(parts, async (chosen) => {
      // Zstandard leaves a block as it is unless it saves a sixty-fourth.
      const value = Buffer.concat([Buffer.alloc(10_000), ...chosen]);
      const plain = writeBatch({ records: [{ offset: 0, timestamp: 1, key: null, value, headers: [] }] });
      const [batch] = readBatches(await compressBatch(plain, codec));
      expect(batch.codec).toBe(codec);
      expect((await recordsOf(batch))[0].value!.equals(value)).toBe(true);
    }),
  ),
);
