/**
 * The differences from SQL that nothing refuses, each with the form that gives SQL's answer. The generator departs from the word-for-word
 * form only through this list, and docs/derived-views.md#where-javascript-differs-from-sql names each entry.
 *
 * One more has no form here, so no column has its value: the text `""` is also the key of the empty text's group, which `join` then finds.
 */
import { LABELS, LATER_LABEL, isPadded, type ValueType } from './column-types.js';

export const DIFFERENCES = {
  /** JavaScript has no unknown: `null !== 'a'` and `null === null` hold, and `null + 'a'` is a text. So the code tests for null first. */
  notNull: (value: string): string => `${value} !== null`,
  /** For that reason, `not` in `find` matches null too, unless it lists null. */
  notInFind: (value: string): string => `{ not: [${value}, null] }`,
  /** Numbers are binary, so 0.1 + 0.2 is not 0.3 until it is rounded. A `sum` or `avg` with a scale does that by itself. */
  exactDecimal: (value: string, scale: number): string => `round(${value}, ${scale})`,
  /** Arithmetic is exact only while its result has this many digits. */
  digitsMax: 15,
  /** `/` keeps the fraction of two integers. */
  integerQuotient: (dividend: string, divisor: number): string => `Math.trunc(${dividend} / ${divisor})`,
  /** A `real` arrives as the shortest number that names it, whereas SQL computes with its binary value. */
  realAsDouble: (value: string): string => `Math.fround(${value})`,
  /** `===` and `includes` compare two dates as objects. */
  comparableDate: (value: string): string => `${value}.getTime()`,
  /** A `Date` has no microseconds. */
  sqlOfDate: (value: string): string => `date_trunc('milliseconds', ${value})`,
  /** JSON's null and SQL's null are one value. */
  sqlOfJson: (value: string): string => `nullif(${value}, 'null')`,
  /** A label is ordered as a text. Texts themselves are ordered as by the collation "C", which the test's server has. */
  rankOfLabel: (value: string): string => `${JSON.stringify([...LABELS, LATER_LABEL])}.indexOf(${value})`,
  /** SQL ignores the spaces at the end of a `varchar` that it compares with a `char(n)`. */
  besidePadded: (value: string): string => `${value}.trimEnd()`,
  /** Keys and foreign keys keep their texts, so the code converts one to compute with it, or to match it with a text of another form. */
  valueOfKey: (value: string, type: ValueType): string => {
    if (type.family === 'decimal') return `Number(${value})`;
    if (type.family === 'moment') return `new Date(${value})`;
    return isPadded(type) ? `${value}.replace(/ +$/, '')` : value;
  },
  /** A join gets null for the sum, mean, least or greatest value of an empty table, although the type may lack null. */
  wholeAggregate: { isNullable: true },
  /** A view of an aggregate without `groupBy` has no row while its table is empty. A join finds that row all the same. */
  sqlOfWholeAggregate: 'HAVING count(*) > 0',
};
