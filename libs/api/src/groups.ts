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
}
