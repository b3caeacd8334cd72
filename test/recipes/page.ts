import { expect } from '@jest/globals';
import { transformSync } from 'esbuild';
import * as zod from 'zod';
import * as views from '#views/package';
import { snippetsOf } from '../packages/page-steps.js';

export const RECIPES = 'examples/recipes/README.md';

/** Returns the TypeScript of docs/streams.md and of the recipes that continue it. */
export const streamsCode = (): string =>
  ['docs/streams.md', RECIPES].flatMap((page) => snippetsOf(page, 'ts')).join('\n');

/** Runs that code as one module, and returns its exports. Its topics get these settings. `test/packages` checks its types. */
export const runPage = (settings: { readonly partitions?: number } = {}): Record<string, views.Stream<unknown>> => {
  const topic = (name: string, options: object): unknown => views.topic(name, { ...settings, ...options } as never);
  const packages: Record<string, unknown> = { 'tideline/views': { ...views, topic }, zod };
  const { code } = transformSync(streamsCode(), { loader: 'ts', format: 'cjs' });
  const module = { exports: {} };
  new Function('module', 'require', 'expect', code)(module, (name: string) => packages[name], expect);
  return module.exports;
};
