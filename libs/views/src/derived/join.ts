import { LargeMap, SortedBytes, SortedLoad, TEXT_END, readList, sortedBytesOf, textOfSortedBytes } from '#maps';
import type { FrozenState, Loading } from '#maps';
import { ownCopy } from '../boundary/copies.js';
import { shown } from '../boundary/shown-value.js';
import type { StepFailures } from './dead-rows.js';
import { Fingerprints, fingerprintOf } from './fingerprints.js';
import { Operator, returned, timed, type RowTime, type Sink, type TimedRow, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, assertStorable, heapBytesOf, textBytes } from './rows.js';
import type { JoinStep } from './steps.js';

/** The heap of a row's wrapper and its entry in a map. */
const KEPT_BYTES = 64 + MAP_ENTRY_BYTES;
/** A right row of this size is dear to parse for each partner. Such rows are kept, up to the second size for all of them. */
const LARGE_ROW_BYTES = 4096;
const LARGE_ROWS_BYTES_MAX = 32 * 1024 * 1024;
/** The partners of a right row that are taken from the index at a time. */
const PARTNERS_AT_ONCE = 256;

interface Measured {
  /** The key of a left row's partner; null if it has none. */
  readonly foreignKey: string | null;
  /** An estimate of the heap that the row takes. */
  readonly bytes: number;
  /** The fingerprint of the row and its foreign key; 0 on a side that keeps its rows. */
  readonly print: number;
}

type KeptRow = TimedRow & Measured;

/** The rows of one side, where the input cannot give them. */
class KeptRows {
  bytes = 0;
  readonly rows = new LargeMap<KeptRow>();

  /** Returns the key's former row. */
  swap(key: string, row: KeptRow | undefined): KeptRow | undefined {
    const former = this.rows.get(key);
    if (row === undefined) this.rows.delete(key);
    else this.rows.set(key, row);
    this.bytes += bytesOf(key, row) - bytesOf(key, former);
    return former;
  }
}

const bytesOf = (key: string, row: KeptRow | undefined): number =>
  row === undefined ? 0 : KEPT_BYTES + row.bytes + textBytes(key) + textBytes(row.foreignKey ?? '');

/** The estimate comes first, since it refuses a row that contains itself. @throws RangeError */
const measured = (key: string, row: unknown, foreignKey: string | null, isKept: boolean): Measured => ({
  foreignKey,
  bytes: heapBytesOf(row),
  print: isKept ? 0 : fingerprintOf(key, [row, foreignKey]),
});

const keptRowOf = (given: TimedRow | undefined, measures: Measured | undefined): KeptRow | undefined => {
  if (given === undefined || measures === undefined) return undefined;
  const { foreignKey, bytes, print } = measures;
  return { row: given.row, time: given.time, foreignKey, bytes, print };
};

type Side = 'left' | 'right';

export interface JoinOptions {
  readonly step: JoinStep;
  readonly failures: Readonly<Record<Side | 'combine', StepFailures>>;
  /** Whether the functions may run on former rows. */
  readonly repeatsCalls: boolean;
  /** Gets work that must be done before the next change enters the chain. */
  readonly merges: Work[];
}

/**
 * Joins two tables by a foreign key. A change of the left side is passed on at once, with its partner from the right input. A change of the
 * right side waits for the flush, which gets the partners from the left input. So the join keeps only fingerprints, and an index:
 *
 *     item     the foreign key, TEXT_END, and the key of the left row
 */
export class Join extends Operator {
  private readonly index = new SortedBytes();
  /** Takes the changes of the index, and is finished at the first flush. */
  private readonly load: SortedLoad;
  /** For each changed right key that may have partners: the row that the output still reflects, or null. */
  private formerRights = new LargeMap<TimedRow | null>();
  /** The rows of each side that it does not keep, and the keys of the left rows that have no output, if a later step wants former rows. */
  private readonly prints = { left: new Fingerprints(this), right: new Fingerprints(), unjoined: new Fingerprints() };
  private readonly keptLefts = new KeptRows();
  private readonly keptRights = new KeptRows();
  /** Whether each side keeps all its rows. */
  private readonly keeps = { left: true, right: true };

  constructor(
    private readonly lefts: Operator,
    private readonly rights: Operator,
    private readonly options: JoinOptions,
  ) {
    super([lefts, rights]);
    this.load = new SortedLoad(this.index, options.merges);
    this.givesFormer = this.canGet = options.repeatsCalls;
  }

  /** If both sides come from one source, `get` shows a change of that source before both have received it. */
  override connect(): void {
    const { lefts, rights } = this;
    const leftSources = sourcesOf(lefts);
    const sharesSource = sourcesOf(rights).some((source) => leftSources.includes(source));
    this.keeps.left = !lefts.canGet;
    this.keeps.right = !rights.canGet || sharesSource;
    this.left.wantsFormer = !this.keeps.left;
    this.right.wantsFormer = !this.keeps.right;
    // Both sides of one source are loaded together, and each right row then reads the index.
    this.load.isFinished = sharesSource;
  }

  override get rows(): number {
    return Math.max(this.keptLefts.rows.size, this.keptRights.rows.size);
  }

  override get heapBytes(): number {
    return this.bytes + this.index.heapBytes + this.keptLefts.bytes + this.keptRights.bytes;
  }

  override get bufferBytes(): number {
    return [...Object.values(this.prints), this.index, this.load].reduce(
      (sum, { bufferBytes }) => sum + bufferBytes,
      0,
    );
  }

  override get isDirty(): boolean {
    return this.formerRights.size > 0 || !this.load.isFinished;
  }

  override get unflushedBytes(): number {
    return this.bytes;
  }

  override defers(input: Operator): boolean {
    return input === this.rights;
  }

  /** The row goes on to `combine`, so `on` gets a copy. */
  private readonly measure = {
    left: (row: unknown, key: string): Measured => {
      const foreignKey = foreignKeyOf(this.options.step.on(ownCopy(row), key));
      if (this.keeps.left || !this.lefts.isSource) return measured(key, row, foreignKey, this.keeps.left);
      return { foreignKey, bytes: 0, print: fingerprintOf(key, foreignKey) };
    },
    right: (row: unknown, key: string): Measured => measured(key, row, null, this.keeps.right),
  };

  readonly left = {
    wantsFormer: false as boolean,
    put: (key: string, row: unknown, time: RowTime, former?: TimedRow): void => {
      const repeated = this.retract('left', key, former);
      const left = this.admit('left', key, row, time);
      const before = this.keeps.left ? this.keptLefts.swap(key, left) : repeated;
      const from = before?.foreignKey ?? null;
      const to = left?.foreignKey ?? null;
      if (from !== to && from !== null) this.load.change(prefixOf(from), sortedBytesOf(key), -1);
      if (from !== to && to !== null) this.load.change(prefixOf(to), sortedBytesOf(key), 1);
      const right = this.partnerOf(to);
      const formerRight = from !== to && this.passesFormer ? this.partnerOf(from) : right;
      this.pass(key, left, right, this.formerOutput(key, before, formerRight));
    },
  } satisfies Sink;

  readonly right = {
    wantsFormer: false as boolean,
    put: (key: string, row: unknown, time: RowTime, former?: TimedRow): void => {
      const { keptRights, formerRights } = this;
      const repeated = this.retract('right', key, former);
      const right = this.admit('right', key, row, time);
      const isLarge = right !== undefined && right.bytes >= LARGE_ROW_BYTES && keptRights.bytes < LARGE_ROWS_BYTES_MAX;
      const before = keptRights.swap(key, this.keeps.right || isLarge ? right : undefined) ?? repeated;
      if ((before ?? right) === undefined || formerRights.has(key)) return;
      if (!this.load.isAhead && this.partnersOf(key, '', 1).length === 0) return;
      formerRights.set(key, before ?? null);
      this.bytes += MAP_ENTRY_BYTES + textBytes(key) + bytesOf('', before);
    },
  } satisfies Sink;

  override get(key: string): TimedRow | undefined {
    const left = this.leftOf(key);
    return left && this.repeated(key, left, this.partnerOf(left.foreignKey));
  }

  override *flush(): Work {
    yield* this.load.finish();
    for (const [foreignKey, former] of this.formerRights) {
      const right = this.rightOf(foreignKey);
      for (let keys = this.partnersOf(foreignKey, '', PARTNERS_AT_ONCE); keys.length > 0;) {
        for (const key of keys) {
          const left = this.leftOf(key);
          if (left === undefined) throw this.options.failures.left.driftOf(key);
          yield this.pass(key, left, right, this.formerOutput(key, left, former ?? undefined));
        }
        keys = keys.length < PARTNERS_AT_ONCE ? [] : this.partnersOf(foreignKey, `${keys.at(-1)}\0`, PARTNERS_AT_ONCE);
      }
    }
    this.formerRights = new LargeMap();
    this.bytes = 0;
  }

  /** Whether one row of this source may have a part in all rows of the join. */
  hasOnRight(source: Operator): boolean {
    return sourcesOf(this.rights).includes(source);
  }

  override *freeze(state: FrozenState): Work {
    for (const part of [this.index, ...Object.values(this.prints)]) yield part.freeze(state);
    for (const { rows } of [this.keptLefts, this.keptRights])
      yield* state.list(rows, (entry, values) => values.push(...entry), assertStorable);
  }

  override *restore(): Loading {
    this.load.isFinished = true;
    for (const part of [this.index, ...Object.values(this.prints)]) yield* part.restore();
    for (const kept of [this.keptLefts, this.keptRights]) yield* readList((next) => kept.swap(next(), next()));
  }

  /** Measures a side's former row, unless the side keeps its rows. @throws Drift */
  private retract(side: Side, key: string, former: TimedRow | undefined): KeptRow | undefined {
    const before = former === undefined || this.keeps[side] ? undefined : this.remeasured(side, key, former);
    if (before !== undefined) this.prints[side].remove(before.print);
    return before;
  }

  /** Measures a side's new row. */
  private admit(side: Side, key: string, row: unknown, time: RowTime): KeptRow | undefined {
    const after = keptRowOf(timed(row, time), this.options.failures[side].attempt(key, row, time, this.measure[side]));
    if (after !== undefined && !this.keeps[side]) this.prints[side].add(after.print);
    return after;
  }

  /** Measures a row that the input gives again. @throws Drift */
  private remeasured(side: Side, key: string, given: TimedRow | undefined): KeptRow | undefined {
    const failures = this.options.failures[side];
    const row = given && keptRowOf(given, failures.repeat(key, given, this.measure[side]));
    if (row !== undefined && !this.prints[side].has(row.print)) throw failures.driftOf(key);
    return row;
  }

  private leftOf(key: string): KeptRow | undefined {
    return this.keeps.left ? this.keptLefts.rows.get(key) : this.remeasured('left', key, this.lefts.get(key));
  }

  private rightOf(key: string): TimedRow | undefined {
    const kept = this.keptRights.rows.get(key);
    if (kept !== undefined || this.keeps.right) return kept;
    const given = this.rights.get(key);
    const { failures } = this.options;
    return this.rights.isSource && !failures.right.has(key) ? given : this.remeasured('right', key, given);
  }

  /** Returns the keys of the left rows that have this foreign key, from the key `from` on. */
  private partnersOf(foreignKey: string, from: string, limit: number): string[] {
    const [prefix, keys] = [prefixOf(foreignKey), [] as string[]];
    this.index.walk(
      prefix + sortedBytesOf(from),
      (item) => item.startsWith(prefix) && keys.push(textOfSortedBytes(item.slice(prefix.length))) < limit,
    );
    return keys;
  }

  /** Returns the right row that the output reflects. */
  private partnerOf(foreignKey: string | null): TimedRow | undefined {
    if (foreignKey === null) return undefined;
    const former = this.formerRights.get(foreignKey);
    return former === undefined ? this.rightOf(foreignKey) : (former ?? undefined);
  }

  /** Returns the row that was passed on for the former pair, if a later step wants it. @throws Drift */
  private formerOutput(key: string, left: TimedRow | undefined, right: TimedRow | undefined): TimedRow | undefined {
    if (left === undefined || !this.passesFormer) return undefined;
    const output = this.repeated(key, left, right);
    if (output === undefined && !this.prints.unjoined.remove(fingerprintOf(key)))
      throw this.options.failures.combine.driftOf(key);
    return output;
  }

  private repeated(key: string, left: TimedRow, right: TimedRow | undefined): TimedRow | undefined {
    const time = timeOf(left, right);
    const pair = timed(this.matched(left, right), time);
    return pair && timed(this.options.failures.combine.repeat(key, pair, this.combinerOf(right)), time);
  }

  private pass(key: string, left: TimedRow | undefined, right: TimedRow | undefined, former?: TimedRow): void {
    const time = left === undefined ? null : timeOf(left, right);
    const output = this.options.failures.combine.attempt(key, this.matched(left, right), time, this.combinerOf(right));
    if (left !== undefined && output === undefined && this.passesFormer) this.prints.unjoined.add(fingerprintOf(key));
    this.emit(key, output, time, former);
  }

  /** Returns the left row if the pair gives a row. */
  private matched(left: TimedRow | undefined, right: TimedRow | undefined): unknown {
    return right !== undefined || this.options.step.kind === 'leftJoin' ? left?.row : undefined;
  }

  /** Both rows may be combined again, so the function gets copies. */
  private combinerOf(right: TimedRow | undefined): (row: unknown, key: string) => unknown {
    const { kind, combine } = this.options.step;
    return (row, key) => returned(combine(ownCopy(row), ownCopy(right?.row ?? null), key), kind);
  }
}

const prefixOf = (foreignKey: string): string => sortedBytesOf(foreignKey) + TEXT_END;

const timeOf = (left: TimedRow, right: TimedRow | undefined): RowTime =>
  left.time === null || right?.time === null ? null : Math.max(left.time, right?.time ?? 0);

const sourcesOf = (operator: Operator): Operator[] => {
  const reached = new Set([operator]);
  for (const { inputs } of reached) for (const input of inputs) reached.add(input);
  return [...reached].filter(({ inputs }) => inputs.length === 0);
};

const foreignKeyOf = (given: unknown): string | null => {
  if (given === null || given === undefined) return null;
  if (typeof given !== 'string' && !Number.isFinite(given))
    throw new TypeError(`a join is on a text, a number or null, not ${shown(given)}`);
  return String(given as string | number);
};
