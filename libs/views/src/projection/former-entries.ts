import { blocksOf, type MapView } from '#maps';
import type { Items } from '../queries/indexes.js';
import type { IndexedTable } from './indexed-table.js';

/** The heap of a former entry beside its key and value. */
const FORMER_BYTES = 512;
/** A value is kept for reads and for commands. A query also parses it, and the value that has replaced it. */
const COPIES_OF_VALUE = 6;

/** The entry that a key had before a change. The optional members save work for the next read, at any pin. */
export interface FormerEntry {
  /** The key, with one character per byte. */
  readonly key: string;
  /** Null if the key had no entry. */
  readonly kept: ReturnType<MapView['keep']> | null;
  readonly bytes: number;
  parsed?: { readonly row: unknown };
  /** The key's present row, as a query has last seen it. */
  present?: { readonly text: string; readonly row: unknown };
  /** The entry's items in the view's `indexes` and `sorted`. */
  items?: Items;
}

export interface PinOfEntries {
  /** The list's end when the pin began. */
  readonly start: number;
  /** The memory that the pin takes beside the list. */
  readonly bytes: number;
}

/**
 * Keeps the former entries of one partition while it has pins. All pins share one list, so a write costs the same for any number of them.
 * After each new pin, only the first change of a key is noted. So a key's entry at a pin is the first one that the list has after that pin:
 *
 *     a=1 b=7 │ a=2 c=– │ a=3            at the first pin a is 1, and at the second it is 2
 *     first   second    third
 */
export class FormerEntries {
  /** An estimate of the memory that the list and its pins take. A pin adds its own bytes as it grows. */
  bytes = 0;
  private list: FormerEntry[] = [];
  /** The number of entries that no pin needs any more. Positions count them too. */
  private dropped = 0;
  /** The keys that have changed since the newest pin. */
  private noted = new Set<string>();
  /** The open pins, the oldest first. */
  private readonly pins = new Set<PinOfEntries>();
  private stops: readonly (() => void)[] = [];

  constructor(readonly table: IndexedTable) {}

  /** The position behind the last entry. */
  get end(): number {
    return this.dropped + this.list.length;
  }

  get hasPins(): boolean {
    return this.pins.size > 0;
  }

  has(pin: PinOfEntries): boolean {
    return this.pins.has(pin);
  }

  at(position: number): FormerEntry {
    return this.list[position - this.dropped];
  }

  /** Keeps the entries for a pin that begins now. Returns the function that ends this. */
  pin(pin: PinOfEntries): () => void {
    if (this.pins.size === 0) this.listen();
    this.pins.add(pin);
    this.noted = new Set();
    return () => {
      if (!this.pins.delete(pin)) return;
      const unneeded = (this.pins.values().next().value?.start ?? this.end) - this.dropped;
      for (const { bytes } of this.list.splice(0, unneeded)) this.bytes -= bytes;
      this.bytes -= pin.bytes;
      this.dropped += unneeded;
      if (this.pins.size > 0) return;
      for (const stop of this.stops) stop();
      this.noted = new Set();
    };
  }

  private listen(): void {
    const { table } = this;
    this.stops = [
      table.map.onLeaving((stored) => {
        const key = stored.chunk.toString('latin1', stored.keyStart, stored.keyEnd);
        if (this.noted.has(key) || stored.isHidden || table.hides(stored.key)) return;
        const { valueLength } = stored;
        const kept = table.map.keep(stored);
        // A collection in blocks is neither copied nor parsed.
        this.add(key, kept, valueLength * (blocksOf(kept.entry) === undefined ? COPIES_OF_VALUE : 1));
      }),
      // A key that had an entry was noted when that entry left.
      table.onKeyChange((type, key) => {
        if (type === 'put' && !this.noted.has(key)) this.add(key, null, 0);
      }),
    ];
  }

  private add(key: string, kept: FormerEntry['kept'], valueBytes: number): void {
    const bytes = FORMER_BYTES + 2 * key.length + valueBytes;
    this.noted.add(key);
    this.list.push({ key, kept, bytes });
    this.bytes += bytes;
  }
}
