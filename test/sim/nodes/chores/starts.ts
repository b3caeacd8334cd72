/** Clusters of their own beside the application's, which are asked at the first moment at which they say that they are ready. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, Topic, TopicList, View } from '#api';
import { TidelineError } from '#kernel';
import { inMemoryCatalog } from '../../../../libs/catalog/src/testing/index.js';
import { MACHINES } from '../../../chaos/life/operator.js';
import { untilTrue } from '../../../support/until-true.js';
import { PASSING_ERRORS, passingErrorOf } from '../../passing-errors.js';
import { ask, call } from '../rest-calls.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import type { SeededChore } from './seeded-chore.js';

const TOPICS = ['default', 'a', 'b', 'c', 'd'];
const PROBE_EVERY_MS = 2;

/** A ready founder has all topics of `--topics`. */
export const founding: SeededChore = {
  run: async ({ cluster }) => {
    const places = cluster.simulation.pick([[1], [1], [1, 2, 3]]).map((place) => MACHINES + place);
    const args = [`--topics=${TOPICS.join()}`, ...(places.length > 1 ? [cluster.join(...places)] : [])];
    const nodes = places.map((place) => cluster.launch(`founder-${place}`, place, args));
    const use = async (node: SeededNode): Promise<void> => {
      while (!(await node.isReady())) await pause(PROBE_EVERY_MS);
      const { topics } = await call<TopicList>(node, '/v1/topics');
      assert(topics.length === TOPICS.length, `${node.name} is ready with ${topics.length} of its first topics`);
    };
    await Promise.all(nodes.map(use));
    await Promise.all(nodes.map((node) => node.stop()));
  },
};

const COUNTS = `
  import { Apply, View } from 'tideline/views';
  @View({ topic: 'default', name: 'leases', version: 1, ttlMs: 200, archive: true })
  export class Leases { @Apply() any() { return 1; } }
  @View({ topic: 'default', name: 'counts', version: 1 })
  export class Counts { @Apply() any(count = 0) { return count + 1; } }`;

const problemsOf = async (node: SeededNode): Promise<string[]> =>
  (await call<Cluster>(node, '/v1/cluster')).problems.map(({ code }) => code);

/** Starts a node that can read neither its snapshots nor its catalog. It must serve as soon as the disk is healthy. */
const startBlind = async (node: SeededNode, cluster: SeededCluster): Promise<void> => {
  const { simulation } = cluster;
  const { disk, catalog } = node;
  const code = simulation.pick(PASSING_ERRORS);
  const failingCall = simulation.pick(['open', 'read', 'list', 'lookup']);
  // Every other call fails where a lookup does, as in a folder that belongs to another user.
  disk.readErrorOf = (path, call) =>
    (failingCall === 'lookup' ? !path.endsWith('/snapshots') : call === failingCall) && path.includes('/snapshots')
      ? passingErrorOf(code, path)
      : null;
  const down = (): Promise<never> => Promise.reject(new TidelineError('not-ready', 'the catalog is down'));
  node.catalog = { ...catalog, ping: down, archive: new Proxy(catalog.archive, { get: () => down }) };
  node.start();
  await pause(1000 + simulation.upTo(3000));
  disk.readErrorOf = null;
  assert(node.running, `${code} at the ${failingCall} of snapshots ends the node`);
  const isServed = async (view: string): Promise<boolean> =>
    (await ask(node, `/v1/views/${view}/entries/k`).catch(() => null))?.text === '1';
  for (const view of ['default', 'counts']) await untilTrue(`view ${view} to be served`, () => isServed(view));
  await cluster.ready([node]);
  assert(!(await problemsOf(node)).includes('archive-gap'), 'a catalog that is down is taken for a lost one');
};

/**
 * A single node with a trimmed topic cannot read its snapshots, then has lost its catalog, and at last has lost the snapshots. Its very first
 * description of a projection must say so.
 */
export const lostSnapshots: SeededChore = {
  isRough: true,
  run: async ({ cluster }) => {
    const node = cluster.launch('single', MACHINES, [], COUNTS);
    await cluster.ready([node]);
    await call(node, '/v1/views/default/entries/k', { method: 'PUT', body: 1 });
    await call(node, '/v1/topics/default', { method: 'PATCH', body: { retention: { ms: 1 } } });
    const isTrimmed = async (): Promise<boolean> =>
      (await call<Topic>(node, '/v1/topics/default')).partitions[0].logStartOffset! > 1;
    await untilTrue('the log to be trimmed', isTrimmed);
    await untilTrue('an archived entry', async () =>
      (await ask(node, '/v1/views/leases/archive')).text.includes('"k"'),
    );
    await node.stop();
    await startBlind(node, cluster);
    await node.stop();
    node.catalog = inMemoryCatalog(cluster.simulation.clock);
    node.start();
    await cluster.ready([node]);
    await untilTrue('the gap to be reported', async () => (await problemsOf(node)).includes('archive-gap'));
    await node.stop();
    for (const file of node.disk.files()) if (file.includes('/snapshots/')) node.disk.lose(file);
    node.start();
    await cluster.ready([node]);
    const view = await call<View>(node, '/v1/views/counts');
    assert(view.restoring?.length === 1, `a view that cannot be built is described as ${JSON.stringify(view)}`);
    await node.stop();
  },
};
