import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { INestApplication } from '@nestjs/common';
import { StandaloneModule } from '#apps/standalone';
import { openCatalog } from '#catalog';
import { TidelineClient } from '#client';
import { HealthRegistry, createApp, listen, loadOptions, openPlatform, systemMachine } from '#platform';
import { reservePorts, type ReservedPorts } from '../../support/free-ports.js';
import { untilTrue } from '../../support/until-true.js';
import { keysApart } from '../transactions/doors.js';

interface StartingNode {
  readonly app: INestApplication;
  readonly started: Promise<void>;
}

let folder: string;
let ports: ReservedPorts;
let opened: { close(): Promise<void> }[];

beforeEach(async () => {
  [folder, ports, opened] = [mkdtempSync(join(tmpdir(), 'tideline-stop-')), await reservePorts(3), []];
});

afterEach(async () => {
  await Promise.all(opened.map((each) => each.close()));
  ports.release();
  rmSync(folder, { recursive: true });
});

const addresses = (port: number): string[] => [0, 100, 200].map((step) => `127.0.0.1:${ports.basePort + step + port}`);

const begin = async (index: number, more: string[] = [], machine = systemMachine): Promise<StartingNode> => {
  const own = [`--base-port=${ports.basePort + 100 * index}`, `--data-dir=${join(folder, String(index))}`];
  const argv = [...own, '--topics=accounts:2', '--catalog-url=sqlite::memory:', '--log-level=error', ...more];
  const platform = openPlatform(loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' }), { machine });
  const app = await createApp(platform, StandaloneModule.forRoot(platform));
  opened.push(app);
  return { app, started: listen(platform, app) };
};

const start = async (...given: Parameters<typeof begin>): Promise<INestApplication> => {
  const { app, started } = await begin(...given);
  await started;
  await untilTrue('a ready node', async () => (await app.get(HealthRegistry).ready({ verbose: false })).status === 200);
  return app;
};

test('no call fails while each of three nodes stops, and the last node stops without a quorum', async () => {
  const member = (index: number): Promise<INestApplication> => start(index, [`--join=${addresses(10).join()}`]);
  const nodes = await Promise.all([0, 1, 2].map(member));
  const client = await TidelineClient.connect({ addresses: addresses(1) });
  opened.push(client);
  const keys = keysApart(2);
  let rounds = 0;
  const round = async (): Promise<void> => {
    await Promise.all([
      client.transaction((tx) => keys.forEach((key) => void tx.command('accounts', key, 'incrby', [1]))),
      client.command('accounts', 'single', 'incrby', [1]),
      client.get('accounts', 'single'),
    ]);
    rounds++;
  };
  await round();
  await untilTrue('three replicas', async () =>
    (await client.describe()).topics.every(({ partitions }) =>
      partitions.every(({ replicas }) => replicas.length === 3),
    ),
  );
  for (const [index, node] of nodes.entries()) {
    let isStopped = false;
    const load = async (): Promise<void> => {
      while (!isStopped) await round();
    };
    await Promise.all([
      load(),
      load(),
      round()
        .then(() => node.close())
        .finally(() => (isStopped = true)),
    ]);
    nodes[index] = await member(index);
  }
  for (const key of [...keys, 'single']) expect((await client.get('accounts', key))?.text()).toBe(String(rounds));

  const poll = fetch(`http://${addresses(0)[1]}/v1/topics/accounts/records?partition=0&from=latest&waitMs=60000`);
  await once(nodes[1].getHttpServer(), 'request');
  await client.get('accounts', 'single');
  await nodes[1].close();
  expect(await (await poll).json()).toMatchObject({ code: 'shutting-down' });
  await nodes[2].close();
  const arrived = new Promise((resolve) => nodes[0].getHttpServer().once('request', () => setImmediate(resolve)));
  const write = fetch(`http://${addresses(0)[0]}/v1/views/accounts/entries/single`, { method: 'DELETE' });
  await arrived;
  await nodes[0].close();
  expect(await (await write).json()).toMatchObject({
    code: 'timeout',
    outcome: 'unknown',
    detail: expect.stringContaining('has stopped'),
  });
});

test('a stop during the start leaves the ports and the data directory free', async () => {
  const { app, started } = await begin(0);
  await Promise.all([app.close(), started]);
  await start(0);
  expect((await fetch(`http://${addresses(0)[0]}/v1/topics/accounts`)).status).toBe(200);
});

test('a node opens its catalog through its machine, and closes it when it stops', async () => {
  const catalog = await openCatalog('sqlite::memory:');
  const app = await start(0, [], {
    ...systemMachine,
    openCatalog: async () => catalog,
  });
  await fetch(`http://${addresses(0)[0]}/v1/views/accounts/entries/k`, { method: 'PUT', body: 'v' });
  await catalog.ping();
  await app.close();
  await expect(catalog.ping()).rejects.toThrow();
});
