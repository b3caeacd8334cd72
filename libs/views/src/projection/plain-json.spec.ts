import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { parseJson } from '#maps';
import { readPlainJson } from './plain-json.js';

const SAMPLE = '{"user":"a b","at":1790000000000,"n":[-0,0.25,10,[],{}],"1":true,"":false,"user":null}';

/** Returns whether the text is plain. */
const expectAsParsed = (text: string): boolean => {
  const bytes = Buffer.from(text, 'latin1');
  const value = readPlainJson(bytes);
  if (value === undefined) return false;
  expect({ text, value }).toEqual({ text, ...parseJson(bytes) });
  expect(JSON.stringify(value)).toBe(JSON.stringify(JSON.parse(text)));
  return true;
};

test('plain JSON is read, and whatever a check would refuse or change is declined', () => {
  expect([SAMPLE, 'null', '""', '999999999999999', '{"Aa":1,"BB":2}'].every(expectAsParsed)).toBe(true);
  const unsafe = ['__proto__', 'constructor', 'prototype'].map((name) => `{"${name}":1}`);
  const others = ['', '1e999', '9007199254740993', '"\xff"', '['.repeat(65) + ']'.repeat(65)];
  expect([...unsafe, ...unsafe, ...others].filter(expectAsParsed)).toEqual([]);
});

test('a text with any one mistake is declined, or read as JSON.parse reads it', () => {
  let read = 0;
  for (let at = 0; at <= SAMPLE.length; at++)
    for (const char of ['', ...'"\\,:-+.01e[]{} \n\0\x7f\xc3'.split('')])
      for (const rest of [at, at + 1, SAMPLE.length])
        if (expectAsParsed(SAMPLE.slice(0, at) + char + SAMPLE.slice(rest))) read++;
  expect(read).toBeGreaterThan(SAMPLE.length);
});

test('decimal fractions are rounded as JSON.parse rounds them', async () => {
  const fractions = fc.stringMatching(/^-?(0\.\d{10,13}|[1-9]\d{0,6}\.\d{1,7})$/);
  await fc.assert(
    fc.property(fractions, (text) => void expect(readPlainJson(Buffer.from(text))).toBe(JSON.parse(text))),
    { numRuns: 2000 },
  );
});
