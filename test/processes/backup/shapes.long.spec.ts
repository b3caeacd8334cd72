import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, afterEach, describe, expect, test } from '@jest/globals';
import { DataSource } from 'typeorm';
import { compressBatch } from '#kafka';
import { RawKafka } from '../../e2e/kafka/raw-kafka.js';
import { TopicRequests, batchOf, record } from '../../e2e/kafka/requests.js';
import { startReleaseNode, type ReleaseNode } from '../../releases/release-node.js';
import { TIDELINE, askTideline, runTideline } from '../../support/command-line.js';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { areTrimmed, argsOf, range, recordsOf, rest, untilCopies, withClient, type Json } from './shop.js';

const POSTGRES = process.env['TIDELINE_TEST_POSTGRES'];
const folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
const SOON = { 'snapshot-interval-ms': '1000' };
const running: (ReleaseNode | RealCluster)[] = [];
let names = 0;
const newPath = (): string => join(folder, `path-${++names}`);

const start = async (
  dataDir: string,
  options: Record<string, string> = {},
  program = [TIDELINE, 'start'],
): Promise<ReleaseNode> => {
  const node = await startReleaseNode([...program, ...argsOf({ 'data-dir': dataDir, ...SOON, ...options })]);
  running.push(node);
  return node;
};
const programOf = (app: string): string[] => [`dist/image/apps/${app}/src/main.js`];
const backUp = (port: number, root: string): Promise<Json> =>
  askTideline(['backup', root, '-a', `127.0.0.1:${port + 1}`]);
const append = (port: number, topic: string, records: object[]): Promise<unknown> =>
  rest(port, 'POST', `/topics/${topic}/records`, { records });
const entriesOf = async (port: number, view: string): Promise<Json[]> =>
  (await rest(port, 'GET', `/views/${view}/entries?values=true`)).entries;

/** Waits until a topic with a short retention has lost its first segments in these directories. */
const untilTrimmed = async (port: number, topic: string, dataDirs: readonly string[]): Promise<void> => {
  const { partitions } = await withClient(port, (client) => client.describeTopic(topic));
  await untilTrue(
    `${topic} to be trimmed`,
    async () => {
      if (dataDirs.every((dataDir) => areTrimmed(dataDir, partitions))) return true;
      // Deleting absent keys moves the logs on, so that later snapshots cover whole segments.
      await append(
        port,
        topic,
        range(8).map((n) => ({ key: `absent${n}`, value: null })),
      );
      await sleep(500);
      return false;
    },
    90_000,
  );
};

afterEach(() => Promise.all(running.splice(0).map((each) => each.stop())));
afterAll(() => rmSync(folder, { recursive: true }));

test('compacted topics, compressed batches, a split topic with trimmed logs, and the topic of publishTo come back whole', async () => {
  const views = join(folder, 'views.ts');
  const doubled =
    "table('prices').map((cents) => 2 * cents).view({ name: 'doubled', version: 1, publishTo: 'changes' })";
  writeFileSync(views, `import { table } from 'tideline/views';\nexport const doubled = ${doubled};`);
  const [dataDir, root, restored] = range(3).map(newPath);
  const { basePort: port } = await start(dataDir, { views, topics: 'default,changes,prices' });
  await rest(port, 'PATCH', '/topics/prices', { compact: true, retention: { ms: 1000 } });
  await rest(port, 'POST', '/topics', { name: 'stock', retention: { ms: 1000 } });
  const beforeRecords = Date.now();
  for (const topic of ['prices', 'stock'])
    await append(
      port,
      topic,
      range(30).map((n) => ({ key: `k${n % 10}`, value: n })),
    );
  await append(port, 'prices', [{ key: 'k3', value: null }]);
  for (const topic of ['prices', 'stock']) await untilTrimmed(port, topic, [dataDir]);
  await rest(port, 'PATCH', '/topics/stock', { retention: { ms: null } });
  const kafka = await RawKafka.connect(port + 5);
  const packed = await TopicRequests.create(kafka, 'packed', { 'cleanup.policy': 'compact' });
  await packed.sendBatch(await compressBatch(batchOf([record('squeeze me '.repeat(100))]), 'gzip'));
  kafka.close();
  const stockBefore = await entriesOf(port, 'stock');
  const first = await backUp(port, root);
  await rest(port, 'PATCH', '/topics/stock', { partitions: 4 });
  await untilTrue('the split', async () => (await rest(port, 'GET', '/topics/stock')).partitions.length === 4);
  await append(
    port,
    'stock',
    range(4).map((n) => ({ key: `k${n}`, value: 'after' })),
  );
  const answersOf = async (at: number): Promise<unknown[]> => [
    await recordsOf(at, 'prices'),
    await entriesOf(at, 'stock'),
    await recordsOf(at, 'changes'),
    await recordsOf(at, 'packed'),
    await entriesOf(at, 'packed'),
  ];
  await untilTrue('the changes', async () => (await entriesOf(port, 'changes')).length === 9);
  await rest(port, 'PATCH', '/topics/changes', { partitions: 2 });
  await untilTrue('the split', async () => (await rest(port, 'GET', '/topics/changes')).partitions.length === 2);
  const before = await answersOf(port);
  expect((before[0] as Json[]).filter(({ value }) => value !== 'null')).toHaveLength(9);
  expect(before[3]).toMatchObject([{ value: 'squeeze me '.repeat(100) }]);
  await backUp(port, root);

  await askTideline(['restore', root, '--data-dir', restored]);
  const { basePort: fresh } = await start(restored, { views });
  expect(await answersOf(fresh)).toEqual(before);
  await append(fresh, 'prices', [{ key: 'k0', value: 50 }]);
  await untilTrue('the next change', async () => (await rest(fresh, 'GET', '/views/changes/entries/k0')) === 100);
  expect((await recordsOf(fresh, 'changes')).slice(0, -1)).toEqual(before[2]);

  const earlier = newPath();
  const tooEarly = await runTideline(['restore', root, '--data-dir', newPath(), '--until', String(beforeRecords)]);
  expect(tooEarly).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('EXCEPT 2 partitions'),
    stderr: expect.stringMatching(/prices\/0: restored as of .* the backup has no earlier state of it/),
  });
  await askTideline(['restore', root, '--data-dir', earlier, '--until', first.time]);
  const { basePort: past } = await start(earlier, { views });
  expect([(await rest(past, 'GET', '/topics/stock')).partitions.length, await entriesOf(past, 'stock')]).toEqual([
    1,
    stockBefore,
  ]);
});

test('a backup through a far region is restored in another one, and its topics keep their regions', async () => {
  const [root, restored] = range(2).map(newPath);
  const { basePort: home } = await start(newPath(), { region: 'eu' });
  const { basePort: far } = await start(newPath(), { region: 'au', join: `127.0.0.1:${home + 10}` });
  await untilTrue('a home', async () => (await rest(home, 'GET', '/cluster')).home === 'eu');
  await rest(home, 'POST', '/topics', { name: 'local', regions: ['eu'] });
  for (const topic of ['default', 'local']) await append(home, topic, [{ key: 'k', value: topic }]);
  await backUp(far, root);
  await askTideline(['restore', root, '--data-dir', restored]);
  const { basePort: port } = await start(restored, { region: 'us' });
  await untilTrue('the new home', async () => (await rest(port, 'GET', '/cluster')).home === 'us');
  await append(port, 'local', [{ key: 'next', value: 1 }]);
  expect(
    [...(await entriesOf(port, 'default')), ...(await entriesOf(port, 'local'))].map(({ value }) => value),
  ).toEqual(['default', 'local', 1]);
  expect(await rest(port, 'GET', '/topics/local')).toMatchObject({ regions: ['eu'] });
});

/** Writes entries that only snapshots have, and one that only the archive has. */
const fillTrimmed = async (port: number, logDirs: readonly string[]): Promise<Json[]> => {
  await rest(port, 'POST', '/topics', {
    name: 'carts',
    partitions: 2,
    retention: { ms: 1000 },
    view: { archive: true },
  });
  await append(port, 'carts', [
    ...range(10).map((n) => ({ key: `k${n}`, value: n })),
    { key: 'gone', value: 1, ttlMs: 1 },
  ]);
  await untilTrimmed(port, 'carts', logDirs);
  return entriesOf(port, 'carts');
};

const expectTrimmed = async (port: number, entries: readonly Json[]): Promise<void> => {
  expect(entries).toHaveLength(10);
  expect(await entriesOf(port, 'carts')).toEqual(entries);
  expect(await rest(port, 'GET', '/views/carts/archive')).toMatchObject({ entries: [{ key: 'gone' }] });
};

test('a split cluster is restored into one node that the other programs replace, and salvage names the views that a log node lacks', async () => {
  const cluster = await startRealCluster({ killable: 'all', nodes: 1, split: true, given: SOON });
  running.push(cluster);
  const logDir = join(cluster.directory, 'raft-log-1');
  const [root, restored] = range(2).map(newPath);
  const entries = await fillTrimmed(cluster.launcher.gateways[0].basePort, [logDir]);
  await backUp(cluster.launcher.gateways[0].basePort, root);
  // The run that is restored lacks the hosts of the views, and so has the trimmed topic from the run before.
  for (const host of cluster.launcher.processes) if (host.app === 'materializer') await host.stop('SIGKILL');
  expect(await runTideline(['backup', root, '--timeout', '1s', '-a', cluster.addresses[0]])).toMatchObject({
    code: 4,
    stderr: expect.stringContaining('carts/1: not saved, because no host gives a snapshot of its views'),
  });
  await cluster.launcher.stop('SIGKILL');

  const { node } = await askTideline<Json>(['restore', root, '--data-dir', restored]);
  const joinAt = ({ basePort }: ReleaseNode) => ({ join: `127.0.0.1:${basePort + 10}` });
  const first = await start(restored);
  const log = await start(newPath(), joinAt(first), programOf('raft-log'));
  await start(newPath(), joinAt(log), programOf('materializer'));
  const { basePort: port } = await start(newPath(), joinAt(log), programOf('gateway'));
  const oldHost = [
    ...programOf('materializer'),
    ...argsOf({ 'data-dir': join(cluster.directory, 'materializer-2'), 'base-port': '0', ...joinAt(log) }),
  ];
  await expect(promisify(execFile)(process.execPath, oldHost, { timeout: 60_000 })).rejects.toMatchObject({ code: 1 });
  await expectTrimmed(port, entries);
  await askTideline(['cluster', 'remove', String(node), '-a', `127.0.0.1:${port + 1}`]);
  await untilCopies(port, 1);
  await expectTrimmed(port, entries);

  expect((await runTideline(['salvage', '--data-dir', logDir])).stdout).toMatch(
    /^carts\/0 .* its view: .*no snapshot$/m,
  );
});

(POSTGRES === undefined ? describe.skip : describe)('with Postgres', () => {
  test('a restore fills another database, a copy of that cluster gets its own archive in the old one, and a salvage takes the old archive over', async () => {
    const server = await new DataSource({ type: 'postgres', url: POSTGRES! }).initialize();
    const databases = ['old', 'new'].map((name) => `backup_${name}_${process.pid}`);
    for (const name of databases) await server.query(`CREATE DATABASE ${name}`);
    const [oldUrl, newUrl] = databases.map((name) => Object.assign(new URL(POSTGRES!), { pathname: name }).href);
    try {
      const [dataDir, root, restored] = range(3).map(newPath);
      const old = await start(dataDir, { 'catalog-url': oldUrl });
      const entries = await fillTrimmed(old.basePort, [dataDir]);
      await backUp(old.basePort, root);
      await old.stop('SIGKILL');
      const used = await runTideline(['restore', root, '--data-dir', restored, '--catalog-url', oldUrl]);
      expect(used).toMatchObject({ code: 1, stderr: expect.stringContaining('is not empty: name a new one') });
      await askTideline(['restore', root, '--data-dir', restored, '--catalog-url', newUrl]);
      const first = await start(restored, { 'catalog-url': newUrl });
      await expectTrimmed(first.basePort, entries);
      await first.stop();

      const { basePort: staging } = await start(restored, { 'catalog-url': oldUrl });
      expect(await entriesOf(staging, 'carts')).toEqual(entries);
      await untilTrue('the warning', async () =>
        (await rest(staging, 'GET', '/cluster')).problems.some(({ code }: Json) => code === 'archive-gap'),
      );
      expect(await rest(staging, 'GET', '/views/carts/archive')).toMatchObject({ entries: [] });
      await askTideline(['topic', 'delete', 'carts', '--yes', '-a', `127.0.0.1:${staging + 1}`]);
      await untilTrue(
        'the removal',
        async () => !readdirSync(join(restored, 'snapshots'), { recursive: true }).join().includes('carts'),
      );

      expect((await runTideline(['salvage', '--data-dir', dataDir])).stderr).toContain("pass the node's --catalog-url");
      await askTideline(['salvage', '--data-dir', dataDir, '--catalog-url', oldUrl, '--yes']);
      await expectTrimmed((await start(dataDir, { 'catalog-url': oldUrl })).basePort, entries);
    } finally {
      await Promise.all(running.splice(0).map((each) => each.stop()));
      for (const name of databases) await server.query(`DROP DATABASE ${name} WITH (FORCE)`);
      await server.destroy();
    }
  });
});
