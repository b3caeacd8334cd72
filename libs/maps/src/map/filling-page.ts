import type { LogTime } from '#kernel';
import type { PagedEntry, ScanPage } from '../state/entries.js';

export interface PageBounds {
  /** The key, or in a sorted index the place, that the page follows; null for the first page. */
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

/** A page ends after it has left out this many entries, since all entries of a view may have expired at once. */
export const PASSED_ENTRIES_MAX = 10_000;

/** A page while an order is walked for it. The methods return false when the walk must end. */
export class FillingPage {
  readonly entries: PagedEntry[] = [];
  private more = false;
  private bytes = 0;
  private passedCount = 0;
  private passed: Buffer | null = null;

  constructor(private readonly bounds: PageBounds) {}

  /** Returns whether an entry of this size fits. The caller then adds it to `entries`. */
  takes(keyBytes: number, valueBytes: number): boolean {
    const { limit, bytesMax, values } = this.bounds;
    const { length } = this.entries;
    this.bytes += keyBytes + (values ? valueBytes : 0);
    this.more = length > 0 && (length >= limit || this.bytes > bytesMax);
    return !this.more;
  }

  /** Leaves out the entry with this key or place, which has one character per byte. */
  pass(cursor: string): boolean {
    if (++this.passedCount < PASSED_ENTRIES_MAX) return true;
    this.passed = Buffer.from(cursor, 'latin1');
    return false;
  }

  finish(): ScanPage {
    const { entries, more, passed } = this;
    return passed === null ? { entries, more } : { entries, more: true, passed };
  }
}
