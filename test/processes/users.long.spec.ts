import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import type { TidelineError } from '#kernel';
import { tcpTransport } from '#net';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { main } from '../../apps/cli/src/main.js';
import { RawRedis } from '../e2e/redis/support/raw-redis.js';
import { EventReader } from '../e2e/support/event-source.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const PASSWORD = 'of all evil';
const basic = (name: string, password: string): string =>
  `Basic ${Buffer.from(`${name}:${password}`).toString('base64')}`;
const ADMIN = basic('admin', PASSWORD);
const RESP_PORT_OFFSET = 3;

const folder = mkdtempSync(join(tmpdir(), 'tideline-users-'));
let cluster: RealCluster;
let nodes: readonly LaunchedProcess[];
beforeAll(async () => {
  const file = join(folder, 'password');
  writeFileSync(file, `${PASSWORD}\n`);
  const given = { 'admin-password-file': file, 'log-level': 'trace' };
  cluster = await startRealCluster({ killable: 'all', given });
  nodes = cluster.launcher.processes;
});
afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

const hello = { nodeId: 1, clusterId: '', service: 'log', software: 'test', addresses: {} };

const ask = (node: LaunchedProcess, path: string, authorization: string, init: RequestInit = {}): Promise<Response> =>
  fetch(`${node.url}${path}`, {
    ...init,
    headers: { authorization, ...(init.body && { 'content-type': 'application/json' }) },
  });

const putUser = async (name: string, given: object): Promise<void> => {
  const { status } = await ask(nodes[0], `/v1/users/${name}`, ADMIN, { method: 'PUT', body: JSON.stringify(given) });
  expect(status).toBe(204);
};

test('a partition with a single copy is read through every node', async () => {
  const topic = { name: 'single', partitions: 3, copies: 1 };
  expect((await ask(nodes[0], '/v1/topics', ADMIN, { method: 'POST', body: JSON.stringify(topic) })).status).toBe(200);
  for (const key of ['a', 'b', 'c', 'd', 'e']) {
    const path = `/v1/views/single/entries/${key}`;
    expect((await ask(nodes[0], path, ADMIN, { method: 'PUT', body: key })).status).toBe(200);
    for (const node of nodes) expect(await (await ask(node, path, ADMIN)).text()).toBe(key);
  }
});

test('a user deleted on one node is rejected by all, and their open streams end', async () => {
  await putUser('ada', { password: 'lovelace', allow: ['read default'] });
  const ada = basic('ada', 'lovelace');
  for (const node of nodes)
    await untilTrue('each node to know her', async () => (await ask(node, '/v1/topics', ada)).status === 200);
  const streams = nodes.map(({ url }) => new EventReader(`${url}/v1/topics/default/tail`, { authorization: ada }));
  for (const stream of streams) await stream.opened();
  expect((await ask(nodes[1], '/v1/users/ada', ADMIN, { method: 'DELETE' })).status).toBe(204);
  for (const stream of streams) {
    const [{ event, data }] = await stream.first(1);
    expect([event, JSON.parse(data).code]).toEqual(['end', 'unauthorized']);
  }
  for (const node of nodes) expect((await ask(node, '/v1/topics', ada)).status).toBe(401);
});

test('a script accesses only its user’s keys, on every node', async () => {
  await putUser('grace', { password: 'hopper', allow: ['read,write default/mine:*', 'read default/seen:*'] });
  for (const [i, node] of nodes.entries()) {
    await untilTrue(
      'each node to know her',
      async () => (await ask(node, '/v1/topics', basic('grace', 'hopper'))).status === 200,
    );
    const redis = await RawRedis.connect(node.basePort + RESP_PORT_OFFSET);
    expect(await redis.command('AUTH', 'grace', 'hopper')).toBe('+OK\r\n');
    const run = (text: string, ...keys: readonly string[]): Promise<string> =>
      redis.command('EVAL', text, keys.length, ...keys);
    expect(await run("return redis.call('incr', KEYS[1])", 'mine:n')).toBe(`:${i + 1}\r\n`);
    expect(await run("return redis.call('incr', KEYS[1])", 'seen:n')).toMatch(/^-NOPERM /);
    // Keys that the script has not declared are checked, too.
    expect(await run("return redis.call('incr', 'other:n')", 'mine:n')).toMatch(/^-NOPERM /);
    expect(await run("return redis.call('get', 'other:n')", 'mine:n')).toMatch(/^-NOPERM /);
    expect(await run("return redis.call('exists', 'seen:n')")).toBe(':0\r\n');
    redis.close();
  }
  expect((await ask(nodes[0], '/v1/views/default/entries/other:n', ADMIN)).status).toBe(404);
});

test('only administrators get the join secret, with the command that adds a node', async () => {
  await putUser('prometheus', { password: 'fire', allow: ['monitor', 'read,write *'] });
  const path = '/v1/cluster/join-secret';
  expect((await ask(nodes[0], path, basic('prometheus', 'fire'))).status).toBe(403);
  expect((await ask(nodes[0], '/v1/cluster', basic('prometheus', 'fire'))).status).toBe(200);

  const printed = jest.spyOn(console, 'log').mockReturnValue();
  Object.assign(process.env, { TIDELINE_USER: 'admin', TIDELINE_PASSWORD: PASSWORD });
  await main(['node', 'tideline', 'cluster', 'status', '--join-secret', '--address', nodes[1].nativeAddress]);
  for (const name of ['TIDELINE_USER', 'TIDELINE_PASSWORD']) delete process.env[name];
  const lines = printed.mock.calls.join('\n');
  printed.mockRestore();

  const logs = nodes.map(({ basePort }) => `127.0.0.1:${basePort + 10}`).join(',');
  const secret = readFileSync(join(cluster.directory, 'join-secret'), 'utf8').trim();
  expect(lines).toContain(`echo '${secret}' > data/join-secret`);
  expect(lines).toContain(`\ntideline start --join ${logs}`);
});

test('the ports between nodes refuse a connection without the join secret', async () => {
  for (const port of [10, 11, 20]) {
    const address = `127.0.0.1:${nodes[0].basePort + port}`;
    await expect(tcpTransport.connect(address, hello, null)).rejects.toMatchObject({ code: 'connection-lost' });
  }
  expect((await ask(nodes[0], '/readyz', ADMIN)).status).toBe(200);
});

test('a node without a join secret closes the ports between nodes once it has a user', async () => {
  const alone = await startRealCluster({ nodes: 1 });
  try {
    const [node] = alone.launcher.processes;
    const connectAsPeer = (): Promise<string> =>
      tcpTransport.connect(`127.0.0.1:${node.basePort + 10}`, hello, null).then(
        (connection) => {
          connection.close();
          return 'let in';
        },
        (error: TidelineError) => error.code,
      );
    expect(await connectAsPeer()).toBe('let in');
    const root = JSON.stringify({ password: PASSWORD, allow: ['admin'] });
    expect((await ask(node, '/v1/users/root', ADMIN, { method: 'PUT', body: root })).status).toBe(204);
    expect(await connectAsPeer()).toBe('unauthorized');
  } finally {
    await alone.stop();
  }
});

test('no password, token or secret appears in logs, metrics or responses', async () => {
  await putUser('eve', { password: 'dropper', allow: ['read default'] });
  const { token } = (await (await ask(nodes[0], '/v1/users/eve/tokens', ADMIN, { method: 'POST' })).json()) as {
    readonly token: string;
  };
  // Secrets are sent as a password, as a user name, and misspelt.
  for (const authorization of [
    basic('eve', token),
    basic(token, ''),
    basic('eve', 'misspelt'),
    basic('dropper', 'eve'),
  ])
    await (await ask(nodes[0], '/v1/topics', authorization)).text();
  const secrets = [
    PASSWORD,
    'dropper',
    'misspelt',
    token,
    readFileSync(join(cluster.directory, 'join-secret'), 'utf8'),
  ];
  const responses = await Promise.all(
    ['/metrics', '/v1/users', '/v1/cluster', '/readyz?verbose'].map(async (path) =>
      (await ask(nodes[0], path, ADMIN)).text(),
    ),
  );
  const logs = nodes.map((node) => readFileSync(node.logFile, 'utf8'));
  expect(logs[0]).toContain('refused');
  for (const text of [...logs, ...responses]) for (const secret of secrets) expect(text).not.toContain(secret.trim());
});
