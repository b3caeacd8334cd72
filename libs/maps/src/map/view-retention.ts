import { asOffset, type Offset } from '#kernel';
import {
  ControlKind,
  batchControlKind,
  batchLastOffset,
  batchLogTime,
  deletionOffsetAt,
  deletionStartAt,
  lostMsIn,
  ttlRecordAt,
  type TtlRecord,
} from '#wire';
import type { Slot } from '../memory/slot.js';
import type { StoredEntry } from '../memory/stored-entry.js';
import type { ViewState } from '../state/view-state.js';
import type { EntryWriter } from './entry-writer.js';
import { keepReceipts } from './kept-receipts.js';

const CLEAR_STEP_ENTRIES = 1000;

/**
 * Applies the control batches that change a view's TTL or delete records (libs/wire retention-batches.ts). They touch only entries that are
 * alive, since hosts remove the expired ones at different times. A large view takes seconds, so the work can pause after each slot.
 * So can the command that removes all entries, and the renewal of receipts after an outage.
 */
export class ViewRetention {
  /** The offset of the last batch that removed entries or records of a compacted topic. Earlier snapshots may still have them. */
  lastRemoval = asOffset(0);
  /** Set while a batch is applied in part: the rest of its work, and the view's digest before it. No snapshot may be taken meanwhile. */
  unfinished: { readonly steps: Iterator<void>; readonly digest: string } | null = null;
  /** The log time of the last batch that has declared time as lost, since the process started; 0 if none has. */
  lostUntil = 0;
  /** No entry is in this range, so a repeated deletion need not look. */
  private erased = { from: 0, before: 0 };

  constructor(
    private readonly state: ViewState,
    private readonly writer: EntryWriter,
    private readonly topic: string,
  ) {}

  /** The `atMs` of the last change of the TTL; 0 if there was none. */
  get ttlChangedAtMs(): number {
    return this.state.changedTtl?.atMs ?? 0;
  }

  /** Applies the time that a control batch declares as lost, before the view takes that batch's log time. It pauses like `applyControl`. */
  applyLostTime(batch: Buffer, overdue: () => boolean): boolean {
    const { state, writer, topic } = this;
    const lostMs = lostMsIn(batch, state.logTime);
    if (lostMs === 0) return true;
    this.lostUntil = batchLogTime(batch);
    this.unfinished ??= { digest: state.digest, steps: keepReceipts({ state, writer, topic }, lostMs) };
    return this.finish(overdue);
  }

  /** Returns false if it has paused. It is then called again with the same batch. */
  applyControl(batches: Buffer, at: number, overdue: () => boolean): boolean {
    const kind = batchControlKind(batches, at);
    if (kind !== ControlKind.ChangeTtl && kind !== ControlKind.DeleteEntries && kind !== ControlKind.DeleteBefore)
      return true;
    this.unfinished ??= {
      digest: this.state.digest,
      steps:
        kind === ControlKind.ChangeTtl
          ? this.changeTtl(ttlRecordAt(batches, at))
          : this.delete(
              deletionOffsetAt(batches, at),
              batchLastOffset(batches, at),
              kind === ControlKind.DeleteEntries ? deletionStartAt(batches, at) : null,
            ),
    };
    return this.finish(overdue);
  }

  /** Goes on with the unfinished work. Returns false if it has paused. */
  finish(overdue: () => boolean): boolean {
    const { steps } = this.unfinished!;
    while (steps.next().done !== true) if (overdue()) return false;
    this.unfinished = null;
    return true;
  }

  /** Begins to remove every entry, as if each had been deleted singly by the record at this offset. `finish` does the work. */
  beginClear(offset: Offset): void {
    this.unfinished = { digest: this.state.digest, steps: this.clear(offset) };
  }

  private *clear(offset: Offset): Generator<void> {
    let count = 0;
    for (const slot of this.state.slots) {
      for (const hash of slot?.hashes() ?? []) {
        const keys: Buffer[] = [];
        slot!.forEachOf(hash, ({ key }) => keys.push(key));
        for (const key of keys) this.writer.remove(slot!, slot!.find(hash, key, 0, key.length), offset);
        if (++count % CLEAR_STEP_ENTRIES === 0) yield;
      }
    }
  }

  /**
   * Entries that have the default TTL get the new one, counted from their writes. So do those whose record's own TTL equals the default. An
   * entry with another expiry keeps it. If such an entry outlives its record, only lookups still find it.
   */
  private *changeTtl({ atMs, ttlMs, formerMs }: TtlRecord): Generator<void> {
    if (atMs <= this.ttlChangedAtMs) return;
    const { state, writer } = this;
    const { logTime: now } = state;
    const oldMs = writer.defaultTtlMs < 0 ? Infinity : writer.defaultTtlMs;
    yield* this.forEachLive(
      ({ ttlEnd, logTime }) => ttlEnd - logTime === oldMs,
      (slot, bucket, hash) => {
        // No entry expires in the past, because the removals up to now may be forwarded already (removal-place.ts).
        const expiresAt = ttlMs === null ? -1 : Math.max(slot.load(bucket).logTime + ttlMs, now + 1);
        writer.setExpiry(slot, bucket, hash, expiresAt);
      },
    );
    const expiredUntil = Math.max(state.changedTtl?.expiredUntil ?? 0, now - Math.max(oldMs, formerMs ?? Infinity));
    writer.defaultTtlMs = ttlMs ?? -1;
    state.changedTtl = { atMs, ttlMs: writer.defaultTtlMs, expiredUntil };
  }

  /** The entries go from offset `from` on. If that is null, they stay. */
  private *delete(before: number, offset: Offset, from: number | null): Generator<void> {
    const { state, writer } = this;
    writer.compacted.deletedBefore(before);
    if (writer.compacted.isCompacted) this.lastRemoval = offset;
    if (from === null || (from >= this.erased.from && before <= this.erased.before)) return;
    this.erased = { from, before };
    const isErased = (entry: StoredEntry): boolean => entry.offset >= from && entry.offset < before;
    yield* this.forEachLive(isErased, (slot, bucket) => writer.erase(slot, bucket, offset));
    state.tombstones?.dropEach(isErased);
  }

  /** Yields after each slot. Hidden entries are left alone. */
  private *forEachLive(
    isWanted: (entry: StoredEntry) => boolean,
    change: (slot: Slot, bucket: number, hash: number) => void,
  ): Generator<void> {
    const { slots, logTime } = this.state;
    const isChanged = (entry: StoredEntry): boolean => entry.expiresAt > logTime && !entry.isHidden && isWanted(entry);
    for (const slot of slots) {
      if (slot === null) continue;
      slot.changeEach(isChanged, (bucket, hash) => change(slot, bucket, hash));
      while (slot.reclaim(Infinity) > 0);
      yield;
    }
  }
}
