import { expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asOffset, asTerm, timeResetOf } from '#kernel';
import { batchBookmark, encodeBookmarkedBatch } from './bookmark.js';
import { batchIsPacked, packBatch } from './packed-batch.js';
import { batchLogTime, checkBatch, encodeBatch, stampBatch } from './record-batch-v1.js';
import { decodeRecords } from './record-cursor.js';
import { retimedBatch } from './retimed-batches.js';
import { encodeStartRecord } from './start-record.js';
import { streamWriterOf } from './stream-batches.js';
import { decodeSendTimes, encodeMark, encodeSendTimes, markIn, sendTimesIn } from './time-batches.js';

const NOW = Date.UTC(2030, 0, 1);
const YEAR = 365 * 86_400_000;
const reset = timeResetOf({ from: NOW - 60_000, until: NOW + YEAR - 50_000 }, { end: NOW + YEAR, present: NOW });
const WRITER = streamWriterOf('stream.visits');

const retimed = (batch: Buffer, lastOffset = 100): Buffer => {
  stampBatch(batch, { firstOffset: asOffset(1), term: asTerm(1), logTime: asLogTime(NOW + YEAR), group: asGroupId(1) });
  const result = retimedBatch(batch, { reset, lastOffset });
  checkBatch(result);
  expect(batchLogTime(result)).toBe(NOW);
  return result;
};

test("a producer's batch gets a new log time, and keeps its timestamps", () => {
  const batch = encodeBatch([{ value: Buffer.from('1') }], { createTime: NOW + YEAR });
  expect(decodeRecords(retimed(batch))).toMatchObject([{ timestamp: NOW + YEAR }]);
});

test.each([false, true])(
  "a stream's bookmark goes back, and its records keep their timestamps (packed: %s)",
  (isPacked) => {
    const records = [NOW - 5, NOW + YEAR + 7].map((timestamp) => ({ timestamp, value: Buffer.alloc(20_000, 'a') }));
    const plain = encodeBookmarkedBatch(records, WRITER, { sequence: 2, time: NOW + YEAR - 10, rank: 9 });
    const batch = isPacked ? packBatch(plain) : plain;
    expect(batchIsPacked(batch)).toBe(isPacked);
    const result = retimed(batch);
    expect(batchBookmark(result)).toEqual({ sequence: 2, time: NOW - 10, rank: 9 });
    expect(decodeRecords(result)).toMatchObject(records);
  },
);

test('marks and send times go back, and the send times still belong to their batch', () => {
  const delays = { minMs: 0, maxMs: 0 };
  expect(markIn(retimed(encodeMark({ before: NOW + YEAR - 3, delays }, 2)))).toEqual({ before: NOW - 3, delays });
  const to = { sequence: 3, time: NOW + YEAR, rank: 1 };
  const times = encodeSendTimes([NOW + YEAR - 2, NOW - 9], WRITER, { from: { sequence: 2, time: 0, rank: 0 }, to });
  const batch = encodeBookmarkedBatch([{}, {}], WRITER, to);
  expect(decodeSendTimes(sendTimesIn(retimed(times))!, retimed(batch))).toEqual([NOW - 2, NOW - 9]);
});

test('a bookmark that has an offset keeps it, also if that is as great as a time', () => {
  const firstOffset = asOffset(NOW + YEAR);
  const record = encodeStartRecord('totals@2', {
    sequence: 2,
    stage: 'named',
    firstOffset,
    partitions: 1,
    migrates: false,
  });
  expect(batchBookmark(retimed(record, firstOffset)).time).toBe(firstOffset);
});
