/**
 * Wrote the backup beside this file. In a checkout of the release with today's test/releases:
 *
 *     npm run build && node dist/test/releases/0.6.0/write-backup.js test/releases/0.6.0/backup
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askTideline } from '../../support/command-line.js';
import { pack } from '../release-node.js';
import { writeHistory } from './history.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const backup = join(folder, 'backup');
await writeHistory(folder, ({ basePort }) => askTideline(['backup', backup, '-a', `127.0.0.1:${basePort + 1}`]));
rmSync(process.argv[2], { recursive: true, force: true });
pack(backup, process.argv[2]);
rmSync(folder, { recursive: true });
