import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { LEVEL_OF } from '#kernel';
import { SERVERS, type LaunchedProcess } from '../../../apps/cli/src/cluster-launcher.js';
import { reservePorts } from '../../support/free-ports.js';
import { untilTrue } from '../../support/until-true.js';
import { WorkerLauncher } from '../../support/worker-node.js';
import { KEYS, MixedWrites, TOPIC } from './mixed-writes.js';
import { END, cli, getJson, historyOf, readEverywhere, tailUntil, type Change } from './readers.js';

/** A folder in which release 0.2.0 is built. */
const RELEASE = process.env['TIDELINE_TEST_RELEASE_020'];
const ROUNDS = 8;

const viewsOf = (...names: string[]): string => `
import { Apply, View } from 'tideline/views';
${names
  .map(
    (name) => `
@View({ topic: '${TOPIC}', name: '${name}', version: 1 })
export class ${name} {
  @Apply()
  any(seen, { key, bytes }) {
    return key.length > 1 ? undefined : [...(seen ?? []), key + '=' + bytes];
  }
}`,
  )
  .join('')}`;

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const start = async ({ nodes = 1, split = false, dist = SERVERS }) => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-outcomes-'));
  const views = join(folder, 'views.ts');
  writeFileSync(views, viewsOf('seen'));
  const ports = await reservePorts(nodes + 3);
  const options = { views, 'log-level': 'warn', durability: 'os' };
  const launcher = new WorkerLauncher(
    { nodes, split, dataDir: folder, basePort: ports.basePort, options },
    nodes === 1 ? [] : [1, 2, 3],
  );
  cleanups.push(
    () => rmSync(folder, { recursive: true, force: true }),
    ports.release,
    () => Promise.all(launcher.processes.map((node) => node.stop(node.child ? 'SIGKILL' : 'SIGTERM'))),
  );
  for (const process of launcher.processes) process.dist = dist;
  await launcher.start(120_000);
  const client = await connect(launcher.gateways);
  return { launcher, folder, views, client, writes: new MixedWrites(client) };
};
type Started = Awaited<ReturnType<typeof start>>;

const connect = async (nodes: readonly LaunchedProcess[]): Promise<TidelineClient> => {
  const addresses = nodes.map(({ nativeAddress }) => nativeAddress);
  const client = await TidelineClient.connect({ addresses, timeoutMs: 60_000 });
  cleanups.push(() => client.close());
  return client;
};

const untilLevel = (client: TidelineClient): Promise<void> =>
  untilTrue('the level', async () => (await client.describe()).level >= LEVEL_OF.outcomes, 60_000);

const ofKey = (changes: readonly Change[], key: string): Change[] =>
  changes.filter((each) => each.startsWith(`${key}=`));

const projected = async (node: LaunchedProcess, view: string): Promise<Change[][]> =>
  Promise.all(KEYS.map((key) => getJson<Change[]>(node, `views/${view}/entries/${key}`)));

/** Expects every reader at this node to get the accepted writes and no others, so that its fold equals the view. */
const expectAgreement = async ({ client, folder, writes }: Started, node: LaunchedProcess, projection = 'seen') => {
  const { offset: last } = await client.set(TOPIC, END, 'end');
  const valuesIn = (records: readonly { value: unknown; op: unknown }[]): string[] =>
    records.flatMap(({ value, op }) => `${value} ${op}`.match(/<\d+>/g) ?? []);
  const tailed = new Set(valuesIn(await tailUntil(client, last)));
  expect(tailed).toEqual(writes.accepted);
  const rejected = (await tailUntil(client, last, true)).filter(({ outcome }) => outcome === 'rejected');
  expect(valuesIn(rejected).length).toBeGreaterThan(ROUNDS);
  expect([...writes.rejected]).toEqual(expect.arrayContaining(valuesIn(rejected)));

  const got = await readEverywhere({ node, client, folder }, last);
  for (const [reader, changes] of Object.entries(got)) expect([reader, changes]).toEqual([reader, got['tail']]);
  const byKey = KEYS.map((key) => ofKey(got['tail'], key));
  const entries = await Promise.all(KEYS.map(async (key) => `${key}=${(await client.get(TOPIC, key))?.value ?? null}`));
  expect(byKey.map((changes) => changes.at(-1))).toEqual(entries);
  expect(await Promise.all(KEYS.map((key) => historyOf(node, key)))).toEqual(byKey);
  expect(await projected(node, projection)).toEqual(byKey);
  return { last, byKey };
};

test('on one node, every reader gets the accepted writes, also of long transactions, and the export can be imported', async () => {
  const started = await start({});
  const { launcher, client, writes, folder } = started;
  const [node] = launcher.gateways;
  await writes.write(node, ROUNDS);
  await writes.writeLong(node);
  await writes.write(node, 1);
  const { last } = await expectAgreement(started, node);

  await client.set(TOPIC, END, 'again', { ifAbsent: true }).catch(() => undefined);
  expect(await getJson(node, `groups/sdk-${last}`)).toMatchObject({ lag: 0 });
  const line = await cli(node, 'tail', TOPIC, '--raw', '--partition', '0', '--from', `${last + 1}`, '--limit', '1');
  expect(JSON.parse(line)).toMatchObject({ key: END, value: 'again', outcome: 'rejected' });

  await client.createTopic('copy');
  await cli(node, 'import', join(folder, 'log.jsonl'), '--topic', 'copy');
  const valuesOf = (view: string) =>
    Promise.all([...KEYS, 'command-script'].map(async (key) => (await client.get(view, key))?.value));
  expect(await valuesOf('copy')).toEqual(await valuesOf(TOPIC));
});

test('on three nodes, a node that was killed knows the outcomes from its snapshot and from the log', async () => {
  const started = await start({ nodes: 3 });
  const { launcher, client, writes } = started;
  const { leader } = (await client.describeTopic(TOPIC)).partitions[0];
  const [killed, other] = [launcher.gateways[leader - 1], launcher.gateways[leader % 3]];
  await writes.write(killed, ROUNDS);
  await cli(killed, 'snapshot', 'create');
  await killed.stop('SIGKILL');
  await client.set(TOPIC, END, 'a leader is elected');
  killed.start();
  await launcher.ready(120_000);
  await writes.write(other, ROUNDS / 2);
  await expectAgreement(started, killed);
});

test('in a split cluster, the gateway gets the outcomes from a materializer', async () => {
  const started = await start({ split: true });
  const [gateway] = started.launcher.gateways;
  await started.writes.write(gateway, ROUNDS);
  await expectAgreement(started, gateway);
});

(RELEASE === undefined ? test.skip : test)(
  '[versions] across a rolling upgrade from 0.2.0 (built in TIDELINE_TEST_RELEASE_020), all hosts of a projection agree',
  async () => {
    const started = await start({ nodes: 3, dist: join(RELEASE!, 'dist/image') });
    const { launcher, client, writes, views } = started;
    const nodes = launcher.gateways;
    const restart = async (node: LaunchedProcess): Promise<void> => {
      await node.stop();
      node.dist = SERVERS;
      node.start();
      await launcher.ready(120_000);
    };
    for (const node of nodes) {
      await writes.write(nodes[0], ROUNDS / 2);
      await restart(node);
    }
    await untilLevel(client);
    await untilTrue('the change of rule', async () => {
      const { records } = await client.fetch(TOPIC, { from: 0, raw: true });
      return records.some(({ op }) => op?.includes('rule-change'));
    });
    const before = await projected(nodes[0], 'seen');
    const known = new Set([...writes.accepted, ...writes.rejected]);
    await writes.write(nodes[1], ROUNDS);
    expect(await cli(nodes[2], 'cluster', 'status')).toContain('version 1 of projection seen began before 0.3.0');

    // One host replays the old projection from the log. A projection that is new on all hosts has the new rule throughout.
    writeFileSync(views, viewsOf('seen', 'fresh'));
    for (const node of nodes) {
      await node.stop();
      if (node === nodes[0]) rmSync(join(started.folder, node.name, 'snapshots'), { recursive: true });
      await restart(node);
    }
    const { byKey } = await expectAgreement(started, nodes[0], 'fresh');
    const isLater = (change: Change): boolean => change.includes('<') && !known.has(change.slice(2));
    const seen = await projected(nodes[0], 'seen');
    expect(seen).not.toEqual(byKey);
    expect(seen.map((changes, i) => changes.slice(0, before[i].length))).toEqual(before);
    expect(seen.flat().filter(isLater)).toEqual(byKey.flat().filter(isLater));
    for (const node of nodes) expect(await projected(node, 'seen')).toEqual(seen);
    expect(await cli(nodes[2], 'cluster', 'status')).not.toContain('projection fresh');

    const released = (await import(
      pathToFileURL(join(RELEASE!, 'dist/libs/client/src/index.js')).href
    )) as typeof import('#client');
    const old = await released.TidelineClient.connect({ addresses: [nodes[0].nativeAddress] });
    cleanups.push(() => old.close());
    const { offset } = await client.set(TOPIC, END, 'end');
    const offsetsOf = async (each: TidelineClient) => (await tailUntil(each, offset)).map((record) => record.offset);
    expect(await offsetsOf(old)).toEqual(await offsetsOf(client));
  },
);
