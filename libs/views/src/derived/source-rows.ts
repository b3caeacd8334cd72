import { partitionOf } from '#kernel';
import { LargeMap, isAscii } from '#maps';
import type { FeedChange, FeedSelection } from '#wire';
import { bytesOfKey, scratchOf, textOfKey } from '../projection/key-text.js';
import type { StepFailures } from './dead-rows.js';
import type { DroppedChanges } from './dropped-changes.js';
import { InPlacePartition } from './in-place-partition.js';
import { Operator, type Work } from './operator.js';
import { LATE_KEY } from './partials.js';
import type { PlannedSource } from './plan.js';
import { parseRow, textBytes } from './rows.js';
import type { ScanPace } from './scan-pace.js';
import { FedPartition, type FeedSource, type SourcePartition } from './source-partition.js';

const CANDIDATE_BYTES = 300;

/** Returns the key of a row, from the key in a feed, which has one character per byte. */
const keyOf = (bytes: string): string => (isAscii(bytes) ? bytes : textOfKey(Buffer.from(bytes, 'latin1')));

const partitionOfFed = (bytes: string, partitions: number): number =>
  partitions === 1 ? 0 : partitionOf(scratchOf(bytes), partitions);

/** A step that makes rows of a source's entries. */
export interface EntrySink {
  /** `former` is null if the key had no row, or if the source does not tell. */
  take(key: string, entry: FeedChange | null, former: FeedChange | null): void;
}

export interface SourceLayout {
  readonly partitions: number;
  /** Whether a key may have entries in several partitions, since producers choose partitions in other ways. */
  readonly isScattered: boolean;
  /** The partitions that can be read in place: all, or those that the view owns. Default: none. */
  readonly inPlace?: 'all' | 'owned' | 'none';
}

/** One source, from the feeds of its partitions. A table's entries go to `tables`, and partial aggregates to the sinks. */
export class SourceRows extends Operator implements FeedSource {
  readonly tables: EntrySink[] = [];
  readonly partitions: SourcePartition[] = [];
  /** The numbers of the partitions that are read. */
  readonly needed = new Set<number>();
  /** The partial aggregates that this host needs; null: all. */
  selection: FeedSelection | null = null;
  /** Set when all partitions are read and a key is outside its own, which the layout does not allow for. The rows may then be wrong. */
  isLayoutOutdated = false;
  /** A scattered source may have a key in several partitions, so each key's entries are kept by partition. */
  private readonly candidates = new LargeMap<Map<number, FeedChange>>();
  private readonly inPlace: InPlacePartition[] = [];

  constructor(
    readonly planned: PlannedSource,
    readonly layout: SourceLayout,
    private readonly failures: Readonly<Record<'unread' | 'misplaced', StepFailures>>,
    private readonly merges: readonly Work[],
    private readonly dropped: DroppedChanges,
  ) {
    super();
  }

  override get rows(): number {
    return Math.max(this.candidates.size, ...this.partitions.map(({ rows }) => rows));
  }

  override get loadedShare(): number {
    // A feed does not tell how many entries it has left.
    if (!this.canGet) return 1;
    return this.partitions.reduce((sum, { loadedShare }) => sum + loadedShare, 0) / this.partitions.length;
  }

  get isMerging(): boolean {
    return this.merges.length > 0;
  }

  get keepsTombstones(): boolean {
    return this.layout.isScattered;
  }

  /** The latest log time of all partitions. */
  get time(): number {
    return this.partitions.reduce((latest, { time }) => Math.max(latest, time), 0);
  }

  /** Makes the needed partitions. They are read in place only if all of them can be. */
  open(owned: readonly number[], pace: ScanPace): void {
    const { needed, layout } = this;
    const isHere =
      layout.inPlace === 'all' || (layout.inPlace === 'owned' && [...needed].every((each) => owned.includes(each)));
    this.givesFormer = this.canGet = isHere && !layout.isScattered && this.planned.partials === null;
    for (const number of needed) {
      if (this.canGet) this.inPlace[number] = new InPlacePartition(this, number, pace);
      this.partitions.push(this.inPlace[number] ?? new FedPartition(this, number));
    }
  }

  /** Returns the entry that it has last passed on for the key, or null if that gave no row. The source must be read in place. */
  entryOf(key: string): FeedChange | null {
    const bytes = isAscii(key) ? key : bytesOfKey(key).toString('latin1');
    // Several texts stand for these bytes, and only one of them is the key of their row.
    if ((bytes !== key && keyOf(bytes) !== key) || this.failures.unread.has(key)) return null;
    return this.inPlace[partitionOfFed(bytes, this.layout.partitions)].appliedEntry(bytes);
  }

  /** Returns the value of an entry's JSON. An entry that cannot be parsed is listed, and is no row. */
  parse(key: string, { value: text }: FeedChange): unknown {
    try {
      return parseRow(text!);
    } catch (thrown) {
      this.failures.unread.add(key, thrown, { text: text! });
      return undefined;
    }
  }

  take(from: SourcePartition, key: string, change: FeedChange | null, former?: FeedChange | null): void {
    if (this.planned.partials === null) this.takeEntry(from.partition, key, change, former);
    else if (key === LATE_KEY) from.lateEvents = Number(change?.value ?? 0);
    else this.emit(`${from.partition}${key}`, change === null ? undefined : JSON.parse(change.value!), null);
  }

  private takeEntry(partition: number, key: string, change: FeedChange | null, former?: FeedChange | null): void {
    const { partitions, isScattered } = this.layout;
    if (isScattered) return this.emitEntry(key, this.latestOf(partition, key, change));
    const usual = partitionOfFed(key, partitions);
    if (partition === usual) this.emitEntry(key, change, former);
    else if (this.partitions.length === partitions) this.isLayoutOutdated = true;
    else if (change === null) this.failures.misplaced.clear(keyOf(key));
    else {
      // The hosts of the key's own partition do not read this one, and cannot learn that they should.
      const error = new RangeError(
        `the key belongs in partition ${usual}, where a partitioned view reads it, and is in ${partition}`,
      );
      this.failures.misplaced.add(keyOf(key), error, { text: change.value! });
    }
  }

  /** The key's row is its latest record, and the usual partition wins a tie, as for a read of the source. */
  private latestOf(partition: number, key: string, change: FeedChange | null): FeedChange | null {
    const entries = this.candidates.get(key) ?? new Map<number, FeedChange>();
    const bytesOf = (entry?: FeedChange | null): number => (entry ? CANDIDATE_BYTES + textBytes(entry.value ?? '') : 0);
    this.bytes += bytesOf(change) - bytesOf(entries.get(partition));
    if (change === null) entries.delete(partition);
    else entries.set(partition, change);
    if (entries.size === 0) this.candidates.delete(key);
    else this.candidates.set(key, entries);
    if (entries.size <= 1) return entries.values().next().value ?? null;
    const usual = partitionOfFed(key, this.layout.partitions);
    const rank = (each: number): number => (each === usual ? -1 : each);
    const [latest] = [...entries].sort(([one, a], [other, b]) => b.logTime - a.logTime || rank(one) - rank(other));
    return latest[1];
  }

  private emitEntry(bytes: string, given: FeedChange | null, replaced: FeedChange | null = null): void {
    const { dropped, failures } = this;
    const key = keyOf(bytes);
    const entry = given?.value === null ? null : given;
    const former = failures.unread.has(key) ? null : replaced;
    failures.unread.clear(key);
    dropped.isRewriting = former !== null && former.value === entry?.value;
    for (const table of this.tables) table.take(key, entry, former);
    dropped.isRewriting = false;
  }
}
