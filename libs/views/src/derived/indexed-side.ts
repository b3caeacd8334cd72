import { LargeMap, SortedBytes, SortedLoad, TEXT_END, sortedBytesOf, textOfSortedBytes } from '#maps';
import type { StepFailures } from './dead-rows.js';
import { JoinSide, bytesOfJoined, type JoinedRow, type Measured } from './join-side.js';
import type { Operator, Work } from './operator.js';

/** The items that are taken from an index at a time. */
const ITEMS_AT_ONCE = 256;
/** A flush remembers the rows that it has parsed, up to this size, since rows with one value have the same partners. */
const PARSED_BYTES_MAX = 1024 * 1024;

/** A row that has changed since the last flush. */
export interface Change {
  /** The row that the output still reflects. */
  readonly before: JoinedRow | undefined;
  readonly now: JoinedRow | undefined;
}

export const valueOf = (row: JoinedRow | undefined): string | null => row?.foreignKey ?? null;

/**
 * A side of a join, with an index of its rows by their values. Until the next flush, the index has a changed row under both its values.
 *
 *     item     the value, TEXT_END, and the key of the row
 */
export class IndexedSide extends JoinSide {
  readonly index = new SortedBytes();
  readonly load: SortedLoad;
  changes = new LargeMap<Change>();
  private readonly parsed = new Map<string, JoinedRow>();
  private parsedBytes = 0;

  constructor(
    input: Operator,
    failures: StepFailures,
    measure: (row: unknown, key: string) => Measured,
    merges: Work[],
  ) {
    super(input, failures, measure);
    this.load = new SortedLoad(this.index, merges);
  }

  get rows(): number {
    return Math.max(this.kept.size, this.changes.size);
  }

  get heapBytes(): number {
    return this.index.heapBytes + this.keptBytes + this.parsedBytes;
  }

  get bufferBytes(): number {
    return this.index.bufferBytes + this.load.bufferBytes + this.prints.bufferBytes;
  }

  changeIndex(value: string | null, key: string, sign: 1 | -1): void {
    if (value !== null) this.load.change(sortedBytesOf(value) + TEXT_END, sortedBytesOf(key), sign);
  }

  has(value: string): boolean {
    const prefix = sortedBytesOf(value) + TEXT_END;
    let isFound = false;
    this.index.walk(prefix, (item) => {
      isFound = item.startsWith(prefix);
      return false;
    });
    return isFound;
  }

  /** Returns the keys of the rows with this value, or of all rows. The index must not change meanwhile. */
  *keysOf(value?: string): Generator<string, void, undefined> {
    const prefix = value === undefined ? '' : sortedBytesOf(value) + TEXT_END;
    for (let from: string | null = prefix; from !== null;) {
      const items: string[] = [];
      this.index.walk(from, (item) => item.startsWith(prefix) && items.push(item) < ITEMS_AT_ONCE);
      for (const item of items) yield textOfSortedBytes(item.slice(item.indexOf(TEXT_END) + 1));
      from = items.length < ITEMS_AT_ONCE ? null : `${items.at(-1)}\0`;
    }
  }

  /** Returns a row that is in the index and has not changed. It is for use during a flush. @throws Drift */
  indexedRow(key: string): JoinedRow {
    const known = this.parsed.get(key);
    if (known !== undefined) return known;
    const row = this.rowOf(key);
    if (row === undefined) throw this.failures.driftOf(key);
    if (this.keeps) return row;
    if (this.parsedBytes > PARSED_BYTES_MAX) this.forgetParsed();
    this.parsed.set(key, row);
    this.parsedBytes += bytesOfJoined(key, row);
    return row;
  }

  /** Returns the row that the output reflects. @throws Drift */
  shownRow(key: string): JoinedRow | undefined {
    const change = this.changes.get(key);
    return change === undefined ? this.rowOf(key) : change.before;
  }

  *dropFormerValues(): Work {
    for (const [key, { before, now }] of this.changes)
      if (valueOf(before) !== valueOf(now)) yield this.changeIndex(valueOf(before), key, -1);
  }

  endFlush(): void {
    if (this.changes.size > 0) this.changes = new LargeMap();
    this.forgetParsed();
  }

  private forgetParsed(): void {
    this.parsed.clear();
    this.parsedBytes = 0;
  }
}
