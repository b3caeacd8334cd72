import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { TidelineClient, json } from '#client';
import { during, keysOf } from '../../e2e/repartition/split-node.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';

const KEYS = keysOf(12);
const WAIT_MS = 60_000;

const sumsOf = (version: number): string => `
import { Apply, View } from 'tideline/views';
@View({ topic: 'orders', name: 'sums', version: ${version} })
export class Sums { @Apply() any(sum, { value }) { return (sum ?? 0) + ${version} * value; } }`;

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const start = async (options: Parameters<typeof startRealCluster>[0]) => {
  const cluster = await startRealCluster({ topics: 'orders', ...options });
  cleanups.push(cluster.stop);
  const client = await TidelineClient.connect({ addresses: cluster.addresses });
  cleanups.push(() => client.close());
  return { ...cluster, client };
};

test('separate services follow a split, and build children from their parent on a new host and for a new version', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-views-'));
  cleanups.push(() => rmSync(folder, { recursive: true, force: true }));
  const views = join(folder, 'views.ts');
  writeFileSync(views, sumsOf(1));
  const { launcher, directory, client } = await start({
    split: true,
    killable: 'all',
    given: { views, durability: 'os' },
  });
  for (const key of KEYS) {
    await client.set('orders', `early-${key}`, json(5));
    await client.set('orders', `early-${key}`, json(100), { ifAbsent: true }).catch(() => undefined);
  }
  const [rounds] = await during(
    () => client.alterTopic('orders', { partitions: 4 }),
    () => Promise.all(KEYS.map((key) => client.set('orders', key, json(1)))),
  );
  const expectSums = async (factor: number): Promise<void> => {
    const values = (view: string, prefix: string): Promise<number[]> =>
      Promise.all(KEYS.map(async (key) => Number(String((await client.get(view, prefix + key))?.value))));
    await untilTrue(
      `the sums of version ${factor}`,
      async () => (await values('sums', '').catch(() => [0])).every((sum) => sum === factor * rounds),
      WAIT_MS,
    );
    expect(await values('sums', 'early-')).toEqual(KEYS.map(() => factor * 5));
    expect(await values('orders', 'early-')).toEqual(KEYS.map(() => 5));
  };
  await expectSums(1);
  await launcher.stop('SIGKILL');
  for (const { app, name } of launcher.processes)
    if (app === 'materializer') rmSync(join(directory, name), { recursive: true });
  writeFileSync(views, sumsOf(2));
  await launcher.start();
  await expectSums(2);
});

test('a split is refused if the views would not fit twice', async () => {
  const { client, launcher } = await start({ nodes: 1, given: { 'memory-max': '16MiB', durability: 'os' } });
  await Promise.all(keysOf(100).map((key) => client.set('orders', key, Buffer.alloc(100_000))));
  await untilTrue('the node to report the view', async () => {
    const { nodes } = (await (await fetch(`${launcher.gateways[0].url}/v1/cluster`)).json()) as {
      nodes: { viewBytes: number | null }[];
    };
    return (nodes[0].viewBytes ?? 0) >= 1e7;
  });
  await expect(client.alterTopic('orders', { partitions: 2 })).rejects.toMatchObject({ code: 'no-room' });
});
