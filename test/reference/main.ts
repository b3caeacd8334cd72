/** `npm run reference`: writes all generated pages of the manual. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { PAGES } from './pages.js';

for (const [path, generate] of Object.entries(PAGES)) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, await generate());
  console.log(path);
}
