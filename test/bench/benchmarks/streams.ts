import { setTimeout } from 'node:timers/promises';
import type { View } from '#api';
import { TidelineClient } from '#client';
import { copyViewsFile } from '../../support/views-file.js';
import { FULL_SIZE_SECONDS, median, type Benchmark, type Contender, type Sample } from '../bench.js';
import { PARTITIONS } from '../derived-load.js';
import { startClickStreams } from '../peers/kafka-streams.js';
import { residentBytes } from '../processes.js';
import { COMMIT_INTERVAL_MS, Rounds, TOPICS, writeToRead, type StreamsUnderLoad } from '../stream-load.js';
import { RELEASE } from '../release.js';
import { startTideline, type TidelineCluster } from '../tideline-cluster.js';

const EVENTS = 200_000;
const EVENTS_OF_A_SHORT_RUN = 10_000;
/** Java is still compiling after a million events. */
const WARM_UP_ROUNDS = 10;
const ROUNDS_OF_MEMORY = 15;
const LAG_POLL_MS = 50;
const MIB = 1024 * 1024;

type Run = () => Promise<Sample>;

const underLoad = (
  { launcher }: TidelineCluster,
  client: TidelineClient,
  [source, ...targets]: readonly string[],
): StreamsUnderLoad => {
  const next = Array.from({ length: PARTITIONS }, () => 0);
  const lagOf = async (view: string): Promise<number> =>
    ((await (await fetch(`http://${launcher.gateways[0].httpAddress}/v1/views/${view}`)).json()) as View).stream!.lag!;
  return {
    pids: launcher.processes.map(({ pid }) => pid),
    append: (rows) => client.append(source, rows),
    // Each stream has the name of its target. Once a read of each partition has returned, the lag counts every event.
    caughtUp: async () => {
      for (const view of targets.map((target) => `stream.${target}`)) {
        await Promise.all(Array.from({ length: 8 * PARTITIONS }, (_, n) => client.get(view, `A${n}`)));
        while ((await lagOf(view)) > 0) await setTimeout(LAG_POLL_MS);
      }
    },
    results: async (topic) => {
      const found: string[] = [];
      for (const partition of next.keys()) {
        const { lastOffset } = await client.extent(topic, partition);
        while (next[partition] <= lastOffset) {
          const { records, nextOffset } = await client.fetch(topic, { partition, from: next[partition] });
          for (const { key, value } of records) found.push(`${String(key)} ${String(value)}`);
          next[partition] = nextOffset;
        }
      }
      return found;
    },
    read: async (topic, user) => {
      if ((await client.get(`${topic}-view`, user)) === null) throw new Error(`a read behind ${topic} lacks ${user}`);
    },
  };
};

/** `plain` takes the same load without a stream. */
const runOf = (which: string, events: number, system: StreamsUnderLoad, plain?: StreamsUnderLoad): Run => {
  let runs = 0;
  if (which === 'latency') return () => writeToRead(system, ++runs);
  const [rounds, plainRounds] = [new Rounds(system, events), plain && new Rounds(plain, events)];
  return async () => {
    const without = await plainRounds?.send();
    const sample = await rounds.send();
    await rounds.check(TOPICS[which].at(-1)!);
    return { ...sample, ...(without && { also: { "the streams' part µs": sample.value - without.value } }) };
  };
};

/** Sends many rounds through the stateless stream, and reports the highest resident memory after any of them. */
const growthOf = (system: StreamsUnderLoad, events: number): Run => {
  const rounds = new Rounds(system, events);
  let highestBytes = 0;
  return async () => {
    const [before, values] = [highestBytes, [] as number[]];
    for (let i = 0; i < ROUNDS_OF_MEMORY; i++) {
      values.push((await rounds.send()).value);
      highestBytes = Math.max(highestBytes, residentBytes(system.pids[0]));
    }
    const growth = (highestBytes - before) / (ROUNDS_OF_MEMORY * events);
    return { value: median(values), also: { 'resident MiB': highestBytes / MIB, 'its growth B/event': growth } };
  };
};

const contender = (run: Run, warmUps: number, parts: Pick<Contender, 'description' | 'stop'>): Contender => ({
  ...parts,
  run,
  warmUp: async () => {
    for (let i = 0; i < warmUps; i++) await run();
  },
});

const sizeOf = (which: string, seconds: number): { readonly events: number; readonly warmUps: number } => ({
  events: seconds >= FULL_SIZE_SECONDS ? EVENTS : EVENTS_OF_A_SHORT_RUN,
  warmUps: seconds >= FULL_SIZE_SECONDS && which !== 'memory' && which !== 'latency' ? WARM_UP_ROUNDS : 1,
});

export const streams: Benchmark = {
  name: 'streams',
  unit: 'µs/event',
  higherIsBetter: false,
  summary:
    'CPU time of all servers per event, its write included; p50 and p99 are from a write to a read behind two streams',
  cases: ['sessions', 'stateless', 'latency', 'memory'],
  peers: ['kafka', RELEASE.version],
  ours: async ({ directory, release, seconds }, which) => {
    const views = copyViewsFile(new URL('../stream-views.js', import.meta.url), directory);
    const cluster = await startTideline(directory, { release, nodes: 1, given: { views, durability: 'os' } });
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses], timeoutMs: 60_000 });
    const topics = TOPICS[which === 'memory' ? 'stateless' : which];
    for (const topic of [...topics.toReversed(), 'plain'])
      await client.createTopic(topic, { partitions: PARTITIONS, view: { kind: 'none' } });
    const stop = async (): Promise<void> => {
      await client.close();
      await cluster.stop();
    };
    const { events, warmUps } = sizeOf(which, seconds);
    const [system, plain] = [underLoad(cluster, client, topics), underLoad(cluster, client, ['plain'])];
    const run = which === 'memory' ? growthOf(system, events) : runOf(which, events, system, plain);
    return contender(run, warmUps, { description: 'Tideline ×1, not synced', stop });
  },
  peer: async ({ directory, seconds }, which) => {
    const system = which === 'memory' ? null : await startClickStreams(directory, which);
    if (system === null) return null;
    const { events, warmUps } = sizeOf(which, seconds);
    const description = `Kafka Streams, commits every ${COMMIT_INTERVAL_MS} ms`;
    return contender(runOf(which, events, system), warmUps, { description, stop: system.stop });
  },
};
