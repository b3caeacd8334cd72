import { describe, expect, test } from '@jest/globals';
import { TextReader } from './text-reader.js';

const TEXT = '{"id":1,"t":"café 🌊"}\n{"id":2}\n';
const bigEndian = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16();

const textOf = (bytes: Buffer, chunkBytes: number): string => {
  const reader = new TextReader();
  let text = '';
  for (let at = 0; at < bytes.length; at += chunkBytes) text += reader.push(bytes.subarray(at, at + chunkBytes));
  return text + reader.end();
};

describe('imported text', () => {
  test('decodes the same from UTF-8 and UTF-16, with or without a byte-order mark, however it is chunked', () => {
    const files = {
      'UTF-8': Buffer.from(TEXT),
      'UTF-8 with a mark': Buffer.from(`\ufeff${TEXT}`),
      'UTF-16': Buffer.from(TEXT, 'utf16le'),
      'UTF-16 with a mark': Buffer.from(`\ufeff${TEXT}`, 'utf16le'),
      'UTF-16BE': bigEndian(TEXT),
      'UTF-16BE with a mark': bigEndian(`\ufeff${TEXT}`),
    };
    for (const [name, bytes] of Object.entries(files))
      for (const chunkBytes of [1, 3, 7, 1000]) expect([name, textOf(bytes, chunkBytes)]).toEqual([name, TEXT]);
    expect(textOf(Buffer.from('1'), 1)).toBe('1');
    expect(textOf(Buffer.alloc(0), 1)).toBe('');
  });

  test('in another encoding is refused with its line', () => {
    const latin1 = Buffer.from('{"a":1}\n{"a":2}\n{"a":"é"}\n', 'latin1');
    for (const chunkBytes of [4, 9, 1000]) expect(() => textOf(latin1, chunkBytes)).toThrow(/^line 3 is not UTF-8/);
    expect(() => textOf(Buffer.from([0xff, 0xfe, 0, 0, 0x31, 0, 0, 0]), 8)).toThrow('UTF-32');
    expect(() => textOf(Buffer.from('1\né').subarray(0, 3), 8)).toThrow(/^line 2: .* within a character/);
  });
});
