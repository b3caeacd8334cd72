import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { partitionOf } from '#kernel';
import { JoiningClient } from '../../support/joining-client.js';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';

const TOPICS = '--topics=counters:4';

const CHANGES: Record<string, (cluster: SeededCluster) => Promise<unknown>> = {
  'nothing else happens': async () => undefined,
  'each node is killed in turn': async (cluster) => {
    for (const [place, node] of cluster.processes.entries()) {
      await node.stop('SIGKILL');
      await cluster.ready([cluster.launch(node.name, place)]);
    }
  },
  'the topic is split': async (cluster) => {
    const words = 'topic alter counters --partitions 8 --yes'.split(' ');
    expect(await cluster.tideline(cluster.processes[0], ...words)).toMatchObject({ code: 0 });
  },
};

for (const [what, change] of Object.entries(CHANGES))
  test(
    `a joined transaction whose answer is lost takes effect once, while ${what}`,
    onSeededNodes(async (cluster) => {
      const nodes = await cluster.start({ args: [TOPICS] });
      const joining = await JoiningClient.connect(nodes.map(({ nativeAddress }) => nativeAddress));
      await joining.countDuring(async () => {
        await joining.loseAnswer();
        await change(cluster);
        await joining.loseAnswer();
      });
      expect([...joining.gatewaysOf.values()].some(([first, second = first]) => first !== second)).toBe(true);
    }),
  );

test(
  'a projection and a derived view have a joined transaction at once, and after a compaction and a restart',
  onSeededNodes(async (cluster) => {
    const views = `
      import { Apply, View, table } from 'tideline/views';
      export const doubled = table('counters').map((n) => 2 * n).view({ name: 'doubled', version: 1 });
      @View({ topic: 'counters', name: 'sales', version: 1 })
      export class Sales { @Apply('sold') add(sales) { return (sales ?? 0) + 1; } }`;
    const [node] = await cluster.start({ nodes: 1, args: [TOPICS, '--snapshot-interval-ms=1000'], views });
    const joining = await JoiningClient.connect([node.nativeAddress]);
    const { client } = joining;
    const sold = await joining.join('shop:', (tx, key) =>
      tx.append(
        'counters',
        ['5', '7'].map((value) => ({ key, type: 'sold', value })),
      ),
    );
    const values = () =>
      Promise.all(['counters', 'doubled', 'sales'].map(async (view) => (await client.get(view, sold.key))?.text()));
    expect(await values()).toEqual(['7', '14', '2']);

    const partition = partitionOf(Buffer.from(sold.key), 4);
    const { offset } = (await client.get('counters', sold.key))!;
    const words = 'topic alter counters --compact --retention 1s'.split(' ');
    expect(await cluster.tideline(node, ...words)).toMatchObject({ code: 0 });
    const isCompacted = async () => {
      await client.append(
        'counters',
        Array.from({ length: 16 }, (_, i) => ({ key: `other:${i}`, value: '0' })),
      );
      await pause(1000);
      return (await client.extent('counters', partition)).firstOffset > offset;
    };
    await untilTrue('the compaction', isCompacted, 120_000);
    await node.stop('SIGKILL');
    node.start();
    await cluster.ready();
    expect(await values()).toEqual(['7', '14', '2']);
  }),
);

test(
  'a joined transaction needs the rights to its own keys, and its refusal fails no other',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: [TOPICS] });
    const addUser = (name: string, rule: string, by = {}) =>
      call<{ token: string }>(node, '/v1/users', { body: { name, allow: [rule], token: true }, ...by });
    const root = { token: (await addUser('root', 'admin')).token };
    const { token } = await addUser('till', 'read,write counters/own:*', root);
    const joining = await JoiningClient.connect([node.nativeAddress], { token });
    const outcomeOf = async (prefix: string) => {
      const { key, code } = await joining.join(prefix, (tx, each) => tx.set('counters', each, '1'));
      return [code, (await ask(node, `/v1/views/counters/entries/${key}`, root)).status];
    };
    expect(await outcomeOf('own:')).toEqual([null, 200]);
    expect(await outcomeOf('foreign:')).toEqual(['forbidden', 404]);
  }),
);

test(
  'a full node refuses a joined transaction that adds an entry, and takes one that deletes',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: [TOPICS, '--memory-max=4MiB', '--memory=256MiB'] });
    let rows = 0;
    await untilTrue('a refusal', async () => {
      const records = Array.from({ length: 20 }, () => ({ key: `row:${rows++}`, value: 'x'.repeat(10_000) }));
      return (await ask(node, '/v1/topics/counters/records', { body: { records } })).json.code === 'storage-full';
    });
    const joining = await JoiningClient.connect([node.nativeAddress]);
    const added = await joining.join('new:', (tx, key) => tx.set('counters', key, '1'));
    const deleted = await joining.join('row:', (tx, key) => tx.delete('counters', key));
    expect([added.code, deleted.code]).toEqual(['storage-full', null]);
    for (const { key } of [added, deleted]) expect(await joining.client.get('counters', key)).toBeNull();
  }),
);
