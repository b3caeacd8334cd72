import { TidelineError, asLogTime, type ByteWriter, type LogTime } from '#kernel';
import {
  FillingPage,
  SortedBytes,
  blocksOf,
  isHuge,
  keyStartOf,
  latin1Of,
  prefixOf,
  type ApplyResult,
  type Entry,
  type KeyCommand,
  type MapView,
  type PageBounds,
  type PagedEntry,
  type Position,
  type ScanPage,
} from '#maps';
import { writeFound, writeNotAnswered } from '#wire';
import type { FieldLists, RowReader } from '../queries/fields.js';
import type { Indexes, Items } from '../queries/indexes.js';
import { PartitionSearch, type ChangedRows, type SearchedRows } from '../queries/partition-search.js';
import type { FindSelection, ListedSelection, Selection } from '../queries/selection.js';
import type { FormerEntries, FormerEntry, PinOfEntries } from './former-entries.js';
import type { IndexedTable } from './indexed-table.js';
import { walkRange } from './sorted-range.js';

const ALWAYS = asLogTime(0);
const NO_VALUE = Buffer.alloc(0);
/** A query or a scan goes through all changed keys in one turn, in which the host applies no write. */
const CHANGED_KEYS_MAX = 50_000;
/** The heap of one key in a pin's own map. */
const KEY_BYTES = 48;

export const pinLost = (why: string): TidelineError => new TidelineError('pin-lost', why);

/** Returns the text of a row, which is empty for a large collection. */
const textOfEntry = (entry: Entry): string => (blocksOf(entry) === undefined ? entry.value.toString() : '');

/**
 * One partition of a view as it was at a pin. It reads the present table, except for the keys that have changed since. Every read judges
 * expiry by the pin's time. Call `catchUp` in the turn of each read.
 */
export class PinnedTable implements SearchedRows, ChangedRows, PinOfEntries {
  readonly table: IndexedTable;
  readonly map: MapView;
  readonly readRow: RowReader;
  readonly changed: ChangedRows = this;
  readonly start: number;
  readonly release: () => void;
  private readonly formers = new Map<string, FormerEntry>();
  /** The position in `all` up to which `formers` has the entries, and those up to which `prepareStep` has worked. */
  private seen: number;
  private readonly prepared: { rows: number; items: number };

  /** Pins the table's present state until `release` is called. */
  constructor(
    private readonly all: FormerEntries,
    readonly position: Position,
  ) {
    this.table = all.table;
    this.map = all.table.map;
    this.readRow = all.table.readRow;
    this.start = all.end;
    this.seen = all.end;
    this.prepared = { rows: all.end, items: all.end };
    this.release = all.pin(this);
  }

  get bytes(): number {
    return this.formers.size * KEY_BYTES;
  }

  get fields(): Indexes | null {
    return this.table.fields;
  }

  get unique(): FieldLists {
    return this.table.unique;
  }

  get reservedPrefix(): string | null {
    return this.table.reservedPrefix;
  }

  /** Takes note of the changes since the last read. */
  catchUp(): this {
    const { all, formers, bytes } = this;
    for (; this.seen < all.end; this.seen++) {
      const former = all.at(this.seen);
      if (!formers.has(former.key)) formers.set(former.key, former);
    }
    all.bytes += this.bytes - bytes;
    return this;
  }

  /** The number of former entries on which this selection may have to run the user's code. */
  unpreparedFor({ kind }: Selection): number {
    if (kind === 'scan' || !this.all.has(this)) return 0;
    return this.all.end - this.prepared[kind === 'find' ? 'rows' : 'items'];
  }

  /** Does that work for one entry, so that the host can spread it over several turns. Returns false if there was none left. */
  prepareStep(selection: Selection): boolean {
    if (this.unpreparedFor(selection) === 0) return false;
    const { key } = this.all.at(this.prepared[selection.kind === 'find' ? 'rows' : 'items']++);
    this.catchUp();
    if (selection.kind !== 'find') this.itemsOf(key);
    else {
      this.formerRowOf(key);
      this.presentRowOf(key);
    }
    return true;
  }

  /* ---- reads of keys ---- */

  get(key: Buffer): Entry | null {
    const text = latin1Of(key);
    return this.has(text) ? (this.keptOf(text)?.entry ?? null) : this.table.get(key, this.position.logTime);
  }

  /** A search asks only for keys that have not changed. */
  textOf(key: Buffer, time: LogTime): string | null {
    return this.table.textOf(key, time);
  }

  writeFound(keys: readonly Buffer[], _time: LogTime, bytesMax: number, writer: ByteWriter): void {
    const end = writer.position + bytesMax;
    for (const key of keys) {
      const entry = writer.position < end ? this.get(key) : null;
      const isTooLarge = entry !== null && isHuge(blocksOf(entry)?.length ?? 0);
      if (writer.position >= end || isTooLarge) writeNotAnswered(writer);
      else writeFound(writer, entry);
    }
  }

  readCommands(commands: readonly KeyCommand[]): ApplyResult[] {
    const { map, position } = this;
    return map.readCommands(commands, position.logTime, (key) => {
      const text = latin1Of(key);
      return this.has(text) ? (this.keptOf(text)?.state ?? null) : map.copies([key], position.logTime)[0];
    });
  }

  /** Returns the entry of a changed key, if that was live at the pin. */
  private keptOf(key: string): FormerEntry['kept'] {
    const kept = this.formers.get(key)?.kept ?? null;
    return kept !== null && (kept.entry.expiresAt ?? Infinity) > this.position.logTime ? kept : null;
  }

  /* ---- queries ---- */

  search(selection: FindSelection, bounds: PageBounds & { readonly view: string }): PartitionSearch {
    return new PartitionSearch(this, selection, { ...bounds, time: this.position.logTime });
  }

  has(key: string): boolean {
    return this.formers.has(key);
  }

  /** @throws TidelineError `pin-lost` */
  keys(): Iterable<string> {
    if (this.formers.size <= CHANGED_KEYS_MAX) return this.formers.keys();
    throw pinLost(`more than ${CHANGED_KEYS_MAX} keys of one partition have changed since the moment`);
  }

  formerRowOf(key: string): { readonly row: unknown } | null {
    const entry = this.keptOf(key)?.entry;
    if (entry === undefined) return null;
    return (this.formers.get(key)!.parsed ??= { row: this.readRow(entry.key, textOfEntry(entry)) });
  }

  presentRowOf(key: string): { readonly row: unknown } | null {
    const former = this.formers.get(key)!;
    const bytes = former.kept?.entry.key ?? Buffer.from(key, 'latin1');
    const text = this.table.textOf(bytes, ALWAYS);
    if (text === null) return null;
    if (former.present?.text !== text) former.present = { text, row: this.readRow(bytes, text) };
    return former.present;
  }

  /* ---- scans, lookups and ranges ---- */

  /** Merges the former entries into the pages of the present table. See `IndexedTable.page`. */
  page(selection: ListedSelection, bounds: PageBounds): ScanPage {
    const isSorted = selection.kind === 'range';
    const isBefore = (a: string, b: string): boolean => (isSorted && selection.descending ? a > b : a < b);
    const page = new FillingPage(bounds);
    const add = (entry: PagedEntry): boolean =>
      page.takes(entry.key.length, bounds.values ? entry.value.length : 0) && page.entries.push(entry) > 0;
    const cursors = this.formerCursorsOf(selection, bounds.after && latin1Of(bounds.after));
    let next = 0;
    /** Adds the former entries up to and including this cursor, or all with null. Returns false if the page is full. */
    const addFormers = (until: string | null): boolean => {
      for (; next < cursors.length && (until === null || !isBefore(until, cursors[next])); next++) {
        const cursor = cursors[next];
        const { entry } = this.keptOf(isSorted ? cursor.slice(keyStartOf(cursor)) : cursor)!;
        const { key, offset, logTime, expiresAt, contentType } = entry;
        const shown = bounds.values ? entry : { key, value: NO_VALUE, offset, logTime, expiresAt, contentType };
        if (!add(isSorted ? { ...shown, place: Buffer.from(cursor, 'latin1') } : shown)) return false;
      }
      return true;
    };
    // The limit doubles, since a small one would take many pages to pass the changed keys.
    for (let { after } = bounds, limit = bounds.limit + 1; ; limit *= 2) {
      const present = this.table.page(selection, { ...bounds, after, limit, time: this.position.logTime });
      for (const entry of present.entries) {
        after = entry.place ?? entry.key;
        if (!this.has(latin1Of(entry.key)) && !(addFormers(latin1Of(after)) && add(entry))) return page.finish();
      }
      if (present.more && present.passed === undefined) continue;
      const isComplete = addFormers(present.passed === undefined ? null : latin1Of(present.passed));
      return isComplete && present.passed !== undefined
        ? { ...page.finish(), more: true, passed: present.passed }
        : page.finish();
    }
  }

  /** Returns the keys of the former entries that the selection has after the cursor, in its order. For a range, it returns their places. */
  private formerCursorsOf(selection: ListedSelection, after: string | null): string[] {
    const live = [...this.keys()].filter((key) => this.keptOf(key) !== null);
    const following = (keys: string[]): string[] => keys.filter((key) => after === null || key > after).sort();
    if (selection.kind === 'scan') {
      const prefix = latin1Of(selection.prefix);
      return following(live.filter((key) => key.startsWith(prefix)));
    }
    const number = this.table.indexes?.all.indexOf(this.table.indexOf(selection)) ?? -1;
    const prefixesOf = (key: string): readonly string[] => this.itemsOf(key)?.[number]?.prefixes ?? [];
    if (selection.kind === 'lookup') {
      const prefix = prefixOf(selection.value);
      return following(live.filter((key) => prefixesOf(key).includes(prefix)));
    }
    const places = new SortedBytes();
    for (const key of live) for (const prefix of prefixesOf(key)) places.add(prefix + key);
    const cursors: string[] = [];
    walkRange(places, selection, after, (place) => cursors.push(place) > 0);
    return cursors;
  }

  /** @throws TidelineError `pin-lost` */
  private itemsOf(key: string): Items | null {
    const { indexes } = this.table;
    const entry = this.keptOf(key)?.entry;
    if (entry === undefined || indexes === null) return null;
    const former = this.formers.get(key)!;
    const items = former.items ?? indexes.rule.itemsOf(entry.key, textOfEntry(entry) || null, entry.logTime);
    if ('message' in items) throw pinLost("an index's function had to be stopped");
    return (former.items = items);
  }
}
