import type { Layout, LogTime, Offset } from '#kernel';

/**
 * When a write is acknowledged.
 * - `quorum`: when it is durable on a majority. `leader` is accepted and means the same.
 * - `applied`: when the view has applied it, too. The answer carries the result of each record.
 * - `none`: at once, with offset 0. A later failure is not reported.
 */
export type ProducerAcks = 'none' | 'leader' | 'quorum' | 'applied';

export interface AppendTarget {
  readonly topic: string;
  readonly partition: number;
}

/** The place of a batch in the log. The record with index i of the batch has offset firstOffset + i. */
export interface AppendReceipt {
  readonly firstOffset: Offset;
  readonly lastOffset: Offset;
  readonly logTime: LogTime;
  /** True if an earlier attempt, whose answer was lost, had appended the batch. */
  readonly duplicate: boolean;
  /** Present if a split has sent the records to another partition than they were queued for. */
  readonly partition?: number;
}

/** The acknowledgement that a batch waits for. */
export type BatchAcks = Exclude<ProducerAcks, 'none' | 'leader'>;

export interface BatchOptions {
  /** The count of partitions by which the batch was made, if a retry must be made by the same. */
  readonly partitions?: number;
  readonly acks: BatchAcks;
  readonly timeoutMs: number;
  /** Called before the receipt if the port no longer refers to the batch, so that its memory may be reused. */
  readonly released?: () => void;
}

/**
 * The destination of a producer's batches: the gateway connections in a client, the command log in a gateway.
 * ¶ The port follows leaders and retries until `timeoutMs`. Its errors are final, and their outcome says whether the batch may be in the
 * log. Several batches of one session may be in flight; the log orders them by sequence number.
 */
export interface AppendPort<Receipt extends AppendReceipt = AppendReceipt> {
  /** Set if the port calls `released`. Any other port may keep a batch's bytes indefinitely, as a log does. */
  readonly releasesBatches?: true;
  /** True if the cluster has several regions, so that a slow answer is more likely a long way than a busy log. */
  readonly hasSeveralRegions?: boolean;
  /** Returns the topic's partitions as last known. When `append` rejects with `repartitioned`, they are the new ones. */
  layoutOf?(topic: string): Layout | undefined;
  append(target: AppendTarget, batch: Buffer, options: BatchOptions): Promise<Receipt>;
  /** Rejects with `method-not-allowed` when the log has no sessions. */
  openSession(target: AppendTarget): Promise<number>;
}
