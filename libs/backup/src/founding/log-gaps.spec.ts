import { expect, test } from '@jest/globals';
import { resetOfRightLog, type TimeReset } from '#kernel';
import { LogGaps } from './log-gaps.js';

const HOUR = 3_600_000;
const START = Date.UTC(2030, 0, 1);
const at = (hours: number): number => START + hours * HOUR;

/** Each log is a list of hours. */
const resetOf = (logs: readonly (readonly number[])[], present: number): TimeReset => {
  const gaps = new LogGaps();
  for (const hours of logs.flat()) gaps.note(at(hours));
  return gaps.resetTo(present);
};

test('the times before the leap stay, and those after it keep their distances', () => {
  const reset = resetOf(
    [
      [0, 1, 1002, 1004],
      [0.5, 1001, 1005],
    ],
    at(6),
  );
  expect(reset).toMatchObject({ gap: { from: at(1), until: at(1001) }, backMs: 999 * HOUR, earlierBackMs: 0 });
  expect([0, 1, 1001, 1002, 1005].map(at).map(reset.logTimeOf)).toEqual([0, 1, 2, 3, 6].map(at));
});

test('an expiry within the leap is in the past afterwards, whereas a right timestamp within it stays', () => {
  const { logTimeOf, streamTimeOf } = resetOf([[1, 1001, 1005]], at(6));
  expect([1.5, 4, 500].map(at).map(logTimeOf)).toEqual([1.5, 2, 2].map(at));
  expect([1.5, 4, 500].map(at).map(streamTimeOf)).toEqual([1.5, 4, 2].map(at));
});

test('a longer pause before the leap is left as it is', () => {
  const reset = resetOf([[0, 48, 49, 51.5, 52]], at(50));
  expect(reset).toMatchObject({ gap: { from: at(49), until: at(51.5) }, earlierBackMs: 0 });
});

test("a time that has passed stays if it may be another log's, or that of a log which is right", () => {
  const reset = resetOf([[0, 2.5, 3, 3.5, 4, 4.5, 5, 5.5, 6]], at(4));
  expect([3, 5].map(at).map(reset.logTimeOf)).toEqual([1, 3].map(at));
  expect([3, 5].map(at).map(reset.foreignTimeOf)).toEqual([3, 3].map(at));
  expect(resetOfRightLog(reset).logTimeOf(at(3))).toBe(at(3));
});

test('without a gap that is long enough, the earlier times go back by the rest and keep their order', () => {
  const reset = resetOf([[0, 1, 3, 4]], at(1));
  expect(reset).toMatchObject({ gap: { from: at(1), until: at(3) }, earlierBackMs: HOUR + 1_000 });
  expect([0, 1, 3, 4].map(at).map(reset.logTimeOf)).toEqual([at(-1) - 1_000, at(0) - 1_000, at(0), at(1)]);
});

test('a gap that is a few seconds too short leaves log time that far ahead', () => {
  const reset = resetOf([[0, 1000]], at(0) - 2_000);
  expect(reset).toMatchObject({ present: at(0) + 1_000, earlierBackMs: 0 });
});
