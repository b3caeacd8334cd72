import { asLogTime, assert, isHiddenKey, slotOf, type LogTime, type Offset } from '#kernel';
import type { RecordCursor } from '#wire';
import type { SizeLimit } from '../memory/size-limit.js';
import type { BlockedValue } from '../memory/blocked-value.js';
import type { Slot } from '../memory/slot.js';
import { EntryDraft, type StoredEntry } from '../memory/stored-entry.js';
import { Removals } from '../removal/removals.js';
import type { ViewState } from '../state/view-state.js';
import { ChangeListeners } from './change-listeners.js';
import { CompactedLog } from './compacted-log.js';
import type { KeyScans } from './key-scans.js';
import type { RecordPlace } from './record-place.js';
import { orderUses, type SizeLimitOptions } from './use-ordering.js';

const CONTENT_TYPE = Buffer.from('content-type');

export interface EntryWriterOptions extends SizeLimitOptions {
  /** Expired and evicted entries wait until the archive has them: `toArchive`, `archived`. */
  readonly archive?: boolean;
  /** Time to live of entries that are written without one; null: none. */
  readonly defaultTtlMs?: number | null;
}

/**
 * Sees an entry just before it is replaced, given another expiry or removed, also one that has expired or is hidden. The entry is valid only
 * until the view is read again. The listener must not throw or change the view.
 */
export type LeavingListener = (entry: StoredEntry) => void;

/** Changes the entries of a view, and updates the listeners, the key order, the archive queue and the size limit to match. */
export class EntryWriter {
  /** The entry that `put` stores. Its log time is that of the batch being applied. */
  readonly draft = new EntryDraft();
  readonly changes: ChangeListeners;
  leavingListeners: readonly LeavingListener[] = [];
  readonly removals: Removals;
  readonly compacted: CompactedLog;
  /** A DataView of the buffer that holds the keys given to `put`, for copying by words; null if there is none. */
  words: DataView | null = null;
  /** Time to live of entries that are written without one; −1: none. */
  defaultTtlMs: number;
  /** Entries evicted since the process started. */
  evictedCount = 0;
  /** Visible entries that were removed after their expiry, since the process started. */
  expiredCount = 0;
  /** Null if the view has no size limit. */
  readonly limit: SizeLimit | null;
  /** The entries of a projection all have one content type, which is encoded once. */
  private lastContentType = { name: '', bytes: Buffer.alloc(0) };

  constructor(
    private readonly state: ViewState,
    private readonly scans: KeyScans,
    /** The cursor of the records that are applied. */
    record: RecordCursor,
    options: EntryWriterOptions,
  ) {
    const { archive = false, defaultTtlMs } = options;
    this.changes = new ChangeListeners(state);
    this.removals = new Removals(state, archive, (slot, bucket) => this.removeDue(slot, bucket));
    this.defaultTtlMs = state.changedTtl?.ttlMs ?? defaultTtlMs ?? -1;
    this.compacted = new CompactedLog(state, record, this);
    for (const _ of orderUses(state, options));
    this.limit = state.limit;
  }

  get hasLimits(): boolean {
    return this.limit !== null;
  }

  /** Bytes of the use order, of the archive queue, and of what is kept for readers of the compacted log. */
  get bytes(): number {
    return (this.limit?.order.bytes ?? 0) + this.removals.bytes + this.compacted.bytes;
  }

  /** Returns the time to live of the record's entry if the record states none; −1: none. */
  defaultTtlMsOf({ bytes, keyStart, keyEnd }: RecordPlace): number {
    return this.defaultTtlMs < 0 || isHiddenKey(bytes, keyStart, keyEnd) ? -1 : this.defaultTtlMs;
  }

  /** Stores the draft under the record's key. The draft's value, expiry and data type must be set. `bucket` is from `Slot.find`. */
  put(slot: Slot, bucket: number, hash: number, cursor: RecordPlace, contentType = -1): void {
    const { draft } = this;
    if (bucket >= 0) this.showLeaving(slot, bucket);
    draft.hash = hash;
    draft.bytes = cursor.bytes;
    draft.words = this.words;
    draft.keyStart = cursor.keyStart;
    draft.keyEnd = cursor.keyEnd;
    draft.offset = cursor.offset;
    draft.touchedAt = -1;
    draft.contentType = contentType;
    draft.typeStart = draft.typeEnd = -1;
    draft.details = this.compacted.isFollowing
      ? this.compacted.writing(
          cursor.bytes.subarray(cursor.keyStart, cursor.keyEnd),
          bucket < 0 ? null : slot.load(bucket),
        )
      : null;
    if (cursor.headerCount > 0) this.readContentType(cursor);
    if (bucket >= 0 && (this.removals.keeps || this.changes.any)) this.reportIfExpired(slot, bucket);
    if (this.limit !== null && bucket >= 0) this.limit.leave(slot.load(bucket));
    const now = slot.put(bucket, draft);
    if (bucket < 0) this.scans.add(cursor);
    this.afterStoring(slot, now, hash);
    if (this.limit !== null && this.limit.exceeded) this.makeRoom(this.limit);
  }

  private showLeaving(slot: Slot, bucket: number): void {
    const { leavingListeners } = this;
    for (let i = 0; i < leavingListeners.length; i++) leavingListeners[i](slot.load(bucket));
  }

  /** Adds the entry that was just stored in the bucket to the size limit, and notifies the listeners. */
  private afterStoring(slot: Slot, bucket: number, hash: number): void {
    if (this.limit === null && !this.changes.any) return;
    const stored = slot.load(bucket);
    this.limit?.enter(hash, stored);
    if (this.changes.any) this.changes.put(stored);
  }

  /** Marks a live entry as used now, without changing its value. If `expiresAt` is undefined, the entry keeps its TTL. */
  renew(slot: Slot, bucket: number, hash: number, touchedAt: Offset, expiresAt: LogTime | null | undefined): void {
    const { draft } = this;
    this.showLeaving(slot, bucket);
    const old = slot.load(bucket);
    draft.copy(hash, old, old.isInBlocks ? this.state.blocked.valueOf(old) : null);
    draft.touchedAt = touchedAt;
    if (expiresAt !== undefined) draft.expiresAt = expiresAt ?? -1;
    this.limit?.leave(old);
    this.afterStoring(slot, slot.put(bucket, draft), hash);
  }

  /** Gives a live entry another expiry, or none for −1. It keeps its log time and its place in the order of use. */
  setExpiry(slot: Slot, bucket: number, hash: number, expiresAt: number): void {
    const { draft } = this;
    const { logTime } = draft;
    this.showLeaving(slot, bucket);
    const old = slot.load(bucket);
    draft.copy(hash, old, old.isInBlocks ? this.state.blocked.valueOf(old) : null);
    draft.logTime = old.logTime;
    draft.expiresAt = expiresAt;
    const now = slot.put(bucket, draft);
    draft.logTime = logTime;
    if (this.changes.any) this.changes.put(slot.load(now));
  }

  /** Replaces the value of an entry with the same bytes in blocks. No reader, digest or snapshot can tell. */
  keepInBlocks(slot: Slot, bucket: number, hash: number, blocks: BlockedValue): void {
    const { draft } = this;
    const old = slot.load(bucket);
    draft.copy(hash, old, blocks);
    draft.logTime = old.logTime;
    slot.put(bucket, draft);
  }

  /** Removes a live entry whose record is deleted, so that it leaves no tombstone. */
  erase(slot: Slot, bucket: number, offset: Offset): void {
    this.showLeaving(slot, bucket);
    const old = slot.load(bucket);
    this.scans.remove(old);
    this.limit?.leave(old);
    if (this.changes.any) this.changes.deleted(old, offset);
    slot.remove(bucket, true);
  }

  remove(slot: Slot, bucket: number, offset: Offset): void {
    this.showLeaving(slot, bucket);
    const old = slot.load(bucket);
    const alive = old.expiresAt > this.draft.logTime;
    // Whether an expired entry is still in memory differs between hosts.
    if (this.compacted.isFollowing && alive) this.compacted.deleting(old.key, old, offset);
    this.scans.remove(old);
    if (!alive && this.removals.keeps) this.removals.push(this.state.viewOf(old));
    this.limit?.leave(old);
    if (this.changes.any) {
      if (alive) this.changes.deleted(old, offset);
      else this.changes.expired(old);
    }
    slot.remove(bucket, alive);
  }

  /** Applies a record without a value. Its readers get a tombstone even if the key has no live entry. */
  applyTombstone(slot: Slot, bucket: number, cursor: RecordCursor): void {
    const { compacted } = this;
    const isAbsent = compacted.isFollowing && (bucket < 0 || slot.load(bucket).expiresAt <= this.draft.logTime);
    if (isAbsent) compacted.deleting(cursor.key!, null, cursor.offset);
    if (bucket >= 0) this.remove(slot, bucket, cursor.offset);
  }

  private removeDue(slot: Slot, bucket: number): void {
    this.showLeaving(slot, bucket);
    const due = slot.load(bucket);
    if (!due.isHidden) this.expiredCount++;
    if (this.compacted.isFollowing) this.compacted.expiring(due);
    this.scans.remove(due);
    this.limit?.leave(due);
    if (this.changes.any) this.changes.expired(due);
    slot.remove(bucket, false);
  }

  /**
   * Removes expired entries first, then evicts the least recently used live ones. Because expired entries go first, the choice of live
   * entries depends on the log alone, and not on when a host removed its expired entries.
   */
  private makeRoom(limit: SizeLimit): void {
    const { logTime } = this.draft;
    while (limit.exceeded) {
      if (this.removals.makeRoom(asLogTime(logTime))) continue;
      const usedAt = limit.order.first();
      const hash = limit.order.firstHash;
      const slot = this.state.slot(slotOf(hash));
      const bucket = slot.findUsedAt(hash, usedAt);
      assert(bucket >= 0, 'an entry is in the order of use and nowhere else');
      this.evict(slot, bucket);
    }
  }

  private evict(slot: Slot, bucket: number): void {
    this.showLeaving(slot, bucket);
    const old = slot.load(bucket);
    this.scans.remove(old);
    if (this.removals.keeps)
      this.removals.push(this.state.viewOf(old), { at: asLogTime(this.draft.logTime), usedAt: old.usedAt });
    this.limit!.leave(old);
    if (this.changes.any) this.changes.expired(old, true);
    slot.remove(bucket, true);
    this.evictedCount++;
  }

  /** Archives and reports an expired entry that is about to be overwritten, like any other expired entry. */
  private reportIfExpired(slot: Slot, bucket: number): void {
    const old = slot.load(bucket);
    if (old.expiresAt > this.draft.logTime) return;
    if (this.removals.keeps) this.removals.push(this.state.viewOf(old));
    if (this.changes.any) this.changes.expired(old);
  }

  /** Reads the record's first content-type header into the draft, without building the list of headers. */
  private readContentType(cursor: RecordPlace): void {
    const { bytes } = cursor;
    const { draft } = this;
    let at = cursor.headersStart;
    let isType = false;
    // Names and values alternate, each after its varint length. The varint is read inline because a call would cost more than the rest.
    for (let i = cursor.headerCount * 2; i > 0; i--) {
      let length = 0;
      for (let scale = 1; ; scale *= 128) {
        const byte = bytes[at++];
        length += (byte & 0x7f) * scale;
        if (byte < 0x80) break;
      }
      if (isType) {
        draft.contentType = this.state.contentTypes.intern(bytes, at, at + length);
        if (draft.contentType < 0) {
          draft.typeStart = at;
          draft.typeEnd = at + length;
        }
        return;
      }
      isType = i % 2 === 0 && length === CONTENT_TYPE.length;
      for (let j = 0; isType && j < length; j++) isType = bytes[at + j] === CONTENT_TYPE[j];
      at += length;
    }
  }

  /** Returns the number of a content type, or −1 for the empty name. */
  numberOfContentType(name: string): number {
    if (name === '') return -1;
    if (name !== this.lastContentType.name) this.lastContentType = { name, bytes: Buffer.from(name) };
    const { bytes } = this.lastContentType;
    return this.state.contentTypes.intern(bytes, 0, bytes.length);
  }
}
