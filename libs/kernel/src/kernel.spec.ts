import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import {
  ByteReader,
  ByteWriter,
  ERROR_CODES,
  SLOTS,
  SeededRng,
  TidelineError,
  WORD_COPY_BYTES_MAX,
  hashKey,
  isErrorCode,
  murmur2,
  partitionOf,
  slotOf,
  varintSize,
  wordsOf,
} from './index.js';

const safeInteger = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });

describe('bytes', () => {
  test('ByteReader reads what ByteWriter wrote', async () => {
    await fc.assert(
      fc.property(safeInteger, safeInteger, fc.uint8Array(), fc.string(), (a, b, bytes, text) => {
        const written = new ByteWriter(1).u64(a).varint(b).lengthPrefixed(bytes).string(text).u16(7).u32(9).finish();
        const reader = new ByteReader(written);
        expect(reader.u64()).toBe(a);
        expect(reader.varint()).toBe(b);
        expect([...reader.lengthPrefixed()]).toEqual([...bytes]);
        expect(reader.string()).toBe(Buffer.from(text).toString());
        expect(reader.u16()).toBe(7);
        expect(reader.u32()).toBe(9);
        expect(reader.remaining).toBe(0);
      }),
    );
  });

  test('varintSize equals the number of bytes written', async () => {
    await fc.assert(fc.property(safeInteger, (n) => new ByteWriter().varint(n).position === varintSize(n)));
  });

  test('a reader never reads past its end, whatever the input', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        const reader = new ByteReader(bytes);
        try {
          for (;;) reader.lengthPrefixed();
        } catch (error) {
          expect(error).toMatchObject({ code: 'malformed-frame' });
        }
        expect(reader.position).toBeLessThanOrEqual(bytes.length);
      }),
    );
  });

  test('lengthPrefixedPart writes the same bytes as lengthPrefixed, with or without word copies', async () => {
    const length = fc.oneof(fc.nat(40), fc.integer({ min: WORD_COPY_BYTES_MAX - 9, max: WORD_COPY_BYTES_MAX + 9 }));
    await fc.assert(
      fc.property(fc.nat(20), fc.nat(20), length, fc.boolean(), (before, start, bytes, byWords) => {
        const source = Buffer.from(Array.from({ length: start + bytes + 5 }, (_, i) => (i * 37) % 251));
        const words = byWords ? wordsOf(source) : null;
        const writer = new ByteWriter(1).bytes(Buffer.alloc(before, 1));
        writer.lengthPrefixedPart(source, words, start, start + bytes).u8(9);
        const part = source.subarray(start, start + bytes);
        expect(writer.finish()).toEqual(
          new ByteWriter().bytes(Buffer.alloc(before, 1)).lengthPrefixed(part).u8(9).finish(),
        );
      }),
    );
  });
});

describe('key hash', () => {
  test.each([
    ['21', -973932308],
    ['foobar', -790332482],
    ['a-little-bit-long-string', -985981536],
    ['a-little-bit-longer-string', -1486304829],
    ['lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8', -58897971],
    ['abc', 479470107],
  ])("of %j matches Kafka's test vector", (text, expected) => {
    const key = Buffer.from(text);
    expect(murmur2(key)).toBe(expected);
    expect(murmur2(Buffer.from(`<${text}>`), 1, 1 + key.length)).toBe(expected);
    expect(partitionOf(key, 1000)).toBe((expected & 0x7fffffff) % 1000);
  });

  test.each([1, 3, 8, 12, 100, 256])('with %d partitions, a partition uses all slots evenly', (partitions) => {
    const [perSlot, last] = [20, partitions - 1];
    const counts = new Uint32Array(SLOTS);
    let found = 0;
    for (let n = 0; found < perSlot * SLOTS; n++) {
      const key = Buffer.from(`key-${n}`);
      if (partitionOf(key, partitions) !== last) continue;
      counts[slotOf(hashKey(key))]++;
      found++;
    }
    expect(Math.min(...counts)).toBeGreaterThan(perSlot / 5);
    expect(Math.max(...counts)).toBeLessThan(perSlot * 2.5);
  });
});

describe('errors', () => {
  test("an error has its code's default outcome unless it overrides it", () => {
    expect(new TidelineError('timeout', 'x').outcome).toBe('unknown');
    expect(new TidelineError('timeout', 'x', { outcome: 'rejected' }).outcome).toBe('rejected');
    expect(new TidelineError('overloaded', 'x').retriable).toBe(true);
  });

  test('codes are kebab-case and known', () => {
    for (const code of Object.keys(ERROR_CODES)) expect(code).toMatch(/^[a-z]+(-[a-z]+)*$/);
    expect(isErrorCode('toString')).toBe(false);
    expect(isErrorCode('timeout')).toBe(true);
  });
});

test('the seeded generator is deterministic, and a fork has its own sequence', () => {
  const draw = (rng: SeededRng): number[] => Array.from({ length: 5 }, () => rng.nextU32());
  expect(draw(new SeededRng(42))).toEqual(draw(new SeededRng(42)));
  expect(draw(new SeededRng(42))).not.toEqual(draw(new SeededRng(43)));
  const rng = new SeededRng(1);
  expect(draw(rng.fork())).not.toEqual(draw(rng));
});
