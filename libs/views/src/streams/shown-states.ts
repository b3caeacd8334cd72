import { JSON_TYPE, type LogTime } from '#kernel';
import {
  MapView,
  type ApplyResult,
  type Entry,
  type KeyCommand,
  type PageBounds,
  type ScanPage,
  type ViewChange,
  type ViewChangeListener,
} from '#maps';
import { IndexedTable, projectionMapOptions } from '../projection/indexed-table.js';
import type { ListedSelection } from '../queries/selection.js';
import { isTable, shownEntry } from './stored-states.js';

/** The states of one partition of a stream as its readers see them: all in JSON. */
export class ShownStates extends IndexedTable {
  /** Each of these tells one listener of the large states that have changed in this turn. */
  private readonly untold = new Set<() => void>();

  override get(key: Buffer, time: LogTime): Entry | null {
    const entry = super.get(key, time);
    return entry && shownEntry(entry);
  }

  override textOf(key: Buffer, time: LogTime): string | null {
    return this.get(key, time)?.value.toString() ?? null;
  }

  override page(selection: ListedSelection, bounds: PageBounds): ScanPage {
    const page = super.page(selection, bounds);
    return { ...page, entries: page.entries.map(shownEntry) };
  }

  /** Answers the commands of Redis clients. They run on a map that has the JSON of the tables among their keys. */
  override readCommands(commands: readonly KeyCommand[], time: LogTime): ApplyResult[] {
    const keys = commands.flatMap(({ key, args }) => [key, ...args]);
    const entries = keys.flatMap((key) => this.map.get(key, time) ?? []);
    if (!entries.some(isTable)) return this.map.readCommands(commands, time);
    const shown = new MapView(projectionMapOptions({ archive: false }));
    for (const { key, value, expiresAt, ...at } of entries.map(shownEntry).sort((a, b) => a.logTime - b.logTime)) {
      const ttlMs = expiresAt === null ? null : expiresAt - at.logTime;
      shown.set(key, { value, ttlMs, contentType: JSON_TYPE, isComputed: false }, at);
    }
    return shown.readCommands(commands, time);
  }

  /** A listener hears of a table once in each turn, since it may read the whole state. */
  override onChange(listener: ViewChangeListener, prefix?: Uint8Array): () => void {
    const tables = new Map<string, Entry>();
    const tell = (): void => {
      this.untold.delete(tell);
      for (const [name, entry] of tables) {
        tables.delete(name);
        listener({ type: 'put', entry: shownEntry(entry) });
      }
    };
    const stop = super.onChange((change: ViewChange) => {
      const isHeld = change.type === 'put' && isTable(change.entry);
      const { key } = change.type === 'put' ? change.entry : change;
      if (tables.size > 0) tables.delete(key.toString('latin1'));
      if (!isHeld) return listener(change);
      tables.set(key.toString('latin1'), change.entry);
      this.untold.add(tell);
    }, prefix);
    return () => {
      tables.clear();
      stop();
    };
  }

  /** Must be called after the stream has applied something, before anybody sees its new offset. */
  endTurn(): void {
    for (const tell of this.untold) tell();
  }
}
