import { asOffset, type Offset } from '#kernel';
import { ControlKind, batchControlKind, batchLastOffset, deletionOffsetAt, ttlRecordAt, type TtlRecord } from '#wire';
import type { Slot } from '../memory/slot.js';
import type { StoredEntry } from '../memory/stored-entry.js';
import type { ViewState } from '../state/view-state.js';
import type { EntryWriter } from './entry-writer.js';

/**
 * Applies the control batches that change a view's TTL or delete records (libs/wire retention-batches.ts). They touch only entries that are
 * alive, since hosts remove the expired ones at different times.
 */
export class ViewRetention {
  /** The offset of the last batch that removed entries or records of a compacted topic. Earlier snapshots may still have them. */
  lastRemoval = asOffset(0);
  /** No entry is below this offset, so a repeated deletion need not look. */
  private erasedBefore = 0;

  constructor(
    private readonly state: ViewState,
    private readonly writer: EntryWriter,
  ) {}

  /** The `atMs` of the last change of the TTL; 0 if there was none. */
  get ttlChangedAtMs(): number {
    return this.state.changedTtl?.atMs ?? 0;
  }

  applyControl(batches: Buffer, at: number): void {
    const kind = batchControlKind(batches, at);
    const { compacted } = this.writer;
    if (kind === ControlKind.ChangeTtl) this.changeTtl(ttlRecordAt(batches, at));
    if (kind !== ControlKind.DeleteEntries && kind !== ControlKind.DeleteBefore) return;
    const [before, offset] = [deletionOffsetAt(batches, at), batchLastOffset(batches, at)];
    if (kind === ControlKind.DeleteEntries) this.eraseBefore(before, offset);
    compacted.deletedBefore(before);
    if (compacted.isCompacted) this.lastRemoval = offset;
  }

  /** Entries that have the default TTL get the new one, counted from their writes. An entry with another expiry keeps it. */
  private changeTtl({ atMs, ttlMs, formerMs }: TtlRecord): void {
    if (atMs <= this.ttlChangedAtMs) return;
    const { state, writer } = this;
    const { logTime: now } = state;
    const oldMs = writer.defaultTtlMs < 0 ? Infinity : writer.defaultTtlMs;
    const expiredUntil = Math.max(state.changedTtl?.expiredUntil ?? 0, now - Math.max(oldMs, formerMs ?? Infinity));
    writer.defaultTtlMs = ttlMs ?? -1;
    state.changedTtl = { atMs, ttlMs: writer.defaultTtlMs, expiredUntil };
    if ((ttlMs ?? Infinity) === oldMs) return;
    this.forEachLive(
      ({ ttlEnd, logTime }) => ttlEnd - logTime === oldMs,
      (slot, bucket, hash) => {
        // No entry expires in the past, because the removals up to now may be forwarded already (removal-place.ts).
        const expiresAt = ttlMs === null ? -1 : Math.max(slot.load(bucket).logTime + ttlMs, now + 1);
        writer.setExpiry(slot, bucket, hash, expiresAt);
      },
    );
  }

  private eraseBefore(before: number, offset: Offset): void {
    if (before <= this.erasedBefore) return;
    this.erasedBefore = before;
    this.forEachLive(
      (entry) => entry.offset < before,
      (slot, bucket) => this.writer.erase(slot, bucket, offset),
    );
    this.state.tombstones?.dropBelow(before);
  }

  /** Hidden entries are left alone. */
  private forEachLive(
    isWanted: (entry: StoredEntry) => boolean,
    change: (slot: Slot, bucket: number, hash: number) => void,
  ): void {
    const { slots, logTime } = this.state;
    const isChanged = (entry: StoredEntry): boolean => entry.expiresAt > logTime && !entry.isHidden && isWanted(entry);
    for (const slot of slots) slot?.changeEach(isChanged, (bucket, hash) => change(slot, bucket, hash));
  }
}
