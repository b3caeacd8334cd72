import type { Offset } from '#kernel';
import type { CommandLog, LogTopic } from './command-log.js';

/** Where one partition of another system ends. */
export interface PartitionEnd {
  /** The last offset that a tail can get. */
  readonly stable: Offset;
  /** The last offset of all. It is higher while a transaction is open. */
  readonly written: Offset;
  /** It changes with the partition's leader. */
  readonly term: number;
}

/** The topics of a Kafka, as its intake follows them. Offsets are Kafka's plus one. */
export interface TopicSource extends Pick<CommandLog, 'topic' | 'tail' | 'extent' | 'append' | 'close'> {
  /** Where the source is, without a secret. */
  readonly label: string;
  /** Returns the ends of all partitions that the topic had at the call. They cover every record that was acknowledged by then. */
  ends(topic: string): Promise<{ readonly topic: LogTopic; readonly ends: readonly PartitionEnd[] }>;
  /** Returns the time after which the source deletes the topic's records, or null. */
  retentionMsOf(topic: string): Promise<number | null>;
  /** Returns why a tail of the topic gets no records although it goes on trying, or null. */
  problemOf(topic: string): string | null;
}
