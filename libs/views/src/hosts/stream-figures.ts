import type { StreamFigures, StreamClockFigures } from '#wire';

/** A partition without a time has had no event, and tells nothing about how far the others have come. */
const mergeClocks = (one: StreamClockFigures, other: StreamClockFigures): StreamClockFigures => ({
  time: one.time === null || other.time === null ? (one.time ?? other.time) : Math.min(one.time, other.time),
  isHistory: one.isHistory || other.isHistory,
  waitingEvents: one.waitingEvents + other.waitingEvents,
});

/** Joins the figures of different partitions of a stream. It has the least of their times, the latest late event and the longest wait. */
export const mergeStreamFigures = (one: StreamFigures, other: StreamFigures): StreamFigures => ({
  ...other,
  ...one,
  lookups: [...new Set([...one.lookups, ...other.lookups])],
  lag: one.lag === null || other.lag === null ? null : one.lag + other.lag,
  lateEvents: one.lateEvents + other.lateEvents,
  problem: one.problem || other.problem,
  ...(one.fullKeys &&
    other.fullKeys && {
      fullKeys: { keys: one.fullKeys.keys + other.fullKeys.keys, events: one.fullKeys.events + other.fullKeys.events },
    }),
  ...(one.clock && other.clock && { clock: mergeClocks(one.clock, other.clock) }),
  ...(one.lastLate &&
    other.lastLate &&
    other.lastLate.countedAt > one.lastLate.countedAt && { lastLate: other.lastLate }),
  ...(one.lateDelay &&
    other.lateDelay &&
    other.lateDelay.measuredMs > one.lateDelay.measuredMs && { lateDelay: other.lateDelay }),
  ...(one.lateAheadMs && other.lateAheadMs && { lateAheadMs: Math.max(one.lateAheadMs, other.lateAheadMs) }),
  ...(one.waitsFor && other.waitsFor && other.waitsFor.seconds > one.waitsFor.seconds && { waitsFor: other.waitsFor }),
});
