import { SLOTS, asLogTime, hashKey, slotOf } from '#kernel';
import { COLLECTION_TYPE_PREFIX, consumedValueOf, type MapView, type StoredEntry } from '#maps';
import type { FeedChange } from '#wire';
import type { RowOrigin } from './shared-rows.js';

/** The number of cursor positions (libs/maps/src/map/hash-scan.ts). */
const POSITIONS = 2 ** 32;
/** The size of a page, which the partitions of a source divide among them. */
const PAGE_ROWS = { all: 2048, min: 64 };
const PAGE_BYTES = 2 * 1024 * 1024;
/** The times in a row that a scan waits for a slower companion. It then goes on alone. */
const WAITS_MAX = 64;
const ALWAYS = asLogTime(0);

/** An entry of a page. All scans that get the page have the same object, so that its text is parsed once. */
export interface ScannedEntry extends FeedChange {
  /** The number of scans that get the page; 0 for an entry that is in none. */
  readers: number;
  /** The row that the first of them has made. The others copy it, if theirs would have the same origin. */
  row: unknown;
  origin: RowOrigin | null;
}

/** The entries between two positions. A text is the key of an entry that had no room in the page. */
export type ScanPage = readonly (ScannedEntry | string)[];

/** Returns the entry as a row's text, with a collection as JSON. One in blocks is too large for a row. */
export const changeOfStored = (view: MapView, stored: StoredEntry, key: string): ScannedEntry => {
  const contentType = view.contentTypeOf(stored);
  const isCollection = contentType?.startsWith(COLLECTION_TYPE_PREFIX) === true;
  const textOf = (): string => consumedValueOf({ value: stored.value, contentType }).value.toString();
  return {
    key,
    value: stored.isInBlocks ? '' : isCollection ? textOf() : stored.valueText,
    expiresAt: stored.expiresAt === Infinity ? null : asLogTime(stored.expiresAt),
    logTime: asLogTime(stored.logTime),
    readers: 0,
    row: undefined,
    origin: null,
  };
};

const runningScans = new WeakMap<MapView, Set<SourceScan>>();

/**
 * Reads all entries of a map view in hash order, also those that have expired. A scan begins where another scan of that view stands, and
 * wraps around. Scans that stand at one position are *companions*: the first to need the next page reads it for all of them.
 */
export class SourceScan {
  /** The page that has been read, and not taken yet. */
  page: ScanPage | null = null;
  /** The positions from `start` on that have been read, and those of them that have been taken. */
  private readPositions = 0;
  private takenPositions = 0;
  private readonly start: number;
  private readonly all: Set<SourceScan>;
  private waits = 0;

  /** `reader.isBehind` keeps companions from reading on, as a page that is not taken does. */
  constructor(
    private readonly view: MapView,
    private readonly reader: { readonly isBehind: boolean; readonly isMerging: boolean },
  ) {
    this.all = runningScans.get(view) ?? new Set();
    runningScans.set(view, this.all);
    this.start = [...this.all][0]?.cursor ?? 0;
    this.all.add(this);
  }

  get isDone(): boolean {
    return this.takenPositions === POSITIONS;
  }

  /** The part of the entries that has been taken, from 0 to 1. */
  get share(): number {
    return this.takenPositions / POSITIONS;
  }

  private get cursor(): number {
    return (this.start + this.readPositions) % POSITIONS;
  }

  /** Whether the key's entry is in a page that has been read, or would have been. */
  hasRead(key: Uint8Array): boolean {
    return this.distanceOf(key) < this.readPositions;
  }

  hasTaken(key: Uint8Array): boolean {
    return this.distanceOf(key) < this.takenPositions;
  }

  private distanceOf(key: Uint8Array): number {
    const hash = hashKey(key);
    return (slotOf(hash) * (POSITIONS / SLOTS) + (hash >>> 8) - this.start + POSITIONS) % POSITIONS;
  }

  /** Returns the next page, or null while it waits for a companion. */
  take(): ScanPage | null {
    if (this.page === null) {
      const companions = [...this.all].filter(({ cursor }) => cursor === this.cursor);
      const ready = companions.filter((scan) => scan === this || (scan.page === null && !scan.reader.isBehind));
      // A merge may take many turns, but it is sure to end. Without this wait, each view would read and parse the rest by itself.
      if (companions.some((scan) => scan.page !== null && scan.reader.isMerging)) return null;
      // The wait before the first page lets the views that start together become companions.
      const waitsMax = ready.length < companions.length ? WAITS_MAX : Number(this.readPositions === 0);
      if (this.waits++ < waitsMax) return null;
      this.readFor(ready);
    }
    const { page } = this;
    this.page = null;
    this.waits = 0;
    this.takenPositions = this.readPositions;
    return page;
  }

  private readFor(scans: readonly SourceScan[]): void {
    const { view, cursor: from } = this;
    const rowsMax = Math.max(PAGE_ROWS.min, PAGE_ROWS.all / view.partitions);
    let bytesLeft = (PAGE_BYTES * rowsMax) / PAGE_ROWS.all;
    // A page may have twice its limit.
    const limit = Math.ceil(Math.min(rowsMax, ((bytesLeft / 2) * (view.entries + 1)) / (view.bytes + 1)));
    const { items, next } = view.scanStored({ from, limit, time: ALWAYS }, (stored): ScannedEntry | string => {
      const key = stored.chunk.toString('latin1', stored.keyStart, stored.keyEnd);
      if (stored.valueLength > bytesLeft) return key;
      bytesLeft -= stored.valueLength;
      const entry = changeOfStored(view, stored, key);
      entry.readers = scans.length;
      return entry;
    });
    for (const scan of scans) scan.receive(items, (next ?? POSITIONS) - from);
  }

  private receive(page: ScanPage, positions: number): void {
    const first = this.readPositions;
    const isNew = (item: ScanPage[number]): boolean =>
      this.distanceOf(Buffer.from(typeof item === 'string' ? item : item.key, 'latin1')) >= first;
    // The last page may reach beyond the scan's start.
    this.page = first + positions > POSITIONS ? page.filter(isNew) : page;
    this.readPositions = Math.min(first + positions, POSITIONS);
    if (this.readPositions === POSITIONS) this.close();
  }

  close(): void {
    this.all.delete(this);
  }
}
