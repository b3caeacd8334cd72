import { abilitiesOf } from '#command-log';
import type { ProducerAt, TransactionPlace } from '#groups';
import { TidelineError, isTidelineError } from '#kernel';
import { checkPartition } from '#view-reads';
import type { User } from '../access/user.js';
import type { TopicPartition } from '../groups/group-offsets.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { checkUnbound } from '../service/writes/bound-topics.js';
import { KafkaError, KafkaRefusal } from './errors.js';

/** The most ids whose producer is remembered. Another one costs a read. */
const KNOWN_IDS_MAX = 20_000;

/** Decides who may use a transactional id, and for which partitions. */
export class TransactionalIds {
  /** A producer id that each transactional id has had. No other transactional id ever gets it. */
  private readonly producerIds = new Map<string, number>();

  constructor(private readonly services: Pick<ProtocolServices, 'topics' | 'transactions'>) {}

  /**
   * A user may use a transactional id if it may write a topic of that name.
   * @throws KafkaRefusal · TidelineError `unauthorized` · as `Transactions.assertOffered`
   */
  allow(user: User, transactionalId: string): void {
    try {
      user.allowAll('write', transactionalId);
    } catch (error) {
      if (!isTidelineError(error, 'forbidden')) throw error;
      throw new KafkaRefusal(KafkaError.transactionalIdAuthorizationFailed, error.message);
    }
    this.services.transactions.assertOffered();
  }

  /** An open transaction holds back all readers of a partition, so it needs the right to the whole topic. @throws (rejects) `forbidden` … */
  async placeOf(user: User, { topic: name, partition }: TopicPartition): Promise<TransactionPlace> {
    const { topics } = this.services;
    user.allowAll('write', name);
    const topic = topics.known(name) ?? (await topics.topic(name));
    checkPartition(topic, partition);
    checkUnbound(name, topic.intake);
    if (abilitiesOf(topic).takesTransactions) return { topic: name, topicId: topic.id, partition };
    throw new KafkaRefusal(
      KafkaError.policyViolation,
      `topic ${name} is one of Kafka: its transactions are made there`,
    );
  }

  /** A log knows a batch's producer id only, and rights belong to the transactional id. @throws (rejects) `unknown-transaction` … */
  async checkProducer({ transactionalId, producerId }: ProducerAt): Promise<void> {
    const { producerIds } = this;
    if (producerIds.get(transactionalId) === producerId) return;
    if (!(await this.services.transactions.producers.hasProducer(transactionalId, producerId)))
      throw new TidelineError('unknown-transaction', `${transactionalId} does not have the producer id ${producerId}`);
    producerIds.set(transactionalId, producerId);
    if (producerIds.size > KNOWN_IDS_MAX) producerIds.delete(producerIds.keys().next().value!);
  }
}
