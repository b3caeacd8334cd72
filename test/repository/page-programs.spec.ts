import { formatWithOptions } from 'node:util';
import { expect, test } from '@jest/globals';
import { transformSync } from 'esbuild';
import * as zod from 'zod';
import * as views from '#views/package';
import * as testing from '../../apps/package/src/testing.js';
import { PROGRAM_PAGES, programOf, promisedLinesOf } from './page-program.js';

const PACKAGES: Record<string, unknown> = { 'tideline/views': views, 'tideline/testing': testing, zod };

// `test/packages` checks the types of these programs.
test.each(PROGRAM_PAGES)('the examples of docs/%s.md print what their comments say', async (page) => {
  const program = programOf(page);
  const body = program
    .replaceAll(/^export |, type \w+(?=.* from ')/gm, '')
    .replaceAll(/^import (.*) from (.*);/gm, 'const $1 = packages[$2];');
  const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } };
  const { code } = transformSync(body, { loader: 'ts', tsconfigRaw });
  const printed: string[] = [];
  const log = (...parts: unknown[]) => printed.push(formatWithOptions({ breakLength: Infinity }, ...parts));
  await new Function('packages', 'console', `return (async () => {${code}})()`)(PACKAGES, { log });
  expect(printed).not.toEqual([]);
  expect(printed).toEqual(promisedLinesOf(program));
});
