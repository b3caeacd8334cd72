/**
 * A `timestamp` column has the reading of some clock, and does not say in which zone that clock is. `postgres.timeZone` says it. This file
 * converts such readings to moments and back. In New York:
 *
 *     2026-01-04 10:00:00   2026-01-04T15:00:00.000000Z
 *     2026-11-01 01:30:00   2026-11-01T05:30:00.000000Z        shown twice: the earlier moment, as the `pg` driver reads it
 *     2026-03-08 03:30:00   2026-03-08T07:30:00.000000Z
 *     2026-03-08 02:30:00   2026-03-08T07:30:00.0000000Z       skipped: the moment of 03:30, with a seventh digit
 *     9999-12-31 23:59:59   9999-12-31T23:59:59.000000-05:00   in UTC it would have a year that few parsers take
 *
 * The texts are parts of keys too, so two readings must never get the same one. That is the reason for the seventh digit.
 */
import { TimeZone } from '#kernel';

const UTC_NAME = /^(Etc\/)?(UTC|UCT|GMT|GMT[+-]?0|Greenwich|Universal|Zulu|Unknown)$/i;
const YEAR_10000 = Date.UTC(10_000, 0);
const MOMENT = /^(.+-\d\d)[T ]([\d:]+)(\.\d+)?(?:Z|([+-]\d\d):?(\d\d)?)$/i;

export const isUtc = (name: string): boolean => UTC_NAME.test(name);

/** Returns null if a topic's `timestamp` columns are taken as UTC, so that to declare UTC changes nothing. */
export const zoneOf = ({ timeZone = 'UTC' }: { readonly timeZone?: string | undefined }): TimeZone | null =>
  isUtc(timeZone) ? null : TimeZone.of(timeZone);

const secondsOf = (time: number): string => new Date(time).toISOString().slice(0, -'.000Z'.length);

/** `seconds` is a reading such as `2026-01-04T10:00:00`, and `fraction` has the six digits of its microseconds. */
export const momentTextOf = (zone: TimeZone, seconds: string, fraction: string): string => {
  const reading = Date.parse(`${seconds}Z`);
  const [time] = zone.instantsOf(reading);
  if (time === undefined) return `${secondsOf(zone.instantOfSkipped(reading))}.${fraction}0Z`;
  if (time < YEAR_10000) return `${secondsOf(time)}.${fraction}Z`;
  return `${seconds}.${fraction}-${secondsOf(time - reading).slice(-'00:00:00'.length, -':00'.length)}`;
};

/** Returns the reading at a moment, as PostgreSQL takes it. Returns null for a text that is no time with `Z` or an offset. */
export const readingTextOf = (zone: TimeZone, moment: string): string | null => {
  const [, date, clock, fraction = '', hours = '+00', minutes = '00'] = MOMENT.exec(moment) ?? [];
  const time = date === undefined ? NaN : Date.parse(`${date}T${clock}${hours}:${minutes}`);
  // `Intl` throws near the limits of a Date, and no zone has rules for such years.
  if (!(Math.abs(time) < 10 * YEAR_10000)) return null;
  const reading = secondsOf(zone.readingAt(time)) + fraction;
  return reading.startsWith('0000') ? `0001${reading.slice(4)} BC` : reading.replace(/^\+0*/, '');
};
