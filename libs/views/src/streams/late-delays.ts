import type { LateDelay } from '#wire';
import { DELAY_MS_MAX } from '../topics/topic.js';
import type { StreamGraph } from './stream-graph.js';

/** The status names a stream for this long after it has counted a late event. */
export const LATE_RECENT_MS = 3_600_000;
const PERIOD_MS = LATE_RECENT_MS / 4;
const MARGIN_MS = 1_000;
/** Seconds, minutes, hours and days that a person would choose, ascending. */
const PLAIN_MS = [
  ...[1_000, 60_000].flatMap((unit) => [1, 2, 3, 5, 10, 15, 20, 30, 45].map((count) => count * unit)),
  ...[1, 2, 3, 6, 12].map((hours) => hours * 3_600_000),
  ...[1, 2, 3, 7, 14].map((days) => days * 86_400_000),
];

/**
 * The worst of the late events in a quarter of an hour from a log time on. `excessMs` is that of Lateness, and `ageMs` is the time from an
 * event's timestamp to its append to the stream's source. `aheadMs` is present if an event was late because its timestamp was that far ahead.
 */
export type LatePeak = readonly [from: number, excessMs: number, ageMs: number, aheadMs?: number];

/** Adds one event, and drops the peaks that are no longer recent. */
export const withLatePeak = (peaks: readonly LatePeak[], event: LatePeak): readonly LatePeak[] => {
  const [[logTime, excessMs, ageMs], last] = [event, peaks.at(-1)];
  if (last === undefined || logTime >= last[0] + PERIOD_MS) return [...recentAt(peaks, logTime), event];
  const delay = [last[0], Math.max(last[1], excessMs), Math.max(last[2], ageMs)] as const;
  const aheadMs = Math.max(last[3] ?? 0, event[3] ?? 0);
  return [...peaks.slice(0, -1), aheadMs > 0 ? [...delay, aheadMs] : delay];
};

/** Returns how far the timestamps of recent late events were ahead at most, or 0. The last event was counted `agoMs` ago. */
export const lateAheadMsOf = (peaks: readonly LatePeak[], agoMs: number): number =>
  Math.max(0, ...recentAt(peaks, (peaks.at(-1)?.[0] ?? 0) + agoMs).map(([, , , aheadMs = 0]) => aheadMs));

const recentAt = (peaks: readonly LatePeak[], logTime: number): LatePeak[] =>
  peaks.filter(([from]) => logTime - from < LATE_RECENT_MS + PERIOD_MS);

const firstTopicsOf = (topic: string, graph: StreamGraph): string[] =>
  graph.into(topic).length === 0 ? [topic] : graph.into(topic).flatMap((each) => firstTopicsOf(each.topic, graph));

/**
 * Returns the greatest recent delay of the late events in a topic, and its remedy. The last event was counted `agoMs` ago. Returns null if
 * no event was late because of its delay.
 */
export const lateDelayOf = (
  peaks: readonly LatePeak[],
  { topic, graph, agoMs }: { readonly topic: string; readonly graph: StreamGraph; readonly agoMs: number },
): LateDelay | null => {
  const delayed = recentAt(peaks, (peaks.at(-1)?.[0] ?? 0) + agoMs).filter(([, excessMs]) => excessMs > 0);
  if (delayed.length === 0) return null;
  const declaredMs = graph.delayMsUpTo(topic);
  // The age bounds the sum, which would otherwise grow as soon as the user follows the advice.
  const measuredMs = Math.max(
    ...delayed.map(([, excessMs, ageMs]) => Math.max(excessMs, Math.min(declaredMs + excessMs, ageMs))),
  );
  const plainMs = PLAIN_MS.find((ms) => ms >= measuredMs + MARGIN_MS) ?? DELAY_MS_MAX;
  const topics = [...new Set(firstTopicsOf(topic, graph))].filter((each) => graph.delayMsOf(each) < measuredMs).sort();
  return { measuredMs, coveringMs: measuredMs > DELAY_MS_MAX ? null : plainMs, topics };
};
