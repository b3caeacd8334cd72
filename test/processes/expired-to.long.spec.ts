import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { main } from '../../apps/cli/src/main.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const PASSWORD = 'of all evil';

interface Arrived {
  readonly key: string;
  readonly value: unknown;
  readonly type: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** REST calls to the first running gateway. */
const restOf = (cluster: () => RealCluster, defaultLogin?: string) => {
  const ask = async (method: string, path: string, body?: unknown, login = defaultLogin) => {
    const { url } = cluster().launcher.gateways.find(({ running }) => running)!;
    const headers = {
      ...(login !== undefined && { authorization: `Basic ${btoa(login)}` }),
      ...(body !== undefined && { 'content-type': 'application/json' }),
    };
    const response = await fetch(`${url}/v1${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    return { status: response.status, ...(text !== '' && JSON.parse(text)) };
  };
  const create = async (name: string, settings: object = {}) =>
    expect(await ask('POST', '/topics', { name, ...settings })).toMatchObject({
      status: 200,
      ...settings,
      partitions: expect.anything(),
    });
  const append = async (topic: string, records: readonly object[]) =>
    expect(await ask('POST', `/topics/${topic}/records`, { records })).toMatchObject({ status: 200 });
  /** Waits until the topic has at least this many records, and returns all. */
  const arrived = async (topic: string, partitions: number, count: number): Promise<Arrived[]> => {
    let records: Arrived[] = [];
    await untilTrue(`${count} records in ${topic}`, async () => {
      records = [];
      for (let partition = 0; partition < partitions; partition++) {
        const page = await ask('GET', `/topics/${topic}/records?partition=${partition}&from=earliest&limit=1000`);
        records.push(...(page.records ?? []));
      }
      return records.length >= count;
    });
    return records;
  };
  return { ask, create, append, arrived };
};

const keysOf = (records: readonly { readonly key: string }[]): string[] => records.map(({ key }) => key).sort();
const carts = (prefix: string, count: number, ttlMs: (n: number) => number) =>
  Array.from({ length: count }, (_, n) => ({ key: `${prefix}${n}`, value: { n }, ttlMs: ttlMs(n) }));

describe('expiredTo on three nodes', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-expired-to-'));
  let cluster: RealCluster;
  const { ask, create, append, arrived } = restOf(() => cluster, `admin:${PASSWORD}`);
  beforeAll(async () => {
    writeFileSync(join(folder, 'password'), PASSWORD);
    cluster = await startRealCluster({ killable: 'all', given: { 'admin-password-file': join(folder, 'password') } });
    await create('left', { partitions: 2 });
    await create('carts', { partitions: 3, expiredTo: 'left', view: { archive: true } });
  });
  afterAll(async () => {
    await cluster.stop();
    rmSync(folder, { recursive: true });
  });

  test('refuses a missing target, a circle, a source without a view, and the deletion of a target', async () => {
    const refusals = [
      await ask('POST', '/topics', { name: 'a', expiredTo: 'nowhere' }),
      await ask('POST', '/topics', { name: 'a', expiredTo: 'a' }),
      await ask('PATCH', '/topics/left', { expiredTo: 'carts' }),
      await ask('POST', '/topics', { name: 'a', expiredTo: 'left', view: { kind: 'none' } }),
      await ask('PATCH', '/topics/left', { expiredTo: '__groups' }),
      await ask('DELETE', '/topics/left'),
      await ask('POST', '/topics', { name: 'carts', partitions: 3, view: { archive: true } }),
    ];
    expect(refusals.map(({ status, detail }) => `${status} ${detail}`)).toEqual([
      expect.stringMatching(/^400 expiredTo names nowhere, which is no topic/),
      expect.stringMatching(/^400 .* circle: a → a$/),
      expect.stringMatching(/^400 .* circle: left → carts → left$/),
      expect.stringMatching(/^400 a topic without a view/),
      expect.stringMatching(/^400 expiredTo is the name of a topic/),
      expect.stringMatching(/^400 the expired entries of carts go to topic left/),
      expect.stringMatching(/^409 .* its expiredTo differ/),
    ]);
  });

  test('needs the right to write the target', async () => {
    await ask('PUT', '/users/ada', { password: 'lovelace', allow: ['admin ada-*', 'read left'] });
    const asAda = (method: string, path: string, body?: object) => ask(method, path, body, 'ada:lovelace');
    await untilTrue('the user to be known', async () => (await asAda('GET', '/topics')).status === 200);
    expect(await asAda('POST', '/topics', { name: 'ada-1', expiredTo: 'left' })).toMatchObject({ status: 403 });
    expect(await asAda('POST', '/topics', { name: 'ada-1' })).toMatchObject({ status: 200 });
    expect(await asAda('PATCH', '/topics/ada-1', { expiredTo: 'left' })).toMatchObject({ status: 403 });
  });

  test('is set and removed by the CLI, and then reports evictions in their order', async () => {
    const cli = async (...words: string[]): Promise<void> => {
      const printed = jest.spyOn(console, 'log').mockImplementation(() => undefined);
      Object.assign(process.env, { TIDELINE_USER: 'admin', TIDELINE_PASSWORD: PASSWORD });
      await main(['node', 'tideline', 'topic', ...words, '--address', cluster.addresses[0]]);
      for (const name of ['TIDELINE_USER', 'TIDELINE_PASSWORD']) delete process.env[name];
      printed.mockRestore();
    };
    const put = (...keys: string[]) =>
      append(
        'cache',
        keys.map((key) => ({ key, value: key.toUpperCase() })),
      );
    await cli('create', 'dropped', '--view', 'none');
    await cli('create', 'cache', '--max-entries', '2');
    await put('before', 'b', 'a');
    await cli('alter', 'cache', '--expired-to', 'dropped');
    await put('c', 'd');
    const headers = { 'tideline-cause': 'evicted', 'tideline-topic': 'cache' };
    expect(await arrived('dropped', 1, 2)).toMatchObject([
      { key: 'b', value: 'B', type: 'evicted', headers },
      { key: 'a', value: 'A', type: 'evicted', headers },
    ]);
    await cli('alter', 'cache', '--no-expired-to');
    expect(await ask('GET', '/topics/cache')).not.toHaveProperty('expiredTo');
    expect(await ask('DELETE', '/topics/dropped')).toEqual({ status: 204 });
  });

  test('delivers each entry once, and archives it, through a kill of each node and a restart of all', async () => {
    const { launcher } = cluster;
    const written = carts('cart', 600, (n) => 1 + 15 * n);
    await append('carts', written);
    for (const [i, node] of launcher.processes.entries()) {
      await arrived('left', 2, 50 * (i + 1));
      await node.stop('SIGKILL');
      node.start();
      await launcher.ready();
    }
    const late = carts('late', 30, () => 1000);
    await append('carts', late);
    await launcher.stop('SIGKILL');
    await launcher.start();
    // These expire last, and a partition's entries arrive in the order of their expiry.
    await arrived('left', 2, 630);
    const last = carts('last', 30, () => 1);
    await append('carts', last);
    const records = await arrived('left', 2, 660);
    expect(keysOf(records)).toEqual(keysOf([...written, ...late, ...last]));
    expect(records.find(({ key }) => key === 'cart7')).toMatchObject({ value: { n: 7 }, type: 'expired' });
    await untilTrue(
      'all entries to be archived',
      async () => (await ask('GET', '/views/carts/archive?limit=1000')).entries?.length === 660,
    );
  });
});

test('a split cluster delivers each entry once, although its materializer restarts', async () => {
  const cluster = await startRealCluster({ nodes: 1, split: true });
  try {
    const { create, append, arrived } = restOf(() => cluster);
    await create('left');
    await create('carts', { expiredTo: 'left' });
    const [first, second] = [carts('a', 20, () => 1), carts('b', 20, () => 1)];
    await append('carts', first);
    await arrived('left', 1, 20);
    const { processes, gateways, logNodes } = cluster.launcher;
    const hosts = processes.filter((each) => !gateways.includes(each) && !logNodes.includes(each));
    for (const host of hosts) await host.stop('SIGKILL');
    await append('carts', second);
    for (const host of hosts) host.start();
    expect(keysOf(await arrived('left', 1, 40))).toEqual(keysOf([...first, ...second]));
  } finally {
    await cluster.stop();
  }
});
