import { assert, hashKey, isHiddenKey, slotOf, type LogTime } from '#kernel';
import type { StoredEntry } from '../memory/stored-entry.js';
import type { Entry, ScanPage } from '../state/view-query.js';
import type { ViewState } from '../state/view-state.js';
import { OrderedKeys, startsWith } from './key-order.js';
import type { RecordPlace } from './record-place.js';

export interface ScanRequest {
  readonly prefix: Uint8Array;
  /** Exclusive lower bound; null: from the start of the prefix. */
  readonly after: Uint8Array | null;
  /** Maximum number of entries, at least 1. */
  readonly limit: number;
  /** Maximum bytes of a page's keys and values. The first entry is returned whatever its size. */
  readonly bytesMax: number;
  /** False: values are left empty. */
  readonly values: boolean;
  /** Entries that have expired by this time are left out. */
  readonly time: LogTime;
}

/** Keys that a scan puts in order at a time. */
const SCAN_MERGE_KEYS = 4096;
/** Keys copied for scans that a view may hold beyond three times its entries. */
const ORDERED_KEYS_ALLOWED = 65_536;
const NO_HASHES = new Uint32Array(0);

/** Scans the entries of a view in key order. The order is built by the first scan, and has no hidden keys. */
export class KeyScans {
  /** Null until the first scan. */
  private order: OrderedKeys | null = null;
  /** Number of slots whose keys are in `order`, pending or sorted, except for the keys in `ungathered`. */
  private slots = 0;
  /** Hashes of the last of these slots that are still to be added. Keys that are written later arrive through `add`. */
  private ungathered: Uint32Array = NO_HASHES;

  constructor(private readonly state: ViewState) {}

  get bytes(): number {
    return this.order?.bytes ?? 0;
  }

  /** Records a key that is new to the view. */
  add({ bytes, keyStart, keyEnd }: RecordPlace): void {
    const { order } = this;
    if (order === null || isHiddenKey(bytes, keyStart, keyEnd)) return;
    order.add(bytes, keyStart, keyEnd);
    // The copied keys have outgrown the entries, because scans have stopped or keys are often added and removed.
    if ((order.added & 0xfff) === 0 && order.added > 3 * this.state.entries + ORDERED_KEYS_ALLOWED) this.order = null;
  }

  remove({ chunk, keyStart, keyEnd, isHidden }: StoredEntry): void {
    if (!isHidden) this.order?.remove(chunk, keyStart, keyEnd);
  }

  /**
   * Returns entries that are live at `time`, in ascending key order. The first scan sorts all keys (see `prepare`). Later pages cost one
   * search plus their entries.
   */
  scan(request: ScanRequest): ScanPage {
    const { state } = this;
    const { prefix, after, limit, bytesMax, values, time } = request;
    while (!this.prepare(SCAN_MERGE_KEYS));
    const entries: Entry[] = [];
    let bytes = 0;
    let more = false;
    const start = Buffer.from(after !== null && Buffer.compare(after, prefix) >= 0 ? after : prefix);
    this.order!.walk(start, after !== null && start.equals(after), (key) => {
      if (!startsWith(key, prefix)) return false;
      const hash = hashKey(key);
      const slot = state.slot(slotOf(hash));
      const stored = slot.lookUp(hash, key);
      assert(stored !== null, 'a key is in order that is not in the view');
      if (stored.expiresAt <= time) return true;
      const size = key.length + (values ? stored.valueLength : 0);
      if (entries.length > 0 && (entries.length >= limit || bytes + size > bytesMax)) {
        more = true;
        return false;
      }
      bytes += size;
      entries.push(state.entryOf(stored, values));
      return true;
    });
    return { entries, more };
  }

  /**
   * Gathers or sorts about `keysMax` keys for the next scan, and returns true when the order is complete. A host calls it in slices before
   * a scan, so that the first scan of a large view does not block the event loop.
   */
  prepare(keysMax: number): boolean {
    const { state } = this;
    if (!this.order) {
      this.order = new OrderedKeys();
      this.slots = 0;
      this.ungathered = NO_HASHES;
    }
    const { order } = this;
    if (order.pendingKeys > 0) {
      order.merge(keysMax, (key) => {
        const hash = hashKey(key);
        return state.slot(slotOf(hash)).find(hash, key, 0, key.length) >= 0;
      });
    } else this.gatherKeys(order, keysMax);
    return order.pendingKeys === 0 && this.ungathered.length === 0 && this.slots === state.slots.length;
  }

  private gatherKeys(order: OrderedKeys, keysMax: number): void {
    const { slots } = this.state;
    while (this.ungathered.length === 0 && this.slots < slots.length) {
      this.ungathered = slots[this.slots++]?.hashes() ?? NO_HASHES;
    }
    const hashes = this.ungathered.subarray(0, keysMax);
    this.ungathered = this.ungathered.subarray(hashes.length);
    for (const hash of hashes) {
      slots[slotOf(hash)]!.forEachOf(hash, ({ chunk, keyStart, keyEnd, isHidden }) => {
        if (!isHidden) order.add(chunk, keyStart, keyEnd);
      });
    }
  }
}
