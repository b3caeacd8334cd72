import { shown } from '../boundary/shown-value.js';
import { isTtl } from '../projection/definition.js';
import type { WindowOptions } from './steps.js';

/**
 * Time is cut into panes of `everyMs`. A window is a run of panes, and a pane belongs to `sizeMs / everyMs` windows. So an event changes
 * one pane, however many windows it is in.
 */
export const WINDOWS_PER_EVENT_MAX = 100;
/** The end of the year 9999. ISO texts of later times do not sort by time. */
const TIME_MAX = 253_402_300_799_999;
/** Ten years. Window starts, which may precede a row's time by this much, then stay ordinary dates. */
const WINDOW_MS_MAX = 3660 * 86_400_000;

export type WindowShape = Required<Pick<WindowOptions, 'sizeMs' | 'everyMs'>>;

export const shapeOf = ({ sizeMs, everyMs = sizeMs }: WindowOptions): WindowShape => ({ sizeMs, everyMs });

export const windowProblem = (window: WindowOptions, isOfEvents: boolean): string | null => {
  if (typeof window !== 'object' || window === null) return 'window takes an object, such as { sizeMs: 60_000 }';
  const { sizeMs, everyMs } = shapeOf(window);
  const { keepMs, at } = window;
  if (!isTtl(sizeMs) || sizeMs > WINDOW_MS_MAX)
    return `a window's sizeMs is a whole number from 1 to ${WINDOW_MS_MAX}, not ${shown(sizeMs)}`;
  if (!isTtl(everyMs) || sizeMs % everyMs !== 0)
    return `a window's everyMs is a whole number that divides its sizeMs of ${sizeMs}, not ${shown(everyMs)}`;
  if (sizeMs / everyMs > WINDOWS_PER_EVENT_MAX)
    return `a row would be in ${sizeMs / everyMs} windows; the limit is ${WINDOWS_PER_EVENT_MAX}`;
  if (!isOfEvents && at === undefined) return "a window over a table needs at, which returns a row's time";
  if (keepMs === undefined) return null;
  if (!isOfEvents) return 'keepMs is for events; give the rows of a table a TTL';
  return keepMs === 0 || (isTtl(keepMs) && keepMs <= WINDOW_MS_MAX)
    ? null
    : `a window's keepMs is a whole number from 0 to ${WINDOW_MS_MAX}, not ${shown(keepMs)}`;
};

/** @throws RangeError for a value that is no time */
export const checkedTime = (time: unknown): number => {
  if (typeof time !== 'number' || !(time >= 0 && time <= TIME_MAX))
    throw new RangeError(`a row's time is in ms since 1970, not ${shown(time)}`);
  return time;
};

/** Returns the start of the pane that has this time. @throws RangeError */
export const paneOf = (time: unknown, { everyMs }: WindowShape): number =>
  Math.floor(checkedTime(time) / everyMs) * everyMs;

/** Returns the starts of the windows that have this pane. */
export const windowsOf = (pane: number, { sizeMs, everyMs }: WindowShape): number[] => {
  const starts: number[] = [];
  for (let start = pane; start > pane - sizeMs; start -= everyMs) starts.push(start);
  return starts;
};

/** Returns the log time at which the window with this start expires. That is also when the pane with this start is needed no more. */
export const expiryOf = (start: number, { sizeMs, keepMs = Infinity }: WindowOptions): number =>
  start + sizeMs + keepMs;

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
