import { expect, test } from '@jest/globals';
import { writeBatch } from '#kafka';
import { KafkaCommandLog, type BrokerAddress, type SinkWriter, type TopicSinks } from '#kafka-log';
import { asOffset, systemClock, systemScheduler } from '#kernel';
import { decodeFrom, type LogRecord } from '#wire';
import { startTestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { TransactionRequests, connectToCoordinator } from '../kafka/transaction-requests.js';

const write = async (writer: SinkWriter, bytes: number): Promise<unknown> => {
  const records = [
    { offset: 0, timestamp: Date.now(), key: Buffer.from('k'), value: Buffer.alloc(bytes), headers: [] },
  ];
  return (await writer.write(new Map([[1, writeBatch({ records, ...writer.stamp(1, 1) })]]))).answers.get(1);
};

const at = (text: string) => new Map([[1, { offset: 7, text }]]);

/** The contract of a `TopicSink`. */
export const topicSinkConformance = (sinks: TopicSinks): void =>
  test('a sink creates its topic, commits positions, fences an earlier writer, and goes on after a refusal', async () => {
    const sink = sinks({ topic: 'sunk', id: 'sinker' });
    try {
      expect(await sink.describe()).toBeNull();
      await sink.create(2, { 'cleanup.policy': 'compact', 'max.message.bytes': '2000' });
      await sink.create(3, {});
      // A new Kafka makes the topics of its coordinators when they are first asked for.
      await untilTrue('the coordinators', async () => {
        const commit = async (): Promise<void> => (await sink.describe(), (await sink.claim()).commit(at('none')));
        return commit().then(
          () => true,
          () => false,
        );
      });
      expect(await sink.describe()).toMatchObject({
        partitions: 2,
        batchBytesMax: 2000,
        isCompacted: true,
        retentionMs: Infinity,
      });
      expect(await sink.hasRecords()).toBe(false);
      const first = await sink.claim();
      expect(await write(first, 1)).toEqual({ offset: expect.any(Number) });
      await first.commit(at('committed'));
      await write(first, 2);
      const second = await sink.claim();
      await expect(first.commit(at('fenced'))).rejects.toThrow(/fenced|epoch/i);
      expect(await sink.positions(2, { isStable: true })).toEqual(at('committed'));
      expect(await write(second, 3000)).toEqual({
        refusal: 'it is larger than max.message.bytes',
        culprits: new Map(),
      });
      expect(await write(second, 3)).toEqual({ offset: expect.any(Number) });
      await second.commit(at('after a refusal'));
      expect(await sink.positions(2, { isStable: true })).toEqual(at('after a refusal'));
      expect(await sink.hasRecords()).toBe(true);
    } finally {
      sink.close();
    }
  });

const textOf = ({ key, value, type, timestamp, headers }: LogRecord): string =>
  [key, value ?? 'deleted', type, timestamp, ...headers.map((each) => `${each.name}=${each.value}`)].join(' ');

/** A node publishes a topic to the Kafka at this address. */
export const publishingTest = (address: () => BrokerAddress): void =>
  test('a published topic arrives with its types, headers, timestamps and tombstones, and without rejected or aborted writes', async () => {
    const options = { kafka: `127.0.0.1:${address().port}`, 'kafka-publish': 'visits' };
    const node = await startTestNode({ topics: ['visits:2'], options });
    const access = { seeds: [address()], tls: null, sasl: null };
    const kafka = new KafkaCommandLog({
      access,
      topics: ['visits'],
      isWritable: false,
      clock: systemClock,
      scheduler: systemScheduler,
    });
    try {
      const { client } = node;
      const [timestamp, padding] = [Date.now() - 5_000, '-'.repeat(1000)];
      const headers = { h: 'v' };
      await client.append('visits', [{ key: 'a', value: '1', type: 'seen', timestamp, headers }]);
      await expect(client.set('visits', 'a', 'rejected', { ifAbsent: true })).rejects.toThrow();
      await client.append('visits', [{ key: 'a', value: null, timestamp }]);
      const door = await connectToCoordinator(node.kafkaPort);
      const producer = await TransactionRequests.init(door, 'aborter', { protocol: 2 });
      expect(await producer.send('visits', 'aborted')).toMatchObject({ errorCode: 0 });
      expect(await producer.end('abort')).toBe(0);
      door.close();
      const many = Array.from({ length: 3000 }, (_, n) => ({ key: `k${n % 10}`, value: `${n}${padding}` }));
      await client.append('visits', many);
      const got: LogRecord[] = [];
      const next = [asOffset(1), asOffset(1)];
      await untilTrue('all records', async () => {
        for (const [partition, from] of next.entries()) {
          const limits = { maxBytes: 4 << 20, maxWaitMs: 0 };
          const page = await kafka.fetch({ topic: 'visits', partition }, from, limits).catch(() => null);
          if (page === null) return false;
          got.push(...[...decodeFrom(page.batches, from, {})].flat());
          next[partition] = page.nextOffset;
        }
        return got.length >= many.length + 2;
      });
      expect(got).toHaveLength(many.length + 2);
      const of = (name: string): LogRecord[] => got.filter(({ key }) => String(key) === name);
      expect(of('a').map(textOf)).toEqual([`a 1 seen ${timestamp} h=v`, `a deleted  ${timestamp}`]);
      for (let i = 0; i < 10; i++)
        expect(of(`k${i}`).map(({ value }) => parseInt(String(value)))).toEqual(
          Array.from({ length: 300 }, (_, n) => 10 * n + i),
        );
      const metrics = await (await fetch(`${node.url}/metrics`)).text();
      expect(metrics).toMatch(/^tideline_outlet_up{topic="visits",sink="kafka".*} 1$/m);
    } finally {
      await kafka.close();
      await node.stop();
    }
  });
