import { LargeMap, readList, readValue, type FrozenState, type Loading } from '#maps';
import { ownCopy } from '../boundary/copies.js';
import { settled } from '../boundary/json-changes.js';
import { shown } from '../boundary/shown-value.js';
import type { StepFailures } from './dead-rows.js';
import { Fingerprints, fingerprintOf } from './fingerprints.js';
import { MAP_ENTRY_BYTES, textBytes } from './rows.js';
import type { RowFunction, RowStep } from './steps.js';

/*
 * Operators keep no rows where their input can give them again. A change then comes with the key's former row, and the user's functions run
 * on that once more, with its time. An operator that relies on such a result has a fingerprint of the first one, and throws a `Drift` if
 * the two differ. The view is then built again, with inputs that give no former rows.
 */

/** The log time of the entries that a row is made of; null behind an aggregate. Functions get it from the clock. */
export type RowTime = number | null;

export interface TimedRow {
  readonly row: unknown;
  readonly time: RowTime;
}

/** Takes the changes of a table: a key's new row, or undefined if it has none. */
export interface Sink {
  /** Whether `put` needs `former`. It is set only if the input gives former rows. */
  readonly wantsFormer?: boolean;
  /** Set if the sink only gives each row to the user's functions, so that it gains nothing from a narrow one. */
  readonly takesWideRows?: boolean;
  /** `former` is the row that the key has had until now, if it had one. */
  put(key: string, row: unknown, time: RowTime, former?: TimedRow): void;
}

/** Work that pauses at each `yield`, so that a host can spread it over turns of the event loop. */
export type Work = Generator<void, void, undefined>;

/** One step of a running chain. */
export class Operator {
  readonly sinks: Sink[] = [];
  /** Whether its changes can come with former rows. */
  givesFormer = false;
  /** Whether it answers `get`. */
  canGet = false;
  /** Whether its rows are parsed from entries. No function has made them, so they need no check when they are given again. */
  isSource = false;
  /** Whether its rows are those of a table that is read in place. Only such rows may be narrow, since the table can give them whole again. */
  hasTableRows = false;
  /** A running estimate for `heapBytes`. */
  protected bytes = 0;
  private isFormerWanted: boolean | null = null;

  /** `inputs` are the operators that it reads. */
  constructor(readonly inputs: readonly Operator[] = []) {}

  /** An estimate of the heap that the operator holds. */
  get heapBytes(): number {
    return this.bytes;
  }

  /** The bytes that it holds outside the heap. */
  get bufferBytes(): number {
    return 0;
  }

  /** The entries of its largest map on the heap. */
  get rows(): number {
    return 0;
  }

  /** The part of its first rows that it has got, from 0 to 1. */
  get loadedShare(): number {
    return this.inputs[0].loadedShare;
  }

  /** Whether changes wait for `flush`. */
  get isDirty(): boolean {
    return false;
  }

  /** An estimate of the heap that those changes take. */
  get unflushedBytes(): number {
    return 0;
  }

  /** Whether changes of this input wait for `flush`. */
  defers(_input: Operator): boolean {
    return false;
  }

  /** Whether its changes must come with former rows. It may be asked once all operators are connected. */
  get passesFormer(): boolean {
    return (this.isFormerWanted ??= this.givesFormer && this.sinks.some(({ wantsFormer }) => wantsFormer));
  }

  /** Decides what the operator keeps and gives. It is called once, when the chain is whole, and after its inputs' call. */
  connect(): void {}

  /** Returns the row that it has last passed on for the key, as a value of the caller's own. It must not be called while a change passes. */
  get(_key: string): TimedRow | undefined {
    return undefined;
  }

  /** Returns the whole row of a key whose row may be narrow, and otherwise undefined. @throws what the topic's schema throws */
  wholeRowOf(_key: string): unknown {
    return undefined;
  }

  /** Passes on the changes that it has held back. */
  *flush(): Work {}

  /** Notes all that it keeps, for a cache file. It is called directly after a publication, and no change passes until the work is done. */
  *freeze(_state: FrozenState): Work {}

  /** Reads what `freeze` has noted, into a new operator. */
  *restore(): Loading {}

  emit(key: string, row: unknown, time: RowTime, former?: TimedRow): void {
    const { sinks } = this;
    const last = sinks.length - 1;
    for (let i = 0; i < last; i++)
      sinks[i].put(key, ownCopy(row), time, former && timed(ownCopy(former.row), former.time));
    sinks[last]?.put(key, row, time, former);
  }
}

/** Returns undefined if there is no row. */
export const timed = (row: unknown, time: RowTime): TimedRow | undefined =>
  row === undefined ? undefined : { row, time };

/** Changes each row by a function, which returns undefined to leave it out. */
export class MapRows extends Operator implements Sink {
  /** The keys that it has left out. Later operators never see those, and cannot tell if another key's former row is left out wrongly. */
  private readonly leftOut = new Fingerprints(this);

  constructor(
    protected readonly input: Operator,
    private readonly change: (row: unknown, key: string) => unknown,
    private readonly failures: StepFailures,
  ) {
    super([input]);
  }

  override get bufferBytes(): number {
    return this.leftOut.bufferBytes;
  }

  get wantsFormer(): boolean {
    return this.passesFormer;
  }

  override connect(): void {
    ({ givesFormer: this.givesFormer, canGet: this.canGet } = this.input);
  }

  override get(key: string): TimedRow | undefined {
    const given = this.input.get(key);
    return given && this.repeated(key, given);
  }

  put(key: string, row: unknown, time: RowTime, former?: TimedRow): void {
    const { failures, leftOut } = this;
    if (!this.passesFormer) return this.emit(key, failures.attempt(key, row, time, this.change), time);
    const before = former && this.repeated(key, former);
    if (former !== undefined && before === undefined) leftOut.remove(fingerprintOf(key));
    const next = failures.attempt(key, row, time, this.change);
    if (row !== undefined && next === undefined) leftOut.add(fingerprintOf(key));
    if (next === undefined ? before === undefined : before !== undefined && this.drops(before.row, next)) return;
    this.emit(key, next, time, before);
  }

  /** Returns whether the change from one of its rows to another is dropped. */
  protected drops(_before: unknown, _next: unknown): boolean {
    return false;
  }

  override *freeze(state: FrozenState): Work {
    yield this.leftOut.freeze(state);
  }

  override restore(): Loading {
    return this.leftOut.restore();
  }

  /** @throws Drift */
  private repeated(key: string, given: TimedRow): TimedRow | undefined {
    const { failures, leftOut } = this;
    const row = failures.repeat(key, given, this.change);
    if (row === undefined && !leftOut.has(fingerprintOf(key))) throw failures.driftOf(key);
    return timed(row, given.time);
  }
}

/** @throws TypeError for the result of a function that forgot to return */
export const returned = (row: unknown, call: string): unknown => {
  if (row === undefined) throw new TypeError(`${call} returned undefined`);
  return settled(row, call);
};

export const FLAT_ITEMS_MAX = 100_000;
/** The items of a row that are passed on without a pause. */
const FLAT_ITEMS_AT_ONCE = 64;
const NO_ITEMS: readonly unknown[] = [];

export class FlatMapRows extends Operator implements Sink {
  /** The number of items that each row has given, if the input gives no former rows. */
  private readonly counts = new LargeMap<number>();
  private readonly prints = new Fingerprints(this);

  /** `leftovers` gets the work for a row with many items. It must be done before the next change enters the chain. */
  constructor(
    private readonly input: Operator,
    private readonly itemsOf: RowFunction,
    private readonly failures: StepFailures,
    private readonly leftovers: Work[],
  ) {
    super([input]);
  }

  override get rows(): number {
    return this.counts.size;
  }

  override get bufferBytes(): number {
    return this.prints.bufferBytes;
  }

  get wantsFormer(): boolean {
    return this.givesFormer;
  }

  override connect(): void {
    this.givesFormer = this.input.givesFormer;
  }

  private readonly checkedItemsOf = (row: unknown, key: string): readonly unknown[] =>
    separateItems(this.itemsOf(row, key));

  put(key: string, row: unknown, time: RowTime, former?: TimedRow): void {
    const { failures, prints, givesFormer } = this;
    const before = (givesFormer && former && failures.repeat(key, former, this.checkedItemsOf)) || NO_ITEMS;
    if (givesFormer && former !== undefined && !prints.remove(fingerprintOf(key, before.length)))
      throw failures.driftOf(key);
    const items = failures.attempt(key, row, time, this.checkedItemsOf) ?? NO_ITEMS;
    if (givesFormer && row !== undefined) prints.add(fingerprintOf(key, items.length));
    const count = Math.max(items.length, givesFormer ? before.length : this.recount(key, items.length));
    const emitItem = (i: number): void =>
      this.emit(`${key}/${i}`, items[i], time, former && timed(before[i], former.time));
    if (count > FLAT_ITEMS_AT_ONCE) this.leftovers.push(eachBelow(count, emitItem));
    else for (let i = 0; i < count; i++) emitItem(i);
  }

  override *freeze(state: FrozenState): Work {
    this.prints.freeze(state);
    state.value(this.bytes);
    yield* state.list(this.counts, (entry, values) => values.push(...entry));
  }

  override *restore(): Loading {
    yield* this.prints.restore();
    this.bytes = yield* readValue<number>();
    yield* readList((next) => this.counts.set(next(), next()));
  }

  /** Returns the row's former number of items. */
  private recount(key: string, count: number): number {
    const before = this.counts.get(key) ?? 0;
    if (count > 0) this.counts.set(key, count);
    else this.counts.delete(key);
    this.bytes += (Math.sign(count) - Math.sign(before)) * MAP_ENTRY_BYTES;
    // The operators below keep the keys of the items.
    this.bytes += (count - before) * 2 * textBytes(key);
    return before;
  }
}

function* eachBelow(count: number, step: (i: number) => void): Work {
  for (let i = 0; i < count; i++) yield step(i);
}

/** Returns the checked result of `flatMap`. Its items may have parts in common, so all but the last are copied. */
const separateItems = (items: unknown): readonly unknown[] => {
  if (!Array.isArray(items)) throw new TypeError(`flatMap returns an array, not ${shown(items)}`);
  if (items.length > FLAT_ITEMS_MAX) throw new RangeError(`flatMap returned more than ${FLAT_ITEMS_MAX} items`);
  if (items.includes(undefined)) throw new TypeError('flatMap returned an item that is undefined');
  return items.map((item, i) => (i < items.length - 1 ? ownCopy(settled(item, 'flatMap')) : settled(item, 'flatMap')));
};

/** Takes a value with its context: the key of a table's row, or the event that has the value. */
export type Flow<Context> = (value: unknown, context: Context) => void;

/** Returns a flow that passes each value through the step, and its results to `next`. It throws what the user's function throws. */
export const flowThrough = <Context>({ kind, apply }: RowStep, next: Flow<Context>): Flow<Context> => {
  if (kind === 'map') return (value, context) => next(returned(apply(value, context), kind), context);
  if (kind === 'filter') return (value, context) => void (settled(apply(value, context), kind) && next(value, context));
  return (value, context) => {
    const given = apply(value, context) as readonly unknown[];
    const items = separateItems(given);
    for (let i = 0; i < items.length; i++) {
      // A stream keeps the bytes of an event's own value, so a copy of that value gets an event whose value it is.
      const isCopyOfOwn = items[i] !== given[i] && given[i] === (context as { readonly value?: unknown }).value;
      next(items[i], isCopyOfOwn ? { ...context, value: items[i] } : context);
    }
  };
};

/** Returns what the steps make of one value. @throws what the user's functions throw */
export const resultsOf = (steps: readonly RowStep[]): ((value: unknown, context: unknown) => unknown[]) => {
  let results: unknown[] = [];
  const flow = steps.reduceRight<Flow<unknown>>(
    (next, step) => flowThrough(step, next),
    (value) => void results.push(value),
  );
  return (value, context) => {
    results = [];
    flow(value, context);
    return results;
  };
};
