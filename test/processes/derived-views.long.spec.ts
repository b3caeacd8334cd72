import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { ClusterLauncher, SERVERS, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { reservePorts } from '../support/free-ports.js';
import { separateMachines } from '../support/separate-machines.js';
import { untilTrue } from '../support/until-true.js';

/** A folder in which release 0.2.0 is built. */
const RELEASE = process.env['TIDELINE_TEST_RELEASE_020'];
const TOPICS = 'orders:3,changes:2,sent:2';
const WAIT_MS = 60_000;

const PROJECTION = `
import { Apply, View } from 'tideline/views';
@View({ topic: 'orders', name: 'last', version: 1 })
export class Last { @Apply() any(_, { value }) { return value; } }`;

/** While the file `wrong` exists, node 3 computes another sum, as impure code would. */
const viewsOf = (factor = 1, version = 1): string => `${PROJECTION}
import { existsSync } from 'node:fs';
import { count, events, sum, table } from 'tideline/views';
const isWrong = () => process.argv.join().includes('node-3') && existsSync(__dirname + '/wrong');
export const total = table('orders')
  .aggregate({ cents: sum(({ cents }) => (isWrong() ? 0 : ${factor} * cents)) })
  .join(events('orders').aggregate({ writes: count() }), (_, key) => key, (one, other) => ({ ...one, ...other }))
  .view({ name: 'total', version: 1 });
export const doubled = table('last').map(({ cents }) => 2 * ${factor} * cents).view({ name: 'doubled', version: 1, publishTo: 'changes' });
export const sent = events('orders')
  .keyBy((_, { key }) => key + '/${version}')
  .lookup(table('changes'), () => 'none', ({ cents }) => cents)
  .to('sent', { name: 'sent', version: ${version} })
  .aggregate({ sent: count() })
  .join(table('changes').aggregate({ published: count() }), (_, key) => key, (one, other) => ({ ...one, ...other }))
  .view({ name: 'downstream', version: 1 });`;

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const writeViews = (text: string) => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-derived-'));
  cleanups.push(() => rmSync(folder, { recursive: true, force: true }));
  const views = join(folder, 'views.ts');
  writeFileSync(views, text);
  return { folder, views };
};

const start = async ({ nodes = 1, split = false, dist = SERVERS, text = viewsOf(), given = {} }) => {
  const { folder, views } = writeViews(text);
  const ports = await reservePorts(nodes + 3);
  const options = { views, topics: TOPICS, 'log-level': 'warn', durability: 'os', ...given };
  const dataDir = join(folder, 'data');
  const launcher = new ClusterLauncher({ nodes, split, dataDir, basePort: ports.basePort, options });
  cleanups.push(ports.release, () => launcher.stop('SIGKILL'));
  for (const process of launcher.processes) process.dist = dist;
  await launcher.start(120_000);
  return { launcher, folder, views, shop: await Shop.at(launcher.gateways) };
};

/** Writes orders of one cent each, and knows what the views must show. */
class Shop {
  orders = 0;

  constructor(readonly client: TidelineClient) {}

  static async at(nodes: readonly LaunchedProcess[]): Promise<Shop> {
    const addresses = nodes.map(({ nativeAddress }) => nativeAddress);
    const client = await TidelineClient.connect({ addresses, timeoutMs: WAIT_MS });
    cleanups.push(() => client.close());
    return new Shop(client);
  }

  async order(): Promise<void> {
    await this.client.view('orders').set(`o${++this.orders}`, { cents: 1 });
  }

  /** After each write, the first answer of each node must have it. */
  async expectWritesIn(nodes: readonly LaunchedProcess[]): Promise<void> {
    for (const node of [...nodes, ...nodes]) {
      await this.order();
      expect(await read(node, 'downstream/entries/all')).toEqual({ sent: this.orders, published: this.orders });
      await this.order();
      expect(await read(node, 'total/entries/all')).toEqual({ cents: this.orders, writes: this.orders });
    }
  }

  async expectEachPublishedOnce(): Promise<void> {
    const published = async (): Promise<string[]> => {
      const pages = await Promise.all([0, 1].map((partition) => this.client.fetch('changes', { partition, from: 0 })));
      return pages.flatMap(({ records }) => records.map(({ key, value }) => `${String(key)}=${String(value)}`));
    };
    // Any replica answers a fetch, so a second one could get fewer records from a replica that is behind.
    let changes: string[] = [];
    await untilTrue('the changes', async () => (changes = await published()).length >= this.orders, WAIT_MS);
    expect(changes.sort()).toEqual(Array.from({ length: this.orders }, (_, i) => `o${i + 1}=2`).sort());
  }
}

/** Returns the first answer that is no refusal for the time being. */
const read = async ({ url }: LaunchedProcess, path: string): Promise<unknown> => {
  let answer!: Response;
  await untilTrue(path, async () => (answer = await fetch(`${url}/v1/views/${path}`)).status < 500, WAIT_MS);
  return answer.json();
};

test('on three nodes, reads have the last write and records arrive once, while each node is killed and gets a new version of a stream', async () => {
  const { launcher, shop, folder, views } = await start({ nodes: 3, given: { 'digest-interval-ms': '200' } });
  const nodes = launcher.gateways;
  writeFileSync(views, viewsOf(1, 2));
  for (const killed of nodes) {
    await shop.order();
    await killed.stop('SIGKILL');
    await shop.expectWritesIn(nodes.filter((node) => node !== killed));
    killed.start();
    await launcher.ready(120_000);
  }
  await shop.expectWritesIn(nodes);
  await shop.expectEachPublishedOnce();

  // A host whose digest is in the minority builds the view again.
  writeFileSync(join(folder, 'wrong'), '');
  await shop.order();
  const mismatch = /^tideline_view_digest_mismatches_total{.*view="total".*} [1-9]/m;
  const metrics = async (): Promise<string> => (await fetch(`${nodes[2].url}/metrics`)).text();
  await untilTrue('the mismatch', async () => mismatch.test(await metrics()), WAIT_MS);
  rmSync(join(folder, 'wrong'));
  const cents = async () => ((await read(nodes[2], 'total/entries/all')) as { cents: number }).cents;
  await untilTrue('the rebuilt view', async () => (await cents()) === shop.orders, WAIT_MS);
});

test('in a split cluster, the materializers feed each other and publish, although they are killed', async () => {
  const { launcher, shop } = await start({ split: true });
  await shop.expectWritesIn(launcher.gateways);
  const hosts = launcher.processes.filter(({ app }) => app === 'materializer');
  for (const host of hosts) await host.stop('SIGKILL');
  await shop.client.append('orders', [{ key: `o${++shop.orders}`, value: '{"cents":1}' }]);
  for (const host of hosts) host.start();
  await shop.expectWritesIn(launcher.gateways);
  await shop.expectEachPublishedOnce();
});

test('materializers resume the views of a file after a stop, and build only the one whose constant has changed', async () => {
  const textOf = (rate: number): string => `import { count, sum, table } from 'tideline/views';
const RATE = ${rate};
export const taxes = table('orders').aggregate({ cents: sum(({ cents }) => RATE * cents) }).view({ name: 'taxes', version: 1 });
export const counted = table('orders').aggregate({ rows: count() }).view({ name: 'counted', version: 1 });`;
  const { launcher, shop, views } = await start({
    split: true,
    text: textOf(17),
    given: { 'shutdown-timeout-ms': '60s' },
  });
  const [gateway] = launcher.gateways;
  const rows = () => Promise.all(['taxes', 'counted'].map((view) => read(gateway, `${view}/entries/all`)));
  await shop.order();
  expect(await rows()).toEqual([{ cents: 17 }, { rows: 1 }]);
  const hosts = launcher.processes.filter(({ app }) => app === 'materializer');
  await Promise.all(hosts.map((host) => host.stop()));
  writeFileSync(views, textOf(16));
  for (const host of hosts) host.start();
  await launcher.ready(120_000);
  await shop.order();
  expect(await rows()).toEqual([{ cents: 32 }, { rows: 2 }]);
  expect([await read(gateway, 'taxes'), await read(gateway, 'counted')]).toMatchObject([
    { derived: { start: 'built, because its code has changed' } },
    { derived: { start: 'resumed from the cache' } },
  ]);
});

test('a far region checks and reads its writes, and goes on with stale reads when the home region is gone', async () => {
  const { views } = writeViews(`${viewsOf()}
import { topic } from 'tideline/views';
const validate = (value) => (typeof value === 'string' ? { value } : { issues: [{ message: 'no text' }] });
export const notes = topic('notes', { value: { '~standard': { validate } }, copies: 1, regions: ['eu', 'au'] });`);
  const machines = await separateMachines();
  cleanups.push(() => machines.close());
  const eu = machines.start('eu', 0, '--region', 'eu', '--views', views);
  await machines.agree(eu, 0);
  const au = machines.start('au', 1, '--region', 'au', '--views', views, '--join', machines.list(0));
  await machines.agree(au, 0, 1);
  const shop = await Shop.at([au]);
  await shop.client.createTopic('orders', { partitions: 3, copies: 1, regions: ['eu', 'au'] });
  await shop.client.createTopic('changes', { partitions: 2, copies: 1, regions: ['eu', 'au'] });
  await shop.client.createTopic('sent', { partitions: 2, copies: 1, regions: ['eu', 'au'] });
  await shop.expectWritesIn([eu, au]);
  await shop.expectEachPublishedOnce();
  await untilTrue('the declared topic', async () => (await fetch(`${au.url}/v1/topics/notes`)).ok);
  const put = async (body: string): Promise<number> =>
    (await fetch(`${au.url}/v1/views/notes/entries/k`, { method: 'PUT', body })).status;
  expect([await put('"far"'), await put('1')]).toEqual([200, 422]);
  expect(await shop.client.describeTopic('notes')).toMatchObject({ regions: ['eu', 'au'] });
  await eu.stop('SIGKILL');
  expect(await read(au, 'total/entries/all?consistency=stale')).toEqual({ cents: 8, writes: 8 });
});

test('--watch builds a changed view again, and publishes its differences', async () => {
  const { launcher, shop, views } = await start({ given: { watch: 'true' } });
  await shop.expectWritesIn(launcher.gateways);
  await shop.expectEachPublishedOnce();
  writeFileSync(views, viewsOf(100));
  const published = (): Promise<unknown> => read(launcher.gateways[0], 'changes/entries/o1');
  await untilTrue('the new rows', async () => (await published()) === 200, WAIT_MS);
  const total = async () => JSON.stringify(await read(launcher.gateways[0], 'total/entries/all'));
  await untilTrue('the new total', async () => (await total()) === '{"cents":400,"writes":4}', WAIT_MS);
});

(RELEASE === undefined ? test.skip : test)(
  '[versions] in a rolling upgrade from 0.2.0 (built in TIDELINE_TEST_RELEASE_020), derived views and expiredTo wait for the last node',
  async () => {
    const { launcher, shop, views } = await start({ nodes: 3, dist: join(RELEASE!, 'dist/image'), text: PROJECTION });
    const nodes = launcher.gateways;
    writeFileSync(views, viewsOf());
    for (const node of nodes) {
      await shop.order();
      await node.stop();
      node.dist = SERVERS;
      node.start();
      await launcher.ready(120_000);
      if (node !== nodes[1]) continue;
      // A gateway that asks an old host is told that there is no such view.
      const refusal = await fetch(`${node.url}/v1/views/total/entries/all`);
      expect(await refusal.text()).toMatch(/derived views need all nodes to run 0\.3\.0|no view named/);
      const client = (await Shop.at([node])).client;
      await expect(client.alterTopic('orders', { expiredTo: 'changes' })).rejects.toThrow(/expiredTo.*node 3/);
    }
    await shop.expectWritesIn(nodes);
    await shop.expectEachPublishedOnce();
  },
);

test('a separate gateway follows views whose topic and partitions have changed while its materializers restarted', async () => {
  const textOf = (topic: string, more: string): string => `
    import { Apply, View, table } from 'tideline/views';
    @View({ topic: '${topic}', name: 'last', version: 1 })
    export class Last { @Apply() any(_, { value }) { return value; } }
    export const copy = table('orders').view({ name: 'copy', ${more} });`;
  const { launcher, shop, views } = await start({ split: true, text: textOf('default', 'version: 1') });
  const [gateway] = launcher.gateways;
  for (let i = 0; i < 9; i++) await shop.order();
  for (let i = 0; i < 30; i++) await shop.client.view('default').set('old', 1);
  expect(await read(gateway, 'last/entries/old')).toBe(1);
  expect(await read(gateway, 'copy/entries/o1')).toEqual({ cents: 1 });

  writeFileSync(views, textOf('orders', 'version: 2, partitioned: true'));
  for (const host of launcher.processes.filter(({ app }) => app === 'materializer')) {
    await host.stop();
    host.start();
  }
  await launcher.ready();
  for (const view of ['last', 'copy']) {
    for (let i = 1; i <= 9; i++) expect(await read(gateway, `${view}/entries/o${i}`)).toEqual({ cents: 1 });
    expect(await read(gateway, `${view}/entries`)).toHaveProperty('entries.length', 9);
  }
});
