import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ScriptedBroker } from '../../../libs/kafka-log/src/testing/index.js';
import { RespClient } from '../../support/resp-client.js';
import { KafkaError } from '#kafka';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { TransactionRequests, connectToCoordinator } from '../kafka/transaction-requests.js';

let broker: ScriptedBroker;
let node: TestNode;
beforeAll(async () => {
  broker = await ScriptedBroker.start();
  broker.create('customers', 1);
  broker.create('events', 2)[0].append({ key: Buffer.from('k'), value: Buffer.from('v') });
  const { port } = broker.address;
  const kafka = { kafka: `127.0.0.1:${port}`, 'kafka-topics': 'customers,events', 'kafka-write': 'true' };
  node = await startTestNode({ options: kafka });
});
afterAll(async () => {
  await node.stop();
  await broker.close();
});

test('Redis SET writes to a Kafka topic, even when pipelined with an unsupported command', async () => {
  const redis = await RespClient.connect(node.redisPort);
  const [first, refused, second] = await Promise.all([
    redis.ask(['SET', 'a', '1']),
    redis.ask(['INCR', 'n']).catch(String),
    redis.ask(['SET', 'b', '2']),
  ]);
  expect([first, second]).toEqual(['OK', 'OK']);
  expect(String(refused)).toContain('others read this topic of Kafka');
  expect(await redis.ask(['MGET', 'a', 'b', 'n'])).toEqual(['1', '2', null]);
  redis.close();
});

test('a snapshot of a topic is written, though one of its partitions is empty', async () => {
  const answer = await fetch(`${node.url}/v1/views/events/snapshots`, { method: 'POST' });
  expect(await answer.json()).toMatchObject({ snapshots: [{ partition: 0, entries: 1 }] });
  expect(answer.status).toBe(201);
});

test("a Kafka client's transaction is refused on such a topic, with the reason", async () => {
  const kafka = await connectToCoordinator(node.kafkaPort);
  const producer = await TransactionRequests.init(kafka, 'writer', { protocol: 2 });
  expect(await producer.add('customers')).toBe(KafkaError.policyViolation);
  expect(await producer.send('customers', 'x')).toMatchObject({
    errorCode: KafkaError.policyViolation,
    errorMessage: expect.stringContaining('topic customers is one of Kafka'),
  });
  kafka.close();
});
