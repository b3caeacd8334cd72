import { expect, test } from '@jest/globals';
import { bytesOnly } from './bytes';

test('a value counts as binary only if it has base64 and no text', () => {
  expect(bytesOnly({ value: '{ no json', valueBase64: 'eyBubyBqc29u' })).toBeUndefined();
  expect(bytesOnly({ valueBase64: '/wA=' })).toBe('/wA=');
});
