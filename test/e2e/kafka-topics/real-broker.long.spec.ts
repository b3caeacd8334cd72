import { randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { WRITTEN_CODECS, writeBatch } from '#kafka';
import { BrokerSink, KafkaCommandLog } from '#kafka-log';
import { asOffset, systemClock, systemScheduler } from '#kernel';
import { batchIsControl, decodeRecords, forEachBatch } from '#wire';
import { commandLogConformance } from '../../../libs/command-log/src/testing/command-log.conformance.js';
import { createAnew } from '../../../libs/kafka-log/src/testing/index.js';
import { reservePorts, type ReservedPorts } from '../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker } from '../../support/kafka-brokers.js';
import { SHORT_LIVED_JAVA } from '../../support/short-life-flags.js';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { LivedTopic } from './lived-topic.js';
import { openTransactionsTest } from './open-transactions.js';
import { publishingAvroKeysTests } from './publishing-avro-keys.js';
import { publishingAvroTest } from './publishing-avro.js';
import { publishingTest, topicSinkConformance } from './publishing.js';
import { topicLifeOf, type TopicLife } from './topic-life.js';

/** The seeds of the differential test: FIRST-LAST, or a single one. */
const [FIRST_SEED, LAST_SEED = FIRST_SEED] = (process.env.TIDELINE_TEST_KAFKA_SEEDS ?? '1-12').split('-').map(Number);
const SEEDS = Array.from({ length: LAST_SEED - FIRST_SEED + 1 }, (_, i) => FIRST_SEED + i);

const FETCH = { maxBytes: 1024 * 1024, maxWaitMs: 0 };

if (hasKafkaBroker) {
  let ports: ReservedPorts;
  let brokers: KafkaBrokers;
  let address: { readonly host: string; readonly port: number };

  beforeAll(async () => {
    ports = await reservePorts(1);
    brokers = await KafkaBrokers.start(ports.basePort, { javaOptions: SHORT_LIVED_JAVA });
    address = { host: '127.0.0.1', port: ports.basePort };
  });
  afterAll(async () => {
    await brokers.remove();
    ports.release();
  });

  /** Retention is off, since the suite's records are from 1970 and Kafka deletes by record timestamp. */
  const create = (): Promise<void> => createAnew(address, 'orders', 2, { 'retention.ms': '-1' });
  const open = (topics: readonly string[], overrides: object = {}): KafkaCommandLog =>
    new KafkaCommandLog({
      access: { seeds: [address], tls: null, sasl: null, ...overrides },
      topics,
      isWritable: true,
      clock: systemClock,
      scheduler: systemScheduler,
    });

  describe('publishing to a real broker', () => {
    topicSinkConformance(
      (names) => new BrokerSink(names, { seeds: [address], tls: null, sasl: null }, systemScheduler),
    );
    publishingTest(() => address);
    publishingAvroTest(() => address);
    publishingAvroKeysTests(() => address);

    test.each(WRITTEN_CODECS.slice(1))(
      'it unpacks %s, names the refused records, and shows the position to other writers',
      async (codec) => {
        const topic = `packed-${codec}`;
        // Only a compressed batch fits.
        await createAnew(address, topic, 1, { 'cleanup.policy': 'compact', 'max.message.bytes': '200000' });
        const access = { seeds: [address], tls: null, sasl: null, codec };
        const [sink, other] = [topic, 'other'].map((id) => new BrokerSink({ topic, id }, access, systemScheduler));
        try {
          await Promise.all([sink.describe(), other.describe()]);
          const writer = await sink.claim();
          const records = Array.from({ length: 1000 }, (_, offset) => {
            const value = offset === 9 ? randomBytes(140_000) : Buffer.alloc(offset, 'tide');
            return { offset, timestamp: Date.now(), key: Buffer.from('k') as Buffer | null, value, headers: [] };
          });
          const write = async (all: typeof records): Promise<unknown> =>
            (
              await writer.write(new Map([[0, writeBatch({ records: all, ...writer.stamp(0, all.length) })]]))
            ).answers.get(0);
          const spoilt = records
            .with(3, { ...records[3], key: null })
            .with(5, { ...records[5], timestamp: 2 * Date.now() });
          expect(await write(spoilt)).toMatchObject({
            culprits: new Map([
              [3, expect.stringContaining('key')],
              [5, expect.stringContaining('timestamp')],
            ]),
          });
          expect(await write(records)).toEqual({ offset: 0 });
          await writer.commit(new Map([[0, { offset: 1000, text: codec }]]));
          const committed = await sink.positions(1, { isStable: true });
          expect(await other.positionsOfOthers((id) => id === topic)).toEqual([committed.get(0)]);
        } finally {
          sink.close();
          other.close();
        }
      },
    );
  });

  describe('a real broker', () => {
    commandLogConformance('KafkaCommandLog', async () => {
      await create();
      const log = open(['orders', 'nowhere']);
      return { log, close: () => log.close() };
    });

    test('yields the same state as a Java consumer for aborted transactions, in every codec', async () => {
      await create();
      const printed = await brokers.tool(['test/e2e/kafka-topics/FoldTransactions.java', brokers.addresses, 'orders']);
      const expected = printed
        .split('\n')
        .filter((line) => line !== '')
        .map((line) => line.split('\t'));
      const log = open(['orders']);
      const entries = new Map<string, string>();
      for (const partition of [0, 1]) {
        const { offset: end } = await log.barrier({ topic: 'orders', partition });
        for (let from = asOffset(1); from <= end;) {
          const { batches, nextOffset } = await log.fetch({ topic: 'orders', partition }, from, FETCH);
          forEachBatch(batches, (at) => {
            if (batchIsControl(batches, at)) return;
            for (const { key, value } of decodeRecords(batches, at)) {
              if (value === null) entries.delete(String(key));
              else entries.set(String(key), String(value));
            }
          });
          from = nextOffset;
        }
      }
      await log.close();
      expect(expected.length).toBeGreaterThan(100);
      expect(Object.fromEntries(entries)).toEqual(Object.fromEntries(expected));
    });

    openTransactionsTest(() => address.port);

    test.each(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)('authenticates with %s', async (mechanism) => {
      const sasl = { mechanism, username: 'tide', password: 'line' };
      const seeds = [{ ...address, port: address.port + 20 }];
      const log = open(['orders'], { seeds, sasl });
      expect(await log.topic('orders')).toMatchObject({ partitions: 2 });
      await log.close();
      const stranger = open(['orders'], { seeds, sasl: { ...sasl, password: 'wrong' } });
      await expect(stranger.topic('orders')).rejects.toMatchObject({ code: 'not-ready' });
      expect(stranger.problems[0]).toMatch(/refuses user tide/);
      await stranger.close();
    });
  });

  describe('a topic that is changed in the same ways on Tideline and on Kafka', () => {
    let cluster: RealCluster;
    const lived = new Map<number, readonly [ours: LivedTopic, kafkas: LivedTopic]>();

    beforeAll(async () => {
      cluster = await startRealCluster({ nodes: 1 });
      const [node] = cluster.launcher.gateways;
      for (const seed of SEEDS)
        lived.set(seed, [
          new LivedTopic(node.basePort + 5, `life-${seed}`),
          new LivedTopic(address.port, `life-${seed}`),
        ]);
      const take = (side: number, part: keyof TopicLife): Promise<unknown> =>
        Promise.all([...lived].map(([seed, topics]) => topics[side].take(topicLifeOf(seed)[part])));
      const restarts = [
        async () => {
          await node.stop();
          node.start();
          await cluster.launcher.ready();
        },
        () => brokers.stop().then(() => brokers.revive()),
      ];
      await Promise.all(
        restarts.map(async (restart, side) => {
          await take(side, 'beforeRestart');
          await restart();
          await take(side, 'afterRestart');
        }),
      );
    });
    afterAll(() => cluster.stop());

    test.each(SEEDS)('gives its clients the same, with seed %i', (seed) => {
      const [ours, kafkas] = lived.get(seed)!;
      // The steps after the first difference would only repeat it.
      const differing = kafkas.notes.findIndex((note, i) => !isDeepStrictEqual(note, ours.notes[i]));
      const end = differing < 0 ? undefined : differing + 1;
      expect(ours.notes.slice(0, end)).toEqual(kafkas.notes.slice(0, end));
      expect(kafkas.hasFailed).toBe(false);
    });
  });
} else test.skip('a real Kafka needs Java, and its libraries in the local Maven repository', () => undefined);
