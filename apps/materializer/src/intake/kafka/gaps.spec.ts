import { expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { endOfTail } from './gaps.js';

/** Kafka has deleted its offsets up to 9, and the saved position is at its offset 4. */
const reasonAfter = (replayedTo: number): string =>
  endOfTail(
    { partition: 0, fetched: 5, next: 5, replayedTo },
    new TidelineError('offset-out-of-range', 'deleted', { details: { logStartOffset: 11 } }),
  ).message;

test('says that deleted records were not read if the topic lacks the last of them', () => {
  expect(reasonAfter(9)).toBe('Kafka has deleted the offsets 4 to 9 of partition 0 before they were read');
});

test('says that deleted records only may be missing if an earlier run has appended the last of them', () => {
  expect(reasonAfter(10)).toMatch(/^Kafka has deleted the offsets 4 to 9 of partition 0\. .*so some may be missing$/);
});
