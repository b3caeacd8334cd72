import {
  TidelineError,
  asLogTime,
  asOffset,
  assert,
  hashKey,
  slotOf,
  wordsOf,
  KEY_BYTES_MAX,
  type ByteWriter,
  type LogTime,
  type Offset,
} from '#kernel';
import {
  BATCH_HEADER_BYTES,
  ControlKind,
  RecordCursor,
  batchControlKind,
  batchCounts,
  batchFirstOffset,
  batchIsContinued,
  batchIsControl,
  batchIsFence,
  batchLastOffset,
  batchLength,
  batchLogTime,
  writeFound,
  writeFoundPart,
  writeNotAnswered,
  writeNothingFound,
  type SplitCounts,
  type EntryToArchive,
  type RecordInput,
} from '#wire';
import type { BlockedValue } from '../memory/blocked-value.js';
import type { SortedBytes } from '../memory/sorted-bytes.js';
import type { StoredEntry } from '../memory/stored-entry.js';
import { isErasureIn, type Erasure } from '../removal/erasure.js';
import type { ArchiveBatchLimits, Removals } from '../removal/removals.js';
import { DigestMarks } from '../snapshots/digest-marks.js';
import { SnapshotWriter } from '../snapshots/snapshot-writer.js';
import { OPTIONAL_SECTIONS, VERSION } from '../snapshots/snapshot-v3.js';
import type { ApplyResult, Entry, HashScanPage, KeyCommand, Position, ScanPage } from '../state/entries.js';
import type { OutcomeRecord } from '../state/outcome-record.js';
import type { OutcomeRule } from '../state/outcome-rule.js';
import type { ResultRing } from '../state/result-ring.js';
import { isHuge } from '../memory/blocked-value.js';
import { ViewState, type ViewStateOptions } from '../state/view-state.js';
import type { CommandState } from '../types/data-type.js';
import type { KeyChangeListener, ViewChangeListener } from './change-listeners.js';
import type { CompactedLog } from './compacted-log.js';
import { EntryWriter, type EntryWriterOptions, type LeavingListener } from './entry-writer.js';
import { redisTypeOf } from '../types/any-entry.js';
import { countLive, expiredKeysOf } from './expired-entries.js';
import { scanHashes, type HashScanItems, type HashScanRequest } from './hash-scan.js';
import { KeyScans, type ScanRequest } from './key-scans.js';
import { RecordCommands, rejected, type RecordCommandsOptions, type StateOfKey } from './record-commands.js';
import { ViewRetention } from './view-retention.js';
import { ViewShares, type SharePlan } from './view-shares.js';
import type { TrialFailure } from './write-trial.js';

/** All options but the callbacks and `dataTypes` determine the state, and must be the same on every host and across restarts. */
export type MapViewOptions = ViewStateOptions &
  EntryWriterOptions &
  RecordCommandsOptions & {
    /** The topic's name. A view with an archive knows its erasures by it, and that of the groups topic its answers. */
    readonly topic?: string;
  };

/** The value of an entry that a projection made of a record. */
export interface MadeValue {
  /** A value in blocks must be computed. */
  readonly value: Buffer | BlockedValue;
  readonly ttlMs?: number | null;
  readonly contentType?: string;
  /** True if the value was computed, not copied from a record. The digest then covers its bytes, since hosts could compute differently. */
  readonly isComputed: boolean;
}

/** Sees the plain records of a topic that other programs write, before they are applied. */
export interface ExternalRecords {
  deleted(key: Buffer, time: LogTime): void;
  /** Called when a projection's event has found no state under its key. */
  lackedState?(key: Buffer, time: LogTime, isStored: boolean): void;
  /** Returns the value to store in place of the record's, or null. It is called for records with more headers than a content type. */
  completed(record: RecordCursor, time: LogTime): Buffer | null;
}

/** A fence in the log, at which a view has stopped. */
export interface Fence extends SplitCounts {
  readonly offset: Offset;
}

/** Bytes applied between two checks for dead bytes. */
const RECLAIM_INTERVAL_BYTES = 64 * 1024;
/** Bytes scanned for reclaiming per byte written. At least a quarter of a scanned chunk is dead. */
const RECLAIM_SCANNED_PER_WRITTEN = 4;
/** Dead bytes a view may have whatever its size, before it reclaims by itself. */
const DEAD_BYTES_ALLOWED = 1024 * 1024;

const NEVER_OVERDUE = (): boolean => false;

/**
 * One partition of a map view: a pure function of the batches it was given. It does no I/O and has no clock, and a command that fails
 * becomes a result. Views are equal at equal offsets on every host, no matter when each removes expired entries or reclaims bytes.
 */
export class MapView {
  private readonly scans: KeyScans;
  private readonly writer: EntryWriter;
  private readonly commands: RecordCommands;
  readonly retention: ViewRetention;
  private readonly cursor = new RecordCursor();
  /** Whether the next batch belongs to the transaction of the last one. */
  private isContinued = false;
  /** While a command that removes all entries has paused: the number of its batch's records up to it. Otherwise 0. */
  private pausedRecords = 0;
  private bytesSinceReclaim = 0;
  private reclaimSlot = 0;
  /** Digests at offsets that are the same on all hosts. */
  readonly marks = new DigestMarks();
  /** Null for a topic of this cluster. */
  externalRecords: ExternalRecords | null = null;
  /** Set once the view has met a fence. It has the fence's log time, stays before its offset, and is replaced by its shares. */
  fence: Fence | null = null;
  /** The erasures that wait for the archive, oldest first. The host takes them out. Like its queue, they are in no snapshot. */
  readonly erasures = new Set<Erasure>();
  /** True for the map of a stream whose `logTime` is its stream time. Only `moveTime` then changes that. */
  hasOwnTime = false;
  /** The memory of the indexes that a table keeps of the entries. It counts as the view's. */
  indexMemory: { readonly bytes: number; readonly heapBytes: number } = { bytes: 0, heapBytes: 0 };
  private readonly topic: string;

  /** `state` is empty, or comes from a SnapshotReader. */
  constructor(
    options: MapViewOptions = {},
    private readonly state: ViewState = new ViewState(options),
  ) {
    this.topic = options.topic ?? '';
    this.scans = new KeyScans(state);
    this.writer = new EntryWriter(state, this.scans, this.cursor, options);
    this.retention = new ViewRetention(state, this.writer, this.topic);
    this.commands = new RecordCommands(state, this.writer, this.retention, options);
  }

  /** The last offset applied. */
  get offset(): Offset {
    return this.state.offset;
  }

  get logTime(): LogTime {
    return this.state.logTime;
  }

  /** The topic's count of partitions at the view's offset. */
  get partitions(): number {
    return this.state.partitions;
  }

  /** Whether the view is past a fence, so that keys may have left it. */
  get isSplit(): boolean {
    return this.state.isSplit;
  }

  /** Entries in memory, including expired ones that are not removed yet, but no hidden ones. */
  get entries(): number {
    return this.state.entries;
  }

  /** See `countLive`. */
  liveEntries(time: number): number {
    return countLive(this.state.slots, this.entries, time);
  }

  /** See `expiredKeysOf`. */
  expiredKeys(time: number, max: number): string[] | null {
    return expiredKeysOf(this.state.slots, time, max);
  }

  /** Memory taken by entries (dead ones included), their indexes, and the arenas' idle space. */
  get bytes(): number {
    const { totals, idleBytes, blocked, outcomes } = this.state;
    return (
      totals.sizes.bytes + idleBytes + blocked.bytes + outcomes.rejected.bytes + this.indexBytes + this.writer.bytes
    );
  }

  /** The part of `bytes` that declared indexes and the order of keys take. */
  get indexBytes(): number {
    return this.indexMemory.bytes + this.scans.bytes;
  }

  /** An estimate of the part of `bytes` that is on the heap. */
  get heapBytes(): number {
    return this.indexMemory.heapBytes + this.scans.heapBytes + this.writer.removals.heapBytes;
  }

  /** Time to live of entries that are written without one; null: none. */
  get defaultTtlMs(): number | null {
    return this.writer.defaultTtlMs < 0 ? null : this.writer.defaultTtlMs;
  }

  /** Whether expired and evicted entries wait for the archive. */
  get archives(): boolean {
    return this.writer.removals.archives;
  }

  /** Bytes of removed entries that wait for the archive or an outbox. The caller of `applyBatches` must keep this bounded. */
  get archiveQueueBytes(): number {
    return this.writer.removals.queueBytes + this.erasures.size * KEY_BYTES_MAX;
  }

  /** The visible entries in memory that have an expiry, and those that have expired or were evicted since the process started. */
  get expiryCounts(): { readonly expiring: number; readonly expired: number; readonly evicted: number } {
    let expiring = 0;
    for (const slot of this.state.slots) if (slot) expiring += slot.expiring - slot.hiddenExpiring;
    return { expiring, expired: this.writer.expiredCount, evicted: this.writer.evictedCount };
  }

  /** Entries evicted since the process started. */
  get evictedCount(): number {
    return this.writer.evictedCount;
  }

  /** Records and ops that did not parse, and so had no effect. */
  get malformedCount(): number {
    return this.state.malformedCount;
  }

  /** Commands whose data type threw, since the process started. */
  get defectCount(): number {
    return this.state.defectCount;
  }

  /** 16 hex digits, equal at equal offsets on all hosts. `Slot.digestA` says which entries it covers. */
  get digest(): string {
    return this.retention.unfinished?.digest ?? this.state.digest;
  }

  /** Which writes this view has rejected. */
  get outcomes(): OutcomeRecord {
    return this.state.outcomes;
  }

  /** The view as a compacted log. It is not for the map of a projection. */
  get compacted(): CompactedLog {
    return this.writer.compacted;
  }

  /** For the map of a projection: which writes the projection applies. */
  get rule(): OutcomeRule {
    return this.state.rule;
  }

  /** Whether the view has read a snapshot or a record that is written only in a cluster of LEVEL_OF.outcomes. */
  get provesOutcomesLevel(): boolean {
    return (
      this.state.snapshotVersion >= VERSION ||
      this.state.isSplit ||
      this.state.changedTtl !== null ||
      this.outcomes.ruleChanges.size > 0 ||
      this.rule.changeOffset > 0 ||
      this.compacted.isCompacted
    );
  }

  /* ---- applying ---- */

  /**
   * Applies a run of whole batches from the log. Batches at or below `offset` are skipped, so a run may be given twice. The only exception
   * thrown is a listener's, after all batches are applied.
   */
  applyBatches(batches: Uint8Array): void {
    this.applyWithin(batches, NEVER_OVERDUE);
  }

  /** Applies like `applyBatches`, but a batch that changes all entries pauses once `overdue`. If it returns false, call it again. */
  applyWithin(batches: Uint8Array, overdue: () => boolean): boolean {
    const bytes = Buffer.isBuffer(batches)
      ? batches
      : Buffer.from(batches.buffer, batches.byteOffset, batches.byteLength);
    const { state } = this;
    this.writer.words = wordsOf(bytes);
    for (let at = 0; at < bytes.length;) {
      const length = at + BATCH_HEADER_BYTES <= bytes.length ? batchLength(bytes, at) : 0;
      assert(length >= BATCH_HEADER_BYTES && at + length <= bytes.length, 'a run of batches ends within a batch');
      const lastOffset = batchLastOffset(bytes, at);
      if (lastOffset > state.offset) {
        if (this.stopsAt(bytes, at)) break;
        const before = state.offset;
        if (!this.applyBatch(bytes, at, lastOffset, overdue)) break;
        state.offset = lastOffset;
        if (DigestMarks.due(before, lastOffset)) this.marks.add(before, { offset: lastOffset, digest: this.digest });
        this.bytesSinceReclaim += length;
      }
      at += length;
    }
    this.afterApplying();
    return this.retention.unfinished === null;
  }

  /** Whether the removal of all entries has paused. The entries and the digest are then those of no offset, so readers must wait. */
  get isClearing(): boolean {
    return this.pausedRecords > 0;
  }

  /** Whether the view must not apply the batch, because that is a fence or follows one. */
  stopsAt(batches: Buffer, at: number): boolean {
    if (this.fence === null && batchIsFence(batches, at)) {
      this.fence = { ...batchCounts(batches, at), offset: batchLastOffset(batches, at) };
      this.advance({ offset: this.offset, logTime: batchLogTime(batches, at) }, null);
    }
    return this.fence !== null;
  }

  /** Begins to divide the view for a split. `options` are those of the view. */
  share(plan: SharePlan, options: ViewStateOptions): ViewShares {
    return new ViewShares(this.state, plan, options);
  }

  /** Stores a projection's entry for the record at `offset`, or removes it if `made` is null. Only `advance` moves the view's offset. */
  set(key: Buffer, made: MadeValue | null, { offset, logTime }: Position): void {
    assert(!this.writer.hasLimits, 'entries that a projection made have no order of use');
    const { state, writer } = this;
    const { draft } = writer;
    if (!this.hasOwnTime) this.moveTime(logTime);
    const time = state.logTime;
    draft.logTime = time;
    const hash = hashKey(key);
    const slot = state.slot(slotOf(hash));
    const bucket = slot.find(hash, key, 0, key.length);
    if (made !== null) {
      const { value, ttlMs = null, contentType = '', isComputed } = made;
      if (Buffer.isBuffer(value)) draft.valueBytes = value;
      else draft.blocks = value;
      draft.valueStart = 0;
      draft.valueEnd = value.length;
      draft.expiresAt = ttlMs === null ? -1 : time + ttlMs;
      draft.dataType = -1;
      draft.computed = isComputed;
      draft.isInArena = false;
      writer.words = null;
      const place = { bytes: key, keyStart: 0, keyEnd: key.length, offset, headerCount: 0, headersStart: 0 };
      writer.put(slot, bucket, hash, place, writer.numberOfContentType(contentType));
      this.bytesSinceReclaim += draft.storedBytes;
    } else if (bucket >= 0) writer.remove(slot, bucket, offset);
    this.afterApplying();
  }

  /** See `EntryWriter.keepInBlocks`. The key must have an entry. */
  keepInBlocks(key: Buffer, blocks: BlockedValue): void {
    const hash = hashKey(key);
    const slot = this.state.slot(slotOf(hash));
    this.writer.keepInBlocks(slot, slot.find(hash, key, 0, key.length), hash, blocks);
  }

  /** Marks the log as applied up to `offset`. If a batch ends there, `before` is the offset before that batch; otherwise it is null. */
  advance({ offset, logTime }: { readonly offset: Offset; readonly logTime: LogTime }, before: Offset | null): void {
    const { state } = this;
    if (offset > state.offset) state.offset = offset;
    if (!this.hasOwnTime) this.moveTime(logTime);
    if (before !== null && DigestMarks.due(before, offset)) this.marks.add(before, { offset, digest: this.digest });
  }

  /** Moves the time by which entries expire. It never goes back. */
  moveTime(time: number): void {
    if (time > this.state.logTime) this.state.logTime = asLogTime(time);
  }

  private afterApplying(): void {
    if (this.bytesSinceReclaim >= RECLAIM_INTERVAL_BYTES) this.reclaimOwnGarbage();
    this.writer.changes.throwFirstError();
  }

  /** Returns false if the batch is applied only in part. */
  private applyBatch(bytes: Buffer, at: number, lastOffset: Offset, overdue: () => boolean): boolean {
    const { state, cursor, commands, retention } = this;
    const isControl = batchIsControl(bytes, at);
    if (isControl && !retention.applyLostTime(bytes.subarray(at), overdue)) return false;
    const logTime = Math.max(batchLogTime(bytes, at), state.logTime);
    state.logTime = asLogTime(logTime);
    state.results.time = state.logTime;
    this.writer.draft.logTime = logTime;
    if (isControl) {
      if (batchControlKind(bytes, at) === ControlKind.Noop) this.rejectCutOff(batchFirstOffset(bytes, at));
      else if (!retention.applyControl(bytes, at, overdue)) return false;
    }
    let applied = 0;
    try {
      cursor.reset(bytes, at);
      if (this.isClearing) {
        if (!retention.finish(overdue)) return false;
        for (; applied < this.pausedRecords; applied++) cursor.next();
        this.pausedRecords = 0;
      } else commands.beginBatch(this.isContinued);
      this.isContinued = batchIsContinued(bytes, at);
      for (; cursor.next(); applied++) {
        if (commands.skipsNext) commands.skip(cursor.offset);
        else this.applyRecord(cursor, logTime);
        if (retention.unfinished !== null && !retention.finish(overdue)) {
          this.pausedRecords = applied + 1;
          return false;
        }
      }
    } catch (error) {
      if (!(error instanceof TidelineError)) throw error;
      // Records after one that does not parse cannot be read: the rest of the batch has no effect, on any host.
      state.malformedCount++;
      const firstOffset = asOffset(batchFirstOffset(bytes, at) + applied);
      if (firstOffset <= lastOffset)
        state.results.add(firstOffset, lastOffset, rejected('malformed-batch', error.message));
    }
    return true;
  }

  /** A gap before a new leader's first entry is a long transaction that was cut off, and that `WholeTransactions` has dropped. */
  private rejectCutOff(noop: Offset): void {
    for (let offset = this.offset + 1; offset < noop; offset++) this.outcomes.rejected.add(asOffset(offset));
  }

  private applyRecord(cursor: RecordCursor, logTime: number): void {
    const { keyStart, keyEnd } = cursor;
    if (cursor.opStart >= 0) {
      this.commands.apply(cursor, logTime);
      return;
    }
    if (keyStart < 0) return; // A record without a key is an event, and does not change the map.
    const { writer } = this;
    const { bytes } = cursor;
    const isCompletable = this.externalRecords !== null && cursor.headerCount > 1 && cursor.valueStart >= 0;
    const completed = isCompletable ? this.externalRecords!.completed(cursor, asLogTime(logTime)) : null;
    const hash = hashKey(bytes, keyStart, keyEnd);
    const slot = this.state.slot(slotOf(hash));
    const bucket = slot.find(hash, bytes, keyStart, keyEnd);
    if (cursor.valueStart < 0) {
      this.externalRecords?.deleted(cursor.key!, asLogTime(logTime));
      writer.applyTombstone(slot, bucket, cursor);
      if (this.archives && isErasureIn(this.topic, cursor)) this.noteErasure(cursor.key!, cursor.offset);
      return;
    }
    const { draft } = writer;
    draft.valueBytes = completed ?? bytes;
    draft.valueStart = completed === null ? cursor.valueStart : 0;
    draft.valueEnd = completed === null ? cursor.valueEnd : completed.length;
    const ttlMs = cursor.ttlMs < 0 ? writer.defaultTtlMsOf(cursor) : cursor.ttlMs;
    draft.expiresAt = ttlMs < 0 ? -1 : logTime + ttlMs;
    draft.dataType = -1;
    draft.computed = false;
    draft.isInArena = false;
    writer.put(slot, bucket, hash, cursor);
  }

  /* ---- reading ---- */

  /**
   * Returns the entry that is live at `time`, in place and without allocating. The result is valid only until the next call on the view.
   * Use `get` to keep an entry, and for collections, whose values may be stored in blocks.
   */
  read(key: Uint8Array, time: LogTime): StoredEntry | null {
    return this.state.read(key, time);
  }

  /** Returns the live entry as an object. Its buffers are read-only and never change. If `key` is a Buffer, the entry refers to it. */
  get(key: Uint8Array, time: LogTime): Entry | null {
    const stored = this.read(key, time);
    return stored === null ? null : this.state.entryOf(stored, true, Buffer.isBuffer(key) ? key : null);
  }

  /** See `RecordCommands.answers`. */
  readCommands(commands: readonly KeyCommand[], time: LogTime, stateOf?: StateOfKey): ApplyResult[] {
    return this.commands.answers(commands, time, stateOf);
  }

  /** Returns an entry that a listener of `onLeaving` is shown, as `get` and as `copies` would. Both forms never change. */
  keep(stored: StoredEntry): { readonly entry: Entry; readonly state: CommandState } {
    return { entry: this.state.entryOf(stored), state: this.commands.stateOf(stored) };
  }

  /** Returns the commands that would fail if the records came next, at `time`. See `WriteTrial`. */
  tryWrites(records: readonly RecordInput[], time: LogTime): TrialFailure[] {
    return this.commands.failuresOf(records, asLogTime(Math.max(time, this.logTime)));
  }

  /** Returns the entries that are live at `time`, for a script's commands to run on. They are read-only and never change. */
  copies(keys: readonly Buffer[], time: LogTime): (CommandState | null)[] {
    return this.commands.states(keys, time);
  }

  /** See `Removals.awaitingArchive`. */
  awaitingArchive(key: Uint8Array, time: LogTime): EntryToArchive | null {
    return this.writer.removals.awaitingArchive(key, time);
  }

  /**
   * Writes the answer to a multi-key read (`found` in #wire) without making an object per entry. Keys after `bytesMax` bytes are marked as
   * not answered, and the caller reads them singly.
   */
  writeFound(keys: readonly Uint8Array[], time: LogTime, bytesMax: number, writer: ByteWriter): void {
    const end = writer.position + bytesMax;
    for (const key of keys) {
      const stored = writer.position < end ? this.read(key, time) : null;
      if (writer.position >= end) writeNotAnswered(writer);
      else if (stored === null) writeNothingFound(writer);
      else if (isHuge(stored.valueLength)) writeNotAnswered(writer);
      else if (stored.isInBlocks) writeFound(writer, this.state.viewOf(stored));
      else writeFoundPart(writer, stored, this.state.contentTypeOf(stored));
    }
  }

  /**
   * Returns a key that belongs to another partition than this one, or null. A slot is searched once, and from then on counts its new keys.
   * Those searches take their entries from `budget`, and a later call goes on where it has run out.
   */
  misplacedKey(partition: number, budget: { entries: number }): Buffer | null {
    const { slots, partitions } = this.state;
    for (const slot of slots) {
      if (slot === null) continue;
      if (slot.place === null && budget.entries > 0) {
        budget.entries -= slot.count;
        slot.countMisplaced({ partition, partitions });
      }
      if (slot.misplaced > 0) return Buffer.from(slot.load(slot.nextMisplaced(0)).key);
    }
    return null;
  }

  /** See `KeyScans.scan`. */
  scan(request: ScanRequest): ScanPage {
    return this.scans.scan(request);
  }

  /** See `KeyScans.sortedKeys`. */
  get keyOrder(): SortedBytes {
    return this.scans.sortedKeys();
  }

  /** See `KeyScans.isScanned`. */
  get isScanned(): boolean {
    return this.scans.isScanned;
  }

  /** See `KeyScans.prepare`. */
  prepareScan(keysMax: number): boolean {
    return this.scans.prepare(keysMax);
  }

  /** Returns the keys of entries that are live at `time`, in hash order. */
  scanHashes(request: HashScanRequest): HashScanPage {
    const { names } = this.state.dataTypes;
    const { items: keys, next } = this.scanStored(request, ({ key, dataType }) => ({
      key: Buffer.from(key),
      type: redisTypeOf(dataType < 0 ? '' : names[dataType]),
    }));
    return { keys, next };
  }

  contentTypeOf(entry: StoredEntry): string | null {
    return this.state.contentTypeOf(entry);
  }

  /** Scans like `scanHashes`. `itemOf` must keep no part of its entry, and must not use the view. */
  scanStored<Item>(
    request: HashScanRequest,
    itemOf: (entry: StoredEntry, contentType: string | null) => Item,
  ): HashScanItems<Item> {
    const { state } = this;
    return scanHashes(state.slots, request, (entry) => itemOf(entry, state.contentTypeOf(entry)));
  }

  /**
   * Returns the results of the records at these offsets, in order. A record without an op gives ok with its own offset.
   * @throws TidelineError `result-evicted` | `offset-out-of-range` when they are not all applied
   */
  results(range: { readonly firstOffset: Offset; readonly lastOffset: Offset }): readonly ApplyResult[] {
    const { firstOffset, lastOffset } = range;
    if (lastOffset > this.offset) {
      throw new TidelineError('offset-out-of-range', `offset ${lastOffset} is not applied yet`, { outcome: 'unknown' });
    }
    return this.state.results.range(firstOffset, lastOffset);
  }

  /** The results of commands. They may hold deleted values, so the host removes them when the topic's retention ends. */
  get keptResults(): Pick<ResultRing, 'oldestTime' | 'evictBefore'> {
    return this.state.results;
  }

  /* ---- expiry ---- */

  /** For the host that forwards removed entries to another topic, and for the timers of a stream. */
  get removals(): Pick<
    Removals,
    'openOutbox' | 'closeOutbox' | 'dropForwarded' | 'removableUntil' | 'isForwarding' | 'due'
  > {
    return this.writer.removals;
  }

  nextExpiry(): LogTime | null {
    return this.writer.removals.nextExpiry();
  }

  /** See `Removals.earliestToArchive`. */
  earliestToArchive(): LogTime | null {
    return this.writer.removals.earliestToArchive();
  }

  /** See `Removals.expire`. */
  expire(request: { readonly until: LogTime; readonly max: number }): number {
    return this.writer.removals.expire(request);
  }

  /** See `Removals.toArchive`. */
  toArchive(limits: ArchiveBatchLimits): readonly EntryToArchive[] {
    return this.writer.removals.toArchive(limits);
  }

  /** Has the archive forget the key's entries from before this offset. */
  noteErasure(key: Buffer, offset: Offset): void {
    if (this.archives) this.erasures.add({ key: Buffer.from(key), offset });
  }

  /** See `Removals.archived`. */
  archived(batch: readonly EntryToArchive[]): number {
    return this.writer.removals.archived(batch);
  }

  /* ---- changes ---- */

  /** Adds a listener for keys with this prefix, which is called within `applyBatches` and `expire`. See `ChangeListeners.add`. */
  onChange(listener: ViewChangeListener, prefix?: Uint8Array): () => void {
    return this.writer.changes.add(listener, prefix);
  }

  /** Like `onChange`, for a listener that needs no entries. */
  onKeyChange(listener: KeyChangeListener): () => void {
    return this.writer.changes.addForKeys(listener);
  }

  /** Shows each entry before it changes, and so before the listeners of `onChange` hear of that. Returns a function that ends this. */
  onLeaving(listener: LeavingListener): () => void {
    const { writer } = this;
    writer.leavingListeners = [...writer.leavingListeners, listener];
    return () => void (writer.leavingListeners = writer.leavingListeners.filter((other) => other !== listener));
  }

  /* ---- digests ---- */

  /** Whether the slot's entries in memory add up to its digest. It reads every entry of the slot, so call it rarely. */
  matchesDigest(slot: number): boolean {
    return this.state.slots[slot]?.matchesDigest() ?? true;
  }

  /* ---- snapshots ---- */

  /**
   * A few bytes by name that the host keeps with the view. Snapshots of version 3 have them, and the digest does not. To change a note,
   * replace its buffer.
   */
  get notes(): Map<string, Buffer> {
    return this.state.notes;
  }

  /** Returns a writer of the view's present state. The view may keep changing: each slot is captured before it changes or is written. */
  freeze(version: 2 | 3 = VERSION): SnapshotWriter {
    const { state } = this;
    state.rule.mayBeOld ||= version === 2;
    const optional = version === 2 ? [] : OPTIONAL_SECTIONS;
    return new SnapshotWriter({
      version,
      optional: optional.flatMap((section) => section.freeze(state).map((body) => ({ kind: section.kind, body }))),
      offset: state.offset,
      logTime: state.logTime,
      malformedCount: state.malformedCount,
      contentTypes: [...state.contentTypes.names],
      dataTypes: [...state.dataTypes.names],
      ...state.results.freeze(),
      slots: state.slots.filter((slot) => slot !== null).map((slot) => slot.freeze()),
    });
  }

  /* ---- memory ---- */

  /**
   * Moves live entries out of partly dead chunks, or else out of a sparse arena region, to free memory. Scans about `bytesMax` bytes, and
   * returns the bytes scanned, or 0 if nothing is worth reclaiming.
   */
  reclaim(bytesMax: number): number {
    const { slots, totals } = this.state;
    if (totals.sizes.deadBytes === 0) return this.state.compact(bytesMax);
    let scanned = 0;
    for (let idle = 0; idle < slots.length && scanned < bytesMax;) {
      const bytes = slots[this.reclaimSlot]?.reclaim(bytesMax - scanned) ?? 0;
      scanned += bytes;
      if (bytes > 0) continue;
      this.reclaimSlot = (this.reclaimSlot + 1) % slots.length;
      idle++;
    }
    return scanned > 0 ? scanned : this.state.compact(bytesMax);
  }

  /** Reclaims at least as much as was written, so that dead bytes stay bounded even if the host never calls `reclaim`. */
  private reclaimOwnGarbage(): void {
    const budget = this.bytesSinceReclaim * RECLAIM_SCANNED_PER_WRITTEN;
    this.bytesSinceReclaim = 0;
    const { deadBytes, liveBytes } = this.state.totals.sizes;
    if (deadBytes > liveBytes / 2 + DEAD_BYTES_ALLOWED) this.reclaim(budget);
  }
}
