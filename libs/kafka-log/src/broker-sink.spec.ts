import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { KafkaError, TRANSACTION_COORDINATOR, createTopics, findCoordinator, metadata, type RequestOf } from '#kafka';
import { systemScheduler } from '#kernel';
import { BrokerSink } from './broker-sink.js';
import { ScriptedBroker } from './testing/index.js';

let brokers: ScriptedBroker[];
let sink: BrokerSink;

beforeEach(async () => {
  brokers = await Promise.all([ScriptedBroker.start(), ScriptedBroker.start()]);
  sink = new BrokerSink(
    { topic: 'out', id: 'id' },
    { seeds: [brokers[0].address], tls: null, sasl: null },
    systemScheduler,
  );
});
afterEach(async () => {
  sink.close();
  await Promise.all(brokers.map((broker) => broker.close()));
});

test('a topic is created at the controller, and a former controller is no reason to ask for a right', async () => {
  let controllerId = 0;
  const listed = brokers.map(({ address }, nodeId) => ({ nodeId, ...address }));
  for (const [id, errorCode] of [KafkaError.notController, KafkaError.none].entries()) {
    brokers[id].answers.set(metadata, () => ({ brokers: listed, controllerId, topics: [] }));
    brokers[id].answers.set(createTopics, () => ({ topics: [{ name: 'out', errorCode, errorMessage: null }] }));
  }
  await expect(sink.create(1, {})).rejects.toMatchObject({ code: 'not-ready' });
  controllerId = 1;
  await sink.create(1, {});
  expect(brokers[1].asked).toContain(createTopics.key);
});

test('without a coordinator of transactions, the error names the setting that asks for more brokers', async () => {
  brokers[0].answers.set(findCoordinator, ({ keyType }: RequestOf<typeof findCoordinator>) => ({
    errorCode: keyType === TRANSACTION_COORDINATOR ? KafkaError.coordinatorNotAvailable : KafkaError.none,
  }));
  await sink.describe();
  await expect(sink.claim()).rejects.toThrow(/transaction.state.log.replication.factor.* which is 1$/);
});
