import { LargeMap, SortedBytes, SortedLoad, TEXT_END, sortedBytesOf, textOfSortedBytes } from '#maps';
import type { FrozenState, Loading } from '#maps';
import { ownCopy } from '../boundary/copies.js';
import type { StepFailures } from './dead-rows.js';
import { RECHECKED_PARTNERS_MAX, type DroppedChanges } from './dropped-changes.js';
import { Fingerprints, fingerprintOf } from './fingerprints.js';
import { foreignKeyOf } from './foreign-keys.js';
import { JoinSide, bytesOfJoined, measured, timeOfPair, type Measured } from './join-side.js';
import { areSameIn, type Fields } from './narrow-rows.js';
import { Operator, returned, timed, type RowTime, type Sink, type TimedRow, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, textBytes } from './rows.js';
import type { JoinStep } from './steps.js';

/** A right row of this size is dear to parse for each partner. Such rows are kept, up to the second size for all of them. */
const LARGE_ROW_BYTES = 4096;
const LARGE_ROWS_BYTES_MAX = 32 * 1024 * 1024;
/** The partners of a right row that are taken from the index at a time. */
const PARTNERS_AT_ONCE = 256;

export interface JoinOptions<Step = JoinStep> {
  readonly step: Step;
  readonly failures: Readonly<Record<'left' | 'right' | 'combine', StepFailures>>;
  /** Whether the functions may run on former rows. */
  readonly repeatsCalls: boolean;
  /** Gets work that must be done before the next change enters the chain. */
  readonly merges: Work[];
  /** The fields that the join reads of each side's rows. The rows may have more, for another step that reads the same table. */
  readonly fields: Readonly<Record<'left' | 'right', Fields>>;
  readonly dropped: DroppedChanges;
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
  /** The keys of the left rows that have no output, if a later step wants former rows. */
  private readonly unjoined = new Fingerprints();
  private readonly lefts: JoinSide;
  private readonly rights: JoinSide;

  constructor(
    lefts: Operator,
    rights: Operator,
    private readonly options: JoinOptions,
  ) {
    super([lefts, rights]);
    this.lefts = new JoinSide(lefts, options.failures.left, this.measureLeft);
    this.rights = new JoinSide(rights, options.failures.right, this.measureRight);
    this.load = new SortedLoad(this.index, options.merges);
    this.givesFormer = this.canGet = options.repeatsCalls;
  }

  /** If both sides come from one source, `get` shows a change of that source before both have received it. */
  override connect(): void {
    const { lefts, rights } = this;
    const leftSources = sourcesOf(lefts.input);
    const sharesSource = sourcesOf(rights.input).some((source) => leftSources.includes(source));
    lefts.keeps = !lefts.input.canGet;
    rights.keeps = !rights.input.canGet || sharesSource;
    this.left.wantsFormer = !lefts.keeps;
    this.right.wantsFormer = !rights.keeps;
    // Both sides of one source are loaded together, and each right row then reads the index.
    this.load.isFinished = sharesSource;
  }

  override get rows(): number {
    return Math.max(this.lefts.kept.size, this.rights.kept.size);
  }

  override get heapBytes(): number {
    return this.bytes + this.index.heapBytes + this.lefts.keptBytes + this.rights.keptBytes;
  }

  override get bufferBytes(): number {
    const prints = this.lefts.prints.bufferBytes + this.rights.prints.bufferBytes + this.unjoined.bufferBytes;
    return prints + this.index.bufferBytes + this.load.bufferBytes;
  }

  override get isDirty(): boolean {
    return this.formerRights.size > 0 || !this.load.isFinished;
  }

  override get unflushedBytes(): number {
    return this.bytes;
  }

  override defers(input: Operator): boolean {
    return input === this.rights.input;
  }

  /** The row goes on to `combine`, so `on` gets a copy. */
  private readonly measureLeft = (row: unknown, key: string): Measured => {
    const { keeps, input } = this.lefts;
    const foreignKey = foreignKeyOf(this.options.step.on(ownCopy(row), key));
    if (keeps || !input.isSource) return measured(key, row, foreignKey, keeps);
    return { foreignKey, bytes: 0, print: fingerprintOf(key, foreignKey) };
  };

  private readonly measureRight = (row: unknown, key: string): Measured => measured(key, row, null, this.rights.keeps);

  readonly left = {
    wantsFormer: false as boolean,
    put: (key: string, row: unknown, time: RowTime, former?: TimedRow): void => {
      const repeated = this.lefts.retract(key, former);
      const left = this.lefts.admit(key, row, time);
      const before = this.lefts.keeps ? this.lefts.swap(key, left) : repeated;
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
      const { rights, formerRights } = this;
      const repeated = rights.retract(key, former);
      const right = rights.admit(key, row, time);
      const isLarge = right !== undefined && right.bytes >= LARGE_ROW_BYTES && rights.keptBytes < LARGE_ROWS_BYTES_MAX;
      const before = rights.swap(key, rights.keeps || isLarge ? right : undefined) ?? repeated;
      if ((before ?? right) === undefined || formerRights.has(key)) return;
      if (before !== undefined && right !== undefined && this.drops(key, before, right)) return;
      if (!this.load.isAhead && this.partnersOf(key, '', 1).length === 0) return;
      formerRights.set(key, before ?? null);
      this.bytes += MAP_ENTRY_BYTES + textBytes(key) + bytesOfJoined('', before);
    },
  } satisfies Sink;

  /** Returns whether the change of a right row is dropped, because `combine` cannot see it. */
  private drops(key: string, before: TimedRow, now: TimedRow): boolean {
    const { fields, dropped } = this.options;
    if (!areSameIn(fields.right, before.row, now.row)) return false;
    const partners = dropped.isRewriting ? this.partnersOf(key, '', RECHECKED_PARTNERS_MAX + 1) : [];
    return dropped.drops(partners.length);
  }

  override get(key: string): TimedRow | undefined {
    const left = this.lefts.rowOf(key);
    return left && this.repeated(key, left, this.partnerOf(left.foreignKey));
  }

  override *flush(): Work {
    yield* this.load.finish();
    for (const [foreignKey, former] of this.formerRights) {
      const right = this.rightOf(foreignKey);
      for (let keys = this.partnersOf(foreignKey, '', PARTNERS_AT_ONCE); keys.length > 0;) {
        for (const key of keys) {
          const left = this.lefts.rowOf(key);
          if (left === undefined) throw this.options.failures.left.driftOf(key);
          yield this.pass(key, left, right, this.formerOutput(key, left, former ?? undefined));
        }
        keys = keys.length < PARTNERS_AT_ONCE ? [] : this.partnersOf(foreignKey, `${keys.at(-1)}\0`, PARTNERS_AT_ONCE);
      }
    }
    this.formerRights = new LargeMap();
    this.bytes = 0;
  }

  override *freeze(state: FrozenState): Work {
    for (const part of [this.index, this.unjoined]) yield part.freeze(state);
    for (const side of [this.lefts, this.rights]) yield* side.freeze(state);
  }

  override *restore(): Loading {
    this.load.isFinished = true;
    for (const part of [this.index, this.unjoined, this.lefts, this.rights]) yield* part.restore();
  }

  private rightOf(key: string): TimedRow | undefined {
    const { rights } = this;
    const kept = rights.kept.get(key);
    if (kept !== undefined || rights.keeps) return kept;
    const given = rights.input.get(key);
    return rights.input.isSource && !rights.failures.has(key) ? given : rights.remeasured(key, given);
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
    if (output === undefined && !this.unjoined.remove(fingerprintOf(key)))
      throw this.options.failures.combine.driftOf(key);
    return output;
  }

  private repeated(key: string, left: TimedRow, right: TimedRow | undefined): TimedRow | undefined {
    const time = timeOfPair(left, right);
    const pair = timed(this.matched(left, right), time);
    return pair && timed(this.options.failures.combine.repeat(key, pair, this.combinerOf(right)), time);
  }

  private pass(key: string, left: TimedRow | undefined, right: TimedRow | undefined, former?: TimedRow): void {
    const time = left === undefined ? null : timeOfPair(left, right);
    const output = this.options.failures.combine.attempt(key, this.matched(left, right), time, this.combinerOf(right));
    if (left !== undefined && output === undefined && this.passesFormer) this.unjoined.add(fingerprintOf(key));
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

/** Returns the sources whose changes reach the operator. */
export const sourcesOf = (operator: Operator): Operator[] => {
  const reached = new Set([operator]);
  for (const { inputs } of reached) for (const input of inputs) reached.add(input);
  return [...reached].filter(({ inputs }) => inputs.length === 0);
};
