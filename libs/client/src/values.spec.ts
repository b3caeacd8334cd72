import { describe, expect, test } from '@jest/globals';
import { keyBytes, passingKeyBytes } from './values.js';

describe('passingKeyBytes', () => {
  const texts = [
    '',
    'a',
    'order-17',
    '~'.repeat(64),
    '~'.repeat(65),
    'ключ',
    'a\u0080',
    '\u007f',
    'naïve',
    '🜁',
    'x'.repeat(5000),
  ];

  test.each(texts)('gives the same bytes as keyBytes (%#)', (text) => {
    passingKeyBytes('something longer that was there before it, of sixty chars or so.');
    expect(Buffer.from(passingKeyBytes(text))).toEqual(Buffer.from(keyBytes(text)));
  });

  test('returns a Buffer key unchanged', () => {
    const key = Buffer.from('k');
    expect(passingKeyBytes(key)).toBe(key);
  });
});
