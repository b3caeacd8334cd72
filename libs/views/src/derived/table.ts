/* oxlint-disable typescript/unbound-method -- A method is passed only to find its caller in a stack trace. */
import { DECLARED_AT, placeOfCaller } from '../boundary/places.js';
import { noteUnknownOptions, type OptionNames } from '../boundary/unknown-options.js';
import type { IndexNames } from '../projection/index-names.js';
import type { Indexed } from '../queries/query-types.js';
import type { Aggregate } from './aggregate-calls.js';
import { checkView } from './chain-checks.js';
import type {
  AggregateCall,
  AggregateStep,
  ChainStep,
  DerivedViewOptions,
  JoinStep,
  RowFunction,
  RowStep,
  TimeBounds,
  ValueJoinStep,
  ViewStep,
  WindowOptions,
} from './steps.js';

/** The values by which rows are grouped. */
export type GroupFields = Readonly<Record<string, string | number | boolean | Date | null>>;

export type Aggregates<Row, Context> = Readonly<Record<string, Aggregate<Row, unknown, Context>>>;
// These two are not exported, so that an application's declaration files spell them out and need no name for them.
type Results<Columns> = {
  [Name in keyof Columns]: Columns[Name] extends Aggregate<never, infer Result, never> ? Result : never;
};
type Flat<Fields> = { -readonly [Name in keyof Fields]: Fields[Name] };
/** A row that has these fields and the results of these aggregates. */
export type Aggregated<Fields, Columns> = Flat<Fields & Results<Columns>>;
type NoFields = Record<never, never>;
interface WindowFields {
  /** ISO 8601, in UTC. */
  readonly windowStart: string;
}

const WINDOW_OPTIONS: OptionNames<WindowOptions> = {
  sizeMs: true,
  everyMs: true,
  timeZone: true,
  at: true,
  keepMs: true,
};
const VIEW_OPTIONS: OptionNames<DerivedViewOptions & Indexed> = {
  name: true,
  version: true,
  from: true,
  dates: true,
  by: true,
  indexes: true,
  sorted: true,
  onError: true,
  pairsMax: true,
  partitioned: true,
  publishTo: true,
};

/** The type of the rows of a table or a derived view. */
export type RowOf<Rows> = Rows extends Table<infer Row> ? Row : never;

/** A derived view whatever its rows, as it is registered with a node. */
export interface AnyDerivedView {
  readonly step: ViewStep;
}

/** Rows in groups or windows, which wait for their aggregates. */
export class Groups<Row, Context, Fields> {
  constructor(private readonly parts: Pick<AggregateStep, 'input' | 'fields' | 'window'>) {}

  /** One row per group, keyed by the fields' texts joined with `/`. */
  groupBy<More extends GroupFields>(fields: (row: Row, context: Context) => More): Groups<Row, Context, More & Fields> {
    if (this.parts.fields !== undefined) throw new TypeError('groupBy is called once, with all fields');
    return new Groups({ ...this.parts, fields: fields as RowFunction });
  }

  /** One row per group and window. The window's start ends the key. */
  window(options: WindowOptions<Row, Context>): Groups<Row, Context, Fields & WindowFields> {
    if (this.parts.window !== undefined) throw new TypeError('window is called once');
    noteUnknownOptions('window', this.window, options, WINDOW_OPTIONS);
    return new Groups({ ...this.parts, window: options as WindowOptions });
  }

  /**
   * One row for each group or window, with its fields and a column for each aggregate. Aggregates skip null and undefined, except that
   * `collect` keeps null. Without any input, `countDistinct` is 0, `top` and `collect` are empty, and the others but `count` are null. A
   * number that is not finite leaves its row out. For events, a group's partial result has at most 1 MiB, without the values of
   * `countDistinct`, `collect` and `percentile`.
   */
  aggregate<Columns extends Aggregates<Row, Context>>(columns: Columns): Table<Flat<Fields & Results<Columns>>> {
    return new Table({ kind: 'aggregate', ...this.parts, aggregates: columns as Record<string, AggregateCall> });
  }
}

/** The calls that tables and events have in common. */
export abstract class Rows<Row, Context> {
  constructor(readonly step: ChainStep) {}

  /**
   * One row per group, keyed by the fields' texts joined with `/`. With several fields, `/` and `%` in a text become `%2F` and `%25`;
   * `groupKey` makes such a key for a join. A field that is undefined leaves the row out.
   *
   * - Null has the key `null`, the empty text the key `""`, and a date its ISO text. A join by the field's value finds the group of
   *   every text, and not that of null; `groupKey({ field: null })` finds that.
   * - `1` and `'1'` are two groups. While both exist, the text's key gets `%~` and a number, as in `1%~2`, and a join finds the other
   *   group. A single field must not end like that.
   */
  groupBy<Fields extends GroupFields>(fields: (row: Row, context: Context) => Fields): Groups<Row, Context, Fields> {
    return this.whole().groupBy(fields);
  }

  /** One row per window, keyed by its start. */
  window(options: WindowOptions<Row, Context>): Groups<Row, Context, WindowFields> {
    noteUnknownOptions('window', this.window, options, WINDOW_OPTIONS);
    return new Groups({ input: this.step, fields: undefined, window: options as WindowOptions });
  }

  /**
   * One row for everything, under the key `all`. While there are no rows, a view of it is empty. A join or a union gets SQL's row even then:
   * counts are 0, `top` and `collect` are empty, and the other columns are null, whatever their types say.
   */
  aggregate<Columns extends Aggregates<Row, Context>>(columns: Columns): Table<Flat<Results<Columns>>> {
    return this.whole().aggregate(columns);
  }

  private whole(): Groups<Row, Context, NoFields> {
    return new Groups({ input: this.step, fields: undefined, window: undefined });
  }

  protected followedBy(kind: RowStep['kind'], apply: (row: Row, context: Context) => unknown): RowStep {
    return { kind, input: this.step, apply: apply as RowFunction };
  }
}

/** A value that stands for a key by its text. A date has its ISO text, which is also the key of its group. */
export type ForeignKey = string | number | boolean | Date | null | undefined;

type JoinField = string | number | bigint | boolean | Date | null | undefined;
/**
 * The value on which `joinMany` and `whereExists` match rows. An array stands for several columns, which must all be equal. Values are
 * compared by their texts, so the number 7 matches the text `'7'` of a `bigint` column. Null and undefined match nothing, as in SQL.
 */
export type JoinValue = JoinField | readonly [JoinField, ...JoinField[]] | readonly JoinField[];
/** The values of the other side that can equal one of the first: a date equals only a date, and an array only one of its length. */
type ValueLike<Value> =
  | (Value extends readonly unknown[]
      ? { readonly [At in keyof Value]: ValueLike<NonNullable<Value[At]>> }
      : Value extends Date
        ? Date
        : Exclude<JoinField, Date>)
  | null
  | undefined;

/**
 * Rows by key, which follow the changes of their sources. All functions must be pure. `Date` gives one the time of its entry, or the later
 * one of a join, and never the present: `during` compares with that. Reading the clock is reported for a row of an aggregate, which has no
 * time, and for a row from PostgreSQL, whose time is only that of its arrival.
 */
export class Table<Row> extends Rows<Row, string> {
  /** Keeps the rows for which `keeps` returns a truthy value. */
  filter<Kept extends Row>(keeps: (row: Row, key: string) => row is Kept): Table<Kept>;
  filter(keeps: (row: Row, key: string) => unknown): Table<Row>;
  filter(keeps: (row: Row, key: string) => unknown): Table<Row> {
    return new Table(this.followedBy('filter', keeps));
  }

  /**
   * Keeps each row while log time is at or after its `from`, and before its `until`. It stands for a `WHERE` with `now()`: "the last 30 days"
   * is `during((visit) => ({ until: visit.at.getTime() + 30 * DAY }))`, and "overdue" is `during((invoice) => ({ from: invoice.due }))`.
   *
   * - Rows enter and leave without any write. A default read is exact. Watches, `live` and `publishTo` follow within about a second.
   * - Time that passes costs only the rows that cross a bound. The view keeps the key of each row that has a bound ahead. It also keeps a
   *   row that has yet to enter, if that row comes from an aggregate, `flatMap` or another node.
   * - A bound of another type, such as a text or an invalid `Date`, leaves its row out, and is reported.
   */
  during(bounds: (row: Row, key: string) => TimeBounds): Table<Row> {
    return new Table({ kind: 'during', input: this.step, bounds: bounds as RowFunction });
  }

  /** Replaces each row, under the same key. */
  map<Next>(change: (row: Row, key: string) => Next): Table<Next> {
    return new Table(this.followedBy('map', change));
  }

  /** The items of a row get its key followed by `/0`, `/1` and so on. A row has at most 100,000. */
  flatMap<Next>(items: (row: Row, key: string) => readonly Next[]): Table<Next> {
    return new Table(this.followedBy('flatMap', items));
  }

  /**
   * Combines each row with the row of `other` whose key `on` returns. A row without one gives none. To join events with a table, aggregate
   * them by the foreign key first, or use a stream's `lookup`. A change of a row of `other` combines all its partners again if `combine`
   * reads a changed field. A function that spreads the row, returns it or passes it on counts as reading all fields.
   */
  join<Other, Next>(
    other: Table<Other>,
    on: (row: Row, key: string) => ForeignKey,
    combine: (row: Row, other: Other, key: string) => Next,
  ): Table<Next> {
    return new Table({ kind: 'join', input: this.step, other: other?.step, on, combine } as JoinStep);
  }

  /** Joins like `join`, and combines a row that has no partner with null. */
  leftJoin<Other, Next>(
    other: Table<Other>,
    on: (row: Row, key: string) => ForeignKey,
    combine: (row: Row, other: Other | null, key: string) => Next,
  ): Table<Next> {
    return new Table({ kind: 'leftJoin', input: this.step, other: other?.step, on, combine } as JoinStep);
  }

  /**
   * Combines each row with every row of `other` that has the same value, as SQL's `JOIN … ON`. Both sides may have any number of rows with
   * one value, but the view halts while a value has more than `pairsMax` pairs. Where the value is the key of `other`, `join` is cheaper.
   *
   * The key of a result is that of the row, `/`, and that of its partner, written as by `groupKey`, so a further `joinMany` escapes the `/`.
   * To choose other keys, go on with a `groupBy` of the fields that tell the rows apart, `.aggregate({ rows: collect((row) => row) })` and
   * `.map(({ rows }) => rows[0])`. In a partitioned view, each host reads and indexes both tables whole.
   */
  joinMany<Other, Value extends JoinValue, Next>(
    other: Table<Other>,
    on: (row: Row, key: string) => Value,
    otherOn: (other: Other, key: string) => ValueLike<NonNullable<Value>>,
    combine: (row: Row, other: Other, key: string, otherKey: string) => Next,
  ): Table<Next> {
    return joinedOnValues('joinMany', this, other, { on, otherOn, combine });
  }

  /** Joins like `joinMany`, and combines a row that has no partner with null. The key of that result ends with the `/`. */
  leftJoinMany<Other, Value extends JoinValue, Next>(
    other: Table<Other>,
    on: (row: Row, key: string) => Value,
    otherOn: (other: Other, key: string) => ValueLike<NonNullable<Value>>,
    combine: (row: Row, other: Other | null, key: string, otherKey: string | null) => Next,
  ): Table<Next> {
    return joinedOnValues('leftJoinMany', this, other, { on, otherOn, combine });
  }

  /**
   * Keeps the rows whose value some row of `other` has, as SQL's `EXISTS`. They keep their keys. Without `otherOn`, the value is the key
   * of a row of `other`, as for `join`. A write to `other` costs little unless it adds the first row with a value or removes the last.
   */
  whereExists<Other, Value extends JoinValue>(
    other: Table<Other>,
    on: (row: Row, key: string) => Value,
    otherOn: (other: Other, key: string) => ValueLike<NonNullable<Value>>,
  ): Table<Row>;
  whereExists<Other>(other: Table<Other>, on: (row: Row, key: string) => ForeignKey): Table<Row>;
  whereExists(other: Chain, on: unknown, otherOn?: unknown): Table<Row> {
    return joinedOnValues('whereExists', this, other, { on, otherOn });
  }

  /** Keeps the rows that `whereExists` drops, as SQL's `NOT EXISTS`. So it keeps a row whose value is null. */
  whereNotExists<Other, Value extends JoinValue>(
    other: Table<Other>,
    on: (row: Row, key: string) => Value,
    otherOn: (other: Other, key: string) => ValueLike<NonNullable<Value>>,
  ): Table<Row>;
  whereNotExists<Other>(other: Table<Other>, on: (row: Row, key: string) => ForeignKey): Table<Row>;
  whereNotExists(other: Chain, on: unknown, otherOn?: unknown): Table<Row> {
    return joinedOnValues('whereNotExists', this, other, { on, otherOn });
  }

  /**
   * The rows of both tables, with repeated ones, as SQL's `UNION ALL`. Both may have a row with one key, so the keys of this table get `0/`
   * before them, and those of `other` get `1/`. In a partitioned view, each host reads both tables whole.
   */
  union<Other>(other: Table<Other>): Table<Row | Other> {
    return new Table({ kind: 'union', input: this.step, other: other?.step });
  }

  /**
   * Makes the rows a view that clients can read. A row has at most 1 MiB. The view halts if one step keeps more than 10 million groups or
   * rows on the heap of one host. Rows of a table on the same host are not kept; each value of a `countDistinct` of events is a row in each
   * partition that has it. A view on a view computes and stores the inner one again.
   * A wrong chain stops the start. A view whose source is missing is `rejected`, and starts when the source exists.
   * @throws TidelineError `bad-option` with the view's name and the cause
   */
  view<Lookups extends string = never, Sorted extends string = never, Fields extends Row = Row>(
    // `Fields` is always `Row`. As a parameter, it lets a table pass for one of a wider row.
    options: DerivedViewOptions<Row, Lookups, Sorted> & Indexed<NoInfer<Fields>>,
  ): DerivedView<Row, Lookups, Sorted> {
    const placed = { ...(options as DerivedViewOptions), [DECLARED_AT]: placeOfCaller(this.view) };
    const step: ViewStep = { kind: 'view', input: this.step, options: placed };
    checkView(step);
    noteUnknownOptions('view', this.view, options, VIEW_OPTIONS);
    return new DerivedView(step);
  }
}

type Chain = Pick<Rows<never, never>, 'step'>;

const joinedOnValues = <Next>(kind: ValueJoinStep['kind'], rows: Chain, other: Chain, functions: object): Table<Next> =>
  new Table({ kind, input: rows.step, other: other?.step, ...functions } as ValueJoinStep);

const DERIVED = Symbol.for('tideline.derived-view');

/** A view that is registered like a `@View` class. It is also a table for further views. */
export class DerivedView<Row, Lookups extends string = string, Sorted extends string = string>
  extends Table<Row>
  implements AnyDerivedView
{
  readonly name: string;
  /** Carries the names of the indexes as a type, and is never set. */
  declare readonly indexNames?: IndexNames<Lookups, Sorted>;

  constructor(override readonly step: ViewStep) {
    super(step);
    this.name = step.options.name;
    Object.defineProperty(this, DERIVED, { value: true });
  }
}

/** Whether the value is a derived view, even if it comes from another bundle with its own copy of the class. */
export const isDerivedView = (value: unknown): value is AnyDerivedView =>
  typeof value === 'object' && value !== null && DERIVED in value;
