import { assert, hashKey, isHiddenKey, slotOf } from '#kernel';
import { SortedBytes } from '../memory/sorted-bytes.js';
import type { StoredEntry } from '../memory/stored-entry.js';
import { latin1Of } from '../memory/sorted-page.js';
import type { ScanPage } from '../state/entries.js';
import type { ViewState } from '../state/view-state.js';
import { FillingPage, type PageBounds } from './filling-page.js';
import type { RecordPlace } from './record-place.js';

export interface ScanRequest extends PageBounds {
  readonly prefix: Uint8Array;
}

/** Keys that a scan may put in order by itself. */
export const SCAN_SORTED_KEYS_MAX = 4096;
/** New keys, beyond three times the view's entries, after which an order that nobody scans is dropped. */
const UNSCANNED_KEYS_ALLOWED = 65_536;
const NO_HASHES = new Uint32Array(0);

/**
 * This note has the log time of a recent scan, in decimal digits. While it is valid, a start sorts the keys in the background, so that the
 * first scan need not wait. Each host has its own note, and no result depends on it. A crash before the next snapshot loses it.
 */
export const SCANNED_NOTE = 'scanned';
const NOTE_RENEWED_MS = 3_600_000;
const NOTE_VALID_MS = 7 * 24 * 3_600_000;

/** Scans the entries of a view in key order. The order is built when a scan is prepared, and has no hidden keys. */
export class KeyScans {
  private order: SortedBytes | null = null;
  /** Number of slots whose keys are in `order`, except for the keys in `ungathered`. */
  private slots = 0;
  /** Hashes of the last of these slots that are still to be added. Keys that are written later arrive through `add`. */
  private ungathered: Uint32Array = NO_HASHES;
  private unscannedKeys = 0;

  constructor(private readonly state: ViewState) {}

  get bytes(): number {
    return this.order?.bytes ?? 0;
  }

  get heapBytes(): number {
    return this.order?.heapBytes ?? 0;
  }

  /** Whether the view was scanned lately, perhaps before the snapshot that it comes from. */
  get isScanned(): boolean {
    return this.noteAgeMs < NOTE_VALID_MS;
  }

  private get noteAgeMs(): number {
    const { notes, logTime } = this.state;
    return logTime - Number(notes.get(SCANNED_NOTE)?.toString() ?? -Infinity);
  }

  /** Records a key that is new to the view. */
  add({ bytes, keyStart, keyEnd }: RecordPlace): void {
    if (this.order === null || isHiddenKey(bytes, keyStart, keyEnd)) return;
    this.order.add(bytes.toString('latin1', keyStart, keyEnd));
    // Keeping the order has cost more than building it again will.
    if (++this.unscannedKeys > 3 * this.state.entries + UNSCANNED_KEYS_ALLOWED) this.order = null;
  }

  remove({ chunk, keyStart, keyEnd, isHidden }: StoredEntry): void {
    if (!isHidden) this.order?.remove(chunk.toString('latin1', keyStart, keyEnd));
  }

  /**
   * Returns entries that are live at `time`, in ascending key order. A page costs one search plus its entries. Unless the view is small,
   * `prepare` must have returned true in this turn.
   */
  scan(request: ScanRequest): ScanPage {
    const { state } = this;
    const order = this.sortedKeys();
    const prefix = latin1Of(request.prefix);
    const after = request.after && latin1Of(request.after);
    const page = new FillingPage(request);
    order.walk(after !== null && after > prefix ? after : prefix, (text) => {
      if (!text.startsWith(prefix)) return false;
      if (text === after) return true;
      const key = Buffer.from(text, 'latin1');
      const hash = hashKey(key);
      const stored = state.slot(slotOf(hash)).lookUp(hash, key);
      assert(stored !== null, 'a key is in order that is not in the view');
      if (stored.expiresAt <= request.time) return page.pass(text);
      if (!page.takes(key.length, stored.valueLength)) return false;
      page.entries.push(state.entryOf(stored, request.values, key));
      return true;
    });
    return page.finish();
  }

  /** Returns the keys, also those of expired entries, under the conditions of `scan`. */
  sortedKeys(): SortedBytes {
    const { notes, logTime } = this.state;
    assert(this.prepare(SCAN_SORTED_KEYS_MAX), 'a large view is scanned before its keys are in order');
    if (this.noteAgeMs > NOTE_RENEWED_MS) notes.set(SCANNED_NOTE, Buffer.from(String(logTime)));
    return this.order!;
  }

  /** Sorts about `keysMax` keys for the next scan, and returns true when the order is complete. The view may change between two calls. */
  prepare(keysMax: number): boolean {
    const { slots } = this.state;
    if (this.order === null) {
      this.order = new SortedBytes();
      this.slots = 0;
      this.ungathered = NO_HASHES;
    }
    const { order } = this;
    this.unscannedKeys = 0;
    const add = ({ chunk, keyStart, keyEnd, isHidden }: StoredEntry): void => {
      if (!isHidden) order.add(chunk.toString('latin1', keyStart, keyEnd));
    };
    for (let left = keysMax; ;) {
      while (this.ungathered.length === 0) {
        if (this.slots === slots.length) return true;
        this.ungathered = slots[this.slots++]?.hashes() ?? NO_HASHES;
      }
      if (left === 0) return false;
      const hashes = this.ungathered.subarray(0, left);
      this.ungathered = hashes.length < this.ungathered.length ? this.ungathered.subarray(hashes.length) : NO_HASHES;
      left -= hashes.length;
      for (const hash of hashes) slots[slotOf(hash)]!.forEachOf(hash, add);
    }
  }
}
