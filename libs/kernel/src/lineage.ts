import { asOffset, type Offset } from './brand.js';
import { TidelineError } from './errors.js';
import { partitionOf } from './key-hash.js';

/*
 * A topic gains partitions by a *split*. Each new partition, a *child*, takes its keys from one *parent*: its number mod the old count. The
 * parent's log gets a *fence*, and the child's offsets continue after it. A child's history is its parent's log up to the fence, then its own.
 *
 *     partition 0   a b c d | fence | a c …
 *     partition 1                   | b d …
 */

/**
 * Where keys go after a split.
 * - `hashed`: the topic has a view or a projection, so every key goes where `partitionOf` says.
 * - `free`: writers choose. For a while, keys that were placed by the old count are moved, unless a Kafka producer placed them.
 * - `unordered`: the count is no multiple of the old one, so a key's records may be in any two partitions.
 */
export const SPLIT_KEYS = ['hashed', 'free', 'unordered'] as const;

export interface Split {
  readonly from: number;
  readonly to: number;
  /** The offset of each parent's fence. */
  readonly fences: readonly Offset[];
  /** When the new count was published, ms since the epoch. */
  readonly atMs: number;
  readonly keys: (typeof SPLIT_KEYS)[number];
  /** The cluster's level when the new count was published; absent below level 6. */
  readonly level?: number;
}

export interface WithSplits {
  /** The topic's splits, oldest first; absent if it has had none. */
  readonly splits?: readonly Split[];
}

/** A topic's partitions, and how it came to have them. */
export interface Layout extends WithSplits {
  readonly partitions: number;
}

/** The time after a split in which clients may still use the old count. It is twice the age of a Kafka client's metadata. */
export const OLD_COUNT_MS = 10 * 60_000;

export const layoutOf = ({ partitions, splits }: WithSplits & { readonly partitions: readonly unknown[] }): Layout => ({
  partitions: partitions.length,
  ...(splits && { splits }),
});

/** Whether the topic was split, and its keys must be where `partitionOf` says. */
export const hasHashedKeys = ({ splits }: WithSplits): boolean => splits?.at(-1)?.keys === 'hashed';

/** Returns the splits whose old counts may still be in use. */
export const recentSplits = ({ splits = [] }: WithSplits, nowMs: number): readonly Split[] =>
  splits.filter(({ atMs }) => nowMs - atMs < OLD_COUNT_MS);

/** The parent of a child partition, and the fence between them. */
export interface Birth {
  readonly parent: number;
  /** The offset of the parent's fence. The child's records have higher offsets. */
  readonly fence: Offset;
  readonly split: Split;
}

/** Returns null for a partition that the topic was created with. */
export const birthOf = ({ splits }: WithSplits, partition: number): Birth | null => {
  const split = splits?.find(({ from, to }) => from <= partition && partition < to);
  if (split === undefined) return null;
  const parent = partition % split.from;
  return { parent, fence: split.fences[parent], split };
};

/** Returns the births of the partition, of its parent and so on. */
export const ancestryOf = (topic: WithSplits, partition: number): Birth[] => {
  const birth = birthOf(topic, partition);
  return birth === null ? [] : [birth, ...ancestryOf(topic, birth.parent)];
};

/** Returns the descendants of a partition, each with the fence below which it has inherited entries from that partition. */
export const heirsOf = (topic: Layout, ancestor: number): { readonly partition: number; readonly fence: Offset }[] => {
  const heirs: { partition: number; fence: Offset }[] = [];
  for (let partition = topic.splits?.[0].from ?? Infinity; partition < topic.partitions; partition++) {
    const birth = ancestryOf(topic, partition).find(({ parent }) => parent === ancestor);
    if (birth !== undefined) heirs.push({ partition, fence: birth.fence });
  }
  return heirs;
};

/** Returns the lowest offset that a record of the partition can have. */
export const firstOffsetOf = (topic: WithSplits, partition: number): Offset =>
  asOffset((birthOf(topic, partition)?.fence ?? 0) + 1);

/** Returns the partitions that have had the key, the present one first. */
export const partitionsOfKey = ({ partitions, splits = [] }: Layout, key: Uint8Array): number[] => [
  ...new Set([partitions, ...splits.map(({ from }) => from).reverse()].map((count) => partitionOf(key, count))),
];

export const childrenOf = (parent: number, { from, to }: Pick<Split, 'from' | 'to'>): number[] => {
  const children: number[] = [];
  for (let child = parent + from; child < to && parent < from; child += from) children.push(child);
  return children;
};

/** Returns the partition that a key belongs in, given the one that a writer has chosen for it. */
export const rightPartitionOf = ({ partitions, splits = [] }: Layout, key: Uint8Array, chosen: number): number => {
  const keys = splits.at(-1)?.keys;
  const isMoved =
    keys === 'hashed' || (keys === 'free' && splits.some(({ from }) => partitionOf(key, from) === chosen));
  return isMoved ? partitionOf(key, partitions) : chosen;
};

/** The error for a request that was made by an earlier count than `partitions`. A parent `hasOlderKeys` while it remembers idempotency keys from before its fence. */
export const repartitioned = (partitions: number, more: { readonly hasOlderKeys?: true } = {}): TidelineError =>
  new TidelineError('repartitioned', `the topic has ${partitions} partitions now`, {
    details: { partitions, ...more },
  });

/** Returns the count that a `repartitioned` error names, or null for any other error. */
export const newCountIn = (error: unknown): number | null =>
  error instanceof TidelineError && error.code === 'repartitioned' ? Number(error.details['partitions']) : null;
