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
  /** Kafka deletes a record this long after the timestamp that its producer gave it; Infinity if that timestamp deletes nothing. */
  readonly retentionMs: number;
}

/** A group's offset in one partition, with its metadata. */
export interface SinkPosition {
  readonly offset: number;
  readonly text: string;
}

/** The reason why Kafka takes no batch with these records. */
export interface BatchRefusal {
  readonly refusal: string;
  /** The records at fault with their own reasons, by their index in the batch. It is empty if Kafka does not name them. */
  readonly culprits: ReadonlyMap<number, string>;
}

/** Kafka's offset of a batch's first record, or its refusal. */
export type BatchAnswer = { readonly offset: number } | BatchRefusal;

export interface WriteAnswer {
  readonly answers: ReadonlyMap<number, BatchAnswer>;
  /** A quota holds the next write back for this long. It does not delay a commit. */
  readonly throttleMs: number;
}

/** One producer epoch. It must not be used after an error, so no request in doubt is ever repeated. Maps are by partition. */
export interface SinkWriter {
  /** Returns the head of the partition's next batch, which has this many records. */
  stamp(partition: number, count: number): BatchProperties;
  /** Adds batches to the open transaction, or begins one. A refused batch has no effect, and the transaction goes on. */
  write(batches: ReadonlyMap<number, Buffer>): Promise<WriteAnswer>;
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
  /** Whether any partition of the described topic has records. */
  hasRecords(): Promise<boolean>;
  /** Returns the positions in the first partition of those other groups whose ids match, as far as Kafka shows them to this node. */
  positionsOfOthers(matches: (id: string) => boolean): Promise<SinkPosition[]>;
  close(): void;
}

export type TopicSinks = (names: SinkNames) => TopicSink;
