import { expect, test } from '@jest/globals';
import { heldBytes } from '../../../../../libs/kernel/src/testing/index.js';
import { KnownScripts } from './known-scripts.js';

test('a cached script holds no memory beyond its text', () => {
  const { source } = new KnownScripts().add(Buffer.from('return 1'));
  expect(String(source)).toBe('return 1');
  expect(heldBytes([source])).toBe(source.length);
});
