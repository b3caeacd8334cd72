import { LEVEL_OF, THIS_PROGRAM, toTidelineError, type Offset } from '#kernel';
import { Unstorable, type FrozenState } from '#maps';
import type { SnapshotSource } from '#snapshots';
import type { CodeVariables } from '#views';
import { Subject } from 'rxjs';
import type { Account } from '../../memory/accounts.js';
import { fileOfIndexes, type CacheFolder, type CacheHead, type SourcePosition } from '../../snapshots/cache-folder.js';
import type { SnapshotPace } from '../../snapshots/snapshot-pace.js';
import type { HostedPartition, PartitionHost } from '../hosted-partition.js';

/** Raise this with any change of what is frozen, so that two builds of one version do not read each other's files. */
const STATE_FORMAT = 6;
/** Applying a change costs about as much as building this many rows. A few changes are cheap either way. */
const BUILT_ROWS_PER_CHANGE = 4;
const FEW_CHANGES = 1000;

export const CACHE_IS_OFF = 'the option view-cache is off';

/** Whether a state that lacks this many records is brought up to date sooner than a new one is built. */
export const isWorthResuming = (records: number, rows: number): boolean =>
  records <= Math.max(FEW_CHANGES, rows / BUILT_ROWS_PER_CHANGE);

/** The key covers all that decides a state, beside the entries of its sources. */
export interface CacheKey {
  readonly parts: CacheHead['key'];
  /** Those of each declaration whose functions make the state. */
  readonly variables: readonly CodeVariables[];
}

/**
 * Returns the key as a head has it, for a state that is frozen now. A resumed state also has results of earlier processes, so the variables of
 * the file that it was `resumed` from still count, even if this process has not read them.
 */
export const storedKeyOf = (
  { parts, variables }: CacheKey,
  resumed: CacheHead | undefined,
): Required<Pick<CacheHead, 'key' | 'variables'>> => {
  const earlier = Object.keys(resumed?.variables ?? {});
  return {
    key: parts,
    variables: Object.fromEntries(variables.flatMap((each) => Object.entries(each.hashes(earlier)))),
  };
};

/** A stored view that waits for one of its sources to reach the position at which it goes on. */
export interface AwaitedPosition {
  readonly position: SourcePosition;
  /** The rows of all of the view's sources. */
  readonly rows: number;
  /** Gets the first partition of that source that is open, or opens. */
  meet(hosted: HostedPartition): void;
}

/** A state that is to be written. `subject` names it in the log. */
export interface CacheWrite {
  readonly name: string;
  readonly subject: { readonly view: string; readonly part: 'view' | 'indexes' };
  readonly head: Omit<CacheHead, 'release'>;
  readonly state: FrozenState;
  readonly pace?: SnapshotPace | undefined;
  isWanted(): boolean;
}

export interface ViewCacheOptions {
  readonly folder: CacheFolder;
  /** A hash of all of the application's code at the node's start. */
  readonly release: string;
}

/** Only the file's variables are compared, since its results cannot depend on one that was first read later. */
const changeOf = (head: CacheHead, key: CacheKey): string | undefined => {
  const part = Object.keys({ ...key.parts, ...head.key }).find((each) => key.parts[each] !== head.key[each]);
  if (part !== undefined) return part;
  const { variables } = storedKeyOf(key, head);
  const [name] = Object.entries(head.variables ?? {}).find(([each, hash]) => variables[each] !== hash) ?? [];
  return name === undefined ? undefined : (key.variables.at(-1)?.describe(name) ?? 'its code');
};

const idOf = ({ topicId, view, partition }: SnapshotSource): string => `${topicId}/${view}/${partition}`;

/**
 * Lets a start read derived views and indexes instead of computing them. This has what both share: the keys of the files, the choice of a
 * source's snapshot, and the limits of a write. See stored-indexes.ts, and stored-view.ts in derived/.
 *
 * Each view is stored at its own offsets, because one cut for sources and views would make all connected partitions freeze at once. A file
 * of other code does not serve while its view is built again. That would give rows of old code for minutes, and double the view's memory.
 */
export class ViewCache {
  readonly folder: CacheFolder;
  readonly release: string;
  /** Derived views are written one at a time, since each may come to hold a second copy of its state. */
  isWritingView = false;
  readonly viewWritten = new Subject<void>();
  /** Once the node stops, nothing is written after this time of the monotonic clock. */
  untilMs = Infinity;
  private readonly frozen = new Set<FrozenState>();
  private readonly open = new Map<string, HostedPartition>();
  private readonly awaited = new Set<AwaitedPosition>();

  constructor(
    { folder, release }: ViewCacheOptions,
    private readonly host: Pick<PartitionHost, 'clock' | 'cluster' | 'events' | 'memory'>,
  ) {
    [this.folder, this.release] = [folder, release];
    host.memory.holders.add(this);
  }

  /** A node of an earlier release would not delete files with erased values, so none is written while the node could go back to one. */
  get takesWrites(): boolean {
    const { level } = this.host.cluster?.describe() ?? THIS_PROGRAM;
    return level >= LEVEL_OF.viewCache && this.host.clock.monotonicMs() < this.untilMs;
  }

  get isStopping(): boolean {
    return this.untilMs < Infinity;
  }

  /** Adds the parts that every key has. */
  keyOf(parts: CacheKey['parts'], variables: CacheKey['variables']): CacheKey {
    return { parts: { 'the version of Tideline': `${THIS_PROGRAM.version} ${STATE_FORMAT}`, ...parts }, variables };
  }

  /** Returns the head of a file that may be read, or else the end of "it is built, because …". A file with another key is removed. */
  find(name: string, key: CacheKey): CacheHead | string {
    const head = this.folder.headOf(name);
    if (head === null) return this.folder.whyMissing(name);
    const changed = changeOf(head, key);
    if (changed === undefined) return head;
    this.folder.remove(name);
    return `${changed} has changed`;
  }

  /* ---- the start of a source ---- */

  /** Returns a function that ends the wait. */
  await(awaited: AwaitedPosition): () => void {
    const hosted = this.open.get(idOf(awaited.position));
    if (hosted === undefined) this.awaited.add(awaited);
    else awaited.meet(hosted);
    return () => this.awaited.delete(awaited);
  }

  /** Must be called before the partition applies its first batch. */
  follow(hosted: HostedPartition): void {
    const id = idOf(hosted.source);
    this.open.set(id, hosted);
    hosted.subscriptions.add(() => this.open.get(id) === hosted && this.open.delete(id));
    for (const awaited of this.awaited)
      if (idOf(awaited.position) === id && this.awaited.delete(awaited)) awaited.meet(hosted);
  }

  /** Returns how many files a start from this host's snapshot at `offset` can use. The log is known to reach `newestOffset`. */
  usesOf(source: SnapshotSource, offset: Offset, newestOffset: number): number {
    const indexes = this.folder.headOf(fileOfIndexes(source, offset));
    const views = [...this.awaited].filter(({ position }) => idOf(position) === idOf(source));
    return [...views, ...(indexes === null ? [] : [{ position: indexes.positions[0], rows: indexes.rows }])].filter(
      ({ position, rows }) => offset <= position.offset && isWorthResuming(newestOffset - position.offset, rows),
    ).length;
  }

  /* ---- writing ---- */

  get accounts(): Account[] {
    return Array.from(this.frozen, (state) => ({
      view: '',
      count: (tally) => void tally.add('workingState', state.bufferBytes + state.heapBytes, state.heapBytes),
      abandon: () => this.drop(state),
    }));
  }

  /** Counts the state's memory until `drop`. The memory budget may drop it at any time. */
  hold(state: FrozenState): void {
    this.frozen.add(state);
  }

  drop(state: FrozenState): void {
    this.frozen.delete(state);
    state.release();
  }

  /** Writes a held state, drops it, and returns whether the file is there. A failure is reported. */
  async write({ name, subject, head, state, pace, isWanted }: CacheWrite): Promise<boolean> {
    const { events, memory } = this.host;
    const goesOn = (): boolean => {
      memory.check();
      return this.frozen.has(state) && this.takesWrites && isWanted();
    };
    // A stop has little time, and the system writes the files back by itself afterwards.
    const request = { goesOn, pace, isDurable: !this.isStopping };
    try {
      const bytes = await this.folder.write(name, { ...head, release: this.release }, state.frames(), request);
      if (bytes !== null) events.next({ type: 'cache-written', ...subject, bytes });
      else if (!this.frozen.has(state)) this.refuse(subject, 'its copies would have exceeded --memory');
      else if (!this.takesWrites) this.refuse(subject, 'the stop has left no time: raise --shutdown-timeout-ms');
      return bytes !== null;
    } catch (error) {
      this.refuse(subject, error instanceof Unstorable ? error.message : toTidelineError(error).message);
      return false;
    } finally {
      this.drop(state);
    }
  }

  refuse(subject: CacheWrite['subject'], why: string): void {
    this.host.events.next({ type: 'cache-unwritten', ...subject, why });
  }
}
