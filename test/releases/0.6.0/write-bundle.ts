/**
 * Wrote the bundle of views beside this file. In a checkout of the release with today's test/releases:
 *
 *     npm run build && node dist/test/releases/0.6.0/write-bundle.js test/releases/0.6.0/bundle
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askTideline } from '../../support/command-line.js';
import { pack } from '../release-node.js';

const VIEWS = `import { sum, table } from 'tideline/views';

const PERCENT = 20;
const taxOf = ({ price }: { price: number }): number => (price * PERCENT) / 100;

export const taxes = table('default').aggregate({ total: sum(taxOf, { scale: 2 }) }).view({ name: 'taxes', version: 1 });`;

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const source = join(folder, 'views.ts');
const bundle = join(folder, 'bundle');
writeFileSync(source, VIEWS);
await askTideline(['bundle', source, '--out', bundle]);
rmSync(process.argv[2], { recursive: true, force: true });
pack(bundle, process.argv[2]);
rmSync(folder, { recursive: true });
