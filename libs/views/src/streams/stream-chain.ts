import { TidelineError, asLogTime, type Offset } from '#kernel';
import { packedFailure, textOfFailure, type Failure } from '../boundary/boundary.js';
import { ownCopy } from '../boundary/copies.js';
import { reporterOfInitial, settled } from '../boundary/json-changes.js';
import { running, type Subject } from '../boundary/running-call.js';
import { foreignKeyOf, isGrouping, keyMakerOf } from '../derived/foreign-keys.js';
import { groupKeyOf } from '../derived/grouping.js';
import { flowThrough, resultsOf, returned, type Flow } from '../derived/operator.js';
import { RowDates } from '../derived/row-dates.js';
import { isValidDate, parseRow } from '../derived/rows.js';
import { isRowStep, rowStepsOf, type ChainStep } from '../derived/steps.js';
import { checkedTime } from '../derived/windows.js';
import {
  TooLarge,
  checkedKey,
  isExpiring,
  isTtl,
  type ProjectionDefinition,
  type Step,
} from '../projection/definition.js';
import { handlersOf, type Handler } from '../projection/fold.js';
import { textOfKey } from '../projection/key-text.js';
import { limitOfTables, type LargeState, type Spans } from './large-states.js';
import { PUNCTUAL_MS } from './partition-time.js';
import { jsonOfSpans } from './span-json.js';
import { STATE_SIZES, StateTable, type TableValue } from './state-table.js';
import { checkedTable, wholeTableOf, type StoredState } from './stored-states.js';
import { NO_DELAYS } from './stream-clock.js';
import { foldEventOf, type StreamEvent } from './stream-event.js';
import { StreamTarget, bytesOfRecord, checkOutput, keyBytesOf, recordOf } from './stream-output.js';
import type { StreamRecord } from './stream-output.js';
import type { Emit, Extent, FoldContext, FoldStep, FoldTime, LookupStep, StreamStep } from './stream-steps.js';

/** A value that waits for the stream's first lookup. */
export interface Waiting {
  readonly value: unknown;
  readonly event: StreamEvent;
}

/** A record that an event has given. If it is `waiting`, it has its final key, and the value from before the lookup. */
export interface Output {
  readonly record: StreamRecord;
  readonly waiting: Waiting | null;
}

/** A step of a stream. A table whose `ttlMs` is 0 has more members that are due at once. */
export type StreamStateStep =
  | Step
  | { readonly effect: 'table'; readonly key: Buffer; readonly value: TableValue; readonly ttlMs: number | null };

/** The failure of an event whose key is at a limit, so that its next events will fail too. */
export interface FullKeyFailure extends Failure {
  readonly isKeyFull?: true;
}

/** The result of an event or a timer. If `step` is an error, there are no outputs. */
export interface Outcome {
  readonly step: StreamStateStep;
  readonly outputs: readonly Output[];
  readonly isLate: boolean;
  /** The sessions that the outputs stand for. */
  readonly sessions: readonly Extent[];
}

/** The end of a state's lifetime. */
export interface DueState {
  readonly key: Buffer;
  readonly state: StoredState;
  readonly logTime: number;
  readonly partition: number;
  readonly offset: Offset;
}

export interface WantedRows {
  readonly view: string;
  /** The lowest version whose rows the lookup understands; 0: any. */
  readonly versionMin: number;
  readonly keys: readonly Buffer[];
}

/** Work that yields the rows that it needs, and is given their texts. It returns the records of each event, or its `packedFailure`. */
export type Lookups = Generator<WantedRows, (readonly StreamRecord[] | string)[], readonly (string | null)[]>;

interface Lookup {
  readonly step: LookupStep;
  readonly view: string;
  /** The dates of the table's rows, if it is a derived view. */
  readonly dates: RowDates | null;
  /** Applies the table's own calls to a row. */
  readonly rowsOf: ReturnType<typeof resultsOf>;
  readonly next: Flow<StreamEvent>;
}

export type StateReader = (key: Buffer) => StoredState | Spans | null;

const NOTHING: StreamStateStep = { effect: 'none' };
const NO_STATES: StateReader = () => null;
const NO_SESSIONS: readonly Extent[] = [];
const NO_HEADERS = Object.freeze({});

export const failedWith = (step: Extract<Step, Failure> & FullKeyFailure): Outcome => ({
  step,
  outputs: [],
  isLate: false,
  sessions: NO_SESSIONS,
});

/** Returns the name of the view whose rows a lookup reads. */
export const viewOfLookup = ({ other }: LookupStep): string => {
  const { first } = rowStepsOf(other);
  return first.kind === 'view' ? first.options.name : (first as Extract<ChainStep, { kind: 'table' }>).view;
};

const lookupOf = (step: LookupStep, next: Flow<StreamEvent>): Lookup => {
  const { first, steps } = rowStepsOf(step.other);
  const dates = first.kind === 'view' ? new RowDates(first) : null;
  return { step, view: viewOfLookup(step), dates, rowsOf: resultsOf(steps), next };
};

/** Returns the key that a lookup's function asks for, or null if no row can have it. @throws TypeError or RangeError */
const keyOfLookup = ({ other }: LookupStep, given: unknown): Buffer | null => {
  if (given === null || given === undefined) return null;
  if (given === '') return isGrouping(keyMakerOf(other)) ? Buffer.from(groupKeyOf('', null)) : null;
  return keyBytesOf(typeof given === 'boolean' || isValidDate(given) ? foreignKeyOf(given) : given, 'lookup');
};

const versionOfLookup = ({ other }: LookupStep): number => {
  const { first } = rowStepsOf(other);
  return first.kind === 'view'
    ? first.options.version
    : ((first as Extract<ChainStep, { kind: 'table' }>).versionMin ?? 0);
};

const NO_TIME: FoldTime = {
  now: 0,
  delays: NO_DELAYS,
  hasOwnTime: false,
  doubtsClocks: false,
  lateness: null,
  isAhead: false,
  remembersFrom: 0,
  sentSessions: () => NO_SESSIONS,
};

/** Runs the calls of a stream. Its methods are pure and throw nothing: the fields below only gather the outcome of the current call. */
export class StreamChain {
  private readonly first: Flow<StreamEvent>;
  private readonly lookups: Lookup[] = [];
  private fold: { readonly step: FoldStep; readonly next: Flow<StreamEvent> } | null = null;
  private read = NO_STATES;
  private step = NOTHING;
  private outputs: Output[] = [];
  private outputBytes = 0;
  private isLate = false;
  private isKeyFull = false;
  private sessions = NO_SESSIONS;
  private time = NO_TIME;

  constructor(
    stream: StreamStep,
    private readonly definition: Pick<ProjectionDefinition, 'putOf' | 'ttlMs' | 'guarded' | 'boundary'>,
  ) {
    const target = new StreamTarget(stream);
    this.first = this.flowOf(stream.input, (value, event) => this.give(target.recordOf(value, event), null));
  }

  /** The names of the views that the lookups read. */
  get lookupViews(): readonly string[] {
    return [...new Set(this.lookups.map(({ view }) => view))];
  }

  get hasLookups(): boolean {
    return this.lookups.length > 0;
  }

  /** Whether the states are those of sessions or final windows. */
  get hasSpans(): boolean {
    return this.fold?.step.columns !== undefined;
  }

  /** `read` gives the live state under a key. */
  apply(event: StreamEvent, read: StateReader, time: FoldTime): Outcome {
    this.time = time;
    return this.run(event, read, () => this.first(event.value, event));
  }

  /** Calls the fold's `expired`. A state that it does not replace is deleted. */
  expire({ key, state, logTime, partition, offset }: DueState, time: FoldTime): Outcome {
    this.time = time;
    const own = {
      type: null,
      key: textOfKey(key),
      keyBytes: key,
      value: undefined,
      bytes: null,
      headers: NO_HEADERS,
      ttlMs: null,
      partition,
      offset,
      logTime: asLogTime(logTime),
      timestamp: logTime,
      recordHeaders: [],
    };
    return this.run(own, NO_STATES, () => {
      const { step, next } = this.fold ?? {};
      const timer = { key: own.key, logTime, emit: emitter(next!, own) };
      if (step?.expired === undefined) return this.change(key, null);
      const context = this.contextOf(step, key);
      this.callOn(key, state, 'timer', (given) => step.expired!(given as never, timer, context) ?? null);
    });
  }

  /**
   * Returns what becomes of a state whose timer has failed, and the state for its dead letter. A built-in fold loses only the members that
   * were due, so that the key's next window still has all its events. The state of a user's fold ends. With `endsSmallStates`, so does every
   * state that is no table: 0.5.0 did that, and its logs must replay to the same records.
   */
  abandon(
    { key, state, logTime }: DueState,
    time: FoldTime,
    { endsSmallStates }: { readonly endsSmallStates: boolean },
  ): { readonly step: StreamStateStep; readonly listed: string } {
    const { expired, openTable } = this.fold?.step ?? {};
    const isSmall = typeof state === 'string';
    const ended = { step: { effect: 'delete', key }, listed: isSmall ? state : '[]' } as const;
    if (expired === undefined || openTable === undefined || (isSmall && endsSmallStates)) return ended;
    this.time = time;
    try {
      const table = new StateTable(isSmall ? wholeTableOf(Buffer.from(state), openTable) : state);
      const large = openTable(table);
      const context = { ...this.contextOf(this.fold!.step, key), isSilent: true };
      const next = expired(large as never, { key: textOfKey(key), logTime, emit: () => undefined }, context);
      return { step: this.stepOfTable(key, table, large, next, 0), listed: large.droppedState };
    } catch (thrown) {
      // The user's `migrate` may have returned a state that the fold cannot read. A small one fits in the list as it is.
      if (isSmall) return ended;
      throw thrown;
    } finally {
      this.time = NO_TIME;
    }
  }

  /** Takes up a value again that has failed at the sender, before a lookup or as a complete record. */
  resume(isBeforeLookup: boolean, event: StreamEvent): Outcome {
    return this.run(event, NO_STATES, () => {
      if (isBeforeLookup !== this.hasLookups)
        throw new TypeError(
          `the event has failed ${isBeforeLookup ? 'in a lookup, and this version has none' : 'in a version without a lookup'}`,
        );
      this.give(recordOf(event.value, event), isBeforeLookup ? { value: event.value, event } : null);
    });
  }

  /**
   * Runs the rest of the chain for the waiting values of some events. Each lookup asks once for the rows of all of them.
   * @throws TidelineError `view-halted` if a call had to be stopped. The next attempt fails that event at once, and so gets further
   */
  *lookUp(events: readonly (readonly Waiting[])[]): Lookups {
    let results: (readonly Pick<Output, 'waiting'>[] | string)[] = events.map((all) =>
      all.map((waiting) => ({ waiting })),
    );
    for (const lookup of this.lookups) {
      const keyed = results.map((outputs) => (typeof outputs === 'string' ? outputs : this.keysOf(lookup, outputs)));
      const keys = new Map<string, Buffer>();
      for (const { key } of keyed.flatMap((each) => (typeof each === 'string' ? [] : each)))
        if (key !== null) keys.set(key.toString('latin1'), key);
      const texts =
        keys.size === 0
          ? []
          : yield { view: lookup.view, versionMin: versionOfLookup(lookup.step), keys: [...keys.values()] };
      const rows = new Map([...keys.keys()].map((key, i) => [key, texts[i]]));
      results = keyed.map((each) => (typeof each === 'string' ? each : this.combine(lookup, each, rows)));
    }
    return (results as (readonly Output[] | string)[]).map((outputs) =>
      typeof outputs === 'string' ? outputs : outputs.map(({ record }) => record),
    );
  }

  private combine(
    { step, dates, rowsOf, next }: Lookup,
    keyed: readonly Keyed[],
    rows: ReadonlyMap<string, string | null>,
  ): readonly Output[] | string {
    if (keyed.length === 0) return [];
    const outcome = this.run(this.subjectOf(step, keyed[0], 'combine'), NO_STATES, () => {
      for (const { value, event, key } of keyed) {
        const text = key && rows.get(key.toString('latin1'))!;
        const [row = null] = text === null ? [] : rowsOf(dates ? dates.parse(text) : parseRow(text), textOfKey(key!));
        // The value stays in the outbox, and is combined again if its record cannot be sent.
        const own = ownCopy(value);
        const seen = value === event.value ? { ...event, value: own } : event;
        next(returned(step.combine(own, row, seen), 'lookup'), seen);
      }
    });
    return outcome.step.effect === 'error' ? this.failedLookup(keyed[0], outcome.step) : outcome.outputs;
  }

  /** Returns the values of one event with the keys of their rows, or the event's failure. */
  private keysOf({ step }: Lookup, outputs: readonly Pick<Output, 'waiting'>[]): Keyed[] | string {
    if (outputs.length === 0) return [];
    const keyed = this.definition.guarded(this.subjectOf(step, outputs[0].waiting!, 'on'), () =>
      outputs.map(({ waiting }) => {
        return { ...waiting!, key: keyOfLookup(step, step.on(waiting!.value, waiting!.event)) };
      }),
    );
    return Array.isArray(keyed) ? keyed : this.failedLookup(outputs[0].waiting!, keyed);
  }

  private subjectOf(
    step: LookupStep,
    { event: { key, logTime, partition, offset } }: Waiting,
    part: 'on' | 'combine',
  ): Subject {
    const number = 2 * this.lookups.findIndex((each) => each.step === step) + Number(part === 'combine');
    return { key, logTime, partition, offset, step: number };
  }

  /** One host decides the result of a lookup and tells the others through the log, so a call that was stopped may simply fail. */
  private failedLookup({ event }: Waiting, failure: Failure): string {
    if (failure.overrun?.isFresh !== true) return packedFailure(failure);
    throw new TidelineError('view-halted', textOfFailure(this.definition.boundary.sources, event.key, failure));
  }

  private run(subject: Subject, read: StateReader, work: () => void): Outcome {
    this.read = read;
    this.step = NOTHING;
    this.outputs = [];
    this.outputBytes = 0;
    this.isLate = this.isKeyFull = false;
    this.sessions = NO_SESSIONS;
    const failure = this.definition.guarded(subject, work);
    // The chain outlives its partitions, and must not keep a closed one in memory.
    this.read = NO_STATES;
    this.time = NO_TIME;
    if (failure !== undefined && this.isKeyFull) return failedWith({ ...failure, isKeyFull: true });
    if (failure !== undefined) return failedWith(failure);
    return { step: this.step, outputs: this.outputs, isLate: this.isLate, sessions: this.sessions };
  }

  /** A user's fold gets nothing beyond its documented arguments. */
  private contextOf({ call }: FoldStep, key: Buffer): FoldContext {
    if (call === 'fold') return undefined as never;
    const { time } = this;
    return {
      now: time.now,
      delays: time.delays,
      hasOwnTime: time.hasOwnTime,
      doubtsClocks: time.doubtsClocks,
      lateness: time.lateness,
      remembersFrom: time.remembersFrom,
      isSilent: false,
      sentSessions: () => time.sentSessions(key),
      noteSent: (session) => void (this.sessions = [...this.sessions, session]),
    };
  }

  private give(record: StreamRecord, waiting: Waiting | null): void {
    this.outputBytes += bytesOfRecord(record);
    checkOutput(this.outputs.push({ record, waiting }), this.outputBytes);
  }

  private change(key: Buffer, next: unknown): void {
    const { definition } = this;
    if (next === undefined) return;
    if (next === null) return void (this.step = { effect: 'delete', key });
    // Tables begin with the stream's own time, so all hosts switch to them at its first time note. A table stays one until its state ends.
    const open = this.time.hasOwnTime ? this.fold!.step.openTable : undefined;
    const step = (this.step = definition.putOf(key, next, definition.ttlMs, open && limitOfTables()));
    if (open === undefined || step.effect !== 'put' || step.value.length <= STATE_SIZES.jsonBytesMax) return;
    this.step = { effect: 'table', key, value: wholeTableOf(step.value, open), ttlMs: step.ttlMs };
  }

  /** Takes the result for a state that had the usual form (span-json.ts). Such JSON needs none of the checks of a state. */
  private changeSpans(key: Buffer, next: unknown): void {
    if (!isExpiring(next) || !isTtl(next.ttlMs)) return this.change(key, next);
    const value = jsonOfSpans(next.state as Spans);
    if (value === null || value.length > STATE_SIZES.jsonBytesMax) return this.change(key, next);
    this.step = { effect: 'put', key, value, ttlMs: next.ttlMs, indexed: [] };
  }

  /** Gives a handler the state, and takes its result. */
  private callOn(
    key: Buffer,
    state: StoredState | Spans,
    cause: 'event' | 'timer',
    handler: (state: unknown) => unknown,
  ): void {
    if (typeof state === 'string') return this.change(key, handler(JSON.parse(state)));
    if ('open' in state) return this.changeSpans(key, handler(state));
    const table = new StateTable(state);
    const large = this.fold!.step.openTable!(table);
    const next = handler(large);
    if (next === undefined) return;
    this.step = this.stepOfTable(key, table, large, next, cause === 'timer' ? 0 : 1);
    if (cause === 'event' && table.value.length > state.length) checkedTable(table);
  }

  private stepOfTable(
    key: Buffer,
    table: StateTable,
    large: LargeState,
    next: unknown,
    ttlMsMin: number,
  ): StreamStateStep {
    const { now } = this.time;
    const endsAt = isExpiring(next) ? large.put(next.state, now + next.ttlMs!) : large.put(null, null);
    if (endsAt === null) return { effect: 'delete', key };
    return { effect: 'table', key, value: table.value, ttlMs: Math.max(ttlMsMin, endsAt - now) };
  }

  /** Returns the flow that takes the source's events through all steps up to this one, and then to `next`. */
  private flowOf(step: ChainStep, next: Flow<StreamEvent>): Flow<StreamEvent> {
    if (isRowStep(step)) return this.flowOf(step.input, flowThrough(step, next));
    switch (step.kind) {
      case 'keyBy':
        return this.flowOf(step.input, (value, event) => {
          const given = step.apply(value, event);
          const keyBytes = keyBytesOf(given, 'keyBy');
          if (keyBytes.length === 0) throw new RangeError('the key of keyBy is empty');
          next(value, { ...event, key: typeof given === 'string' ? given : textOfKey(keyBytes), keyBytes });
        });
      case 'fold':
        this.fold = { step, next: step.call === 'fold' ? withOwnCopy(next) : next };
        return this.flowOf(step.input, this.folding(step, this.fold.next));
      case 'lookup':
        this.lookups.unshift(lookupOf(step, next));
        return this.flowOf(step.input, (value, event) => {
          const record = recordOf(value, event);
          // A fold may go on to change an object that it has emitted.
          const isCopied = this.fold !== null && value !== null && !(value instanceof Uint8Array);
          this.give(record, { value: isCopied ? JSON.parse(record.value!.toString()) : value, event });
        });
      case 'either': {
        const left = this.flowOf(step.input, (value, event) => next({ isLeft: true, value }, event));
        const right = this.flowOf(step.other, (value, event) => next({ isLeft: false, value }, event));
        return (value, event) => {
          const copy = ownCopy(value);
          left(copy, { ...event, value: copy });
          right(value, event);
        };
      }
      default: {
        const { type } = step as Extract<ChainStep, { kind: 'events' }>;
        return type === undefined ? next : (value, event) => void (event.type === type && next(value, event));
      }
    }
  }

  private folding(fold: FoldStep, next: Flow<StreamEvent>): Flow<StreamEvent> {
    const { on, initial, ttlMs = Infinity } = fold;
    const handlers = new Map<string, (...args: [...Parameters<Handler>, FoldContext]) => unknown>(handlersOf(on));
    // Each event gets its own copy, which its handler may change.
    const initialText = JSON.stringify(initial);
    const reportInitial = reporterOfInitial(initial);
    const late = (): void => void (this.isLate = true);
    return (value, event) => {
      const handler = handlers.get(event.type ?? '') ?? handlers.get('');
      if (handler === undefined) return;
      if (event.keyBytes === null) throw new TypeError('the event has no key');
      const key = checkedKey(event.keyBytes);
      // After flatMap, an earlier value of the event may have changed the state.
      const { step } = this;
      const state = step.effect === 'none' ? this.read(key) : stateAfter(step);
      if (state === null) reportInitial();
      const { now, delays, lateness, isAhead } = this.time;
      if (isAhead) late();
      if (lateness === null && state === null && event.timestamp + ttlMs + PUNCTUAL_MS < now - delays.maxMs) late();
      const seen = foldEventOf(event, now, emitter(next, event), late);
      try {
        this.callOn(key, state ?? initialText, 'event', (given) =>
          handler(given, value, seen, this.contextOf(fold, key)),
        );
      } catch (thrown) {
        const what = thrown instanceof TooLarge ? thrown.what : null;
        this.isKeyFull = what === 'state' || (what === 'output' && fold.call === 'joinWithin');
        throw thrown;
      }
      if (fold.call !== 'fold' || lateness?.isMisplaced !== true) return;
      // A fold without lifetimes depends only on the order of its events.
      const hasLifetime = fold.expired !== undefined || (this.step.effect === 'put' && this.step.ttlMs !== null);
      if (hasLifetime || lateness.isOutOfOrder) late();
    };
  }
}

const stateAfter = (step: StreamStateStep): StoredState | null =>
  step.effect === 'table' ? step.value : step.effect === 'put' ? step.value.toString() : null;

/** A user's fold may emit a part of its state, which the calls after it must not change. */
const withOwnCopy =
  (next: Flow<StreamEvent>): Flow<StreamEvent> =>
  (value, event) =>
    next(value === event.value ? value : ownCopy(value), event);

const emitter =
  (next: Flow<StreamEvent>, event: StreamEvent): Emit<unknown> =>
  (value, { timestamp } = {}) => {
    if (running.call === null) throw new TypeError('emit was called after its handler had returned');
    if (value === undefined) throw new TypeError('emit takes a value, not undefined');
    next(
      settled(value, 'emit'),
      timestamp === undefined ? event : { ...event, timestamp: Math.floor(checkedTime(timestamp)) },
    );
  };

interface Keyed extends Waiting {
  /** The key of the row; null if the value asks for none. */
  readonly key: Buffer | null;
}
