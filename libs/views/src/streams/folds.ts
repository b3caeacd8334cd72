import { ownCopy } from '../boundary/copies.js';
import { checkStored } from '../boundary/json-changes.js';
import { columnsProblem, functionProblem } from '../derived/chain-checks.js';
import { shown } from '../derived/rows.js';
import type { AggregateStep, RowFunction, WindowOptions } from '../derived/steps.js';
import { checkedTime, paneOf, shapeOf, startText, windowProblem, windowsOf } from '../derived/windows.js';
import { expiring, isTtl } from '../projection/definition.js';
import type { FoldEvent, FoldTimer, Folding, Sided } from './stream-steps.js';
import { Summaries, type Summary } from './summaries.js';

/* The folds that streams offer by name. Their states are in snapshots, so a fold whose states change their form needs another `shape`. */

/** The default of `graceMs`. It covers the delay of a stream before the fold, also when one of its hosts fails. */
const GRACE_MS = 1_000;
/** The default of a final window's `keepMs`. */
const KEEP_MS = 3_600_000;

export interface TimeOptions<Value> {
  /**
   * Returns the event's time, in ms since the epoch. Default: the record's timestamp. One event from the far future makes the next ones of
   * its key late, so bound a clock that you do not trust: `({ time }, { logTime }) => Math.min(time, logTime)`.
   */
  readonly at?: (value: Value, event: FoldEvent) => number;
  /**
   * How much later than others of its key an event may arrive. Default 1,000. That includes the delay of earlier streams, whose partitions
   * advance independently, most of all while they read a long log.
   */
  readonly graceMs?: number;
}

export interface FinalWindowOptions<Value> extends Pick<WindowOptions, 'sizeMs' | 'everyMs'>, TimeOptions<Value> {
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

const timeProblem = ({ at, graceMs = 0 }: TimeOptions<unknown>): string | null => {
  if (graceMs !== 0 && !isTtl(graceMs)) return `graceMs is a whole number from 0, not ${shown(graceMs)}`;
  return at === undefined ? null : functionProblem('at', at);
};

const timeOf = ({ at }: TimeOptions<unknown>, value: unknown, event: FoldEvent): number =>
  Math.floor(checkedTime(at === undefined ? event.timestamp : at(value, event)));

/** The state lists the ids that have passed, each with the log time at which it may pass again. */
export const deduplicating = (ms: number, by?: RowFunction): Folding => ({
  call: 'deduplicate',
  shape: 'deduplicate',
  problem: durationProblem('deduplicate', ms) ?? (by === undefined ? null : functionProblem('deduplicate', by)),
  code: [ms, by],
  initial: [],
  on: (passed: [string, number][], value: unknown, event: FoldEvent) => {
    const given = by === undefined ? '' : by(value, event);
    if (typeof given !== 'string' && !Number.isFinite(given))
      throw new TypeError(`the id of an event is a text or a number, not ${shown(given)}`);
    const recent = passed.filter(([, until]) => until > event.logTime);
    if (recent.some(([id]) => id === String(given))) return undefined;
    event.emit(value);
    return expiring([...recent, [String(given), event.logTime + ms]], ms);
  },
});

/** A session or a window, with the times of its first and last millisecond. */
interface Span extends Summary {
  start: number;
  end: number;
}

/** A key's open spans in the order of their ends. `clock` is the latest time of its events, or that of the last timer. */
interface Spans {
  readonly clock: number;
  readonly open: Span[];
}

/**
 * Returns the parts that sessions and windows share. A span closes when its key's clock is `afterMs` beyond its end. A later event of the
 * key moves the clock, and so does a timer once the key has been silent for the time that was missing.
 */
const closing = (afterMs: number, keepMs: number, resultOf: (span: Span) => object) => {
  const closeUntil = (clock: number, spans: readonly Span[], { key, emit }: FoldTimer): unknown => {
    const sorted = spans.toSorted((a, b) => a.end - b.end);
    const open = sorted.filter(({ end }) => end + afterMs > clock);
    for (const span of sorted.slice(0, sorted.length - open.length))
      emit({ key, ...resultOf(span) }, { timestamp: span.end });
    const ttlMs = open.length > 0 ? open[0].end + afterMs - clock : keepMs;
    return ttlMs === 0 ? null : expiring({ clock, open } satisfies Spans, ttlMs);
  };
  const expired = ({ open }: Spans, timer: FoldTimer): unknown =>
    open.length === 0 ? null : closeUntil(open[0].end + afterMs, open, timer);
  return { closeUntil, parts: { initial: { clock: 0, open: [] } satisfies Spans, expired } };
};

export const sessioning = (gapMs: number, columns: Columns, options: TimeOptions<unknown>): Folding => {
  const problem = durationProblem('sessions', gapMs) ?? columnsProblem(columns) ?? timeProblem(options);
  const summaries = new Summaries(problem === null ? columns : {});
  const { graceMs = GRACE_MS } = options;
  const resultOf = (span: Span): object => ({ start: span.start, end: span.end, ...summaries.resultOf(span) });
  const { closeUntil, parts } = closing(gapMs + graceMs, 0, resultOf);
  const on = ({ clock, open }: Spans, value: unknown, event: FoldEvent): unknown => {
    const at = timeOf(options, value, event);
    const isNear = ({ start, end }: Span): boolean => at > start - gapMs && at < end + gapMs;
    // An event between two sessions makes them one.
    const [session = { start: at, end: at, ...summaries.empty() }, bridged] = open.filter(isNear);
    const others = open.filter((span) => !isNear(span));
    summaries.add(session, summaries.of(value, event));
    if (bridged !== undefined) summaries.add(session, bridged);
    session.start = Math.min(session.start, at);
    session.end = Math.max((bridged ?? session).end, at);
    const next = closeUntil(Math.max(clock, at), [...others, session], event);
    // A late event is a session of its own, and does not delay the timer of the others.
    return session.end + gapMs + graceMs <= clock ? undefined : next;
  };
  const code = [gapMs, graceMs, options.at, ...summaries.code];
  return { call: 'sessions', shape: `sessions ${summaries.shape}`, problem, code, on, ...parts };
};

export const finalWindowing = (options: FinalWindowOptions<unknown>, columns: Columns): Folding => {
  const problem = windowProblem(options as WindowOptions, true) ?? columnsProblem(columns) ?? timeProblem(options);
  const summaries = new Summaries(problem === null ? columns : {});
  const { graceMs = GRACE_MS, keepMs = KEEP_MS, sizeMs, everyMs, at: atOf } = { ...options };
  const shape = shapeOf({ sizeMs, everyMs: everyMs ?? sizeMs });
  const resultOf = (span: Span): object => ({ windowStart: startText(span.start), ...summaries.resultOf(span) });
  const { closeUntil, parts } = closing(1 + graceMs, keepMs, resultOf);
  const on = ({ clock, open }: Spans, value: unknown, event: FoldEvent): unknown => {
    const at = timeOf(options, value, event);
    const starts = windowsOf(paneOf(at, shape), shape);
    const summary = summaries.of(value, event);
    const inTime = starts.filter((start) => start + sizeMs + graceMs > clock);
    if (inTime.length < starts.length) event.late();
    if (inTime.length === 0) return undefined;
    for (const start of inTime) {
      if (!open.some((window) => window.start === start))
        open.push({ start, end: start + sizeMs - 1, ...summaries.empty() });
      summaries.add(
        open.find((window) => window.start === start)!,
        summary,
      );
    }
    return closeUntil(Math.max(clock, at), open, event);
  };
  const code = [graceMs, keepMs, atOf, ...summaries.code];
  const id = `windows ${sizeMs} ${shape.everyMs} ${summaries.shape}`;
  return { call: 'finalWindows', shape: id, problem, code, on, ...parts };
};

/** An event that waits for partners until a log time. */
interface Buffered extends Sided {
  readonly at: number;
  readonly until: number;
  isMatched: boolean;
}

export const joining = (
  ms: number,
  combine: (left: unknown, right: unknown, key: string) => unknown,
  options: JoinOptions<unknown, unknown, unknown>,
): Folding => {
  const { graceMs = GRACE_MS, unmatched } = options;
  const kept = (buffer: readonly Buffered[], now: number): unknown =>
    buffer.length === 0 ? null : expiring(buffer, Math.min(...buffer.map(({ until }) => until)) - now);
  return {
    call: 'joinWithin',
    shape: 'joinWithin',
    problem:
      durationProblem('joinWithin', ms) ??
      functionProblem('joinWithin', combine, unmatched ?? combine) ??
      timeProblem(options),
    code: [ms, graceMs, combine, unmatched, options.at],
    initial: [],
    on: (buffer: Buffered[], { isLeft, value }: Sided, event: FoldEvent) => {
      const { key, logTime, emit } = event;
      const at = timeOf(options, value, event);
      // Both sides pass through JSON, so that `combine` gets the same values whichever has come first.
      const stored: unknown = JSON.parse(JSON.stringify(value));
      checkStored(value, 'value that waits for its partner');
      const own = { isLeft, value: stored, at, until: logTime + ms + graceMs + 1, isMatched: false };
      for (const other of buffer.filter((each) => each.isLeft !== isLeft && Math.abs(each.at - at) <= ms)) {
        const [left, right] = isLeft ? [own, other] : [other, own];
        left.isMatched = true;
        emit(combine(ownCopy(left.value), ownCopy(right.value), key), { timestamp: Math.max(at, other.at) });
      }
      return kept([...buffer, own], logTime);
    },
    expired: (buffer: Buffered[], { key, logTime, emit }: FoldTimer) => {
      for (const { isLeft, isMatched, until, value, at } of buffer)
        if (until <= logTime && isLeft && !isMatched && unmatched) emit(unmatched(value, key), { timestamp: at });
      return kept(
        buffer.filter(({ until }) => until > logTime),
        logTime,
      );
    },
  };
};
