import {
  SORTABLE_NUMBER_CHARS,
  SortedBytes,
  SortedLoad,
  TEXT_END,
  numberOfSortable,
  sortableNumber,
  sortedBytesOf,
  textOfSortedBytes,
} from '#maps';
import { settled } from '../boundary/json-changes.js';
import { running } from '../boundary/running-call.js';
import { shown } from '../boundary/shown-value.js';
import { STATE_BYTES_MAX } from '../projection/definition.js';
import { encodeWithDates, parseWithDates } from './date-marks.js';
import { DecimalSum, ONE_SKIPPED, condenseDecimals, decimalInputOf } from './decimal-sum.js';
import { SUMMAND_MAX, addExactly, roundedSum } from './exact-sum.js';
import type { Work } from './operator.js';
import { placeOfRow, placeOfValue } from './order-text.js';
import { isLongWholeNumber, isScalar, isValidDate, textOfRow } from './rows.js';
import type { AggregateCall, AggregateKind } from './steps.js';

export const TOP_ROWS_MAX = 1000;

/** One row's input to an aggregate. Inputs are stored in the snapshots of partial aggregates, so their form must not change. */
export type Input = number | string;

/** The state of one aggregate in one group. */
export interface Accumulator {
  add(input: Input): void;
  /** Takes back an input that was added. */
  remove(input: Input): void;
  /** `rows` is the size of the group. It includes the rows that gave no input. @throws RangeError if `mayOverflow` */
  result(rows: number): unknown;
  /** Pushes its state for a cache file, as values that never change. */
  save(values: unknown[]): void;
  /** Takes those values in the same order. */
  restore(next: <Value>() => Value): void;
}

/** The implementation of one kind of aggregate. */
export interface Aggregator {
  /** Turns the result of the user's function into an input. @throws TypeError or RangeError */
  inputOf(value: unknown, row: unknown, context: unknown, call: AggregateCall): Input;
  /** Whether null is a value like any other. */
  readonly takesNull?: boolean;
  /** Whether a result can exceed a limit. */
  readonly mayOverflow?: boolean;
  /** Whether the result needs every input, with its repetitions, so that `condense` only appends. */
  readonly keepsEach?: boolean;
  /** The input for null and undefined. Without it they give none. */
  readonly skipped?: Input;
  /** The groups of one aggregate share `inputs`. */
  accumulator(call: AggregateCall, inputs?: GroupInputs): Accumulator;
  /** Adds an input to a short list that stands for all earlier inputs, which are never taken back. Null if no short list can. */
  readonly condense: ((inputs: Input[], input: Input, call: AggregateCall) => void) | null;
}

class Sum implements Accumulator {
  private readonly parts = [0];
  private summands = 0;

  add(input: Input): void {
    addExactly(this.parts, input as number);
    this.summands++;
  }

  remove(input: Input): void {
    addExactly(this.parts, -(input as number));
    this.summands--;
  }

  result(_rows: number): number | null {
    return this.summands === 0 ? null : roundedSum(this.parts);
  }

  save(values: unknown[]): void {
    values.push(this.summands, this.parts.length, ...this.parts);
  }

  restore(next: <Value>() => Value): void {
    this.summands = next();
    for (let [i, length] = [0, next<number>()]; i < length; i++) this.parts[i] = next();
  }
}

/** An input is a number of rows that have a value. */
class ValueCount extends Sum {
  override result(rows: number): number {
    return super.result(rows) ?? 0;
  }
}

/** An input that is a text is a number of skipped rows, which must not divide the sum. */
class Average extends Sum {
  private skipped = 0;

  override add(input: Input): void {
    if (typeof input === 'string') this.skipped += Number(input);
    else super.add(input);
  }

  override remove(input: Input): void {
    if (typeof input === 'string') this.skipped -= Number(input);
    else super.remove(input);
  }

  override result(rows: number): number | null {
    const sum = super.result(rows);
    return sum === null ? null : sum / (rows - this.skipped);
  }

  override save(values: unknown[]): void {
    super.save(values);
    values.push(this.skipped);
  }

  override restore(next: <Value>() => Value): void {
    super.restore(next);
    this.skipped = next();
  }
}

/** The inputs of one aggregate in all groups, each with its count. An item is the group's prefix, and then the input. */
export class GroupInputs {
  readonly items = new SortedBytes({ isCounted: true });
  /** No result may be asked for until this is finished. */
  readonly load: SortedLoad | null;
  /** The number of prefixes that have been given out. */
  groups = 0;

  /** With `merges`, the first inputs are loaded in batches. */
  constructor(merges?: Work[]) {
    this.load = merges === undefined ? null : new SortedLoad(this.items, merges);
  }

  /** Returns the next number in base 128, with a mark on its last digit. So no prefix begins with another one. */
  newPrefix(): string {
    let [prefix, rest] = ['', this.groups++];
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) prefix += String.fromCharCode(rest % 0x80);
    return prefix + String.fromCharCode(0x80 | rest);
  }
}

/** Keeps all inputs in order, since any of them may be taken back. The result is the number of different inputs. */
class Distinct implements Accumulator {
  protected readonly items: SortedBytes;
  protected prefix: string;
  private readonly load: SortedLoad | null;
  /** The number of different inputs; null until a result needs it. */
  private size: number | null = null;

  constructor(
    protected readonly call: AggregateCall,
    inputs = new GroupInputs(),
  ) {
    this.items = inputs.items;
    this.load = inputs.load;
    this.prefix = inputs.newPrefix();
  }

  add(input: Input): void {
    this.change(sortedBytesOf(input as string), 1);
  }

  remove(input: Input): void {
    this.change(sortedBytesOf(input as string), -1);
  }

  private change(bytes: string, sign: 1 | -1): void {
    const { items, load, prefix } = this;
    const before = items.size;
    if (load !== null) load.change(prefix, bytes, sign);
    else if (sign > 0) items.add(prefix + bytes);
    else items.remove(prefix + bytes);
    if (this.size !== null) this.size += items.size - before;
  }

  result(): unknown {
    this.size ??= this.items.count(this.prefix, this.prefix + TEXT_END);
    // Partial aggregates of the first rule have null among their inputs.
    return this.size - Number(this.items.has(`${this.prefix}null`));
  }

  /** The inputs themselves are stored with those of the other groups. */
  save(values: unknown[]): void {
    values.push(this.prefix);
  }

  restore(next: <Value>() => Value): void {
    this.prefix = next();
  }

  protected inputOf(item: string): string {
    return textOfSortedBytes(item.slice(this.prefix.length));
  }
}

/** Ends the place of a value in an order, and begins its JSON text. No place has this character. */
const PLACE_END = ' ';

/** The values of `top` or `collect`. An input is the value's place, followed by its JSON text, in which dates are marked (date-marks.ts). */
class Ranked extends Distinct {
  override result(): unknown {
    const { kind, limit = Infinity } = this.call;
    const values: unknown[] = [];
    let bytesLeft = kind === 'collect' ? STATE_BYTES_MAX - '['.length : Infinity;
    this.items.walk(this.prefix, (item, count) => {
      if (!item.startsWith(this.prefix)) return false;
      const input = this.inputOf(item);
      const text = input.slice(kind === 'top' ? SORTABLE_NUMBER_CHARS : input.indexOf(PLACE_END) + 1);
      bytesLeft -= count * (Buffer.byteLength(text) + ','.length);
      if (bytesLeft < 0)
        throw new RangeError(
          `collect has more than ${STATE_BYTES_MAX} bytes of JSON. Collect smaller values, or group by a further field`,
        );
      for (let left = count; left > 0 && values.length < limit; left--) values.push(parseWithDates(text));
      return values.length < limit;
    });
    return values;
  }
}

/** A numeric `min` or `max` is the first value of an order. */
class FirstRanked extends Ranked {
  override result(): unknown {
    return (super.result() as unknown[])[0] ?? null;
  }
}

class Percentile extends Distinct {
  private numbers = 0;

  override add(input: Input): void {
    super.add(sortableNumber(input as number));
    this.numbers++;
  }

  override remove(input: Input): void {
    super.remove(sortableNumber(input as number));
    this.numbers--;
  }

  /** Interpolates in the same steps as PostgreSQL, so that both round alike. */
  override result(): unknown {
    if (this.numbers === 0) return null;
    const rank = this.call.fraction! * (this.numbers - 1);
    const [lower, upper] = [Math.floor(rank), Math.ceil(rank)].map((skipped) =>
      numberOfSortable(this.inputOf(this.items.countedTextAfter(this.prefix, skipped))),
    );
    return lower + (rank - Math.floor(rank)) * (upper - lower);
  }

  override save(values: unknown[]): void {
    super.save(values);
    values.push(this.numbers);
  }

  override restore(next: <Value>() => Value): void {
    super.restore(next);
    this.numbers = next();
  }
}

const finite = (value: unknown, call: string): number => {
  if (!Number.isFinite(value)) throw new TypeError(`${call} takes finite numbers, not ${shown(value)}`);
  return value as number;
};

/** Precedes a text, so that it sorts after the hex digits of all numbers. */
const TEXT_MARK = 't';

/** Precedes the sortable number of a date, which so sorts between numbers and texts. */
const DATE_MARK = 'm';

const inputOfExtreme = (value: unknown, call: string): string => {
  if (typeof value === 'string') return TEXT_MARK + value;
  return isValidDate(value) ? DATE_MARK + sortableNumber(value.getTime()) : sortableNumber(finite(value, call));
};

const valueOfSortable = (input: string): number | string | Date => {
  if (input.startsWith(DATE_MARK)) return new Date(numberOfSortable(input.slice(DATE_MARK.length)));
  return input.startsWith(TEXT_MARK) ? input.slice(TEXT_MARK.length) : numberOfSortable(input);
};

/** The sortable forms of ±2^53, between which whole numbers are never given as texts. */
const [SAFE_MIN, SAFE_MAX] = [sortableNumber(-(2 ** 53)), sortableNumber(2 ** 53)];

/**
 * Returns the place of an input of `min` or `max`. Of a column of 64-bit ids, some are numbers and some are texts (rows.ts). So a whole number
 * beyond 2^53 is placed by its double, and then by the distance of its digits from that. The input itself ends such a place.
 */
const placeOf = (input: string): string => {
  if ((input > SAFE_MIN && input < SAFE_MAX) || input.startsWith(DATE_MARK)) return input;
  const digits = String(valueOfSortable(input));
  const near = Number(digits);
  if (!isLongWholeNumber(digits) || Number.isSafeInteger(near) || !Number.isFinite(near)) return input;
  return sortableNumber(near) + sortableNumber(Number(BigInt(digits) - BigInt(near))) + input;
};

const inputAt = (place: string): string =>
  place.startsWith(TEXT_MARK) || place.startsWith(DATE_MARK) || place.length === SORTABLE_NUMBER_CHARS
    ? place
    : place.slice(2 * SORTABLE_NUMBER_CHARS);

class Extreme extends Distinct {
  override add(input: Input): void {
    super.add(placeOf(input as string));
  }

  override remove(input: Input): void {
    super.remove(placeOf(input as string));
  }

  override result(): unknown {
    let best = '';
    const take = (item: string): boolean => {
      best = item;
      return false;
    };
    if (this.call.kind === 'min') this.items.walk(this.prefix, take);
    else this.items.walkDown(this.prefix + TEXT_END, take);
    return best.startsWith(this.prefix) ? valueOfSortable(inputAt(this.inputOf(best))) : null;
  }
}

const summand = (value: unknown, call: string): number => {
  if (Math.abs(finite(value, call)) > SUMMAND_MAX) throw new RangeError(`${call} takes numbers up to ${SUMMAND_MAX}`);
  return value as number;
};

const extreme = (kind: 'min' | 'max'): Aggregator => ({
  inputOf: (value) => inputOfExtreme(value, kind),
  accumulator: (call, inputs) => new Extreme(call, inputs),
  condense: (inputs, input) => {
    const [place, best] = [placeOf(input as string), placeOf((inputs[0] ??= input) as string)];
    if (kind === 'min' ? place < best : place > best) inputs[0] = input;
  },
});

const ranked = (call: AggregateCall, inputs?: GroupInputs): Accumulator => new Ranked(call, inputs);

const textOfRanked = (value: unknown): string =>
  running.call?.boundary.marksDates === false ? textOfRow(value) : encodeWithDates(value).toString();

const placedValue: Aggregator['inputOf'] = (value, row, context, { order }) => {
  // The text comes first, since a function of the order may change the row.
  const text = value === null ? 'null' : textOfRanked(value);
  return (order === undefined ? placeOfValue(value) : placeOfRow(order, row, context)) + PLACE_END + text;
};

const keepFirst: Aggregator['condense'] = (inputs, input, { limit = 0 }) => {
  inputs.splice(inputs.findLastIndex((other) => other <= input) + 1, 0, input);
  if (inputs.length > limit) inputs.pop();
};

const append: Aggregator['condense'] = (inputs, input) => void inputs.push(input);

/** Whether the aggregate keeps the user's values as JSON, as `top` and `collect` do. */
export const keepsValues = ({ kind }: Pick<AggregateCall, 'kind'>): boolean =>
  ['top', 'orderedTop', 'collect'].includes(kind);

const nothing = (): void => undefined;
const COUNT: Accumulator = { add: nothing, remove: nothing, result: (rows) => rows, save: nothing, restore: nothing };

export const AGGREGATORS: Readonly<Record<AggregateKind, Aggregator>> = {
  count: { inputOf: () => 0, accumulator: () => COUNT, condense: () => undefined },
  countValues: {
    inputOf: (value) => {
      settled(value, 'count');
      return 1;
    },
    accumulator: () => new ValueCount(),
    condense: (inputs, input) => addExactly(inputs as number[], input as number),
  },
  sum: {
    inputOf: (value) => summand(value, 'sum'),
    accumulator: () => new Sum(),
    condense: (inputs, input) => addExactly(inputs as number[], input as number),
  },
  avg: {
    inputOf: (value) => summand(value, 'avg'),
    skipped: '1',
    accumulator: () => new Average(),
    // The number of skipped rows, if there are any, follows the parts of the sum.
    condense: (inputs, input) => {
      let skipped = typeof inputs.at(-1) === 'string' ? Number(inputs.pop()) : 0;
      if (typeof input === 'string') skipped += Number(input);
      else addExactly(inputs as number[], input);
      if (skipped > 0) inputs.push(String(skipped));
    },
  },
  min: extreme('min'),
  max: extreme('max'),
  countDistinct: {
    inputOf: (value) => {
      if (!isScalar(value) && !isValidDate(value))
        throw new TypeError(`countDistinct takes texts, numbers, booleans, dates and null, not ${shown(value)}`);
      return JSON.stringify(value);
    },
    accumulator: (call, inputs) => new Distinct(call, inputs),
    condense: null,
  },
  top: {
    inputOf: (value, row) =>
      sortableNumber(-(isValidDate(value) ? value.getTime() : finite(value, 'top'))) + textOfRanked(row),
    accumulator: ranked,
    condense: keepFirst,
  },
  orderedTop: { inputOf: placedValue, takesNull: true, accumulator: ranked, condense: keepFirst },
  numericExtreme: {
    inputOf: placedValue,
    accumulator: (call, inputs) => new FirstRanked(call, inputs),
    condense: keepFirst,
  },
  collect: {
    inputOf: placedValue,
    takesNull: true,
    mayOverflow: true,
    keepsEach: true,
    accumulator: ranked,
    condense: append,
  },
  percentile: {
    // Adding 0 turns −0 into 0, as JSON does.
    inputOf: (value) => summand(value, 'percentile or median') + 0,
    keepsEach: true,
    accumulator: (call, inputs) => new Percentile(call, inputs),
    condense: append,
  },
  decimalSum: {
    inputOf: (value, _row, _context, { scale }) => decimalInputOf(value, scale!, 'sum'),
    mayOverflow: true,
    accumulator: ({ scale }) => new DecimalSum(scale!, false),
    condense: condenseDecimals,
  },
  decimalAvg: {
    inputOf: (value, _row, _context, { scale }) => decimalInputOf(value, scale!, 'avg'),
    skipped: ONE_SKIPPED,
    accumulator: ({ scale }) => new DecimalSum(scale!, true),
    condense: condenseDecimals,
  },
};
