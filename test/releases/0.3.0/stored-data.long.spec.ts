import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TIDELINE } from '../../support/command-line.js';
import { untilTrue } from '../../support/until-true.js';
import { startReleaseNode, unpack, type ReleaseNode } from '../release-node.js';
import { ORDERS, PRICES, VIEWS, placed } from './contents.js';

interface ShownRecord {
  readonly key: string;
  readonly value: unknown;
  readonly outcome?: string;
}

/** The folder was left by a node that was killed. Each test reads before it writes. */
describe('a data folder of release 0.3.0', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-0.3.0-'));
  const [dataDir, views] = [join(folder, 'data'), join(folder, 'views.ts')];
  let node: ReleaseNode;

  const start = async () => {
    node = await startReleaseNode([TIDELINE, 'start', '--data-dir', dataDir, '--views', views]);
  };
  const entry = (view: string, key: string) => node.ask('GET', `/v1/views/${view}/entries/${key}`);
  const records = async (topic: string, query = ''): Promise<ShownRecord[]> =>
    (await node.ask('GET', `/v1/topics/${topic}/records?from=earliest${query}`))['records'];
  const untilRecords = (topic: string, count: number) =>
    untilTrue(`${count} records in ${topic}`, async () => (await records(topic)).length >= count);

  beforeAll(async () => {
    unpack('test/releases/0.3.0/stored', dataDir);
    writeFileSync(views, VIEWS);
    await start();
  });
  afterAll(async () => {
    await node?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  test('has the latest records of a compacted topic whose log is trimmed', async () => {
    expect(await records('prices')).toMatchObject([
      ...PRICES.slice(1).map(({ key, value, timestamp, headers }) => ({
        key,
        value,
        timestamp: Number(timestamp),
        headers,
      })),
      { key: 'salt', value: { cents: 80 } },
    ]);
  });

  test('has both partitions of a split topic, and the states of their projection', async () => {
    const parts = [await records('orders', '&partition=0'), await records('orders', '&partition=1')];
    expect(parts.map(({ length }) => length > 0)).toEqual([true, true]);
    expect(parts.flat()).toHaveLength(2 * ORDERS.length);
    for (const key of ORDERS) {
      expect(await entry('orders', key)).toEqual({ customer: 'ann', cents: 20 });
      expect(await entry('totals', key)).toEqual({ customer: 'ann', cents: 120 });
    }
    expect(await entry('placed', 'all')).toEqual({ orders: 2 * ORDERS.length });
  });

  test('knows which writes were rejected, before and after the snapshot', async () => {
    expect((await records('default')).map(({ value }) => value)).toEqual(['ada']);
    expect((await records('default', '&raw=true')).map(({ value, outcome }) => [value, outcome])).toEqual([
      ['ada', 'applied'],
      ['bob', 'rejected'],
      ['eve', 'rejected'],
    ]);
  });

  test('goes on with expiredTo, and repeats no expiry', async () => {
    await untilRecords('abandoned', 3);
    expect((await records('abandoned')).map(({ key }) => key)).toEqual(['early', 'late', 'last']);
  });

  test('goes on with publishTo, and repeats no row', async () => {
    expect(await entry('revenue', 'ann')).toEqual({ customer: 'ann', cents: 720 });
    const before = await records('revenue-changes');
    expect(before.at(-1)).toMatchObject({ key: 'ann', value: { cents: 720 } });
    await node.ask('POST', '/v1/topics/orders/records', { records: [placed('o1', 5)] });
    await untilRecords('revenue-changes', before.length + 1);
    expect((await records('revenue-changes')).slice(before.length)).toMatchObject([{ value: { cents: 725 } }]);
  });

  test("has the same after a restart from this version's snapshots", async () => {
    const read = async () => [
      await Promise.all(['prices', 'default', 'abandoned', 'revenue-changes'].map((topic) => records(topic))),
      await Promise.all(ORDERS.map((key) => entry('totals', key))),
      await entry('placed', 'all'),
    ];
    const before = await read();
    for (const view of ['default', 'prices', 'totals']) await node.ask('POST', `/v1/views/${view}/snapshots`, {});
    await node.stop();
    await start();
    expect(await read()).toEqual(before);
  });
});
