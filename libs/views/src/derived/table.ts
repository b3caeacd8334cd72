import { DECLARED_AT, placeOfCaller } from '../boundary/places.js';
import type { IndexNames } from '../projection/index-names.js';
import type { Indexed } from '../queries/query-types.js';
import { checkView } from './chain-checks.js';
import type {
  AggregateCall,
  AggregateKind,
  AggregateStep,
  ChainStep,
  DerivedViewOptions,
  JoinStep,
  RowFunction,
  RowStep,
  ViewStep,
  WindowOptions,
} from './steps.js';

/** The values by which rows are grouped. */
export type GroupFields = Readonly<Record<string, string | number | boolean | null>>;

/** One column of `aggregate`. */
export interface Aggregate<Row, Result, Context = unknown> {
  readonly kind: AggregateKind;
  readonly of: (row: Row, context: Context) => unknown;
  readonly limit?: number;
  /** Carries the type of the result, and is never set. */
  readonly result?: Result;
}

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
    return new Groups({ ...this.parts, window: options as WindowOptions });
  }

  /**
   * One row for each group or window, with its fields and a column for each aggregate. Aggregates skip null and undefined. Without any
   * input, `sum`, `avg`, `min` and `max` are null, `countDistinct` is 0 and `top` is empty. A number that is not finite leaves its row out.
   * For events, a group's partial result has at most 1 MiB, without the values of `countDistinct`.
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
   * - Null has the key `null`, and the empty text the key `""`.
   * - `1` and `'1'` are two groups. While both exist, the text's key gets `%~` and a number, as in `1%~2`, and a join finds the other
   *   group. A single field must not end like that.
   */
  groupBy<Fields extends GroupFields>(fields: (row: Row, context: Context) => Fields): Groups<Row, Context, Fields> {
    return this.whole().groupBy(fields);
  }

  /** One row per window, keyed by its start. */
  window(options: WindowOptions<Row, Context>): Groups<Row, Context, WindowFields> {
    return this.whole().window(options);
  }

  /** One row for everything, under the key `all`. */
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

export type ForeignKey = string | number | null | undefined;

/**
 * Rows by key, which follow the changes of their sources. All functions must be pure. `Date` gives one the time of its entry, or the later
 * one of a join. A row of an aggregate has none, so reading the clock there is reported.
 */
export class Table<Row> extends Rows<Row, string> {
  /** Keeps the rows for which `keeps` returns a truthy value. */
  filter<Kept extends Row>(keeps: (row: Row, key: string) => row is Kept): Table<Kept>;
  filter(keeps: (row: Row, key: string) => unknown): Table<Row>;
  filter(keeps: (row: Row, key: string) => unknown): Table<Row> {
    return new Table(this.followedBy('filter', keeps));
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
   * them by the foreign key first, or use a stream's `lookup`. Each write to a row of `other` combines all its partners again, whichever
   * field has changed. So keep a busy field, such as a counter, in a topic of its own.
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
    // oxlint-disable-next-line typescript/unbound-method -- The method is not called.
    const placed = { ...(options as DerivedViewOptions), [DECLARED_AT]: placeOfCaller(this.view) };
    const step: ViewStep = { kind: 'view', input: this.step, options: placed };
    checkView(step);
    return new DerivedView(step);
  }
}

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

/** The number of rows. */
export const count = (): Aggregate<unknown, number> => ({ kind: 'count', of: () => 0 });

/** The values that aggregates skip, as in SQL. */
type Absent = null | undefined;
/** The result of an aggregate without any input, if its function can return nothing. A function that returns `any` counts as one that cannot. */
type NullIfAbsent<Value> = 0 extends 1 & Value ? never : Value extends Absent ? null : never;
/** An aggregate whose function returns numbers. The first form is for functions that always do. */
interface NumericAggregate {
  <Row, Context>(of: (row: Row, context: Context) => number): Aggregate<Row, number, Context>;
  <Row, Context>(of: (row: Row, context: Context) => number | Absent): Aggregate<Row, number | null, Context>;
}

/**
 * The sum of the numbers, which does not depend on the order of the rows. A summand is within ±1e290.
 *
 * A total of integers is exact up to 2^53. A number only approximates a decimal fraction, so 0.1 and 0.2 give 0.30000000000000004, where
 * SQL's `numeric` gives 0.3. Add up money in whole cents: `sum(({ price }) => Math.round(price * 100))`.
 */
export const sum = ((of: RowFunction) => ({ kind: 'sum', of })) as NumericAggregate;

/** The mean of the numbers, without null and undefined. */
export const avg = ((of: RowFunction) => ({ kind: 'avg', of })) as NumericAggregate;

/** The least number or text. Numbers come before texts. */
export const min = <Row, Value extends number | string | Absent, Context>(
  of: (row: Row, context: Context) => Value,
): Aggregate<Row, Exclude<Value, Absent> | NullIfAbsent<Value>, Context> => ({ kind: 'min', of });

/** The greatest number or text, in the order that `min` uses. */
export const max = <Row, Value extends number | string | Absent, Context>(
  of: (row: Row, context: Context) => Value,
): Aggregate<Row, Exclude<Value, Absent> | NullIfAbsent<Value>, Context> => ({ kind: 'max', of });

/** The exact number of different values, without null and undefined. */
export const countDistinct = <Row, Context>(
  of: (row: Row, context: Context) => string | number | boolean | Absent,
): Aggregate<Row, number, Context> => ({ kind: 'countDistinct', of });

/**
 * The `limit` rows with the highest scores, the highest first. Rows with equal scores are in the order of their JSON texts. `limit` is at
 * most 1,000.
 */
export const top = <Row, Context>(
  limit: number,
  by: (row: Row, context: Context) => number | Absent,
): Aggregate<Row, Row[], Context> => ({ kind: 'top', of: by, limit });
