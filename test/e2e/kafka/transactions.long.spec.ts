import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import {
  KafkaError,
  addPartitionsToTxn,
  apiVersions,
  describeTransactions,
  endTxn,
  initProducerId,
  listTransactions,
  offsetFetch,
  produce,
  recordsOf,
} from '#kafka';
import { TRANSACTIONAL_ID_BYTES_MAX, partitionOf } from '#kernel';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from './raw-kafka.js';
import { TopicRequests, batchOf, record } from './requests.js';
import { TransactionRequests, connectToCoordinator } from './transaction-requests.js';

const { none } = KafkaError;

let node: TestNode;
let kafka: RawKafka;

beforeAll(async () => {
  node = await startTestNode();
  kafka = await connectToCoordinator(node.kafkaPort);
});
afterAll(async () => {
  kafka.close();
  await node.stop();
});

/** Creates a topic, and a producer whose transactional id is the topic's name. */
const start = async (name: string, options: Parameters<typeof TransactionRequests.init>[2] = {}) => {
  const topic = await TopicRequests.create(kafka, name);
  return { topic, producer: await TransactionRequests.init(kafka, name, options) };
};

/** Returns the values that a consumer gets. It skips markers. */
const valuesOf = async (topic: TopicRequests): Promise<string[]> => {
  const batches = (await topic.read(0)).batches.filter(({ isControl }) => !isControl);
  return (await Promise.all(batches.map((batch) => recordsOf(batch)))).flat().map(({ value }) => String(value));
};

const offsetOf = async (groupId: string, name: string, requireStable: boolean) => {
  const answer = await kafka.ask(offsetFetch, { groupId, topics: [{ name, partitions: [0] }], requireStable }, 7);
  const [{ committedOffset, errorCode }] = answer.topics[0].partitions;
  return [committedOffset, errorCode];
};

test('ApiVersions announces the second protocol', async () => {
  const { finalizedFeatures } = await kafka.ask(apiVersions, {});
  expect(finalizedFeatures).toEqual([{ name: 'transaction.version', minVersion: 2, maxVersion: 2 }]);
});

test('a read at one moment has a transaction in all its topics or in none, also while one is open', async () => {
  const producer = await TransactionRequests.init(kafka, 'moment', { protocol: 2 });
  const topics = ['moment-a', 'moment-b'];
  const { client } = node;
  for (const topic of topics) await client.createTopic(topic);
  const textsOf = () => Promise.all(topics.map(async (topic) => (await client.get(topic, 'k'))?.text()));
  const write = async (value: string) => {
    for (const topic of topics) expect(await producer.send(topic, value)).toMatchObject({ errorCode: none });
  };
  await write('0');
  await producer.end('commit');
  await write('aborted');
  expect(await client.atOneMoment(textsOf)).toEqual(['0', '0']);
  // A default read would wait for this write, which lies behind the open transaction.
  await client.set('moment-a', 'other', '1');
  const behindOpen = client.atOneMoment(async () => [await textsOf(), (await client.get('moment-a', 'other'))?.text()]);
  await producer.end('abort');
  expect(await behindOpen).toEqual([['0', '0'], '1']);

  let isWriting = true;
  const writing = (async () => {
    for (let n = 1; isWriting; n++) await write(`${n}`).then(() => producer.end('commit'));
  })();
  for (let calls = 0; calls < 8; calls++) expect(new Set(await client.atOneMoment(textsOf)).size).toBe(1);
  isWriting = false;
  await writing;
});

describe.each([1, 2] as const)('under protocol %i', (protocol) => {
  const write = async (producer: TransactionRequests, topic: string, value: string): Promise<void> => {
    if (protocol === 1) expect(await producer.add(topic)).toBe(none);
    expect(await producer.send(topic, value)).toMatchObject({ errorCode: none });
  };

  test('readers get the records of both topics at the commit, and none of an abort', async () => {
    const { topic, producer } = await start(`both-${protocol}`, { protocol });
    const topics = [topic, await TopicRequests.create(kafka, `other-${protocol}`)];
    const read = () => Promise.all(topics.map(valuesOf));
    for (const { name } of topics) await write(producer, name, 'aborted');
    expect(await producer.end('abort')).toBe(none);
    for (const { name } of topics) await write(producer, name, 'committed');
    expect(await read()).toEqual([[], []]);
    expect(await producer.end('commit')).toBe(none);
    expect(await read()).toEqual([['committed'], ['committed']]);
  });

  test('an offset is unstable until its transaction ends, and only a commit stores it', async () => {
    const { topic, producer } = await start(`offsets-${protocol}`, { protocol });
    const { name } = topic;
    for (const [offset, how, before] of [
      [7, 'commit', -1],
      [9, 'abort', 7],
    ] as const) {
      if (protocol === 1) expect(await producer.addGroup(name)).toBe(none);
      expect(await producer.sendOffset(name, name, offset)).toBe(none);
      expect(await offsetOf(name, name, true)).toEqual([-1, KafkaError.unstableOffsetCommit]);
      expect(await offsetOf(name, name, false)).toEqual([before, none]);
      expect(await producer.end(how)).toBe(none);
      expect(await offsetOf(name, name, true)).toEqual([7, none]);
    }
    if (protocol === 1) await producer.addGroup(name);
    expect(await producer.sendOffset(name, name, 1, { memberId: 'gone', generationId: 1 })).toBe(
      KafkaError.unknownMemberId,
    );
  });

  test('a member of a group that does not exist is refused, and its transaction can still end', async () => {
    const { topic, producer } = await start(`stranger-${protocol}`, { protocol });
    if (protocol === 1) await producer.addGroup(topic.name);
    const member = { memberId: 'gone', generationId: 1 };
    expect(await producer.sendOffset(topic.name, topic.name, 1, member)).toBe(KafkaError.illegalGeneration);
    expect(await producer.end('commit')).toBe(none);
  });

  test('a fenced producer gets the number that each request has for that', async () => {
    const { topic, producer } = await start(`fenced-${protocol}`, { protocol });
    const { name } = topic;
    await write(producer, name, 'fenced');
    await TransactionRequests.init(kafka, name);
    expect(await producer.send(name, 'late')).toMatchObject({ errorCode: KafkaError.invalidProducerEpoch });
    expect(await producer.sendOffset(name, name, 1)).toBe(KafkaError.invalidProducerEpoch);
    expect(await producer.add(name)).toBe(KafkaError.producerFenced);
    expect(await producer.end('commit')).toBe(KafkaError.producerFenced);
    const old = await kafka.ask(endTxn, { ...producer.names, commits: true }, 1);
    expect(old.errorCode).toBe(KafkaError.invalidProducerEpoch);
  });

  test('a batch with the producer id of another transactional id is refused', async () => {
    const { topic, producer } = await start(`owner-${protocol}`, { protocol });
    await write(producer, topic.name, 'own');
    const { transactionalId } = await TransactionRequests.init(kafka, `stranger-${protocol}`);
    const stranger = new TransactionRequests(kafka, transactionalId, producer.producerId, producer.epoch, protocol);
    expect(await stranger.send(topic.name, 'foreign')).toMatchObject({
      errorCode: KafkaError.invalidProducerIdMapping,
    });
    await producer.end('commit');
    expect(await valuesOf(topic)).toEqual(['own']);
  });
});

test('batches that are sent behind the one that adds their partition keep their order', async () => {
  const { topic, producer } = await start('pipelined', { protocol: 2 });
  const values = ['a', 'b', 'c', 'd', 'e'];
  const answers = await Promise.all(values.map((value) => producer.send(topic.name, value)));
  expect(answers.map(({ errorCode }) => errorCode)).toEqual(values.map(() => none));
  await producer.end('commit');
  expect(await valuesOf(topic)).toEqual(values);
});

test('under protocol 2, a producer whose transaction has timed out aborts and goes on', async () => {
  const { topic, producer } = await start('resumed', { protocol: 2, transactionTimeoutMs: 1 });
  const { name } = topic;
  await producer.sendOffset(name, name, 1);
  await untilTrue('the timeout', async () => (await offsetOf(name, name, true))[1] === none);
  expect(await producer.send(name, 'late')).toMatchObject({ errorCode: KafkaError.invalidProducerEpoch });
  expect(await producer.end('abort')).toBe(none);
  expect(await producer.sendOffset(name, name, 2)).toBe(none);
});

test('a delayed EndTxn on an older connection closes it, and does not end the next transaction', async () => {
  const older = await RawKafka.connect(node.kafkaPort);
  const { topic, producer } = await start('delayed');
  producer.kafka = await RawKafka.connect(node.kafkaPort);
  for (const value of ['first', 'second']) {
    await producer.add(topic.name);
    await producer.send(topic.name, value);
    if (value === 'first') expect(await producer.end('commit')).toBe(none);
  }
  void older.ask(endTxn, { ...producer.names, commits: true }, 3);
  await older.closed;
  expect(await producer.end('abort')).toBe(none);
  expect(await valuesOf(topic)).toEqual(['first']);
  producer.kafka.close();
});

test("a fenced producer's newer connection does not close its successor's", async () => {
  const { topic, producer: fenced } = await start('zombie');
  const successor = await TransactionRequests.init(kafka, topic.name);
  fenced.kafka = await RawKafka.connect(node.kafkaPort);
  expect(await fenced.add(topic.name)).toBe(KafkaError.producerFenced);
  expect(await successor.add(topic.name)).toBe(none);
  fenced.kafka.close();
});

test('markers, and batches that belong to no transaction of their producer, are refused', async () => {
  const { topic, producer } = await start('outside');
  const { name } = topic;
  expect(await producer.send(name, 'not added')).toMatchObject({ errorCode: KafkaError.transactionAbortable });
  await producer.add(name);
  expect(await producer.sendOffset(name, name, 1)).toBe(KafkaError.transactionAbortable);
  const own = {
    producerId: producer.producerId,
    producerEpoch: producer.epoch,
    baseSequence: 0,
    isTransactional: true,
  };
  const errorOf = async (header: object, transactionalId: string | null = name): Promise<number> => {
    const topics = [{ name, partitions: [{ index: 0, records: batchOf([record('x')], { ...own, ...header }) }] }];
    return (await kafka.ask(produce, { transactionalId, acks: -1, timeoutMs: 1000, topics })).topics[0].partitions[0]
      .errorCode;
  };
  for (const header of [{ isControl: true }, { isTransactional: false }, { producerId: 5 }, { producerEpoch: -3 }])
    expect(await errorOf(header)).toBe(KafkaError.invalidRecord);
  expect(await errorOf({ isTransactional: false }, null)).toBe(KafkaError.invalidRecord);
  expect(await errorOf({}, null)).toBe(KafkaError.transactionalIdAuthorizationFailed);
  expect(await errorOf({})).toBe(none);
});

test('AddPartitionsToTxn adds no partition if one is unknown', async () => {
  const { topic, producer } = await start('partial');
  const topics = [{ name: topic.name, partitions: [0, 1] }];
  expect((await kafka.ask(addPartitionsToTxn, { ...producer.names, topics })).topics[0].partitions).toEqual([
    { partition: 0, errorCode: KafkaError.operationNotAttempted },
    { partition: 1, errorCode: KafkaError.unknownTopicOrPartition },
  ]);
  expect(await producer.add('__groups')).not.toBe(none);
  expect(await producer.end('commit')).toBe(KafkaError.invalidTxnState);
});

test('a timeout or an id beyond its limit, and too many groups, are refused', async () => {
  const init = async (transactionalId: string, transactionTimeoutMs: number): Promise<number> =>
    (await kafka.ask(initProducerId, { transactionalId, transactionTimeoutMs })).errorCode;
  expect(await init('patient', 15 * 60_000 + 1)).toBe(KafkaError.invalidTransactionTimeout);
  expect(await init('x'.repeat(TRANSACTIONAL_ID_BYTES_MAX + 1), 1000)).toBe(KafkaError.invalidRequest);
  const { topic, producer } = await start('many-groups', { protocol: 2 });
  for (let group = 0; group < 64; group++) expect(await producer.sendOffset(`g${group}`, topic.name, 1)).toBe(none);
  expect(await producer.sendOffset('one-more', topic.name, 1)).toBe(KafkaError.policyViolation);
});

test('after a split, a batch with a key of the child is refused and not forwarded', async () => {
  await node.client.createTopic('growing');
  const keyIn = (partition: number): Buffer =>
    ['a', 'b', 'c', 'd', 'e', 'f'].map((key) => Buffer.from(key)).find((key) => partitionOf(key, 2) === partition)!;
  const producer = await TransactionRequests.init(kafka, 'growing', { protocol: 2 });
  await node.client.alterTopic('growing', { partitions: 2 });
  expect(await producer.send('growing', record('misplaced', { key: keyIn(1) }))).toMatchObject({
    errorCode: KafkaError.invalidRecord,
    errorMessage: expect.stringContaining('topic growing has grown'),
  });
  expect(await producer.end('abort')).toBe(none);
  expect(await node.client.get('growing', keyIn(1))).toBeNull();
  for (const partition of [0, 1])
    expect(await producer.send('growing', record('placed', { key: keyIn(partition) }), partition)).toMatchObject({
      errorCode: none,
    });
  expect(await producer.end('commit')).toBe(none);
  for (const partition of [0, 1])
    expect(String((await node.client.get('growing', keyIn(partition)))?.value)).toBe('placed');
});

test('transactions are listed by state, producer and age, and described until they time out', async () => {
  const { topic, producer } = await start('listed', { transactionTimeoutMs: 2_000 });
  const { transactionalId, producerId } = producer;
  const list = (filter: object) => kafka.ask(listTransactions, { producerIds: [producerId], ...filter });
  const described = async (id = transactionalId) =>
    (await kafka.ask(describeTransactions, { transactionalIds: [id] })).transactions[0];
  expect(await list({})).toMatchObject({ transactions: [{ transactionalId, producerId, state: 'Empty' }] });
  expect(await list({ states: ['Ongoing', 'Odd'] })).toMatchObject({ transactions: [], unknownStates: ['Odd'] });
  expect(await list({ durationMs: 0 })).toMatchObject({ transactions: [] });
  expect(await described('nobody')).toMatchObject({ errorCode: KafkaError.transactionalIdNotFound });
  const patient = await TransactionRequests.init(kafka, 'described');
  for (const each of [patient, producer]) await each.add(topic.name);
  const topics = [{ name: topic.name, partitions: [0] }];
  expect(await described('described')).toMatchObject({ ...patient.names, state: 'Ongoing', timeoutMs: 60_000, topics });
  await untilTrue('the timeout', async () => (await described()).state === 'CompleteAbort');
  expect(await described()).toMatchObject({ epoch: 1, startTimeMs: -1, topics: [] });
  const running = await list({ producerIds: [producerId, patient.producerId], durationMs: 1000 });
  expect(running.transactions).toMatchObject([{ transactionalId: 'described' }]);
});
