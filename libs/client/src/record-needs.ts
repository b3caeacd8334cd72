/** A topic's constraints ask this of one record, if that record is the only write. Keys are Base64. */
export interface RecordNeeds {
  /**
   * What the record does to its entry. `none` leaves the value as it is, as a new expiry does. `unknown` stands for a record whose effect
   * depends on the moment of the write: it has a condition, or clears the view.
   */
  readonly effect: 'put' | 'delete' | 'none' | 'unknown';
  /** One item for each `unique` from which the value is not exempt. */
  readonly claims: readonly {
    readonly field: string;
    /** Two records have the same digest if they have the same values in this constraint. */
    readonly digest: string;
    /** The other stored entries that have these values. A key that the user may not read is null. */
    readonly holders: readonly (string | null)[];
  }[];
  /** One item for each field of `belongsTo` that names a key. */
  readonly parents: readonly {
    readonly field: string;
    readonly key: string;
    /** Whether the parent is in the record's own topic. */
    readonly isOwn: boolean;
    /** The message with which a write would be refused now, or null. */
    readonly problem: string | null;
  }[];
  /** The keys of its own topic that the record's stored entry belongs to. The list is empty if the user may not read that entry. */
  readonly formerParents: readonly string[];
}
