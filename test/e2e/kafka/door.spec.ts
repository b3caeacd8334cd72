import { afterAll, beforeAll, expect, test } from '@jest/globals';
import {
  EARLIEST,
  LATEST,
  apiVersions,
  fetch,
  findCoordinator,
  initProducerId,
  listOffsets,
  metadata,
  produce,
  readBatches,
  recordsOf,
  writeBatch,
  type KafkaRecord,
} from '#kafka';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { RawKafka } from './raw-kafka.js';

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

const record = (value: string | null, overrides: Partial<KafkaRecord> = {}): KafkaRecord => ({
  offset: 0,
  timestamp: 1_700_000_000_000,
  key: Buffer.from('k'),
  value: value === null ? null : Buffer.from(value),
  headers: [],
  ...overrides,
});

const send = async (topic: string, ...records: KafkaRecord[]): Promise<{ errorCode: number; baseOffset: number }> => {
  const numbered = records.map((each, offset) => ({ ...each, offset }));
  const answer = await kafka.ask(produce, {
    acks: -1,
    timeoutMs: 1000,
    topics: [{ name: topic, partitions: [{ index: 0, records: writeBatch({ records: numbered }) }] }],
  });
  return answer.topics[0].partitions[0];
};

const read = async (topic: string, fetchOffset: number, maxWaitMs = 0) => {
  const answer = await kafka.ask(
    fetch,
    {
      maxWaitMs,
      minBytes: 1,
      maxBytes: 1024 * 1024,
      topics: [{ name: topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1024 * 1024 }] }],
    },
    12,
  );
  const [partition] = answer.topics[0].partitions;
  const batches = [...readBatches(partition.records ?? Buffer.alloc(0))];
  const records = (await Promise.all(batches.map(recordsOf))).flat();
  return { ...partition, records };
};

const offsetAt = async (topic: string, timestamp: number): Promise<number> => {
  const answer = await kafka.ask(listOffsets, { topics: [{ name: topic, partitions: [{ partition: 0, timestamp }] }] });
  return answer.topics[0].partitions[0].offset;
};

test('ApiVersions in version 0 lists the supported versions', async () => {
  const answer = await kafka.ask({ ...apiVersions, versions: [0, 0], flexibleFrom: 99 }, {}, 0);
  expect(answer.errorCode).toBe(0);
  expect(answer.apiKeys).toContainEqual({ apiKey: produce.key, minVersion: 0, maxVersion: 9 });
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
    return (await kafka.ask(produce, { acks: -1, timeoutMs: 1000, topics })).topics[0].partitions[0];
  };
  await kafka.ask(metadata, { topics: [{ name: 'numbered' }] });
  const [first, second, third] = await Promise.all([0, 1, 2].map((number) => sendWithSequence(number)));
  expect([second.baseOffset, third.baseOffset]).toEqual([first.baseOffset + 1, first.baseOffset + 2]);
  expect(await sendWithSequence(1)).toEqual(second);
  expect(await sendWithSequence(4)).toMatchObject({ errorCode: 45 });
  expect(await sendWithSequence(0, 1)).toMatchObject({ errorCode: 0, baseOffset: third.baseOffset + 1 });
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

test('FindCoordinator names the groups’ leader, and no coordinator for transactions', async () => {
  const { coordinators } = await kafka.ask(findCoordinator, { coordinatorKeys: ['g'] });
  expect(coordinators).toMatchObject([{ key: 'g', nodeId: 1, port: gateway.kafkaPort, errorCode: 0 }]);
  expect(await kafka.ask(findCoordinator, { key: 't', keyType: 1 }, 3)).toMatchObject({ errorCode: 35 });
  const { topics } = await kafka.ask(metadata, { topics: null });
  expect(topics.map(({ name }) => name)).not.toContain('__groups');
});
