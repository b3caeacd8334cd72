import { KAFKA_INTAKE } from '#kernel';
import type { LogTopic } from './command-log.js';

/** The operations that a topic's origin allows. A refusal continues a sentence that begins with the topic, and null allows the operation. */
export interface TopicAbilities {
  /** The reason why clients cannot append to the topic's log or delete from it. An external log decides that itself. */
  readonly writeRefusal: string | null;
  /** The reason why a stream or `publishTo` cannot send to the topic. */
  readonly targetRefusal: string | null;
  /** True if a transaction across partitions may name the topic. With a `writeRefusal`, it may only read. */
  readonly takesTransactions: boolean;
  /** True if the log may hold conditions and commands. A followed topic may have them from the time before it was bound. */
  readonly hasOutcomes: boolean;
  /** True if a default read first waits for the topic's intake. */
  readonly needsDrain: boolean;
}

const OWN = { writeRefusal: null, targetRefusal: null, takesTransactions: true, hasOutcomes: true, needsDrain: false };

const BY_ORIGIN = {
  own: OWN,
  external: { ...OWN, targetRefusal: 'is a topic of another Kafka', takesTransactions: false, hasOutcomes: false },
  followsKafka: {
    ...OWN,
    writeRefusal:
      'follows Kafka and is written there. With --kafka-write, nodes pass on plain puts, deletes and appends',
    targetRefusal: 'follows Kafka and takes no writes',
    needsDrain: true,
  },
  followsPostgres: {
    ...OWN,
    writeRefusal: 'follows PostgreSQL and takes no writes: write there',
    targetRefusal: 'follows PostgreSQL and takes no writes',
    needsDrain: true,
  },
} satisfies Record<string, TopicAbilities>;

/** A topic that the caller does not know counts as the cluster's own. */
export const abilitiesOf = (topic: Pick<LogTopic, 'external' | 'intake'> | null | undefined): TopicAbilities => {
  if (topic?.intake === undefined) return topic?.external === undefined ? BY_ORIGIN.own : BY_ORIGIN.external;
  return topic.intake === KAFKA_INTAKE ? BY_ORIGIN.followsKafka : BY_ORIGIN.followsPostgres;
};
