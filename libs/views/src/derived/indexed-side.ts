import { LargeMap, SortedBytes, SortedLoad, TEXT_END, sortedBytesOf, textOfSortedBytes } from '#maps';
import type { StepFailures } from './dead-rows.js';
import { JoinSide, bytesOfJoined, type JoinedRow, type Measured } from './join-side.js';
import type { Operator, Work } from './operator.js';
import { MAP_ENTRY_BYTES } from './rows.js';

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

const prefixOf = (value: string): string => sortedBytesOf(value) + TEXT_END;

/**
 * A side of a join, with an index of its rows by their values. The index has a changed row under its former value until `moveChanged`.
 *
 *     item     the value, TEXT_END, and the key of the row
 */
export class IndexedSide extends JoinSide {
  readonly index = new SortedBytes();
  readonly load: SortedLoad;
  changes = new LargeMap<Change>();
  /** For each value, the rows that it gains by the changes that the index lacks. Only a join with pairs notes them. */
  private gains = new LargeMap<number>();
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
    return this.index.heapBytes + this.keptBytes + this.parsedBytes + this.gains.size * MAP_ENTRY_BYTES;
  }

  get bufferBytes(): number {
    return this.index.bufferBytes + this.load.bufferBytes + this.prints.bufferBytes;
  }

  moveInIndex(key: string, from: string | null, to: string | null): void {
    if (from !== null) this.load.change(prefixOf(from), sortedBytesOf(key), -1);
    if (to !== null) this.load.change(prefixOf(to), sortedBytesOf(key), 1);
  }

  /** Lets `countOf` know of a move that the index gets later. */
  noteMove(from: string | null, to: string | null): void {
    const { gains } = this;
    if (from !== null) gains.set(from, (gains.get(from) ?? 0) - 1);
    if (to !== null) gains.set(to, (gains.get(to) ?? 0) + 1);
  }

  /** Returns the number of rows that have the value now. */
  countOf(value: string): number {
    return this.indexedCountOf(value) + (this.gains.get(value) ?? 0);
  }

  /** Returns about how many pairs with the other side end because values lose rows of this one. */
  *lostPairsWith(other: IndexedSide): Generator<void, number, undefined> {
    let pairs = 0;
    for (const [value, gain] of this.gains) {
      if (gain < 0) pairs -= gain * other.indexedCountOf(value);
      yield;
    }
    return pairs;
  }

  private indexedCountOf(value: string): number {
    const prefix = prefixOf(value);
    return this.index.count(prefix, prefix + TEXT_END);
  }

  /** Returns the values of every `step`th item, and thus at least those that so many rows have. The index must not change meanwhile. */
  *sampledValues(step: number): Generator<string, void, undefined> {
    const { index } = this;
    let item = '';
    for (let at = 0; at < index.size; at += step) {
      const last = item;
      item = index.textAfter(last, at === 0 ? 0 : step);
      const prefix = item.slice(0, item.indexOf(TEXT_END) + 1);
      if (!last.startsWith(prefix)) yield textOfSortedBytes(prefix.slice(0, -1));
    }
  }

  has(value: string): boolean {
    const prefix = prefixOf(value);
    let isFound = false;
    this.index.walk(prefix, (item) => {
      isFound = item.startsWith(prefix);
      return false;
    });
    return isFound;
  }

  /** Returns the keys of the rows with this value, or of all rows. The index must not change meanwhile. */
  *keysOf(value?: string): Generator<string, void, undefined> {
    const prefix = value === undefined ? '' : prefixOf(value);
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

  /** Returns the change of a row that is in the index. A row without one is the same before and now. @throws Drift */
  changeOf(key: string): Change {
    const change = this.changes.get(key);
    if (change !== undefined) return change;
    const row = this.indexedRow(key);
    return { before: row, now: row };
  }

  /** Returns the row that the output reflects. @throws Drift */
  shownRow(key: string): JoinedRow | undefined {
    const change = this.changes.get(key);
    return change === undefined ? this.rowOf(key) : change.before;
  }

  /** Moves each changed row to its present value in the index. */
  *moveChanged(): Work {
    for (const [key, { before, now }] of this.changes)
      if (valueOf(before) !== valueOf(now)) yield this.moveInIndex(key, valueOf(before), valueOf(now));
    if (this.gains.size > 0) this.gains = new LargeMap();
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
