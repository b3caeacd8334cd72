import {
  TidelineError,
  formatByteSize,
  isReservedName,
  keepsEveryKey,
  nodeOfCopy,
  type GroupId,
  type NodeId,
  type Room,
} from '#kernel';
import type { Beat } from '#wire';
import type { Place, TopicEntry } from './records.js';

/* How full the disks and the memory of the nodes are, when a disk will be full, and what helps. Sizes are in bytes. */

const MIB = 1024 ** 2;
const DISK_USED_MAX = 0.8;
const DISK_FREE_BYTES = 20 * 1024 ** 3;
export const MEMORY_USED_MAX = 0.9;

/** A node whose disk is nearly full takes no more copies: it is used to 80 %, and less than 20 GiB are free. */
export const isDiskNearlyFull = ({ free, size }: Room): boolean =>
  free < DISK_FREE_BYTES && free <= size * (1 - DISK_USED_MAX);

/** A node whose views nearly fill their memory takes no more copies. */
export const isMemoryNearlyFull = ({ free, size }: Room): boolean => free < size * (1 - MEMORY_USED_MAX);

/** Below level 6, a node reports only the bytes of its copies, without derived views. */
export const reportedBytesOf = ({ views, viewBytes }: Pick<Beat, 'views' | 'viewBytes'>): number =>
  viewBytes ?? views.flatMap(({ copies }) => copies).reduce((sum, { bytes }) => sum + bytes, 0);

/** Returns what the views of a node take, with what they have not reported yet. */
export const viewBytesOf = (beat: Pick<Beat, 'views' | 'memory' | 'viewBytes'>): number =>
  Math.max(reportedBytesOf(beat), beat.memory.size - beat.memory.free);

/** The bytes of further views that a node can host. */
export interface MemoryLeft {
  /** Until it refuses writes. A move that is needed may go so far. */
  readonly toLimit: number;
  /** Until its memory is nearly full. A move that only improves the balance stops there. */
  readonly toWarning: number;
}

export const memoryLeftOf = (
  beat: Pick<Beat, 'holds' | 'views' | 'memory' | 'viewBytes' | 'viewBytesMax'>,
): MemoryLeft => {
  if (!beat.holds.includes('views')) return { toLimit: Infinity, toWarning: Infinity };
  const { memory, viewBytesMax = memory.size } = beat;
  const used = viewBytesOf(beat);
  return { toLimit: Math.max(0, viewBytesMax - used), toWarning: Math.max(0, memory.size * MEMORY_USED_MAX - used) };
};

/** A log keeps its state file and its newest segment open, the segment for several kinds of access. */
const FILES_PER_LOG = 4;
/** Open files that a node needs besides its logs: older segments, snapshots, the catalog, other nodes and a few clients. */
const OTHER_FILES = 256;

/** Returns the number of further logs that the node's limit on open files allows. */
export const logsLeftByFiles = ({ filesMax = Infinity }: Pick<Beat, 'filesMax'>, logs: number): number =>
  Math.floor((filesMax - OTHER_FILES) / FILES_PER_LOG) - logs;

/** Checks that the nodes can open the logs of new partitions. @throws TidelineError `no-room` */
export const assertFilesFor = (
  added: readonly Place[],
  existing: Iterable<Place>,
  beats: ReadonlyMap<NodeId, Pick<Beat, 'filesMax'>>,
): void => {
  const nodesOf = ({ voters, far }: Place): NodeId[] => [...voters, ...Object.values(far).flat()].map(nodeOfCopy);
  const wanted = added.flatMap(nodesOf);
  const all = [...[...existing].flatMap(nodesOf), ...wanted];
  for (const [node, beat] of beats) {
    const logs = all.filter((id) => id === node).length;
    if (!wanted.includes(node) || logsLeftByFiles(beat, logs) >= 0) continue;
    const needed = logs * FILES_PER_LOG + OTHER_FILES;
    const message = `node ${node} would have ${logs} partitions, which need ${needed} open files, and its limit is ${beat.filesMax}: raise it (ulimit -n)`;
    throw new TidelineError('no-room', message, { details: { missing: 'files' } });
  }
};

/** The share may be above 100 %, since only `--memory-max` is enforced. */
export const filledText = (viewBytes: number, size: number): string =>
  `${Math.floor((viewBytes / size) * 100)} % of the memory that they may take (--memory)`;

/** The memory that is planned for this node's views. A message is logged when they come close to it. */
export class ViewMemory {
  private wasNearlyFull = false;

  constructor(
    private readonly size: number,
    private readonly say: (message: string) => void,
  ) {}

  room(viewBytes: number): Room {
    const room = { free: Math.max(0, this.size - viewBytes), size: this.size };
    const isFull = isMemoryNearlyFull(room);
    if (isFull !== this.wasNearlyFull)
      this.say(`the views fill ${isFull ? filledText(viewBytes, this.size) : 'less memory again'}`);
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

type StoredTopic = Pick<TopicEntry, 'name' | 'partitions' | 'retention' | 'configs' | 'compact'> & {
  readonly view: { readonly kind: string };
};

/**
 * Advice for a full disk: first a larger disk, which loses no records, then the change of retention that frees most, with its command.
 * `bytesOf` is the size of a partition's log on that disk.
 */
export const mostToFree = (topics: Iterable<StoredTopic>, bytesOf: (group: GroupId) => number): string => {
  let most = { frees: 0, topic: '', kept: '' };
  for (const { name, partitions, retention, view, configs, compact } of topics) {
    if (retention === 'state' || compact || keepsEveryKey(configs) || isReservedName(name)) continue;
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
  const loss =
    kept === 'state'
      ? `keep the entries of ${topic} and delete its records, even those that no consumer has read`
      : `delete the older half of the records of ${topic}`;
  return `Give the node a larger disk, or ${loss}. That frees up to ${Math.ceil(most.frees / MIB)} MiB: ${command}`;
};
