import type { Delays } from '#wire';
import { ownCopy } from '../boundary/copies.js';
import { checkStored } from '../boundary/json-changes.js';
import { shown } from '../boundary/shown-value.js';
import { columnsProblem, functionProblem } from '../derived/chain-checks.js';
import type { AggregateStep, RowFunction, WindowOptions } from '../derived/steps.js';
import { checkedTime, endOf, paneOf, shapeOf, startText, windowProblem, windowsOf } from '../derived/windows.js';
import { TooLarge, expiring, isTtl } from '../projection/definition.js';
import { LargeList, LargeSpans, type ListLayout, type Span, type Spans } from './large-states.js';
import { AHEAD_MS_MAX, PUNCTUAL_MS } from './partition-time.js';
import { SESSIONS_MAX } from './sent-sessions.js';
import { STATE_SIZES, fieldOfNumber, fieldOfText, type StateTable } from './state-table.js';
import type { FoldContext, FoldEvent, FoldTimer, Folding, Sided } from './stream-steps.js';
import { Summaries } from './summaries.js';

/* The folds that streams offer by name. Their states are in snapshots, so a fold whose states change their form needs another `shape`. */

/** The default of `graceMs`. */
const GRACE_MS = 1_000;
/** A result of `at` that is further ahead of the stream time than this does not move a key's clock. */
const AT_AHEAD_MS_MAX = 30 * 86_400_000;
/** The default of a final window's `keepMs`. */
const KEEP_MS = 3_600_000;
/** The partners that one event of a join may have. No state of 0.4.0 has room for more. */
export const PARTNERS_MAX = 15_000;

export interface TimeOptions<Value> {
  /**
   * Returns the event's time, as a date or in ms. Prefer the topic's option `at`: this one is a second time, which `delayMs` does not cover,
   * so it must agree with the event's timestamp within `graceMs`. Default: that timestamp. If it is more than five minutes ahead of its append,
   * the event is late, and counts at the stream time.
   *
   * A result that is more than 30 days ahead stays in its own window, and closes no other. To bound it more closely:
   * `({ time }, { streamTime }) => Math.min(time, streamTime)`.
   */
  readonly at?: (value: Value, event: FoldEvent) => number | Date;
  /**
   * How long a result stays open for events that come later than their topic's `delayMs` allows. Default 1,000. Behind a join with
   * `unmatched`, the grace is at least that join's wait.
   */
  readonly graceMs?: number;
}

export interface FinalWindowOptions<Value>
  extends Pick<WindowOptions, 'sizeMs' | 'everyMs' | 'timeZone'>, TimeOptions<Value> {
  /**
   * How long a key without open windows remembers which ones it has closed. Default: one hour. An event for a forgotten window gives a
   * second record.
   */
  readonly keepMs?: number;
}

export interface JoinOptions<Left, Right, Out> extends TimeOptions<Left | Right> {
  /** Returns the result for a left event that has found no partner. Without it, such an event gives nothing. */
  readonly unmatched?: (left: Left, key: string) => Out;
}

type Columns = AggregateStep['aggregates'];

const durationProblem = (call: string, ms: unknown): string | null =>
  isTtl(ms) ? null : `${call} takes a whole number of ms from 1, not ${shown(ms)}`;

/** Other stream processors take these two options at the window, so users will try that. */
export const misplacedProblem = (options: object | undefined): string | null => {
  if ('delayMs' in { ...options }) return 'delayMs is an option of the topic: write topic(name, { events, delayMs })';
  return 'lateTo' in { ...options } ? 'lateTo is an option of to(): write to(topic, { name, version, lateTo })' : null;
};

const timeProblem = (options: TimeOptions<unknown>): string | null => {
  const { at, graceMs = 0 } = options;
  if (graceMs !== 0 && !isTtl(graceMs)) return `graceMs is a whole number from 0, not ${shown(graceMs)}`;
  return misplacedProblem(options) ?? (at === undefined ? null : functionProblem('at', at));
};

const timeOf = ({ at }: TimeOptions<unknown>, value: unknown, event: FoldEvent, context: FoldContext): number => {
  if (at !== undefined) return Math.floor(checkedTime(at(value, event)));
  const present = context.lateness === null ? context.now : event.logTime;
  const isWrong = context.doubtsClocks && event.timestamp > present + AHEAD_MS_MAX;
  return isWrong ? context.now : checkedTime(event.timestamp);
};

/** Returns a key's clock before and after an event. A time in the future makes no later event of the key late. */
const clocksOf = (
  options: TimeOptions<unknown>,
  clock: number,
  at: number,
  { now, doubtsClocks }: FoldContext,
): [before: number, after: number] => {
  if (!doubtsClocks) return [clock, Math.max(clock, at)];
  if (options.at === undefined) return [clock, Math.max(clock, Math.min(at, now + PUNCTUAL_MS / 2))];
  const [isAhead, wasAhead] = [at > now + AT_AHEAD_MS_MAX, clock > now + AT_AHEAD_MS_MAX];
  if (wasAhead && !isAhead) return [0, at];
  return [clock, isAhead && !wasAhead && clock > 0 ? clock : Math.max(clock, at)];
};

/** Earlier streams may send some records later than others with the same timestamp. The grace covers that spread, and the producers. */
const graceOf = (graceMs: number, { minMs, maxMs }: Delays): number =>
  Math.max(graceMs, maxMs - minMs + Math.min(graceMs, GRACE_MS));

/** An id that has passed, with the stream time at which it may pass again. */
type Passed = readonly [id: string, until: number];

const PASSED: ListLayout<Passed> = {
  placeOf: ([id]) => fieldOfText(id),
  deadlineOf: ([, until]) => until,
  endsAtFirst: false,
};

export const deduplicating = (ms: number, by?: RowFunction): Folding => ({
  call: 'deduplicate',
  shape: 'deduplicate',
  problem: durationProblem('deduplicate', ms) ?? (by === undefined ? null : functionProblem('deduplicate', by)),
  code: [ms, by],
  initial: [],
  openTable: (table) => new LargeList(table, PASSED),
  on: (state: Passed[] | LargeList<Passed>, value: unknown, event: FoldEvent, context: FoldContext) => {
    const { now, delays, lateness } = context;
    const given = by === undefined ? '' : by(value, event);
    if (typeof given !== 'string' && !Number.isFinite(given))
      throw new TypeError(`the id of an event is a text or a number, not ${shown(given)}`);
    const place = state instanceof LargeList ? fieldOfText(String(given)) : '';
    const passed = state instanceof LargeList ? state.between(place, place)! : state;
    const recent = passed.filter(([, until]) => until > now);
    const [, droppedUntil] = recent.find(([id]) => id === String(given)) ?? [];
    if (droppedUntil !== undefined) {
      // A repeat is dropped rightly however late it comes, unless it belongs before the event that has passed, or after that one's time.
      const isRepeat =
        event.timestamp + (lateness?.toleranceMs ?? 0) >= droppedUntil - ms - delays.maxMs &&
        event.timestamp < droppedUntil;
      if (lateness?.isMisplaced === true && !isRepeat) event.late();
      return undefined;
    }
    // An earlier event with this id may be forgotten by now.
    if (lateness?.isMisplaced ?? event.timestamp + ms + GRACE_MS < now - delays.maxMs) event.late();
    event.emit(value);
    // Members that are taken and not returned leave the state.
    if (state instanceof LargeList) state.due(now);
    return expiring([...recent, [String(given), now + ms]], ms);
  },
});

/** `isPart` is set if the spans are only some of a large state's. */
type PartOfSpans = Spans & { readonly isPart?: boolean | undefined };

const partOf = (state: Spans | LargeSpans, wanted: Parameters<LargeSpans['around']>[0]): PartOfSpans =>
  state instanceof LargeSpans ? { ...state.around(wanted), isPart: true } : state;

interface ClosingOptions {
  /** The time from a span's end to its closing, without the grace. */
  readonly gapMs: number;
  readonly graceMs: number;
  readonly keepMs: number;
  readonly hasAt: boolean;
  readonly summaries: Summaries;
  readonly resultOf: (span: Span, context: FoldContext) => object;
}

/**
 * Returns the parts that sessions and windows share. A span closes when its key's clock is the gap and the grace beyond its end. A later
 * event of the key moves the clock, and so does a timer once the key has been silent for the time that was missing.
 */
const closing = ({ gapMs, graceMs, keepMs, hasAt, summaries, resultOf }: ClosingOptions) => {
  const afterMsOf = (delays: Delays): number => gapMs + graceOf(graceMs, delays);
  // The grace grows when a release adds a join before the fold, and must not open again what has been sent.
  const closedOf = ({ clock, closed }: Omit<Spans, 'open'>): number => closed ?? clock - gapMs - graceMs;
  const closeUntil = (clock: number, spans: PartOfSpans, cause: FoldTimer, context: FoldContext): unknown => {
    const { key, emit, logTime } = cause;
    const afterMs = afterMsOf(context.delays);
    const sorted = spans.open.length > 1 ? spans.open.toSorted((a, b) => a.end - b.end) : spans.open;
    let due = sorted.length;
    while (due > 0 && sorted[due - 1].end + afterMs > clock) due--;
    const closes = spans.isPart === true ? Math.min(due, STATE_SIZES.dueMembersMax) : due;
    const open = closes > 0 ? sorted.slice(closes) : sorted;
    for (let i = 0; i < closes; i++) emit({ key, ...resultOf(sorted[i], context) }, { timestamp: sorted[i].end });
    // A clock that goes by log time is ahead of a history, and no silence in that history moves it.
    const leadMs = hasAt ? Math.max(0, Math.min(clock, logTime) - context.now) : 0;
    const ttlMs = closes < due ? 1 : open.length > 0 ? open[0].end + afterMs - clock + leadMs : keepMs;
    if (ttlMs === 0) return null;
    const closed = Math.max(closedOf(spans), clock - afterMs);
    return expiring(
      (closed === closedOf({ clock }) ? { clock, open } : { clock, open, closed }) satisfies Spans,
      ttlMs,
    );
  };
  const expired = (state: Spans | LargeSpans, timer: FoldTimer, context: FoldContext): unknown => {
    const firstEnd = state instanceof LargeSpans ? state.firstEnd : state.open[0]?.end;
    if (firstEnd === undefined) return null;
    const afterMs = afterMsOf(context.delays);
    // The clock is beyond the first span if more were due than one call closes.
    const clock = Math.max(firstEnd + afterMs, context.hasOwnTime ? state.clock : -Infinity);
    return closeUntil(clock, partOf(state, { closesBy: clock - afterMs }), timer, context);
  };
  const delaysAfter = (delays: Delays): Delays => ({
    minMs: delays.minMs + afterMsOf(delays),
    maxMs: delays.maxMs + afterMsOf(delays),
  });
  const initial: Spans = { clock: 0, open: [] };
  const { keepsAll } = summaries;
  const openTable = (table: StateTable): LargeSpans => new LargeSpans(table, keepsAll);
  return { afterMsOf, closedOf, closeUntil, parts: { initial, expired, delaysAfter, openTable, hasAt } };
};

/** Returns the state with the clock that counts for an event. */
const withClock = (spans: PartOfSpans, clock: number): PartOfSpans =>
  clock === spans.clock ? spans : { clock, open: spans.open, isPart: spans.isPart };

export const sessioning = (gapMs: number, columns: Columns, options: TimeOptions<unknown>): Folding => {
  const problem = durationProblem('sessions', gapMs) ?? columnsProblem(columns) ?? timeProblem(options);
  const summaries = new Summaries(problem === null ? columns : {});
  const { graceMs = GRACE_MS } = options;
  const resultOf = (span: Span, context: FoldContext): object => {
    context.noteSent([span.start, span.end]);
    return { start: span.start, end: span.end, ...summaries.resultOf(span) };
  };
  const { afterMsOf, closeUntil, parts } = closing({
    gapMs,
    graceMs,
    keepMs: 0,
    hasAt: options.at !== undefined,
    summaries,
    resultOf,
  });
  const on = (state: Spans | LargeSpans, value: unknown, event: FoldEvent, context: FoldContext): unknown => {
    const at = timeOf(options, value, event, context);
    const [clock, nextClock] = clocksOf(options, state.clock, at, context);
    const afterMs = afterMsOf(context.delays);
    const stored = partOf(state, { endsFrom: at - gapMs + 1, beginsBy: at + gapMs - 1, closesBy: nextClock - afterMs });
    const { open } = stored;
    const hasOverdue = context.hasOwnTime && open.length > 0 && open[0].end + afterMs <= clock;
    const isMisplaced = context.lateness?.isMisplaced === true;
    // Most events only prolong their key's one session.
    if (!isMisplaced && open.length === 1 && at >= open[0].end && at < open[0].end + gapMs && at + afterMs > clock) {
      summaries.add(open[0], summaries.of(value, event));
      open[0].end = at;
      return closeUntil(nextClock, withClock(stored, clock), event, context);
    }
    const isNear = (start: number, end: number): boolean => at > start - gapMs && at < end + gapMs;
    const near = open.filter(({ start, end }) => isNear(start, end));
    const { now, delays, remembersFrom, lateness } = context;
    // The session before this event may have been sent too long ago to be remembered.
    const mayBeForgotten =
      lateness === null
        ? clock === 0 && at + afterMs <= now - delays.maxMs
        : at - gapMs + afterMs < remembersFrom - delays.maxMs;
    if (near.length === 0 && (mayBeForgotten || (clock !== 0 && at + afterMs <= clock))) event.late();
    // Only an event that is older than the grace can belong to a session that has been sent.
    if (at + graceMs < Math.max(clock, now) && (isMisplaced || at < (open[0]?.start ?? Infinity))) {
      const remembered = context.sentSessions();
      const sent = remembered.filter(([start, end]) => isNear(start, end));
      const isBeforeAll = lateness !== null && remembered.length === SESSIONS_MAX && at < remembered[0][0];
      if (sent.length > 0 || isBeforeAll) event.late();
      if (sent.some(([start, end]) => at >= start && at <= end)) return undefined;
    }
    // An event between two sessions makes them one. It is near more if a version has raised the gap, and the rule of 0.4.0 loses those.
    const [session = { start: at, end: at, ...summaries.empty() }, ...rest] = near;
    const bridged = context.hasOwnTime ? rest : rest.slice(0, 1);
    const others = open.filter((span) => !near.includes(span));
    summaries.add(session, summaries.of(value, event));
    for (const other of bridged) summaries.add(session, other);
    session.start = Math.min(session.start, at);
    session.end = Math.max((bridged.at(-1) ?? session).end, at);
    const next = closeUntil(nextClock, { ...withClock(stored, clock), open: [...others, session] }, event, context);
    // A late event is a session of its own, and does not delay the timer of the others.
    return session.end + afterMs <= clock && !hasOverdue ? undefined : next;
  };
  const code = [gapMs, graceMs, options.at, ...summaries.code];
  return {
    call: 'sessions',
    shape: `sessions ${summaries.shape}`,
    columns: summaries.columns,
    keepsValues: summaries.keepsValues,
    problem,
    code,
    on,
    ...parts,
  };
};

export const finalWindowing = (options: FinalWindowOptions<unknown>, columns: Columns): Folding => {
  const problem = windowProblem(options as WindowOptions, true) ?? columnsProblem(columns) ?? timeProblem(options);
  const summaries = new Summaries(problem === null ? columns : {});
  const { graceMs = GRACE_MS, keepMs = KEEP_MS, sizeMs, timeZone, at: atOf } = { ...options };
  const shape = shapeOf({ ...options } as WindowOptions);
  const resultOf = (span: Span): object => ({ windowStart: startText(span.start), ...summaries.resultOf(span) });
  const hasAt = atOf !== undefined;
  const { afterMsOf, closedOf, closeUntil, parts } = closing({ gapMs: 1, graceMs, keepMs, hasAt, summaries, resultOf });
  const on = (state: Spans | LargeSpans, value: unknown, event: FoldEvent, context: FoldContext): unknown => {
    const at = timeOf(options, value, event, context);
    const [clock, nextClock] = clocksOf(options, state.clock, at, context);
    const stored = partOf(state, { endsFrom: at, beginsBy: at, closesBy: nextClock - afterMsOf(context.delays) });
    const spans = withClock(stored, clock);
    const { open } = spans;
    const starts = windowsOf(paneOf(at, shape), shape);
    const summary = summaries.of(value, event);
    const inTime = starts.filter((start) => endOf(start, shape) - 1 > closedOf(spans));
    // The key may have forgotten that it has sent a window which this event opens.
    const forgottenBy = context.now - context.delays.maxMs - graceMs - keepMs;
    const mayBeForgotten =
      context.lateness === null
        ? stored.clock === 0 && at + sizeMs <= forgottenBy
        : inTime.some((start) => endOf(start, shape) <= forgottenBy && !open.some((window) => window.start === start));
    if (inTime.length < starts.length || mayBeForgotten) event.late();
    if (inTime.length === 0) return undefined;
    for (const start of inTime) {
      if (!open.some((window) => window.start === start))
        open.push({ start, end: endOf(start, shape) - 1, ...summaries.empty() });
      summaries.add(
        open.find((window) => window.start === start)!,
        summary,
      );
    }
    return closeUntil(nextClock, spans, event, context);
  };
  const code = [graceMs, keepMs, atOf, ...summaries.code];
  const id = `windows ${sizeMs} ${shape.everyMs}${timeZone === undefined ? '' : ` ${timeZone}`} ${summaries.shape}`;
  const { keepsValues } = summaries;
  return {
    call: 'finalWindows',
    shape: id,
    columns: summaries.columns,
    keepsValues,
    timeZone,
    problem,
    code,
    on,
    ...parts,
  };
};

/** An event that waits for partners until a stream time. */
interface Buffered extends Sided {
  readonly at: number;
  readonly until: number;
  isMatched: boolean;
}

const placeOfSide = (isLeft: boolean, at: number): string => (isLeft ? 'l' : 'r') + fieldOfNumber(at);

const BUFFERED: ListLayout<Buffered> = {
  placeOf: ({ isLeft, at }) => placeOfSide(isLeft, at),
  deadlineOf: ({ until }) => until,
  variablePartOf: ({ isMatched }) => isMatched,
  endsAtFirst: true,
};

export const joining = (
  ms: number,
  combine: (left: unknown, right: unknown, key: string) => unknown,
  options: JoinOptions<unknown, unknown, unknown>,
): Folding => {
  const { graceMs = GRACE_MS, unmatched } = options;
  const waitMsOf = (delays: Delays): number => ms + graceOf(graceMs, delays) + 1;
  const kept = (buffer: readonly Buffered[], now: number): unknown =>
    buffer.length === 0
      ? null
      : expiring(buffer, buffer.reduce((first, { until }) => Math.min(first, until), Infinity) - now);
  return {
    call: 'joinWithin',
    shape: 'joinWithin',
    problem:
      durationProblem('joinWithin', ms) ??
      functionProblem('joinWithin', combine, unmatched ?? combine) ??
      timeProblem(options),
    code: [ms, graceMs, combine, unmatched, options.at],
    hasAt: options.at !== undefined,
    initial: [],
    delaysAfter: (delays) => (unmatched ? { ...delays, maxMs: delays.maxMs + waitMsOf(delays) } : delays),
    openTable: (table) => new LargeList(table, BUFFERED),
    on: (state: Buffered[] | LargeList<Buffered>, { isLeft, value }: Sided, event: FoldEvent, context: FoldContext) => {
      const [{ key, emit }, { now, delays, lateness }] = [event, context];
      const at = timeOf(options, value, event, context);
      // Both sides pass through JSON, so that `combine` gets the same values whichever has come first.
      const stored: unknown = JSON.parse(JSON.stringify(value));
      checkStored(value, 'value that waits for its partner');
      // In a history, an event may be applied before its own time.
      const from = lateness?.isMisplaced === true ? Math.max(now, event.timestamp) : now;
      const own = { isLeft, value: stored, at, until: from + waitMsOf(delays), isMatched: false };
      const buffer =
        state instanceof LargeList
          ? state.between(placeOfSide(!isLeft, at - ms), placeOfSide(!isLeft, at + ms), PARTNERS_MAX)
          : state;
      if (buffer === null) throw new TooLarge('output', `the event has more than ${PARTNERS_MAX} partners`);
      const partners = buffer.filter((each) => each.isLeft !== isLeft && Math.abs(each.at - at) <= ms);
      // The event's earliest partner leaves as soon as the grace is over, whether or not others remain.
      const isLate =
        lateness === null
          ? partners.length === 0 && at + graceMs + (isLeft ? ms : 0) < now - delays.maxMs
          : at + delays.minMs + graceOf(graceMs, delays) < lateness.passed;
      if (isLate) event.late();
      for (const other of partners) {
        const [left, right] = isLeft ? [own, other] : [other, own];
        left.isMatched = true;
        emit(combine(ownCopy(left.value), ownCopy(right.value), key), { timestamp: Math.max(at, other.at) });
      }
      return kept([...buffer, own], now);
    },
    expired: (
      state: Buffered[] | LargeList<Buffered>,
      { key, logTime, emit }: FoldTimer,
      { isSilent }: FoldContext,
    ) => {
      const buffer = state instanceof LargeList ? state.due(logTime) : state;
      for (const { isLeft, isMatched, until, value, at } of isSilent ? [] : buffer)
        if (until <= logTime && isLeft && !isMatched && unmatched) emit(unmatched(value, key), { timestamp: at });
      return kept(
        buffer.filter(({ until }) => until > logTime),
        logTime,
      );
    },
  };
};
