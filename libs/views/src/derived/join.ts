import { ownCopy } from '../boundary/copies.js';
import { LargeMap } from '../memory/large-map.js';
import { SortedBytes } from '../memory/sorted-bytes.js';
import { TEXT_END, sortedBytesOf, textOfSortedBytes } from '../memory/text-bytes.js';
import type { StepFailures } from './dead-rows.js';
import { Fingerprints } from './fingerprints.js';
import { Operator, returned, timed, type RowTime, type Sink, type TimedRow, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, heapBytesOf, shown, textBytes } from './rows.js';
import type { JoinStep } from './steps.js';

/** The heap of a row's wrapper and its entry in a map. */
const KEPT_BYTES = 56 + MAP_ENTRY_BYTES;
/** A right row of this size is dear to parse for each partner. Such rows are kept, up to the second size for all of them. */
const LARGE_ROW_BYTES = 4096;
const LARGE_ROWS_BYTES_MAX = 32 * 1024 * 1024;
/** The partners of a right row that are taken from the index at a time. */
const PARTNERS_AT_ONCE = 256;

/** The results of `unjoined`. */
const NO_FOREIGN_KEY = 0;
const NO_OUTPUT = 1;

interface Measured {
  /** The key of a left row's partner; null if it has none. */
  readonly foreignKey: string | null;
  /** An estimate of the heap that the row takes. */
  readonly bytes: number;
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

const measureRight = (row: unknown): Measured => ({ foreignKey: null, bytes: heapBytesOf(row) });

const keptRowOf = (row: unknown, time: RowTime, measured: Measured | undefined): KeptRow | undefined =>
  measured && { row, time, foreignKey: measured.foreignKey, bytes: measured.bytes };

export interface JoinOptions {
  readonly step: JoinStep;
  readonly failures: Readonly<Record<'left' | 'right' | 'combine', StepFailures>>;
  /** Whether the functions may run on former rows. */
  readonly repeatsCalls: boolean;
}

/**
 * Joins two tables by a foreign key. A change of the left side is passed on at once, with its partner from the right input. A change of the
 * right side waits for the flush, which gets the partners from the left input. So the join keeps only an index:
 *
 *     item     the foreign key, TEXT_END, and the key of the left row
 */
export class Join extends Operator {
  private readonly index = new SortedBytes();
  /** For each changed right key that has partners: the row that the output still reflects, or null. */
  private formerRights = new LargeMap<TimedRow | null>();
  /** The left rows that the index lacks or the output lacks, where the join relies on finding that out again. */
  private readonly unjoined = new Fingerprints();
  private readonly keptLefts = new KeptRows();
  private readonly keptRights = new KeptRows();
  private keepsLefts = true;
  private keepsRights = true;

  constructor(
    private readonly lefts: Operator,
    private readonly rights: Operator,
    private readonly options: JoinOptions,
  ) {
    super([lefts, rights]);
    this.givesFormer = this.canGet = options.repeatsCalls;
  }

  /** If both sides come from one source, `get` shows a change of that source before both have received it. */
  override connect(): void {
    const { lefts, rights } = this;
    const leftSources = sourcesOf(lefts);
    this.keepsLefts = !lefts.canGet;
    this.keepsRights = !rights.canGet || sourcesOf(rights).some((source) => leftSources.includes(source));
    this.left.wantsFormer = !this.keepsLefts;
    this.right.wantsFormer = !this.keepsRights;
  }

  override get rows(): number {
    return Math.max(this.keptLefts.rows.size, this.keptRights.rows.size);
  }

  override get heapBytes(): number {
    return this.bytes + this.index.heapBytes + this.keptLefts.bytes + this.keptRights.bytes;
  }

  override get bufferBytes(): number {
    return this.index.bufferBytes + this.unjoined.bufferBytes;
  }

  override get isDirty(): boolean {
    return this.formerRights.size > 0;
  }

  /** The row goes on to `combine`, so `on` gets a copy. */
  private readonly measureLeft = (row: unknown, key: string): Measured => ({
    foreignKey: foreignKeyOf(this.options.step.on(ownCopy(row), key)),
    bytes: heapBytesOf(row),
  });

  readonly left = {
    wantsFormer: false as boolean,
    put: (key: string, row: unknown, time: RowTime, former?: TimedRow): void => {
      const recomputed = this.keepsLefts ? undefined : this.remeasured(key, former);
      const left = keptRowOf(row, time, this.options.failures.left.attempt(key, row, time, this.measureLeft));
      const before = this.keepsLefts ? this.keptLefts.swap(key, left) : recomputed;
      const isMoved = before?.foreignKey !== left?.foreignKey;
      if (isMoved) this.reindex(key, before, left);
      const right = this.partnerOf(left);
      const formerRight = isMoved && this.passesFormer ? this.partnerOf(before) : right;
      this.pass(key, left, right, this.formerOutput(key, before, formerRight));
    },
  } satisfies Sink;

  readonly right = {
    wantsFormer: false as boolean,
    put: (key: string, row: unknown, time: RowTime, former?: TimedRow): void => {
      const { keptRights, formerRights } = this;
      const failures = this.options.failures.right;
      const given = failures.has(key) ? undefined : former;
      const right = keptRowOf(row, time, failures.attempt(key, row, time, measureRight));
      const isLarge = right !== undefined && right.bytes >= LARGE_ROW_BYTES && keptRights.bytes < LARGE_ROWS_BYTES_MAX;
      const kept = keptRights.swap(key, this.keepsRights || isLarge ? right : undefined);
      const before = this.keepsRights ? kept : (kept ?? given);
      if ((before ?? right) === undefined || formerRights.has(key) || this.partnersOf(key, '', 1).length === 0) return;
      formerRights.set(key, before ?? null);
      this.bytes += KEPT_BYTES + textBytes(key) + ((kept ?? right)?.bytes ?? KEPT_BYTES);
    },
  } satisfies Sink;

  override get(key: string): TimedRow | undefined {
    const left = this.keepsLefts ? this.keptLefts.rows.get(key) : this.remeasured(key, this.lefts.get(key));
    return left && this.repeated(key, left, this.partnerOf(left));
  }

  override *flush(): Work {
    const { failures } = this.options;
    for (const [foreignKey, former] of this.formerRights) {
      const right = this.presentRight(foreignKey);
      for (let keys = this.partnersOf(foreignKey, '', PARTNERS_AT_ONCE); keys.length > 0;) {
        for (const key of keys) {
          const left = this.keepsLefts ? this.keptLefts.rows.get(key) : this.lefts.get(key);
          if (left === undefined) throw failures.left.driftOf(key);
          yield this.pass(key, left, right, this.formerOutput(key, left, former ?? undefined));
        }
        keys = keys.length < PARTNERS_AT_ONCE ? [] : this.partnersOf(foreignKey, `${keys.at(-1)}\0`, PARTNERS_AT_ONCE);
      }
    }
    this.formerRights = new LargeMap();
    this.bytes = 0;
  }

  /** Finds the foreign key of a left row again. @throws Drift */
  private remeasured(key: string, left: TimedRow | undefined): KeptRow | undefined {
    return left && keptRowOf(left.row, left.time, this.options.failures.left.repeat(key, left, this.measureLeft));
  }

  /** @throws Drift */
  private reindex(key: string, before: Measured | undefined, after: Measured | undefined): void {
    const { index, unjoined } = this;
    const bytes = sortedBytesOf(key);
    if (before !== undefined) {
      const { foreignKey } = before;
      const wasThere =
        foreignKey === null ? unjoined.remove(key, NO_FOREIGN_KEY) : index.remove(prefixOf(foreignKey) + bytes);
      if (!wasThere) throw this.options.failures.left.driftOf(key);
    }
    if (after?.foreignKey === null) unjoined.add(key, NO_FOREIGN_KEY);
    else if (after !== undefined) index.add(prefixOf(after.foreignKey) + bytes);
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
  private partnerOf(left: Measured | undefined): TimedRow | undefined {
    const foreignKey = left?.foreignKey ?? null;
    if (foreignKey === null) return undefined;
    const former = this.formerRights.get(foreignKey);
    return former === undefined ? this.presentRight(foreignKey) : (former ?? undefined);
  }

  private presentRight(key: string): TimedRow | undefined {
    const kept = this.keptRights.rows.get(key);
    return kept !== undefined || this.keepsRights || this.options.failures.right.has(key) ? kept : this.rights.get(key);
  }

  /** Returns the row that was passed on for the former pair, if a later step wants it. @throws Drift */
  private formerOutput(key: string, left: TimedRow | undefined, right: TimedRow | undefined): TimedRow | undefined {
    if (left === undefined || !this.passesFormer) return undefined;
    const output = this.repeated(key, left, right);
    if (output === undefined && !this.unjoined.remove(key, NO_OUTPUT)) throw this.options.failures.combine.driftOf(key);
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
    if (left !== undefined && output === undefined && this.passesFormer) this.unjoined.add(key, NO_OUTPUT);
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
