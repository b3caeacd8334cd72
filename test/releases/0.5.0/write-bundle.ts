/**
 * Wrote the bundle of views beside this file. In a checkout of the release with today's test/releases:
 *
 *     npm run build && node dist/test/releases/0.5.0/write-bundle.js test/releases/0.5.0/bundle
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { askTideline } from '../../support/command-line.js';
import { pack } from '../release-node.js';

/** The application has a tiny validator of its own, because a bundle has a copy of every package. */
const FILES = {
  'package.json': '{ "name": "shop", "type": "module" }',
  'tsconfig.json': JSON.stringify({
    compilerOptions: { target: 'es2022', experimentalDecorators: true, paths: { '@shop/*': ['./src/*'] } },
  }),
  'node_modules/integer/package.json':
    '{ "name": "integer", "version": "1.0.0", "type": "module", "exports": "./index.js" }',
  'node_modules/integer/index.js': `
const validate = (value) => (Number.isInteger(value) ? { value } : { issues: [{ message: 'no integer' }] });
export const integer = { '~standard': { version: 1, vendor: 'integer', validate } };`,
  'src/currency.txt': 'EUR',
  'src/tax.json': '{ "percent": 20 }',
  'src/gross.ts': `
import tax from './tax.json';

export const gross = (cents: number): number => {
  if (cents < 0) throw new Error('a negative price');
  return cents + (cents * tax.percent) / 100;
};`,
  'src/views.ts': `
import { readFile } from 'node:fs/promises';
import { gross } from '@shop/gross';
import { integer } from 'integer';
import { Apply, View, fold, topic } from 'tideline/views';

const currency = await readFile(new URL('./currency.txt', import.meta.url), 'utf8');

export const sales = topic('sales', { events: { sold: integer } });
export const bills = fold(sales, {
  name: 'bills',
  version: 1,
  initial: { cents: 0, currency },
  on: { sold: (bill, cents) => ({ ...bill, cents: bill.cents + gross(cents) }) },
});

@View({ topic: 'sales', name: 'counts', version: 1 })
export class Counts {
  @Apply() any(count?: number) { return (count ?? 0) + 1; }
}`,
};

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const [shop, bundle] = [join(folder, 'shop'), join(folder, 'bundle')];
for (const [name, text] of Object.entries(FILES)) {
  mkdirSync(dirname(join(shop, name)), { recursive: true });
  writeFileSync(join(shop, name), text.trimStart());
}
await askTideline(['bundle', join(shop, 'src/views.ts'), '--out', bundle, '--include', join(shop, 'src/currency.txt')]);
rmSync(process.argv[2], { recursive: true, force: true });
pack(bundle, process.argv[2]);
rmSync(folder, { recursive: true });
