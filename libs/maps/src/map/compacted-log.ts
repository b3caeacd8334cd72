import {
  NO_TERM,
  TidelineError,
  asGroupId,
  asLogTime,
  asOffset,
  hashKey,
  isHiddenKey,
  type Compaction,
  type Offset,
} from '#kernel';
import { BatchParts, headersWithEffect, type Command, type Effect, type RecordCursor, type RecordInput } from '#wire';
import { decodeDetails, encodeDetails } from '../memory/record-details.js';
import type { StoredEntry } from '../memory/stored-entry.js';
import { Tombstones } from '../memory/tombstones.js';
import type { ViewState } from '../state/view-state.js';
import { OffsetOrder, type OrderedItem } from './offset-order.js';
import { ReplacedRecords, copyOfRecord, type KeptRecord } from './replaced-records.js';

/** A reader counts as present for this long after its last call, and a replaced entry is kept for as long. */
export const READER_HOLD_MS = 5 * 60_000;
/** The most entries that one page looks at, which bounds its time. */
const PAGE_ITEMS_MAX = 1024;
/** Tombstones that one step looks at. */
const DROP_STEP = 100;
/** A record's own batch and the control batch before it take about this much. */
const BATCHES_BYTES = 160;
/** A record stores twice the difference to its batch's create time, which is 0 in pages. */
const TIMESTAMP_MAX = 2 ** 52 - 1;

const NO_BYTES = Buffer.alloc(0);
const DELETED: Effect = { value: null, contentType: null, dataType: null };

export interface CompactedRange {
  readonly from: Offset;
  /** The view must have applied the offsets before this one. */
  readonly below: Offset;
  /** Entries with an earlier log time are left out. */
  readonly notBefore: number;
  readonly bytesMax: number;
  /**
   * True for a range from before the partition's birth, which readers get in an ancestor. Replaced entries are then left out, since a reader
   * may have their successors already.
   */
  readonly isInherited?: boolean;
}

/**
 * A map view read as a compacted log: its entries and tombstones in the order of their offsets, and the effects of its commands. Nothing
 * here is in the digest or changes an entry's fate, so hosts may learn of a new setting at different offsets.
 *
 * A reader that stops at an end offset would miss a key that is overwritten before it gets there, and a reader at the head would never see
 * a busy counter. So while there are readers, replaced entries are kept for a while. The times in ms are those of the host's monotonic clock.
 */
export class CompactedLog {
  private compaction: Compaction | null = null;
  private order: OffsetOrder | null = null;
  private readonly replaced = new ReplacedRecords();
  private nowMs = 0;
  /** When the last page, and the last effects, were asked for; null if that is longer ago than READER_HOLD_MS. */
  private pageReadMs: number | null = null;
  private effectsReadMs: number | null = null;
  /** The offset of the last write or deletion that readers get, since the view was opened. */
  private lastChange = 0;
  /** The offset below which the log has deleted its records, as far as that happened since the view was opened. */
  private earliest = 0;
  /** The newest entry that has left the view by the default TTL. */
  private newestExpired = { offset: 0, logTime: 0 };
  /** A copy of that entry while it is the last record, until the log deletes it. */
  private expiredLast: KeptRecord | null = null;
  /** Whether the view must report its changes by `writing` and `deleting`. */
  isFollowing = false;

  /** `record` is a cursor that points at the record being applied. */
  constructor(
    private readonly state: ViewState,
    private readonly record: RecordCursor,
    /** The TTL of entries that are written without one is −1 if there is none. */
    private readonly writer: { readonly defaultTtlMs: number },
  ) {}

  configure(compaction: Compaction | null): void {
    this.compaction = compaction;
    const { state, isCompacted } = this;
    state.storesTombstones = isCompacted;
    state.isConverted = isCompacted && (state.isConverted || state.offset === 0);
    this.follow();
  }

  /** False if the view has applied records while its topic was not compacted, and so lacks their details and tombstones. */
  get isConverted(): boolean {
    return this.state.isConverted;
  }

  /** Whether the view must be rebuilt from its log before it stands in for that log. */
  get needsRebuild(): boolean {
    return this.isCompacted && !this.isConverted;
  }

  /** Whether pages can be read. A host may learn of a topic's compaction later than a reader does. */
  get isReadable(): boolean {
    return this.compaction !== null && !this.needsRebuild;
  }

  /** Lets the view stand in as it is, because the log no longer has the records for a rebuild. */
  convertAsItIs(): void {
    this.state.isConverted = this.isCompacted;
  }

  /** Whether entries have details, and snapshots have tombstones. */
  get isCompacted(): boolean {
    return this.compaction?.isImplied === false;
  }

  get bytes(): number {
    return (this.order?.bytes ?? 0) + this.replaced.bytes + (this.state.tombstones?.bytes ?? 0);
  }

  /** The offset of the partition's last record. As in Kafka, readers get it at any age, because many read until they have it. */
  private get lastOffset(): number {
    const { entry, tombstones } = this.state;
    const offset = Math.max(this.lastChange, entry.highestAdopted, tombstones?.newestOffset ?? 0);
    return this.isCompacted && offset >= this.earliest ? offset : 0;
  }

  private get hasReaders(): boolean {
    return this.pageReadMs !== null || this.effectsReadMs !== null;
  }

  private follow(): void {
    this.isFollowing = this.isCompacted || this.hasReaders;
    // Tombstones that are not kept up to date would contradict later entries.
    if (!this.isFollowing) this.state.tombstones = null;
  }

  /* ---- changes ---- */

  /** Called before an entry is stored over `old`. Returns the details to store with it. */
  writing(key: Buffer, old: StoredEntry | null): Buffer | null {
    const { tombstones } = this.state;
    if (!isHiddenKey(key)) {
      this.lastChange = this.record.offset;
      this.expiredLast = null;
    }
    if (old !== null) this.keepReplaced(old, false);
    const tombstone = old === null ? (tombstones?.find(key) ?? null) : null;
    if (tombstone !== null) {
      this.keepReplaced(tombstone, true);
      tombstones!.remove(key);
    }
    return this.isCompacted ? encodeDetails(this.record) : null;
  }

  /** Called before a key is deleted, also if it has no entry. */
  deleting(key: Buffer, old: StoredEntry | null, offset: Offset): void {
    const details = this.writing(key, old);
    // A `clear` deletes many keys at one offset, and readers get that record itself.
    if (this.record.keyStart < 0 || (!this.isCompacted && this.pageReadMs === null)) return;
    const { state } = this;
    (state.tombstones ??= new Tombstones()).add({ key, offset, logTime: state.logTime, details });
    state.mirror?.buried(hashKey(key), state.tombstones.find(key)!);
  }

  private keepReplaced(old: StoredEntry, isTombstone: boolean): void {
    const { logTime } = this.state;
    // Readers of pages get an entry from the log if it stays within the history for as long as they are present.
    const isBeforeHistory = old.logTime <= logTime - (this.compaction?.historyMs ?? 0) + READER_HOLD_MS;
    const isNeeded = this.effectsReadMs !== null || (this.pageReadMs !== null && isBeforeHistory);
    if (isNeeded) this.replaced.add(this.recordOf(old, isTombstone), this.nowMs);
  }

  /* ---- retention ---- */

  /** The age at which the topic's policy deletes records, ms; Infinity: never. The TTL counts too, since it is in the order of the log. */
  get retentionMs(): number {
    const { keptMs = null, historyMs = null } = this.compaction ?? {};
    const { defaultTtlMs } = this.writer;
    return keptMs === null || historyMs === null || defaultTtlMs < 0
      ? Infinity
      : Math.max(keptMs, historyMs, defaultTtlMs);
  }

  /** Returns the log time up to which records have expired at `time`, if the TTL stays as it is until then; 0: none have. */
  expiredUntil(time: number): number {
    return Math.max(this.state.changedTtl?.expiredUntil ?? 0, time - this.retentionMs);
  }

  /** Returns the offset after the newest record that is known to be from `until` or earlier; 0 if none is. */
  endOfRecordsUntil(until: number): number {
    const { newestOffset: offset = 0, newestTime: logTime = 0 } = this.state.tombstones ?? {};
    const known = [this.newestExpired, { offset, logTime }].filter((each) => each.offset > 0 && each.logTime <= until);
    return Math.max(0, ...known.map((each) => each.offset + 1));
  }

  /** Whether the view has neither entries nor tombstones. */
  get isEmpty(): boolean {
    return this.state.entries === 0 && (this.state.tombstones?.isEmpty ?? true);
  }

  /** Called before an expired entry leaves the view. */
  expiring(entry: StoredEntry): void {
    const { offset, logTime } = entry;
    const isOfRetention = this.writer.defaultTtlMs >= 0 && logTime + this.writer.defaultTtlMs <= this.state.logTime;
    if (!isOfRetention || entry.isHidden || offset < this.newestExpired.offset) return;
    this.newestExpired = { offset, logTime };
    if (offset === this.lastOffset && this.retentionMs < Infinity)
      this.expiredLast = copyOfRecord(this.recordOf(entry, false));
  }

  /** Called when the log deletes the records below an offset. */
  deletedBefore(offset: number): void {
    this.earliest = Math.max(this.earliest, offset);
    if (this.lastOffset === 0) this.expiredLast = null;
  }

  /** Drops some of what no reader needs any more. Returns whether there may be more to drop. */
  tidy(nowMs: number): boolean {
    const { state, compaction } = this;
    const since = nowMs - READER_HOLD_MS;
    this.nowMs = nowMs;
    if (this.pageReadMs !== null && this.pageReadMs < since) this.pageReadMs = this.order = null;
    if (this.effectsReadMs !== null && this.effectsReadMs < since) this.effectsReadMs = null;
    this.replaced.dropBefore(since);
    if (state.tombstones?.isEmpty) state.tombstones = null;
    this.follow();
    const lifetimeMs = (compaction?.historyMs ?? 0) + (this.isCompacted ? compaction!.tombstoneMs : READER_HOLD_MS);
    const until = Math.max(state.logTime - lifetimeMs, this.expiredUntil(state.logTime));
    return state.tombstones?.dropUntil(until, DROP_STEP, this.lastOffset) ?? false;
  }

  /* ---- pages ---- */

  /** Notes a reader, and does one step of sorting for its page. Returns true once `page` can be called. */
  prepare({ from, below }: CompactedRange, nowMs: number): boolean {
    const { state } = this;
    this.pageReadMs = this.nowMs = nowMs;
    this.follow();
    if (from >= below) return true;
    if (this.order === null || this.order.through < from)
      this.order = new OffsetOrder([...state.slots, ...(state.tombstones?.slots ?? [])], state.offset);
    return this.order.prepare();
  }

  /** Returns batches that take the offsets from `from` up to `nextOffset`. @throws TidelineError `offset-out-of-range` */
  page({ from, below, notBefore, bytesMax, isInherited = false }: CompactedRange): {
    readonly batches: Buffer;
    readonly nextOffset: Offset;
  } {
    if (from >= below) return { batches: NO_BYTES, nextOffset: from };
    const { earliest, lastOffset } = this;
    if (from < earliest && !isInherited) {
      const details = { logStartOffset: earliest, isDeleted: true };
      throw new TidelineError('offset-out-of-range', `offset ${from} is below the log start ${earliest}`, { details });
    }
    const keptFrom = this.state.logTime - (this.compaction?.keptMs ?? Infinity);
    const made: Buffer[] = [];
    const stamp = { firstOffset: from, term: NO_TERM, logTime: asLogTime(0), group: asGroupId(0) };
    const parts = new BatchParts({ ...stamp, createTime: 0 }, made);
    let end = Math.min(below, this.order!.through + 1);
    let [items, bytes] = [0, 0];
    for (const { offset, record } of this.recordsOf(from, end, isInherited)) {
      if (items++ >= PAGE_ITEMS_MAX || bytes >= Math.max(1, bytesMax)) {
        end = offset;
        break;
      }
      if (record === null || record.logTime < notBefore || isHiddenKey(record.key)) continue;
      if (record.logTime < keptFrom && offset !== lastOffset) continue;
      parts.add(asOffset(offset), this.inputOf(record), asLogTime(record.logTime));
      bytes += record.key.length + (record.value?.length ?? 0) + (record.details?.length ?? 0) + BATCHES_BYTES;
    }
    parts.skipTo(asOffset(end));
    return { batches: Buffer.concat(made), nextOffset: asOffset(end) };
  }

  /** Yields the places of a range in order. The record is null where nothing is to be shown any more. */
  private *recordsOf(
    from: number,
    below: number,
    isInherited: boolean,
  ): Generator<{ offset: number; record: KeptRecord | null }> {
    const { state } = this;
    const replaced = isInherited ? [] : this.replaced.between(from, below);
    function* replacedUpTo(offset: number): Generator<{ offset: number; record: KeptRecord | null }> {
      while (replaced.length > 0 && replaced.at(-1)!.offset <= offset) {
        const record = replaced.pop()!;
        // The tombstone of a key that is gone may be gone too, and then the reader would keep the key.
        yield { offset: record.offset, record: state.read(record.key, state.logTime) === null ? null : record };
      }
    }
    for (const item of this.order!.from(from)) {
      if (item.offset >= below) break;
      yield* replacedUpTo(item.offset);
      if (this.replaced.at(item.offset) === null) yield { offset: item.offset, record: this.lookUp(item) };
    }
    yield* replacedUpTo(below);
    const { expiredLast: last } = this;
    if (last !== null && last.offset >= from && last.offset < below) yield { offset: last.offset, record: last };
  }

  private lookUp({ slot, hash, offset }: OrderedItem): KeptRecord | null {
    const { slots, logTime } = this.state;
    const isTombstone = slots[slot.number] !== slot;
    let found: KeptRecord | null = null;
    slot.forEachOf(hash, (stored) => {
      const isExpiredLast = offset === this.lastOffset && stored.logTime + this.retentionMs <= logTime;
      if (stored.offset === offset && (isTombstone || stored.expiresAt > logTime || isExpiredLast))
        found = this.recordOf(stored, isTombstone);
    });
    return found;
  }

  /** The result refers to the stored bytes. */
  private recordOf(stored: StoredEntry, isTombstone: boolean): KeptRecord {
    const { offset, logTime, key, details, ttlEnd } = stored;
    if (isTombstone) return { offset, logTime, key, details, ttlEnd: Infinity, ...DELETED };
    const dataType = stored.dataType < 0 ? null : this.state.dataTypes.names[stored.dataType];
    const value = dataType === null ? stored.value : NO_BYTES;
    return { offset, logTime, key, details, ttlEnd, value, contentType: this.state.contentTypeOf(stored), dataType };
  }

  /** An entry whose record was trimmed before the topic was compacted has no details, and shows its log time and content type. */
  private inputOf(record: KeptRecord): RecordInput {
    const { key, value, logTime, ttlEnd, details } = record;
    const { timestamp = logTime, type, op = null, headers = [] } = details === null ? {} : decodeDetails(details);
    const hasOwnTtl = ttlEnd !== Infinity && ttlEnd - logTime !== this.writer.defaultTtlMs;
    const ttlMs = hasOwnTtl ? Math.max(1, ttlEnd - logTime) : undefined;
    return {
      key,
      value,
      timestamp: Math.min(timestamp, TIMESTAMP_MAX),
      type,
      ttlMs,
      headers: headersWithEffect(headers, record, op),
    };
  }

  /* ---- effects ---- */

  /** Returns the effects of the first commands, which must be applied, up to about `bytesMax`. Null: there is nothing to show. */
  effects(commands: readonly Command[], bytesMax: number, nowMs: number): (Effect | null)[] {
    this.effectsReadMs = this.nowMs = nowMs;
    this.follow();
    const effects: (Effect | null)[] = [];
    let bytes = 0;
    for (const command of commands) {
      const effect = this.effectOf(command);
      const { value = null, contentType = null, dataType = null } = effect ?? {};
      effects.push(effect && { value: value && Buffer.from(value), contentType, dataType });
      bytes += value?.length ?? 0;
      if (bytes >= bytesMax) break;
    }
    return effects;
  }

  private effectOf({ offset, key }: Command): Effect | null {
    const { state } = this;
    const live = state.read(key, state.logTime);
    if (live !== null) return live.offset === offset ? this.recordOf(live, false) : this.replaced.at(offset);
    const deletedAt = state.tombstones?.find(key)?.offset;
    if (deletedAt !== undefined && deletedAt !== offset) return this.replaced.at(offset);
    // Without a tombstone, any command on a key that is gone may be the last one that its reader gets.
    return DELETED;
  }
}
