/** Clusters of their own beside the application's, which are asked at the first moment at which they say that they are ready. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Topic, TopicList, View } from '#api';
import { MACHINES } from '../../../chaos/life/operator.js';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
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
  @View({ topic: 'default', name: 'counts', version: 1 })
  export class Counts { @Apply() any(count = 0) { return count + 1; } }`;

/** A single node has lost the snapshots of a trimmed topic. Its very first description of a projection must say so. */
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
    await node.stop();
    for (const file of node.disk.files()) if (file.includes('/snapshots/')) node.disk.lose(file);
    node.start();
    await cluster.ready([node]);
    const view = await call<View>(node, '/v1/views/counts');
    assert(view.restoring?.length === 1, `a view that cannot be built is described as ${JSON.stringify(view)}`);
    await node.stop();
  },
};
