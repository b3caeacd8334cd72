import { JSON_TYPE, TidelineError, asLogTime, asOffset, type Offset } from '#kernel';
import { LargeMap, SortedBytes, Unstorable, readList, readValue, sortableNumber, sortedBytesOf } from '#maps';
import type { FrozenState, Loading } from '#maps';
import type { ParkedEvent } from '#wire';
import { Overrun, textOfFailure, type Boundary, type Mistake, type MistakeKind } from '../boundary/boundary.js';
import type { Subject } from '../boundary/running-call.js';
import { bytesOfKey } from '../projection/key-text.js';
import type { RowTime, TimedRow, Work } from './operator.js';
import { hashOfEntry, textBytes } from './rows.js';

const ERROR_CHARS_MAX = 512;
/** A longer row is listed without its value. */
const VALUE_CHARS_MAX = 4096;
const LETTER_BYTES = 320;
/** A view goes on after a call was stopped, so that a corrected row ends its halt. Each such call holds up the node, so their number is limited. */
const OVERRUNS_MAX = 10;
/** The mistakes that have shaped the rows, and so hold for as long as those are kept. */
const LASTING_MISTAKES: readonly MistakeKind[] = ['lost', 'changed', 'clock'];
const USUAL_REMEDY = 'Correct or delete that row, or deploy code that mends this';

interface DeadRow {
  /** The letter's place in the listing: a hash of its step and key. */
  readonly offset: Offset;
  readonly step: string;
  readonly key: string;
  readonly value: string | null;
  readonly isJson: boolean;
  readonly error: string;
  readonly place: string | null;
  /** Whether the row's call was stopped. A faster host may have the row. */
  readonly isOverrun: boolean;
  readonly halts: boolean;
}

interface FailingStep {
  /** The name of the call, as a letter shows it. */
  readonly step: string;
  readonly halts: boolean;
  /** Whether a table in PostgreSQL has a part in the step's rows. */
  readonly isFollowed: boolean;
  /** Returns the whole row of a key for which the step may have got a narrow one, or else undefined. */
  readonly wholeRowOf?: ((key: string) => unknown) | undefined;
}

const bytesOf = ({ key, value, error }: DeadRow): number =>
  LETTER_BYTES + 2 * textBytes(key) + textBytes(value ?? '') + textBytes(error);

/** The rows that a view leaves out because they cannot be computed. A row is listed until it changes or is deleted. */
export class DeadRows {
  bytes = 0;
  /**
   * Names a row of a view with `onError: 'halt'`, one whose call was stopped, a source that lacks rows, or a join's value with too many
   * pairs; null if there is none. It changes only with `publish`, since a function may fail on the half of a transaction, and work on
   * the whole.
   */
  haltReason: string | null = null;
  /** Whether any step has `onError: 'halt'`. */
  canHalt = false;
  /** A dead row's name is made of the hex digits of the offset, the step's number and the key. */
  private readonly letters = new LargeMap<DeadRow>();
  readonly order = new SortedBytes();
  /** The letters that halt the view, each with its remedy. */
  private readonly halting = new Map<DeadRow, string>();
  /** The names of the letters that have come since the last publication. Their rows may be from the half of a transaction. */
  private unpublished = new LargeMap<true>();
  /** Whether the view's state comes from a cache file. A drift may then be due to the file, and proves no impure function. */
  isRestored = false;
  private readonly steps: StepFailures[] = [];
  private overruns = 0;

  /** `sources` are those of the view. A row may have parts of all of them. `checkCall` follows each call of a user's function. */
  constructor(
    readonly sources: readonly string[],
    readonly boundary: Boundary,
    readonly checkCall: () => void = () => undefined,
  ) {}

  /** The number of rows that the published view leaves out. */
  get size(): number {
    return this.letters.size - this.unpublished.size;
  }

  /** The number of all letters. */
  get rows(): number {
    return this.letters.size;
  }

  /** Must be called when the view's rows have all changes, and those divide no transaction. `reason` is one to halt that a source or a join has. */
  publish(reason: string | null = null): void {
    if (this.unpublished.size > 0) this.unpublished = new LargeMap();
    this.haltReason = reason ?? this.nextHaltReason;
  }

  /** The reason for which the rows that have failed so far would halt the view, or null. */
  get nextHaltReason(): string | null {
    for (const [letter, remedy] of this.halting) return `${this.textOf(letter)}. ${remedy}`;
    return null;
  }

  get hasOverrun(): boolean {
    for (const { isOverrun } of this.halting.keys()) if (isOverrun) return true;
    return false;
  }

  private textOf({ step, key, error, place }: DeadRow): string {
    return `${step}, ${textOfFailure(this.sources, null, { message: `row ${JSON.stringify(key)}: ${error}`, place })}`;
  }

  /** Counts a call that has just been stopped. @throws TidelineError `view-halted` if it is one too many */
  countOverrun(letter: DeadRow): void {
    if (++this.overruns <= OVERRUNS_MAX) return;
    const reason = `${this.textOf(letter)}, as for ${OVERRUNS_MAX} rows before. Deploy code that mends this`;
    throw new TidelineError('view-halted', reason);
  }

  /** Returns the part of the list that one step of a chain keeps up to date. */
  ofStep(step: FailingStep): StepFailures {
    this.canHalt ||= step.halts;
    this.steps.push(new StepFailures(this, { number: this.steps.length, ...step }));
    return this.steps.at(-1)!;
  }

  /** A mistake is stored without its key, which may be erased later. @throws Unstorable */
  *freeze(state: FrozenState): Work {
    if (this.halting.size > 0 || this.haltReason !== null) throw new Unstorable('it has halted');
    const mistakes = [...this.boundary.mistakes].filter(([kind]) => LASTING_MISTAKES.includes(kind));
    state.value(mistakes.map(([kind, { message, place }]) => [kind, { message, place, key: null }]));
    for (const { ids } of this.steps) yield* state.list(ids, ([, id], values) => values.push(id, this.letters.get(id)));
  }

  /** Lines may have moved in another release, so its errors name the view's declaration instead. */
  *restore({ isSameRelease }: { readonly isSameRelease: boolean }): Loading {
    const { boundary } = this;
    const moved = isSameRelease ? {} : { place: boundary.placeOf('') };
    this.isRestored = true;
    for (const [kind, mistake] of yield* readValue<[MistakeKind, Mistake][]>())
      if (!boundary.mistakes.has(kind)) boundary.mistakes.set(kind, { ...mistake, ...moved });
    for (const { ids } of this.steps)
      yield* readList((next) => {
        const [id, letter] = [next<string>(), next<DeadRow>()];
        ids.set(letter.key, id);
        this.add(id, Object.assign(letter, moved));
      });
    this.publish();
  }

  add(id: string, letter: DeadRow, remedy = USUAL_REMEDY): void {
    this.letters.set(id, letter);
    this.unpublished.set(id, true);
    this.order.add(id);
    if (letter.halts) this.halting.set(letter, remedy);
    this.bytes += bytesOf(letter);
  }

  remove(id: string): void {
    const letter = this.letters.get(id)!;
    this.letters.delete(id);
    this.unpublished.delete(id);
    this.order.remove(id);
    this.halting.delete(letter);
    this.bytes -= bytesOf(letter);
  }

  /** Returns the letters with offsets above `after`, in the form of a projection's. Their type names the step that failed. */
  page(request: { readonly partition: number; readonly after: Offset; readonly limit: number }): {
    readonly events: readonly ParkedEvent[];
    readonly more: boolean;
  } {
    const { partition, after, limit } = request;
    const events: ParkedEvent[] = [];
    let more = false;
    this.order.walk(sortableNumber(after + 1), (id) => {
      if (this.unpublished.has(id)) return true;
      more = events.length === limit;
      if (more) return false;
      const letter = this.letters.get(id)!;
      const { offset, step, key, isJson, error, place } = letter;
      const value = this.steps.find(({ ids }) => ids.get(key) === id)!.valueOf(letter);
      events.push({
        partition,
        offset,
        logTime: asLogTime(0),
        type: step,
        key: bytesOfKey(key),
        value: value === null ? null : Buffer.from(value),
        contentType: isJson ? JSON_TYPE : null,
        error,
        ...(place !== null && { place }),
        attempts: 1,
      });
      return true;
    });
    return { events, more };
  }
}

const listedValueOf = (text: string | undefined): string | null =>
  text !== undefined && text.length <= VALUE_CHARS_MAX ? text : null;

const jsonOf = (row: unknown): string | undefined => {
  try {
    return JSON.stringify(row);
  } catch {
    return undefined;
  }
};

/** A function has given a former row another result than before, so the operators cannot take that row back. */
export class Drift extends Error {}

/** The view has skipped work on an assumption that has turned out false. The message completes "it is built, because …". */
export class Rebuild extends Error {}

/** The dead letters of one step. */
export class StepFailures {
  /** The name of each listed key's letter. */
  readonly ids = new LargeMap<string>();
  /** The advice in the error of a view that halts for one of these rows. */
  remedy = USUAL_REMEDY;

  constructor(
    private readonly list: DeadRows,
    private readonly of: FailingStep & { readonly number: number },
  ) {}

  /** The step's call, as messages name it. */
  get call(): string {
    return this.of.step;
  }

  /** The topics and views whose readers may see what a message quotes of the step's rows. */
  get sources(): readonly string[] {
    return this.list.sources;
  }

  /** See `Boundary.timeReads`. */
  get timeReads(): number {
    return this.list.boundary.timeReads;
  }

  /** Calls the user's functions for a key's new row, inside the boundary. Returns undefined if there is no row, or if it fails and is listed. @throws Rebuild */
  attempt<Result>(
    key: string,
    row: unknown,
    time: RowTime,
    work: (row: unknown, key: string) => Result,
  ): Result | undefined {
    this.clear(key);
    if (row === undefined) return undefined;
    try {
      return this.list.boundary.run(this.subjectOf(key, time), () => work(row, key));
    } catch (thrown) {
      this.add(key, thrown, { row });
      return undefined;
    } finally {
      this.list.checkCall();
    }
  }

  /** Calls the functions again for the row that `attempt` has got last. Returns undefined if that row is listed. @throws Drift or Rebuild */
  repeat<Result>(
    key: string,
    { row, time }: TimedRow,
    work: (row: unknown, key: string) => Result,
  ): Result | undefined {
    if (this.has(key)) return undefined;
    try {
      return this.list.boundary.run(this.subjectOf(key, time), () => work(row, key));
    } catch (thrown) {
      this.list.checkCall();
      // A call that is stopped only now says nothing about the function's results.
      throw thrown instanceof Overrun ? new Drift() : this.driftOf(key);
    } finally {
      this.list.checkCall();
    }
  }

  /** Calls the functions for a row without any effect on the view. @throws what they throw */
  peek<Result>(key: string, { row, time }: TimedRow, work: (row: unknown, key: string) => Result): Result {
    return this.list.boundary.run(this.subjectOf(key, time), () => work(row, key));
  }

  /** Returns a letter's row as it is listed. The letter has only the fields that the step got, so the others come from the table. */
  valueOf({ key, value }: DeadRow): string | null {
    try {
      const whole = this.of.wholeRowOf?.(key);
      return whole === undefined ? value : listedValueOf(jsonOf(whole));
    } catch {
      // The table has a newer row by now, which does not fit its schema.
      return value;
    }
  }

  private subjectOf(key: string, logTime: RowTime): Subject {
    return { key, logTime, step: this.of.number, isFollowed: this.of.isFollowed };
  }

  /** Notes the mistake in the view's boundary. */
  driftOf(key: string): Drift {
    const message = `${this.of.step || 'a step'}, or a function before it, has given an unchanged row another result`;
    if (!this.list.isRestored) this.list.boundary.report('impure', message, key);
    return new Drift(message);
  }

  /** Lists the row, in place of an earlier letter of its key. `text` is given for a row that is not JSON. */
  add(key: string, thrown: unknown, { row, text }: { readonly row?: unknown; readonly text?: string }): void {
    this.clear(key);
    const { number, step, halts } = this.of;
    const offset = asOffset(hashOfEntry(bytesOfKey(key), Buffer.from(String(number))));
    const id = `${sortableNumber(offset)}${number} ${sortedBytesOf(key)}`;
    const value = listedValueOf(text ?? jsonOf(row));
    const { message, place = null, overrun } = this.list.boundary.failureOf(thrown);
    const [error, isOverrun] = [message.slice(0, ERROR_CHARS_MAX), overrun !== undefined];
    const letter = {
      offset,
      step,
      key,
      value,
      isJson: text === undefined,
      error,
      place,
      isOverrun,
      halts: halts || isOverrun,
    };
    this.ids.set(key, id);
    this.list.add(id, letter, isOverrun ? USUAL_REMEDY : this.remedy);
    if (overrun?.isFresh === true) this.list.countOverrun(letter);
  }

  has(key: string): boolean {
    return this.ids.has(key);
  }

  clear(key: string): void {
    const id = this.ids.get(key);
    if (id === undefined) return;
    this.ids.delete(key);
    this.list.remove(id);
  }
}
