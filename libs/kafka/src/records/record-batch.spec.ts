import { gzipSync } from 'node:zlib';
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { writeBatch } from './batch-writer.js';
import { recordsOf } from './codecs.js';
import { CODECS, readBatches, type KafkaRecord } from './record-batch.js';

const bytes = fc.uint8Array({ maxLength: 300 }).map((value) => Buffer.from(value));
const nullable = fc.option(bytes);
const records = fc
  .array(
    fc.record({
      gap: fc.nat(1000),
      timestamp: fc.integer({ min: -1, max: 2 ** 42 }),
      key: nullable,
      value: nullable,
      headers: fc.array(fc.record({ name: fc.string({ maxLength: 20 }), value: nullable }), { maxLength: 3 }),
    }),
    { minLength: 1, maxLength: 20 },
  )
  .map((given): KafkaRecord[] => {
    let offset = 0;
    return given.map(({ gap, ...record }) => ({ ...record, offset: (offset += gap + 1) }));
  });

test('batches round-trip, and a trailing partial batch is ignored', async () => {
  await fc.assert(
    fc.property(records, records, fc.nat(), async (first, second, cut) => {
      const [one, two] = [first, second].map((given) => writeBatch({ records: given, producerId: 7, baseSequence: 3 }));
      const read = [...readBatches(Buffer.concat([one, two, one.subarray(0, cut % one.length)]))];
      expect(read).toMatchObject([{ producerId: 7, baseSequence: 3 }, { lastOffset: second.at(-1)!.offset }]);
      expect([await recordsOf(read[0]), await recordsOf(read[1])]).toEqual([first, second]);
    }),
  );
});

test('a batch with a changed byte is refused', () => {
  const batch = writeBatch({ records: [{ offset: 1, timestamp: 5, key: null, value: Buffer.from('v'), headers: [] }] });
  batch[batch.length - 2] ^= 1;
  expect(() => [...readBatches(batch)]).toThrow('wrong checksum');
});

/** A text of 2,112 bytes as the reference implementations pack it. */
const TEXT = Array.from({ length: 60 }, (_, i) => `order ${i % 7}: tea for ${i % 13} people, please; `).join('');
const PACKED = {
  none: Buffer.from(TEXT).toString('base64'),
  gzip: gzipSync(TEXT).toString('base64'),
  snappy:
    'wBCIb3JkZXIgMDogdGVhIGZvciAwIHBlb3BsZSwgcGxlYXNlOyAJIwAxGSMAMVojAAAyGSMAMlojAAAzGSMAM1ojAAA0GSMANFojAAA1GSMANVojAAA2GSMANlojAB31ADdaIwAd9QA4WiMAHfUEOSBWOwEd9QAxXl8BHfYAMV5gAR33ADFeYQEd+F5rAB34XmoAHfheaQAd+F7KAR34XsoBHfdeygEd9l7KAR31XsoBHfVeygEd9V7KAR31YsoBHfZiygEd92LKAR34XsoBHfheygEd+F7KAR34XsoBHfheygEd917KAR32XsoBHfVeygEd9V7KAR31XsoBHfViygEd9mLKAR33YsoBHfheygEd+F7KAR34XsoBHfheygEd+F7KAR33XsoBHfZeygEd9V7KAR31XsoBHfVeygEd9WLKAR32YsoBHfdiygEd+F7KAR34XsoBHfheygEd+F7KAR34XsoBHfdeygEd9l7KAR31RsoB',
  lz4: 'BCJNGGRAp9sBAADyFG9yZGVyIDA6IHRlYSBmb3IgMCBwZW9wbGUsIHBsZWFzZTsgIwAWMSMAHzEjAAQWMiMAHzIjAAQWMyMAHzMjAAQWNCMAHzQjAAQWNSMAHzUjAAQWNiMAHzYjAAQH9QAfNyMABAf1AB84IwAEB/UAHzkjAAQH9QAfMV8BBQf2AB8xYAEFB/cAHzFhAQUH+AAPawAFB/gAD2oABQf4AA9pAAUH+AAPygEFB/gAD8oBBQf3AA/KAQUH9gAPygEFB/UAD8oBBQf1AA/KAQUH9QAPygEFB/UAD8oBBgf2AA/KAQYH9wAPygEGB/gAD8oBBQf4AA/KAQUH+AAPygEFB/gAD8oBBQf4AA/KAQUH9wAPygEFB/YAD8oBBQf1AA/KAQUH9QAPygEFB/UAD8oBBQf1AA/KAQYH9gAPygEGB/cAD8oBBgf4AA/KAQUH+AAPygEFB/gAD8oBBQf4AA/KAQUH+AAPygEFB/cAD8oBBQf2AA/KAQUH9QAPygEFB/UAD8oBBQf1AA/KAQUH9QAPygEGB/YAD8oBBgf3AA/KAQYH+AAPygEFB/gAD8oBBQf4AA/KAQUH+AAPygEFB/gAD8oBBQf3AA/KAQUH9gAPygEFB/UACcoBUGFzZTsgAAAAAMP9U8w=',
  zstd: 'KLUv/WBAB30EAALHExWgKR0kX6ipAFQd1v4vpUwJ7fC/AgF3aUV3aUV3aUV3aUV3aUV3aVZF9NstaS3qBxY0QLMqot9up3CI4owygDMKuTKcgxymuMQQOMcZDhJQqDH4/X8D4DXWEnAQ8DMEf9oROAQXP22ykgLiUqRAuJSkwN+sMt4WmhjI1DLG2gZi1bwNvNlc6+UMYFcB',
};

const withPayload = (codec: (typeof CODECS)[number], payload: Buffer, count: number) => {
  const [batch] = readBatches(
    writeBatch({ records: [{ offset: 0, timestamp: 0, key: null, value: null, headers: [] }] }),
  );
  return { ...batch, codec, payload, count };
};

describe.each(CODECS)('%s', (codec) => {
  const packed = Buffer.from(PACKED[codec], 'base64');

  test('decompresses the output of its reference implementation', async () => {
    // The text holds no records, so the decompressed size is checked in the error message.
    await expect(recordsOf(withPayload(codec, packed, 1_000_000))).rejects.toThrow('1000000 records in 2112 bytes');
  });

  test('decodes truncated or corrupted input or rejects it with a known error, without hanging', async () => {
    await fc.assert(
      fc.property(fc.nat(packed.length - 1), fc.nat(255), fc.boolean(), async (at, byte, cut) => {
        const broken = cut ? packed.subarray(0, at) : Buffer.from(packed);
        if (!cut) broken[at] = byte;
        await recordsOf(withPayload(codec, broken, 1)).catch((error: unknown) => {
          expect(['bad-request', 'record-too-large']).toContain((error as { code?: string }).code);
        });
      }),
    );
  });
});

test('a small batch that decompresses to more than 16 MiB is refused', async () => {
  const bomb = gzipSync(Buffer.alloc(17 * 1024 * 1024));
  await expect(recordsOf(withPayload('gzip', bomb, 1))).rejects.toMatchObject({ code: 'record-too-large' });
});

test('an arbitrary payload behind a valid checksum is decoded or rejected as bad-request', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), fc.nat(50), async (payload, count) => {
      await recordsOf(withPayload('none', Buffer.from(payload), count)).catch((error: unknown) => {
        expect((error as { code?: string }).code).toBe('bad-request');
      });
    }),
  );
});
