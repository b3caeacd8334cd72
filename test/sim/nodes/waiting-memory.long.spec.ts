import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, View } from '#api';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const DELAY_MS = 120_000;
const BATCH_EVENTS = 20;
const VIEWS = `
  import { count, events, sum, topic } from 'tideline/views';
  const any = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  const taps = topic('taps', { events: { tap: any }, view: { kind: 'none' }, delayMs: ${DELAY_MS} });
  export const windows = events(taps).finalWindows({ sizeMs: 1000 }, { n: count() }).to('out', { name: 'windows', version: 1 });
  export const total = windows.aggregate({ n: sum(({ n }) => n) }).view({ name: 'total', version: 1 });`;

/** Appends 200 kB. Every second batch is a minute old, and so belongs before the ones that the stream has read. */
const append = (node: SeededNode, batch: number) => {
  const timestamp = Date.now() - (batch % 2) * 60_000;
  const records = Array.from({ length: BATCH_EVENTS }, (_, i) => ({
    key: `k${i}`,
    type: 'tap',
    value: { text: 'x'.repeat(10_000) },
    timestamp,
  }));
  return ask(node, '/v1/topics/taps/records', { body: { records } });
};
const streamOf = async (node: SeededNode) => (await call<View>(node, '/v1/views/stream.windows')).stream!;
const problemsOf = async (node: SeededNode) => (await call<Cluster>(node, '/v1/cluster')).problems;

test(
  'a stream pauses while its waiting events fill --memory, writes end at --memory-max, and every event is counted',
  onSeededNodes(async (cluster) => {
    const args = ['--topics=out', '--memory=4MiB', '--memory-max=16MiB'];
    const [node] = await cluster.start({ nodes: 1, args, views: VIEWS });
    await untilTrue('the topic', async () => (await ask(node, '/v1/topics/taps')).status === 200);
    let batches = 0;
    let answer = await append(node, 0);
    for (; batches < 100 && answer.status < 300; answer = await append(node, ++batches)) await pause(250);
    expect(answer.json).toMatchObject({
      code: 'storage-full',
      detail: expect.stringMatching(/Events that streams hold back take 1\dMiB of that.* smaller delayMs/),
    });
    // An event takes twice its size, so 16 MiB are 42 batches.
    expect(batches).toBeGreaterThan(35);
    expect(batches).toBeLessThan(55);
    await pause(3000);
    const { clock, problem } = await streamOf(node);
    expect(clock!.waitingEvents).toBeLessThan(13 * BATCH_EVENTS);
    expect(problem).toMatch(/wait for its delayMs of 120000 take .* reached --memory\. Nothing is lost/);
    expect(await problemsOf(node)).toContainEqual(
      expect.objectContaining({ code: 'view-stalled', detail: expect.stringContaining('it is paused') }),
    );

    await pause(DELAY_MS + 10_000);
    expect(await call(node, '/v1/views/total/entries/all')).toEqual({ n: batches * BATCH_EVENTS });
    expect([await streamOf(node), await problemsOf(node)]).toMatchObject([{ lateEvents: 0, lag: 0 }, []]);
  }),
);
