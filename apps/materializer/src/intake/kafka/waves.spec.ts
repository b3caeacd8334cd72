import { expect, test } from '@jest/globals';
import { wavesOf } from './waves.js';

const LANES = [{}, {}, {}];

/** Each word is a key and its lane. The result has the words' indexes. */
const wavesIn = (words: string) =>
  wavesOf(
    words.split(' ').map(([key, lane], i) => ({ i, lane: LANES[Number(lane)], record: { key: Buffer.from(key) } })),
  ).map((wave) => wave.map((batch) => batch.map(({ i }) => i).join()).join(' '));

test('keys that stay in their lanes need one wave', () => {
  expect(wavesIn('a0 b1 a0 c2 b1')).toEqual(['0,2 1,4 3']);
});

test("a key's record in another lane comes a wave later, and so does the rest of that lane", () => {
  expect(wavesIn('b1 a0 a1 b1 c0 a2')).toEqual(['0 1,4', '2,3', '5']);
});

test('a key that keeps changing its lane needs few waves, and its last record comes last', () => {
  const waves = wavesIn(Array.from({ length: 1_000 }, (_, i) => `a${i % 3}`).join(' '));
  expect([waves.length, waves.at(-1)]).toEqual([10, '999']);
});
