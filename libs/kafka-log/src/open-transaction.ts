import type { SourceTransaction, Target } from '#command-log';
import { describeProducers, listTransactions } from '#kafka';
import type { Brokers } from './brokers.js';

const LIMITS = { timeoutMs: 2_000 };

/** Describes the oldest open transaction of a partition. Returns null if the leader knows of none, or refuses to tell. */
export const oldestTransactionAt = async (
  brokers: Brokers,
  leader: number,
  { topic, partition }: Target,
): Promise<SourceTransaction | null> => {
  const connection = await brokers.connection(leader, 'diagnosis');
  const { topics } = await connection.ask(
    describeProducers,
    { topics: [{ name: topic, partitions: [partition] }] },
    LIMITS,
  );
  const [oldest] = topics[0].partitions[0].producers
    .filter(({ transactionStartOffset }) => transactionStartOffset >= 0)
    .toSorted((a, b) => a.transactionStartOffset - b.transactionStartOffset);
  if (oldest === undefined) return null;
  const { producerId, transactionStartOffset: offset } = oldest;
  return { offset, producerId, transactionalId: await transactionalIdOf(brokers, producerId) };
};

/** Any broker may be the producer's coordinator, and it lists only the ids on which this node has the right DESCRIBE. */
const transactionalIdOf = async (brokers: Brokers, producerId: number): Promise<string | undefined> => {
  const answers = await Promise.allSettled(
    brokers.ids.map(async (broker) =>
      (await brokers.connection(broker, 'diagnosis')).ask(listTransactions, { producerIds: [producerId] }, LIMITS),
    ),
  );
  return answers
    .flatMap((answer) => (answer.status === 'fulfilled' ? answer.value.transactions : []))
    .find((transaction) => transaction.producerId === producerId)?.transactionalId;
};
