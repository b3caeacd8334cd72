import { logTimeNow, systemClock, type Clock } from './clock.js';
import { parseDurationMs } from './duration.js';
import { TidelineError } from './errors.js';

/** The forms that `parseTimeMs` reads, for messages. */
export const TIME_SYNTAX =
  'a time such as 2026-03-01T09:30 or 2026-03-01T09:30:00Z (without a zone: your own), or how long ago, such as 10m or 2h ago';

const ISO_TIME =
  /^(\d{4})-(\d\d)-(\d\d)(?:[T ](\d\d):(\d\d)(?::(\d\d)(?:\.(\d{1,9}))?)?(?:(Z)|([+-])(\d\d)(?::?(\d\d))?)?)?$/;

/**
 * Parses a time into ms since the epoch: ISO 8601 (in this process's zone if it has none), an age (`10m`, `2h ago`), or the ms themselves.
 * Returns undefined for any other text.
 */
export const parseTimeMs = (text: string, nowMs: number): number | undefined => {
  const given = text.trim();
  const ms = /^\d{1,16}$/.test(given) ? Number(given) : (isoTimeMs(given) ?? timeAgoMs(given, nowMs));
  return ms !== undefined && Number.isSafeInteger(ms) && ms >= 0 ? ms : undefined;
};

/** Parses a time in a request. An age counts from log time. Clients may not know the server's zone, so a date without a time is UTC, as in JavaScript. */
export const parseRequestTimeMs = (text: string, clock: Clock): number | undefined =>
  parseTimeMs(/^\s*\d{4}-\d\d-\d\d\s*$/.test(text) ? `${text.trim()}T00:00Z` : text, logTimeNow(clock));

/** Converts a time argument of the client to ms since the epoch. @throws TidelineError `bad-request` */
export const timeMsOf = (time: Date | number | string, name: string): number => {
  const ms = typeof time === 'string' ? parseTimeMs(time, logTimeNow(systemClock)) : Math.max(0, Number(time));
  if (ms !== undefined && Number.isSafeInteger(ms)) return ms;
  throw new TidelineError('bad-request', `${name} is ${TIME_SYNTAX}`, { details: { parameter: name } });
};

const timeAgoMs = (text: string, nowMs: number): number | undefined => {
  const ms = parseDurationMs(text.replace(/\s+ago$/, ''));
  return ms === undefined ? undefined : nowMs - ms;
};

const isoTimeMs = (text: string): number | undefined => {
  const time = parseIsoTime(text);
  // Date reads a time without a zone in the zone of this process.
  return time?.hasZone === false ? Date.parse(new Date(time.ms).toISOString().slice(0, -1)) : time?.ms;
};

/** Parses a date or time of ISO 8601. If it has no zone, `ms` counts it as UTC. Returns undefined for any other text. */
export const parseIsoTime = (text: string): { readonly ms: number; readonly hasZone: boolean } | undefined => {
  const match = ISO_TIME.exec(text);
  if (match === null) return undefined;
  const [year, month, day, hour = 0, minute = 0, second = 0] = match.slice(1, 7).map((part) => Number(part ?? 0));
  const [fraction = '', utc, sign, zoneHours = '0', zoneMinutes = '0'] = match.slice(7);
  const millisecond = Number(fraction.padEnd(3, '0').slice(0, 3));
  const inUtc = new Date(Date.UTC(year, month - 1, day, hour, minute, second, millisecond));
  // Date rolls an invalid day, such as 30 February, over into the next month.
  if (inUtc.getUTCMonth() !== month - 1 || inUtc.getUTCDate() !== day || minute > 59 || second > 59) return undefined;
  if (Number(zoneHours) > 23 || Number(zoneMinutes) > 59) return undefined;
  const zoneMs = (Number(zoneHours) * 60 + Number(zoneMinutes)) * 60_000;
  return { ms: inUtc.getTime() - (sign === '-' ? -zoneMs : zoneMs), hasZone: (utc ?? sign) !== undefined };
};
