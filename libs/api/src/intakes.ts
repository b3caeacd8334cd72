/** The state of a topic in its intake. */
export interface Followed {
  readonly kind: 'table' | 'outbox' | 'messages' | 'topic';
  /** The table, the prefix of the messages, or Kafka's topic. */
  readonly origin: string;
  /** `waiting`: the topic waits for its source, or is to be copied after another one. */
  readonly state: 'following' | 'waiting' | 'copying' | 'stopped';
  /** The rows that the present copy has read, and the source's estimate of all rows. */
  readonly rowsCopied: number;
  readonly rowsEstimate: number | null;
  /** Whether events may have been lost, and nobody has accepted that yet. */
  readonly hasGap: boolean;
}

/** The report of the node that runs an intake. Its figures are null until the source has answered. */
export interface Intake {
  readonly node: number;
  /** The kind of source, as the `intake` of its topics names it. */
  readonly source: string;
  /** Where the source is, without a secret. */
  readonly label: string;
  readonly state: 'starting' | 'following' | 'stopped';
  /** The time since the intake last had all changes of the source. */
  readonly lagMs: number | null;
  /** The bytes of the source's log that the intake has not appended. */
  readonly lagBytes: number | null;
  /** The bytes that the source keeps on its disk for the intake. */
  readonly retainedBytes: number | null;
  readonly topics: readonly (Followed & { readonly name: string })[];
}

export interface IntakeChange {
  /** The topics that were changed. */
  readonly topics: readonly string[];
}

/** The state of a topic's `into`, or of its publication to Kafka. */
export interface Outlet {
  readonly topic: string;
  /** The kind of system that is written, such as `postgres`. */
  readonly sink: string;
  /** The table. */
  readonly target: string;
  /** `filling`: all entries are being compared with the table. */
  readonly state: 'following' | 'filling' | 'stopped';
  /** The age of the oldest change that the table lacks, in whole seconds. */
  readonly lagMs: number;
}

/** The reasons of the gaps that an outlet to Kafka may now pass. */
export interface AcceptedGaps {
  readonly gaps: readonly string[];
}

/** A record that Kafka has refused, by its place in our topic. */
export interface SkippedRecord {
  readonly partition: number;
  readonly offset: number;
  readonly reason: string;
}

/** The number of all records that an outlet to Kafka has skipped, and the latest 100 of them. */
export interface SkippedRecords {
  readonly count: number;
  readonly records: readonly SkippedRecord[];
}
