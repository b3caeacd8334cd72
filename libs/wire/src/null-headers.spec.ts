import { expect, test } from '@jest/globals';
import { headersWithout, nullableHeaders, storedHeaders } from './null-headers.js';

test('a null header stays null, and an empty one empty, when a header before them is removed', () => {
  const kept = [
    { name: 'null', value: null },
    { name: 'empty', value: Buffer.alloc(0) },
  ];
  const stored = storedHeaders([{ name: 'content-type', value: Buffer.from('text/plain') }, ...kept]);
  expect(nullableHeaders(headersWithout(stored, ({ name }) => name === 'content-type'))).toEqual(kept);
});
