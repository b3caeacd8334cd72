import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

export interface Flight {
  /** Minutes behind the timetable. */
  readonly delay: number;
  /** Miles. */
  readonly distance: number;
  /** Hour of the day. */
  readonly time: number;
}

export const FLIGHTS = 'flights';

/** Flights of the same distance in the same hour share a key, so that the view is a real fold of the file, not a copy. */
export const keyOf = (flight: Flight): string => `${flight.distance}/${Math.floor(flight.time)}`;

export const valueOf = (flight: Flight, n: number): string => JSON.stringify({ n, ...flight });

export const readDataset = (name: string): string =>
  readFileSync(join(dirname(createRequire(import.meta.url).resolve('vega-datasets')), '..', 'data', name), 'utf8');

export const readFlights = (limit: number): readonly Flight[] =>
  (JSON.parse(readDataset('flights-200k.json')) as Flight[]).slice(0, limit);
