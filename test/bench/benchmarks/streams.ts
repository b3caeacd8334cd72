import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { View } from '#api';
import { TidelineClient } from '#client';
import { copyViewsFile } from '../../support/views-file.js';
import {
  FULL_SIZE_SECONDS,
  median,
  type Benchmark,
  type BenchmarkSettings,
  type Contender,
  type Sample,
} from '../bench.js';
import { PARTITIONS } from '../derived-load.js';
import { startClickStreams } from '../peers/kafka-streams.js';
import { cpuSeconds, residentBytes } from '../processes.js';
import { COMMIT_INTERVAL_MS, Rounds, TOPICS, writeToRead, type StreamsUnderLoad } from '../stream-load.js';
import {
  REPLAYED,
  WITHOUT_HOP,
  WITH_HOP,
  entriesIn,
  loadHistory,
  paced,
  untilReplayed,
  type Pace,
} from '../stream-time-load.js';
import { RELEASE } from '../release.js';
import { startTideline, type TidelineCluster } from '../tideline-cluster.js';

const EVENTS = 200_000;
const EVENTS_OF_A_SHORT_RUN = 10_000;
/** Java is still compiling after a million events. */
const WARM_UP_ROUNDS = 10;
const ROUNDS_OF_MEMORY = 15;
const LAG_POLL_MS = 50;
const MIB = 1024 * 1024;
const DESCRIPTION = 'Tideline ×1, not synced';
const PACES: Readonly<Record<string, Pace>> = {
  'sparse hop': { everyMs: 230, events: 1 },
  'steady hop': { everyMs: 10, events: 20 },
};
/** A short run replays a hundredth of these events. */
const HISTORIES: Readonly<Record<string, number>> = { 'replay 1 M': 1_000_000, 'replay 10 M': 10_000_000 };
/** Marks that were asked for with the last event may arrive for this long. */
const IDLE_AFTER_MS = 1000;
/** A file of views must declare something. */
const NO_STREAMS =
  "import { table } from 'tideline/views'; export const none = table('default').view({ name: 'none', version: 1 });";

type Run = () => Promise<Sample>;

export const underLoad = (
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
export const runOf = (which: string, events: number, system: StreamsUnderLoad, plain?: StreamsUnderLoad): Run => {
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

export const contender = (run: Run, warmUps: number, parts: Pick<Contender, 'description' | 'stop'>): Contender => ({
  ...parts,
  run,
  warmUp: async () => {
    for (let i = 0; i < warmUps; i++) await run();
  },
});

export const sizeOf = (which: string, seconds: number): { readonly events: number; readonly warmUps: number } => ({
  events: seconds >= FULL_SIZE_SECONDS ? EVENTS : EVENTS_OF_A_SHORT_RUN,
  warmUps: seconds >= FULL_SIZE_SECONDS && which !== 'memory' && which !== 'latency' ? WARM_UP_ROUNDS : 1,
});

interface StreamNode {
  readonly cluster: TidelineCluster;
  readonly client: TidelineClient;
  readonly pids: readonly number[];
  readonly stop: () => Promise<void>;
}

export const writeViews = (directory: string): string =>
  copyViewsFile(new URL('../stream-views.js', import.meta.url), directory);

/** Starts a node that has these topics. The streams of other cases are not hosted, since their sources are missing. */
const startNode = async (
  { directory, release }: BenchmarkSettings,
  topics: readonly string[],
  views = writeViews(directory),
): Promise<StreamNode> => {
  const cluster = await startTideline(directory, { release, nodes: 1, given: { views, durability: 'os' } });
  const client = await TidelineClient.connect({ addresses: [...cluster.addresses], timeoutMs: 60_000 });
  for (const topic of topics.toReversed())
    await client.createTopic(topic, { partitions: PARTITIONS, view: { kind: 'none' } });
  const stop = async (): Promise<void> => {
    await client.close();
    await cluster.stop();
  };
  return { cluster, client, pids: cluster.launcher.processes.map(({ pid }) => pid), stop };
};

const rounds = async (settings: BenchmarkSettings, which: string): Promise<Contender> => {
  const topics = TOPICS[which === 'memory' ? 'stateless' : which];
  const { cluster, client, stop } = await startNode(settings, ['plain', ...topics]);
  const { events, warmUps } = sizeOf(which, settings.seconds);
  const [system, plain] = [underLoad(cluster, client, topics), underLoad(cluster, client, ['plain'])];
  const run = which === 'memory' ? growthOf(system, events) : runOf(which, events, system, plain);
  return contender(run, warmUps, { description: DESCRIPTION, stop });
};

/** The value and the percentiles are those of the chain with the hop. */
const hop = async (settings: BenchmarkSettings, pace: Pace): Promise<Contender> => {
  const { client, pids, stop } = await startNode(settings, [...WITH_HOP, ...WITHOUT_HOP]);
  const run = async (seconds: number): Promise<Sample> => {
    const without = await paced(client, pids, WITHOUT_HOP, { ...pace, seconds });
    const sample = await paced(client, pids, WITH_HOP, { ...pace, seconds });
    const value = sample.cpuUs!['servers'];
    const also = {
      'the hop adds: p50 ms': sample.p50Ms! - without.p50Ms!,
      'p99 ms': sample.p99Ms! - without.p99Ms!,
      'CPU µs': value - without.cpuUs!['servers'],
    };
    return { ...sample, value, also };
  };
  return { description: DESCRIPTION, run, stop };
};

/** Each run counts from the last result of some events, whose states stay open. */
const idle = async (settings: BenchmarkSettings): Promise<Contender> => {
  const { client, pids, stop } = await startNode(settings, WITH_HOP);
  const run = async (seconds: number): Promise<Sample> => {
    await paced(client, pids, WITH_HOP, { ...PACES['steady hop'], seconds: 0.2 });
    await setTimeout(IDLE_AFTER_MS);
    const before = await entriesIn(client, WITH_HOP);
    await setTimeout(seconds * 1000);
    return { value: (await entriesIn(client, WITH_HOP)) - before };
  };
  return { description: DESCRIPTION, unit: 'entries appended', run, stop };
};

/** Each run loads a new node, and restarts it with the streams. So the peak is that of the replay alone. */
const replay = async (settings: BenchmarkSettings, fullSize: number): Promise<Contender> => {
  const events = settings.seconds >= FULL_SIZE_SECONDS ? fullSize : fullSize / 100;
  let node: StreamNode | undefined;
  const run = async (): Promise<Sample> => {
    const directory = mkdtempSync(join(settings.directory, 'replay-'));
    const views = writeViews(directory);
    writeFileSync(views, NO_STREAMS);
    node = await startNode({ ...settings, directory }, REPLAYED, views);
    await loadHistory(node.client, events);
    const [server] = node.cluster.launcher.processes;
    await server.stop();
    writeViews(directory);
    server.start();
    await untilReplayed(node.client, events);
    const also = { events, 'CPU µs/event': (cpuSeconds(server.pid) * 1e6) / events };
    const value = residentBytes(server.pid, 'VmHWM') / MIB;
    await node.stop();
    rmSync(directory, { recursive: true });
    return { value, also };
  };
  const stop = async (): Promise<void> => node?.stop();
  return { description: DESCRIPTION, unit: 'MiB at the peak', run, warmUp: async () => undefined, stop };
};

export const streams: Benchmark = {
  name: 'streams',
  unit: 'µs/event',
  higherIsBetter: false,
  summary:
    'CPU time of all servers per event, its write included; p50 and p99 are from a write to a read or a tail behind two streams',
  cases: ['sessions', 'stateless', 'latency', 'memory', ...Object.keys(PACES), 'idle', ...Object.keys(HISTORIES)],
  peers: ['kafka', RELEASE.version],
  alone: ['idle', ...Object.keys(HISTORIES)],
  ours: (settings, which) => {
    if (which in PACES) return hop(settings, PACES[which]);
    if (which in HISTORIES) return replay(settings, HISTORIES[which]);
    return which === 'idle' ? idle(settings) : rounds(settings, which);
  },
  peer: async ({ directory, seconds }, which) => {
    const system = which in TOPICS ? await startClickStreams(directory, which) : null;
    if (system === null) return null;
    const { events, warmUps } = sizeOf(which, seconds);
    const description = `Kafka Streams, commits every ${COMMIT_INTERVAL_MS} ms`;
    return contender(runOf(which, events, system), warmUps, { description, stop: system.stop });
  },
};
