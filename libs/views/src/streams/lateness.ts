import type { Delays } from '#wire';
import type { RuleNote } from './clock-note.js';
import { OLD_MS, PUNCTUAL_MS } from './partition-time.js';

/** How the stream time at which an event is applied differs from the event's own time. Each kind of fold judges by it whether the event is late. */
export interface Lateness {
  /** The difference. A `delayMs` that is greater by this much would have put the event in its place. */
  readonly excessMs: number;
  /** The difference that the chain's first topics allow, and whether this one is greater. */
  readonly toleranceMs: number;
  readonly isMisplaced: boolean;
  /** Whether the partition applies the event in another order than that of its events' and timers' times. */
  readonly isOutOfOrder: boolean;
  /** The greatest time of the events and timers before this one. */
  readonly passed: number;
}

/** The lateness of a timer, and of a skipped event that is replayed on request. */
export const IN_TIME: Lateness = { excessMs: 0, toleranceMs: 0, isMisplaced: false, isOutOfOrder: false, passed: 0 };

interface Applied {
  readonly timestamp: number;
  readonly logTime: number;
  readonly sendTime: number;
  /** True for the changes of a table, whose right order is that of the log. */
  readonly keepsOrder: boolean;
}

/**
 * With `delayMs`, an event in time is applied exactly at its timestamp. Without it, the event is applied when it comes. That still happens
 * to prompt events while a release that declares `delayMs` takes effect, and must not make them late.
 */
export const toleranceMsOf = (
  { settings }: RuleNote,
  { timestamp, logTime }: Pick<Applied, 'timestamp' | 'logTime'>,
): number => (settings.isExact && logTime - timestamp > PUNCTUAL_MS / 2 ? 0 : PUNCTUAL_MS);

export const latenessOf = (
  event: Applied,
  rule: RuleNote,
  { now, delays }: { readonly now: number; readonly delays: Delays },
): Lateness => {
  const { settings, passed } = rule;
  const [{ timestamp, logTime, sendTime, keepsOrder }, toleranceMs] = [event, toleranceMsOf(rule, event)];
  const behindMs = now - (settings.isRestamped ? sendTime : timestamp + delays.maxMs);
  // In a history, an event that is ahead of its neighbours is applied at their time.
  const aheadMs = settings.isRestamped || timestamp > logTime - OLD_MS ? 0 : timestamp - now;
  const excessMs = Math.max(0, behindMs, aheadMs);
  const isOutOfOrder = !keepsOrder && Math.max(aheadMs, passed - timestamp) > toleranceMs;
  return { excessMs, toleranceMs, isMisplaced: excessMs > toleranceMs, isOutOfOrder, passed };
};
