import { blocksOf, type StoredEntry, type ViewChange } from '#maps';
import type { FlushRequest, Flushed, RowChange } from '#wire';
import type { IndexedRows } from './indexes.js';
import { fieldIn, type RowReader } from './fields.js';

/** The most characters of a row's fields in a change. Longer ones are sent as unknown. */
const CHANGED_FIELDS_CHARS_MAX = 16 * 1024;

export interface RowListener {
  readonly fields: readonly string[];
  readonly streamId?: string | undefined;
  take(change: RowChange): void;
  /** Called for each request to flush the listener's stream, also for a repeated one. */
  flush(number: number, flushed: Flushed): void;
  /** Called when the rows get another reader, which may change them all. */
  restart(): void;
}

/** Null stands for no row. */
type Version = { readonly row: unknown } | null;

/** Returns a JSON value of the same form. No condition looks into an object. */
const comparableOf = (value: unknown): unknown =>
  value instanceof Date || ['string', 'number', 'boolean'].includes(typeof value)
    ? value
    : value === null || value === undefined
      ? null
      : {};

/** The empty text stands for unknown fields, with which the row may concern any query. */
const textOf = (version: Version, fields: readonly string[], { problemIn }: RowReader): string | null => {
  if (version === null) return null;
  if (problemIn?.(version.row, fields)) return '';
  const members = fields.map((field) => {
    const value = fieldIn(version.row, field);
    return [field, Array.isArray(value) ? value.map(comparableOf) : comparableOf(value)];
  });
  const text = JSON.stringify(Object.fromEntries(members));
  return text.length > CHANGED_FIELDS_CHARS_MAX ? '' : text;
};

/** Tells listeners some fields of each changed row of a partition, before and after the change. A row is parsed once for all of them. */
export class RowChanges {
  private readonly listeners = new Set<RowListener>();
  private needsRows = false;
  private leaving: Version = null;
  private stops: readonly (() => void)[] = [];

  constructor(private readonly rows: IndexedRows & { readonly readRow: RowReader }) {}

  /** Returns a function that removes the listener. */
  add(listener: RowListener): () => void {
    const { listeners } = this;
    const { map } = this.rows;
    if (listeners.size === 0)
      this.stops = [map.onLeaving((entry) => this.leave(entry)), map.onChange((change) => this.change(change))];
    listeners.add(listener);
    this.needsRows ||= listener.fields.length > 0;
    return () => {
      if (!listeners.delete(listener)) return;
      this.needsRows = [...listeners].some(({ fields }) => fields.length > 0);
      if (listeners.size === 0) for (const stop of this.stops) stop();
    };
  }

  restart(): void {
    for (const listener of this.listeners) listener.restart();
  }

  flush({ streamId, number }: FlushRequest, flushed: Flushed): void {
    for (const listener of this.listeners) if (listener.streamId === streamId) listener.flush(number, flushed);
  }

  private leave(stored: StoredEntry): void {
    if (stored.isHidden || this.rows.hides(stored.key)) return;
    const isRead = this.needsRows && !stored.isInBlocks;
    this.leaving = { row: isRead ? this.rows.readRow(stored.key, stored.valueText) : undefined };
  }

  /** An expired row that is overwritten has two changes, and leaves with the first. */
  private change(change: ViewChange): void {
    const { leaving } = this;
    const entry = change.type === 'put' ? change.entry : null;
    const { key } = change.type === 'put' ? change.entry : change;
    this.leaving = null;
    if (this.rows.hides(key)) return;
    const isRead = this.needsRows && entry !== null && blocksOf(entry) === undefined;
    const next = entry && { row: isRead ? this.rows.readRow(key, entry.value.toString()) : undefined };
    // The key is copied, so that a change that waits keeps no value in memory.
    const copy = Buffer.from(key);
    const { readRow } = this.rows;
    for (const listener of this.listeners) {
      const { fields } = listener;
      listener.take({ key: copy, before: textOf(leaving, fields, readRow), after: textOf(next, fields, readRow) });
    }
  }
}
