import { types } from 'node:util';
import { parseIsoTime } from '#kernel';
import { shown } from '../boundary/shown-value.js';
import { schemaOf, type DeclaredTopic } from '../topics/topic.js';
import { declaredValueOf, type ViewEvent } from './view-event.js';

/** The end of the year 9999. ISO texts of later times do not sort by time. */
export const TIME_MAX = 253_402_300_799_999;

/** These numbers are the years 1973 to 5138 in seconds, but only the first three years in ms. Tests use smaller ones for ms. */
const SECONDS = { min: 1e8, end: 1e11 };

/** Returns NaN for anything that is no time. Hosts may be in different zones, so a text must name its own. */
const msOf = (time: unknown): number => {
  if (typeof time === 'number' || typeof time === 'bigint') return Number(time);
  if (typeof time !== 'string') return types.isDate(time) ? time.getTime() : NaN;
  const parsed = parseIsoTime(time);
  return parsed?.hasZone === true ? parsed.ms : NaN;
};

/** Returns why the result of an `at` is refused, or null. */
const problemOf = (given: unknown, ms: number): string | null => {
  const isNumeric = typeof given === 'number' || typeof given === 'bigint';
  if (Number.isNaN(ms)) return 'is no time: return ms since 1970, a Date, or an ISO 8601 text with a zone';
  if (ms < 0) return 'is before 1970: streams and windows take no earlier times';
  if (ms > TIME_MAX) return `is after the year 9999${isNumeric ? ': return ms, not microseconds or nanoseconds' : ''}`;
  return isNumeric && ms >= SECONDS.min && ms < SECONDS.end
    ? 'looks like seconds: multiply it by 1000. For a time before March 1973, return a Date'
    : null;
};

const shownTime = (given: unknown): string => {
  if (!types.isDate(given)) return shown(given);
  return Number.isNaN(given.getTime()) ? 'an invalid Date' : given.toISOString();
};

/**
 * Returns the time that the topic's option `at` gives the event. Returns null if it has no such option, and for a record that is none of its
 * events. This calls the user's functions, so it runs inside a Boundary.
 * @throws what `at` throws · RangeError if it returns no time · TidelineError `invalid-value`
 */
export const declaredTimeOf = (declared: DeclaredTopic, event: ViewEvent): number | null => {
  const { type, key, timestamp, headers, bytes } = event;
  if (declared.at === undefined || bytes === null || schemaOf(declared, type) === undefined) return null;
  const given = declared.at(declaredValueOf(declared, event), { type, key, timestamp, headers });
  const ms = msOf(given);
  const problem = problemOf(given, ms);
  if (problem === null) return Math.floor(ms);
  throw new RangeError(`at of topic ${declared.name} has returned ${shownTime(given)}, which ${problem}`);
};

/** Returns the event with the timestamp that counts for streams and derived views. @throws as `declaredTimeOf` does */
export const withDeclaredTime = <Event extends ViewEvent>(declared: DeclaredTopic, event: Event): Event => ({
  ...event,
  timestamp: declaredTimeOf(declared, event) ?? event.timestamp,
});
