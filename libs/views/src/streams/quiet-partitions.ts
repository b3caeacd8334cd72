import { RETRY_MS_AFTER } from '#wire';
import { AHEAD_MS_MAX, OLD_MS, PUNCTUAL_MS } from './partition-time.js';

/* In a history, only events move a partition's present (partition-time.ts). This is the rule for a partition that gets none. */

/** A quiet partition holds the others back for `delayMs`, and for the time that a producer may need to repeat an append. */
export const QUIET_MS = RETRY_MS_AFTER.silence;

/** Events that were appended to a first topic together. */
export interface Arrival {
  /** Names the topic and the partition. */
  readonly partition: string;
  /** The topic's `delayMs`, or 0. */
  readonly delayMs: number;
  readonly logTime: number;
  /** The least and the greatest timestamp. */
  readonly earliest: number;
  readonly latest: number;
  /** Set if all timestamps come from wrong clocks. The events then count as recent, unless there are others to go by. */
  readonly isWrong?: true;
}

/** Returns the times of an arrival. Timestamps of wrong clocks say nothing. */
export const spanOf = (
  timestamps: readonly number[],
  logTime: number,
): Pick<Arrival, 'logTime' | 'earliest' | 'latest' | 'isWrong'> => {
  let [earliest, latest] = [logTime, -1];
  for (const timestamp of timestamps) {
    if (timestamp < 0 || timestamp > logTime + AHEAD_MS_MAX) continue;
    earliest = Math.min(earliest, timestamp);
    latest = Math.max(latest, timestamp);
  }
  if (latest < 0) return { logTime, earliest, latest: logTime, isWrong: true };
  return { logTime, earliest, latest: Math.min(latest, logTime) };
};

export interface ChainActivity {
  /** Samples of the arrivals in all first topics of a chain. They include the last one of each partition. */
  readonly arrivals: readonly Arrival[];
  readonly now: number;
  /** The time since which the topics have taken writes without an outage or an open transaction. */
  readonly healthySince: number;
  /** The greatest `delayMs` of the topics. */
  readonly delayMs: number;
  /** QUIET_MS, or less where no producer can be on its way, as in a test. */
  readonly quietMs: number;
}

const lagOf = ({ logTime, latest }: Arrival): number => logTime - latest;
const isWithin = (ms: number) => (arrival: Arrival) => arrival.logTime - arrival.earliest <= arrival.delayMs + ms;
const hasRecentEvent = (arrival: Arrival): boolean => lagOf(arrival) <= arrival.delayMs + OLD_MS;
const greatest = (numbers: readonly number[]): number => numbers.reduce((a, b) => Math.max(a, b), -Infinity);

/** Returns how far each partition's producers are behind the clock. One slow device among them does not count. */
const lagsOf = (arrivals: readonly Arrival[]): number[] => {
  const lags = new Map<string, number>();
  for (const each of arrivals) lags.set(each.partition, Math.min(lagOf(each), lags.get(each.partition) ?? Infinity));
  return [...lags.values()];
};

/**
 * Returns the present of a partition that has met all its events, while its chain reads a history:
 *
 * - `live`: the history is over, because the events have reached the clock or have ended. From now on the clock is the present.
 * - a time: the partition follows the others to there, because they have paused or keep a steady distance from the clock.
 * - 0: an import is under way, and may still come to this partition.
 */
export const presentOfQuiet = (activity: ChainActivity): number | 'live' => {
  const { now, healthySince, delayMs, quietMs } = activity;
  const believed = activity.arrivals.filter(({ isWrong }) => !isWrong);
  const arrivals = believed.length > 0 ? believed : activity.arrivals;
  const lastAt = greatest(arrivals.map(({ logTime }) => logTime));
  const quietForMs = now - Math.max(lastAt, healthySince) - delayMs;
  const isNew = ({ logTime }: Arrival): boolean => logTime === lastAt || now - logTime < delayMs + OLD_MS;
  const [newer, older] = [arrivals.filter(isNew), arrivals.filter((each) => !isNew(each))];
  const recent = newer.filter(isWithin(OLD_MS));
  // The other partitions get time for their part of an import, unless nothing looks like one. A wrong clock's event may begin one.
  const arePunctual = believed.length > 0 && newer.every(isWithin(PUNCTUAL_MS));
  const settlingMs = recent.length < newer.length ? quietMs : arePunctual ? -Infinity : PUNCTUAL_MS;
  const hasReachedClock =
    recent.some(({ logTime }) => now - logTime >= settlingMs) ||
    (newer.some(hasRecentEvent) && older.some(hasRecentEvent));
  if (hasReachedClock || quietForMs >= OLD_MS) return 'live';
  const latest = Math.max(0, greatest(arrivals.map((each) => each.latest)));
  if (quietForMs >= quietMs) return latest;
  const [lags, earlierLags] = [lagsOf(newer), lagsOf(older)];
  const isSteady = lags.every((lagMs) => earlierLags.some((earlierMs) => Math.abs(lagMs - earlierMs) <= OLD_MS));
  if (!isSteady || now - healthySince < quietMs) return 0;
  return Math.max(0, Math.min(latest, now - greatest(lags) - PUNCTUAL_MS));
};
