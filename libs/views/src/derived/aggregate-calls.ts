import { noteUnknownOptions, type OptionNames } from '../boundary/unknown-options.js';
import type { AggregateCall, AggregateKind, OrderField, RowFunction } from './steps.js';

/** One column of `aggregate`. */
export interface Aggregate<Row, Result, Context = unknown> {
  readonly kind: AggregateKind;
  readonly of: (row: Row, context: Context) => unknown;
  readonly limit?: number;
  /** Carries the type of the result, and is never set. */
  readonly result?: Result;
}

interface CountAggregate {
  <Row, Context>(of: (row: Row, context: Context) => unknown): Aggregate<Row, number, Context>;
  (): Aggregate<unknown, number>;
}

/**
 * The number of rows. With a function, it is the number of rows for which that returns neither null nor undefined, as SQL's `count(x)`.
 * So after a left join, `count(({ order }) => order?.id)` is 0 for a customer without orders. As in SQL, `false` and 0 are counted.
 */
export const count: CountAggregate = (...given: unknown[]): Aggregate<unknown, number> =>
  // `list.map(count)` passes an item, an index and an array, and counts rows.
  given.length === 1 && typeof given[0] === 'function'
    ? { kind: 'countValues', of: given[0] as RowFunction }
    : { kind: 'count', of: () => 0 };

/**
 * The text of a decimal number, as an exact `sum` gives it, and as `tideline declare` types a `bigint` or a long `numeric` in a key. Texts
 * sort by their characters, so `'9'` would come after `'10'`. The compiler therefore refuses this type in `min`, `max` and an order,
 * unless you give `{ numeric: true }`. At run time it is a plain string.
 */
export type DecimalText = string & {
  readonly decimalText?: 'sorts by its characters, unless you give { numeric: true }';
};
/** Any text that is not known to be a decimal one. */
type PlainText = string & { readonly decimalText?: never };

export interface NumericOrder {
  /** Orders decimal texts and numbers by their amounts, exactly. Any other value leaves its row out. */
  readonly numeric: true;
}

const ORDER_OPTIONS: OptionNames<NumericOrder> = { numeric: true };

/** The values that aggregates skip, as in SQL. */
type Absent = null | undefined;
/** The result of an aggregate without any input, if its function can return nothing. A function that returns `any` counts as one that cannot. */
type NullIfAbsent<Value> = 0 extends 1 & Value ? never : Value extends Absent ? null : never;
/** The result for decimal values: a number for numbers, and a text for texts. */
type Decimal<Value> = 0 extends 1 & Value
  ? number | string
  : Value extends string
    ? DecimalText
    : Value extends number
      ? number
      : null;

export interface DecimalOptions {
  /**
   * The decimal places that the values have at most, from 0 to 100: 2 for cents, and 4 for the product of two such amounts. A value with
   * more places leaves its row out, and is listed. Arithmetic on numbers leaves noise, as in 0.1 + 0.2, so a number may be off by a
   * ten-thousandth of the last place, or in its 16th digit. A text must fit exactly.
   */
  readonly scale: number;
}

const DECIMAL_OPTIONS: OptionNames<DecimalOptions> = { scale: true };

/** An aggregate whose function returns numbers. The form without null is for functions that always do. */
interface NumericAggregate {
  <Row, Context>(of: (row: Row, context: Context) => number): Aggregate<Row, number, Context>;
  <Row, Context>(of: (row: Row, context: Context) => number | Absent): Aggregate<Row, number | null, Context>;
}

interface SummingAggregate {
  <Row, Value extends number | string | Absent, Context>(
    of: (row: Row, context: Context) => Value,
    options: DecimalOptions,
  ): Aggregate<Row, Decimal<Value>, Context>;
  <Row, Context>(of: (row: Row, context: Context) => number): Aggregate<Row, number, Context>;
  <Row, Context>(of: (row: Row, context: Context) => number | Absent): Aggregate<Row, number | null, Context>;
}

/** `functions.map(sum)` passes an index and an array, which are no options. */
const summing = (plain: AggregateKind, decimal: AggregateKind): SummingAggregate =>
  function called(of: RowFunction, ...rest: (DecimalOptions | undefined)[]): AggregateCall {
    noteUnknownOptions(plain, called, rest[0], DECIMAL_OPTIONS);
    return rest.length === 1 && rest[0] !== undefined
      ? { kind: decimal, of, scale: rest[0]?.scale }
      : { kind: plain, of };
  } as SummingAggregate;

/**
 * The sum of the numbers, which does not depend on the order of the rows. A summand is within ±1e290.
 *
 * A total of integers is exact up to 2^53. A number only approximates a decimal fraction, so 0.1 and 0.2 give 0.30000000000000004, where
 * SQL's `numeric` gives 0.3. For money, give the decimal places: `sum(({ price }) => price, { scale: 2 })` is exact.
 *
 * With such `DecimalOptions`, numbers give a number, and decimal texts such as `'19.99'` give a `DecimalText` with `scale` places. A number holds about 15 digits.
 * If a total of numbers needs more, its group is left out and listed. A total of texts has no such limit.
 */
export const sum: SummingAggregate = summing('sum', 'decimalSum');

/**
 * The mean of the numbers, without null and undefined. With a `scale`, it divides the exact total of numbers or decimal texts, as for `sum`.
 * The mean is not rounded to the scale: numbers give the nearest number, and texts give a text with 16 more places.
 */
export const avg: SummingAggregate = summing('avg', 'decimalAvg');

interface PercentileAggregate {
  <Row, Context>(fraction: number, of: (row: Row, context: Context) => number): Aggregate<Row, number, Context>;
  <Row, Context>(
    fraction: number,
    of: (row: Row, context: Context) => number | Absent,
  ): Aggregate<Row, number | null, Context>;
}

/**
 * The number that this fraction of the numbers lies below, from 0 to 1, as SQL's `percentile_cont`: `percentile(0.9, ({ ms }) => ms)`.
 * Between two numbers it interpolates. The result is no estimate, so the view keeps every number, also of events.
 */
export const percentile = ((fraction: number, of: RowFunction) => ({
  kind: 'percentile',
  of,
  fraction,
})) as PercentileAggregate;

/** The middle number, or the mean of the two middle ones: `percentile(0.5, of)`. */
export const median = ((of: RowFunction) => ({ kind: 'percentile', of, fraction: 0.5 })) as NumericAggregate;

interface ExtremeAggregate {
  <Row, Value extends number | string | Absent, Context>(
    of: (row: Row, context: Context) => Value,
    options: NumericOrder,
  ): Aggregate<Row, Exclude<Value, Absent> | NullIfAbsent<Value>, Context>;
  <Row, Value extends number | PlainText | Date | Absent, Context>(
    of: (row: Row, context: Context) => Value,
  ): Aggregate<Row, Exclude<Value, Absent> | NullIfAbsent<Value>, Context>;
}

const extreme = (kind: 'min' | 'max'): ExtremeAggregate =>
  function called(of: RowFunction, options?: NumericOrder): AggregateCall {
    noteUnknownOptions(kind, called, options, ORDER_OPTIONS);
    return options?.numeric === true
      ? { kind: 'numericExtreme', of, limit: 1, order: [{ by: of, isDescending: kind === 'max', isNumeric: true }] }
      : { kind, of };
  } as ExtremeAggregate;

/** The least number, date or text. Where they are mixed, they sort in that order. To compare decimal texts by their amounts, write `min(of, { numeric: true })`. */
export const min: ExtremeAggregate = extreme('min');

/** The greatest number, date or text, in the order that `min` uses. It takes `{ numeric: true }` too. */
export const max: ExtremeAggregate = extreme('max');

/** The exact number of different values, without null and undefined. */
export const countDistinct = <Row, Context>(
  of: (row: Row, context: Context) => string | number | boolean | Date | Absent,
): Aggregate<Row, number, Context> => ({ kind: 'countDistinct', of });

/** A function of an order returns one of these values. Texts sort as JavaScript's `<` does, and null comes last. */
export type OrderValue = PlainText | number | boolean | Date | Absent;

/** A field of an order with its direction, from `asc` or `desc`. */
export interface Ordered<Row, Context = unknown> {
  readonly by: (row: Row, context: Context) => unknown;
  readonly isDescending: boolean;
}

/** A field of an order. A plain function is descending in `top`, and ascending in `collect`. */
export type OrderBy<Row, Context = unknown> = Ordered<Row, Context> | ((row: Row, context: Context) => OrderValue);

interface Direction {
  <Row, Context>(
    by: (row: Row, context: Context) => number | bigint | string | Absent,
    options: NumericOrder,
  ): Ordered<Row, Context>;
  <Row, Context>(by: (row: Row, context: Context) => OrderValue): Ordered<Row, Context>;
}

const direction = (isDescending: boolean): Direction =>
  function called(by: RowFunction, options?: NumericOrder): OrderField {
    noteUnknownOptions(isDescending ? 'desc' : 'asc', called, options, ORDER_OPTIONS);
    return { by, isDescending, isNumeric: options?.numeric === true };
  } as Direction;

/** Orders by a field, with the least value first. To order decimal texts by their amounts, write `asc(by, { numeric: true })`. */
export const asc: Direction = direction(false);

/** Orders by a field, with the greatest value first. It takes `{ numeric: true }` too. */
export const desc: Direction = direction(true);

const fieldsOf = (order: unknown, isDescending: boolean): OrderField[] =>
  [order].flat().map((by) => (typeof by === 'function' ? { by, isDescending } : by) as OrderField);

const wholeRow: RowFunction = (row) => row;

/**
 * The first `limit` rows of an order, as SQL's `ORDER BY … LIMIT`. `limit` is at most 1,000; `collect` gives all rows. Rows that the order
 * does not tell apart are in the order of their JSON texts. The rows pass through JSON, but a `Date` in them stays one.
 *
 * - A function gives each row a number or a date. The highest comes first, and a row with null is skipped: `top(3, ({ rentals }) => rentals)`.
 * - A list orders by its first field, then by its second, and so on: `top(3, [({ rentals }) => rentals, asc(({ title }) => title)])`.
 */
export const top = <Row, Context>(
  limit: number,
  by:
    | ((row: Row, context: Context) => number | Date | Absent)
    | Ordered<Row, Context>
    | readonly OrderBy<Row, Context>[],
): Aggregate<Row, Row[], Context> => {
  const isScore = typeof by !== 'object' || by === null;
  const call: AggregateCall = isScore
    ? { kind: 'top', of: by as RowFunction, limit }
    : { kind: 'orderedTop', of: wholeRow, limit, order: fieldsOf(by, true) };
  return call;
};

/**
 * The values of all rows in an array, as SQL's `array_agg`. It keeps null and repeated values, and skips undefined. So after a left join,
 * `collect(({ actor }) => actor?.name)` is empty for a film without actors.
 *
 * Without `order`, the values are ascending, and objects are ordered by their first field, then their second, and so on. With it, they
 * follow the order of their rows: `collect(({ name }) => name, [desc(({ year }) => year)])`.
 *
 * The values pass through JSON, but a `Date` stays one. The array has at most 1 MiB of JSON.
 * A group with a larger one is left out and listed, and returns when it fits again.
 */
export const collect = <Row, Value, Context>(
  of: (row: Row, context: Context) => Value,
  order?: OrderBy<Row, Context> | readonly OrderBy<Row, Context>[],
): Aggregate<Row, Exclude<Value, undefined>[], Context> => {
  const call: AggregateCall = { kind: 'collect', of: of as RowFunction };
  return order === undefined ? call : ({ ...call, order: fieldsOf(order, false) } as AggregateCall);
};
