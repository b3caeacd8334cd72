import { expect, test } from '@jest/globals';
import type { Cluster, DeadLetterPage, View } from '#api';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const statusOf = (node: SeededNode) => call<Cluster>(node, '/v1/cluster');
const metricsOf = async (node: SeededNode): Promise<string> => (await ask(node, '/metrics')).text;

const sums = (version: number): string => `
  import { events, table } from 'tideline/views';
  export const sums = events('numbers')
    .fold({ initial: 0, on: (sum, n) => sum + (n < 0 ? null.n : n) })
    .to('out', { name: 'sums', version: ${version} });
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
    await add(2);
    expect(await call(old, '/v1/views/stream.sums/entries/k')).toBe(3);
    expect(await call(old, '/v1/views/copy/entries/k')).toBe(3);
    expect(await call<View>(old, '/v1/views/stream.sums')).toMatchObject({
      state: 'live',
      halted: [],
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
    const waiting = await ask(old, '/v1/views/stream.sums/entries/k');
    expect(waiting.json).toMatchObject({ code: 'not-ready', detail: expect.stringContaining('handover') });
    const isHalt = ({ code, detail }: Cluster['problems'][number]): boolean =>
      code === 'view-halted' && /^nodes 2, 3: view stream\.sums .*version 2, which runs on no node/.test(detail);
    await untilStatus('the halt', ({ problems, handovers }) => problems.some(isHalt) && handovers === undefined);
    expect((await ask(old, '/v1/views/stream.sums/entries/k')).json.code).toBe('view-halted');
    expect(await metricsOf(old)).toMatch(/^tideline_view_problems{view="stream.sums",code="view-halted".*} 1$/m);
    expect(await old.isReady()).toBe(true);

    await release(first, 2);
    await untilStatus('the handover again', ({ handovers, problems }) => handovers !== undefined && !problems.length);
    for (const node of [old, last]) await release(node, 2);
    await untilStatus('its end', ({ handovers, problems }) => handovers === undefined && !problems.length);
    expect(await call(old, '/v1/views/stream.sums/entries/k')).toBe(7);
  }),
);
