/** A Kafka transaction that has begun in partitions, and has not ended in all of them. */
export interface ListedTransaction {
  readonly transactionalId: string;
  /** The log time at which it reached its first partition. */
  readonly since: string;
  /** The size of its records as they are stored. */
  readonly bytes: number;
  readonly partitions: readonly {
    readonly topic: string;
    readonly partition: number;
    /** The offset before which readers stop; null while it has no record there. */
    readonly firstOffset: number | null;
  }[];
}

export interface TransactionList {
  /** The oldest is first. */
  readonly transactions: readonly ListedTransaction[];
}

export interface TransactionAbort {
  /** False if the transaction had ended, or had been decided, before. */
  readonly aborted: boolean;
}
