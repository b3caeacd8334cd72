import type { Offset } from '#kernel';
import type { GroupRecord } from './group-record.js';

/** A partition of a topic. A later topic of the same name has another id, and so offsets of its own. */
export interface PartitionOfTopic {
  readonly topicId: string;
  readonly partition: number;
}

/** The offset of the first record that the group has not processed yet. */
export interface CommittedOffset extends PartitionOfTopic {
  readonly offset: number;
  /** Free text from the committing client. */
  readonly metadata: string;
  /**
   * Set when a transaction commits it with a record's effects. A member's commit of an earlier offset then has no effect, because it would
   * let the effects happen again. Such a commit may be under way, or be the next owner's. Only a commit to the empty group goes below it.
   */
  readonly isFloor?: boolean;
}

export interface StoredGroup {
  readonly record: GroupRecord;
  /** The version changes with each change of the record. It is 0 if the group does not exist. */
  readonly version: Offset;
}

/** A change of a stored group. Parts that are not named stay as they are. */
export interface GroupChange {
  readonly record?: GroupRecord;
  readonly commits?: readonly CommittedOffset[];
  /** True if the commits only say where the group begins. Any others overtake the offsets that open transactions have sent. */
  readonly areStarts?: boolean;
  readonly forgotten?: readonly PartitionOfTopic[];
}

export interface GroupStore {
  read(group: string): Promise<StoredGroup>;
  /**
   * Applies the change atomically if the record still has this version, and resolves with the resulting version.
   * Otherwise it rejects with `condition-failed`, which fences all competing coordinators but one.
   */
  change(group: string, version: Offset, change: GroupChange): Promise<Offset>;
  offsets(group: string): Promise<readonly CommittedOffset[]>;
  /** Removes the group and its offsets. Rejects with `condition-failed` if the version differs. */
  remove(group: string, version: Offset): Promise<void>;
  list(): Promise<readonly (StoredGroup & { readonly group: string })[]>;
}
