import { readFileSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { PAGES } from './pages.js';

test.each(Object.keys(PAGES))('%s is what `npm run reference` writes', async (path) => {
  expect(readFileSync(path, 'utf8')).toBe(await PAGES[path]());
});
