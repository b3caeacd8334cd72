import { afterAll, beforeAll, describe } from '@jest/globals';
import { BrokerSink, type BrokerAddress } from '#kafka-log';
import { systemScheduler } from '#kernel';
import { MemoryKafka } from '../../../libs/kafka-log/src/testing/index.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { publishingAvroKeysTests } from './publishing-avro-keys.js';
import { publishingAvroTest } from './publishing-avro.js';
import { publishingTest, topicSinkConformance } from './publishing.js';

describe('Kafka in memory', () => {
  topicSinkConformance((names) => new MemoryKafka().sink(names, { server: systemScheduler, client: systemScheduler }));
});

describe("another cluster's Kafka port", () => {
  let other: TestNode;
  beforeAll(async () => void (other = await startTestNode()));
  afterAll(() => other.stop());
  const address = (): BrokerAddress => ({ host: '127.0.0.1', port: other.kafkaPort });
  topicSinkConformance(
    (names) => new BrokerSink(names, { seeds: [address()], tls: null, sasl: null }, systemScheduler),
  );
  publishingTest(address);
  publishingAvroTest(address);
  publishingAvroKeysTests(address);
});
