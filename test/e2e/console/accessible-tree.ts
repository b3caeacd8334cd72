import { readFileSync, writeFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { expectSoon } from './console-page.js';

/** A page that has not changed for this long has finished loading. */
const SETTLED_MS = 3000;

const rewrite = process.env['TIDELINE_REWRITE_GOLDEN'] === '1';

/**
 * Compares the page's accessibility tree with `golden/NAME.yml`. Numbers and their units vary between runs, and are replaced by `#`.
 * TIDELINE_REWRITE_GOLDEN=1 rewrites the files.
 */
export const expectAccessibleTree = async (page: Page, name: string, selector = 'main'): Promise<void> => {
  const file = `test/e2e/console/golden/${name}.yml`;
  const read = async (): Promise<string> =>
    `${(await page.locator(selector).ariaSnapshot()).replace(/(?<!level=)\d[\d,.:]*( [KMG]?i?B\b)?/g, '#')}\n`;
  if (rewrite) {
    let [before, now] = ['', await read()];
    for (; now !== before; [before, now] = [now, await read()]) await page.waitForTimeout(SETTLED_MS);
    writeFileSync(file, now);
  }
  await expectSoon(read, readFileSync(file, 'utf8'));
};
