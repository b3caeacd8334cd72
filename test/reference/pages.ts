import { buildProgram } from '../../apps/cli/src/main.js';
import { cliPage } from './cli-page.js';
import { nodePage } from './node-page.js';

/** The generated pages by their paths. `npm run reference` writes them, and reference.spec.ts fails when one is stale. */
export const PAGES: Readonly<Record<string, () => string | Promise<string>>> = {
  'docs/reference.md': nodePage,
  'docs/reference/cli.md': () => cliPage(buildProgram()),
};
