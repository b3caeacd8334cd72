import { buildProgram } from '../../apps/cli/src/main.js';
import { CLIENT_PAGE, VIEWS_PAGE } from './api-outline.js';
import { ApiPages } from './api-pages.js';
import { cliPage } from './cli-page.js';
import { nodePage } from './node-page.js';
import { commandsPage } from './commands-page.js';
import { restPage } from './rest-page.js';

let api: ApiPages | undefined;
/** The compiler reads the sources once for both pages. */
export const apiPages = (): ApiPages => (api ??= new ApiPages());

/** The generated pages by their paths. `npm run reference` writes them, and reference.long.spec.ts fails when one is stale. */
export const PAGES: Readonly<Record<string, () => string | Promise<string>>> = {
  'docs/reference.md': nodePage,
  'docs/reference/client.md': () => apiPages().markdownOf(CLIENT_PAGE),
  'docs/reference/views.md': () => apiPages().markdownOf(VIEWS_PAGE),
  'docs/reference/cli.md': () => cliPage(buildProgram()),
  'docs/reference/rest.md': restPage,
  'docs/reference/commands.md': commandsPage,
};
