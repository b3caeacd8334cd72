/** Changes of the metadata. Once one is acknowledged, it must hold at every node, also at one that hears of it late. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Topic, TopicList } from '#api';
import { TidelineClient } from '#client';
import type { LifeNode } from '../../../chaos/life/nodes.js';
import { ask, call, type RestCall } from '../rest-calls.js';
import type { Scene, SeededChore } from './seeded-chore.js';

const TOPICS = 3;
const WRITES = 8;
/** The time within which the reference promises that a right is withdrawn on every node. */
const WITHDRAWN_MS = 1_000;

type Stage = Omit<Scene, 'app'>;

const change = <Body>({ operator, delays }: Stage, path: string, options: RestCall): Promise<Body> => {
  delays.begin();
  return call<Body>(operator.shuffled(operator.nodes)[0], path, options);
};

/** Makes one of the checks at each node, since a check may bring the node up to date for the next one. */
const atEachNode = ({ operator }: Stage, ...checks: ((node: LifeNode) => Promise<unknown>)[]): Promise<unknown> =>
  Promise.all(operator.nodes.map((node) => operator.shuffled(checks)[0](node)));

const writeInOrder = async ({ cluster }: Stage, client: TidelineClient, topic: string): Promise<void> => {
  const writes: Promise<{ readonly offset: number }>[] = [];
  for (let n = 0; n < WRITES; n++, await pause(cluster.simulation.upTo(3))) writes.push(client.set(topic, 'k', `${n}`));
  const offsets = (await Promise.all(writes)).map(({ offset }) => offset);
  assert(
    offsets.every((offset, n) => n === 0 || offset > offsets[n - 1]),
    `writes to a new topic got the offsets ${offsets}`,
  );
};

export const newTopics: SeededChore = {
  run: async (scene) => {
    const clients = new Map<LifeNode, TidelineClient>();
    for (const node of scene.operator.nodes)
      clients.set(node, await TidelineClient.connect({ addresses: [node.nativeAddress] }));
    for (let n = 0; n < TOPICS; n++) {
      const [name, path] = [`tenant-${n}`, `/v1/topics/tenant-${n}`];
      await change(scene, '/v1/topics', { body: { name } });
      await atEachNode(
        scene,
        (node) => call(node, path),
        (node) => call(node, `/v1/views/${name}/entries/k`, { method: 'PUT', body: 1 }),
        (node) => call(node, `/v1/views/${name}/entries`),
        async (node) => {
          const { topics } = await call<TopicList>(node, '/v1/topics');
          assert(
            topics.some((topic) => topic.name === name),
            `${node.name} does not list a new topic`,
          );
        },
        (node) => clients.get(node)!.describeTopic(name),
        (node) => writeInOrder(scene, clients.get(node)!, name),
      );
      await change(scene, path, { method: 'PATCH', body: { reads: { consistency: 'session' } } });
      await atEachNode(scene, async (node) => {
        const { reads } = await call<Topic>(node, path);
        assert(reads.consistency === 'session', `${node.name} describes a topic with its former settings`);
      });
      await change(scene, path, { method: 'DELETE' });
      await atEachNode(scene, async (node) =>
        assert((await ask(node, path)).status === 404, `${node.name} describes a deleted topic`),
      );
    }
    for (const client of clients.values()) await client.close();
  },
};

/** This ends a run, since every caller needs credentials from the first user on. */
export const addUsers = async (stage: Stage): Promise<void> => {
  const entry = '/v1/views/default/entries/note';
  const add = async (name: string, rule: string, token?: string): Promise<string> =>
    (await change<{ token: string }>(stage, '/v1/users', { body: { name, allow: [rule], token: true }, token })).token;
  const admin = await add('admin', 'admin *');
  await atEachNode(stage, (node) => call(node, entry, { method: 'PUT', body: 1, token: admin }));
  const token = await add('reader', 'read default', admin);
  await atEachNode(
    stage,
    (node) => call(node, entry, { token }),
    async ({ nativeAddress }) => {
      const client = await TidelineClient.connect({ addresses: [nativeAddress], token });
      await client.get('default', 'note').finally(() => client.close());
    },
  );
  await change(stage, '/v1/users/reader', { method: 'PUT', body: { allow: ['read,write default'] }, token: admin });
  await atEachNode(stage, (node) => call(node, entry, { method: 'PUT', body: 2, token }));
  await change(stage, '/v1/users/reader', { method: 'DELETE', token: admin });
  await pause(WITHDRAWN_MS);
  await atEachNode(stage, async (node) =>
    assert((await ask(node, entry, { token })).status === 401, `${node.name} serves a removed user`),
  );
};
