import { avg, count, countDistinct, events, max, sum, table, top } from '#views';

export interface Departure {
  /** The planned time, in ms since the epoch. */
  readonly at: number;
  readonly origin: string;
  readonly destination: string;
  /** Minutes behind the timetable. */
  readonly delay: number;
  readonly miles: number;
}

export interface Airport {
  readonly name: string;
  readonly state: string;
}

const DAY_MS = 86_400_000;
const departures = table<Departure>('departures');

export const byOrigin = departures
  .groupBy(({ origin }) => ({ origin }))
  .aggregate({
    flights: count(),
    meanDelay: avg(({ delay }) => delay),
    worstDelay: max(({ delay }) => delay),
    destinations: countDistinct(({ destination }) => destination),
  })
  .view({ name: 'by-origin', version: 1, sorted: { flights: ({ flights }) => flights } });

export const lateByState = departures
  .filter(({ delay }) => delay >= 15)
  .join(
    table<Airport>('airports'),
    ({ origin }) => origin,
    ({ delay }, { state }) => ({ state, delay }),
  )
  .groupBy(({ state }) => ({ state }))
  .aggregate({ flights: count(), minutes: sum(({ delay }) => delay) })
  .view({ name: 'late-by-state', version: 1 });

export const busiest = byOrigin
  .map(({ origin, flights }) => ({ origin, flights }))
  .aggregate({ airports: top(10, ({ flights }) => flights) })
  .view({ name: 'busiest', version: 1 });

/** Counts every announcement, so a flight that is corrected counts twice. */
export const announcedPerWeek = events<Departure>('departures')
  .window({ sizeMs: 7 * DAY_MS, everyMs: DAY_MS, at: ({ at }) => at })
  .aggregate({ announcements: count(), miles: sum(({ miles }) => miles) })
  .view({ name: 'announced-per-week', version: 1 });
