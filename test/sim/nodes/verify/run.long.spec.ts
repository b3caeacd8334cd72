import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { untilTrue } from '../../../support/until-true.js';
import { countsText } from '../../../support/views-file.js';
import { startOneNode } from '../features/one-node.js';
import { call } from '../rest-calls.js';
import { FOLDER, onSeededNodes, type SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { trim } from '../trim.js';
import { imageOf, install, withFault } from './file-faults.js';
import { verifyNode } from './run.js';

const SNAPSHOTS = '--snapshot-interval-ms=1000';
const DEFAULT_LOG = 'group-0000000001';

const damageOn = async (cluster: SeededCluster, node: SeededNode): Promise<string[]> =>
  (await verifyNode(cluster, node)).problems.flatMap(({ severity, what }) => (severity === 'damage' ? what : []));

const dataDirOf = ({ name }: SeededNode): string => `${FOLDER}/${name}`;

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
    for (const ending of ['node.meta', 'runs', 'log-ends', '/state', '.log', '.checkpoint', '.snap']) {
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
    await third.stop();
    const images = { older, newest: imageOf(third.disk, dataDirOf(third)) };
    install(third.disk, dataDirOf(third), withFault(cluster.simulation, images, { place: DEFAULT_LOG, harm: 'older' }));
    expect(await damageOn(cluster, third)).toEqual([expect.stringContaining('older than the rest')]);
    third.start();
    await untilTrue('a new replica', async () => third.disk.files(`${DEFAULT_LOG}/state`).length === 0);
    await cluster.ready([third]);
    expect(await call(third, '/v1/views/default/entries/k')).toBe(2);
    expect(await damageOn(cluster, third)).toEqual([]);
  }),
);
