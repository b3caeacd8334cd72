import { KafkaError, LATEST, NO_TOPIC_ID, createTopics, deleteTopics, listOffsets } from '#kafka';
import { systemScheduler } from '#kernel';
import type { BrokerAddress } from '../broker-access.js';
import { Brokers } from '../brokers.js';

const TIMEOUT_MS = 30_000;
/** Kafka completes the deletion of a topic a moment after it has answered. */
const RETRY_MS = 50;

/** A broker names itself as a new partition's leader before it has opened the log, and answers NOT_LEADER_OR_FOLLOWER until then. */
const isServed = async (brokers: Brokers, name: string, partition: number, leaderId: number): Promise<boolean> => {
  if (leaderId < 0) return false;
  const connection = await brokers.connection(leaderId, 'immediate');
  const topics = [{ name, partitions: [{ partition, timestamp: LATEST }] }];
  const answer = await connection.ask(listOffsets, { topics }, { timeoutMs: TIMEOUT_MS });
  return answer.topics[0].partitions[0].errorCode === KafkaError.none;
};

/** Creates a topic on a real broker, replacing any topic of that name. Resolves when all partitions take writes. */
export const createAnew = async (
  seed: BrokerAddress,
  name: string,
  partitions: number,
  configs: Readonly<Record<string, string>>,
): Promise<void> => {
  const brokers = new Brokers({ seeds: [seed], tls: null, sasl: null }, systemScheduler);
  const settings = Object.entries(configs).map(([key, value]) => ({ name: key, value }));
  const topic = { name, partitions, replicationFactor: -1, assignments: [], configs: settings };
  try {
    await brokers.askAny(deleteTopics, {
      topics: [{ name, topicId: NO_TOPIC_ID }],
      timeoutMs: TIMEOUT_MS,
    });
    let topicId: Buffer;
    for (;;) {
      const { topics } = await brokers.askAny(createTopics, { topics: [topic], timeoutMs: TIMEOUT_MS });
      topicId = Buffer.from(topics[0].topicId);
      if (topics[0].errorCode === KafkaError.none) break;
      if (topics[0].errorCode !== KafkaError.topicAlreadyExists) throw new Error(`error ${topics[0].errorCode}`);
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
    // The broker learns of the topic and its leaders a moment later. Until then it may describe the deleted one.
    for (;;) {
      const [described] = await brokers.metadata([name]);
      const served = await Promise.all(
        described.partitions.map(({ partition, leaderId }) => isServed(brokers, name, partition, leaderId)),
      );
      if (described.topicId.equals(topicId) && served.filter(Boolean).length === partitions) return;
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  } finally {
    brokers.close();
  }
};
