import { afterAll, beforeAll, expect, test } from '@jest/globals';
import {
  TOPIC_RESOURCE,
  alterConfigs,
  createTopics,
  deleteTopics,
  describeCluster,
  describeConfigs,
  describeLogDirs,
  incrementalAlterConfigs,
  metadata,
} from '#kafka';
import { TidelineClient } from '#client';
import { DEADLINE_MS, LONG_DEADLINES } from '../../support/deadlines.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { RawKafka } from './raw-kafka.js';
import { TopicRequests, record } from './requests.js';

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

const create = async (name: string, configs: Readonly<Record<string, string>> = {}, overrides = {}) => {
  const topic = { name, partitions: -1, replicationFactor: -1, assignments: [], ...overrides };
  const configEntries = Object.entries(configs).map(([config, value]) => ({ name: config, value }));
  return (await kafka.ask(createTopics, { topics: [{ ...topic, configs: configEntries }], timeoutMs: DEADLINE_MS }))
    .topics[0];
};

test('CreateTopics gives a compacted topic a view, and an hour of history', async () => {
  expect(await create('compacted', { 'cleanup.policy': 'compact', 'retention.ms': '60000' })).toMatchObject({
    errorCode: 0,
    partitions: 1,
    replicationFactor: 3,
  });
  expect(await create('plain', { 'segment.ms': '1' }, { partitions: 3, replicationFactor: 2 })).toMatchObject({
    errorCode: 0,
    partitions: 3,
    replicationFactor: 3,
  });
  const described = await (await fetch(`${gateway.url}/v1/topics`)).json();
  expect((described as { topics: unknown[] }).topics).toEqual(
    expect.arrayContaining([
      expect.objectContaining({
        name: 'compacted',
        view: expect.objectContaining({ kind: 'map' }),
        compact: true,
        retention: { ms: 3_600_000, bytes: null },
        configs: { 'cleanup.policy': 'compact', 'retention.ms': '60000' },
      }),
      expect.objectContaining({ name: 'plain', view: expect.objectContaining({ kind: 'none' }) }),
    ]),
  );
});

test.each([
  [36, 'default', {}],
  [17, 'no name', {}],
  [17, '__groups', {}],
  [17, '__consumer_offsets', {}],
  [40, 'one', { 'segment.ms': 'soon' }],
  [40, 'one', { 'min.insync.replicas': '3' }],
  [40, 'one', { 'no.such.config': '1' }],
  [40, 'one', { 'retention.ms': 'long' }],
  [40, 'one', { 'cleanup.policy': 'shred' }],
])('CreateTopics returns error %i for topic %s with %j', async (errorCode, name, configs) => {
  expect(await create(name, configs)).toMatchObject({ errorCode });
});

test('CreateTopics has Kafka’s numbers for no partitions and no replicas, and takes Kafka’s names', async () => {
  expect(await create('one', {}, { partitions: 0 })).toMatchObject({ errorCode: 37 });
  expect(await create('one', {}, { replicationFactor: 0 })).toMatchObject({ errorCode: 38 });
  expect(await create('n'.repeat(250))).toMatchObject({ errorCode: 17 });
  for (const name of ['n'.repeat(249), '__debezium-heartbeat.shop']) {
    expect(await create(name)).toMatchObject({ errorCode: 0 });
    expect((await kafka.ask(metadata, { topics: null })).topics.map((topic) => topic.name)).toContain(name);
  }
});

test('DescribeConfigs tells the configs that were given from the defaults', async () => {
  await create('declared', { 'segment.ms': '600000', 'retention.ms': '-1' }, { replicationFactor: 1 });
  const configurationKeys = ['segment.ms', 'retention.ms', 'min.insync.replicas'];
  const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: 'declared', configurationKeys }];
  expect((await kafka.ask(describeConfigs, { resources })).results[0].configs).toMatchObject([
    { name: 'retention.ms', value: '-1', configSource: 1, configType: 5 },
    { name: 'min.insync.replicas', value: '1', configSource: 5, configType: 3 },
    { name: 'segment.ms', value: '600000', configSource: 1 },
  ]);
});

test('a topic is deleted by its name or its id', async () => {
  for (const by of ['name', 'id']) {
    const { topicId } = await create('brief');
    const topic = by === 'name' ? { name: 'brief', topicId: Buffer.alloc(16) } : { name: null, topicId };
    const remove = () => kafka.ask(deleteTopics, { topics: [topic], timeoutMs: DEADLINE_MS });
    expect(await remove()).toMatchObject({ topics: [{ errorCode: 0, name: 'brief' }] });
    expect(await remove()).toMatchObject({ topics: [{ errorCode: by === 'name' ? 3 : 100 }] });
  }
  const metadataRequest = { topics: [{ name: 'brief' }], allowAutoTopicCreation: false };
  expect(await kafka.ask(metadata, metadataRequest)).toMatchObject({ topics: [{ errorCode: 3 }] });
});

test('a topic’s retention can be described and altered, and so can its cleanup.policy', async () => {
  await create('kept', { 'retention.ms': '1000' });
  const resource = { resourceType: TOPIC_RESOURCE, resourceName: 'kept' };
  const retention = async (): Promise<unknown> => {
    const configurationKeys = ['retention.ms', 'retention.bytes'];
    const { results } = await kafka.ask(describeConfigs, { resources: [{ ...resource, configurationKeys }] });
    return Object.fromEntries(results[0].configs.map(({ name, value }) => [name, value]));
  };
  const set = async (name: string, value: string | null, operation: number): Promise<number> => {
    const resources = [{ ...resource, configs: [{ name, value, operation }] }];
    return (await kafka.ask(incrementalAlterConfigs, { resources, validateOnly: false })).responses[0].errorCode;
  };
  expect(await retention()).toEqual({ 'retention.ms': '1000', 'retention.bytes': '-1' });
  expect(await set('retention.bytes', '5000', 0)).toBe(0);
  expect(await retention()).toEqual({ 'retention.ms': '1000', 'retention.bytes': '5000' });
  expect(await set('retention.ms', null, 1)).toBe(0);
  expect(await retention()).toEqual({ 'retention.ms': '-1', 'retention.bytes': '5000' });
  expect(await set('cleanup.policy', 'compact', 2)).toBe(0);
  expect(await set('segment.ms', '1', 2)).toBe(40);
  const configs = [{ name: 'retention.ms', value: '7000' }];
  await kafka.ask(alterConfigs, { resources: [{ ...resource, configs }], validateOnly: false });
  expect(await retention()).toEqual({ 'retention.ms': '7000', 'retention.bytes': '-1' });
});

test('a topic whose policy has become compact refuses records without a key', async () => {
  const topic = await TopicRequests.create(kafka, 'late');
  expect(await topic.send(record('v', { key: null }))).toMatchObject({ errorCode: 0 });
  expect(await topic.configure({ 'cleanup.policy': 'compact' })).toMatchObject({ errorCode: 0 });
  expect(await topic.send(record('v', { key: null }))).toMatchObject({ errorCode: 87 });
});

test('the empty key of a producer is a key, which the other protocols can read', async () => {
  const topic = new TopicRequests(kafka, 'default');
  const { baseOffset } = await topic.send(record('total', { key: Buffer.alloc(0) }));
  expect((await topic.read(baseOffset)).records).toMatchObject([{ key: Buffer.alloc(0) }]);
  const listed = await (await fetch(`${gateway.url}/v1/views/default/entries`)).json();
  expect(listed).toMatchObject({ entries: [{ key: '' }] });
  const client = await TidelineClient.connect({ ...LONG_DEADLINES, addresses: [`127.0.0.1:${gateway.nativePort}`] });
  try {
    expect((await client.get('default', ''))?.text()).toBe('total');
    await topic.send(record(null, { key: Buffer.alloc(0) }));
    expect(await client.get('default', '')).toBeNull();
  } finally {
    await client.close();
  }
});

test('DescribeCluster and DescribeLogDirs succeed', async () => {
  expect(await kafka.ask(describeCluster, { includeClusterAuthorizedOperations: false })).toMatchObject({
    errorCode: 0,
    controllerId: 1,
    brokers: [{ brokerId: 1, port: gateway.kafkaPort }],
  });
  expect(await kafka.ask(describeLogDirs, { topics: null })).toMatchObject({
    errorCode: 0,
    results: [{ errorCode: 0 }],
  });
});

test('CreateTopics answers for a large topic only when clients can find all its partitions', async () => {
  expect(await create('large', {}, { partitions: 65 })).toMatchObject({ errorCode: 0, partitions: 65 });
  const { topics } = await kafka.ask(metadata, { topics: [{ name: 'large' }], allowAutoTopicCreation: false });
  expect(topics[0].partitions).toHaveLength(65);
});
