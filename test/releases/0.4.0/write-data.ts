/**
 * Wrote the data folder beside this file. In a checkout of the release with today's test/releases:
 *
 *     npm run build && node dist/test/releases/0.4.0/write-data.js test/releases/0.4.0/stored
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TIDELINE } from '../../support/command-line.js';
import { pack, startReleaseNode, type ReleaseNode } from '../release-node.js';
import { connectProducer, writeViews } from './contents.js';
import { writeHistory } from './history.js';
import { Shop } from './shop.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const dataDir = join(folder, 'data');
const start = (version: 1 | 2, ...options: string[]): Promise<ReleaseNode> =>
  startReleaseNode([TIDELINE, 'start', '--data-dir', dataDir, '--views', writeViews(folder, version), ...options]);

let node = await start(1, '--snapshot-interval-ms', '1000');
try {
  const shop = await writeHistory(new Shop(node.basePort), dataDir, async () => {
    await node.stop();
    node = await start(2);
    return new Shop(node.basePort);
  });
  const producer = await connectProducer(node.basePort, 'till');
  const committed = await producer.transaction();
  await committed.sendOffsets({
    consumerGroupId: 'audit',
    topics: [{ topic: 'receipts', partitions: [{ partition: 0, offset: '4' }] }],
  });
  await committed.commit();
  const open = await producer.transaction();
  await open.send({ topic: 'receipts', messages: [{ key: 'ann', value: '7000' }] });
  await producer.disconnect();

  // Bob's spree has one payment in the snapshot and one in the log. It ends while no node runs.
  await shop.pay('bob', 1);
  for (const view of ['totals', 'stream.running', 'stream.first', 'stream.sprees']) {
    await shop.entry(view, 'bob');
    await shop.ask('POST', `/v1/views/${view}/snapshots`, {});
  }
  await shop.pay('bob', 2);
  if ((await shop.values('sprees', 'bob')).length > 0) throw new Error("Bob's spree has ended too early");
} finally {
  // A killed node leaves the most to its next start.
  await node.stop('SIGKILL');
}
rmSync(process.argv[2], { recursive: true, force: true });
pack(dataDir, process.argv[2]);
rmSync(folder, { recursive: true });
