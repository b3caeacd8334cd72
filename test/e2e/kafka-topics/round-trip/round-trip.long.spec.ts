import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Cluster } from '#api';
import type { LaunchedProcess } from '../../../../apps/cli/src/cluster-launcher.js';
import { reservePorts } from '../../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker } from '../../../support/kafka-brokers.js';
import { SHORT_LIVED_JAVA } from '../../../support/short-life-flags.js';
import { KafkaTopics } from '../../../support/kafka-topics.js';
import { startRealCluster, type RealCluster } from '../../../support/real-cluster.js';
import { untilTrue } from '../../../support/until-true.js';
import { copyViewsFile } from '../../../support/views-file.js';
import { KEYS, Traffic, hasLibrdkafka, type Write } from './traffic.js';
import { GRACE_MS, WINDOW_MS } from './views.js';

/** The time without any node. The default is longer than a window and its grace. */
const OUTAGE_MS = 1000 * Number(process.env['TIDELINE_TEST_OUTAGE_SECONDS'] ?? 6);
const WRITE_PAUSE_MS = OUTAGE_MS > 60_000 ? 500 : 150;
const READ_PAUSE_MS = 100;
const STEP_MS_MAX = 120_000;
const BROKER = {
  'offsets.topic.num.partitions': 3,
  'broker.session.timeout.ms': 4_000,
  'broker.heartbeat.interval.ms': 500,
};

interface Read {
  readonly view: string;
  readonly key: string;
  readonly least: number;
  readonly found: number;
}

let brokers: KafkaBrokers;
let kafka: KafkaTopics;
let cluster: RealCluster;
let traffic: Traffic;
let outageAt: number;
const reads: Read[] = [];
const stops: (() => unknown)[] = [];

const problems = async (): Promise<Cluster['problems']> => {
  const node = cluster.launcher.gateways.find(({ running }) => running);
  return node ? ((await (await fetch(`${node.url}/v1/cluster`)).json()) as Cluster).problems : [];
};

const until = async (what: string, holds: () => boolean | Promise<boolean>, timeoutMs = STEP_MS_MAX): Promise<void> => {
  try {
    await untilTrue(what, async () => traffic.failure !== null || holds(), timeoutMs);
  } catch (cause) {
    const counts = KEYS.map((key) => `${traffic.consumed('counted', key).length}/${traffic.acknowledged(key).length}`);
    throw new Error(`${String(cause)}; back: ${counts.join(' ')}; ${JSON.stringify(await problems())}`, { cause });
  }
  expect(traffic.failure).toBeNull();
};

/** Waits until each key's next records have come back, and both views have answered a further read. */
const roundTrip = (when: string, further = 2): Promise<void> => {
  const wanted = KEYS.map((key) => traffic.acknowledged(key).length + further);
  const readsBefore = reads.length;
  const isBack = (key: string, i: number): boolean =>
    traffic.consumed('counted', key).some(({ value }) => value.n >= wanted[i]);
  return until(
    `a round trip ${when}`,
    () => KEYS.every(isBack) && new Set(reads.slice(readsBefore).map(({ view }) => view)).size === 2,
  );
};

/** An open transaction hides acknowledged clicks from every reader. So `totals` must have what Kafka's consumer has got. */
const readAt = async ({ url }: LaunchedProcess, view: string, signal: AbortSignal): Promise<void> => {
  const keys = KEYS.filter((key) => view === 'totals' || !key.startsWith('transactional'));
  for (let turn = 0; !signal.aborted; turn++) {
    const key = keys[turn % keys.length];
    const least = (view === 'totals' ? traffic.consumed('clicks', key) : traffic.acknowledged(key)).length;
    const answer = await fetch(`${url}/v1/views/${view}/entries/${key}`).catch(() => null);
    const body: any = await answer?.json().catch(() => undefined);
    if (body !== undefined && (answer!.ok || answer!.status === 404))
      reads.push({ view, key, least, found: answer!.ok ? (body.n ?? body) : 0 });
    await setTimeout(READ_PAUSE_MS);
  }
};

const start = async (): Promise<void> => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-test-'));
  const ports = await reservePorts(1);
  stops.push(ports.release, () => rmSync(folder, { recursive: true }));
  brokers = await KafkaBrokers.start(ports.basePort, { brokers: 3, extra: BROKER, javaOptions: SHORT_LIVED_JAVA });
  kafka = new KafkaTopics(brokers.addresses);
  stops.push(
    () => brokers.remove(),
    () => kafka.close(),
  );
  await kafka.create(['clicks', 'latest'], 3);
  traffic = new Traffic(brokers, WRITE_PAUSE_MS);
  stops.push(() => traffic.close());
  const views = copyViewsFile(
    new URL('../../../../dist/test/e2e/kafka-topics/round-trip/views.js', import.meta.url),
    folder,
  );
  const given = {
    views,
    kafka: brokers.addresses,
    'kafka-follow': 'clicks,latest',
    'kafka-publish': 'counted,windows',
  };
  cluster = await startRealCluster({ killable: 'all', given });
  const reading = new AbortController();
  stops.push(
    () => cluster.stop(),
    () => reading.abort(),
  );
  for (const node of cluster.launcher.gateways)
    for (const view of ['latest', 'totals']) void readAt(node, view, reading.signal);
};

const addPartitions = async (count: number): Promise<void> => {
  await kafka.grow(['clicks', 'latest'], count);
  const hasMoved = (key: string): boolean => traffic.consumed('clicks', key).at(-1)?.partition === count - 1;
  await until(`records in partition ${count - 1}`, () => KEYS.some(hasMoved));
};

/** Kills the node and the broker that lead the first partition of a topic, and waits for a round trip without them. */
const killLeadersOf = async (topic: string): Promise<void> => {
  await until('all replicas to be in sync', () => kafka.areInSync());
  const node = await cluster.leader(topic);
  brokers.signal(await kafka.leaderOf(topic), 'SIGKILL');
  await node.stop('SIGKILL');
  await roundTrip(`without the leaders of ${topic}`);
};

const goWithoutNodes = async (): Promise<void> => {
  await cluster.launcher.stop('SIGKILL');
  outageAt = Date.now();
  const writtenFor = (ms: number): Promise<void> =>
    until(
      'a backlog',
      () => KEYS.every((key) => traffic.acknowledged(key).at(-1)!.timestamp > outageAt + ms),
      ms + STEP_MS_MAX,
    );
  await writtenFor(OUTAGE_MS / 2);
  await addPartitions(7);
  await writtenFor(OUTAGE_MS);
  await cluster.launcher.start(STEP_MS_MAX);
};

const windowOf = ({ timestamp }: Write): string => new Date(timestamp - (timestamp % WINDOW_MS)).toISOString();

/** Returns a key's windows, without those of which Kafka itself took a record so slowly that it may be late. */
const timelyWindowsOf = (key: string): { key: string; windowStart: string; clicks: number; sum: number }[] => {
  const windows = new Map<string, Write[]>();
  for (const write of traffic.acknowledged(key))
    windows.set(windowOf(write), [...(windows.get(windowOf(write)) ?? []), write]);
  return [...windows]
    .filter(([, writes]) => writes.every(({ delayMs }) => delayMs < GRACE_MS))
    .map(([windowStart, writes]) => ({
      key,
      windowStart,
      clicks: writes.length,
      sum: writes.reduce((sum, { n }) => sum + n, 0),
    }));
};

if (hasKafkaBroker && hasLibrdkafka) {
  describe('from three brokers through three nodes and back, with kills, added partitions and a time without nodes,', () => {
    beforeAll(async () => {
      await start();
      await roundTrip('at the start');
      await Promise.all([addPartitions(4), kafka.grow(['counted'], 5)]);
      await killLeadersOf('clicks');
      await Promise.all([goWithoutNodes(), brokers.revive()]);
      await roundTrip('after the time without nodes');
      await killLeadersOf('counted');
      traffic.finish();
      await until('the last writes', () => traffic.isFinished);
      await roundTrip('at the end', 0);
    });
    afterAll(async () => {
      for (const stop of stops.toReversed()) await stop();
    });

    test('windows have the records of their timestamps, and the last ones close without a further record', async () => {
      const sentOf = (key: string): any[] => traffic.consumed('windows', key).map(({ value }) => value);
      const expected = KEYS.map(timelyWindowsOf);
      await until('the last windows', () =>
        KEYS.every((key, i) => sentOf(key).at(-1)?.windowStart >= expected[i].at(-1)!.windowStart),
      );
      for (const [i, key] of KEYS.entries()) {
        const starts = new Set(expected[i].map(({ windowStart }) => windowStart));
        expect(sentOf(key).filter(({ windowStart }) => starts.has(windowStart))).toEqual(expected[i]);
      }
      const sinceOutage = expected.flat().map(({ windowStart }) => Date.parse(windowStart) - outageAt);
      expect(sinceOutage.some((ms) => ms > 0 && ms < OUTAGE_MS)).toBe(true);
    });

    test("each committed record arrives once, in its key's order and in one partition, and no aborted one does", () => {
      for (const key of KEYS) {
        const found = traffic.consumed('counted', key);
        const expected = traffic
          .acknowledged(key)
          .map(({ n }) => ({ partition: found[0].partition, value: { n, seen: n } }));
        expect({ [key]: found }).toEqual({ [key]: expected });
      }
    });

    test('no default read lacks a record, of a followed topic or behind a stream', () => {
      expect(reads.filter(({ found, least }) => !(found >= least))).toEqual([]);
    });
  });
} else test.skip('the round trip needs a real Kafka, and Python with confluent-kafka', () => undefined);
