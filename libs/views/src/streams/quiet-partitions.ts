import { OLD_MS, PUNCTUAL_MS } from './stream-clock.js';

/** The time for which an import may still be on its way to other partitions, once its events are no longer old. */
export const SETTLING_MS = 2_000;

/** Events that were appended to a first topic together. */
export interface Arrival {
  /** The time since their append. */
  readonly ageMs: number;
  /** The greatest time between one's timestamp and their append. */
  readonly lagMs: number;
}

/** Whether the events of the last `OLD_MS` show that a chain has reached the present. A chain without such events is *quiet* instead. */
export const hasReachedPresent = (arrivals: readonly Arrival[]): boolean =>
  arrivals.some(({ ageMs, lagMs }) => lagMs <= OLD_MS && ageMs >= SETTLING_MS) ||
  (arrivals.length > 0 && arrivals.every(({ lagMs }) => lagMs <= PUNCTUAL_MS));
