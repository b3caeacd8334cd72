import { afterAll, beforeAll, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import * as messages from '#kafka';
import { writeRequest, type AnyApi } from '#kafka';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { RawKafka } from './raw-kafka.js';

let gateway: TestGateway;
beforeAll(async () => {
  gateway = await startTestGateway({ topics: [{ name: 'default' }] });
});
afterAll(() => gateway.stop());

const record = { offset: 0, timestamp: 1, key: null, value: Buffer.from('value'), headers: [] };
const records = messages.writeBatch({ records: [record] });
const topicId = Buffer.alloc(16);
const producer = { transactionalId: 't', producerId: 2 ** 51, epoch: 0 };
const partition = { partition: 0, fetchOffset: 1, partitionMaxBytes: 1000 };

const SAMPLES: readonly (readonly [AnyApi, object])[] = [
  [messages.produce, { acks: -1, timeoutMs: 1, topics: [{ name: 'default', partitions: [{ index: 0, records }] }] }],
  [
    messages.fetch,
    { maxWaitMs: 1, minBytes: 1, maxBytes: 1000, topics: [{ name: 'default', topicId, partitions: [partition] }] },
  ],
  [messages.listOffsets, { topics: [{ name: 'default', partitions: [{ partition: 0, timestamp: -1 }] }] }],
  [messages.metadata, { topics: [{ name: 'default' }] }],
  [
    messages.createTopics,
    { topics: [{ name: 't', partitions: 1, replicationFactor: 1, assignments: [], configs: [] }], timeoutMs: 1 },
  ],
  [messages.describeConfigs, { resources: [{ resourceType: 2, resourceName: 'default', configurationKeys: null }] }],
  [messages.initProducerId, { transactionalId: null, transactionTimeoutMs: 1 }],
  [messages.addPartitionsToTxn, { ...producer, topics: [{ name: 'default', partitions: [0] }] }],
  [messages.endTxn, { ...producer, commits: true }],
  [messages.listTransactions, { states: ['Ongoing'], producerIds: [1] }],
  [messages.findCoordinator, { key: 'g', coordinatorKeys: ['g'] }],
  [messages.saslHandshake, { mechanism: 'PLAIN' }],
];

const frames = SAMPLES.flatMap(([api, request]) =>
  Array.from({ length: api.versions[1] - api.versions[0] + 1 }, (_, i) =>
    writeRequest(api, { version: api.versions[0] + i, correlationId: 0, clientId: 'c' }, request),
  ),
);
const CORRELATION_ID_AT = 8;
const BODY_AT = 12;

const damaged = fc.record({
  frame: fc.constantFrom(...frames),
  /** The positions in the body to overwrite, each with its new byte. */
  changes: fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 }),
});

test('a client that sends corrupted requests does not keep other clients from being served', async () => {
  await fc.assert(
    fc.property(fc.array(damaged, { minLength: 1, maxLength: 8 }), async (sent) => {
      const client = await RawKafka.connect(gateway.kafkaPort);
      const bytes = sent.map(({ frame, changes }, i) => {
        const copy = Buffer.from(frame);
        copy.writeInt32BE(i, CORRELATION_ID_AT);
        for (const [at, byte] of changes) copy[BODY_AT + (at % (copy.length - BODY_AT))] = byte;
        return copy;
      });
      // An unreadable request ends the connection. The test does not wait for pending requests once the next client is answered.
      client.socket.write(Buffer.concat(bytes));
      const other = await RawKafka.connect(gateway.kafkaPort);
      expect((await other.ask(messages.apiVersions, {})).errorCode).toBe(0);
      expect(client.answered).toEqual([...new Set(client.answered)].sort((a, b) => a - b));
      client.close();
      other.close();
    }),
  );
  const kafka = await RawKafka.connect(gateway.kafkaPort);
  const topics = [{ name: 'default', partitions: [{ index: 0, records }] }];
  const answer = await kafka.ask(messages.produce, { acks: -1, timeoutMs: 1000, topics });
  expect(answer.topics[0].partitions[0].errorCode).toBe(0);
  kafka.close();
});

test('a length that is negative or beyond the limit ends the connection at once', async () => {
  for (const length of [-1, 2 ** 31 - 1]) {
    const client = await RawKafka.connect(gateway.kafkaPort);
    const head = Buffer.alloc(4);
    head.writeInt32BE(length);
    client.socket.write(head);
    await client.closed;
  }
});
