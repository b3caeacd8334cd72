import { ByteReader, ByteWriter, SLOTS, assert, partitionOf, slotOf, type Offset } from '#kernel';
import type { SplitCounts } from '#wire';
import type { EntryMirror } from '../memory/slot-index.js';
import { EntryDraft, StoredEntry } from '../memory/stored-entry.js';
import { Tombstones } from '../memory/tombstones.js';
import { ViewState, type ViewStateOptions } from '../state/view-state.js';
import { SCANNED_NOTE } from './key-scans.js';

/** Bytes scanned for dead entries per byte that a share loses. At least a quarter of a scanned chunk is dead. */
const RECLAIM_SCANNED_PER_REMOVED = 4;

/** Returns the partition of an entry after the split, or null for an entry that no share gets a copy of. */
export type SharePlace = (entry: StoredEntry) => number | null;

export interface SharePlan extends SplitCounts {
  readonly parent: number;
  /** The partitions that get shares. */
  readonly wanted: readonly number[];
  readonly place: SharePlace;
}

/** Returns a key's partition after a split. A key that a writer had misplaced stays with the parent. */
export const sharePartitionOf = (
  parent: number,
  { from, to }: SplitCounts,
  key: Uint8Array,
  start = 0,
  end = key.length,
): number => {
  const partition = partitionOf(key, to, start, end);
  return partition % from === parent ? partition : parent;
};

/**
 * The states into which a split divides one partition of a view. The parent's entries are copied slot by slot while it serves, and its later
 * changes are mirrored. So nothing is left to do at the fence, whatever the view's size.
 *
 * A share holds exactly the entries of its keys that are alive at the fence's log time, and its digest is their sum. So all hosts have equal
 * shares, whenever each began to copy. It also has its keys' tombstones. Results and outcomes stay with the parent.
 */
export class ViewShares implements EntryMirror {
  private readonly shares: Map<number, ViewState>;
  private readonly draft = new EntryDraft();
  private copiedSlots = 0;

  constructor(
    private readonly source: ViewState,
    readonly plan: SharePlan,
    options: ViewStateOptions,
  ) {
    this.shares = new Map(
      plan.wanted.map((partition) => [partition, new ViewState({ ...options, partitions: plan.to })]),
    );
    source.mirror = this;
  }

  get percent(): number {
    return Math.floor((this.copiedSlots / SLOTS) * 100);
  }

  get bytes(): number {
    let sum = 0;
    for (const { totals, idleBytes, tombstones } of this.shares.values())
      sum += totals.sizes.bytes + idleBytes + (tombstones?.bytes ?? 0);
    return sum;
  }

  /** Copies one more slot. Returns whether some are left. */
  copySlot(): boolean {
    if (this.copiedSlots === SLOTS) return false;
    const number = this.copiedSlots++;
    this.source.tombstones?.slots[number]?.forEach((hash, tombstone) => this.buried(hash, tombstone));
    const slot = this.source.slots[number];
    if (slot !== null && slot.count > 0) {
      const { from, to } = this.plan;
      for (const share of this.shares.values()) share.slot(slot.number).reserve(Math.floor((slot.count * from) / to));
      slot.forEach((hash, entry) => this.add(hash, entry, this.shareOf(entry)));
    }
    return this.copiedSlots < SLOTS;
  }

  stored(hash: number, entry: StoredEntry): void {
    if (slotOf(hash) < this.copiedSlots) this.add(hash, entry, this.remove(hash, entry));
  }

  removing(hash: number, entry: StoredEntry): void {
    if (slotOf(hash) < this.copiedSlots) this.remove(hash, entry);
  }

  buried(hash: number, tombstone: StoredEntry): void {
    const share = slotOf(hash) < this.copiedSlots ? this.shareOf(tombstone) : undefined;
    if (share !== undefined) (share.tombstones ??= new Tombstones()).add(tombstone);
  }

  private shareOf(entry: StoredEntry): ViewState | undefined {
    return this.shares.get(this.plan.place(entry) ?? -1);
  }

  private add(hash: number, entry: StoredEntry, share: ViewState | undefined): void {
    if (share === undefined) return;
    share.tombstones?.remove(entry.key);
    const slot = share.slot(slotOf(hash));
    if (entry.isInBlocks) {
      // Blocks never change, so the parent and the share can have the same.
      this.draft.copy(hash, entry, this.source.blocked.valueOf(entry));
      this.draft.logTime = entry.logTime;
      slot.put(-1, this.draft);
    } else {
      share.entry.read(entry.chunk, entry.start, entry.words);
      slot.insert(hash);
    }
  }

  /** Removes the key from its share, and returns that share. An expired entry leaves the share's digest, too. */
  private remove(hash: number, entry: StoredEntry): ViewState | undefined {
    const share = this.shareOf(entry);
    const slot = share?.slots[slotOf(hash)];
    const bucket = slot?.find(hash, entry.chunk, entry.keyStart, entry.keyEnd) ?? -1;
    if (bucket < 0) return share;
    slot!.remove(bucket, true);
    slot!.reclaim(RECLAIM_SCANNED_PER_REMOVED * (entry.end - entry.start));
    return share;
  }

  /** Returns the shares by partition. All slots must be copied, and the view must be at the fence, without expired entries. */
  finish(fence: Offset): ReadonlyMap<number, ViewState> {
    const { source, plan } = this;
    assert(
      this.copiedSlots === SLOTS && source.earliestExpiries.earliest > source.logTime,
      'shares are taken too early',
    );
    this.cancel();
    const rule = new ByteWriter(32);
    source.rule.freeze(fence)(rule);
    for (const [partition, share] of this.shares) {
      Object.assign(share, { offset: fence, logTime: source.logTime, isSplit: true });
      share.changedTtl = source.changedTtl;
      share.isConverted = source.isConverted;
      if (source.notes.has(SCANNED_NOTE)) share.notes.set(SCANNED_NOTE, source.notes.get(SCANNED_NOTE)!);
      for (const name of source.contentTypes.names) share.contentTypes.load(name);
      for (const name of source.dataTypes.names) share.dataTypes.load(name);
      share.rule.read(new ByteReader(rule.finish()));
      const { results, outcomes, malformedCount } = source;
      if (partition === plan.parent) Object.assign(share, { results, outcomes, malformedCount });
      else for (const [projection, offset] of outcomes.ruleChanges) share.outcomes.ruleChanges.set(projection, offset);
    }
    return this.shares;
  }

  /** Ends the mirroring. */
  cancel(): void {
    if (this.source.mirror === this) this.source.mirror = null;
  }
}
