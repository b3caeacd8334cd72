import { expect, test } from '@jest/globals';
import { lineOf, wordsOf } from './collections';

test('a command line keeps quoted words whole, and gives back the words that it was made of', () => {
  expect(wordsOf(' hset  "two words" {"a":1} ""')).toEqual(['hset', 'two words', '{"a":1}', '']);
  expect(() => wordsOf('hset "open')).toThrow('not a whole text in quotes');
  const words = ['plain', '', 'a b', '"', 'a"b', 'line\nbreak', '\\', '\u0000'];
  expect(wordsOf(lineOf(words))).toEqual(words);
});
