import { types } from 'node:util';
import { parseIsoTime } from '#kernel';
import { shown } from '../boundary/shown-value.js';
import { schemaOf, type DeclaredTopic } from '../topics/topic.js';
import { declaredValueOf, type ViewEvent } from './view-event.js';

/** The end of the year 9999. ISO texts of later times do not sort by time. */
export const TIME_MAX = 253_402_300_799_999;

/** Hosts may be in different zones, so a text must name its own. */
const msOf = (time: unknown): unknown => {
  if (typeof time !== 'string') return types.isDate(time) ? time.getTime() : time;
  const parsed = parseIsoTime(time);
  return parsed?.hasZone === true ? parsed.ms : null;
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
  if (typeof ms === 'number' && ms >= 0 && ms <= TIME_MAX) return Math.floor(ms);
  throw new RangeError(
    `at of topic ${declared.name} has returned ${shown(given)}, which is no time: return ms since 1970, a Date, or an ISO 8601 text with a zone`,
  );
};

/** Returns the event with the timestamp that counts for streams and windows. @throws as `declaredTimeOf` does */
export const withDeclaredTime = <Event extends ViewEvent>(declared: DeclaredTopic, event: Event): Event => ({
  ...event,
  timestamp: declaredTimeOf(declared, event) ?? event.timestamp,
});
