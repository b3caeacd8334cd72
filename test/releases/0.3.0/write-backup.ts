/**
 * Wrote the backup beside this file. In a checkout of the release:
 *
 *     npm run build && node dist/test/releases/0.3.0/write-backup.js test/releases/0.3.0/backup
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { askTideline } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { pack, startReleaseNode } from '../release-node.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const [dataDir, backup] = [join(folder, 'data'), join(folder, 'backup')];
// The application of 0.1.0, with its projection, runs on this release.
const options = ['--data-dir', dataDir, '--topics', 'default,orders+archive', '--snapshot-interval-ms', '1000'];
const node = await startReleaseNode(['dist/test/releases/0.1.0/node.js', ...options]);
const backUp = (env = {}): Promise<unknown> =>
  askTideline(['backup', backup, '-a', `127.0.0.1:${node.basePort + 1}`], env);
const append = (topic: string, ...records: object[]): Promise<unknown> =>
  node.ask('POST', `/v1/topics/${topic}/records`, { records });
const item = (key: string, cents: number) => ({ key, type: 'item-added', value: { customer: 'ann', cents } });

await append('orders', item('o1', 500), { key: 'cart', value: 'tea', ttlMs: 1 });
await untilTrue('the cart to be archived', async () =>
  JSON.stringify(await node.ask('GET', '/v1/views/orders/archive')).includes('cart'),
);
await node.ask('PATCH', '/v1/topics/orders', { retention: { ms: 1000 } });
await untilTrue(
  'the log to be trimmed',
  async () => {
    // A read moves the log on, so that later snapshots cover the whole segment.
    await node.ask('GET', '/v1/views/orders/entries');
    return !existsSync(join(dataDir, 'group-0000000002/00000000000000000001.log'));
  },
  60_000,
);
await node.ask('PATCH', '/v1/topics/orders', { retention: { ms: null } });
await append('default', { key: 'price', value: 5 });
await backUp();

await append('orders', item('o1', 70));
await append('default', { key: 'price', value: 6 });
await node.ask('POST', '/v1/users', { name: 'root', password: 'stored password', allow: ['admin'] });
await backUp({ TIDELINE_USER: 'root', TIDELINE_PASSWORD: 'stored password' });
await node.stop();
pack(backup, process.argv[2]);
rmSync(folder, { recursive: true });
