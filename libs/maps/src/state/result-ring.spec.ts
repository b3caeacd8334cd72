import { expect, test } from '@jest/globals';
import { asLogTime, asOffset } from '#kernel';
import { result } from '#wire';
import { allocateElsewhere, heldBytes } from '../../../kernel/src/testing/index.js';
import { AWAITED_BYTES_MAX, RESULTS_BYTES_MAX, RESULT_AWAITED_MS, ResultRing } from './result-ring.js';

/** Bytes that the encoding adds to a value of the sizes used here. */
const RESULT_HEAD_BYTES = 5;

const addTo = (ring: ResultRing, offset: number, length: number): void =>
  ring.add(asOffset(offset), asOffset(offset), {
    ok: true,
    code: '',
    message: '',
    value: result.bytes(Buffer.alloc(length - RESULT_HEAD_BYTES)),
    entryOffset: asOffset(0),
  });

test('recent results are kept beyond the usual byte limit, but not in a snapshot', () => {
  const ring = new ResultRing(1000);
  const length = RESULTS_BYTES_MAX / 2;
  for (let offset = 1; offset <= 8; offset++) addTo(ring, offset, length);
  expect(ring.range(asOffset(1), asOffset(8))).toHaveLength(8);
  expect(ring.freeze()).toMatchObject({ evictedThrough: 6, results: [{ firstOffset: 7 }, { firstOffset: 8 }] });
  ring.time = asLogTime(RESULT_AWAITED_MS + 1);
  addTo(ring, 9, length);
  expect(ring.evictedThrough).toBe(7);
  for (let offset = 10; offset <= 30; offset++) addTo(ring, offset, length);
  expect(ring.evictedThrough).toBe(30 - AWAITED_BYTES_MAX / length);
});

test('large results evict older ones after a while, and the last result stays whatever its size', () => {
  const ring = new ResultRing(1000);
  const add = (offset: number, length: number): void => {
    ring.time = asLogTime(offset * 2 * RESULT_AWAITED_MS);
    addTo(ring, offset, length);
  };
  add(1, RESULTS_BYTES_MAX / 2);
  add(2, RESULTS_BYTES_MAX / 2);
  expect([ring.length, ring.evictedThrough]).toEqual([2, 0]);
  add(3, RESULT_HEAD_BYTES);
  expect([ring.length, ring.evictedThrough]).toEqual([2, 1]);
  add(4, RESULTS_BYTES_MAX + 1);
  expect([ring.length, ring.evictedThrough]).toEqual([1, 3]);
  add(5, RESULT_HEAD_BYTES + 7);
  expect([ring.length, ring.evictedThrough]).toEqual([1, 4]);
  expect(ring.range(asOffset(5), asOffset(5))).toMatchObject([{ value: result.bytes(Buffer.alloc(7)) }]);
});

test('small values that come one by one hold little more memory than their bytes', () => {
  const ring = new ResultRing(1000);
  for (let offset = 1; offset <= 200; offset++) {
    allocateElsewhere();
    addTo(ring, offset, 400);
  }
  expect(heldBytes(ring.list().map((kept) => kept.result.value as Buffer))).toBeLessThan(1.25 * 200 * 400);
});
