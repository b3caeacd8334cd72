import { appendFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { TidelineClient } from '#client';
import { KafkaTopics } from '../../support/kafka-topics.js';
import { untilTrue } from '../../support/until-true.js';
import { quantile, type Benchmark, type BenchmarkSettings, type Contender, type Sample } from '../bench.js';
import { PARTITIONS } from '../derived-load.js';
import { startBrokers, startClickStreams, type LoadedBrokers } from '../peers/kafka-streams.js';
import { CLICKS_PER_VISIT, TOPICS, type StreamsUnderLoad } from '../stream-load.js';
import { startTideline, type TidelineCluster } from '../tideline-cluster.js';
import { contender, runOf, sizeOf, underLoad, writeViews } from './streams.js';

const BROKERS = 3;
const WAIT_MS_MAX = 120_000;
const READ_KEYS = 64;
const READ_PAUSE_MS = 5;
const ON_THREE_NODES = 'sessions on 3 nodes';

/** Declares the followed topic. Its schema takes every value, as the topics of `streams` do. */
const declarationOf = (name: string): string => `
  import { topic } from 'tideline/views';
  const any = { '~standard': { version: 1, vendor: 'bench', validate: (value) => ({ value }) } };
  export const followed = topic('${name}', { partitions: ${PARTITIONS}, ${name === 'sessions' ? "events: { click: any }, view: { kind: 'none' }" : 'value: any'} });`;

interface Following extends Pick<Contender, 'description' | 'stop'> {
  readonly brokers: LoadedBrokers;
  readonly kafka: KafkaTopics;
  readonly cluster: TidelineCluster;
  readonly client: TidelineClient;
}

/** Starts brokers, and nodes that follow the first of the topics. */
const startFollowing = async (
  { directory }: BenchmarkSettings,
  [topic, ...own]: readonly string[],
  nodes: number,
  more: Readonly<Record<string, string>>,
): Promise<Following> => {
  const brokers = await startBrokers(BROKERS, [{ topic, numPartitions: PARTITIONS }]);
  const kafka = new KafkaTopics(brokers.addresses);
  const stops = [brokers.stop, () => kafka.close()];
  const stop = async (): Promise<void> => {
    for (const each of stops.toReversed()) await each();
  };
  try {
    const views = writeViews(directory);
    appendFileSync(views, declarationOf(topic));
    const cluster = await startTideline(directory, {
      nodes,
      given: { views, kafka: brokers.addresses, 'kafka-follow': topic, ...more },
    });
    stops.push(() => cluster.stop());
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses], timeoutMs: WAIT_MS_MAX });
    stops.push(() => client.close());
    for (const name of own.toReversed())
      await client.createTopic(name, { partitions: PARTITIONS, view: { kind: topic === 'sessions' ? 'none' : 'map' } });
    return { description: `Tideline ×${nodes}, ${BROKERS} brokers`, brokers, kafka, cluster, client, stop };
  } catch (error) {
    await stop();
    throw error;
  }
};

/** Rounds have half the size of those of `streams`, since six brokers share the machine. */
const eventsOf = ({ seconds, rows = sizeOf('sessions', seconds).events / 2 }: BenchmarkSettings): number =>
  rows - (rows % CLICKS_PER_VISIT);

/** The brokers are the last processes of the system. */
const rounds = (
  system: StreamsUnderLoad,
  settings: BenchmarkSettings,
  parts: Pick<Contender, 'description' | 'stop'>,
): Contender => {
  const { warmUps } = sizeOf('sessions', settings.seconds);
  const round = runOf('sessions', eventsOf(settings), system);
  const run = async (): Promise<Sample> => {
    const { value, cpuUs } = await round();
    const { servers, load, ...processes } = cpuUs!;
    const brokers = Object.values(processes)
      .slice(-BROKERS)
      .reduce((sum, us) => sum + us);
    return { value, cpuUs: { servers, streams: servers - brokers, brokers, load } };
  };
  return contender(run, warmUps, parts);
};

const sessions = async (settings: BenchmarkSettings, nodes: number): Promise<Contender> => {
  const given = { 'kafka-publish': 'visits', durability: 'os' };
  const { brokers, kafka, cluster, client, ...parts } = await startFollowing(
    settings,
    TOPICS['sessions'],
    nodes,
    given,
  );
  const streams = underLoad(cluster, client, TOPICS['sessions']);
  const events = eventsOf(settings);
  const visits: string[] = [];
  const caughtUp = async (sent: number): Promise<void> => {
    await streams.caughtUp(sent);
    const areBack = async (): Promise<boolean> => {
      for (const { key, value } of await kafka.take('visits')) visits.push(`${String(key)} ${String(value)}`);
      return visits.length >= events / CLICKS_PER_VISIT;
    };
    // The first round ends no visit.
    if (sent > events) await untilTrue('the visits in Kafka', areBack, WAIT_MS_MAX);
  };
  const pids = [...streams.pids, ...brokers.pids];
  return rounds(
    { ...streams, pids, append: brokers.append, caughtUp, results: async () => visits.splice(0) },
    settings,
    parts,
  );
};

/** Reads each write as soon as it is acknowledged, and again at rest. The value is the greater of the two differences of medians. */
const reads = async (settings: BenchmarkSettings): Promise<Contender> => {
  const { brokers, client, description, stop } = await startFollowing(settings, ['followed', 'own'], 3, {});
  let writes = 0;
  const run = async (seconds: number): Promise<Sample> => {
    const times: Record<string, number[]> = {};
    for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; writes++) {
      const row = { key: `key-${writes % READ_KEYS}`, value: String(writes) };
      for (const topic of ['followed', 'own']) {
        await (topic === 'own' ? client.append(topic, [row]) : brokers.append([row]));
        for (const when of ['after a write', 'at rest']) {
          const beganMs = performance.now();
          const entry = await client.get(topic, row.key);
          (times[`${topic} ${when}`] ??= []).push(performance.now() - beganMs);
          if (String(entry?.value) !== row.value) throw new Error(`a read of ${topic} lacks write ${writes}`);
          await setTimeout(READ_PAUSE_MS);
        }
      }
    }
    const added = (when: string): number =>
      quantile(times[`followed ${when}`], 0.5) - quantile(times[`own ${when}`], 0.5);
    const also = Object.entries(times).flatMap(([name, all]) =>
      [50, 99].map((p) => [`${name} p${p} ms`, quantile(all, p / 100)]),
    );
    return { value: Math.max(added('after a write'), added('at rest')), also: Object.fromEntries(also) };
  };
  // A run has too few requests for Java and V8 to compile their paths, so these come without pauses.
  const warmUp = async (seconds: number): Promise<unknown> => {
    const endMs = performance.now() + 2 * seconds * 1000;
    const repeat = async (call: (key: string) => Promise<unknown>): Promise<void> => {
      for (let n = 0; performance.now() < endMs; n++) await call(`key-${n % READ_KEYS}`);
    };
    return Promise.all([
      repeat((key) => brokers.append([{ key, value: '0' }])),
      repeat((key) => client.get('followed', key)),
      repeat((key) => client.append('own', [{ key, value: '0' }]).then(() => client.get('own', key))),
    ]);
  };
  return { description, unit: 'ms more', run, warmUp, stop };
};

export const kafkaFollow: Benchmark = {
  name: 'kafka-follow',
  unit: 'µs/event',
  higherIsBetter: false,
  summary:
    'CPU time from Kafka through a stream with states and back, with three brokers; what following adds to a default read',
  cases: ['sessions', 'reads', ON_THREE_NODES],
  peers: ['kafka'],
  alone: ['reads'],
  onRequest: [ON_THREE_NODES],
  ours: (settings, which) =>
    which === 'reads' ? reads(settings) : sessions(settings, which === ON_THREE_NODES ? 3 : 1),
  peer: async (settings) => {
    const system = await startClickStreams(settings.directory, 'sessions', BROKERS);
    return system && rounds(system, settings, { description: `Kafka Streams, ${BROKERS} brokers`, stop: system.stop });
  },
};
