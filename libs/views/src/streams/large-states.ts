import { encodeState, type JsonLimit } from '../projection/definition.js';
import type { Input } from '../derived/aggregates.js';
import { SERIAL_BYTES, STATE_SIZES, endOf, fieldOfNumber, fieldOfSerial, fieldOfText } from './state-table.js';
import type { StateTable } from './state-table.js';
import type { InputSet, Summary } from './summaries.js';

/*
 * A built-in fold works on a large state in parts. It takes the members that an event or a timer concerns, treats them as a small state, and
 * returns the next one. The members that it has dropped, changed or added are then written. The fields of the StateTable are in snapshots:
 *
 *     "h"                          the Head, in JSON
 *
 *     a list     "m" · serial                 a member, in JSON. Serial numbers are in the order of arrival
 *                "d" · deadline · serial      the deadline
 *                "p" · place · serial         nothing. The place is what the fold looks for: an id, or a side and a time
 *
 *     spans      "m" · end · serial           a span, in JSON. A column of `countDistinct` has {"set": serial, "size": n} for its inputs
 *                "s" · serial · input         nothing. The input is in JSON
 */
const [HEAD, MEMBER, DEADLINE, PLACE, SET] = ['h', 'm', 'd', 'p', 's'];
/** A bound above the fields that begin with this letter. */
const after = (letter: string): string => String.fromCharCode(letter.charCodeAt(0) + 1);
/** The members that one event or timer takes because they are due have about this many bytes at most. */
const DUE_BYTES_MAX = 1024 * 1024;
const FILL_STEP_MEMBERS = 500;
const COMMA = 0x2c;

interface Head {
  /** The next serial number. */
  serial: number;
  /** The state without its spans; absent for a list. */
  rest?: object;
}

export const limitOfTables = (): JsonLimit => ({ what: 'state', bytesMax: STATE_SIZES.tableBytesMax });

const headOf = (table: StateTable): Head => JSON.parse(table.get(HEAD) ?? '{"serial":0}') as Head;

/** A large state during one call of its fold. */
export abstract class LargeState<Member = unknown> {
  protected readonly head: Head;
  /** The members that the fold has got, each with its field and its stored text. */
  protected readonly taken = new Map<Member, { readonly field: string; readonly text: string }>();
  /** The texts of the members that the fold has dropped. */
  protected readonly dropped: string[] = [];

  constructor(protected readonly table: StateTable) {
    this.head = headOf(table);
  }

  /**
   * Writes the fold's result, where null stands for no members. Returns the time at which the state's timer is due, or null if the state has
   * ended. `endsAt` is the time that the fold has given. @throws TypeError or RangeError for a result that cannot be stored
   */
  abstract put(next: unknown, endsAt: number | null): number | null;

  /** Writes a whole state into an empty table, in steps. @throws as `put` does */
  abstract fill(state: unknown): Generator<void, void>;

  /** The members that the fold has dropped, as a small state in JSON. */
  abstract get droppedState(): string;

  protected nextSerial(): string {
    return fieldOfSerial(this.head.serial++);
  }

  /** Removes the taken members that are not among these, and returns them with their fields. */
  protected dropAllBut(members: readonly Member[]): [member: Member, field: string][] {
    const kept = new Set(members);
    const gone = [...this.taken].filter(([member]) => !kept.has(member));
    for (const [, { field, text }] of gone) {
      this.table.set(field, null);
      this.dropped.push(text);
    }
    return gone.map(([member, { field }]) => [member, field]);
  }
}

export interface ListLayout<Member> {
  placeOf(member: Member): string;
  deadlineOf(member: Member): number;
  /** Returns all that the fold may change in a member. */
  variablePartOf?(member: Member): unknown;
  /** Whether the state's timer is due at its earliest deadline, and not at the time that the fold gives. */
  readonly endsAtFirst: boolean;
}

/** A state that is a list in the order of arrival. */
export class LargeList<Member> extends LargeState<Member> {
  private readonly variableParts = new Map<Member, unknown>();

  constructor(
    table: StateTable,
    private readonly layout: ListLayout<Member>,
  ) {
    super(table);
  }

  /** Takes the members whose places are in this closed range. Returns null if the range has over `max`. */
  between(first: string, last: string, max = Infinity): Member[] | null {
    const serials = new Set<string>();
    this.table.walk(
      PLACE + first,
      endOf(PLACE + last),
      ({ field }) => serials.add(field.slice(-SERIAL_BYTES)).size <= max,
    );
    return serials.size > max ? null : this.takeAll(serials);
  }

  /** Takes the first of the members that are due by this time. */
  due(time: number): Member[] {
    const { table } = this;
    const serials = new Set<string>();
    let bytes = 0;
    table.walk(DEADLINE, endOf(DEADLINE + fieldOfNumber(time)), ({ field }) => {
      serials.add(field.slice(-SERIAL_BYTES));
      bytes += table.get(MEMBER + field.slice(-SERIAL_BYTES))!.length;
      return serials.size < STATE_SIZES.dueMembersMax && bytes < DUE_BYTES_MAX;
    });
    return this.takeAll(serials);
  }

  private takeAll(serials: ReadonlySet<string>): Member[] {
    const fields = [...serials].sort().map((serial) => MEMBER + serial);
    return this.table.getAll(fields).map((text, i) => {
      const member = JSON.parse(text) as Member;
      this.taken.set(member, { field: fields[i], text });
      this.variableParts.set(member, this.layout.variablePartOf?.(member));
      return member;
    });
  }

  *fill(state: unknown): Generator<void, void> {
    if (!Array.isArray(state)) throw new TypeError('the state is no list');
    for (let at = 0; at === 0 || at < state.length; at += FILL_STEP_MEMBERS) {
      this.put(state.slice(at, at + FILL_STEP_MEMBERS), null);
      yield this.table.flush();
    }
  }

  put(next: unknown, endsAt: number | null): number | null {
    const { table, layout } = this;
    const members = (next ?? []) as Member[];
    for (const [member, field] of this.dropAllBut(members)) this.index(member, field.slice(MEMBER.length), false);
    for (const member of members) {
      const old = this.taken.get(member);
      if (old === undefined) this.add(member);
      else if (layout.variablePartOf?.(member) !== this.variableParts.get(member))
        table.set(old.field, JSON.stringify(member));
    }
    table.set(HEAD, JSON.stringify(this.head));
    if (!layout.endsAtFirst) return endsAt;
    let first: number | null = null;
    table.walk(DEADLINE, after(DEADLINE), ({ value }) => {
      first = Number(value);
      return false;
    });
    return first;
  }

  private add(member: Member): void {
    const serial = this.nextSerial();
    // The member is checked as part of a list, so that it has the depth that it would have in a small state.
    this.table.set(MEMBER + serial, encodeState([member], limitOfTables()).toString().slice(1, -1));
    this.index(member, serial, true);
  }

  private index(member: Member, serial: string, isAdded: boolean): void {
    const { table, layout } = this;
    const deadline = layout.deadlineOf(member);
    table.set(DEADLINE + fieldOfNumber(deadline) + serial, isAdded ? String(deadline) : null);
    table.set(PLACE + layout.placeOf(member) + serial, isAdded ? '' : null);
  }

  get droppedState(): string {
    return `[${this.dropped.join()}]`;
  }
}

/** A session or a window, with the times of its first and last millisecond. */
export interface Span extends Summary {
  start: number;
  end: number;
}

/** A key's open spans in the order of their ends. `clock` is the latest time of its events, or that of the last timer. */
export interface Spans {
  readonly clock: number;
  readonly open: Span[];
  /** The spans that end by this time are closed. It is absent while that follows from the clock and the declared grace. */
  readonly closed?: number;
}

/** The different inputs of one column of one span. */
class StoredSet implements InputSet {
  constructor(
    private readonly table: StateTable,
    private set: number,
    public size: number,
  ) {}

  private get prefix(): string {
    return SET + fieldOfSerial(this.set);
  }

  add(input: Input): void {
    const field = this.prefix + fieldOfText(String(input));
    // The accumulator of `countDistinct` does not count null either.
    if (input === 'null' || this.table.get(field) !== null) return;
    this.table.set(field, '');
    this.size++;
  }

  /** The smaller set is copied into the larger one. `other` is left with the smaller, which goes with its span. */
  absorb(other: StoredSet): void {
    if (other.size > this.size)
      [this.set, this.size, other.set, other.size] = [other.set, other.size, this.set, this.size];
    this.size += this.table.copyAll(other.prefix, this.prefix);
  }

  remove(): void {
    if (this.size > 0) this.table.removeAll(this.prefix, this.size);
  }

  toJSON(): object {
    return { set: this.set, size: this.size };
  }
}

/** Finds a StoredSet in the text of a span. The quotes within an input are escaped, so no input matches. */
const STORED_SET = /\{"set":(\d+),"size":\d+\}/g;

/** A state of sessions or final windows. */
export class LargeSpans extends LargeState<Span> {
  private readonly before = this.head.rest as Omit<Spans, 'open'>;

  /** `isSet` tells for each column whether it keeps all its different inputs. */
  constructor(
    table: StateTable,
    private readonly isSet: readonly boolean[],
  ) {
    super(table);
  }

  get clock(): number {
    return this.before.clock;
  }

  get firstEnd(): number | undefined {
    let end: number | undefined;
    this.table.walk(MEMBER, after(MEMBER), ({ value }) => {
      ({ end } = JSON.parse(value) as Span);
      return false;
    });
    return end;
  }

  /**
   * Takes the spans that end at `endsFrom` or later and begin by `beginsBy`. Of the others it takes the first that end by `closesBy`, and
   * one more, whose end gives the time of the next timer.
   */
  around({ endsFrom = Infinity, beginsBy = -Infinity, closesBy }: SpansWanted): Spans {
    const { table } = this;
    const found = new Map<string, Span>();
    table.walk(MEMBER + fieldOfNumber(endsFrom), after(MEMBER), ({ field, value }) => {
      const span = JSON.parse(value) as Span;
      return span.start <= beginsBy && found.set(field, this.takeSpan(span, field, value));
    });
    let left = STATE_SIZES.dueMembersMax;
    table.walk(MEMBER, after(MEMBER), (item) => {
      const { field } = item;
      if (found.has(field)) return true;
      const { value } = item;
      const span = this.takeSpan(JSON.parse(value) as Span, field, value);
      found.set(field, span);
      return span.end <= closesBy && left-- > 0;
    });
    return { ...this.before, open: [...found.values()].sort((a, b) => a.end - b.end) };
  }

  private takeSpan(span: Span, field: string, text: string): Span {
    for (const [i, inputs] of span.inputs.entries()) {
      const { set, size } = inputs as unknown as { set?: number; size: number };
      if (set !== undefined) span.inputs[i] = new StoredSet(this.table, set, size);
    }
    this.taken.set(span, { field, text });
    return span;
  }

  put(next: unknown, endsAt: number | null): number | null {
    const { table, head } = this;
    const { open, ...rest } = (next ?? { open: [] }) as Spans;
    const gone = this.dropAllBut(open);
    if (next === null) return null;
    for (const [{ inputs }] of gone) for (const each of inputs) if (each instanceof StoredSet) each.remove();
    for (const span of open) {
      const old = this.taken.get(span);
      if (old === undefined) for (const _ of this.storeSets(span));
      const text = JSON.stringify(span);
      if (text === old?.text) continue;
      if (old !== undefined) table.set(old.field, null);
      table.set(MEMBER + fieldOfNumber(span.end) + (old?.field.slice(-SERIAL_BYTES) ?? this.nextSerial()), text);
    }
    head.rest = rest;
    table.set(HEAD, JSON.stringify(head));
    return endsAt;
  }

  *fill(state: unknown): Generator<void, void> {
    const { open, ...rest } = state as Spans;
    for (let at = 0; at === 0 || at < open.length; at += FILL_STEP_MEMBERS) {
      const spans = open.slice(at, at + FILL_STEP_MEMBERS);
      for (const span of spans) yield* this.storeSets(span);
      this.put({ ...rest, open: spans }, null);
      yield this.table.flush();
    }
  }

  /** Replaces the lists of different inputs with sets. */
  private *storeSets({ inputs }: Span): Generator<void, void> {
    for (const [i, list] of inputs.entries()) {
      if (!this.isSet[i] || list instanceof StoredSet) continue;
      const set = (inputs[i] = new StoredSet(this.table, this.head.serial++, 0));
      for (const [at, input] of (list as Input[]).entries()) {
        set.add(input);
        if ((at + 1) % FILL_STEP_MEMBERS === 0) yield this.table.flush();
      }
    }
  }

  /** The sets stand there without their inputs, since a span's result needs only their sizes. */
  get droppedState(): string {
    return textOfSpans(this.before, this.dropped);
  }
}

interface SpansWanted {
  readonly endsFrom?: number;
  readonly beginsBy?: number;
  readonly closesBy: number;
}

const textOfSpans = (rest: object, spans: readonly string[]): string =>
  `${JSON.stringify({ ...rest, open: 0 }).slice(0, -2)}[${spans.join()}]}`;

/** Returns the JSON that a small state with the same members has. It needs no fold, so that a later version can read the state. */
export const jsonOfTable = (table: StateTable): Buffer => {
  const { rest } = headOf(table);
  const members: string[] = [];
  table.walk(MEMBER, after(MEMBER), ({ value }) => members.push(value));
  if (rest === undefined) return Buffer.from(`[${members.join()}]`);
  const sets = inputsOfSets(table);
  return Buffer.from(textOfSpans(rest, members).replaceAll(STORED_SET, (_, set) => `[${sets.get(Number(set)) ?? ''}]`));
};

/** Returns the inputs of each set, separated by commas. */
const inputsOfSets = (table: StateTable): Map<number, string> => {
  const [sets, text] = [new Map<number, string>(), Buffer.allocUnsafe(table.value.length)];
  let [set, length] = [-1, 0];
  const endSet = (): void => void sets.set(set, text.toString('utf8', 0, length - 1));
  table.walk(SET, after(SET), (item) => {
    if (item.serialAt(SET.length) !== set) {
      endSet();
      [set, length] = [item.serialAt(SET.length), 0];
    }
    length = item.copyField(SET.length + SERIAL_BYTES, text, length);
    text[length++] = COMMA;
  });
  endSet();
  return sets;
};
