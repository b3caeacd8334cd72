import { asLogTime, type LogTime } from './brand.js';

/** A span of log time in which none of the logs that are ahead has a batch. Both ends are the times of batches. */
export interface LogGap {
  readonly from: number;
  readonly until: number;
}

/** The least length that a gap keeps, so that its two ends stay in order. */
const GAP_MS_MIN = 1_000;

/**
 * Gives the times of a cluster whose log time is ahead their new values. A wrong clock has made log time leap, which has left a gap in the
 * logs. A reset shortens that gap, so the times of a log keep their order, and those on one side of the gap keep their distances:
 *
 *     old   … ──── from ┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄ until ──── end
 *     new   … ──── from ┄┄┄ until ──── present
 *
 * If the gap is too short for that, the times before it go back by the rest.
 */
export interface TimeReset {
  readonly gap: LogGap;
  /** The latest log time, `end`, becomes `present`. */
  readonly end: number;
  readonly present: number;
  /** How far the times from the gap's end on go back. */
  readonly backMs: number;
  /** How far the times up to the gap's start go back. It is 0 unless the gap is too short. */
  readonly earlierBackMs: number;
  /** Returns the new value of a time of the log itself. A time within the gap, such as an expiry, is at most the gap's new end. */
  readonly logTimeOf: (time: number) => LogTime;
  /** Returns the new value of a stream's time. That may be a timestamp of a right clock, so within the gap it stays unless it is in the future. */
  readonly streamTimeOf: (time: number) => LogTime;
  /** Returns the new value of a time that may come from any log or clock. Only a time in the future is known to be wrong, so no other changes. */
  readonly foreignTimeOf: (time: number) => LogTime;
}

export const timeResetOf = (gap: LogGap, { end, present }: Pick<TimeReset, 'end' | 'present'>): TimeReset => {
  const backMs = end - present;
  const earlierBackMs = Math.max(0, backMs - Math.max(0, gap.until - gap.from - GAP_MS_MIN));
  const logTimeOf = (time: number): LogTime =>
    asLogTime(Math.max(0, time >= gap.until ? time - backMs : Math.min(time - earlierBackMs, gap.until - backMs)));
  const foreignTimeOf = (time: number): LogTime => (time <= present ? asLogTime(time) : logTimeOf(time));
  const streamTimeOf = (time: number): LogTime =>
    time > gap.from && time < gap.until ? foreignTimeOf(time) : logTimeOf(time);
  return { gap, end, present, backMs, earlierBackMs, logTimeOf, streamTimeOf, foreignTimeOf };
};

/** Returns the reset for a log whose own time is right. Each log has its own time, so a topic that was created after the leap is not ahead. */
export const resetOfRightLog = (reset: TimeReset): TimeReset => ({
  ...reset,
  logTimeOf: asLogTime,
  streamTimeOf: reset.foreignTimeOf,
});
