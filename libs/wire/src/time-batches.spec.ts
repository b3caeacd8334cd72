import { expect, test } from '@jest/globals';
import { NO_BOOKMARK, sequenceAfter } from './bookmark.js';
import { encodeTimeNote, packedSettings, timeNoteIn, type TimeSettings } from './time-batches.js';

const OF_060: TimeSettings = {
  delayMs: 30 * 86_400_000,
  isExact: true,
  isRestamped: false,
  followsCommits: false,
  reachesState: true,
  hasValues: false,
};

test('the settings of 0.6.0 keep their number, and a note tells them from those that know fast clocks', () => {
  expect(packedSettings(OF_060)).toBe(1 + 2 + 16 + 64 * OF_060.delayMs);
  const later: TimeSettings = { ...OF_060, knowsFastClocks: true };
  for (const [firstSettings, settings] of [
    [OF_060, later],
    [later, OF_060],
  ]) {
    const note = { mode: 'live', time: 5, followsFirstRule: false, firstSettings, settings } as const;
    expect(timeNoteIn(encodeTimeNote('stream.s', note, sequenceAfter(NO_BOOKMARK)), 'stream.s')).toStrictEqual(note);
  }
});
