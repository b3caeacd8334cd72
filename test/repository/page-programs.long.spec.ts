import { formatWithOptions } from 'node:util';
import { afterAll, expect, test } from '@jest/globals';
import * as api from '@opentelemetry/api';
import * as sdk from '@opentelemetry/sdk-trace-node';
import { transformSync } from 'esbuild';
import * as zod from 'zod';
import * as client from '#client';
import * as views from '#views/package';
import * as testing from '../../apps/package/src/testing.js';
import { PROGRAM_PAGES, programOf, promisedLinesOf } from './page-program.js';

const queryWarnings: string[] = [];
const startTestNode: typeof testing.startTestNode = (options) =>
  testing.startTestNode({ ...options, onQueryWarning: (text) => queryWarnings.push(text) });

const PACKAGES: Record<string, unknown> = {
  tideline: client,
  'tideline/views': views,
  'tideline/testing': { startTestNode },
  zod,
  '@opentelemetry/api': api,
  '@opentelemetry/sdk-trace-node': sdk,
};

// The page on tracing registers an SDK for the whole process.
afterAll(() => [api.trace, api.context, api.propagation].forEach((each) => each.disable()));

// `test/packages` checks the types of these programs.
test.each([...PROGRAM_PAGES, 'tracing'])('the examples of docs/%s.md print what their comments say', async (page) => {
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
  expect(queryWarnings.splice(0)).toEqual([]);
});
