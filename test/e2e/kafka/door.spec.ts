import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { LEVEL_OF } from '#kernel';
import { encodeBatch } from '#wire';
import {
  EARLIEST,
  EARLIEST_LOCAL,
  MAX_TIMESTAMP,
  alterPartitionReassignments,
  describeAcls,
  electLeaders,
  listPartitionReassignments,
  LATEST,
  apiVersions,
  fetch,
  findCoordinator,
  initProducerId,
  metadata,
  produce,
  writeBatch,
  type KafkaRecord,
} from '#kafka';
import { CHUNK_OFFSETS } from '../../../apps/gateway/src/kafka/record-times.js';
import { DEADLINE_MS } from '../../support/deadlines.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { RawKafka } from './raw-kafka.js';
import { TopicRequests, batchOf, record } from './requests.js';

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

const send = (topic: string, ...records: KafkaRecord[]) => new TopicRequests(kafka, topic).send(...records);
const read = (topic: string, from: number, maxWaitMs = 0) => new TopicRequests(kafka, topic).read(from, { maxWaitMs });
const offsetAt = (topic: string, timestamp: number) => new TopicRequests(kafka, topic).offsetAt(timestamp);

test('ApiVersions in version 0 lists the supported versions', async () => {
  const answer = await kafka.ask({ ...apiVersions, versions: [0, 0], flexibleFrom: 99 }, {}, 0);
  expect(answer.errorCode).toBe(0);
  expect(answer.apiKeys).toContainEqual({ apiKey: produce.key, minVersion: 0, maxVersion: 12 });
});

test('Metadata creates a topic if auto-creation is allowed, and names the node as leader', async () => {
  const ask = (allowAutoTopicCreation: boolean) =>
    kafka.ask(metadata, { topics: [{ name: 'new' }], allowAutoTopicCreation });
  expect((await ask(false)).topics).toMatchObject([{ errorCode: 3, name: 'new' }]);
  const { topics, brokers } = await ask(true);
  expect(brokers).toMatchObject([{ nodeId: 1, host: '127.0.0.1', port: gateway.kafkaPort }]);
  expect(topics).toMatchObject([{ errorCode: 0, name: 'new', partitions: [{ partition: 0, leaderId: 1 }] }]);
});

test('records are read as they were written, with their headers, timestamps and tombstones', async () => {
  const given = [
    record('one', { headers: [{ name: 'h', value: Buffer.from('x') }] }),
    record(null, { timestamp: 1_700_000_000_001 }),
    record('', { key: null, headers: [{ name: 'tideline-ttl', value: Buffer.from('60000') }] }),
  ];
  const { errorCode, baseOffset } = await send('default', ...given);
  expect(errorCode).toBe(0);
  const { records, highWatermark } = await read('default', baseOffset);
  expect(records).toEqual(given.map((each, i) => ({ ...each, offset: baseOffset + i })));
  expect(highWatermark).toBe(baseOffset + 3);
});

test('a record without a timestamp gets the time of its append, also from an idempotent producer', async () => {
  const { producerId, producerEpoch } = await kafka.ask(initProducerId, {
    transactionalId: null,
    transactionTimeoutMs: 0,
  });
  const untimed = record('untimed', { timestamp: -1 });
  for (const batch of [
    batchOf([record('old'), untimed]),
    batchOf([untimed], { producerId, producerEpoch, baseSequence: 0 }),
  ]) {
    const before = Date.now();
    const { baseOffset } = await new TopicRequests(kafka, 'default').sendBatch(batch);
    const { timestamp } = (await read('default', baseOffset)).records.at(-1)!;
    expect(timestamp).toBeGreaterThanOrEqual(before);
    expect(timestamp).toBeLessThanOrEqual(Date.now());
  }
});

test('an idempotent producer may retry batches, and send several at once', async () => {
  const { producerId, producerEpoch } = await kafka.ask(initProducerId, {
    transactionalId: null,
    transactionTimeoutMs: 0,
  });
  const sendWithSequence = async (baseSequence: number, epoch = producerEpoch) => {
    const records = writeBatch({
      records: [record(`n${baseSequence}`)],
      producerId,
      producerEpoch: epoch,
      baseSequence,
    });
    const topics = [{ name: 'numbered', partitions: [{ index: 0, records }] }];
    return (await kafka.ask(produce, { acks: -1, timeoutMs: DEADLINE_MS, topics })).topics[0].partitions[0];
  };
  await kafka.ask(metadata, { topics: [{ name: 'numbered' }] });
  const [first, second, third] = await Promise.all([0, 1, 2].map((number) => sendWithSequence(number)));
  expect([second.baseOffset, third.baseOffset]).toEqual([first.baseOffset + 1, first.baseOffset + 2]);
  expect(await sendWithSequence(1)).toEqual(second);
  expect(await sendWithSequence(4)).toMatchObject({ errorCode: 45 });
  expect(await sendWithSequence(0, 1)).toMatchObject({ errorCode: 0, baseOffset: third.baseOffset + 1 });
  expect(await sendWithSequence(3)).toMatchObject({ errorCode: 47 });
  const { records } = await read('numbered', 0);
  expect(records.map(({ value }) => value?.toString())).toEqual(['n0', 'n1', 'n2', 'n0']);
});

test('a fetch waits for records, and responses keep the order of the requests', async () => {
  const end = await offsetAt('wide', LATEST);
  const waiting = read('wide', end, 10_000);
  const sent = await send('wide', record('late'));
  expect(sent.errorCode).toBe(0);
  expect((await waiting).records.map(({ value }) => value?.toString())).toEqual(['late']);
  expect(kafka.answered).toEqual([...kafka.answered].sort((a, b) => a - b));
});

test('a fetch at the latest offset is empty, and one beyond it is out of range', async () => {
  await send('default', record('last'));
  const end = await offsetAt('default', LATEST);
  expect(await offsetAt('default', EARLIEST)).toBeLessThan(end);
  expect(await read('default', end)).toMatchObject({ errorCode: 0, highWatermark: end, records: [] });
  expect(await read('default', end + 1000)).toMatchObject({ errorCode: 1 });
});

test('FindCoordinator names the groups’ leader, for transactions too', async () => {
  const { coordinators } = await kafka.ask(findCoordinator, { coordinatorKeys: ['g'] });
  expect(coordinators).toMatchObject([{ key: 'g', nodeId: 1, port: gateway.kafkaPort, errorCode: 0 }]);
  expect(await kafka.ask(findCoordinator, { key: 't', keyType: 1 }, 3)).toMatchObject({ errorCode: 0, nodeId: 1 });
  expect(await kafka.ask(findCoordinator, { key: 's', keyType: 2 }, 3)).toMatchObject({ errorCode: 42 });
  const { topics } = await kafka.ask(metadata, { topics: null });
  expect(topics.map(({ name }) => name)).not.toContain('__groups');
});

const MEGABYTE = 1_000_000;
const IDEMPOTENT = { producerId: 900, producerEpoch: 0, baseSequence: 0 };

test.each([
  ['plain', {}],
  ['idempotent', IDEMPOTENT],
])(
  'a topic without a view keeps empty and long keys, and null and long headers, of a %s producer',
  async (name, producer) => {
    const topic = await TopicRequests.create(kafka, `keys-${name}`);
    const headers = [
      { name: 'empty', value: Buffer.alloc(0) },
      { name: 'null', value: null },
      { name: 'trace', value: Buffer.alloc(20_000) },
    ];
    const given = [record('1', { key: Buffer.alloc(0) }), record('2', { key: Buffer.alloc(5_000), headers })];
    const { errorCode, baseOffset, logStartOffset } = await topic.sendBatch(batchOf(given, producer));
    expect([errorCode, logStartOffset]).toEqual([0, 0]);
    expect((await topic.read(0)).records).toEqual(given.map((each, i) => ({ ...each, offset: baseOffset + i })));
  },
);

test('a topic with a view refuses the keys that the view cannot store', async () => {
  expect(await send('default', record('1', { key: Buffer.alloc(5_000) }))).toMatchObject({ errorCode: 87 });
});

test('max.message.bytes raises and lowers the limit of a batch, and without it only records are limited', async () => {
  const large = await TopicRequests.create(kafka, 'large', { 'max.message.bytes': String(3 * MEGABYTE) });
  const small = await TopicRequests.create(kafka, 'small', { 'max.message.bytes': '1000' });
  const sized = (bytes: number): KafkaRecord => record(Buffer.alloc(bytes));
  expect(await large.send(sized(2 * MEGABYTE))).toMatchObject({ errorCode: 0 });
  expect((await large.read(0)).records.map(({ value }) => value?.length)).toEqual([2 * MEGABYTE]);
  expect(await small.send(sized(600), sized(600))).toMatchObject({ errorCode: 10 });
  expect(await send('new', sized(9 * MEGABYTE))).toMatchObject({ errorCode: 10 });
  expect(await send('new', sized(5 * MEGABYTE), sized(5 * MEGABYTE))).toMatchObject({ errorCode: 0 });
});

test('a record that max.message.bytes allows and no request can hold is refused, and the connection goes on', async () => {
  const topic = await TopicRequests.create(kafka, 'huge', { 'max.message.bytes': String(50 * MEGABYTE) });
  const sizes = [1, 17 * MEGABYTE, 20 * MEGABYTE, 2];
  const answers = await Promise.all(sizes.map((bytes) => topic.send(record(Buffer.alloc(bytes)))));
  expect(answers.map(({ errorCode }) => errorCode)).toEqual([0, 10, 10, 0]);
  expect(answers[2].errorMessage).toContain('--request-bytes-max');
  expect((await topic.read(0)).records.map(({ value }) => value?.length)).toEqual([1, 2]);
});

test('timestamps in nanoseconds or beyond the topic’s limit, and acks=2, are refused with Kafka’s numbers', async () => {
  const topic = await TopicRequests.create(kafka, 'timely', { 'message.timestamp.after.max.ms': '3600000' });
  const nanoseconds = batchOf([record('ms'), record('ns', { timestamp: 1.7e18 })], IDEMPOTENT);
  expect(await new TopicRequests(kafka, 'default').sendBatch(nanoseconds)).toMatchObject({ errorCode: 32 });
  expect(await topic.send(record('late', { timestamp: Date.now() + 7_200_000 }))).toMatchObject({ errorCode: 32 });
  expect(await topic.sendBatch(batchOf([record('x')]), 2)).toMatchObject({ errorCode: 21 });
  expect((await topic.read(0)).records).toEqual([]);
});

test('a timestamp in nanoseconds that an earlier release stored stops no reader', async () => {
  const topic = await TopicRequests.create(kafka, 'nanoseconds');
  const records = [1.7e12, 1.7e18, 1.7e12].map((timestamp, i) => ({ value: Buffer.from(String(i)), timestamp }));
  const target = { topic: topic.name, partition: 0 };
  const { logTime, lastOffset } = await gateway.log.append(target, encodeBatch(records, { createTime: 1.7e12 }));
  expect((await topic.read(0)).records.map(({ timestamp }) => timestamp)).toEqual([1.7e12, logTime, 1.7e12]);
  expect(await topic.offsetAt(LATEST)).toBe(lastOffset + 1);
  const page = await globalThis.fetch(`${gateway.url}/v1/topics/${topic.name}/records`);
  expect(await page.json()).toMatchObject({ records: { length: 3 } });
});

test('with LogAppendTime the answer and the records have the time of the append', async () => {
  const topic = await TopicRequests.create(kafka, 'appended', { 'message.timestamp.type': 'LogAppendTime' });
  const { logAppendTimeMs } = await topic.send(record('1', { timestamp: 1000 }), record('2', { timestamp: 1.7e18 }));
  expect(logAppendTimeMs).toBeGreaterThan(1_700_000_000_000);
  expect((await topic.read(0)).batches).toMatchObject([{ appendTime: logAppendTimeMs, count: 2 }]);
});

test('a fetch that has found a little is answered when its least bytes have come, or when more is there than fits', async () => {
  const topic = await TopicRequests.create(kafka, 'growing');
  await topic.send(record('little'));
  const waiting = topic.read(0, { minBytes: 10_000, maxWaitMs: 60_000 });
  await topic.send(record(Buffer.alloc(20_000)));
  expect((await waiting).records).toHaveLength(2);
  const limited = await topic.read(0, { minBytes: MEGABYTE, maxWaitMs: 60_000, partitionMaxBytes: 1_000 });
  expect(limited.values).toEqual(['little']);
});

test('only the first batch of an answer exceeds the limits, and the other partitions name their ends', async () => {
  const names = ['first', 'second'];
  const ends = [];
  for (const name of names) {
    const topic = await TopicRequests.create(kafka, name);
    ends.push((await topic.send(record(Buffer.alloc(5_000)))).baseOffset + 1);
  }
  for (const [maxBytes, partitionMaxBytes] of [
    [1_000, MEGABYTE],
    [MEGABYTE, 1_000],
  ]) {
    const topics = names.map((name) => ({ name, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes }] }));
    const answer = await kafka.ask(fetch, { maxWaitMs: 0, minBytes: 1, maxBytes, topics }, 12);
    const partitions = answer.topics.map((topic) => topic.partitions[0]);
    expect(partitions.map(({ records }) => records!.length > 0)).toEqual([true, false]);
    expect(partitions.map(({ highWatermark }) => highWatermark)).toEqual(ends);
  }
});

test('while a node is too old, each kind of transactional client gets the error at which it gives up', async () => {
  const old = await startTestGateway({ program: { version: '0.3.0', level: LEVEL_OF.transactions - 1 } });
  const other = await RawKafka.connect(old.kafkaPort);
  const ask = (version: number) => other.ask(findCoordinator, { key: 't', keyType: 1 }, version);
  const errorMessage = expect.stringContaining('upgrade node 1 (0.3.0) first');
  try {
    expect(await ask(3)).toMatchObject({ errorCode: 35, errorMessage });
    expect(await ask(2)).toMatchObject({ errorCode: 0, port: old.kafkaPort });
    expect(await other.ask(initProducerId, { transactionalId: 't', transactionTimeoutMs: 1 })).toMatchObject({
      errorCode: 35,
    });
    const versions = await other.ask(apiVersions, { clientSoftwareName: 'librdkafka', clientSoftwareVersion: '2' });
    expect(versions.finalizedFeatures).toBeNull();
    expect(await ask(2)).toMatchObject({ errorCode: 53, errorMessage });
  } finally {
    other.close();
    await old.stop();
  }
});

test('a lookup by time finds the first record whose own timestamp is late enough, in any order of timestamps', async () => {
  const topic = await TopicRequests.create(kafka, 'backfilled');
  const times = Array.from({ length: 2 * CHUNK_OFFSETS + 10 }, (_, i) => 1_000 + i);
  const peak = CHUNK_OFFSETS + 100;
  times[peak] = 900_000;
  const { baseOffset } = await topic.send(...times.map((timestamp) => record('', { timestamp })));
  // The second round is answered with the cached chunks.
  for (let round = 0; round < 2; round++) {
    const found = [];
    for (const time of [0, 1_007, 1_000 + CHUNK_OFFSETS, times.at(-1)!, MAX_TIMESTAMP])
      found.push(await topic.offsetAt(time));
    expect(found).toEqual([0, 7, CHUNK_OFFSETS, peak, peak].map((index) => baseOffset + index));
    expect(await topic.offsetAt(900_001)).toBe(-1);
  }
  const ahead = Date.now() + 3_600_000;
  const { baseOffset: last } = await topic.send(record('ahead', { timestamp: ahead }));
  expect([await topic.offsetAt(ahead), await topic.offsetAt(MAX_TIMESTAMP)]).toEqual([last, last]);
  expect(await topic.offsetAt(EARLIEST_LOCAL)).toBe(await topic.offsetAt(EARLIEST));
});

test('tools learn that there are no ACLs, no moves, and no elections to hold', async () => {
  const any = { resourceType: 1, resourceName: null, principal: null, host: null, operation: 1, permissionType: 1 };
  expect(await kafka.ask(describeAcls, any)).toMatchObject({ errorCode: 54, resources: [] });
  expect(await kafka.ask(listPartitionReassignments, { timeoutMs: 1, topics: null })).toMatchObject({
    errorCode: 0,
    topics: [],
  });
  const { topics } = await kafka.ask(electLeaders, { timeoutMs: 1, topics: [{ name: 'default', partitions: [0, 9] }] });
  expect(topics[0].partitions).toMatchObject([{ errorCode: 84 }, { errorCode: 3 }]);
});

test('a reassignment is refused with the reason, and one of an unknown partition as unknown', async () => {
  const partitions = [
    { partition: 0, replicas: [1] },
    { partition: 0, replicas: null },
    { partition: 9, replicas: [1] },
  ];
  const { topics } = await kafka.ask(alterPartitionReassignments, {
    timeoutMs: 1,
    topics: [{ name: 'default', partitions }],
  });
  expect(topics[0].partitions).toMatchObject([
    { errorCode: 39, errorMessage: expect.stringContaining('places replicas by itself') },
    { errorCode: 85 },
    { errorCode: 3 },
  ]);
});

test('a listing of all topics waits for the first leader of a topic that is being created', async () => {
  const { log } = gateway;
  log.cluster.createTopic({ name: 'unborn' });
  const unborn = Object.assign(log.cluster.log('unborn'), { leader: 0 });
  const { barrier } = log;
  log.barrier = (target, options) => {
    log.barrier = barrier;
    unborn.elect(log.node.id);
    return log.barrier(target, { ...options, timeoutMs: 30_000 });
  };
  const { topics } = await kafka.ask(metadata, { topics: null, allowAutoTopicCreation: false });
  expect(topics.find(({ name }) => name === 'unborn')?.partitions).toMatchObject([{ errorCode: 0, leaderId: 1 }]);
});
