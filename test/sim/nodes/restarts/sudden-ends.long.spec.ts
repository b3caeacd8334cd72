import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { onSeededNodes, type SeededCluster } from '../seeded-cluster.js';

const WRITE_EVERY_MS = 400;
const ENDS = 3;

interface Story {
  readonly intervalMs: number;
  /** Further settings of the topic. */
  readonly settings?: string;
  /** The time that writing the view's file takes, as it does for a large view. */
  readonly writeMs?: number;
  /** The node runs for between this time and twice as long before each end. */
  readonly runMs: number;
  readonly cutsPower?: boolean;
}

/** Ends a sole node at random moments under constant writes. Returns why its view was built at each start, or null for a resume. */
const startsIn = async (cluster: SeededCluster, story: Story): Promise<(string | null)[]> => {
  const { intervalMs, settings = '', writeMs = 0, runMs, cutsPower = false } = story;
  const { simulation } = cluster;
  const views = `import { z } from 'zod';
    import { sum, table, topic } from 'tideline/views';
    export const orders = topic('orders', { value: z.number(), partitions: 1, ${settings} });
    export const total = table(orders).aggregate({ cents: sum((cents) => cents) }).view({ name: 'total', version: 1 });`;
  const args = [`--snapshot-interval-ms=${intervalMs}`];
  const starts: (string | null)[] = [];
  simulation.hasCodeKeys = true;
  simulation.onViewHost = (_name, host) => {
    host.events.subscribe((event) => event.type === 'started' && starts.push(event.whyBuilt));
    const { folder } = host.derived.parts.cache!;
    const { io } = cluster.processes[0].process!;
    const write = folder.write.bind(folder);
    folder.write = async (name, head, frames, request) => {
      await new Promise<void>((resolve) => io.after(writeMs, resolve));
      // The pace would answer the delay with a pause seven times as long.
      return write(name, head, frames, { ...request, pace: undefined });
    };
  };
  await cluster.start({ nodes: 1, args, views });
  const [node] = cluster.processes;
  let rows = 0;
  for (let left = ENDS; ; left--) {
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const { entries } = await client.view('total').find({ limit: 1 });
    expect(entries.map(({ value }) => value)).toEqual(rows === 0 ? [] : [{ cents: rows }]);
    if (left === 0) return starts.slice(1);
    for (const untilMs = Date.now() + runMs + simulation.upTo(runMs); Date.now() < untilMs; await pause(WRITE_EVERY_MS))
      await client.set('orders', `order ${++rows}`, '1');
    await client.close();
    await node.stop('SIGKILL');
    if (cutsPower) node.disk.crash();
    cluster.launch(node.name, 0, args, views);
    await cluster.ready([node]);
  }
};

test.each<[string, Story]>([
  ['a power failure', { intervalMs: 1000, runMs: 2000, cutsPower: true }],
  [
    'a kill, although its file takes longer than the interval of snapshots',
    { intervalMs: 1000, writeMs: 2500, runMs: 4500 },
  ],
  [
    'a kill, although a retention takes snapshots between the rounds',
    { intervalMs: 600_000, settings: 'retention: { ms: 5000 }', runMs: 11_000 },
  ],
])('a view is resumed after %s', (_end, story) =>
  onSeededNodes(async (cluster) => {
    expect(await startsIn(cluster, story)).toEqual(Array(ENDS).fill(null));
  })(),
);
