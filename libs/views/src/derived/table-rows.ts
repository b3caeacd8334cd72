import type { FeedChange } from '#wire';
import type { DeclaredTopic } from '../topics/topic.js';
import type { StepFailures } from './dead-rows.js';
import type { DroppedChanges } from './dropped-changes.js';
import { areSameIn, canNarrow, narrowCopyOf, narrowed, type Fields } from './narrow-rows.js';
import { Operator, timed, type TimedRow } from './operator.js';
import { parseRow } from './rows.js';
import { isCopyable, type RowOrigin, type SharedRows } from './shared-rows.js';
import type { SourceRows } from './source-rows.js';
import type { ScannedEntry } from './source-scan.js';

/** The step that runs a topic's schema. */
export interface SchemaStep {
  readonly declared: DeclaredTopic;
  readonly check: (stored: unknown, key: string) => unknown;
  readonly failures: StepFailures;
  /** Is told of each change, and whether the new row is one that does not fit. */
  readonly noteFit: (key: string, isUnfit: boolean) => void;
}

export interface TableRowsOptions {
  /** Null if the chain names the table by a text, and so takes its JSON as it is. */
  readonly schema: SchemaStep | null;
  /** The fields that later steps read. */
  readonly fields: Fields;
  /** Selects the keys that this host needs; null: all. */
  readonly owns: ((key: string) => boolean) | null;
  readonly dropped: DroppedChanges;
  readonly shared: SharedRows | null;
  /** Whether other views read the source too. Otherwise nobody would ask for the rows of a change again. */
  readonly hasOtherReaders: boolean;
}

type Entry = FeedChange & Partial<ScannedEntry>;

/** Whether the schema meets a key's new row, or one that it has met before; see `StepFailures`. */
type SchemaCall = 'attempt' | 'repeat';

/** A whole row. If other views have it too, this one may only copy it. */
interface WholeRow {
  readonly row: unknown;
  readonly isShared: boolean;
}

/**
 * Makes a table's rows of the entries of its source: it parses each text, runs the topic's schema, and passes on only the needed fields.
 * It drops a change that leaves those as they were.
 *
 * A source that comes by a feed keeps its rows whole, since a left-out row is listed whole, and a feed cannot give it again.
 */
export class TableRows extends Operator {
  private readonly origin: RowOrigin;
  private fields: Fields = null;
  /** Whether a row that is this view's own is passed on as it is. */
  private passesWideRows = false;

  constructor(
    private readonly source: SourceRows,
    private readonly options: TableRowsOptions,
  ) {
    super([source]);
    this.origin = options.schema?.declared ?? source.planned.view;
    this.isSource = options.schema === null;
  }

  override connect(): void {
    this.givesFormer = this.canGet = this.hasTableRows = this.source.canGet;
    if (this.hasTableRows) this.fields = this.options.fields;
    this.passesWideRows = this.sinks.length === 1 && this.sinks[0].takesWideRows === true;
  }

  /** Takes a key's new entry. `former` is null if the key had no row. */
  take(key: string, entry: Entry | null, former: Entry | null): void {
    const { schema, dropped, shared, hasOtherReaders } = this.options;
    // An entry that is written again unchanged meets the schema again, which shows whether that is pure.
    const isKept = hasOtherReaders && !dropped.isRewriting;
    const before = former !== null && this.passesFormer ? this.repeated(key, former, isKept) : undefined;
    schema?.failures.clear(key);
    const now = entry === null ? undefined : this.rowOf(key, entry, 'attempt', isKept);
    schema?.noteFit(key, now === undefined && schema.failures.has(key));
    if (entry === null) shared?.forget(this.origin, key);
    if (before && now && this.areSame(before, now) && dropped.drops()) return;
    this.emit(key, now && this.own(now), entry?.logTime ?? null, before && timed(this.own(before), former!.logTime));
  }

  override get(key: string): TimedRow | undefined {
    const entry = this.source.entryOf(key);
    const whole = entry && this.repeated(key, entry, true);
    return whole ? timed(this.own(whole), entry.logTime) : undefined;
  }

  override wholeRowOf(key: string): unknown {
    const entry = this.hasTableRows ? this.source.entryOf(key) : null;
    if (entry === null) return undefined;
    const { schema } = this.options;
    const stored = parseRow(entry.value!);
    return schema === null ? stored : schema.failures.peek(key, { row: stored, time: entry.logTime }, schema.check);
  }

  /** Returns the fields that are passed on of this row. */
  private fieldsOf({ row, isShared }: WholeRow): Fields {
    const { fields } = this;
    return fields === null || isShared || this.isSource || canNarrow(row, fields) ? fields : null;
  }

  private areSame(before: WholeRow, now: WholeRow): boolean {
    const fields = this.fieldsOf(before);
    return fields !== null && this.fieldsOf(now) !== null && areSameIn(fields, before.row, now.row);
  }

  private own(whole: WholeRow): unknown {
    if (whole.isShared) return narrowCopyOf(whole.row, this.fields);
    return this.passesWideRows ? whole.row : narrowed(whole.row, this.fieldsOf(whole));
  }

  /** Returns the row of an entry that has been taken before. @throws Drift */
  private repeated(key: string, entry: Entry, isKept: boolean): WholeRow | undefined {
    return this.options.schema?.failures.has(key) ? undefined : this.rowOf(key, entry, 'repeat', isKept);
  }

  /** Returns undefined if the entry gives no row. With `isKept`, the row is looked for among the host's shared rows, and left there. */
  private rowOf(key: string, entry: Entry, call: SchemaCall, isKept: boolean): WholeRow | undefined {
    const { origin } = this;
    const { schema, owns } = this.options;
    // A scan meets each row once, so it shares its rows only with the scans that get the same page.
    const { readers = 0 } = entry;
    const shared = isKept && readers === 0 ? this.options.shared : null;
    const known = entry.origin === origin ? entry.row : shared?.get(origin, key, entry.value!);
    const stored = known === undefined ? this.source.parse(key, entry) : null;
    if (stored === undefined || owns?.(key) === false) return undefined;
    if (known !== undefined) return { row: known, isShared: true };
    const wantsShared = shared !== null || readers > 1;
    const made =
      schema === null
        ? { row: stored, isShared: wantsShared }
        : checkedRowOf(schema, key, { row: stored, time: entry.logTime }, { call, wantsShared });
    if (made?.isShared !== true) return made;
    if (shared !== null) shared.set(origin, key, entry.value!, made.row);
    else {
      entry.origin = origin;
      entry.row = made.row;
    }
    return made;
  }
}

/** Runs the schema. A result that depends on the clock is not shared, since each view must learn that it reads the time. @throws Drift */
const checkedRowOf = (
  { check, failures }: SchemaStep,
  key: string,
  stored: TimedRow,
  { call, wantsShared }: { readonly call: SchemaCall; readonly wantsShared: boolean },
): WholeRow | undefined => {
  const work = (json: unknown): WholeRow => {
    const { timeReads } = failures;
    const row = check(json, key);
    return { row, isShared: wantsShared && isCopyable(row, json) && failures.timeReads === timeReads };
  };
  return call === 'attempt' ? failures.attempt(key, stored.row, stored.time, work) : failures.repeat(key, stored, work);
};
