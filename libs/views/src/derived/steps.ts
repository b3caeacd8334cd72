import type { Indexed } from '../queries/query-types.js';
import type { Placed } from '../boundary/places.js';
import type { IndexFunction, ViewStart } from '../projection/definition.js';
import type { SortFunction } from '../projection/sorted-range.js';
import type { StreamOnlyStep, StreamStep } from '../streams/stream-steps.js';
import type { DeclaredTopic } from '../topics/topic.js';

/**
 * A chain of calls as plain data: each step names the steps that it reads. Steps have no methods, because an application and the node that
 * hosts its views may each bundle this library.
 */
export type ChainStep =
  | TableStep
  | EventsStep
  | RowStep
  | DuringStep
  | JoinStep
  | ValueJoinStep
  | UnionStep
  | AggregateStep
  | ViewStep
  | StreamOnlyStep;

/** A user's function. `context` is the key of a table's row, or the event that has the value. */
export type RowFunction<Result = unknown> = (row: unknown, context: unknown) => Result;

export interface TableStep {
  readonly kind: 'table';
  readonly view: string;
  /** The projection's version, if the chain names it by its class or fold. Earlier versions may have states of another form. */
  readonly versionMin?: number;
  /** The topic's declaration, if the chain names it by that. A later step parses the rows. */
  readonly declared?: DeclaredTopic;
}

export interface EventsStep {
  readonly kind: 'events';
  readonly topic: string;
  readonly type: string | undefined;
  /** The topic's declaration, if the chain names it by that. A later step parses the values. */
  readonly declared?: DeclaredTopic;
  /** The stream that the chain continues. It is registered with the chain. */
  readonly writtenBy?: StreamStep;
}

export interface RowStep {
  readonly kind: 'filter' | 'map' | 'flatMap';
  readonly input: ChainStep;
  readonly apply: RowFunction;
}

export interface DuringStep {
  readonly kind: 'during';
  readonly input: ChainStep;
  readonly bounds: RowFunction;
}

/** The time in which `during` keeps a row. Each bound is a `Date`, or a number of ms since 1970. */
export interface TimeBounds {
  /** The row is in the result from this moment on. Default: from the beginning. With null it never is, as `NULL <= now()` is not true. */
  readonly from?: Date | number | null | undefined;
  /**
   * The row leaves the result at this moment. Default: never. With null it is never in the result, as `NULL > now()` is not true. Where
   * null means "no end", write `until: row.endsAt ?? Infinity`.
   */
  readonly until?: Date | number | null | undefined;
}

export interface JoinStep {
  readonly kind: 'join' | 'leftJoin';
  readonly input: ChainStep;
  readonly other: ChainStep;
  readonly on: RowFunction;
  readonly combine: (row: unknown, other: unknown, key: string) => unknown;
}

export interface ValueJoinStep {
  readonly kind: 'joinMany' | 'leftJoinMany' | 'whereExists' | 'whereNotExists';
  readonly input: ChainStep;
  readonly other: ChainStep;
  readonly on: RowFunction;
  /** Without it, the value of a row of `other` is its key. */
  readonly otherOn: RowFunction | undefined;
  /** Absent for `whereExists` and `whereNotExists`. */
  readonly combine?: (row: unknown, other: unknown, key: string, otherKey: string | null) => unknown;
}

export interface UnionStep {
  readonly kind: 'union';
  readonly input: ChainStep;
  readonly other: ChainStep;
}

export interface WindowOptions<Row = unknown, Context = unknown> {
  /** The length of a window. Windows start at multiples of `everyMs` since the epoch, unless they have a `timeZone`. */
  readonly sizeMs: number;
  /**
   * The time between the starts of two windows, which must divide `sizeMs`. Default: `sizeMs`, so that windows do not overlap. A row is in
   * at most 100.
   */
  readonly everyMs?: number;
  /**
   * Makes the windows begin and end at midnight in this zone, such as `'Europe/Berlin'`. `sizeMs` and `everyMs` are then multiples of
   * 86,400,000, and count the zone's days, of which some have 23 or 25 hours. Default: days of UTC, and weeks that begin on Thursday.
   * - Windows are counted from Monday, 5 January 1970, so weeks begin on Monday. `windowStart` stays in UTC.
   * - Where the clocks skip or repeat midnight, a day begins when they first reach its date.
   * - The zones' rules are those of Node. When a country changes its rules, update Node on all nodes before the change takes effect.
   * - Raise the version when you add, change or remove the option. A version with it begins once all nodes run 0.7.0 or later.
   */
  readonly timeZone?: string;
  /** Returns the row's time, as a date or in ms since the epoch. A table needs it. For events, the default is their topic's `at`, or else the record's timestamp. */
  readonly at?: (row: Row, context: Context) => number | Date;
  /**
   * For events only: a window expires this long after its end, by log time. Default: never. Later events are counted in the description's
   * `lateEvents`.
   */
  readonly keepMs?: number;
}

/** A call with a scale or an order has a kind of its own, so that a release without those refuses it, and does not ignore them. */
export type AggregateKind =
  | 'count'
  | 'countValues'
  | 'sum'
  | 'avg'
  | 'min'
  | 'max'
  | 'countDistinct'
  | 'top'
  | 'decimalSum'
  | 'decimalAvg'
  | 'numericExtreme'
  | 'orderedTop'
  | 'collect'
  | 'percentile';

export interface OrderField {
  readonly by: RowFunction;
  readonly isDescending: boolean;
  /** Whether the values are decimal texts or numbers, which sort by their amounts. */
  readonly isNumeric?: boolean;
}

export interface AggregateCall {
  readonly kind: AggregateKind;
  readonly of: RowFunction;
  /** The number of rows that `top` returns. */
  readonly limit?: number;
  readonly order?: readonly OrderField[];
  /** The decimal places of an exact sum or mean. */
  readonly scale?: number;
  /** The fraction of a percentile. */
  readonly fraction?: number;
}

/** Returns the user's functions that an aggregate calls. */
export const functionsOf = ({ of, order = [] }: AggregateCall): RowFunction[] => [of, ...order.map(({ by }) => by)];

/** Returns what decides the form of an aggregate's stored inputs, beside its kind and limit. It is empty for the aggregates of 0.5.0. */
export const formOf = ({ scale, order = [] }: AggregateCall): (number | string)[] =>
  scale === undefined
    ? order.map(({ isDescending, isNumeric }) => (isDescending ? 'desc' : 'asc') + (isNumeric ? 'Numeric' : ''))
    : [scale];

export interface AggregateStep {
  readonly kind: 'aggregate';
  readonly input: ChainStep;
  readonly fields: RowFunction | undefined;
  readonly window: WindowOptions | undefined;
  readonly aggregates: Readonly<Record<string, AggregateCall>>;
}

export interface DerivedViewOptions<Row = unknown, Lookups extends string = string, Sorted extends string = string> {
  /** Name of the view. It must differ from those of other views, and of topics. */
  readonly name: string;
  /**
   * A whole number from 1. With `--views`, raise it whenever the same sources give different rows; `tideline deploy` and `--watch` do that
   * themselves. If a version changes the view's partitions or hosts, by another first source or by `partitioned`, reads wait until it is
   * built, and `tideline deploy` refuses it; give the view a new name instead.
   */
  readonly version: number;
  /**
   * Where the view's aggregates of events begin, as for a projection. A version that would forget trimmed events is rejected without it,
   * even one of windows, since a trimmed event's timestamp may lie in a window that is kept.
   */
  readonly from?: ViewStart;
  /**
   * Fields whose ISO texts are read as a `Date`, such as `['due', 'comments.at']`. Dots lead into objects and lists. A view needs the option
   * only for clients before 0.7.0, since later ones get a `Date` wherever the view's row has one.
   */
  readonly dates?: readonly string[];
  /** Secondary lookups by name. */
  readonly indexes?: Readonly<Record<Lookups, IndexFunction<Row>>>;
  readonly sorted?: Readonly<Record<Sorted, SortFunction<Row>>>;
  /**
   * The response to a row that cannot be computed: `dead-letter` leaves it out, `halt` refuses reads while there is one. The default is
   * `halt` if a topic that the view reads has that option, and otherwise `dead-letter`.
   */
  readonly onError?: 'dead-letter' | 'halt';
  /**
   * The most pairs that one value may have in a `joinMany` or `leftJoinMany`: its left rows times its right rows. Default: 10 million.
   * Beyond that, the view halts and names the value, until enough of those rows are corrected or deleted.
   * - A value with at most 10 rows on one side has no limit, so one row may have any number of partners.
   * - `Infinity` lifts the limit. A million pairs take a core at least two seconds, in every build of the view.
   * - The option also holds for the joins of the derived views that this one reads, unless those have their own.
   */
  readonly pairsMax?: number;
  /**
   * Spreads the view over the partitions and hosts of its first source. Such a view cannot feed another one. A join then reads its own left
   * partitions and the whole right table. A grouping divides its memory, but each host still parses every row. A scan reads each partition
   * at its own moment.
   */
  readonly partitioned?: boolean;
  /**
   * A topic that gets a JSON record for each changed row, and a tombstone for each deleted one, also across failures and rebuilds.
   * - It needs a view that neither expires nor evicts, and for a partitioned view a multiple of its partitions.
   * - A source row that does not fit its schema is no deletion: its entry stays until the row fits or is deleted. Behind a join, a grouping
   *   or `flatMap`, the entries that the view has lacked since its build stay until no such row is left.
   * - Other writes to it are undone. A partition that has entries before the view's first record is left alone, and reported.
   * - Once a version has published, lower versions do not, nor do lower versions of the views that it reads. To go back to earlier code,
   *   give this view a higher version.
   * - A default read of a derived view on that topic waits for the publishing, and fails while that is impossible. The description's
   *   `derived.publishTo` has the unpublished keys as `lag`, and any `problem`.
   */
  readonly publishTo?: string;
}

export interface ViewStep {
  readonly kind: 'view';
  readonly input: ChainStep;
  readonly options: DerivedViewOptions & Indexed & Placed;
}

/** Returns the steps that a step reads, the first source's side first. */
export const inputsOf = (step: ChainStep): readonly ChainStep[] => {
  if ('other' in step) return [step.input, step.other];
  return 'input' in step ? [step.input] : [];
};

/** Whether the step combines a row with each of its partners. */
export const hasPairs = ({ kind }: ChainStep): boolean => kind === 'joinMany' || kind === 'leftJoinMany';

export const isRowStep = (step: ChainStep): step is RowStep =>
  step.kind === 'filter' || step.kind === 'map' || step.kind === 'flatMap';

/** Returns the calls of `filter`, `map` and `flatMap` that end a chain, in their order, and the step before them. */
export const rowStepsOf = (last: ChainStep): { readonly first: ChainStep; readonly steps: readonly RowStep[] } => {
  const steps: RowStep[] = [];
  let first = last;
  for (; isRowStep(first); first = first.input) steps.unshift(first);
  return { first, steps };
};

/** Returns the events that an aggregate reads, or null if it reads a table. */
export const eventsOf = ({ input }: AggregateStep): EventsStep | null => {
  const { first } = rowStepsOf(input);
  return first.kind === 'events' ? first : null;
};
