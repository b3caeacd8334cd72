import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { ChaosCluster, type ChaosNode } from '../chaos/chaos-cluster.js';
import { CLIENT } from '../chaos/proxied-network.js';
import { untilTrue } from '../support/until-true.js';

/** Longer than a test may take, so a request that waits for its time limit fails the test. */
const TIMEOUT_MS = 300_000;
const ENTRY = '/v1/views/default/entries/greeting';

const directory = mkdtempSync(join(tmpdir(), 'tideline-regions-'));
let cluster: ChaosCluster;
let eu: ChaosNode;
let au: ChaosNode;
let client: TidelineClient;

/** Blocks both directions. Open connections are reset, which spares the test the ten seconds until their silence is noticed. */
const cutOffFromEu = (id: number): void => {
  cluster.network.link(id, eu.id).blocked = cluster.network.link(eu.id, id).blocked = true;
  cluster.network.reset(id);
};

const codeOf = async (path: string, init?: RequestInit): Promise<string> =>
  ((await (await fetch(au.url(path), init)).json()) as { code: string }).code;

beforeAll(async () => {
  cluster = await ChaosCluster.create({
    nodes: 2,
    directory,
    topics: 'default',
    smallDiskBytes: null,
    regions: [0, 2],
    nodeOptions: { 'request-timeout-ms': `${TIMEOUT_MS}` },
    onUnexpectedExit: ({ name }, why) => console.error(`${name} ended: ${why}`),
  });
  [eu, au] = cluster.nodes;
  for (const { process } of cluster.nodes) process.start();
  await cluster.ready(60_000);
  await untilTrue('a far copy in au', async () => {
    const { partitions } = await au.getJson<{ partitions: { learners: number[] }[] }>('/v1/topics/default');
    return partitions[0].learners.length > 0;
  });
  client = await TidelineClient.connect({ addresses: [au.nativeAddress], timeoutMs: TIMEOUT_MS });
  await client.set('default', 'greeting', 'hello');
  await untilTrue(
    'a bounded read in au',
    async () => (await fetch(au.url(`${ENTRY}?consistency=bounded&maxLagMs=1`))).ok,
  );
  cutOffFromEu(au.id);
  await untilTrue('au to notice', async () =>
    (await (await fetch(au.url('/readyz?verbose'))).text()).includes('refused'),
  );
});

afterAll(async () => {
  await client.close();
  await cluster.stop('SIGKILL');
  rmSync(directory, { recursive: true });
});

test('a region that is cut off stays ready and answers stale reads', async () => {
  expect(await au.isReady()).toBe(true);
  expect(await (await fetch(au.url(`${ENTRY}?consistency=stale`))).text()).toBe('hello');
});

test('it rejects writes, linearizable reads and bounded reads that are too old without waiting', async () => {
  expect(await codeOf(ENTRY, { method: 'PUT', body: 'first' })).toBe('no-leader');
  expect(await codeOf(ENTRY, { method: 'PUT', body: 'second' })).toBe('no-leader');
  expect(await codeOf(ENTRY)).toBe('no-leader');
  expect(await codeOf(`${ENTRY}?consistency=bounded&maxLagMs=1`)).toBe('too-old');
});

test('a client that still reaches home goes on there', async () => {
  await client.set('default', 'greeting', 'by way of eu');
  expect((await client.get('default', 'greeting'))?.text()).toBe('by way of eu');
});

test('a client that is cut off too gets its errors without waiting', async () => {
  cutOffFromEu(CLIENT);
  const rejected = { code: 'no-leader', outcome: 'rejected' };
  await expect(client.get('default', 'greeting')).rejects.toMatchObject({ code: 'no-leader' });
  await expect(client.set('default', 'greeting', 'first')).rejects.toMatchObject(rejected);
  await expect(client.set('default', 'greeting', 'second')).rejects.toMatchObject(rejected);
});

test('it catches up by itself when the network is back', async () => {
  cluster.network.heal();
  await untilTrue(
    'a linearizable read in au',
    async () => (await (await fetch(au.url(ENTRY))).text()) === 'by way of eu',
  );
  await client.set('default', 'greeting', 'whole again');
});
