import { NO_OFFSET, partitionOf, type Offset } from '#kernel';
import type { FeedChange, FeedChunk, FeedSelection } from '#wire';
import { slowTicks } from '../boundary/running-call.js';
import { textOfKey } from '../projection/key-text.js';
import type { StepFailures } from './dead-rows.js';
import { Expiries } from './expiries.js';
import { Operator, type Work } from './operator.js';
import { LATE_KEY } from './partials.js';
import type { PlannedSource } from './plan.js';
import { MAP_ENTRY_BYTES, parseRow, textBytes } from './rows.js';

/** Changes applied between two pauses. */
const STEP_CHANGES = 16;
const NEVER = 0;
const NOT_ASCII = /[\u0080-\u00ff]/;
const CANDIDATE_BYTES = 300;

/** Returns the key of a row, from the key in a feed, which has one character per byte. */
const keyOf = (bytes: string): string => (NOT_ASCII.test(bytes) ? textOfKey(Buffer.from(bytes, 'latin1')) : bytes);

const shortKey = new Uint8Array(64);

/** Returns the partition of a key in a feed. A buffer for each key would cost more than its hash. */
const partitionOfFed = (bytes: string, partitions: number): number => {
  if (bytes.length > shortKey.length) return partitionOf(Buffer.from(bytes, 'latin1'), partitions);
  for (let i = 0; i < bytes.length; i++) shortKey[i] = bytes.charCodeAt(i);
  return partitionOf(shortKey, partitions, 0, bytes.length);
};

export interface SourceLayout {
  readonly partitions: number;
  /** Whether a key may have entries in several partitions, since producers choose partitions in other ways. */
  readonly isScattered: boolean;
}

/** The receiver of the changes that feeds deliver. */
export interface FeedSource {
  readonly planned: PlannedSource;
  readonly selection: FeedSelection | null;
  /** Whether a tombstone is taken as an entry without a value. */
  readonly keepsTombstones: boolean;
  /** `change` is null if the key has no entry in the partition any more. */
  take(from: SourcePartition, key: string, change: FeedChange | null): void;
}

/** The rows of one source, from the feeds of its partitions. */
export class SourceRows extends Operator implements FeedSource {
  readonly partitions: SourcePartition[] = [];
  /** The partial aggregates that this host needs; null: all. */
  selection: FeedSelection | null = null;
  /** Set when all partitions are read and a key is outside its own, which the layout does not allow for. The rows may then be wrong. */
  isLayoutOutdated = false;
  /** A scattered source may have a key in several partitions, so each key's entries are kept by partition. */
  private readonly candidates = new Map<string, Map<number, FeedChange>>();

  constructor(
    readonly planned: PlannedSource,
    readonly layout: SourceLayout,
    private readonly failures: Readonly<Record<'unread' | 'misplaced', StepFailures>>,
  ) {
    super();
  }

  override get rows(): number {
    return Math.max(this.candidates.size, ...this.partitions.map(({ rows }) => rows));
  }

  get keepsTombstones(): boolean {
    return this.layout.isScattered;
  }

  /** The latest log time of all partitions. */
  get time(): number {
    return this.partitions.reduce((latest, { time }) => Math.max(latest, time), 0);
  }

  /** Makes the partition one of those that are read. */
  need(partition: number): void {
    if (!this.partitions.some((each) => each.partition === partition))
      this.partitions.push(new SourcePartition(this, partition));
  }

  take(from: SourcePartition, key: string, change: FeedChange | null): void {
    if (this.planned.partials === null) this.takeEntry(from.partition, key, change);
    else if (key === LATE_KEY) from.lateEvents = Number(change?.value ?? 0);
    else this.emit(`${from.partition}${key}`, change === null ? undefined : JSON.parse(change.value!), null);
  }

  private takeEntry(partition: number, key: string, change: FeedChange | null): void {
    const { partitions, isScattered } = this.layout;
    if (isScattered) return this.emitEntry(key, this.latestOf(partition, key, change));
    const usual = partitions === 1 ? 0 : partitionOfFed(key, partitions);
    if (partition === usual) this.emitEntry(key, change);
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

  private emitEntry(bytes: string, entry: FeedChange | null): void {
    const text = entry?.value ?? null;
    const key = keyOf(bytes);
    let row: unknown;
    this.failures.unread.clear(key);
    try {
      if (text !== null) row = parseRow(text);
    } catch (thrown) {
      this.failures.unread.add(key, thrown, { text: text! });
    }
    this.emit(key, row, entry?.logTime ?? null);
  }
}

/** The keys that one feed has delivered, with their expiries, and the position that they reflect. */
export class SourcePartition {
  /** The end of the last whole run. */
  offset: Offset = NO_OFFSET;
  /** The name and version of the source that gave the last whole run. */
  sourceId = '';
  /** The name and version of the source whose rows were published last. */
  publishedSourceId = '';
  /** Rows that have expired by this log time are retracted before the view is published. */
  time = 0;
  /** Whether a run has begun and not ended. Nothing may be published meanwhile. */
  isWithinRun = false;
  /** Whether all entries have been read at least once. */
  isLoaded = false;
  /** Events that came after their last window had expired. */
  lateEvents = 0;
  private keyBytes = 0;
  /** The expiry of each key, or NEVER. */
  private keys = new Map<string, number>();
  /** While all entries are read again: the keys of earlier feeds that have not appeared yet. */
  private unseen: Map<string, number>[] = [];
  private readonly expiries = new Expiries();

  constructor(
    readonly source: FeedSource,
    readonly partition: number,
  ) {}

  get rows(): number {
    return this.keys.size;
  }

  get bytes(): number {
    return this.keyBytes + this.expiries.bytes;
  }

  get nextExpiry(): number {
    return this.expiries.next;
  }

  *apply({ isFirst, changes, end }: FeedChunk): Work {
    this.isWithinRun = true;
    if (isFirst && this.keys.size > 0) {
      this.unseen.push(this.keys);
      this.keys = new Map();
    }
    for (let i = 0, ticks = slowTicks(); i < changes.length; i++) {
      const change = changes[i];
      const isKept = change.value !== null || (change.logTime > 0 && this.source.keepsTombstones);
      this.set(change.key, isKept ? change : null);
      if (i % STEP_CHANGES === STEP_CHANGES - 1 || ticks !== slowTicks()) yield;
    }
    if (end === null) return;
    for (const keys of this.unseen) for (const key of keys.keys()) yield this.set(key, null);
    this.unseen = [];
    this.offset = end.offset;
    this.sourceId = end.view;
    this.advance(end.logTime);
    this.isWithinRun = false;
    this.isLoaded = true;
  }

  /** Sets the time of a barrier whose offset is reached. Only records of an open transaction may follow with an earlier time. */
  advance(time: number): void {
    this.time = Math.max(this.time, time);
  }

  /** Retracts the rows that have expired, which the source removes only later. */
  *expire(): Work {
    while (this.nextExpiry <= this.time) yield this.set(this.expiries.nextKey, null);
  }

  private set(key: string, change: FeedChange | null): void {
    const known = this.keys.get(key);
    const before = known ?? this.takeUnseen(key);
    if (before === undefined && change === null) return;
    const after = change === null ? undefined : (change.expiresAt ?? NEVER);
    if (before !== after) {
      if (before !== undefined && before !== NEVER) this.expiries.remove(key, before);
      if (after !== undefined && after !== NEVER) this.expiries.add(key, after);
      this.keyBytes +=
        (Number(before === undefined) - Number(after === undefined)) * (MAP_ENTRY_BYTES + textBytes(key));
    }
    if (after === undefined) this.keys.delete(key);
    else if (after !== known) this.keys.set(key, after);
    this.source.take(this, key, change);
  }

  private takeUnseen(key: string): number | undefined {
    for (const keys of this.unseen) {
      const expiry = keys.get(key);
      if (keys.delete(key)) return expiry;
    }
    return undefined;
  }
}
