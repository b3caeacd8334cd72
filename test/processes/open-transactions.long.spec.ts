import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, expect, test } from '@jest/globals';
import { EARLIEST, LATEST } from '#kafka';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { RawKafka } from '../e2e/kafka/raw-kafka.js';
import { TopicRequests } from '../e2e/kafka/requests.js';
import { callRest } from '../e2e/repartition/split-node.js';
import { JsonProducer } from '../e2e/transactions/json-producer.js';
import { TIDELINE } from '../support/command-line.js';
import { startRealCluster } from '../support/real-cluster.js';
import { separateMachines } from '../support/separate-machines.js';
import { startTestNode, type TestNode } from '../support/test-node.js';
import { untilTrue } from '../support/until-true.js';
import { countsText } from '../support/views-file.js';

/** A folder in which release 0.3.0 is built. */
const RELEASE = process.env['TIDELINE_TEST_RELEASE_030'];
const KAFKA_PORT = 5;

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
});

const newFolder = (): string => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-open-'));
  cleanups.push(() => rmSync(folder, { recursive: true }));
  return folder;
};
const newNode = async (): Promise<TestNode> => {
  const node = await startTestNode();
  cleanups.push(() => node.stop());
  return node;
};
const newProducer = async (kafkaPort: number): Promise<JsonProducer> => {
  const producer = await JsonProducer.start(kafkaPort, 'ann');
  cleanups.push(() => producer.close());
  return producer;
};
const kafkaPortOf = ({ url }: LaunchedProcess): number => Number(new URL(url).port) + KAFKA_PORT;
/** Returns the body of an answer, or the code of an error. */
const get = async ({ url }: LaunchedProcess, path: string): Promise<any> => {
  const answer = await fetch(`${url}/v1${path}`);
  const body: any = await answer.json();
  return answer.ok ? body : body.code;
};
const put = async ({ url }: LaunchedProcess, key: string, value: number): Promise<void> => {
  const sent = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: String(value) };
  expect((await fetch(`${url}/v1/views/default/entries/${key}`, sent)).status).toBe(200);
};
const keysOf = async (node: LaunchedProcess, topic: string): Promise<string[]> =>
  (await get(node, `/topics/${topic}/records?from=earliest`)).records.map(({ key }: { key: string }) => key);

test('a split cluster names an open transaction, and takes new versions of its views while one is open', async () => {
  const views = join(newFolder(), 'views.ts');
  const release = (version: 1 | 2): void =>
    writeFileSync(
      views,
      `${countsText('default', version)}
      export const copied = counting.events('default').to('copies', { name: 'copied', version: ${version} });
      export const total = counting.table('default').aggregate({ rows: counting.count() }).view({ name: 'total', version: 1 });`,
    );
  release(1);
  const cluster = await startRealCluster({ nodes: 1, split: true, topics: 'default,copies', given: { views } });
  cleanups.push(() => cluster.stop());
  const { launcher } = cluster;
  const [gateway] = launcher.gateways;
  const ann = await newProducer(kafkaPortOf(gateway));
  const paths = ['default/entries/a', 'counts/entries/a', 'total/entries/all'];
  const shown = (query = ''): Promise<unknown[]> =>
    Promise.all(paths.map((path) => get(gateway, `/views/${path}?${query}`)));
  await put(gateway, 'a', 1);
  await untilTrue('the stream', async () => (await keysOf(gateway, 'copies')).length === 1);
  await ann.send('default', { b: 2 });
  expect(await shown()).toEqual([1, 1, { rows: 1 }]);
  await put(gateway, 'a', 3);
  expect(await shown('timeoutMs=2000')).toEqual(paths.map(() => 'transaction-open'));

  release(2);
  const [first, second] = launcher.processes.filter(({ app }) => app === 'materializer');
  const restart = async (host: LaunchedProcess): Promise<void> => {
    await host.stop();
    host.start();
    await launcher.ready(30_000, [host]);
  };
  await restart(first);
  await ann.commit();
  await untilTrue('the stream', async () => (await keysOf(gateway, 'copies')).length >= 3);
  await restart(second);
  await put(gateway, 'c', 4);
  await untilTrue('the migration', async () => (await get(gateway, '/views/counts/entries/a')) === 1002);
  expect(await shown()).toEqual([3, 1002, { rows: 3 }]);
  await untilTrue('the new stream', async () => (await keysOf(gateway, 'copies')).includes('c'));
  expect(await keysOf(gateway, 'copies')).toEqual(['a', 'b', 'a', 'c']);
});

test('a node that joins in another region while a transaction is open gets ready, and hides it', async () => {
  const machines = await separateMachines();
  cleanups.push(() => machines.close());
  const eu = machines.start('one', 0, '--region', 'eu');
  await machines.agree(eu, 0);
  await untilTrue('the first node', async () => (await fetch(`${eu.url}/readyz`)).ok);
  const ann = await newProducer(kafkaPortOf(eu));
  await ann.send('default', { aborted: 1 });
  await ann.abort();
  await put(eu, 'before', 1);
  await ann.send('default', { open: 1 });
  await put(eu, 'behind', 1);

  const au = machines.start('two', 1, '--region', 'au', '--join', machines.list(0));
  await machines.agree(au, 0, 1);
  await untilTrue(
    'a far replica',
    async () => (await get(au, '/topics/default')).partitions?.[0].learners.length === 1,
  );
  await untilTrue('the far node', async () => (await fetch(`${au.url}/readyz`)).ok);
  expect(await get(au, '/views/default/entries/behind?timeoutMs=2000')).toBe('transaction-open');
  const entries = async (): Promise<string[]> =>
    (await get(au, '/views/default/entries?consistency=stale')).entries.map(({ key }: { key: string }) => key);
  await untilTrue('the far replica to catch up', async () => (await keysOf(au, 'default')).length > 0);
  expect([await entries(), await keysOf(au, 'default')]).toEqual([['before'], ['before']]);
  await ann.commit();
  expect(await get(au, '/views/default/entries/open')).toBe(1);
  await eu.stop();
  expect(await entries()).toEqual(['before', 'behind', 'open']);
});

test('a compacted topic is trimmed beyond an aborted transaction, and keeps what that would have replaced', async () => {
  const node = await newNode();
  const { client } = node;
  const ann = await newProducer(node.kafkaPort);
  await client.createTopic('kept', { compact: true, retention: { ms: 1000 } });
  await ann.send('kept', { a: 1, b: 1 });
  await ann.commit();
  const aborted = await ann.send('kept', { a: null, b: 2 });
  await ann.abort();
  await callRest(node, 'POST', '/views/kept/snapshots');
  await untilTrue(
    'the trimming',
    async () => {
      await node.advance('5s');
      return (await client.extent('kept')).firstOffset > aborted + 2;
    },
    90_000,
  );
  const kafka = await RawKafka.connect(node.kafkaPort);
  cleanups.push(() => kafka.close());
  const topic = new TopicRequests(kafka, 'kept');
  const consumed = async (): Promise<unknown[]> => {
    const { records, values } = await topic.read(await topic.offsetAt(EARLIEST));
    expect(records.at(-1)!.offset + 1).toBe(await topic.offsetAt(LATEST));
    return values.filter((value) => value?.length === 1);
  };
  expect(await consumed()).toEqual(['1', '1']);
  await ann.send('kept', { c: 3 });
  await node.advance('20s');
  await ann.commit();
  expect(await consumed()).toEqual(['1', '1', '3']);
});

(RELEASE === undefined ? test.skip : test)(
  '[versions] the client of 0.3.0 (built in TIDELINE_TEST_RELEASE_030) reads only committed records',
  async () => {
    const node = await newNode();
    const ann = await newProducer(node.kafkaPort);
    await ann.send('default', { aborted: 1 });
    await ann.abort();
    await ann.send('default', { committed: 1 });
    await ann.commit();
    await ann.send('default', { open: 1 });
    const file = join(newFolder(), 'records.ndjson');
    const run = (...args: string[]) =>
      promisify(execFile)(process.execPath, [join(RELEASE!, TIDELINE), '-a', node.address, ...args]);
    await run('export', '--log', 'default', file);
    expect(readFileSync(file, 'utf8').match(/aborted|committed|open/g)).toEqual(['committed']);
    const { stdout } = await run('tail', 'default', '--from', 'earliest', '--limit', '1');
    expect(stdout.match(/aborted|committed|open/g)).toEqual(['committed']);
  },
);
