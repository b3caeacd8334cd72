import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { BackupResult } from '#backup';
import { TidelineClient } from '#client';
import { startReleaseNode, type ReleaseNode } from '../../releases/release-node.js';
import { TIDELINE, askTideline, runTideline } from '../../support/command-line.js';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import {
  appendOrders,
  argsOf,
  fillShop,
  range,
  recordsOf,
  rest,
  shopAnswers,
  shopOptions,
  areTrimmed,
  trimAway,
  untilCopies,
  withClient,
  type Json,
} from './shop.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
const options = shopOptions(folder);
const backup = join(folder, 'backup');
const nodes: ReleaseNode[] = [];
let cluster: RealCluster;
let before: Json;
let oldId: string;
/** The keys that were acknowledged before the last backup began. */
let promised: string[];
let lastOffsets: Map<number, number>;
let runs: BackupResult[];

const start = async (dataDir: string, ...more: string[]): Promise<number> => {
  nodes.push(await startReleaseNode([TIDELINE, 'start', '--data-dir', dataDir, ...argsOf(options), ...more]));
  return nodes.at(-1)!.basePort;
};
const stopNodes = (): Promise<unknown> => Promise.all(nodes.splice(0).map((node) => node.stop('SIGKILL')));

/** Counts each payment once in the view `counted`, under the payment's key. */
const count = (client: TidelineClient, signal: AbortSignal): Promise<void> =>
  client.consume('payments', { group: 'counting', signal }, ({ key }, { transaction }) =>
    transaction('counted', { commands: [{ key: String(key), op: { name: 'incrby', args: [1] } }] }),
  );

const entriesOf = (port: number, view: string, prefix: string): Promise<Map<string, unknown>> =>
  withClient(port, async (client) => {
    const entries = new Map<string, unknown>();
    for await (const { key, value } of client.view(view).entries({ prefix })) entries.set(String(key), value);
    return entries;
  });

beforeAll(async () => {
  cluster = await startRealCluster({ killable: 'all', given: options });
  const [first, second] = cluster.launcher.processes;
  const port = first.basePort;
  await fillShop(port);
  await rest(port, 'POST', '/topics', { name: 'payments', partitions: 3, view: { kind: 'none' } });
  await rest(port, 'POST', '/topics', { name: 'counted', partitions: 2 });
  await rest(port, 'POST', '/topics', { name: 'abandoned', partitions: 2, view: { kind: 'none' } });
  await rest(port, 'POST', '/topics', { name: 'carts', expiredTo: 'abandoned', view: { archive: true } });
  const client = await TidelineClient.connect({ addresses: cluster.addresses });
  const isTrimmed = async (topic: string): Promise<() => boolean> => {
    const { partitions } = await client.describeTopic(topic);
    return () => cluster.launcher.processes.every(({ name }) => areTrimmed(join(cluster.directory, name), partitions));
  };
  await client.append(
    'carts',
    range(20).map((n) => ({ key: `early${n}`, value: `${n}`, ttlMs: 1 })),
  );
  await trimAway(port, 'orders', await isTrimmed('orders'));
  await trimAway(port, 'carts', await isTrimmed('carts'));
  await appendOrders(port, 60, 15);

  const acknowledged: string[] = [];
  const load = new AbortController();
  const write = async (): Promise<void> => {
    for (let n = 0; !load.signal.aborted; n++) {
      const key = `k${n}`;
      await Promise.all([
        client.append('payments', [{ key, value: `${n}` }]),
        client.set('carts', key, `${n}`, { ttlMs: 300 }),
      ]);
      acknowledged.push(key);
    }
  };
  const working = Promise.allSettled([write(), count(client, load.signal)]);
  const more = (keys: number): Promise<void> => {
    const wanted = acknowledged.length + keys;
    return untilTrue('more writes', async () => acknowledged.length >= wanted, 60_000);
  };
  await more(100);
  runs = [await askTideline<BackupResult>(['backup', backup, '-a', first.nativeAddress])];
  await appendOrders(port, 75, 15);
  before = await shopAnswers(port);
  ({ id: oldId } = await rest(port, 'GET', '/cluster'));
  await more(50);
  promised = [...acknowledged];
  runs.push(await askTideline<BackupResult>(['backup', backup, '-a', second.nativeAddress]));
  await more(50);
  lastOffsets = new Map((await recordsOf(port, 'payments')).map(({ partition, offset }) => [partition, offset]));
  await cluster.launcher.stop('SIGKILL');
  load.abort();
  await client.close();
  await working;
});

afterAll(async () => {
  await stopNodes();
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

/** The checks that hold for a restored and for a salvaged cluster. */
const hasTheShop = (portOf: () => number, directory: string): void => {
  test('every door gives the answers of the old cluster, under a new cluster id', async () => {
    expect(before.rest.deadLetters).toHaveLength(1);
    expect(await shopAnswers(portOf())).toEqual(before);
    expect((await rest(portOf(), 'GET', '/cluster')).id).not.toBe(oldId);
  });

  test('the group goes on, and every payment has had its effect once', async () => {
    const port = portOf();
    const written = await withClient(port, (client) =>
      client.append(
        'payments',
        range(30).map((n) => ({ key: `k-new${n}`, value: 'new' })),
      ),
    );
    for (const { partition, firstOffset } of written) expect(firstOffset).toBeGreaterThan(lastOffsets.get(partition)!);
    const keys = (await recordsOf(port, 'payments')).map(({ key }) => key);
    expect(keys).toEqual(expect.arrayContaining(promised));
    let counted = new Map<string, unknown>();
    await withClient(port, async (client) => {
      const stop = new AbortController();
      const counting = count(client, stop.signal);
      const isCounted = async (): Promise<boolean> => {
        counted = await entriesOf(port, 'counted', 'k');
        return keys.every((key) => counted.has(key));
      };
      await untilTrue('all payments to be counted', isCounted, 90_000).finally(() => stop.abort());
      await counting;
    });
    expect(new Set([...counted.values()].map(Number))).toEqual(new Set([1]));
  });

  test('every expired cart is archived, and has reached the topic of expiredTo once', async () => {
    const port = portOf();
    await rest(port, 'POST', '/topics/carts/records', { records: [{ key: 'last', value: 1, ttlMs: 1 }] });
    const wanted = [...range(20).map((n) => `early${n}`), ...promised, 'last'];
    let arrived: string[] = [];
    await untilTrue('the carts to arrive', async () => {
      arrived = (await recordsOf(port, 'abandoned')).map(({ key }) => key);
      return wanted.every((key) => arrived.includes(key));
    });
    expect(new Set(arrived).size).toBe(arrived.length);
    for (const key of ['early0', 'early19', promised.at(-1)])
      expect((await rest(port, 'GET', `/views/carts/archive?key=${key}`)).entries).toHaveLength(1);
  });

  test('a node of the old cluster is refused, and new nodes get their replicas', async () => {
    const port = portOf();
    const joining = ['--join', `127.0.0.1:${port + 10}`];
    const old = ['start', '--data-dir', join(cluster.directory, 'node-1'), '--base-port', '0', ...joining];
    const { code, stdout, stderr } = await runTideline(old);
    expect([code, stdout + stderr]).toEqual([1, expect.stringContaining(`belongs to cluster ${oldId}`)]);
    await start(join(folder, `${directory}-2`), ...joining);
    const third = await start(join(folder, `${directory}-3`), ...joining);
    await untilCopies(port, 3);
    expect(await shopAnswers(third)).toEqual(before);
    await stopNodes();
  });
};

describe('a backup taken under load', () => {
  let port: number;
  beforeAll(async () => {
    await askTideline(['restore', backup, '--data-dir', join(folder, 'restored')]);
    port = await start(join(folder, 'restored'));
  });

  test('has added only what was new at its second run, and passes verify', async () => {
    expect(runs[0].newBytes).toBe(runs[0].bytes);
    expect(runs[1].newBytes).toBeLessThan(runs[1].bytes / 2);
    expect(await askTideline(['verify', backup])).toMatchObject({ ok: true, clusterId: oldId, runs: [{}, {}] });
  });

  hasTheShop(() => port, 'restored');
});

describe('the last of three disks', () => {
  let port: number;
  let dataDir: string;

  test('has a node whose status names salvage, which is refused while that node runs', async () => {
    const survivor = cluster.launcher.processes[2];
    dataDir = join(cluster.directory, survivor.name);
    survivor.start();
    await untilTrue(
      'the status to name salvage',
      async () => {
        const { stdout } = await runTideline(['cluster', 'status', '-a', survivor.nativeAddress]);
        return stdout.includes('tideline salvage');
      },
      60_000,
    );
    const inUse = await runTideline(['salvage', '--data-dir', dataDir, '--yes']);
    expect(inUse).toMatchObject({ code: 1, stderr: expect.stringContaining('is in use') });
    await survivor.stop('SIGKILL');
  });

  test('is described before anything is changed, and becomes a cluster with --yes', async () => {
    const asked = await runTideline(['salvage', '--data-dir', dataDir]);
    expect(asked).toMatchObject({ code: 2, stderr: expect.stringContaining('say --yes') });
    expect(asked.stdout).toMatch(/^orders\/0 +\d+ … \d+ +20\S+Z +–$/m);
    expect(await askTideline(['verify', dataDir])).toMatchObject({ clusterId: oldId });
    await askTideline(['salvage', '--data-dir', dataDir, '--yes']);
    port = await start(dataDir);
  });

  hasTheShop(() => port, 'salvaged');
});
