import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TidelineClient, json } from '#client';
import { count, table, testViews } from '#views';
import { TIDELINE, askTideline } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { startReleaseNode, type ReleaseNode } from '../release-node.js';
import { ORDERS, VIEWS, placed } from './contents.js';

const EXPORTS = {
  index: 'DATA_TYPE_HEADER TailLineage appendIdempotently partsByPartition placeTogether withoutCondition',
  views: 'DerivedView Events Groups Table TestViews avg count countDistinct events max min sum table testViews top',
};

/**
 * What programs written against release 0.3.0 do, beyond those of earlier releases. These tests passed there as they are; a change of the
 * product never changes them, unless what 0.3.0 answered was wrong.
 */
describe('a program written against release 0.3.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-surface-'));
  let node: ReleaseNode;
  let client: TidelineClient;

  beforeAll(async () => {
    writeFileSync(join(folder, 'views.ts'), VIEWS);
    const options = ['--data-dir', join(folder, 'data'), '--views', join(folder, 'views.ts')];
    const limits = ['--memory-max', '256MiB', '--request-memory', '64MiB', '--durability', 'os'];
    node = await startReleaseNode([TIDELINE, 'start', ...options, ...limits, '--topics', 'orders,revenue-changes']);
    client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.basePort + 1}`] });
  });
  afterAll(async () => {
    await client?.close();
    await node?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const tideline = (...args: string[]) => askTideline([...args, '--address', `127.0.0.1:${node.basePort + 1}`]);
  const records = async (topic: string, query = ''): Promise<object[]> =>
    (await node.ask('GET', `/v1/topics/${topic}/records?from=earliest${query}`))['records'];

  test.each(Object.entries(EXPORTS))('imports its names from the entry point %s', async (entryPoint, names) => {
    const exported = Object.keys(await import(`../../../apps/package/src/${entryPoint}.js`));
    expect(exported).toEqual(expect.arrayContaining(names.split(' ')));
  });

  test('reads derived views and sorted indexes, also after a split', async () => {
    await node.ask('POST', '/v1/topics/orders/records', { records: ORDERS.map((key, i) => placed(key, i + 1)) });
    await client.alterTopic('orders', { partitions: 2 });
    expect((await client.describeTopic('orders')).partitions).toHaveLength(2);
    expect(await client.view('revenue').get('ann')).toEqual({ customer: 'ann', cents: 21 });
    expect(await node.ask('GET', '/v1/views/placed/entries/all')).toEqual({ orders: 6 });
    expect(await node.ask('GET', '/v1/views/revenue')).toMatchObject({
      kind: 'projection',
      derived: { publishTo: { topic: 'revenue-changes' } },
    });
    const largest = [];
    for await (const { key } of client.view('totals').range('cents', { from: 2, order: 'desc', limit: 2 }))
      largest.push(key);
    expect(largest).toEqual(['o6', 'o5']);
    expect(await node.ask('GET', '/v1/views/totals/entries?index=cents&from=2&to=4')).toMatchObject({
      entries: [{ key: 'o2' }, { key: 'o3' }],
    });
  });

  test('tests a derived view without a node', () => {
    const all = table('orders').aggregate({ orders: count() }).view({ name: 'all-orders', version: 1 });
    const views = testViews([all]);
    views.put('orders', 'o1', {});
    expect(views.rows(all)).toEqual({ all: { orders: 1 } });
  });

  test('consumes expiries, with retries and a topic for dead letters', async () => {
    for (const topic of ['abandoned', 'failed']) await tideline('topic', 'create', topic, '--view', 'none');
    await tideline('topic', 'create', 'carts', '--replicas', '1', '--expired-to', 'abandoned');
    await client.set('carts', 'ann', json({ item: 'tea' }), { ttlMs: 1 });
    const stop = new AbortController();
    const options = { retries: 1, backoffMs: 1, deadLetterTopic: 'failed', logger: { error: () => {} } };
    const consuming = client.consume('abandoned', { group: 'mail', signal: stop.signal, ...options }, () => {
      throw new Error('no mail today');
    });
    await untilTrue('the dead letter', async () => (await records('failed')).length > 0);
    stop.abort();
    await consuming;
    expect(await records('failed')).toMatchObject([
      { key: 'ann', type: 'expired', headers: { 'tideline-cause': 'expired', 'dead-letter-attempts': '2' } },
    ]);
  });

  test('compacts and trims topics, and shows rejected writes', async () => {
    await tideline('topic', 'create', 'prices', '--compact');
    await client.set('prices', 'tea', '5', { ifAbsent: true });
    await expect(client.set('prices', 'tea', '6', { ifAbsent: true })).rejects.toMatchObject({ outcome: 'rejected' });
    expect(await records('prices', '&raw=true')).toMatchObject([{ outcome: 'applied' }, { outcome: 'rejected' }]);
    await tideline('topic', 'create', 'clicks', '--view', 'none');
    await client.append('clicks', { value: 'old' });
    await tideline('topic', 'trim', 'clicks', '--before', 'latest', '--yes');
    expect(await records('clicks')).toEqual([]);
  });

  test('backs up, verifies and restores', async () => {
    const backup = join(folder, 'backup');
    await tideline('backup', backup);
    expect(await askTideline(['verify', backup])).toMatchObject({ ok: true, runs: [{ ok: true }] });
    const options = ['--data-dir', join(folder, 'restored'), '--until', new Date().toISOString()];
    expect(await askTideline(['restore', backup, ...options])).toMatchObject({ topics: 8, notes: [] });
    expect(await askTideline(['verify', join(folder, 'restored')])).toMatchObject({ ok: true });
  });
});
