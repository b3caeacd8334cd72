import { ControlKind, batchControlKind, batchIsControl } from '#wire';
import type { ClockNote } from './clock-note.js';
import { AHEAD_MS_MAX, OLD_MS } from './partition-time.js';

/*
 * A stream that 0.5.0 has begun goes by this rule up to its first time note with settings. A host that replays that part of the log must give
 * the records that were sent then, so the rule must not change.
 */

const GRACE_AFTER_ELECTION_MS_MAX = 3_000;

/** Whether the stream time is the greatest timestamp so far. Otherwise it is the log time. */
export const goesByTimestamps = ({ mode, logTime, retriesUntil }: ClockNote): boolean =>
  mode === 'history' || (mode === 'live' && logTime < retriesUntil);

/** After an election, a live stream goes by timestamps for a moment. Call this before the note has the batch's log time. */
export const meetElection = (note: ClockNote, batch: Buffer, logTime: number): void => {
  if (!batchIsControl(batch) || batchControlKind(batch) !== ControlKind.Noop) return;
  const graceMs = Math.min(2 * (logTime - note.logTime), GRACE_AFTER_ELECTION_MS_MAX);
  note.retriesUntil = Math.max(note.retriesUntil, logTime + graceMs);
};

/** Returns the time that an event reaches by its timestamp. */
export const timeOfEvent = (note: ClockNote, timestamp: number): number => {
  if (timestamp < 0 || timestamp > note.logTime + AHEAD_MS_MAX) return note.isOld === true ? 0 : note.logTime;
  note.isOld = note.logTime - timestamp > OLD_MS;
  return Math.min(timestamp, note.logTime);
};
