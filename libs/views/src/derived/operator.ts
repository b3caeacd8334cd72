import { ownCopy } from '../boundary/copies.js';
import { settled } from '../boundary/json-changes.js';
import type { StepFailures } from './dead-rows.js';
import { MAP_ENTRY_BYTES, shown, textBytes } from './rows.js';
import type { RowFunction, RowStep } from './steps.js';

/** The log time of the entries that a row is made of; null behind an aggregate. Functions get it from the clock. */
export type RowTime = number | null;

/** Takes the changes of a table: a key's new row, or undefined if it has none. A repeated change has no effect. */
export interface Sink {
  put(key: string, row: unknown, time: RowTime): void;
}

/** Work that pauses at each `yield`, so that a host can spread it over turns of the event loop. */
export type Work = Generator<void, void, undefined>;

/** One step of a running chain. */
export class Operator {
  readonly sinks: Sink[] = [];
  /** An estimate of the heap that the operator holds. */
  bytes = 0;

  /** The bytes that it holds outside the heap. */
  get bufferBytes(): number {
    return 0;
  }

  /** The entries of its largest map. */
  get rows(): number {
    return 0;
  }

  /** Whether changes wait for `flush`. */
  get isDirty(): boolean {
    return false;
  }

  /** Passes on the changes that it has held back. */
  *flush(): Work {}

  emit(key: string, row: unknown, time: RowTime): void {
    const { sinks } = this;
    for (let i = 0; i < sinks.length; i++) sinks[i].put(key, i < sinks.length - 1 ? ownCopy(row) : row, time);
  }
}

/** Changes each row by a function, which returns undefined to leave it out. */
export class MapRows extends Operator implements Sink {
  constructor(
    private readonly change: (row: unknown, key: string) => unknown,
    private readonly failures: StepFailures,
  ) {
    super();
  }

  put(key: string, row: unknown, time: RowTime): void {
    this.emit(key, this.failures.attempt(key, row, time, this.change), time);
  }
}

/** @throws TypeError for the result of a function that forgot to return */
export const returned = (row: unknown, call: string): unknown => {
  if (row === undefined) throw new TypeError(`${call} returned undefined`);
  return settled(row, call);
};

export const FLAT_ITEMS_MAX = 100_000;

export class FlatMapRows extends Operator implements Sink {
  /** The number of items that each row has given. */
  private readonly counts = new Map<string, number>();

  constructor(
    private readonly itemsOf: RowFunction,
    private readonly failures: StepFailures,
  ) {
    super();
  }

  override get rows(): number {
    return this.counts.size;
  }

  private readonly checkedItemsOf = (row: unknown, key: string): readonly unknown[] =>
    separateItems(this.itemsOf(row, key));

  put(key: string, row: unknown, time: RowTime): void {
    const items = this.failures.attempt(key, row, time, this.checkedItemsOf) ?? [];
    const before = this.counts.get(key) ?? 0;
    if (items.length > 0) this.counts.set(key, items.length);
    else this.counts.delete(key);
    this.bytes += (Math.sign(items.length) - Math.sign(before)) * MAP_ENTRY_BYTES;
    // The operators below keep the keys of the items.
    this.bytes += (items.length - before) * 2 * textBytes(key);
    for (let i = 0; i < Math.max(before, items.length); i++) this.emit(`${key}/${i}`, items[i], time);
  }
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
