import { asLogTime } from '#kernel';
import {
  HASH_POSITIONS,
  ItemChecksums,
  LargeMap,
  blocksOf,
  hashPositionOf,
  type MapView,
  type StoredEntry,
  type ViewChange,
} from '#maps';
import { FieldIndex, itemsOfRow, type RowItems } from './field-index.js';
import { readJsonRow, type FieldLists, type RowReader } from './fields.js';

/** Keys that are gathered at a time while the indexes are built. */
const BUILD_KEYS = 1000;
/** Expired rows are indexed too. They leave the indexes when they leave the map. */
const ALWAYS = asLogTime(0);
/** The heap of a row's remembered items in one index, beside their texts. */
const REMEMBERED_BYTES = 160;

/** The items of one row in each index. */
type Items = readonly RowItems[];

export interface IndexedRows {
  readonly map: MapView;
  hides(key: Uint8Array): boolean;
}

const textsOf = (items: Items | null): string[] | null =>
  items && items.flatMap(({ prefixes, lists }, i) => [`${i} ${lists}`, ...prefixes.map((prefix) => i + prefix)]);

const bytesOf = (items: Items | null): number =>
  items?.reduce((sum, { prefixes }) => sum + REMEMBERED_BYTES + 2 * prefixes.join().length, 0) ?? 0;

/**
 * The indexes of `by` in one partition. They are not replicated, but built from the rows in the order of their hashes. The map may change
 * meanwhile: the indexes follow the changes of the rows that they have.
 *
 * A row's items are not kept by key, but computed again from the row that leaves. A schema may give that row other fields than before, as a
 * generated default does. A checksum shows this, and the indexes are then built once more and remember their items.
 */
export class FieldIndexes {
  all: readonly FieldIndex[] = [];
  /** Why the indexes have given up their memory; null if they have not. */
  haltReason: string | null = null;
  /** The rows before this hash position are indexed, except for those in `gathered`. */
  private builtUntil = 0;
  private gathered = new Set<string>();
  /** Null if no code of the user's reads the rows. */
  private known: ItemChecksums | LargeMap<Items> | null = null;
  private rememberedBytes = 0;
  private leaving: Items | null = null;
  private readonly stops: readonly (() => void)[];

  constructor(
    private readonly rows: IndexedRows,
    readonly by: FieldLists,
    private readonly read: RowReader,
  ) {
    this.halt(null);
    if (rows.map.entries === 0) this.builtUntil = HASH_POSITIONS;
    this.stops = [rows.map.onLeaving((entry) => this.leave(entry)), rows.map.onChange((change) => this.change(change))];
  }

  get bytes(): number {
    const known = this.known instanceof ItemChecksums ? this.known.bytes : this.rememberedBytes;
    return this.all.reduce((sum, { items, unlisted }) => sum + items.bytes + unlisted.bytes, known);
  }

  get heapBytes(): number {
    const known = this.known instanceof ItemChecksums ? this.known.heapBytes : this.rememberedBytes;
    return this.all.reduce((sum, { items, unlisted }) => sum + items.heapBytes + unlisted.heapBytes, known);
  }

  get isBuilt(): boolean {
    return this.builtUntil === HASH_POSITIONS && this.gathered.size === 0;
  }

  get isBuilding(): boolean {
    return !this.isBuilt && this.haltReason === null;
  }

  get builtPercent(): number {
    return Math.floor((99 * this.builtUntil) / HASH_POSITIONS);
  }

  /** Indexes one more row, or gathers some. Returns false if there is nothing to do. */
  buildStep(): boolean {
    const { map } = this.rows;
    for (const text of this.gathered) {
      this.gathered.delete(text);
      const key = Buffer.from(text, 'latin1');
      const stored = map.read(key, ALWAYS);
      if (stored !== null && !this.rows.hides(key)) this.replace(text, null, this.itemsOfStored(stored));
      return true;
    }
    if (!this.isBuilding) return false;
    const { items, next } = map.scanStored({ from: this.builtUntil, limit: BUILD_KEYS, time: ALWAYS }, (stored) =>
      stored.chunk.toString('latin1', stored.keyStart, stored.keyEnd),
    );
    this.gathered = new Set(items);
    this.builtUntil = next ?? HASH_POSITIONS;
    return true;
  }

  /** Frees the indexes. With null, they are built again. */
  halt(reason: string | null): void {
    this.haltReason = reason;
    this.restart(this.read === readJsonRow ? null : new ItemChecksums());
  }

  close(): void {
    for (const stop of this.stops) stop();
  }

  private restart(known: FieldIndexes['known']): void {
    this.all = this.by.map((fields) => new FieldIndex(fields));
    this.builtUntil = 0;
    this.gathered = new Set();
    this.known = known;
    this.rememberedBytes = 0;
  }

  private follows(key: Buffer): boolean {
    if (this.rows.hides(key)) return false;
    return this.isBuilt || (hashPositionOf(key) < this.builtUntil && !this.gathered.has(key.toString('latin1')));
  }

  /** Only a collection is stored in blocks, and it has no fields. */
  private itemsOf(key: Buffer, text: string | null): Items {
    const row = text === null ? undefined : this.read(key, text);
    return this.by.map((fields) => itemsOfRow(fields, row));
  }

  private itemsOfStored(stored: StoredEntry): Items {
    return this.itemsOf(stored.key, stored.isInBlocks ? null : stored.valueText);
  }

  private leave(stored: StoredEntry): void {
    if (stored.isHidden || !this.follows(stored.key)) return;
    const { known } = this;
    this.leaving = known instanceof LargeMap ? known.get(stored.key.toString('latin1'))! : this.itemsOfStored(stored);
  }

  /** An expired row that is overwritten has two changes, and leaves with the first. */
  private change(change: ViewChange): void {
    const { leaving } = this;
    const entry = change.type === 'put' ? change.entry : null;
    const { key } = change.type === 'put' ? change.entry : change;
    this.leaving = null;
    if (!this.follows(key)) return;
    const next = entry && this.itemsOf(key, blocksOf(entry) === undefined ? entry.value.toString() : null);
    this.replace(key.toString('latin1'), leaving, next);
  }

  private replace(key: string, former: Items | null, next: Items | null): void {
    const { all, known } = this;
    if (known instanceof LargeMap) {
      if (next === null) known.delete(key);
      else known.set(key, next);
      this.rememberedBytes += bytesOf(next) - bytesOf(former);
    } else if (known?.replace(key, textsOf(former), textsOf(next)) === false) return this.restart(new LargeMap());
    for (let i = 0; i < all.length; i++) all[i].change(key, former && former[i], next && next[i]);
  }
}
