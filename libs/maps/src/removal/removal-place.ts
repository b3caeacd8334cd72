/**
 * The place of a removal in the order of all removals of a partition, which follows from the log alone. Removals are ordered by their log
 * time. Within one millisecond, expiries come first, in the order of their writes, and then evictions, in the order of their last uses.
 *
 * So a view never makes a removal that comes before one that it has made: whatever is alive at a log time expires later, and eviction takes
 * the least recently used entry first.
 */
export interface RemovalPlace {
  /** The log time of the expiry or eviction. */
  readonly time: number;
  /** For an expiry the entry's offset; for an eviction EVICTION_RANK_MIN + the offset of the entry's last write or touch. */
  readonly rank: number;
}

export const EVICTION_RANK_MIN = 2 ** 52;

export const LAST_PLACE: RemovalPlace = { time: Infinity, rank: Infinity };

export const comparePlaces = (a: RemovalPlace, b: RemovalPlace): number => a.time - b.time || a.rank - b.rank;
