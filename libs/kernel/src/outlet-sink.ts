/**
 * The port of a system that an *outlet* writes a topic to (apps/materializer outlet/). libs/postgres implements it.
 *
 * For each partition of the topic, the sink stores a *position* together with the data. A position is a text that only the outlet reads. A
 * writer must claim a partition before it writes, and a claim makes every later write of earlier claims fail.
 */
import type { FollowedField } from './intake-source.js';

export interface OutletField extends FollowedField {
  /** The names that the schema has for the types of the field and of its items, such as `integer`. They suggest a type for a new column. */
  readonly types: readonly string[];
}

export interface OutletTopic {
  readonly name: string;
  /** The table's name as it was declared. */
  readonly target: string;
  readonly fields: readonly OutletField[];
  /** Present if the declaration names the zone of the table's times that have none of their own. */
  readonly timeZone?: string;
}

export interface OutletChange {
  readonly key: string;
  /** The JSON value of each field, or null for a deletion. */
  readonly values: readonly unknown[] | null;
}

export interface TargetState {
  /** Changes whenever the target may have lost or gained data in a way that the positions do not show. */
  readonly fingerprint: string;
  /** Has each partition that was ever claimed. Its position is null until its first write. */
  readonly positions: ReadonlyMap<number, string | null>;
}

/** One node's way to one target. One call is under way at a time. Every call rejects with a TidelineError that has no secret. */
export interface OutletWriter {
  /** Tells an operator how to remove the target's positions, as a sentence. */
  readonly removalAdvice: string;
  /** Comes before the other calls. It rejects with the reason and the remedy if the target cannot be written. */
  inspect(): Promise<TargetState>;
  /** Fences the partition's earlier writers, and only then reads its position. */
  claim(partition: number): Promise<string | null>;
  /**
   * Stores the changes, which have different keys, and the position, or nothing. Resolves with false if the stored position is not that of
   * this writer's last claim or successful write. Rejects with `invalid-value` if the target refuses one of the changes, and then has the
   * detail `isConflict` if other rows are the reason. After any other error the write may still succeed.
   */
  write(partition: number, changes: readonly OutletChange[], position: string): Promise<boolean>;
  /**
   * Like `write`, for changes that the target has refused as a conflict, such as two rows that swap a unique value. It takes their rows
   * out before it puts any back. With `mayLeaveOut`, a row that still conflicts stays out, and frees its former values for later writes.
   * Resolves with the keys of those rows, or with null if nothing is stored.
   */
  replace?(
    partition: number,
    changes: readonly OutletChange[],
    options: { readonly position: string; readonly mayLeaveOut: boolean },
  ): Promise<readonly string[] | null>;
  /** Resolves with some of the keys that follow `after` in the target's own order, or with none at the end. */
  keys(after: string | null): Promise<readonly string[]>;
}

export interface OutletSink {
  /** Such as `postgres`. */
  readonly kind: string;
  /** Returns at once. The first call of the writer connects. */
  open(topic: OutletTopic): OutletWriter;
  close(): void;
}
