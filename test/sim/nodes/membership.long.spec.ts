import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { tcpTransport } from '#net';
import { nodesAt } from '../../support/separate-machines.js';
import { untilTrue } from '../../support/until-true.js';
import { runCommand } from './command-line.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const statusOf = (node: SeededNode) => call<Cluster>(node, '/v1/cluster');
const put = (node: SeededNode, key: string, body: string) =>
  call(node, `/v1/views/default/entries/${key}`, { method: 'PUT', body });
const get = (node: SeededNode, key: string) => call(node, `/v1/views/default/entries/${key}`);
const connect = (node: SeededNode) => TidelineClient.connect({ addresses: [node.nativeAddress] });
const agree = async (nodes: readonly SeededNode[]) => {
  const expected = nodes.map(({ httpAddress }, i) => `${i + 1} up ${httpAddress}`).join(', ');
  for (const node of nodes) await untilTrue('the nodes to be there', async () => (await nodesAt(node)) === expected);
};

test(
  'nodes with one --join list wait for all, form one cluster, and rejoin at new addresses',
  onSeededNodes(async (cluster) => {
    const together = [cluster.join(0, 1, 2)];
    const [third, second] = [cluster.launch('three', 2, together), cluster.launch('two', 1, together)];
    const hello = { nodeId: 0, clusterId: '', service: 'log', software: 'test', addresses: {} };
    for (const address of cluster.join(1, 2).split(/[=,]/).slice(1)) {
      await untilTrue('a node that has no cluster yet', async () => {
        const connection = await tcpTransport.connect(address, hello, null).catch(() => null);
        connection?.close();
        return connection?.remote.clusterId === '';
      });
    }
    await agree([cluster.launch('one', 0, together), second, third]);
    await put(third, 'greeting', 'hello');
    await cluster.stop();

    const after = ['one', 'two', 'three'].map((name, i) => cluster.launch(name, i + 3, [cluster.join(3, 4, 5)]));
    await agree(after);
    expect(await get(after[0], 'greeting')).toBe('hello');
  }),
);

test(
  'a node that starts last and knows only old addresses is found by the nodes whose --join names it',
  onSeededNodes(async (cluster) => {
    const before = await cluster.start();
    await agree(before);
    await put(before[0], 'greeting', 'hello');
    await cluster.stop();

    const early = [0, 1].map((i) => cluster.launch(`node-${i + 1}`, i + 3, [cluster.join(3, 4, 5)]));
    await cluster.ready(early);
    await untilTrue('node 3 to be away', async () => (await statusOf(early[0])).nodes[2].state === 'away');
    const last = cluster.launch('node-3', 5, [cluster.join(0, 1, 2)]);
    await agree([...early, last]);
    expect(await get(last, 'greeting')).toBe('hello');
  }),
);

test(
  'a node restarted on an older copy of its disk exits and is reported, and no write is lost',
  onSeededNodes(async (cluster) => {
    const [first, second, third] = await cluster.start();
    await put(first, 'before', 'the copy');
    await third.stop();
    const copy = third.disk.snapshot();
    third.start();
    await cluster.ready();

    // These keys are written to the first and the third node only.
    await second.stop('SIGKILL');
    const keys = Array.from({ length: 10 }, (_, n) => `key-${n}`);
    for (const key of keys) await put(first, key, `value of ${key}`);
    await third.stop();
    third.disk.putBack(copy);

    // With the first node down, the other two are a majority that has none of these keys.
    await first.stop('SIGKILL');
    second.start();
    third.start();
    await untilTrue('the third node to end', async () => !third.running);
    expect(third.process!.output.stderr).toContain('an older copy of itself');

    first.start();
    await cluster.ready([first, second]);
    for (const key of keys) expect(await get(second, key)).toBe(`value of ${key}`);
    expect((await statusOf(second)).problems).toContainEqual({
      code: 'directory-outdated',
      help: '/troubleshooting#directory-outdated',
      detail: expect.stringMatching(/^node 3 came back with an older copy .*tideline cluster replace 3$/),
    });
  }),
);

test(
  'an empty node at the address of a member is ready when the next node may stop',
  onSeededNodes(async (cluster) => {
    const [lost, next, third] = await cluster.start();
    await put(lost, 'k', 'before');
    expect(await cluster.tideline(next, 'cluster', 'may-stop')).toMatchObject({ code: 0, stdout: 'node 2 may stop\n' });

    await lost.stop('SIGKILL');
    const refusal = await cluster.tideline(third, 'cluster', 'may-stop', '2');
    expect(refusal).toMatchObject({ code: 1, stdout: expect.stringContaining('node 2 should not stop now') });
    // An answer takes seconds, in which the new node could have taken over. So that node starts only after the first refusal.
    const command = cluster.simulation.spawn('tideline');
    const waiting = runCommand(
      cluster.simulation,
      ['-a', third.nativeAddress, 'cluster', 'may-stop', '2', '--wait', '2m'],
      command,
    );
    await untilTrue('the first refusal', async () => command.output.stderr !== '');
    lost.emptyDisk();
    lost.start();
    await cluster.ready([lost]);
    expect(await call(next, '/v1/cluster/members/self/may-stop')).toEqual({
      node: 2,
      mayStop: true,
      reasons: [],
      unavailable: [],
    });
    expect(await waiting).toMatchObject({ code: 0, stderr: expect.stringContaining('node 1 does not answer') });
    expect((await ask(third, '/v1/cluster/members/9/may-stop')).status).toBe(404);

    await next.stop();
    expect(await (await connect(lost)).view('default').get('k')).toBe('before');
    await put(lost, 'k', 'after');
    expect((await statusOf(third)).nodes.map(({ id }) => id)).toEqual([2, 3, 4]);
  }),
);

test(
  'the status says that writes are refused when a derived view has filled the memory',
  onSeededNodes(async (cluster) => {
    const views = `
      import { count, events } from 'tideline/views';
      export const seen = events('visits').groupBy(({ page }) => ({ page })).aggregate({ visits: count() }).view({ name: 'seen', version: 1 });`;
    const [node] = await cluster.start({ nodes: 1, args: ['--memory-max=4MiB', '--memory=256MiB'], views });
    await call(node, '/v1/topics', { body: { name: 'visits', view: { kind: 'none' } } });
    let page = 0;
    const visit = () => ({ key: `k${page}`, value: { page: String(page++).padEnd(500, '-') } });
    const write = () =>
      ask(node, '/v1/topics/visits/records', { body: { records: Array.from({ length: 100 }, visit) } });
    await untilTrue('the problem memory-full', async () => {
      await write();
      return (await statusOf(node)).problems.some(({ code }) => code === 'memory-full');
    });
    await untilTrue('a refusal', async () => (await write()).json.code === 'storage-full');
    expect((await statusOf(node)).nodes[0].viewBytes).toBeGreaterThanOrEqual(4 * 1024 * 1024);
  }),
);

test(
  'other nodes refuse growing writes while the heap of one host is full, and the status says why',
  onSeededNodes(async (cluster) => {
    const [first, full] = await cluster.start();
    const write = (value: number) =>
      ask(first, '/v1/topics/default/records', { body: { records: [{ key: 'k', value }] } });
    full.heapBytes = 1.9 * 1024 ** 3;
    await untilTrue('a refusal', async () => (await write(1)).json.code === 'storage-full');
    expect(String(Reflect.get((await write(1)).json, 'detail'))).toMatch(
      /^Node's heap on node \d has 1946MiB in use.*--max-old-space-size/,
    );
    await (await connect(first)).del('default', 'k');
    await untilTrue('the problem', async () =>
      (await statusOf(first)).problems.some(({ code, detail }) => code === 'memory-full' && detail.includes('heap')),
    );
    full.heapBytes = 0;
    await untilTrue('a write', async () => (await write(2)).status < 300);
  }),
);

test(
  'a small node gets no more views than it can hold, and the status says what stays for that reason',
  onSeededNodes(async (cluster) => {
    const [large] = await cluster.start({ nodes: 1, args: ['--memory-max=128MiB', '--durability=os'] });
    await call(large, '/v1/topics', { body: { name: 'big', partitions: 4, copies: 1 } });
    const client = await connect(large);
    for (let i = 0; i < 400; i++) await client.set('big', `k${i}`, 'x'.repeat(100_000));
    for (const i of [1, 2]) cluster.launch(`small-${i}`, i, [cluster.join(0), '--memory-max=16MiB']);
    await cluster.ready();
    await untilTrue('each small node to get one partition', async () => {
      const { moves, topics } = await statusOf(large);
      const big = topics.find(({ name }) => name === 'big')!.partitions;
      return moves.length === 0 && big.filter(({ replicas }) => replicas[0] !== 1).length === 2;
    });
    for (let i = 0; i < 20; i++) await client.set('big', `more${i}`, 'x');
    expect(await cluster.tideline(large, 'topic', 'alter', 'big', '--replicas', '3')).toMatchObject({ code: 0 });
    const held = async () => (await statusOf(large)).problems.find(({ code }) => code === 'move-held')?.detail;
    await untilTrue('the problem move-held', async () => (await held()) !== undefined);
    expect(await held()).toContain('the views do not fit on node');
    for (let i = 0; i < 20; i++) await client.set('big', `more${i}`, 'y');
  }),
);

test(
  'three nodes with a consumer group become one, by the advice of the refusals',
  onSeededNodes(async (cluster) => {
    const [first, ...leaving] = await cluster.start();
    await put(first, 'k', 'kept');
    await call(first, '/v1/groups/billing/offsets', { method: 'PUT', body: { topic: 'default', to: 'latest' } });
    const advised: string[] = [];
    for (const id of ['3', '2']) {
      for (let ended = await cluster.tideline(first, 'cluster', 'remove', id); ended.code !== 0;) {
        const [, advice] = /or: tideline (.*)/.exec(ended.stderr) ?? [];
        expect([advice, advised]).toEqual([expect.any(String), expect.not.arrayContaining([advice])]);
        advised.push(advice);
        expect(await cluster.tideline(first, ...advice.split(' '))).toMatchObject({ code: 0 });
        ended = await cluster.tideline(first, 'cluster', 'remove', id);
      }
    }
    await untilTrue('the removed nodes to end', async () => leaving.every(({ running }) => !running));
    expect(leaving.map(({ process }) => process!.end)).toEqual([0, 0]);
    leaving[0].start();
    await untilTrue('the removed node to end again', async () => !leaving[0].running);
    expect(leaving[0].process!.end).toBe(0);
    expect(await get(first, 'k')).toBe('kept');
    expect((await ask(first, '/v1/groups/billing')).status).toBe(200);
  }),
);
