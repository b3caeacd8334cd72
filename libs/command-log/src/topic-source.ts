import type { Offset } from '#kernel';
import type { CommandLog, LogTopic, Target } from './command-log.js';

/** Where one partition of another system ends. */
export interface PartitionEnd {
  /** The last offset that a tail can get. */
  readonly stable: Offset;
  /** The last offset of all. It is higher while a transaction is open. */
  readonly written: Offset;
  /** It changes with the partition's leader. */
  readonly term: number;
}

/** An open transaction, as far as Kafka tells of it. */
export interface SourceTransaction {
  /** The offset of its first record, as Kafka's own tools show it. */
  readonly offset: number;
  readonly producerId?: number;
  readonly transactionalId?: string | undefined;
}

/** Returns a phrase such as `the transaction "billing" of producer 7 from offset 120 of Kafka's partition 2`. */
export const phraseOfTransaction = (
  partition: number,
  { offset, producerId, transactionalId }: SourceTransaction,
): string => {
  const name = transactionalId === undefined ? '' : ` ${JSON.stringify(transactionalId)}`;
  const producer = producerId === undefined ? '' : ` of producer ${producerId}`;
  return `the transaction${name}${producer} from offset ${offset} of Kafka's partition ${partition}`;
};

/** The topics of a Kafka, as its intake follows them. Offsets are Kafka's plus one. */
export interface TopicSource extends Pick<CommandLog, 'topic' | 'tail' | 'extent' | 'append' | 'close'> {
  /** Where the source is, without a secret. */
  readonly label: string;
  /** Returns the ends of all partitions that the topic had at the call. They cover every record that was acknowledged by then. */
  ends(topic: string): Promise<{ readonly topic: LogTopic; readonly ends: readonly PartitionEnd[] }>;
  /** Returns the time after which the source deletes the topic's records, or null. */
  retentionMsOf(topic: string): Promise<number | null>;
  /**
   * Names the oldest open transaction of a partition, by `phraseOfTransaction`. It never rejects: if Kafka does not tell more, the phrase has
   * only the offset that follows from `end`. A call may ask every broker, and take seconds if one is silent.
   */
  openTransactionOf(target: Target, end: Pick<PartitionEnd, 'stable'>): Promise<string>;
  /** Returns why a tail of the topic gets no records although it goes on trying, or null. */
  problemOf(topic: string): string | null;
}
