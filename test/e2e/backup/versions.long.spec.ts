import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Doors } from '#apps/gateway';
import { ViewHost } from '#apps/materializer';
import { StandaloneModule } from '#apps/standalone';
import { restoreBackup } from '#backup';
import { openCatalog } from '#catalog';
import { createApp, loadOptions, openPlatform } from '#platform';
import { Apply, View, expiring, type ViewEvent, type ViewOptions, type ViewType } from '#views';
import { runTideline } from '../../support/command-line.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { callRest } from '../repartition/split-node.js';
import { backUpNode, offlineSite, trim } from './test-backups.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
let restores = 0;
let node: TestNode;
let stopNode: (() => Promise<void>) | null = null;

const totals = (version: number, options: Partial<ViewOptions<number, number>> = {}): ViewType => {
  @View<number, number>({ topic: 'sales', name: 'totals', version, archive: true, ...options })
  class Totals {
    @Apply('sold')
    add(total: number | null, { bytes, ttlMs }: ViewEvent) {
      return expiring((total ?? 0) + Number(String(bytes)) * version, ttlMs);
    }
  }
  return Totals;
};
const migrating = totals(2, { migrate: { from: totals(1), state: (old) => 2 * old } });
const recent = totals(1, { name: 'recent' });

const dataDirOf = (): string => join(folder, `data-${restores}`);
const catalogOf = (): string => `sqlite:${join(dataDirOf(), 'catalog.sqlite')}`;
const optionsOf = () => ({ 'data-dir': dataDirOf(), 'catalog-url': catalogOf(), 'snapshot-interval-ms': '1000' });
const restart = async (...views: ViewType[]): Promise<void> => {
  await stop();
  node = await startTestNode({ topics: ['sales:2'], views, options: optionsOf() });
  stopNode = node.stop;
};
const stop = async (): Promise<void> => {
  await stopNode?.();
  stopNode = null;
};
/** Starts a node whose view is rejected, which `startTestNode` refuses to do, and returns its address. */
const restartRejected = async (...views: ViewType[]): Promise<string> => {
  await stop();
  const given = { ...optionsOf(), 'base-port': '0', durability: 'os', 'log-level': 'silent' };
  const argv = Object.entries(given).map(([name, value]) => `--${name}=${value}`);
  const platform = openPlatform(loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' }));
  const app = await createApp(platform, StandaloneModule.forRoot(platform, { views }));
  stopNode = () => app.close();
  await app.listen(0, '127.0.0.1');
  const { hosted } = app.get(ViewHost, { strict: false });
  await untilTrue('the rejection', async () => hosted.problems.some(({ code }) => code === 'view-rejected'));
  return `127.0.0.1:${app.get(Doors, { strict: false }).portOf('native')}`;
};
/** Restores a backup of the node into the data directory of the next start. */
const restore = async (address: string): Promise<void> => {
  const root = join(folder, `backup-${restores++}`);
  expect((await backUpNode({ address }, root)).unsaved).toEqual([]);
  const site = { ...offlineSite(dataDirOf(), node.clock), openCatalog: () => openCatalog(catalogOf()) };
  await restoreBackup({ ...site, root, until: null });
};
const sell = (key: string, amount: number, ttlMs?: number): Promise<unknown> =>
  node.client.append('sales', [{ key, type: 'sold', value: String(amount), ...(ttlMs && { ttlMs }) }]);
const read = (view: string): Promise<unknown[]> =>
  Promise.all(['a', 'd'].map((key) => node.client.view(view).get(key)));

beforeAll(async () => {
  await restart(totals(1));
  await Promise.all([sell('a', 1), sell('d', 2), sell('brief', 3, 1)]);
  await trim(node, 'sales');
  await sell('a', 10);
});

afterAll(async () => {
  await stop();
  rmSync(folder, { recursive: true });
});

test('view list and view describe say which version is rejected', async () => {
  const printed = async (address: string, ...args: string[]) =>
    (await runTideline(['-a', address, 'view', ...args])).stdout;
  const beside = await printed(await restartRejected(totals(1), totals(2)), 'list');
  expect(beside).toMatch(/^totals .* 1 +live +version 2: rejected/m);
  const alone = await printed(await restartRejected(totals(2)), 'describe', 'totals');
  expect(alone).toMatch(/^state +rejected$[^]*^rejection +version 2 would forget.*\n$/m);
  expect(alone).not.toContain('(none)');
});

test("a backup beside a rejected version has its predecessor's states and archive", async () => {
  await expect(restart(totals(2))).rejects.toMatchObject({ code: 'bad-option' });
  await restore(await restartRejected(totals(2)));
  await restartRejected(totals(2));
  await restart(totals(1));
  expect(await read('totals')).toEqual([11, 2]);
  expect(JSON.stringify(await callRest(node, 'GET', '/views/totals/archive'))).toContain('brief');
});

test('a migrated version and a view of the retained log come back as they were, also without migrate', async () => {
  await restart(migrating, recent);
  await untilTrue('version 2', async () => (await read('totals'))[0] === 22);
  await sell('d', 100);
  const answers = async (): Promise<unknown[]> => [
    await read('totals'),
    await read('recent'),
    (await node.client.views()).map(({ projection }) => projection?.eventsSince),
  ];
  const before = await answers();
  expect(before).toEqual([[22, 204], [10, 100], expect.arrayContaining([expect.any(Number)])]);
  await restore(node.address);
  await restart(totals(2), recent);
  expect(await answers()).toEqual(before);
});
