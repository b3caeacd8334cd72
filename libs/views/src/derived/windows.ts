import { DAY_MS, TimeZone } from '#kernel';
import { shown } from '../boundary/shown-value.js';
import { isTtl } from '../projection/definition.js';
import { TIME_MAX } from '../projection/event-time.js';
import { isValidDate } from './rows.js';
import type { WindowOptions } from './steps.js';

/**
 * Time is cut into panes of `everyMs`. A window is a run of panes, and a pane belongs to `sizeMs / everyMs` windows. So an event changes
 * one pane, however many windows it is in. With a time zone, a pane is a run of that zone's days, so panes differ in length.
 */
export const WINDOWS_PER_EVENT_MAX = 100;
/** Ten years. Window starts, which may precede a row's time by this much, then stay ordinary dates. */
const WINDOW_MS_MAX = 3660 * DAY_MS;
/** The panes of a time zone are counted from this day, 5 January 1970, so that weeks begin on Monday. */
const FIRST_MONDAY = 4;

export interface WindowShape {
  readonly sizeMs: number;
  readonly everyMs: number;
  readonly zone?: TimeZone | null;
}

export const shapeOf = ({ sizeMs, everyMs = sizeMs, timeZone }: WindowOptions): WindowShape => ({
  sizeMs,
  everyMs,
  zone: TimeZone.named(timeZone),
});

export const windowProblem = (window: WindowOptions, isOfEvents: boolean): string | null => {
  if (typeof window !== 'object' || window === null) return 'window takes an object, such as { sizeMs: 60_000 }';
  const { sizeMs, everyMs, zone } = shapeOf(window);
  const { keepMs, at, timeZone } = window;
  if (!isTtl(sizeMs) || sizeMs > WINDOW_MS_MAX)
    return `a window's sizeMs is a whole number from 1 to ${WINDOW_MS_MAX}, not ${shown(sizeMs)}`;
  if (!isTtl(everyMs) || sizeMs % everyMs !== 0)
    return `a window's everyMs is a whole number that divides its sizeMs of ${sizeMs}, not ${shown(everyMs)}`;
  if (sizeMs / everyMs > WINDOWS_PER_EVENT_MAX)
    return `a row would be in ${sizeMs / everyMs} windows; the limit is ${WINDOWS_PER_EVENT_MAX}`;
  if (timeZone !== undefined && zone === null)
    return `a window's timeZone is the full name of a zone, such as 'Europe/Berlin', not ${shown(timeZone)}`;
  if (timeZone !== undefined && everyMs % DAY_MS !== 0)
    return `a window with a timeZone counts that zone's days, so its sizeMs and everyMs are multiples of ${DAY_MS}, not ${everyMs}. Leave timeZone out for other windows`;
  if (!isOfEvents && at === undefined)
    return "a window over a table needs at among its own options, which returns a row's time. The at of a topic counts only for its events";
  if (keepMs === undefined) return null;
  if (!isOfEvents) return 'keepMs is for events; give the rows of a table a TTL';
  return keepMs === 0 || (isTtl(keepMs) && keepMs <= WINDOW_MS_MAX)
    ? null
    : `a window's keepMs is a whole number from 0 to ${WINDOW_MS_MAX}, not ${shown(keepMs)}`;
};

/** Returns the ms of a number or a date. @throws RangeError for a value that is no time */
export const checkedTime = (given: unknown): number => {
  const time = typeof given !== 'number' && isValidDate(given) ? given.getTime() : given;
  if (typeof time !== 'number' || !(time >= 0 && time <= TIME_MAX))
    throw new RangeError(`a row's time is in ms since 1970, not ${shown(time)}`);
  return time;
};

const firstDayOfPane = (time: number, zone: TimeZone, everyMs: number): number => {
  const days = everyMs / DAY_MS;
  return Math.floor((zone.dayOf(time) - FIRST_MONDAY) / days) * days + FIRST_MONDAY;
};

/** A stored start may be an hour off if Node's rules for the zone have changed since. Noon is in the same day by both rules. */
const dayOfStart = (start: number, zone: TimeZone, everyMs: number): number =>
  firstDayOfPane(start + DAY_MS / 2, zone, everyMs);

/** Returns the start of the pane that has this time. @throws RangeError */
export const paneOf = (time: unknown, { everyMs, zone }: WindowShape): number =>
  zone
    ? zone.startOf(firstDayOfPane(checkedTime(time), zone, everyMs))
    : Math.floor(checkedTime(time) / everyMs) * everyMs;

/** Returns the starts of the windows that have this pane. */
export const windowsOf = (pane: number, { sizeMs, everyMs, zone }: WindowShape): number[] => {
  const starts: number[] = [];
  if (!zone) {
    for (let start = pane; start > pane - sizeMs; start -= everyMs) starts.push(start);
    return starts;
  }
  const last = dayOfStart(pane, zone, everyMs);
  for (let day = last; day > last - sizeMs / DAY_MS; day -= everyMs / DAY_MS) {
    const start = zone.startOf(day);
    // A window of a date that the zone has skipped would have the start, and so the key, of the next one.
    if (start !== starts.at(-1)) starts.push(start);
  }
  return starts;
};

/** Returns the first time after the window with this start. */
export const endOf = (start: number, { sizeMs, everyMs, zone }: WindowShape): number =>
  zone ? zone.startOf(dayOfStart(start, zone, everyMs) + sizeMs / DAY_MS) : start + sizeMs;

/** Returns the log time at which the window with this start expires. That is also when the pane with this start is needed no more. */
export const expiryOf = (start: number, window: WindowShape & Pick<WindowOptions, 'keepMs'>): number =>
  window.keepMs === undefined ? Infinity : endOf(start, window) + window.keepMs;

/** Formatting a date takes a microsecond, and consecutive rows mostly have the same few windows. */
const startTexts = new Map<number, string>();
const START_TEXTS_MAX = 1024;

export const startText = (start: number): string => {
  let text = startTexts.get(start);
  if (text !== undefined) return text;
  if (startTexts.size === START_TEXTS_MAX) startTexts.clear();
  text = new Date(start).toISOString();
  startTexts.set(start, text);
  return text;
};
