import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { verifyBackup } from '#backup';
import { nodeFileSystem } from '#storage';
import { askTideline } from '../../support/command-line.js';
import { startReleaseNode, unpack, type ReleaseNode } from '../release-node.js';

describe('a backup of release 0.3.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-0.3.0-'));
  const [root, dataDir] = [join(folder, 'backup'), join(folder, 'data')];
  let node: ReleaseNode;

  const get = (path: string, login = 'root:stored password'): Promise<Response> =>
    fetch(`http://127.0.0.1:${node.basePort}/v1${path}`, { headers: { authorization: `Basic ${btoa(login)}` } });
  const json = async (path: string): Promise<unknown> => (await get(path)).json();

  beforeAll(async () => {
    unpack('test/releases/0.3.0/backup', root);
    await askTideline(['restore', root, '--data-dir', dataDir]);
    node = await startReleaseNode(['dist/test/releases/0.1.0/node.js', '--data-dir', dataDir]);
  });
  afterAll(async () => {
    await node.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  test('has two whole runs', async () => {
    expect(await verifyBackup({ fs: nodeFileSystem, root })).toMatchObject({
      ok: true,
      runs: [{ ok: true }, { ok: true }],
    });
  });

  test('has the records of both runs at their offsets', async () => {
    expect(await json('/topics/default/records?from=earliest')).toMatchObject({
      records: [
        { offset: 3, value: 5 },
        { offset: 5, value: 6 },
      ],
    });
  });

  test('has the view, the projection and the archive of its trimmed log', async () => {
    expect(await json('/views/orders/entries/o1')).toEqual({ customer: 'ann', cents: 70 });
    expect(await json('/views/order-totals/entries/o1')).toEqual({ customer: 'ann', cents: 570 });
    expect(await json('/views/orders/archive')).toMatchObject({ entries: [{ key: 'cart', value: 'tea' }] });
  });

  test('has its user', async () => {
    expect((await get('/topics', 'root:another password')).status).toBe(401);
  });
});
