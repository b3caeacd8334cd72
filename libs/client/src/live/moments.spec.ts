import { expect, test } from '@jest/globals';
import { momentOf, type AnswerTimes } from './moments.js';

const atomic = (askedAt: number, answeredAt: number): AnswerTimes => ({
  askedAt,
  answeredAt,
  isAtomic: true,
  held: null,
});
const proven = (from: number, until: number): AnswerTimes => ({ ...atomic(from - 1, from), held: { from, until } });

test.each<[string, AnswerTimes[], number | null]>([
  ['one answer of one partition is of one moment', [atomic(3, 4)], 4],
  ['one answer of several partitions needs a proof', [{ ...atomic(3, 4), isAtomic: false }], null],
  ['two answers need a proof', [atomic(3, 6), atomic(4, 5)], null],
  ['spans that overlap have a moment', [proven(3, 8), proven(6, 9)], 6],
  ['spans that follow each other have none', [proven(3, 5), proven(6, 9)], null],
  ['a span may cover the request of an answer without a proof', [proven(3, 9), atomic(5, 6)], 6],
  ['a span that begins during that request does not', [proven(6, 9), atomic(4, 7)], null],
  ['a span that ends during that request does not', [proven(3, 5), atomic(4, 7)], null],
  ['a moment before the last result does not count', [proven(0, 1)], null],
])('%s', (_, answers, moment) => {
  expect(momentOf(answers, 2)).toBe(moment);
});
