import { createHash, createHmac, pbkdf2Sync } from 'node:crypto';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import request from 'supertest';
import {
  createTopics,
  deleteGroups,
  deleteTopics,
  describeGroups,
  joinGroup,
  readAssignment,
  readSubscription,
  syncGroup,
  writeAssignment,
  writeSubscription,
  metadata,
  offsetDelete,
  produce,
  saslAuthenticate,
  saslHandshake,
  writeBatch,
  describeTransactions,
  findCoordinator,
  listTransactions,
} from '#kafka';
import { systemClock, systemScheduler } from '#kernel';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { RawKafka } from './raw-kafka.js';
import { TopicRequests, record } from './requests.js';
import { TransactionRequests } from './transaction-requests.js';

let gateway: TestGateway;
let kafka: RawKafka;
let host: ViewHost;

beforeAll(async () => {
  gateway = await startTestGateway({
    viewQuery: (log) => (host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler })).reader,
  });
  const users = { root: ['admin'], ada: ['read,write orders*'] };
  for (const [name, allow] of Object.entries(users)) {
    await request(gateway.server)
      .put(`/v1/users/${name}`)
      .auth('root', 'secret')
      .send({ password: 'secret', allow })
      .expect(204);
  }
});
afterAll(async () => {
  await gateway.stop();
  host.close();
});
beforeEach(async () => {
  kafka = await RawKafka.connect(gateway.kafkaPort);
});
afterEach(() => kafka.close());

const authenticate = async (text: string) => {
  const { authBytes, ...answer } = await kafka.ask(saslAuthenticate, { authBytes: Buffer.from(text) });
  return { ...answer, reply: authBytes.toString() };
};

const plain = async (name: string, password: string) => {
  expect(await kafka.ask(saslHandshake, { mechanism: 'PLAIN' })).toMatchObject({ errorCode: 0 });
  return authenticate(`\0${name}\0${password}`);
};

const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** Returns the last answer, and the signature by which the server proves that it knows the user. */
const scram = async (name: string, password: string) => {
  await kafka.ask(saslHandshake, { mechanism: 'SCRAM-SHA-256' });
  const { reply: first } = await authenticate(`n,,n=${name},r=client`);
  const [, nonce, salt, iterations] = /^r=(client.+),s=(.+),i=(\d+)$/.exec(first)!;
  const salted = pbkdf2Sync(password, Buffer.from(salt, 'base64'), Number(iterations), 32, 'sha256');
  const signed = `n=${name},r=client,${first},c=biws,r=${nonce}`;
  const clientKey = hmac(salted, 'Client Key');
  const signature = hmac(createHash('sha256').update(clientKey).digest(), signed);
  const proof = Buffer.from(clientKey.map((byte, i) => byte ^ signature[i])).toString('base64');
  const last = await authenticate(`c=biws,r=${nonce},p=${proof}`);
  return { ...last, expected: `v=${hmac(hmac(salted, 'Server Key'), signed).toString('base64')}` };
};

const send = async (topic: string): Promise<number> => {
  const records = writeBatch({
    records: [{ offset: 0, timestamp: 1, key: null, value: Buffer.from('x'), headers: [] }],
  });
  const topics = [{ name: topic, partitions: [{ index: 0, records }] }];
  return (await kafka.ask(produce, { acks: -1, timeoutMs: 1000, topics })).topics[0].partitions[0].errorCode;
};

test('an unauthenticated client gets errors and sees no topics', async () => {
  expect(await kafka.ask(metadata, { topics: null })).toMatchObject({ topics: [] });
  expect(await kafka.ask(metadata, { topics: [{ name: 'default' }] })).toMatchObject({ topics: [{ errorCode: 29 }] });
  expect(await send('default')).toBe(58);
});

test('SASL/PLAIN grants what the user’s rules allow', async () => {
  expect(await plain('ada', 'wrong')).toMatchObject({ errorCode: 58 });
  expect(await plain('root', 'secret')).toMatchObject({ errorCode: 0 });
  const create = await kafka.ask(createTopics, {
    topics: [{ name: 'orders', partitions: 2, replicationFactor: -1, assignments: [], configs: [] }],
    timeoutMs: 1000,
  });
  expect(create.topics).toMatchObject([{ errorCode: 0, partitions: 2 }]);
  expect(await plain('ada', 'secret')).toMatchObject({ errorCode: 0 });
  expect(await send('orders')).toBe(0);
  expect(await send('default')).toBe(29);
  expect((await kafka.ask(metadata, { topics: null })).topics.map(({ name }) => name)).toEqual(['orders']);
  expect(
    await kafka.ask(deleteTopics, { topics: [{ name: 'orders', topicId: Buffer.alloc(16) }], timeoutMs: 1 }),
  ).toMatchObject({ topics: [{ errorCode: 29 }] });
});

test('a user who may not read a topic gets none of the records that were cached for another user', async () => {
  await plain('root', 'secret');
  const topic = new TopicRequests(kafka, 'default');
  const { baseOffset } = await topic.send(record('secret'));
  expect((await topic.read(baseOffset)).values).toEqual(['secret']);
  await topic.read(baseOffset + 1, { maxWaitMs: 1 });
  await plain('ada', 'secret');
  for (const offset of [baseOffset, baseOffset + 1])
    expect(await topic.read(offset, { maxWaitMs: 1 })).toMatchObject({ errorCode: 29, values: [], highWatermark: -1 });
});

test('OffsetDelete keeps the offsets of a topic that the user may not read', async () => {
  const asRoot = (method: 'get' | 'put' | 'post', path: string) =>
    request(gateway.server)[method](path).auth('root', 'secret');
  await asRoot('post', '/v1/topics').send({ name: 'orders-paid' }).expect(200);
  const names = ['default', 'orders-paid'];
  for (const topic of names)
    await asRoot('put', '/v1/groups/orders-billing/offsets').send({ topic, to: 'earliest' }).expect(200);
  await plain('ada', 'secret');
  const topics = names.map((name) => ({ name, partitions: [{ partition: 0 }] }));
  expect(await kafka.ask(offsetDelete, { groupId: 'orders-billing', topics })).toMatchObject({
    errorCode: 0,
    topics: [{ partitions: [{ errorCode: 29 }] }, { partitions: [{ errorCode: 0 }] }],
  });
  expect((await asRoot('get', '/v1/groups/orders-billing')).body.partitions).toMatchObject([{ topic: 'default' }]);
});

test('a group with offsets in a topic that the user may not read is not deleted', async () => {
  const path = '/v1/groups/orders-audit';
  await request(gateway.server)
    .put(`${path}/offsets`)
    .auth('root', 'secret')
    .send({ topic: 'default', to: 'earliest' })
    .expect(200);
  await plain('ada', 'secret');
  expect(await kafka.ask(deleteGroups, { groups: ['orders-audit'] })).toMatchObject({ results: [{ errorCode: 30 }] });
  const { text } = await request(gateway.server).delete(path).auth('ada', 'secret').expect(403);
  expect(text).not.toContain('default');
  await request(gateway.server).delete(path).auth('root', 'secret').expect(204);
});

test('the members of a group show only the topics that the user may know', async () => {
  const [groupId, topics] = ['orders-live', ['default', 'orders']];
  await plain('root', 'secret');
  const protocols = [{ name: 'range', metadata: writeSubscription(topics) }];
  const member = { groupId, memberId: '', sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 2 ** 31 - 1 };
  const { memberId, generationId } = await kafka.ask(joinGroup, { ...member, protocolType: 'consumer', protocols }, 3);
  const assignments = [{ memberId, assignment: writeAssignment(topics.map((topic) => ({ topic, partitions: [0] }))) }];
  expect(await kafka.ask(syncGroup, { groupId, memberId, generationId, assignments })).toMatchObject({ errorCode: 0 });
  await plain('ada', 'secret');
  const [{ memberMetadata, memberAssignment }] = (await kafka.ask(describeGroups, { groups: [groupId] })).groups[0]
    .members;
  expect(readSubscription(memberMetadata)).toEqual(['orders']);
  expect(readAssignment(memberAssignment)).toEqual([{ topic: 'orders', partitions: [0] }]);
  const { body } = await request(gateway.server).get(`/v1/groups/${groupId}`).auth('ada', 'secret').expect(200);
  expect(body.members[0].partitions).toEqual([{ topic: 'orders', partition: 0 }]);
});

test('a transaction needs the right to write its id and the whole of its topics, and to read its group', async () => {
  const asRoot = (method: 'put' | 'post', path: string) => request(gateway.server)[method](path).auth('root', 'secret');
  await asRoot('post', '/v1/topics').send({ name: 'orders-new' }).expect(200);
  const allow = ['read,write orders*', 'write default/k'];
  await asRoot('put', '/v1/users/tim').send({ password: 'secret', allow }).expect(204);
  await plain('root', 'secret');
  const foreign = await TransactionRequests.init(kafka, 'billing', { protocol: 2 });
  await plain('tim', 'secret');
  expect(await kafka.ask(findCoordinator, { key: 'billing', keyType: 1 }, 3)).toMatchObject({ errorCode: 53 });
  await expect(TransactionRequests.init(kafka, 'billing')).rejects.toThrow('53');
  expect(await foreign.send('orders-new', 'x')).toMatchObject({ errorCode: 53 });
  const steps = [foreign.add('orders-new'), foreign.addGroup('orders'), foreign.sendOffset('orders', 'orders-new', 1)];
  expect(await Promise.all([...steps, foreign.end('abort')])).toEqual([53, 53, 53, 53]);

  const own = await TransactionRequests.init(kafka, 'orders-tim', { protocol: 2 });
  expect(await own.send('default', 'x')).toMatchObject({ errorCode: 29 });
  expect([await own.add('default'), await own.sendOffset('orders', 'default', 1)]).toEqual([29, 29]);
  expect([await own.addGroup('billing'), await own.sendOffset('billing', 'orders-new', 1)]).toEqual([30, 30]);
  expect(await own.send('orders-new', 'x')).toMatchObject({ errorCode: 0 });
  expect(await own.end('commit')).toBe(0);
  expect((await kafka.ask(listTransactions, {})).transactions).toMatchObject([{ transactionalId: 'orders-tim' }]);
  const { transactions } = await kafka.ask(describeTransactions, { transactionalIds: ['billing'] });
  expect(transactions).toMatchObject([{ errorCode: 53, producerId: -1 }]);
});

test('with SCRAM each side proves that it knows the password', async () => {
  const { errorCode, reply, expected } = await scram('root', 'secret');
  expect({ errorCode, reply }).toEqual({ errorCode: 0, reply: expected });
  expect(await send('default')).toBe(0);
});

test.each([
  ['root', 'wrong'],
  ['nobody', 'secret'],
])('SCRAM refuses %s with the password %s', async (name, password) => {
  expect(await scram(name, password)).toMatchObject({ errorCode: 58 });
  expect(await send('default')).toBe(58);
});

test('after SaslHandshake v0 the login messages have no Kafka headers', async () => {
  expect(await kafka.ask(saslHandshake, { mechanism: 'PLAIN' }, 0)).toMatchObject({ errorCode: 0 });
  expect(await kafka.askBare(Buffer.from('\0root\0secret'))).toEqual(Buffer.alloc(0));
  expect(await send('default')).toBe(0);
});

test('a wrong password after SaslHandshake v0 closes the connection', async () => {
  await kafka.ask(saslHandshake, { mechanism: 'PLAIN' }, 0);
  void kafka.askBare(Buffer.from('\0root\0wrong'));
  await kafka.closed;
});

test('the connection is closed when its user is deleted', async () => {
  await request(gateway.server)
    .put('/v1/users/eve')
    .auth('root', 'secret')
    .send({ password: 'secret', allow: ['admin'] })
    .expect(204);
  expect(await scram('eve', 'secret')).toMatchObject({ errorCode: 0 });
  await request(gateway.server).delete('/v1/users/eve').auth('root', 'secret').expect(204);
  await kafka.closed;
});
