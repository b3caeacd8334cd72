import { LargeMap, readList, type FrozenState, type Loading } from '#maps';
import type { StepFailures } from './dead-rows.js';
import { Fingerprints, fingerprintOf } from './fingerprints.js';
import { timed, type Operator, type RowTime, type TimedRow, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, assertStorable, heapBytesOf, textBytes } from './rows.js';

/** The heap of a row's wrapper and its entry in a map. */
const KEPT_BYTES = 64 + MAP_ENTRY_BYTES;

/** A join gets these facts about a row by calling the user's function on it. */
export interface Measured {
  /** The value by which the row finds its partners; null if it has none. */
  readonly foreignKey: string | null;
  /** An estimate of the heap that the row takes. */
  readonly bytes: number;
  /** The fingerprint of the row and its foreign key; 0 on a side that keeps its rows. */
  readonly print: number;
}

export type JoinedRow = TimedRow & Measured;

export const bytesOfJoined = (key: string, row: JoinedRow | undefined): number =>
  row === undefined ? 0 : KEPT_BYTES + row.bytes + textBytes(key) + textBytes(row.foreignKey ?? '');

/** The estimate comes first, since it refuses a row that contains itself. @throws RangeError */
export const measured = (key: string, row: unknown, foreignKey: string | null, isKept: boolean): Measured => ({
  foreignKey,
  bytes: heapBytesOf(row),
  print: isKept ? 0 : fingerprintOf(key, [row, foreignKey]),
});

const joinedRowOf = (given: TimedRow | undefined, measures: Measured | undefined): JoinedRow | undefined => {
  if (given === undefined || measures === undefined) return undefined;
  const { foreignKey, bytes, print } = measures;
  return { row: given.row, time: given.time, foreignKey, bytes, print };
};

/** A row of a join has the later time of its two rows, or none if one of them comes from an aggregate. */
export const timeOfPair = (left: TimedRow, right: TimedRow | undefined): RowTime =>
  left.time === null || right?.time === null ? null : Math.max(left.time, right?.time ?? 0);

/**
 * The rows of one input of a join. If the input can give them again, the side keeps only a fingerprint of each, which shows whether the
 * user's functions still give the same result. Otherwise it keeps the rows on the heap.
 */
export class JoinSide {
  /** Whether it keeps all its rows. The join decides that when the chain is whole. */
  keeps = true;
  readonly kept = new LargeMap<JoinedRow>();
  keptBytes = 0;
  readonly prints: Fingerprints;

  /** `measure` calls the user's function. */
  constructor(
    readonly input: Operator,
    readonly failures: StepFailures,
    private readonly measure: (row: unknown, key: string) => Measured,
  ) {
    this.prints = new Fingerprints(input);
  }

  /** Measures a key's former row, unless the side keeps its rows. @throws Drift */
  retract(key: string, former: TimedRow | undefined): JoinedRow | undefined {
    const before = former === undefined || this.keeps ? undefined : this.remeasured(key, former);
    if (before !== undefined) this.prints.remove(before.print);
    return before;
  }

  /** Measures a key's new row. Returns undefined if there is none, or if the user's function fails on it. */
  admit(key: string, row: unknown, time: RowTime): JoinedRow | undefined {
    const after = joinedRowOf(timed(row, time), this.failures.attempt(key, row, time, this.measure));
    if (after !== undefined && !this.keeps) this.prints.add(after.print);
    return after;
  }

  /** Keeps the row, and returns the one that was kept for its key. */
  swap(key: string, row: JoinedRow | undefined): JoinedRow | undefined {
    const former = this.kept.get(key);
    if (row === undefined) this.kept.delete(key);
    else this.kept.set(key, row);
    this.keptBytes += bytesOfJoined(key, row) - bytesOfJoined(key, former);
    return former;
  }

  /** Returns the key's present row. @throws Drift */
  rowOf(key: string): JoinedRow | undefined {
    return this.keeps ? this.kept.get(key) : this.remeasured(key, this.input.get(key));
  }

  /** Measures a row that the input gives again. @throws Drift */
  remeasured(key: string, given: TimedRow | undefined): JoinedRow | undefined {
    const row = given && joinedRowOf(given, this.failures.repeat(key, given, this.measure));
    if (row !== undefined && !this.prints.has(row.print)) throw this.failures.driftOf(key);
    return row;
  }

  *freeze(state: FrozenState): Work {
    yield this.prints.freeze(state);
    yield* state.list(this.kept, (entry, values) => values.push(...entry), assertStorable);
  }

  *restore(): Loading {
    yield* this.prints.restore();
    yield* readList((next) => this.swap(next(), next()));
  }
}
