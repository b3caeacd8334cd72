import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Kafka, logLevel } from 'kafkajs';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { NumbersByKey, keysOf, placeOf } from './split-node.js';

const KEYS = keysOf(12);

let node: TestNode;
const kafkaOf = (clientId: string): Kafka =>
  new Kafka({
    clientId,
    brokers: [`127.0.0.1:${node.kafkaPort}`],
    logLevel: logLevel.NOTHING,
    connectionTimeout: 30_000,
  });
beforeAll(async () => {
  node = await startTestNode();
});
afterAll(async () => {
  await node.stop();
});

const write = (topic: string, round: number) =>
  node.client.append(
    topic,
    KEYS.map((key) => ({ key, value: `${round}` })),
  );
const create = async (topic: string, round: number): Promise<void> => {
  await node.client.createTopic(topic, { partitions: 2, view: { kind: 'none' } });
  await write(topic, round);
};
const grow = (topic: string) => node.client.alterTopic(topic, { partitions: 4 });

/** Starts a kafkajs consumer in a group of the topic's name, and waits for its first fetch. */
const consumerOf = async (topic: string, { fromBeginning = false, paused = [] as number[] } = {}) => {
  const consumer = kafkaOf(topic).consumer({ groupId: topic, heartbeatInterval: 200, maxWaitTimeInMs: 100 });
  const seen = { consumed: new NumbersByKey(), assignments: [] as number[][], fetches: 0, ofChildren: [] as string[] };
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    seen.assignments.push(payload.memberAssignment[topic].toSorted());
    if (paused.length > 0) consumer.pause([{ topic, partitions: paused }]);
  });
  consumer.on(consumer.events.FETCH, () => seen.fetches++);
  await consumer.subscribe({ topic, fromBeginning });
  await consumer.run({
    eachMessage: async ({ message, partition }) => {
      seen.consumed.add(message.key, message.value);
      if (partition >= 2) seen.ofChildren.push(String(message.key));
    },
  });
  await untilTrue('a fetch', async () => seen.fetches > 0);
  return { consumer, seen };
};

const expectRounds = async (consumed: NumbersByKey, rounds: number): Promise<void> => {
  // A hold that only its time ends would take 30 seconds.
  await untilTrue('all records', async () => consumed.count >= rounds * KEYS.length, 25_000);
  expect([consumed.count, consumed.disordered]).toEqual([rounds * KEYS.length, []]);
};

test.concurrent('a new Kafka group that begins at the end gets all partitions at once, and every later record', async () => {
  await create('late', 0);
  await grow('late');
  const { consumer, seen } = await consumerOf('late');
  await write('late', 1);
  await expectRounds(seen.consumed, 1);
  await consumer.disconnect();
  expect(seen.assignments).toEqual([[0, 1, 2, 3]]);
});

test.concurrent('a running Kafka group that has committed nothing skips no record of an added partition', async () => {
  await create('idle', 0);
  const { consumer, seen } = await consumerOf('idle');
  await grow('idle');
  await write('idle', 1);
  const moved = KEYS.filter((key) => placeOf(key, 4) >= 2);
  await untilTrue('the records of the children', async () => seen.ofChildren.length >= moved.length, 25_000);
  await consumer.disconnect();
  expect(seen.ofChildren.toSorted()).toEqual(moved.toSorted());
});

test.concurrent("a Kafka consumer is assigned the children at once, and gets their records after the parents'", async () => {
  await create('ordered', 1);
  await grow('ordered');
  await write('ordered', 2);
  const { consumer, seen } = await consumerOf('ordered', { fromBeginning: true, paused: [0, 1] });
  await untilTrue('more fetches', async () => seen.fetches > 3);
  expect([seen.assignments, seen.consumed.count]).toEqual([[[0, 1, 2, 3]], 0]);
  consumer.resume([{ topic: 'ordered', partitions: [0, 1] }]);
  await expectRounds(seen.consumed, 2);
  await consumer.disconnect();
});

test.concurrent('a new group of the TypeScript client that begins at the end does so in the children at once', async () => {
  await create('native', 0);
  await grow('native');
  const consumed = new NumbersByKey();
  const ending = new AbortController();
  const options = { group: 'native', from: 'latest', signal: ending.signal, sessionTimeoutMs: 90_000 } as const;
  const consuming = node.client.consume('native', options, ({ key, value }) => consumed.add(key, value));
  await untilTrue(
    'a start in every partition',
    async () => {
      const { partitions = [] } = (await (await fetch(`${node.url}/v1/groups/native`)).json()) as any;
      return partitions.filter(({ committedOffset }: any) => committedOffset !== null).length === 4;
    },
    25_000,
  );
  await write('native', 1);
  await expectRounds(consumed, 1);
  ending.abort();
  await consuming;
});

test.concurrent("Kafka's tools see no negative lag in a child without records", async () => {
  await create('empty', 1);
  const admin = kafkaOf('tool').admin();
  await admin.setOffsets({ groupId: 'empty', topic: 'empty', partitions: [{ partition: 0, offset: '0' }] });
  await grow('empty');
  const [{ partitions }] = await admin.fetchOffsets({ groupId: 'empty', topics: ['empty'] });
  const ends = await admin.fetchTopicOffsets('empty');
  await admin.disconnect();
  const ofChild = (offsets: readonly { partition: number; offset: string }[]) =>
    offsets.find(({ partition }) => partition === 2)!.offset;
  expect([ofChild(partitions), ofChild(ends)]).toEqual(['0', '0']);
});
