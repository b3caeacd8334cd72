import { SORTABLE_NUMBER_CHARS, SortedTexts, numberOfSortable, sortableNumber } from '../projection/sorted-texts.js';
import { SUMMAND_MAX, addExactly, roundedSum } from './exact-sum.js';
import { isScalar, shown, textOfRow } from './rows.js';
import type { AggregateCall, AggregateKind } from './steps.js';

export const TOP_ROWS_MAX = 1000;

/** One row's input to an aggregate. Inputs are stored in the snapshots of partial aggregates, so their form must not change. */
export type Input = number | string;

/** The state of one aggregate in one group. */
export interface Accumulator {
  add(input: Input): void;
  /** Takes back an input that was added. */
  remove(input: Input): void;
  /** `rows` is the size of the group, at least 1. */
  result(rows: number): unknown;
}

/** The implementation of one kind of aggregate. */
export interface Aggregator {
  /** Turns the result of the user's function into an input. @throws TypeError or RangeError */
  inputOf(value: unknown, row: unknown): Input;
  accumulator(call: AggregateCall): Accumulator;
  /** Adds an input to a short list that stands for all earlier inputs, which are never taken back. */
  condense(inputs: Input[], input: Input, call: AggregateCall): void;
}

class Sum implements Accumulator {
  private readonly parts = [0];

  constructor(private readonly isAverage: boolean) {}

  add(input: Input): void {
    addExactly(this.parts, input as number);
  }

  remove(input: Input): void {
    addExactly(this.parts, -(input as number));
  }

  result(rows: number): number {
    return roundedSum(this.parts) / (this.isAverage ? rows : 1);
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
    return this.counts.size;
  }
}

/** Keeps all inputs in order, since the best one may be taken back. */
class Ranked extends Distinct {
  private readonly sorted = new SortedTexts();

  constructor(private readonly call: AggregateCall) {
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
    const { kind, limit = 0 } = this.call;
    if (kind !== 'top') return valueOfSortable(kind === 'min' ? this.sorted.first! : this.sorted.last!);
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

const summing = (kind: 'sum' | 'avg'): Aggregator => ({
  inputOf: (value) => {
    if (Math.abs(finite(value, kind)) > SUMMAND_MAX) throw new RangeError(`${kind} takes numbers up to ${SUMMAND_MAX}`);
    return value as number;
  },
  accumulator: () => new Sum(kind === 'avg'),
  condense: (inputs, input) => addExactly(inputs as number[], input as number),
});

const extreme = (kind: 'min' | 'max'): Aggregator => ({
  inputOf: (value) => (typeof value === 'string' ? TEXT_MARK + value : sortableNumber(finite(value, kind))),
  accumulator: (call) => new Ranked(call),
  condense: (inputs, input) => {
    if (inputs.length === 0 || (kind === 'min' ? input < inputs[0] : input > inputs[0])) inputs[0] = input;
  },
});

const COUNT: Accumulator = { add: () => undefined, remove: () => undefined, result: (rows) => rows };

export const AGGREGATORS: Readonly<Record<AggregateKind, Aggregator>> = {
  count: { inputOf: () => 0, accumulator: () => COUNT, condense: () => undefined },
  sum: summing('sum'),
  avg: summing('avg'),
  min: extreme('min'),
  max: extreme('max'),
  countDistinct: {
    inputOf: (value) => {
      if (!isScalar(value))
        throw new TypeError(`countDistinct takes texts, numbers, booleans and null, not ${shown(value)}`);
      return JSON.stringify(value);
    },
    accumulator: () => new Distinct(),
    condense: (inputs, input) => {
      if (!inputs.includes(input)) inputs.push(input);
    },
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
