import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { KafkaError, offsetFetch, recordsOf } from '#kafka';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, record } from '../kafka/requests.js';
import { TransactionRequests, connectToCoordinator } from '../kafka/transaction-requests.js';

const { none } = KafkaError;
const KAFKA_PORT_AT = 5;

// In a split cluster the first gateway on the roster coordinates, and the log node relays the calls of the other.
let cluster: RealCluster;
let coordinator: RawKafka;
let other: RawKafka;
const portOf = (at: number): number => cluster.launcher.gateways[at].basePort + KAFKA_PORT_AT;
let coordinatorAt: number;

beforeAll(async () => {
  cluster = await startRealCluster({ nodes: 1, split: true, gateways: 2, topics: 'orders,mails,held' });
  coordinator = await connectToCoordinator(portOf(0));
  coordinatorAt = [0, 1].findIndex((at) => portOf(at) === coordinator.socket.remotePort);
  other = await RawKafka.connect(portOf(1 - coordinatorAt));
});
afterAll(async () => {
  coordinator.close();
  other.close();
  await cluster.stop();
});

const valuesIn = async (topic: string) => {
  const { batches } = await new TopicRequests(other, topic).read(0);
  const records = await Promise.all(batches.filter(({ isControl }) => !isControl).map((batch) => recordsOf(batch)));
  return records.flat().map(({ value }) => String(value));
};

/** Starts a producer of the second protocol, and sends a record to each topic through the gateway that does not coordinate. */
const opened = async (id: string, topics: readonly string[]): Promise<TransactionRequests> => {
  const producer = await TransactionRequests.init(coordinator, id, { protocol: 2 });
  producer.kafka = other;
  for (const topic of topics) expect(await producer.send(topic, id)).toMatchObject({ errorCode: none });
  producer.kafka = coordinator;
  return producer;
};

const rest = (method: string, path: string, body?: object): Promise<Response> =>
  fetch(`${cluster.launcher.gateways[1 - coordinatorAt].url}/v1${path}`, {
    method,
    ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  });

test('any gateway adds partitions to a transaction, and aborts it', async () => {
  const producer = await opened('stuck', ['held']);
  expect(await (await rest('POST', '/transactions/abort', { transactionalId: 'stuck' })).json()).toEqual({
    aborted: true,
  });
  expect(await producer.end('commit')).toBe(KafkaError.invalidTxnState);
  await new TopicRequests(other, 'held').send(record('later'));
  expect(await valuesIn('held')).toEqual(['later']);
});

test('a transaction commits though one of its topics is deleted, and a new topic of that name gets nothing of it', async () => {
  await TopicRequests.create(other, 'brief');
  const producer = await opened('survivor', ['brief', 'mails']);
  expect((await rest('DELETE', '/topics/brief')).ok).toBe(true);
  const anew = await TopicRequests.create(other, 'brief');
  expect(await producer.end('commit')).toBe(none);
  expect(await valuesIn('mails')).toEqual(['survivor']);
  expect((await anew.read(0)).batches).toEqual([]);
});

test('an open transaction and its offsets outlast their coordinator', async () => {
  const producer = await opened('patient', ['orders']);
  expect(await producer.sendOffset('billing', 'mails', 7)).toBe(none);
  await cluster.launcher.gateways[coordinatorAt].stop('SIGKILL');
  const offset = async () => {
    const request = { groupId: 'billing', topics: [{ name: 'mails', partitions: [0] }], requireStable: true };
    return (await other.ask(offsetFetch, request, 7)).topics[0]?.partitions[0];
  };
  expect(await valuesIn('orders')).toEqual([]);
  producer.kafka = other;
  await untilTrue('the other gateway commits', async () => (await producer.end('commit')) === none);
  expect(await valuesIn('orders')).toEqual(['patient']);
  expect(await offset()).toMatchObject({ errorCode: none, committedOffset: 7 });
});
