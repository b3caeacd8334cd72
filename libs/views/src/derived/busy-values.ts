import { LargeMap, readValue, type FrozenState, type Loading } from '#maps';
import type { IndexedSide } from './indexed-side.js';
import type { Work } from './operator.js';

/** A value of a join is busy if it has more pairs than this. */
const BUSY_PAIRS = 100_000;
/** The default of a view's option `pairsMax`. So many pairs take a core about half a minute. */
export const PAIRS_MAX = 10_000_000;
/** A value with so few rows on one side has no limit, since its pairs grow only as the other table does. */
export const FEW_ROWS_MAX = 10;

/** A value is a *runaway* if it has more than `pairsMax` pairs, and more than `fewRowsMax` rows on both sides. */
export interface PairLimit {
  readonly pairsMax: number;
  readonly fewRowsMax: number;
}

/** A value, with the number of rows that have it on each side of a join. */
export interface BusyValue {
  readonly value: string;
  readonly lefts: number;
  readonly rights: number;
}

export const pairsOf = ({ lefts, rights }: BusyValue): number => lefts * rights;

/** Among values with equally many pairs, every host chooses the same one. */
const isBusier = (one: BusyValue, other: BusyValue | null): boolean =>
  other === null || (pairsOf(one) === pairsOf(other) ? one.value < other.value : pairsOf(one) > pairsOf(other));

/** The values for which a join has many pairs. They are counted in the join's indexes, before the join makes any of those pairs. */
export class BusyValues {
  /** The value with the most pairs at the last `count`; null if none is busy. */
  busiest: BusyValue | null = null;
  /** The runaway with the most pairs at the last `count`; null if no value is beyond the limit. */
  runaway: BusyValue | null = null;
  private readonly busyPairs: number;
  private busy = new Map<string, BusyValue>();
  /** The values that must be counted again. Null before the first `count`, which searches the indexes instead. */
  private moved: LargeMap<true> | null = null;

  constructor(
    private readonly lefts: IndexedSide,
    private readonly rights: IndexedSide,
    private readonly limit: PairLimit,
  ) {
    this.busyPairs = Math.min(BUSY_PAIRS, limit.pairsMax);
  }

  get busiestPairs(): number {
    return this.busiest === null ? 0 : pairsOf(this.busiest);
  }

  /** Notes that a row of either side has changed its value. */
  noteMove(from: string | null, to: string | null): void {
    if (from !== null && this.busy.has(from)) this.moved?.set(from, true);
    if (to !== null) this.moved?.set(to, true);
  }

  /** Brings the counts up to the rows that both sides have now. */
  *count(): Work {
    const { moved } = this;
    let hasNews = false;
    for (const value of this.candidates()) {
      const counted = { value, lefts: this.lefts.countOf(value), rights: this.rights.countOf(value) };
      const isBusy = pairsOf(counted) > this.busyPairs;
      if (isBusy) this.busy.set(value, counted);
      if (isBusy || this.busy.delete(value)) hasNews = true;
      yield;
    }
    if (moved === null || moved.size > 0) this.moved = new LargeMap();
    if (hasNews) this.choose();
  }

  /** On one of the two sides, a busy value has more rows than the square root of the bound. */
  private *candidates(): Generator<string, void, undefined> {
    if (this.moved !== null) for (const [value] of this.moved) yield value;
    else for (const side of [this.lefts, this.rights]) yield* side.sampledValues(Math.floor(Math.sqrt(this.busyPairs)));
  }

  private choose(): void {
    const { pairsMax, fewRowsMax } = this.limit;
    this.busiest = this.runaway = null;
    for (const each of this.busy.values()) {
      const isRunaway = pairsOf(each) > pairsMax && Math.min(each.lefts, each.rights) > fewRowsMax;
      if (isBusier(each, this.busiest)) this.busiest = each;
      if (isRunaway && isBusier(each, this.runaway)) this.runaway = each;
    }
  }

  freeze(state: FrozenState): void {
    state.value([...this.busy]);
  }

  *restore(): Loading {
    this.busy = new Map(yield* readValue<[string, BusyValue][]>());
    this.moved = new LargeMap();
    this.choose();
  }
}
