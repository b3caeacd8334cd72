import { expect, test } from '@jest/globals';
import { ByteReader, asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { NO_BOOKMARK, encodeBookmarkedBatch, sequenceAfter, stampBatch } from '#wire';
import { SessionTable } from './session-table.js';

const YEAR_MS = 365 * 86_400_000;
const FIRST = { sequence: 2, time: 1000, rank: 2 ** 52 + 5 };

const batchOf = (writer: number, sequence: number): Buffer => {
  const batch = encodeBookmarkedBatch([{ value: Buffer.from('v') }], writer, { ...FIRST, sequence });
  stampBatch(batch, { firstOffset: asOffset(9), term: asTerm(1), logTime: asLogTime(1000), group: asGroupId(1) });
  return batch;
};

test('only the batch that follows a bookmark is appended, also after a checkpoint and a year', () => {
  const table = new SessionTable();
  table.apply(batchOf(7, 2));
  const restored = SessionTable.decode(new ByteReader(Buffer.concat(table.encode())));
  const verdictOf = (writer: number, sequence: number): string =>
    restored.check(batchOf(writer, sequence), asLogTime(YEAR_MS)).kind;
  expect([restored.bookmarks.of(7), restored.bookmarks.of(8)]).toEqual([FIRST, NO_BOOKMARK]);
  expect([2, 3, 4].map((sequence) => verdictOf(7, sequence))).toEqual(['refused', 'append', 'refused']);
  expect([verdictOf(8, 2), restored.idempotencyKeyCount]).toEqual(['append', 0]);
});

test('the sequence of a bookmark begins again after its greatest value', () => {
  expect(sequenceAfter({ ...FIRST, sequence: 2 ** 32 - 1 })).toBe(sequenceAfter(NO_BOOKMARK));
});
