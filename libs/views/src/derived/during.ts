import { isDate } from 'node:util/types';
import { LargeMap, readList, readValue, type FrozenState, type Loading } from '#maps';
import { settled } from '../boundary/json-changes.js';
import { shown } from '../boundary/shown-value.js';
import type { StepFailures } from './dead-rows.js';
import { Expiries } from './expiries.js';
import { Fingerprints, fingerprintOf } from './fingerprints.js';
import { Operator, type RowTime, type Sink, type TimedRow, type Work } from './operator.js';
import { MAP_ENTRY_BYTES, assertStorable, heapBytesOf, textBytes } from './rows.js';

/** The heap of a kept row's wrapper, with its three times. */
const KEPT_BYTES = 112 + MAP_ENTRY_BYTES;

/** The log times at which a row is shown, in whole ms: `from` is the first, and `until` is the first one after them. */
interface Span {
  readonly from: number;
  readonly until: number;
}

const NEVER: Span = { from: Infinity, until: Infinity };

/** A row that has a bound ahead. Its `row` is undefined once it has been passed on. */
interface KeptRow extends Span, TimedRow {
  readonly rowBytes: number;
}

export interface DuringOptions {
  /** The user's function. */
  readonly bounds: (row: unknown, key: string) => unknown;
  readonly failures: StepFailures;
  /** Whether the time of each row is a log time. A stream dates its states by its own time, which can be ahead. */
  readonly hasLogTimes: boolean;
}

/**
 * Passes a row on while log time lies between the row's bounds. Each row that has a bound ahead is in a schedule, under the next one:
 *
 *     ── waiting, scheduled at `from` ──┤── shown, scheduled at `until` ──┤── gone, not scheduled ──►
 *
 * A flush takes the rows whose bounds the time has reached, so time that passes costs nothing for the others. If the input can give a row
 * again, the operator keeps only the schedule and a fingerprint of the bounds. Otherwise it also keeps the scheduled rows.
 */
export class During extends Operator implements Sink {
  /** A log time that the view has reached, or will have reached when it is next published. */
  private time = 0;
  private readonly schedule = new Expiries();
  private readonly prints = new Fingerprints(this);
  private readonly kept = new LargeMap<KeptRow>();

  constructor(
    private readonly input: Operator,
    private readonly options: DuringOptions,
  ) {
    super([input]);
  }

  override connect(): void {
    this.givesFormer = this.canGet = this.input.canGet;
    this.hasTableRows = this.input.hasTableRows;
  }

  override wholeRowOf(key: string): unknown {
    return this.input.wholeRowOf(key);
  }

  get wantsFormer(): boolean {
    return this.canGet;
  }

  override get rows(): number {
    return this.kept.size;
  }

  override get heapBytes(): number {
    return this.bytes + this.schedule.items.heapBytes;
  }

  override get bufferBytes(): number {
    return this.prints.bufferBytes + this.schedule.items.bufferBytes;
  }

  /** The log time at which the next row enters or leaves. */
  get nextExpiry(): number {
    return this.schedule.next;
  }

  override get isDirty(): boolean {
    return this.nextExpiry <= this.time;
  }

  /** Moves the time forward. The rows follow at the next flush. */
  advance(time: number): void {
    if (time > this.time) this.time = time;
  }

  put(key: string, row: unknown, time: RowTime, former?: TimedRow): void {
    const { canGet, prints } = this;
    // A build learns its time only at its end. Without this, it would pass on ten years of rows for "the last 30 days", and take them back.
    if (time !== null && this.options.hasLogTimes) this.advance(time);
    const before = canGet ? former && this.repeated(key, former) : this.kept.get(key);
    if (canGet && before !== undefined) prints.remove(printOf(key, before));
    const after = this.options.failures.attempt(key, row, time, this.measure);
    if (canGet && after !== undefined) prints.add(printOf(key, after));
    const { from, until } = after ?? NEVER;
    this.pass(key, before ?? NEVER, { from, until, row, time, rowBytes: after?.rowBytes ?? 0 }, former);
  }

  override get(key: string): TimedRow | undefined {
    const given = this.input.get(key);
    return given && this.isShown(key, this.repeated(key, given) ?? NEVER) ? given : undefined;
  }

  override *flush(): Work {
    while (this.isDirty) {
      const key = this.schedule.nextKey;
      const due = this.canGet ? this.gotAgain(key) : this.kept.get(key)!;
      yield this.pass(key, due, due, due);
    }
  }

  override *freeze(state: FrozenState): Work {
    state.value(this.time);
    for (const part of [this.prints, this.schedule.items]) yield part.freeze(state);
    yield* state.list(this.kept, (entry, values) => values.push(...entry), assertStorable);
  }

  override *restore(): Loading {
    this.time = yield* readValue<number>();
    for (const part of [this.prints, this.schedule]) yield* part.restore();
    yield* readList((next) => this.keep(next(), next()));
  }

  /** Replaces a key's former span by that of its present row, and passes on what that means at the present time. */
  private pass(key: string, before: Span, after: KeptRow, former: TimedRow | undefined): void {
    const wasShown = this.isShown(key, before);
    const scheduled = wasShown ? before.until : this.hasPassed(key, before.from) ? Infinity : before.from;
    const isWaiting = this.time < after.from;
    const isShown = !isWaiting && this.time < after.until;
    const next = isWaiting ? after.from : isShown ? after.until : Infinity;
    this.schedule.move(key, scheduled, next);
    if (this.canGet) {
      if (wasShown || isShown)
        this.emit(key, isShown ? after.row : undefined, after.time, wasShown && this.passesFormer ? former : undefined);
      return;
    }
    this.keep(key, next === Infinity ? undefined : isWaiting ? after : { ...after, row: undefined, rowBytes: 0 });
    // A row that is shown for good is not kept, so its key may have a row although `wasShown` is false.
    this.emit(key, isShown ? after.row : undefined, after.time);
  }

  /** Whether the row with this span has been passed on, and not taken back. */
  private isShown(key: string, { from, until }: Span): boolean {
    return this.hasPassed(key, from) && !this.hasPassed(key, until);
  }

  /** Whether the key has crossed this bound. A bound that the time has reached stays in the schedule until the next flush. */
  private hasPassed(key: string, bound: number): boolean {
    return bound <= this.time && !this.schedule.has(key, bound);
  }

  private keep(key: string, row: KeptRow | undefined): void {
    const bytesOf = (kept: KeptRow | undefined): number => (kept ? KEPT_BYTES + textBytes(key) + kept.rowBytes : 0);
    this.bytes += bytesOf(row) - bytesOf(this.kept.get(key));
    if (row === undefined) this.kept.delete(key);
    else this.kept.set(key, row);
  }

  /** The estimate is made inside the user's call, since it refuses a row that contains itself. */
  private readonly measure = (row: unknown, key: string): Span & Pick<KeptRow, 'rowBytes'> => {
    const { from, until } = spanOf(this.options.bounds(row, key));
    return { from, until, rowBytes: this.canGet ? 0 : heapBytesOf(row) };
  };

  /** Returns the span of a row that the input gives again, or undefined if the function has failed on that row. @throws Drift */
  private repeated(key: string, given: TimedRow): Span | undefined {
    const span = this.options.failures.repeat(key, given, this.measure);
    if (span !== undefined && !this.prints.has(printOf(key, span))) throw this.options.failures.driftOf(key);
    return span;
  }

  /** Returns the row of a scheduled key from the input. @throws Drift */
  private gotAgain(key: string): KeptRow {
    const given = this.input.get(key);
    const span = given && this.repeated(key, given);
    if (given === undefined || span === undefined) throw this.options.failures.driftOf(key);
    return { from: span.from, until: span.until, row: given.row, time: given.time, rowBytes: 0 };
  }
}

const printOf = (key: string, { from, until }: Span): number => fingerprintOf(key, [from, until]);

/** Checks what the user's function has returned. @throws TypeError */
const spanOf = (returned: unknown): Span => {
  const bounds = settled(returned, 'during');
  if (typeof bounds !== 'object' || bounds === null || Array.isArray(bounds) || isDate(bounds))
    throw new TypeError(
      `during returns an object such as { from, until }, not ${isDate(bounds) ? 'a Date' : shown(bounds)}`,
    );
  for (const name in bounds)
    if (name !== 'from' && name !== 'until')
      throw new TypeError(`during has the bounds from and until, and no ${name}`);
  const given = bounds as Partial<Record<keyof Span, unknown>>;
  const from = given.from === undefined ? -Infinity : msOf(given.from, 'from');
  const until = given.until === undefined ? Infinity : msOf(given.until, 'until');
  return from !== null && until !== null && from < until ? { from, until } : NEVER;
};

/** Log times are whole numbers, so a fraction can be rounded up without changing any comparison with them. */
const msOf = (bound: unknown, name: keyof Span): number | null => {
  if (bound === null) return null;
  const ms = isDate(bound) ? bound.getTime() : bound;
  if (typeof ms === 'number' && !Number.isNaN(ms)) return Math.ceil(ms);
  const given = isDate(bound) ? 'an invalid Date' : typeof bound === 'bigint' ? 'a bigint' : shown(bound);
  const advice = typeof bound === 'string' ? '. Make a Date of an ISO text with new Date(text)' : '';
  throw new TypeError(`${name} of during is a Date, a number of ms since 1970 or null, not ${given}${advice}`);
};
