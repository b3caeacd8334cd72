import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { salvageDirectory, type Survey } from '#backup';
import { TidelineClient } from '#client';
import { systemScheduler } from '#kernel';
import { untilTrue } from '../../../support/until-true.js';
import { countsText } from '../../../support/views-file.js';
import { startOneNode } from '../features/one-node.js';
import { ask, call } from '../rest-calls.js';
import { FOLDER, onSeededNodes, type SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { trim } from '../trim.js';
import { imageOf, install, withFault, type Image } from './file-faults.js';
import { runVerify, verifyNode } from './run.js';

const SNAPSHOTS = '--snapshot-interval-ms=1000';
const DEFAULT_LOG = 'group-0000000001';

const damageOn = async (cluster: SeededCluster, node: SeededNode): Promise<string[]> =>
  (await verifyNode(cluster, node)).problems.flatMap(({ severity, what }) => (severity === 'damage' ? what : []));

const dataDirOf = ({ name }: SeededNode): string => `${FOLDER}/${name}`;

/** Stops the node, and puts an older copy of one of its folders back. */
const stopWithOlder = async (cluster: SeededCluster, node: SeededNode, older: Image, place: string): Promise<void> => {
  await node.stop();
  const images = { older, newest: imageOf(node.disk, dataDirOf(node)) };
  install(node.disk, dataDirOf(node), withFault(cluster.simulation, images, { place, harm: 'older' }));
};

test(
  'verify raises no alarm on nodes that have only some partitions, while those move and after a kill',
  onSeededNodes(async (cluster) => {
    const views = countsText('default', 1);
    const { node: first, client } = await startOneNode(cluster, { args: ['--topics=default:1', SNAPSHOTS], views });
    await call(first, '/v1/topics', { body: { name: 'spread', partitions: 3, copies: 1 } });
    await client.append(
      'spread',
      [...'abcdefgh'].map((key) => ({ key, value: '1' })),
    );
    await trim(first, 'default', 'sold');
    const second = cluster.launch('node-2', 1, [cluster.join(0), SNAPSHOTS], views);
    Object.assign(second.disk.faults, { latencyMsMin: 50, latencyMsMax: 50 });
    const copy = cluster.node('copy');
    const moves = async (): Promise<number> => (await call<Cluster>(first, '/v1/cluster')).moves.length;
    await untilTrue('a move', async () => (await moves()) > 0);
    for (let calm = 0; calm < 3; calm = (await moves()) === 0 ? calm + 1 : 0) {
      for (const node of [first, second]) {
        // The copy is what a kill at this moment would leave.
        install(copy.disk, dataDirOf(copy), imageOf(node.disk, dataDirOf(node)));
        expect([await damageOn(cluster, node), await damageOn(cluster, copy)]).toEqual([[], []]);
      }
      await pause(300);
    }
    expect(second.disk.files('/state').length).toBeGreaterThan(1);
  }),
);

test(
  'verify passes no file that cannot be read, and does not call it damaged',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { args: [SNAPSHOTS] });
    await client.set('default', 'k', '1');
    await node.stop();
    const { disk } = node;
    const open = disk.openSync.bind(disk);
    for (const ending of ['node.meta', 'runs', 'log-ends', 'hosted-views', '/state', '.log', '.checkpoint', '.snap']) {
      disk.openSync = (path, options) => {
        if (!path.endsWith(ending)) return open(path, options);
        throw Object.assign(new Error('EACCES'), { code: 'EACCES' });
      };
      expect([ending, ...new Set(await damageOn(cluster, node))]).toEqual([ending, 'it cannot be read: EACCES']);
    }
  }),
);

test(
  'a replica whose log is older than its directory is replaced from its peers',
  onSeededNodes(async (cluster) => {
    const [first, , third] = await cluster.start({ args: ['--topics=default:1', '--journal=false'] });
    const client = await TidelineClient.connect({ addresses: [first.nativeAddress] });
    await client.set('default', 'k', '1');
    const older = imageOf(third.disk, dataDirOf(third));
    await client.set('default', 'k', '2');
    await pause(1500);
    await stopWithOlder(cluster, third, older, DEFAULT_LOG);
    expect(await damageOn(cluster, third)).toEqual([expect.stringContaining('older than the rest')]);
    third.start();
    await untilTrue('a new replica', async () => third.disk.files(`${DEFAULT_LOG}/state`).length === 0);
    await cluster.ready([third]);
    expect(await call(third, '/v1/views/default/entries/k')).toBe(2);
    expect(await damageOn(cluster, third)).toEqual([]);
  }),
);

const salvageAndStart = async (cluster: SeededCluster, node: SeededNode): Promise<Survey> => {
  const { clock, rng } = cluster.simulation;
  let survey: Survey | undefined;
  if (node.disk.isDown) node.disk.restart();
  const site = { fs: node.disk, dataDir: dataDirOf(node), clock, rng, scheduler: systemScheduler };
  await salvageDirectory({ ...site, confirm: async (found) => void (survey = found) });
  expect(await damageOn(cluster, node)).toEqual([]);
  node.start();
  await cluster.ready([node]);
  return survey!;
};

const ONE_LOG = { args: ['--topics=default:1', '--journal=false'], views: countsText('default', 1) };

test(
  'a sole node refuses an older log, and a salvage keeps its records and takes the views from their snapshots',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, ONE_LOG);
    const { offset } = await client.set('default', 'k', '1');
    const older = imageOf(node.disk, dataDirOf(node));
    await client.set('default', 'k', '2');
    await stopWithOlder(cluster, node, older, DEFAULT_LOG);
    node.start();
    const codes = async () =>
      (await ask<Cluster>(node, '/v1/cluster').catch(() => null))?.json.problems?.map(({ code }) => code);
    await untilTrue('the status to name the loss', async () => (await codes())?.includes('copy-lost') === true);
    await node.stop();

    const { partitions } = await salvageAndStart(cluster, node);
    expect(partitions[0]).toMatchObject({ view: 'snapshot', lost: [{ from: offset + 1, to: offset + 1 }] });
    for (const view of ['default', 'counts']) expect(await call(node, `/v1/views/${view}/entries/k`)).toBe(2);
    expect(await call(node, '/v1/topics/default/records?from=earliest')).toMatchObject({ records: [{ offset }] });
  }),
);

test(
  'after the salvage of an older log of the metadata, a new topic does not get the records of a forgotten one',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, ONE_LOG);
    await call(node, '/v1/groups/billing/offsets', { method: 'PUT', body: { topic: 'default', to: 'earliest' } });
    const older = imageOf(node.disk, dataDirOf(node));
    await call(node, '/v1/topics', { body: { name: 'forgotten' } });
    await client.set('forgotten', 'k', '1');
    await stopWithOlder(cluster, node, older, 'group-0000000000');
    expect(await salvageAndStart(cluster, node)).toMatchObject({ unnamedLogs: 1 });
    await call(node, '/v1/topics', { body: { name: 'new' } });
    expect((await ask(node, '/v1/views/new/entries/k')).status).toBe(404);
  }),
);

/** Lets a node lose a write that only its snapshots prove, as does a separate materializer whose log node was put back as a whole. */
const loseWrite = async (cluster: SeededCluster, args: readonly string[]): Promise<SeededNode> => {
  const { node, client } = await startOneNode(cluster, { args: [...ONE_LOG.args, ...args] });
  await client.set('default', 'k', '1');
  const older = imageOf(node.disk, dataDirOf(node));
  for (const value of ['2', '3', '4']) await client.set('default', 'k', value);
  await stopWithOlder(cluster, node, older, DEFAULT_LOG);
  for (const path of node.disk.files('log-ends')) node.disk.lose(path);
  expect(await damageOn(cluster, node)).toEqual([expect.stringContaining('has lost writes: it ends at offset')]);
  node.start();
  return node;
};

const passSnapshot = async (node: SeededNode): Promise<void> => {
  for (let left = 4; left > 0; left--)
    await call(node, '/v1/topics/default/records', { body: { records: [{ key: 'other', value: left }] } });
};

test(
  'a view whose snapshot is ahead of its log is refused until that snapshot is deleted, also after new writes',
  onSeededNodes(async (cluster) => {
    const node = await loseWrite(cluster, ['--request-timeout-ms=1000']);
    const snapshots = node.disk.files('.snap').filter((path) => path.includes('/default-0/'));
    const untilRefused = (why: string): Promise<void> =>
      untilTrue(why, async () => {
        const status = await ask<Cluster>(node, '/v1/cluster').catch(() => null);
        return (
          status?.json.problems?.some(({ code, detail }) => code === 'view-unbuildable' && detail.includes(why)) ===
          true
        );
      });
    await untilRefused('is ahead of the log');
    await passSnapshot(node);
    await pause(3000);
    await untilRefused('is ahead of the log');
    await node.stop();
    node.start();
    await untilRefused('is older than the records');
    expect((await ask(node, '/v1/views/default/entries/k')).status).toBeGreaterThanOrEqual(500);
    await node.stop();
    expect(await damageOn(cluster, node)).toEqual([expect.stringContaining('it has later records')]);

    for (const path of snapshots) node.disk.lose(path);
    node.start();
    await cluster.ready();
    expect(await call(node, '/v1/views/default/entries/k')).toBe(1);
  }),
);

test(
  'with --durability os, a view is built from its shortened log, and never again from the snapshot that was ahead',
  onSeededNodes(async (cluster) => {
    const node = await loseWrite(cluster, ['--durability=os']);
    await cluster.ready();
    await passSnapshot(node);
    await node.stop('SIGKILL');
    expect(await damageOn(cluster, node)).toEqual([]);
    node.start();
    await cluster.ready();
    expect(await call(node, '/v1/views/default/entries/k')).toBe(1);
  }),
);

test(
  'verify raises no alarm for a projection that is no longer in --views, although the log has left its snapshots behind',
  onSeededNodes(async (cluster) => {
    const args = ['--topics=default:1', SNAPSHOTS];
    const { node, client } = await startOneNode(cluster, { args, views: ONE_LOG.views });
    await client.set('default', 'k', '1');
    await node.stop();
    await cluster.ready([cluster.launch(node.name, 0, args)]);
    await trim(node, 'default', 'sold');
    await node.stop();
    expect(node.disk.files('.snap').filter((path) => path.includes('counts@1'))).not.toEqual([]);
    expect((await verifyNode(cluster, node)).problems).toEqual([]);
  }),
);

// One seed kills its node, and the other stops it. `npm run sim -- --verify` runs any seeds.
test.each([1, 2])(
  'whatever file is harmed, the node serves all or both it and verify name the loss (seed %i)',
  async (seed) => {
    expect((await runVerify(seed)).failure).toBeNull();
  },
);
