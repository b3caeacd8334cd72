import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { NO_TOPIC_ID, deleteRecords, deleteTopics, incrementalAlterConfigs } from '#kafka';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { RawKafka } from './raw-kafka.js';
import { TopicRequests, record } from './requests.js';

const OFFSET_OUT_OF_RANGE = 1;
const TOPIC_RESOURCE = 2;
const LONG_WAIT = { maxWaitMs: 30_000 };

let gateway: TestGateway;
let kafka: RawKafka;

beforeAll(async () => {
  gateway = await startTestGateway();
  kafka = await RawKafka.connect(gateway.kafkaPort);
});
afterAll(async () => {
  kafka.close();
  await gateway.stop();
});

/** Creates a topic, and reads its records once, so that their page is cached. */
const cachedTopic = async (name: string, ...values: string[]) => {
  const topic = await TopicRequests.create(kafka, name);
  // Each record is a batch of its own, because the log in memory deletes whole batches.
  for (const value of values) await topic.send(record(value));
  const page = await topic.read(0);
  expect(page.values).toEqual(values);
  return { topic, baseOffset: page.records[0].offset };
};

test('a consumer gets the records that were appended after a cached page, and the present end', async () => {
  const { topic, baseOffset } = await cachedTopic('growing', 'a');
  const last = await topic.send(record('b'));
  expect(await topic.read(baseOffset)).toMatchObject({ values: ['a', 'b'], highWatermark: last.baseOffset + 1 });
});

test('a cached page shows no record that was deleted since', async () => {
  const { topic, baseOffset } = await cachedTopic('trimmed', 'a', 'b', 'c');
  const topics = [{ name: topic.name, partitions: [{ partition: 0, offset: baseOffset + 2 }] }];
  await kafka.ask(deleteRecords, { topics, timeoutMs: 30_000 });
  expect(await topic.read(baseOffset)).toMatchObject({ errorCode: OFFSET_OUT_OF_RANGE, values: [] });
  for (const offset of [0, baseOffset + 2])
    expect(await topic.read(offset)).toMatchObject({ values: ['c'], logStartOffset: baseOffset + 2 });
});

test('a new topic of the same name shows none of the cached records of the deleted one', async () => {
  const { topic } = await cachedTopic('again', 'old');
  await kafka.ask(deleteTopics, { topics: [{ name: topic.name, topicId: NO_TOPIC_ID }], timeoutMs: 30_000 });
  await cachedTopic('again', 'new');
});

test('a changed config applies to records that are cached', async () => {
  const { topic, baseOffset } = await cachedTopic('stamped', 'a');
  const configs = [{ name: 'message.timestamp.type', operation: 0, value: 'LogAppendTime' }];
  const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: topic.name, configs }];
  await kafka.ask(incrementalAlterConfigs, { resources, validateOnly: false });
  expect((await topic.read(baseOffset)).batches).toMatchObject([{ appendTime: expect.any(Number) }]);
});

test('consumers that follow the head each get every record once', async () => {
  const { topic, baseOffset } = await cachedTopic('followed', 'first');
  const values = Array.from({ length: 30 }, (_, i) => String(i));
  const follow = async (): Promise<unknown[]> => {
    const connection = await RawKafka.connect(gateway.kafkaPort);
    const seen: unknown[] = [];
    for (let next = baseOffset + 1; seen.length < values.length;) {
      const answer = await new TopicRequests(connection, topic.name).read(next, LONG_WAIT);
      seen.push(...answer.values);
      next = answer.records.at(-1)!.offset + 1;
    }
    connection.close();
    return seen;
  };
  const followers = Promise.all([follow(), follow(), follow()]);
  for (const value of values) await topic.send(record(value));
  expect(await followers).toEqual([values, values, values]);
});

test('a backlog of several pages is read whole in answers that end within pages', async () => {
  const topic = await TopicRequests.create(kafka, 'backlog');
  const values = Array.from({ length: 400 }, (_, i) => String(i).padEnd(1000));
  for (let i = 0; i < values.length; i += 50)
    await topic.send(...values.slice(i, i + 50).map((value) => record(value)));
  const seen: unknown[] = [];
  for (let next = 0; seen.length < values.length;) {
    const answer = await topic.read(next, { partitionMaxBytes: 40_000 });
    seen.push(...answer.values);
    next = answer.records.at(-1)!.offset + 1;
  }
  expect(seen).toEqual(values);
});
