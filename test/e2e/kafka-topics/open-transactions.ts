import { expect, test } from '@jest/globals';
import { KafkaError } from '#kafka';
import { KafkaTopicSource } from '#kafka-log';
import { systemClock, systemScheduler } from '#kernel';
import { createAnew } from '../../../libs/kafka-log/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import { TransactionRequests, connectToCoordinator } from '../kafka/transaction-requests.js';

/** Adds a test that both a real broker and Tideline's own Kafka port must pass. */
export const openTransactionsTest = (portOf: () => number): void =>
  test('a follower sees that transactions are open, and names the oldest one', async () => {
    const address = { host: '127.0.0.1', port: portOf() };
    const target = { topic: 'billed', partition: 0 };
    await createAnew(address, target.topic, 1, { 'retention.ms': '-1' });
    const kafka = await connectToCoordinator(address.port);
    const access = { seeds: [address], tls: null, sasl: null };
    const source = new KafkaTopicSource({
      access,
      topics: [target.topic],
      isWritable: false,
      clock: systemClock,
      scheduler: systemScheduler,
    });
    const end = async () => (await source.ends(target.topic)).ends[0];
    const begin = async (id: string) => {
      const producer = await TransactionRequests.init(kafka, id);
      expect(await producer.add(target.topic)).toBe(KafkaError.none);
      const { errorCode, baseOffset } = await producer.send(target.topic, id);
      expect(errorCode).toBe(KafkaError.none);
      return { producer, offset: baseOffset };
    };
    try {
      const [older, newer] = [await begin('older'), await begin('newer')];
      const open = await end();
      expect(open.stable).toBeLessThanOrEqual(older.offset);
      expect(open.written).toBeGreaterThan(newer.offset);
      // The second question is a fetch from beyond the stable offset.
      expect((await end()).stable).toBe(open.stable);
      expect(await source.openTransactionOf(target, open)).toBe(
        `the transaction "older" of producer ${older.producer.producerId} from offset ${older.offset} of Kafka's partition 0`,
      );
      await older.producer.end('commit');
      await newer.producer.end('abort');
      await untilTrue('the markers', () => end().then(({ stable, written }) => stable === written));
      expect((await end()).stable).toBeGreaterThan(open.written);
      await source.close();
      expect(await source.openTransactionOf(target, open)).toBe(
        `the transaction from offset ${open.stable} of Kafka's partition 0`,
      );
    } finally {
      kafka.close();
      await source.close();
    }
  });
