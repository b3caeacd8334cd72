import type { LogTime } from '#kernel';
import type { MapView, RemovalPlace } from '#maps';
import type { Delays, TimeMode, TimeSettings } from '#wire';
import type { PartitionTimeState } from './partition-time.js';

/** The map's note `time`, in JSON. A stream without it goes by log time, as in 0.4.0. */
export interface ClockNote {
  mode: TimeMode;
  /** The last log time of the source. */
  logTime: LogTime;
  /** `before` of the last mark, and its delays. */
  mark: number;
  delays: Delays;
  /** The last offset of the last batch whose events were set to wait. */
  received: number;
  /** The last send time. */
  sent: number;
  /** The last send time that was estimated for each writer, unless a mark has passed it. Producers count as writer 0. */
  estimates: Record<number, number>;
  /** The place of the last event or timer. */
  place: RemovalPlace;
  /** Only the rule of 0.5.0 uses these two; see rule-of-050.ts. */
  retriesUntil: number;
  isOld: boolean | null;
  /** It is absent while the stream goes by the rule of 0.5.0. */
  rule?: RuleNote;
}

export interface RuleNote {
  settings: TimeSettings;
  /** The partition's time after the last whole batch. */
  time: PartitionTimeState;
  /** If a handover is the only outage that holds the watermark, this is the wall time at which its producers are back. Otherwise null. */
  resumesAt: number | null;
  /** Whether producers write the partition, so that its own watermark counts beside the marks. */
  hasProducers: boolean;
  /** The greatest timestamp of the applied events, or time of the timers that have run. */
  passed: number;
}

export const CLOCK_NOTE = 'time';
/** The send times that wait for a writer's next batch are the note with this prefix and the writer's number. */
export const SEND_TIMES_NOTE = 'time/';

export const clockNoteOf = ({ notes }: Pick<MapView, 'notes'>): ClockNote | null =>
  notes.has(CLOCK_NOTE) ? (JSON.parse(notes.get(CLOCK_NOTE)!.toString()) as ClockNote) : null;

export const isClockNote = (name: string): boolean => name === CLOCK_NOTE || name.startsWith(SEND_TIMES_NOTE);
