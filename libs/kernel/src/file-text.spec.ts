import { expect, test } from '@jest/globals';
import { textOfFile } from './file-text.js';

test.each([
  ['UTF-8', Buffer.from('clé')],
  ['UTF-8 with a mark', Buffer.from('\ufeffclé')],
  ['UTF-16', Buffer.from('\ufeffclé', 'utf16le')],
  ['big-endian UTF-16', Buffer.from('\ufeffclé', 'utf16le').swap16()],
])('a file in %s gives its text', (_name, bytes) => {
  expect(textOfFile(bytes)).toBe('clé');
});
