import type { BatchProperties } from '#kafka';

/*
 * The port through which an outlet writes one topic of an external Kafka cluster. `BrokerSink` is the real one, and `MemoryKafka` makes
 * its twin. Calls reject with `forbidden`, `unauthorized` or `bad-request` if an operator must act, and otherwise with any code.
 */

export interface SinkNames {
  readonly topic: string;
  /** The transactional id, which is also the id of the group whose offsets hold the positions. */
  readonly id: string;
}

export interface SinkTopic {
  /** A later topic of the same name has another id. */
  readonly id: string;
  readonly partitions: number;
  readonly batchBytesMax: number;
  readonly isCompacted: boolean;
}

/** A group's offset in one partition, with its metadata. */
export interface SinkPosition {
  readonly offset: number;
  readonly text: string;
}

/** Kafka's offset of a batch's first record, or the reason why Kafka takes no batch with these records. */
export type BatchAnswer = { readonly offset: number } | { readonly refusal: string };

/** One producer epoch. It must not be used after an error or a refusal, so no request in doubt is ever repeated. Maps are by partition. */
export interface SinkWriter {
  /** Returns the head of the partition's next batch, which has this many records. */
  stamp(partition: number, count: number): BatchProperties;
  /** Adds batches to the open transaction, or begins one. */
  write(batches: ReadonlyMap<number, Buffer>): Promise<ReadonlyMap<number, BatchAnswer>>;
  /** Commits the written batches together with the positions. */
  commit(positions: ReadonlyMap<number, SinkPosition>): Promise<void>;
}

export interface TopicSink {
  /** Resolves with null if Kafka has no such topic. */
  describe(): Promise<SinkTopic | null>;
  /** Leaves an existing topic as it is. */
  create(partitions: number, configs: Readonly<Record<string, string>>): Promise<void>;
  /** Fences all earlier writers, and aborts their open transaction. */
  claim(): Promise<SinkWriter>;
  /** Returns the positions of the first partitions. Only stable ones are sure to have the last commit. */
  positions(partitions: number, options: { readonly isStable: boolean }): Promise<ReadonlyMap<number, SinkPosition>>;
  close(): void;
}

export type TopicSinks = (names: SinkNames) => TopicSink;
