import { systemScheduler, partitionOf } from '#kernel';
import { KafkaError, LATEST, READ_COMMITTED, listOffsets, produce, writeBatch, type KafkaRecord } from '#kafka';
import type { BrokerAddress } from '#kafka-log';
import { Brokers, createAnew, errorOfPartition } from '../../libs/kafka-log/src/testing/index.js';
import { untilTrue } from '../support/until-true.js';

/** A topic of a real Kafka with so many records of distinct keys, each with a value of 100 bytes. */
export interface FilledTopic {
  readonly seed: BrokerAddress;
  readonly name: string;
  readonly records: number;
}

export const PARTITIONS = 4;
const VALUE = Buffer.alloc(100, 'v');
/** Records in a batch of 16 KiB, the default of Java's producer. */
const BATCH_RECORDS = 140;
const REQUESTS_IN_FLIGHT = 8;
const TIMEOUT_MS = 60_000;

/** Writes the records, unless the topic has them from an earlier run. */
export const fillKafkaTopic = async (topic: FilledTopic): Promise<void> => {
  const { seed, name, records } = topic;
  if ((await recordsIn(topic)) === records) return;
  await createAnew(seed, name, PARTITIONS, { 'retention.ms': '-1' });
  const brokers = new Brokers({ seeds: [seed], tls: null, sasl: null }, systemScheduler);
  const waiting: KafkaRecord[][] = Array.from({ length: PARTITIONS }, () => []);
  const inFlight = new Set<Promise<void>>();
  const send = async (partition: number): Promise<void> => {
    const batch = writeBatch({ records: waiting[partition] });
    waiting[partition] = [];
    const topics = [{ name, partitions: [{ index: partition, records: batch }] }];
    // A broker says for a moment that it does not lead a partition that it has just been given.
    await untilTrue('the broker to take records', async () => {
      const answer = await brokers.askAny(produce, { acks: 1, timeoutMs: TIMEOUT_MS, topics });
      const [{ errorCode }] = answer.topics[0].partitions;
      if (errorCode === KafkaError.none) return true;
      const error = errorOfPartition(errorCode, `partition ${partition}`);
      if (error.code !== 'no-leader') throw error;
      return false;
    });
  };
  try {
    const timestamp = Date.now();
    for (let n = 0; n < records; n++) {
      const key = Buffer.from(String(n));
      const partition = partitionOf(key, PARTITIONS);
      const ofPartition = waiting[partition];
      ofPartition.push({ offset: ofPartition.length, timestamp, key, value: VALUE, headers: [] });
      if (ofPartition.length < BATCH_RECORDS) continue;
      const sending = send(partition).finally(() => inFlight.delete(sending));
      inFlight.add(sending);
      if (inFlight.size >= REQUESTS_IN_FLIGHT) await Promise.race(inFlight);
    }
    await Promise.all(inFlight);
    for (const [partition, rest] of waiting.entries()) if (rest.length > 0) await send(partition);
  } finally {
    brokers.close();
  }
};

const recordsIn = async ({ seed, name }: FilledTopic): Promise<number> => {
  const brokers = new Brokers({ seeds: [seed], tls: null, sasl: null }, systemScheduler);
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, timestamp: LATEST }));
  try {
    const { topics } = await brokers.askAny(listOffsets, {
      isolationLevel: READ_COMMITTED,
      topics: [{ name, partitions }],
    });
    return topics[0].partitions.reduce((sum, { offset }) => sum + offset, 0);
  } finally {
    brokers.close();
  }
};
