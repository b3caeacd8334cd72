import { confidential } from '#kernel';
import { LargeMap, type FrozenState, type Loading } from '#maps';
import { ownCopy } from '../boundary/copies.js';
import { BusyValues, pairsOf, type BusyValue, type PairLimit } from './busy-values.js';
import { fingerprintOf } from './fingerprints.js';
import { IndexedSide, valueOf, type Change } from './indexed-side.js';
import { bytesOfJoined, measured, timeOfPair, type JoinedRow, type Measured } from './join-side.js';
import { keyOfPair, keysOfPair, shownValueOf, textOfValue, type PairKeys } from './join-texts.js';
import type { JoinOptions } from './join.js';
import { areSameIn } from './narrow-rows.js';
import { Operator, returned, timed, type RowTime, type Sink, type TimedRow, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, textBytes } from './rows.js';
import { hasPairs, type ValueJoinStep } from './steps.js';

/** Stands for null among the values of left rows that the result needs nonetheless. No right row has this value. */
const NO_VALUE = '';

/** A build is considered only if it saves this share of `pairsMax`, since a view's sources may have many more rows than its join. */
const REBUILT_PAIRS_SHARE = 0.1;

export interface ValueJoinOptions extends JoinOptions<ValueJoinStep> {
  readonly limit: PairLimit;
  /** Whether the view has halted for a runaway value, and its host can build it again. */
  readonly mayAskForBuild: () => boolean;
}

/**
 * Joins two tables on equal values, with any number of partners on both sides. The result has two kinds of rows:
 *
 *     a pair        a left row with one of its partners                    joinMany, leftJoinMany
 *     a lone row    a left row by itself, if it has a partner or has none  whereExists; whereNotExists, leftJoinMany
 *
 * The join keeps an index of each side, and nothing for a pair. One change can touch any number of pairs, so all changes wait for the
 * flush, which can pause. The flush passes on each touched row once, and so never makes a pair of a new row and an old one.
 *
 * Pairs grow with the square of the rows: 20,000 rows with the empty text on each side make 400 million. So a flush counts first. While a
 * value is beyond the limit, the join passes on nothing and its changes go on waiting, and the view halts. Rows that are mended by then
 * never have their pairs made.
 */
export class ValueJoin extends Operator {
  readonly busy: BusyValues;
  /** Set if a new build of the view costs less than taking back the pairs of mended rows. The join then passes on nothing more. */
  wantsBuild = false;
  private readonly lefts: IndexedSide;
  private readonly rights: IndexedSide;
  private readonly sides: readonly IndexedSide[];
  private readonly hasPairs: boolean;
  /** The left rows that are lone rows: those that have a partner (true), those that have none (false), or none at all (null). */
  private readonly loneIfMatched: boolean | null;
  /** For each value that a right row has got or lost since the last flush: whether the output reflects a right row with that value. */
  private wasMatched = new LargeMap<boolean>();
  /** Until the first flush, the output is empty, and the join only fills its indexes. */
  private isBuilt = false;

  constructor(
    lefts: Operator,
    rights: Operator,
    private readonly options: ValueJoinOptions,
  ) {
    super([lefts, rights]);
    const { step, failures, merges } = options;
    this.hasPairs = hasPairs(step);
    this.loneIfMatched = step.kind === 'joinMany' ? null : step.kind === 'whereExists';
    this.lefts = new IndexedSide(lefts, failures.left, this.measureLeft, merges);
    this.rights = new IndexedSide(rights, failures.right, this.measureRight, merges);
    this.sides = [this.lefts, this.rights];
    this.busy = new BusyValues(this.lefts, this.rights, options.limit);
    this.givesFormer = this.canGet = options.repeatsCalls;
  }

  /** Without pairs, only the value of a right row counts, and no right row is ever asked for. */
  override connect(): void {
    const { lefts, rights } = this;
    lefts.keeps = !lefts.input.canGet;
    rights.keeps = !(this.hasPairs ? rights.input.canGet : rights.input.givesFormer);
    this.left.wantsFormer = !lefts.keeps;
    this.right.wantsFormer = !rights.keeps;
    this.hasTableRows = !this.hasPairs && lefts.input.hasTableRows;
  }

  override wholeRowOf(key: string): unknown {
    return this.hasPairs ? undefined : this.lefts.input.wholeRowOf(key);
  }

  override get rows(): number {
    return Math.max(this.lefts.rows, this.rights.rows);
  }

  override get heapBytes(): number {
    return this.bytes + this.lefts.heapBytes + this.rights.heapBytes;
  }

  override get bufferBytes(): number {
    return this.lefts.bufferBytes + this.rights.bufferBytes;
  }

  override get isDirty(): boolean {
    return !this.isBuilt || this.lefts.changes.size > 0 || this.rights.changes.size > 0;
  }

  override get unflushedBytes(): number {
    return this.bytes;
  }

  override defers(): boolean {
    return true;
  }

  /** Why the last flush has passed on nothing, with the remedy; null if no value is beyond the limit. */
  get haltReason(): string | null {
    const { runaway } = this.busy;
    if (runaway === null) return null;
    const limit = this.options.limit.pairsMax.toLocaleString('en-US');
    return `${this.textOf(runaway)}, and the limit is ${limit}. Correct or delete those rows, let the join's functions return null for a value that should match nothing, or raise the view's option pairsMax`;
  }

  /** Describes one of the join's values, which is marked as confidential. */
  textOf(busy: BusyValue): string {
    const { call, sources } = this.options.failures.combine;
    const [lefts, rights, pairs] = [busy.lefts, busy.rights, pairsOf(busy)].map((n) => n.toLocaleString('en-US'));
    const value = confidential(sources, shownValueOf(busy.value));
    return `${call} has ${pairs} pairs for the value ${value}, from ${lefts} left and ${rights} right rows`;
  }

  /** The row goes on to `combine` or to the next step, so `on` gets a copy. */
  private readonly measureLeft = (row: unknown, key: string): Measured => {
    const { step } = this.options;
    const given = step.on(ownCopy(row), key);
    if (step.otherOn === undefined && Array.isArray(given))
      throw new TypeError(
        `${step.kind} with one function takes the other row's key, and not an array. Make the key with groupKey`,
      );
    const value = textOfValue(given, step.kind);
    return measured(key, row, value ?? (this.loneIfMatched === false ? NO_VALUE : null), this.lefts.keeps);
  };

  private readonly measureRight = (row: unknown, key: string): Measured => {
    const { step } = this.options;
    const value = textOfValue(
      step.otherOn === undefined ? key : step.otherOn(this.hasPairs ? ownCopy(row) : row, key),
      step.kind,
    );
    if (this.hasPairs) return measured(key, row, value, this.rights.keeps);
    return { foreignKey: value, bytes: 0, print: fingerprintOf(key, value) };
  };

  readonly left = {
    wantsFormer: false as boolean,
    put: (key, row, time, former): void => {
      const { lefts } = this;
      const repeated = lefts.retract(key, former);
      const now = lefts.admit(key, row, time);
      this.note(lefts, key, lefts.keeps ? lefts.swap(key, now) : repeated, now);
    },
  } satisfies Sink;

  readonly right = {
    wantsFormer: false as boolean,
    put: (key, row, time, former): void => {
      const { rights, hasPairs } = this;
      const repeated = rights.retract(key, former);
      const admitted = rights.admit(key, row, time);
      const now = hasPairs ? admitted : withoutRow(admitted);
      const last = rights.keeps ? rights.swap(key, now) : hasPairs ? repeated : withoutRow(repeated);
      const [from, to] = [valueOf(last), valueOf(now)];
      if (from === to && !hasPairs) return;
      if (from !== to && this.isBuilt && this.loneIfMatched !== null)
        for (const value of [from, to]) if (value !== null) this.noteMatched(value);
      this.note(rights, key, last, now);
    },
  } satisfies Sink;

  /** Notes that a key's row has changed from `last` to `now`. */
  private note(side: IndexedSide, key: string, last: JoinedRow | undefined, now: JoinedRow | undefined): void {
    const [from, to] = [valueOf(last), valueOf(now)];
    if (from === null && to === null) return;
    if (from !== to) this.noteMove(side, key, from, to);
    if (!this.isBuilt) return;
    const earlier = side.changes.get(key);
    if (earlier === undefined && from === to && this.drops(side, last!, now!)) return;
    const before = earlier === undefined ? last : earlier.before;
    side.changes.set(key, { before, now });
    this.bytes += bytesOfJoined(key, now);
    this.bytes += earlier === undefined ? bytesOfJoined(key, before) : -bytesOfJoined(key, earlier.now);
  }

  /** Returns whether the change of a row that has kept its value is dropped, because `combine` cannot see it. */
  private drops(side: IndexedSide, last: JoinedRow, now: JoinedRow): boolean {
    const { fields, dropped, failures } = this.options;
    const isLeft = side === this.lefts;
    // A pair that fails is listed with its left row, which must stay current unless a table can give it again.
    if (isLeft && failures.combine.ids.size > 0 && !side.input.hasTableRows) return false;
    if (!this.hasPairs || !areSameIn(isLeft ? fields.left : fields.right, last.row, now.row)) return false;
    return dropped.drops(dropped.isRewriting ? (isLeft ? this.rights : this.lefts).countOf(now.foreignKey!) : 0);
  }

  private noteMove(side: IndexedSide, key: string, from: string | null, to: string | null): void {
    if (!this.isBuilt) side.moveInIndex(key, from, to);
    else if (this.hasPairs) side.noteMove(from, to);
    if (this.hasPairs) this.busy.noteMove(from, to);
  }

  private noteMatched(value: string): void {
    if (this.wasMatched.has(value)) return;
    this.wasMatched.set(value, this.rights.has(value));
    this.bytes += MAP_ENTRY_BYTES + textBytes(value);
  }

  override get(key: string): TimedRow | undefined {
    if (!this.isBuilt) return undefined;
    const keys = this.hasPairs ? keysOfPair(key) : ([key, null] as const);
    const left = keys === null ? undefined : this.lefts.shownRow(keys[0]);
    if (keys === null || left === undefined) return undefined;
    const right = keys[1] === null ? undefined : this.rights.shownRow(keys[1]);
    const isShown = keys[1] === null ? this.wasLone(left) : arePartners(left, right);
    return isShown ? this.repeated(key, keys, left, right) : undefined;
  }

  override *flush(): Work {
    const { lefts, rights } = this;
    for (const { load } of this.sides) if (!load.isFinished) yield* load.finish();
    if (this.hasPairs && (yield* this.mustWait())) return;
    if (!this.isBuilt) yield* this.build();
    // Each step walks the indexes in the state that has its pairs. Rows that leave a value thus never meet those that get it.
    if (this.hasPairs)
      for (const side of this.sides) for (const [key, change] of side.changes) yield* this.endPairs(side, key, change);
    for (const side of this.sides) yield* side.moveChanged();
    if (this.hasPairs)
      for (const side of this.sides) for (const [key, change] of side.changes) yield* this.passPairs(side, key, change);
    if (this.loneIfMatched !== null) for (const [key, change] of lefts.changes) yield this.passLone(key, change);
    for (const [value, wasMatched] of this.wasMatched) {
      yield;
      if (rights.has(value) === wasMatched) continue;
      for (const key of lefts.keysOf(value)) {
        const row = lefts.changes.has(key) ? undefined : lefts.indexedRow(key);
        yield this.passLone(key, { before: row, now: row });
      }
    }
    for (const side of this.sides) side.endFlush();
    if (this.wasMatched.size > 0) this.wasMatched = new LargeMap();
    this.bytes = 0;
  }

  private *mustWait(): Generator<void, boolean, undefined> {
    const { lefts, rights, busy, options } = this;
    yield* busy.count();
    if (busy.runaway !== null) return true;
    if (options.mayAskForBuild()) {
      const lost = Math.max(yield* lefts.lostPairsWith(rights), yield* rights.lostPairsWith(lefts));
      const rows = lefts.index.size + rights.index.size;
      this.wantsBuild ||= lost > Math.max(rows, options.limit.pairsMax * REBUILT_PAIRS_SHARE);
    }
    return this.wantsBuild;
  }

  private *build(): Work {
    for (const key of this.lefts.keysOf()) {
      const change = { before: undefined, now: this.lefts.indexedRow(key) };
      if (this.hasPairs) yield* this.passPairs(this.lefts, key, change);
      yield this.passLone(key, change);
    }
    this.isBuilt = true;
  }

  /** Takes back the pairs that end because a row has left its value. If both rows have left it, the left one does that. */
  private *endPairs(side: IndexedSide, key: string, own: Change): Work {
    const others = side === this.lefts ? this.rights : this.lefts;
    const from = valueOf(own.before);
    if (from !== null && from !== valueOf(own.now))
      for (const otherKey of others.keysOf(from)) {
        yield;
        const other = others.changeOf(otherKey);
        const isLeftToOther = side === this.rights && valueOf(other.now) !== from;
        if (!isLeftToOther && !arePartners(own.now, other.now)) this.passPair(side, [key, otherKey], own, other);
      }
    yield;
  }

  /** Passes on the pairs that a changed row is in now. A pair of two changed rows is passed on with its left row. */
  private *passPairs(side: IndexedSide, key: string, own: Change): Work {
    const others = side === this.lefts ? this.rights : this.lefts;
    const to = valueOf(own.now);
    if (to !== null)
      for (const otherKey of others.keysOf(to)) {
        yield;
        if (side === this.lefts || !others.changes.has(otherKey))
          this.passPair(side, [key, otherKey], own, others.changeOf(otherKey));
      }
    yield;
  }

  /** `keys` begins with that of the row `own`, which belongs to `side`. */
  private passPair(side: IndexedSide, keys: readonly [string, string], own: Change, other: Change): void {
    const isLeft = side === this.lefts;
    const [left, right] = isLeft ? [own, other] : [other, own];
    const before = arePartners(left.before, right.before) ? left.before : undefined;
    const now = arePartners(left.now, right.now) ? left.now : undefined;
    this.pass(isLeft ? keys : [keys[1], keys[0]], { before, now }, right);
  }

  /** The right index must have no former values. */
  private passLone(key: string, { before, now }: Change): void {
    if (this.loneIfMatched === null) return;
    const value = valueOf(now);
    const wasLone = before !== undefined && this.wasLone(before);
    const isLone = value !== null && this.rights.has(value) === this.loneIfMatched;
    if (wasLone || isLone)
      this.pass([key, null], { before: wasLone ? before : undefined, now: isLone ? now : undefined });
  }

  /** Whether the output has this left row as a lone row. */
  private wasLone({ foreignKey: value }: JoinedRow): boolean {
    return value !== null && (this.wasMatched.get(value) ?? this.rights.has(value)) === this.loneIfMatched;
  }

  /** Passes on a row of the result, which existed if `left` has a former row, and exists if it has a present one. */
  private pass(keys: PairKeys, left: Change, right?: Change): void {
    const key = this.hasPairs ? keyOfPair(keys) : keys[0];
    const { before, now } = left;
    const former = before && this.passesFormer ? this.repeated(key, keys, before, right?.before) : undefined;
    const time: RowTime = now === undefined ? null : timeOfPair(now, right?.now);
    const row = this.hasPairs
      ? this.options.failures.combine.attempt(key, now?.row, time, this.combinerOf(keys, right?.now))
      : ownCopy(now?.row);
    this.emit(key, row, time, former);
  }

  /** Computes a row of the result again. @throws Drift */
  private repeated(key: string, keys: PairKeys, left: TimedRow, right: TimedRow | undefined): TimedRow | undefined {
    if (!this.hasPairs) return timed(ownCopy(left.row), left.time);
    const pair = { row: left.row, time: timeOfPair(left, right) };
    return timed(this.options.failures.combine.repeat(key, pair, this.combinerOf(keys, right)), pair.time);
  }

  /** Both rows may be combined again, so the function gets copies. */
  private combinerOf(keys: PairKeys, right: TimedRow | undefined): (row: unknown) => unknown {
    const { kind, combine } = this.options.step;
    return (row) => returned(combine!(ownCopy(row), ownCopy(right?.row ?? null), ...keys), kind);
  }

  override *freeze(state: FrozenState): Work {
    this.busy.freeze(state);
    for (const side of this.sides) {
      yield side.index.freeze(state);
      yield* side.freeze(state);
    }
  }

  override *restore(): Loading {
    this.isBuilt = true;
    yield* this.busy.restore();
    for (const side of this.sides) {
      side.load.isFinished = true;
      yield* side.index.restore();
      yield* side.restore();
    }
  }
}

const withoutRow = (joined: JoinedRow | undefined): JoinedRow | undefined => joined && { ...joined, row: null };

const arePartners = (one: JoinedRow | undefined, other: JoinedRow | undefined): boolean =>
  valueOf(one) !== null && valueOf(one) === valueOf(other);
