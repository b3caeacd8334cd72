import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, DeadLetterPage, View } from '#api';
import { TidelineClient } from '#client';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const statusOf = (node: SeededNode) => call<Cluster>(node, '/v1/cluster');
const metricsOf = async (node: SeededNode): Promise<string> => (await ask(node, '/metrics')).text;

const sums = (version: number): string => `
  import { count, events, table } from 'tideline/views';
  export const sums = events('numbers')
    .fold({ initial: 0, on: (sum, n) => sum + (n < 0 ? null.n : n) })
    .to('out', { name: 'sums', version: ${version} });
  export const total = sums.aggregate({ n: count() }).view({ name: 'total', version: 1 });
  export const copy = table('stream.sums').view({ name: 'copy', version: 1 });`;

test(
  'a release shows a handover and no fault, until the new version runs nowhere',
  onSeededNodes(async (cluster) => {
    const args = ['--topics=numbers:2,out'];
    const [first, old, last] = await cluster.start({ args, views: sums(1) });
    const release = async (node: SeededNode, version: number): Promise<void> => {
      await node.stop();
      cluster.launch(node.name, cluster.processes.indexOf(node), [cluster.join(0, 1, 2), ...args], sums(version));
      await cluster.ready([node]);
    };
    const add = (value: number) =>
      call(old, '/v1/topics/numbers/records', { body: { records: [{ key: 'k', value }] } });
    const untilStatus = (what: string, holds: (status: Cluster) => boolean) =>
      untilTrue(what, async () => holds(await statusOf(old)), 60_000);
    await add(1);

    await release(first, 2);
    await untilStatus(
      'the handover',
      ({ handovers, problems }) => handovers?.[0].nodes.length === 2 && !problems.length,
    );
    // A node may also restart with the old release.
    await release(old, 1);
    await pause(2000);
    await add(2);
    expect(await call(old, '/v1/views/stream.sums/entries/k')).toBe(3);
    expect(await call(old, '/v1/views/copy/entries/k')).toBe(3);
    expect(await call<View>(old, '/v1/views/stream.sums')).toMatchObject({
      state: 'live',
      halted: [],
      restoring: [],
      lag: 0,
      stream: { lag: null, handover: { from: 1, to: 2 } },
    });
    expect((await cluster.tideline(old, 'cluster', 'status')).stdout).toMatch(
      /no problems[^]*^handover of stream\.sums to version 2: version 1 is still on nodes 2, 3$/m,
    );
    expect((await cluster.tideline(old, 'view', 'list')).stdout).toMatch(/^stream\.sums .* handover +version 2/m);
    expect((await cluster.tideline(first, 'cluster', 'may-stop')).stdout).toContain(
      'only node 1 runs the new version of view stream.sums',
    );
    expect((await ask(old, '/readyz?verbose')).text).not.toContain('"ok":false');
    const metrics = await metricsOf(old);
    expect(metrics).toMatch(/^tideline_stream_handover{view="stream.sums@1".*} 1$/m);
    expect(metrics).not.toMatch(/^tideline_view_problems{|^tideline_view_lag_seconds{view="stream.*} (?!0$)/m);
    expect(old.process!.output.stderr.match(/hands over to version 2|halted/g)).toEqual(['hands over to version 2']);
    await add(-1);
    await call(old, '/v1/views/stream.sums/dead-letters/discard', { method: 'POST' });
    expect((await call<DeadLetterPage>(old, '/v1/views/stream.sums/dead-letters')).events).toEqual([]);

    await first.stop();
    await add(4);
    const reads = ['stream.sums/entries/k', 'total/entries/all'].map((path) => ask(old, `/v1/views/${path}`));
    for (const { json } of await Promise.all(reads))
      expect(json).toMatchObject({ code: 'not-ready', detail: expect.stringContaining('in a handover') });
    const isHalt = ({ code, detail }: Cluster['problems'][number]): boolean =>
      code === 'view-halted' && /^nodes 2, 3: view stream\.sums .*version 2, which runs on no node/.test(detail);
    await untilStatus('the halt', ({ problems, handovers }) => problems.some(isHalt) && handovers === undefined);
    for (const path of ['stream.sums/entries/k', 'total/entries/all'])
      expect((await ask(old, `/v1/views/${path}`)).json).toMatchObject({
        code: 'view-halted',
        detail: expect.stringContaining('runs on no node'),
      });
    expect(await metricsOf(old)).toMatch(/^tideline_view_problems{view="stream.sums",code="view-halted".*} 1$/m);
    expect(await old.isReady()).toBe(true);

    await release(first, 2);
    await untilStatus('the handover again', ({ handovers, problems }) => handovers !== undefined && !problems.length);
    for (const node of [old, last]) await release(node, 2);
    await untilStatus('its end', ({ handovers, problems }) => handovers === undefined && !problems.length);
    expect(await call(old, '/v1/views/stream.sums/entries/k')).toBe(7);
  }),
);

const CHAIN = `
  import { count, events } from 'tideline/views';
  const checked = events('orders').map((n) => n.toFixed(0)).to('both', { name: 'checked', version: 1, onError: 'halt' });
  export const phoned = events('calls').to('both', { name: 'phoned', version: 1 });
  export const windows = checked.finalWindows({ sizeMs: 1000 }, { n: count() }).to('out', { name: 'windows', version: 1 });`;

test(
  'every node names the input that a stream waits for, and its late events, to those who may know them',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ args: ['--topics=orders:2,calls,both:2,out'], views: CHAIN });
    const [node] = nodes;
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const append = (topic: string, value: string, agoMs = 0) =>
      client.append(topic, [{ key: 'ann', value, timestamp: Date.now() - agoMs }]);
    const streamOn = async (each: SeededNode, token?: string) =>
      (await call<View>(each, '/v1/views/stream.windows', token ? { token } : {})).stream!;
    const codes = async (): Promise<string[]> => (await statusOf(node)).problems.map(({ code }) => code);

    for (let round = 0; round < 30; round++, await pause(100)) {
      await append('orders', '1');
      for (const each of nodes) expect((await streamOn(each)).waitsFor).toBeUndefined();
    }
    await append('orders', '2', 60_000);
    await untilTrue('the late event', async () => (await codes()).length > 0);
    await pause(2000);
    expect((await cluster.tideline(node, 'cluster', 'status')).stdout.match(/^.* late .*$/gm)).toEqual([
      expect.stringMatching(/^nodes 1, 2, 3: view stream\.windows has counted late events .* with key "ann"/),
    ]);
    expect(await node.isReady()).toBe(true);

    const idle = /^tideline_stream_wait_seconds{view="stream.windows@1",partition="0",input="stream.phoned".*} 0$/m;
    expect(await metricsOf(node)).toMatch(idle);
    await append('orders', '"no number"');
    await pause(1500);
    await append('calls', '3');
    await pause(6000);
    for (const each of nodes) {
      expect(await streamOn(each)).toMatchObject({
        clock: { time: expect.any(Number), isHistory: false, waitingEvents: 1 },
        waitsFor: { stream: 'stream.checked', reason: expect.stringContaining('toFixed') },
      });
    }
    expect((await cluster.tideline(node, 'view', 'describe', 'stream.windows')).stdout).toMatch(
      /^state +waiting$[^]*^waitingEvents +1\nwaitsFor +stream\.checked, partition \d, for \d+ s: .*\nlateEvents +1\nlastLate +\d:\d+, key "ann"/m,
    );
    expect(await metricsOf(node)).toMatch(/^tideline_stream_wait_seconds{.*input="stream.checked".*} [1-9]/m);
    await pause(60_000);
    expect(node.process!.output.stderr).toContain(
      'view stream.windows has waited for more than a minute for stream.checked',
    );
    expect((await codes()).toSorted()).toEqual(['view-halted', 'view-late-events']);

    const add = async (name: string, allow: string[], token?: string): Promise<string> =>
      (
        await call<{ token: string }>(node, '/v1/users', {
          body: { name, allow, token: true },
          ...(token && { token }),
        })
      ).token;
    const root = await add('root', ['admin']);
    expect(await streamOn(node, await add('narrow', ['read stream.windows'], root))).toMatchObject({
      waitsFor: { stream: null, reason: '' },
      lastLate: { key: '[only for readers of both]' },
    });
    const wide = await add('wide', ['read stream.*', 'read both'], root);
    expect(await streamOn(node, wide)).toMatchObject({
      waitsFor: { stream: 'stream.checked', reason: expect.stringContaining('[only for readers of orders]') },
      lastLate: { key: 'ann' },
    });
    const monitored = await ask(node, '/v1/cluster', { token: await add('monitor', ['monitor'], root) });
    expect([monitored.text.includes('late events'), monitored.text.includes('ann\\"')]).toEqual([true, false]);
  }),
);
