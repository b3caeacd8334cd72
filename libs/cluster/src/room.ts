import { formatByteSize, type GroupId, type Room } from '#kernel';
import type { TopicEntry } from './records.js';

/* How full the disks and the memory of the nodes are, when a disk will be full, and what helps. Sizes are in bytes. */

const MIB = 1024 ** 2;
const DISK_USED_MAX = 0.8;
const DISK_FREE_BYTES = 20 * 1024 ** 3;
const MEMORY_USED_MAX = 0.9;

/** A node whose disk is nearly full takes no more copies: it is used to 80 %, and less than 20 GiB are free. */
export const isDiskNearlyFull = ({ free, size }: Room): boolean =>
  free < DISK_FREE_BYTES && free <= size * (1 - DISK_USED_MAX);

/** A node whose views nearly fill their memory takes no more copies. */
export const isMemoryNearlyFull = ({ free, size }: Room): boolean => free < size * (1 - MEMORY_USED_MAX);

export const filledText = ({ free, size }: Room): string =>
  `${Math.floor((1 - free / size) * 100)} % of the memory that they may take (--memory)`;

/** The memory that this node's views may fill. The limit is not enforced; a message is logged when the views come close to it. */
export class ViewMemory {
  private wasNearlyFull = false;

  constructor(
    private readonly size: number,
    private readonly say: (message: string) => void,
  ) {}

  room(viewBytes: number): Room {
    const room = { free: Math.max(0, this.size - viewBytes), size: this.size };
    const isFull = isMemoryNearlyFull(room);
    if (isFull !== this.wasNearlyFull) this.say(`the views fill ${isFull ? filledText(room) : 'less memory again'}`);
    this.wasNearlyFull = isFull;
    return room;
  }
}

/** A trend over a shorter time says little. */
const OBSERVED_MS_MIN = 3_600_000;
const WINDOW_MS = 12 * 3_600_000;
const DAY_MS = 24 * 3_600_000;
const DAYS_MAX = 365;

interface Sample {
  readonly free: number;
  readonly atMs: number;
}

/** How fast a disk fills, by its free space 12 to 24 hours ago and now. Times are those of one monotonic clock. */
export class DiskTrend {
  private older: Sample;
  private newer: Sample;

  constructor(first: Sample) {
    this.older = first;
    this.newer = first;
  }

  note(sample: Sample): void {
    if (sample.atMs - this.newer.atMs < WINDOW_MS) return;
    this.older = this.newer;
    this.newer = sample;
  }

  /** null: the disk does not fill, or not within a year, or was not observed for an hour yet. */
  daysUntilFull({ free, atMs }: Sample): number | null {
    const observedMs = atMs - this.older.atMs;
    const taken = this.older.free - free;
    if (observedMs < OBSERVED_MS_MIN || taken <= 0) return null;
    const days = Math.floor(free / (taken / observedMs) / DAY_MS);
    return days > DAYS_MAX ? null : days;
  }
}

type StoredTopic = Pick<TopicEntry, 'name' | 'partitions' | 'retention'> & { readonly view: { readonly kind: string } };

/**
 * Advice for a full disk: first a larger disk, which loses no records, then the change of retention that frees most, with its command.
 * `bytesOf` is the size of a partition's log on that disk.
 */
export const mostToFree = (topics: Iterable<StoredTopic>, bytesOf: (group: GroupId) => number): string => {
  let most = { frees: 0, topic: '', kept: '' };
  for (const { name, partitions, retention, view } of topics) {
    if (retention === 'state') continue;
    const bytes = partitions.reduce((sum, group) => sum + bytesOf(group), 0);
    // A map needs no old records; of other topics the older half goes.
    const isMap = view.kind === 'map';
    const kept = isMap ? 'state' : formatByteSize(Math.max(1, Math.floor(bytes / 2 / MIB)) * MIB);
    const frees = isMap ? bytes : bytes / 2;
    if (frees > most.frees) most = { frees, topic: name, kept };
  }
  if (most.topic === '') return 'Give the node a larger disk.';
  const { topic, kept } = most;
  const command = `tideline topic alter ${topic} --retention ${kept}`;
  return `Give the node a larger disk, or let go of old records of ${topic}, up to ${Math.ceil(most.frees / MIB)} MiB: ${command}`;
};
