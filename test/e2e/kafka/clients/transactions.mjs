// Runs the steps that transactional-clients.long.spec.ts lists.
import kafkajs from 'kafkajs';

const [address, topic] = process.argv.slice(2);
const kafka = new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING });

const newProducer = async (transactionalId, transactionTimeout = 60_000) => {
  const producer = kafka.producer({ transactionalId, transactionTimeout, maxInFlightRequests: 1, idempotent: true });
  await producer.connect();
  return producer;
};

const begin = async (producer, value, offset) => {
  const transaction = await producer.transaction();
  await transaction.send({ topic, messages: [{ value }] });
  const topics = [{ topic, partitions: [{ partition: 0, offset }] }];
  if (offset) await transaction.sendOffsets({ consumerGroupId: topic, topics });
  return transaction;
};

const first = await newProducer(topic);
await (await begin(first, 'committed', '7')).commit();
await (await begin(first, 'aborted', '9')).abort();
const admin = kafka.admin();
await admin.connect();
const [{ partitions }] = await admin.fetchOffsets({ groupId: topic, topics: [topic] });
if (partitions[0].offset === '7') console.log('the group goes on after the committed offset');

const fenced = await begin(first, 'fenced');
const last = await (await newProducer(topic)).transaction();
await fenced.commit().catch(() => console.log('the first producer is fenced'));

const slow = await begin(await newProducer(`${topic}-slow`, 2_000), 'timed out');
await last.send({ topic, messages: [{ value: 'last' }] });
await last.commit();
const consumer = kafka.consumer({ groupId: `${topic}-reader` });
await consumer.subscribe({ topic, fromBeginning: true });
await new Promise((resolve, reject) => {
  const eachMessage = async ({ message }) => {
    console.log(String(message.value));
    if (String(message.value) === 'last') resolve();
  };
  consumer.run({ eachMessage }).catch(reject);
});
await slow.commit().catch(() => console.log('the slow producer is too late'));
process.exit(0);
