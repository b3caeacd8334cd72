import { asLogTime } from '#kernel';
import {
  HASH_POSITIONS,
  ItemChecksums,
  Unstorable,
  blocksOf,
  hashPositionOf,
  readValue,
  type FrozenState,
  type Loading,
  type MapView,
  type StoredEntry,
  type ViewChange,
} from '#maps';
import type { Failure } from '../boundary/boundary.js';
import type { FieldLists } from './fields.js';
import { RowIndex, type RowItems } from './row-index.js';

/** Keys that are gathered at a time while the indexes are built. */
const BUILD_KEYS = 1000;
/** The rows whose items are computed again before restored indexes serve. */
const PROBED_ROWS = 20;
/** Expired rows are indexed too. They leave the indexes when they leave the map. */
const ALWAYS = asLogTime(0);

/** The items of one row in each index. */
export type Items = readonly RowItems[];

/** Says which items a row has in a view's indexes of one kind. */
export interface IndexRule {
  /** The fields of each index. */
  readonly by: FieldLists;
  /** For each checksum of a row, the numbers of the indexes that it covers. It is empty if no code of the user's makes the items. */
  readonly checks: readonly (readonly number[])[];
  /** Returns the row's items, or the failure of a call that was stopped. `text` is null for a large collection. */
  itemsOf(key: Buffer, text: string | null, logTime: number): Items | Failure;
  /**
   * Learns of an index that has given a row other items than before. That index goes on, and its readers skip its outdated items. Without
   * this method the indexes are built again instead, since `find` counts items without reading them.
   */
  reportImpure?(number: number, key: string): void;
}

export interface IndexedRows {
  readonly map: MapView;
  hides(key: Uint8Array): boolean;
}

/** The checksums of each row's items in some of the indexes. */
interface Check {
  readonly numbers: readonly number[];
  readonly sums: ItemChecksums;
}

const textsOf = (items: Items | null, numbers: readonly number[]): string[] | null => {
  if (items === null) return null;
  const texts: string[] = [];
  for (const i of numbers) {
    const { prefixes, lists } = items[i];
    if (lists > 0) texts.push(`${i} ${lists}`);
    if (prefixes !== null) for (const prefix of prefixes) texts.push(i + prefix);
  }
  return texts;
};

const keyOf = ({ chunk, keyStart, keyEnd }: StoredEntry): string => chunk.toString('latin1', keyStart, keyEnd);

/**
 * The indexes of one kind in one partition. They are not replicated, but built from the rows in the order of their hashes. The map may
 * change meanwhile: the indexes follow the changes of the rows that they have.
 *
 * A row's items are not kept by key, but computed again from the row that leaves. A checksum shows whether the user's code has given what
 * it gave before. If it has not, the index remembers its items from then on. So it is right whatever that code reads.
 */
export class Indexes {
  all: readonly RowIndex[] = [];
  /** Why the indexes have given up their memory; null if they have not. */
  haltReason: string | null = null;
  /** The call that had to be stopped, and so has ended the build. */
  stopped: (Failure & { readonly key: string }) | null = null;
  /** The items of the entry that is being stored, if its writer has computed them. */
  given: Items | null = null;
  /** The rows before this hash position are indexed, except for those in `gathered`. */
  private builtUntil = 0;
  private gathered = new Set<string>();
  /** The checks of the indexes that do not remember their items. */
  private checks: readonly Check[] = [];
  private leaving: Items | null = null;
  private readonly stops: readonly (() => void)[];

  constructor(
    private readonly rows: IndexedRows,
    readonly rule: IndexRule,
  ) {
    this.halt(null);
    if (rows.map.entries === 0) this.builtUntil = HASH_POSITIONS;
    this.stops = [rows.map.onLeaving((entry) => this.leave(entry)), rows.map.onChange((change) => this.change(change))];
  }

  get bytes(): number {
    return this.parts.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get heapBytes(): number {
    return this.parts.reduce((sum, { heapBytes }) => sum + heapBytes, 0);
  }

  private get parts(): RowIndex['parts'] {
    return [...this.all.flatMap(({ parts }) => parts), ...this.checks.map(({ sums }) => sums)];
  }

  get isBuilt(): boolean {
    return this.builtUntil === HASH_POSITIONS && this.gathered.size === 0;
  }

  get isBuilding(): boolean {
    return !this.isBuilt && this.haltReason === null && this.stopped === null;
  }

  get builtPercent(): number {
    return Math.floor((99 * this.builtUntil) / HASH_POSITIONS);
  }

  /** Indexes one more row, or gathers some. Returns false if there is nothing to do. */
  buildStep(): boolean {
    if (!this.isBuilding) return false;
    const { map } = this.rows;
    for (const text of this.gathered) {
      const key = Buffer.from(text, 'latin1');
      const stored = this.rows.hides(key) ? null : map.read(key, ALWAYS);
      const items = stored && this.itemsOfStored(stored);
      if (items !== null && 'message' in items) this.stopped = { ...items, key: key.toString() };
      else if (this.gathered.delete(text) && items !== null) this.replace(text, null, items);
      return true;
    }
    const { items, next } = map.scanStored({ from: this.builtUntil, limit: BUILD_KEYS, time: ALWAYS }, keyOf);
    this.gathered = new Set(items);
    this.builtUntil = next ?? HASH_POSITIONS;
    return true;
  }

  /** Frees the indexes. With null, they are built again. */
  halt(reason: string | null): void {
    const { by, checks } = this.rule;
    this.haltReason = reason;
    this.all = by.map((fields) => new RowIndex(fields));
    this.checks = checks.map((numbers) => ({ numbers, sums: new ItemChecksums() }));
    this.builtUntil = 0;
    this.gathered = new Set();
  }

  /** Lets all indexes remember their items, so that no function runs on a row that leaves. */
  remember(): void {
    for (const index of this.all) index.remember();
    this.checks = [];
  }

  /** Why the indexes cannot be stored in a cache file now; null if they can. */
  get whyUnstorable(): string | null {
    if (!this.isBuilt) return 'they are not built';
    return this.all.some(({ remembers }) => remembers) ? 'an index depends on more than its rows' : null;
  }

  /** @throws Unstorable */
  freeze(state: FrozenState): void {
    if (this.whyUnstorable !== null) throw new Unstorable(this.whyUnstorable);
    state.value(this.all.map(({ listRows }) => listRows));
    for (const part of this.storedParts) part.freeze(state);
  }

  /** The map must be as it was at `freeze`, and must not change meanwhile. If this fails, call `halt(null)`. */
  *restore(): Loading {
    for (const [i, counts] of (yield* readValue<number[][]>()).entries()) Object.assign(this.all[i].listRows, counts);
    for (const part of this.storedParts) yield* part.restore();
    this.builtUntil = HASH_POSITIONS;
  }

  private get storedParts(): Pick<ItemChecksums, 'freeze' | 'restore'>[] {
    return [...this.all.flatMap(({ items, unlisted }) => [items, unlisted]), ...this.checks.map(({ sums }) => sums)];
  }

  /** Returns whether the user's code gives some rows the items that the restored indexes have for them. */
  probe(): boolean {
    const { map } = this.rows;
    return map.scanStored({ from: 0, limit: PROBED_ROWS, time: ALWAYS }, keyOf).items.every((text) => {
      const key = Buffer.from(text, 'latin1');
      if (this.rows.hides(key)) return true;
      const items = this.itemsOfStored(map.read(key, ALWAYS)!);
      if ('message' in items) return false;
      return this.checks.every(({ numbers, sums }) =>
        sums.replace(text, textsOf(items, numbers), textsOf(items, numbers)),
      );
    });
  }

  close(): void {
    for (const stop of this.stops) stop();
  }

  private follows(key: Buffer): boolean {
    if (this.rows.hides(key)) return false;
    return this.isBuilt || (hashPositionOf(key) < this.builtUntil && !this.gathered.has(key.toString('latin1')));
  }

  private itemsOfStored(stored: StoredEntry): Items | Failure {
    return this.rule.itemsOf(stored.key, stored.isInBlocks ? null : stored.valueText, stored.logTime);
  }

  private leave(stored: StoredEntry): void {
    if (stored.isHidden || !this.follows(stored.key) || this.all.every(({ remembers }) => remembers)) return;
    const items = this.itemsOfStored(stored);
    // A stopped call has no result to go by, and the next one might take as long.
    if ('message' in items) this.remember();
    else this.leaving = items;
  }

  /** An expired row that is overwritten has two changes, and leaves with the first. */
  private change(change: ViewChange): void {
    const { leaving, rule } = this;
    const entry = change.type === 'put' ? change.entry : null;
    const { key } = change.type === 'put' ? change.entry : change;
    this.leaving = null;
    if (!this.follows(key)) return;
    const next =
      entry &&
      (this.given ?? rule.itemsOf(key, blocksOf(entry) === undefined ? entry.value.toString() : null, entry.logTime));
    const isStopped = next !== null && 'message' in next;
    this.replace(key.toString('latin1'), leaving, isStopped ? rule.by.map(() => ({ prefixes: [], lists: 0 })) : next);
  }

  private replace(key: string, former: Items | null, next: Items | null): void {
    const { all, rule } = this;
    for (const check of this.checks) {
      const { numbers, sums } = check;
      if (sums.replace(key, textsOf(former, numbers), textsOf(next, numbers))) continue;
      if (rule.reportImpure === undefined) {
        this.halt(null);
        return this.remember();
      }
      this.checks = this.checks.filter((other) => other !== check);
      for (const number of numbers) all[number].remember();
      rule.reportImpure(numbers[0], key);
    }
    for (let i = 0; i < all.length; i++) all[i].change(key, former && former[i], next && next[i]);
  }
}
