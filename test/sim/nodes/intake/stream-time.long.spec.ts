import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { untilTrue } from '../../../support/until-true.js';
import { ask } from '../rest-calls.js';
import { onSeededNodes, type SeededCluster } from '../seeded-cluster.js';
import { logOf } from './final-checks.js';
import { POSTGRES } from './shop.js';

const MINUTE_MS = 60_000;
/** No multiple of this is close to the time of `deduplicate`. */
const EVERY_MS = 7_000;
const KEYS = ['a', 'b', 'c'];
const VIEWS = `
  import { z } from 'zod';
  import { count, events, topic } from 'tideline/views';
  const readings = topic('readings', { events: { reading: z.number() }, partitions: 2, postgres: { messages: 'readings' } });
  const target = (name) => topic(name, { events: { reading: z.any() }, partitions: 1 });
  const minutes = (source, name) =>
    source.finalWindows({ sizeMs: ${MINUTE_MS} }, { readings: count() }).to(target(name), { name, version: 1 });
  export const perKey = minutes(events(readings), 'per-key');
  export const ofAll = minutes(events(readings).keyBy(() => 'all').to(target('all'), { name: 'all', version: 1 }), 'of-all');
  export const unique = events(readings).deduplicate(${MINUTE_MS}).to(target('unique'), { name: 'unique', version: 1 });`;

interface Window {
  readonly key: string;
  readonly windowStart: string;
  readonly readings: number;
}

const follow = async (cluster: SeededCluster, nodes: number) => {
  const { database } = cluster.simulation;
  const [node] = await cluster.start({ nodes, args: [POSTGRES], views: VIEWS });
  const isFollowed = async () => (await ask(node, '/v1/views/readings/entries/a')).json.code === 'unknown-entry';
  await untilTrue('a default read', isFollowed);
  const sent: { readonly key: string; readonly time: number }[] = [];
  const emit = async (forMs: number) => {
    for (let left = forMs; left > 0; left -= EVERY_MS) {
      const event = { key: KEYS[sent.length % KEYS.length], type: 'reading', value: sent.length };
      sent.push({ key: event.key, time: database.commit((each) => each.emitMessage('readings', event)).time });
      await pause(EVERY_MS);
    }
  };
  const windowsOf = (keyOf: (key: string) => string): string[] => {
    const names = sent.map(({ key, time }) => `${keyOf(key)} ${time - (time % MINUTE_MS)}`);
    return [...new Set(names)].map((name) => `${name} ${names.filter((each) => each === name).length}`).sort();
  };
  /** Nothing is written or read by default meanwhile, so only timers can close the last windows. */
  const compare = async () => {
    await pause(MINUTE_MS + 5_000);
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const windowsIn = async (topic: string) =>
      (await logOf<Window>(client, topic, 1))
        .map(({ value }) => `${value.key} ${Date.parse(value.windowStart)} ${value.readings}`)
        .sort();
    expect(await windowsIn('per-key')).toEqual(windowsOf((key) => key));
    expect(await windowsIn('of-all')).toEqual(windowsOf(() => 'all'));
    const passedAt = new Map<string, number>();
    const passing = sent.flatMap(({ key, time }, n) =>
      time - (passedAt.get(key) ?? 0) > MINUTE_MS && passedAt.set(key, time) ? [n] : [],
    );
    const unique = await logOf<number>(client, 'unique', 1);
    expect(unique.map(({ value }) => value).sort((a, b) => a - b)).toEqual(passing);
    expect(unique.map(({ timestamp }) => timestamp)).toEqual(unique.map(({ value }) => sent[value].time));
    expect((await ask(node, '/v1/views/stream.of-all')).text).toContain('"isHistory":false');
  };
  return { database, emit, compare };
};

test(
  'windows and deduplication go by commit times, and the last windows close while the source is idle',
  onSeededNodes(async (cluster) => {
    const { emit, compare } = await follow(cluster, 1);
    await emit(2 * MINUTE_MS);
    await compare();
  }),
);

test(
  'windows and deduplication give the same records through ten minutes without Tideline',
  onSeededNodes(async (cluster) => {
    const { emit, compare } = await follow(cluster, 3);
    await emit(MINUTE_MS / 2);
    await cluster.stop('SIGKILL');
    await emit(10 * MINUTE_MS);
    for (const node of cluster.processes) node.start();
    await emit(MINUTE_MS / 2);
    await compare();
  }),
);

test(
  'no window closes early while the nodes run and cannot reach the source',
  onSeededNodes(async (cluster) => {
    const { database, emit, compare } = await follow(cluster, 1);
    await emit(MINUTE_MS / 2);
    database.isDown = true;
    database.breakSessions();
    await emit(3 * MINUTE_MS);
    database.isDown = false;
    await emit(MINUTE_MS / 2);
    await compare();
  }),
);

test(
  "windows and deduplication stay right after the only node's clock was an hour ahead",
  onSeededNodes(async (cluster) => {
    const { emit, compare } = await follow(cluster, 1);
    await emit(MINUTE_MS / 2);
    cluster.processes[0].clockAheadMs = 60 * MINUTE_MS;
    // The windows that end meanwhile make the stream ask the intake for its time.
    await emit(EVERY_MS);
    cluster.processes[0].clockAheadMs = 0;
    await emit(MINUTE_MS);
    await compare();
  }),
);
