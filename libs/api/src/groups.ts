import type { LogRecord } from './records.js';

export interface GroupSummary {
  readonly group: string;
  readonly state: 'empty' | 'rebalancing' | 'stable';
  /** The members' assignment strategy, or null if the group is empty. */
  readonly protocol: string | null;
  readonly members: number;
  /** Present if it was asked for, and if the user may use the group. */
  readonly partitions?: readonly PartitionProgress[];
}

export interface GroupList {
  readonly groups: readonly GroupSummary[];
}

/** `lag` counts the offsets from the committed one to the end of the records. It is null if nothing was committed. */
export interface PartitionProgress {
  readonly topic: string;
  readonly partition: number;
  readonly committedOffset: number | null;
  readonly endOffset: number | null;
  readonly lag: number | null;
  readonly member: string | null;
  /** Present while the group is stuck in this partition. */
  readonly stuckSince?: string;
  readonly failure?: HandlerFailure;
}

/** The record at which a handler has thrown, until the group is past it. */
export interface HandlerFailure {
  readonly offset: number;
  readonly attempts: number;
  /** Whether the last attempt has ended the consumer. */
  readonly stopped: boolean;
  readonly lastAttemptAt: string;
  /** The error, its stack and the record are only for those who may read the topic. */
  readonly error?: string;
  readonly stack?: string;
  /** Absent in a list of groups, if the record is too large, and if the topic no longer has it. */
  readonly record?: LogRecord;
}

/** The answer to a replay of a group's dead letters. It continues with `cursor` until that is null. */
export interface Replayed {
  readonly replayed: number;
  readonly cursor: string | null;
}

export interface GroupProgress extends Omit<GroupSummary, 'members'> {
  readonly generation: number;
  readonly members: readonly {
    readonly id: string;
    readonly instanceId: string | null;
    readonly clientId: string;
    readonly clientHost: string;
    readonly partitions: readonly { readonly topic: string; readonly partition: number }[];
  }[];
  readonly partitions: readonly PartitionProgress[];
  readonly lag: number;
  /** The topics whose consumers have a dead-letter topic, each with the replayed letters that have not been handled. Absent if there is none. */
  readonly deadLetters?: readonly {
    readonly topic: string;
    readonly deadLetterTopic: string;
    readonly waiting: number;
  }[];
}
