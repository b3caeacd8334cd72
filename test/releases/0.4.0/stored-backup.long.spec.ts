import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TIDELINE, runTideline, type Ended } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { startReleaseNode, unpack, type ReleaseNode } from '../release-node.js';
import { writeViews } from './contents.js';
import { Shop } from './shop.js';

describe('a backup of release 0.4.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-0.4.0-'));
  const [root, dataDir] = [join(folder, 'backup'), join(folder, 'data')];
  let restored: Ended;
  let node: ReleaseNode;
  let shop: Shop;

  beforeAll(async () => {
    unpack('test/releases/0.4.0/backup', root);
    restored = await runTideline(['restore', root, '--data-dir', dataDir]);
    node = await startReleaseNode([TIDELINE, 'start', '--data-dir', dataDir, '--views', writeViews(folder, 2)]);
    shop = new Shop(node.basePort);
  });
  afterAll(async () => {
    await node?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  test('is restored from an incomplete run, and names the partition that comes from the run before', async () => {
    expect(readFileSync(join(root, '000002/manifest.json'), 'utf8')).toMatch(/"format": ?2\b/);
    expect(restored).toMatchObject({ code: 0, stderr: expect.stringContaining('payments/0: restored as of') });
    expect(await shop.entry('accounts', 'bob')).toBe(50);
  });

  test('has the committed transactions of both kinds, and no aborted one', async () => {
    expect(await shop.entry('accounts', 'ann')).toBe(890);
    expect(await shop.values('payments', 'ann')).toEqual([{ cents: 10 }, { cents: 20 }]);
    expect(await shop.values('receipts', 'ann')).toEqual([200, 20]);
  });

  test('goes on with the migrated projection and the streams of its trimmed log', async () => {
    await shop.payFromAccount('ann', { cents: 1, left: 889 });
    expect(await shop.entry('totals', 'ann')).toEqual({ migrated: 300, cents: 331 });
    await untilTrue('the next total', async () => (await shop.values('running-totals', 'ann')).length > 4);
    expect(await shop.values('running-totals', 'ann')).toEqual([100, 300, 310, 330, 331]);
  });
});
