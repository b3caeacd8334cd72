/**
 * Wrote the data folder beside this file. In a checkout of the release with today's test/releases:
 *
 *     npm run build && node dist/test/releases/0.6.0/write-data.js test/releases/0.6.0/stored
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pack } from '../release-node.js';
import { writeHistory } from './history.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
await writeHistory(folder);
rmSync(process.argv[2], { recursive: true, force: true });
pack(join(folder, 'data'), process.argv[2]);
rmSync(folder, { recursive: true });
