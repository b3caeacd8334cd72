import { SORTABLE_NUMBER_CHARS, SortedTexts, numberOfSortable, sortableNumber } from '../projection/sorted-texts.js';
import { SUMMAND_MAX, addExactly, roundedSum } from './exact-sum.js';
import { isLongWholeNumber, isScalar, shown, textOfRow } from './rows.js';
import type { AggregateCall, AggregateKind } from './steps.js';

export const TOP_ROWS_MAX = 1000;

/** One row's input to an aggregate. Inputs are stored in the snapshots of partial aggregates, so their form must not change. */
export type Input = number | string;

/** The state of one aggregate in one group. */
export interface Accumulator {
  add(input: Input): void;
  /** Takes back an input that was added. */
  remove(input: Input): void;
  /** `rows` is the size of the group, at least 1. It includes the rows that gave no input. */
  result(rows: number): unknown;
}

/** The implementation of one kind of aggregate. */
export interface Aggregator {
  /** Turns the result of the user's function into an input. @throws TypeError or RangeError */
  inputOf(value: unknown, row: unknown): Input;
  /** The input for null and undefined. Without it they give none. */
  readonly skipped?: Input;
  accumulator(call: AggregateCall): Accumulator;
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
}

/** Counts how often each input is there. The result is the number of different inputs. */
class Distinct implements Accumulator {
  protected readonly counts = new Map<Input, number>();

  add(input: Input): void {
    this.counts.set(input, (this.counts.get(input) ?? 0) + 1);
  }

  remove(input: Input): void {
    const left = this.counts.get(input)! - 1;
    if (left > 0) this.counts.set(input, left);
    else this.counts.delete(input);
  }

  result(): unknown {
    // Partial aggregates of the first rule have null among their inputs.
    return this.counts.size - Number(this.counts.has('null'));
  }
}

/** Keeps all inputs in order, since the best one may be taken back. */
class Ranked extends Distinct {
  protected readonly sorted = new SortedTexts();

  constructor(protected readonly call: AggregateCall) {
    super();
  }

  override add(input: Input): void {
    if (!this.counts.has(input)) this.sorted.add(input as string);
    super.add(input);
  }

  override remove(input: Input): void {
    super.remove(input);
    if (!this.counts.has(input)) this.sorted.remove(input as string);
  }

  override result(): unknown {
    const { limit = 0 } = this.call;
    const rows: unknown[] = [];
    this.sorted.walk('', (input) => {
      for (let left = this.counts.get(input)!; left > 0 && rows.length < limit; left--)
        rows.push(JSON.parse(input.slice(SORTABLE_NUMBER_CHARS)));
      return rows.length < limit;
    });
    return rows;
  }
}

const finite = (value: unknown, call: string): number => {
  if (!Number.isFinite(value)) throw new TypeError(`${call} takes finite numbers, not ${shown(value)}`);
  return value as number;
};

/** Precedes a text, so that it sorts after the hex digits of all numbers. */
const TEXT_MARK = 't';

const valueOfSortable = (input: string): number | string =>
  input.startsWith(TEXT_MARK) ? input.slice(TEXT_MARK.length) : numberOfSortable(input);

/** The sortable forms of ±2^53, between which whole numbers are never given as texts. */
const [SAFE_MIN, SAFE_MAX] = [sortableNumber(-(2 ** 53)), sortableNumber(2 ** 53)];

/**
 * Returns the place of an input of `min` or `max`. Of a column of 64-bit ids, some are numbers and some are texts (rows.ts). So a whole number
 * beyond 2^53 is placed by its double, and then by the distance of its digits from that. The input itself ends such a place.
 */
const placeOf = (input: string): string => {
  if (input > SAFE_MIN && input < SAFE_MAX) return input;
  const digits = String(valueOfSortable(input));
  const near = Number(digits);
  if (!isLongWholeNumber(digits) || Number.isSafeInteger(near) || !Number.isFinite(near)) return input;
  return sortableNumber(near) + sortableNumber(Number(BigInt(digits) - BigInt(near))) + input;
};

const inputAt = (place: string): string =>
  place.startsWith(TEXT_MARK) || place.length === SORTABLE_NUMBER_CHARS
    ? place
    : place.slice(2 * SORTABLE_NUMBER_CHARS);

class Extreme extends Ranked {
  override add(input: Input): void {
    super.add(placeOf(input as string));
  }

  override remove(input: Input): void {
    super.remove(placeOf(input as string));
  }

  override result(): unknown {
    const place = this.call.kind === 'min' ? this.sorted.first : this.sorted.last;
    return place === undefined ? null : valueOfSortable(inputAt(place));
  }
}

const summand = (value: unknown, call: string): number => {
  if (Math.abs(finite(value, call)) > SUMMAND_MAX) throw new RangeError(`${call} takes numbers up to ${SUMMAND_MAX}`);
  return value as number;
};

const extreme = (kind: 'min' | 'max'): Aggregator => ({
  inputOf: (value) => (typeof value === 'string' ? TEXT_MARK + value : sortableNumber(finite(value, kind))),
  accumulator: (call) => new Extreme(call),
  condense: (inputs, input) => {
    const [place, best] = [placeOf(input as string), placeOf((inputs[0] ??= input) as string)];
    if (kind === 'min' ? place < best : place > best) inputs[0] = input;
  },
});

const COUNT: Accumulator = { add: () => undefined, remove: () => undefined, result: (rows) => rows };

export const AGGREGATORS: Readonly<Record<AggregateKind, Aggregator>> = {
  count: { inputOf: () => 0, accumulator: () => COUNT, condense: () => undefined },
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
      if (!isScalar(value))
        throw new TypeError(`countDistinct takes texts, numbers, booleans and null, not ${shown(value)}`);
      return JSON.stringify(value);
    },
    accumulator: () => new Distinct(),
    condense: null,
  },
  top: {
    inputOf: (value, row) => sortableNumber(-finite(value, 'top')) + textOfRow(row),
    accumulator: (call) => new Ranked(call),
    condense: (inputs, input, { limit = 0 }) => {
      inputs.splice(inputs.findLastIndex((other) => other <= input) + 1, 0, input);
      if (inputs.length > limit) inputs.pop();
    },
  },
};
