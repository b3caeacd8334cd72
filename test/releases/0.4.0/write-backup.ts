/**
 * Wrote the backup beside this file. In a checkout of the release with today's test/releases:
 *
 *     npm run build && node dist/test/releases/0.4.0/write-backup.js test/releases/0.4.0/backup
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askTideline, runTideline } from '../../support/command-line.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { pack } from '../release-node.js';
import { writeViews } from './contents.js';
import { writeHistory } from './history.js';
import { Shop } from './shop.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const backup = join(folder, 'backup');
const given = { views: writeViews(folder, 1), 'snapshot-interval-ms': '1000' };
const cluster = await startRealCluster({ killable: 'all', nodes: 1, split: true, given });
try {
  const { launcher, directory, addresses } = cluster;
  const hosts = launcher.processes.filter(({ app }) => app === 'materializer');
  const shop = new Shop(launcher.gateways[0].basePort);
  await writeHistory(shop, join(directory, 'raft-log-1'), async () => {
    for (const host of hosts) await host.stop();
    writeViews(folder, 2);
    for (const host of hosts) host.start();
    await launcher.ready(60_000);
    return shop;
  });
  await untilTrue('the stream to catch up', async () => (await shop.values('running-totals', 'ann')).length === 4);
  await askTideline(['backup', backup, '-a', addresses[0]]);

  // Without the hosts of its views the trimmed topic is not saved, so the second manifest has format 2.
  await shop.ask('POST', '/v1/topics/accounts/records', { records: [{ key: 'bob', value: 50 }] });
  for (const host of hosts) await host.stop('SIGKILL');
  const { code, stderr } = await runTideline(['backup', backup, '--timeout', '3s', '-a', addresses[0]]);
  if (code !== 4) throw new Error(`the second run has ended with ${code}: ${stderr}`);
} finally {
  await cluster.stop();
}
rmSync(process.argv[2], { recursive: true, force: true });
pack(backup, process.argv[2]);
rmSync(folder, { recursive: true });
