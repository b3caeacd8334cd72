import { MEMORY_USED_MAX } from '#cluster';
import { HEAP_FULL_SHARE } from '#platform';

/** The limits of a host, in bytes. An absent one is never reached. */
export interface MemoryLimits {
  /** `--memory`. */
  readonly memoryBytes?: number;
  /** `--memory-max`, and the log for refusals. */
  readonly memoryMax?: { readonly bytes: number; readonly say: (line: string) => void };
  /** The size of V8's old space. */
  readonly heapBytes?: number;
}

/** Each threshold as a share of its limit, with the host's reaction. docs/limits.md has the thresholds that an operator notices. */
const THRESHOLDS = {
  /** All accounts: the status warns, and the node gets no new replicas. The metadata's leader decides that, by the node's beats. */
  warning: [MEMORY_USED_MAX, 'memory'],
  /** All accounts: pins end, a cache file that is being written is given up, and if that is not enough, the largest derived view halts. */
  derivedViews: [1, 'memory'],
  /** All accounts: views of external topics stop applying. */
  externalTopics: [1, 'memory'],
  /** All accounts: a stream whose events wait for `delayMs` reads no further ones until the first is due. */
  waitingEvents: [1, 'memory'],
  /** All accounts: the projection that builds the largest indexes halts. The margin lets a node start that was filled to `--memory-max`. */
  indexBuilds: [1.25, 'memory'],
  /** All accounts, and the growth that their backlog will bring: gateways refuse growing writes, and streams pause. */
  writes: [1, 'memory-max'],
  /** All accounts, and a second copy of a partition: its rebuild for compaction waits. */
  conversions: [1, 'memory-max'],
  /**
   * The changed rows that derived views hold back until a transaction is whole, or for a `joinMany` or `whereExists`: such a view is built
   * anew, because a build keeps those rows outside the heap. Its last rows answer `stale` reads meanwhile. `feeds` limits those rows too.
   */
  heldRows: [1 / 8, 'memory'],
  /** The former entries that pins keep: the oldest pins end. */
  pins: [1 / 16, 'memory'],
  pinsHeap: [1 / 8, 'heap'],
  /** The rows that derived views have parsed for each other: the oldest are dropped. */
  sharedRows: [1 / 64, 'memory'],
  sharedHeap: [1 / 32, 'heap'],
  /** The changes that wait in feeds: a feed drops them and starts over. */
  feeds: [1 / 8, 'heap'],
  /** The heap in the accounts of derived views: the largest halts. The rest is left for feeds, and for maps that double. */
  derivedHeap: [1 / 2, 'heap'],
  /** The real heap after a full collection: growing writes and further watches are refused, external topics wait, and views halt if that can help. */
  liveHeap: [HEAP_FULL_SHARE, 'heap'],
} as const;

export type Threshold = keyof typeof THRESHOLDS;

export const bytesAt = (threshold: Threshold, { memoryBytes, memoryMax, heapBytes }: MemoryLimits): number => {
  const [share, limit] = THRESHOLDS[threshold];
  return share * ((limit === 'memory' ? memoryBytes : limit === 'heap' ? heapBytes : memoryMax?.bytes) ?? Infinity);
};
