import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { restoreBackup, salvageDirectory } from '#backup';
import { topic } from '#views';
import { hasPostgres, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { backUpNode, offlineSite } from '../backup/test-backups.js';

const orders = topic('orders', { value: z.object({ cents: z.int() }), postgres: { table: 'orders' } });

(hasPostgres('the backup of followed topics') ? describe : describe.skip)('a cluster with a bound topic', () => {
  let [folder, live, root] = ['', '', ''];
  let server: PostgresServer;
  let node: TestNode | null = null;

  const start = async (
    dataDir: string,
    options: Record<string, string> = { postgres: server.url },
  ): Promise<TestNode> =>
    (node = await startTestNode({
      views: [orders],
      options: { 'data-dir': dataDir, 'log-level': 'silent', ...options },
    }));
  const stop = async (): Promise<void> => {
    await node?.stop();
    node = null;
  };
  const centsOf = async (
    { client }: TestNode,
    consistency: 'linearizable' | 'stale' = 'linearizable',
  ): Promise<unknown[]> =>
    Promise.all(['1', '2'].map(async (key) => (await client.get('orders', key, { consistency }))?.value.toString()));
  const expectBound = async ({ client }: TestNode): Promise<void> => {
    expect((await client.describe()).topics.map(({ name, intake }) => [name, intake]).toSorted()).toEqual([
      ['default', undefined],
      ['orders', 'postgres'],
    ]);
    await expect(client.set('orders', '3', '{"cents":3}')).rejects.toMatchObject({ code: 'method-not-allowed' });
  };

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
    [live, root] = [join(folder, 'live'), join(folder, 'backup')];
    server = await startPostgres();
    await server.sql('CREATE TABLE orders (id int PRIMARY KEY, cents int); INSERT INTO orders VALUES (1, 1)');
    const first = await start(live);
    expect(await centsOf(first)).toEqual(['{"cents":1}', undefined]);
    await backUpNode(first, root);
    await server.sql('DELETE FROM orders; INSERT INTO orders VALUES (2, 2)');
    expect(await centsOf(first)).toEqual([undefined, '{"cents":2}']);
    await stop();
  });
  afterEach(stop);
  afterAll(async () => {
    await stop();
    await server?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  test('is restored with its binding, which also holds on a node without --postgres', async () => {
    const dataDir = join(folder, 'restored');
    expect(await restoreBackup({ ...offlineSite(dataDir), root, until: null })).toMatchObject({ topics: 2 });
    const alone = await start(dataDir, {});
    await expectBound(alone);
    expect(await centsOf(alone, 'stale')).toEqual(['{"cents":1}', undefined]);
    await stop();
    expect(await centsOf(await start(dataDir))).toEqual([undefined, '{"cents":2}']);
  });

  test('is salvaged with its binding', async () => {
    await salvageDirectory({ ...offlineSite(live), confirm: async () => undefined });
    await expectBound(await start(live, {}));
  });
});
