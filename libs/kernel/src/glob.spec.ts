import { expect, test } from '@jest/globals';
import { GlobMatcher, fixedPrefixOf } from './glob.js';

const matches = (pattern: string, text: string): boolean =>
  new GlobMatcher().matches(Buffer.from(pattern), Buffer.from(text));

test.each([
  ['', ''],
  ['*', ''],
  ['a*c*e', 'abcde'],
  ['a**', 'a'],
  ['h?llo', 'hallo'],
  ['h[ae]llo', 'hello'],
  ['h[^e]llo', 'hallo'],
  ['h[b-a]llo', 'hallo'],
  ['a\\*', 'a*'],
  ['[\\]]', ']'],
  ['[a', 'a'],
])('%j matches %j', (pattern, text) => {
  expect(matches(pattern, text)).toBe(true);
});

test.each([
  ['', 'a'],
  ['a*c', 'ab'],
  ['h?llo', 'hllo'],
  ['h[^e]llo', 'hello'],
  ['a\\*', 'ab'],
  ['a', 'aa'],
])('%j does not match %j', (pattern, text) => {
  expect(matches(pattern, text)).toBe(false);
});

test('a pattern with many stars does not backtrack exponentially', () => {
  expect(matches(`${'a*'.repeat(50)}b`, 'a'.repeat(5000))).toBe(false);
});

test('the fixed prefix of a pattern ends at its first wildcard', () => {
  expect(
    ['user:*', 'a\\*b[cd]', 'plain', '?'].map((pattern) => fixedPrefixOf(Buffer.from(pattern)).toString()),
  ).toEqual(['user:', 'a*b', 'plain', '']);
});

test.each([
  ['a run of stars', '*'.repeat(2000)],
  ['a long class', `*[${'b'.repeat(2000)}]`],
  ['a long text that nearly matches', `*${'a'.repeat(50)}b`],
])('the matches of one command share a limit, which %s reaches', (_, pattern) => {
  const matchAll = (given: string): void => {
    const glob = new GlobMatcher(10_000);
    for (let i = 0; i < 1000; i++) glob.matches(Buffer.from(given), Buffer.from('a'.repeat(100)));
  };
  expect(() => matchAll(pattern)).toThrow('steps: use a shorter pattern');
  expect(() => matchAll('*aaa[b-d]*')).not.toThrow();
});
