import type { Bike } from '../../database.js';
import type { Event, Model } from '../../model.js';
import { rowsOf, type Release, type Rows } from '../../part.js';
import { WINDOW_MS, centsMinOf } from './views.js';

export interface Rider {
  readonly state: 'open' | 'closed';
  readonly rentals: number;
}

export interface Rental {
  readonly rider: string;
  readonly guide: string | null;
  readonly station: string;
  readonly cents: number;
  /** Milliseconds since the epoch. */
  readonly dueAt: number;
}

/** One transaction of the clerk. It is also an event of `rental-steps`, so a restored cluster tells which steps it has. */
export interface Step extends Event {
  /** The step's number among those of all desks. `customer` is its desk, and its key. */
  readonly number: number;
  /** The time that the topic's `at` returns. */
  readonly at: number;
  readonly riders: Readonly<Record<string, Rider>>;
  /** A rental that is null is deleted. */
  readonly rentals: Readonly<Record<string, Rental | null>>;
}

export interface Tables {
  readonly riders: ReadonlyMap<string, Rider>;
  readonly rentals: ReadonlyMap<string, Rental>;
}

export const stepsOf = (model: Model): Step[] =>
  ([...model.keysOf('rental-steps').values()].flat() as Step[]).toSorted((a, b) => a.number - b.number);

/** Returns the topics as they are once `deleteMany` has removed the closed riders. */
export const tablesOf = (model: Model): Tables => {
  const riders = new Map<string, Rider>();
  const rentals = new Map<string, Rental>();
  for (const step of stepsOf(model)) {
    for (const [key, rental] of Object.entries(step.rentals))
      if (rental === null) rentals.delete(key);
      else rentals.set(key, rental);
    for (const [key, rider] of Object.entries(step.riders))
      if (rider.state === 'closed') riders.delete(key);
      else riders.set(key, rider);
  }
  for (const [key, rental] of rentals)
    if (!riders.has(rental.rider)) rentals.delete(key);
    else if (rental.guide !== null && !riders.has(rental.guide)) rentals.set(key, { ...rental, guide: null });
  return { riders, rentals };
};

const sorted = (numbers: readonly number[]): number[] => numbers.toSorted((a, b) => a - b);

const medianOf = (numbers: readonly number[]): number => {
  const middle = (numbers.length - 1) / 2;
  return (sorted(numbers)[Math.floor(middle)] + sorted(numbers)[Math.ceil(middle)]) / 2;
};

/** Returns the rows of the views that the tables alone decide. `overdue` has all that are due by `nowMs`. */
export const viewRowsOf = (
  { riders, rentals }: Tables,
  allBikes: ReadonlyMap<string, Bike>,
  release: Release,
  nowMs: number,
): Readonly<Record<string, Rows>> => {
  const bikes = new Map([...allBikes].filter(([, { isBroken, cents }]) => !isBroken && cents >= centsMinOf(release)));
  const rentalsAt = Map.groupBy(rentals.values(), ({ station }) => station);
  const bikesAt = Map.groupBy(bikes.values(), ({ station }) => station);
  const due = [...rentals].filter(([, { station, dueAt }]) => dueAt <= nowMs && bikesAt.has(station));
  const idle = [...bikes].filter(([, { station }]) => !rentalsAt.has(station));
  return {
    bikes,
    riders,
    rentals,
    'rental-counts': rowsOf(
      Map.groupBy(rentals.values(), ({ rider }) => rider),
      (all, rider) => ({ rider, rentals: all.length }),
    ),
    offers: rowsOf(rentalsAt, (all, station) => {
      const prices = all.flatMap(() => bikesAt.get(station)?.map(({ cents }) => cents) ?? [0]);
      return {
        station,
        pairs: prices.length,
        guides: new Set(all.flatMap(({ guide }) => guide ?? [])).size,
        price: prices.reduce((sum, cents) => sum + cents) / 100,
        median: medianOf(prices),
      };
    }),
    'idle-bikes': rowsOf(new Map(idle), ({ cents }) => ({ cents })),
    stations: rowsOf(
      Map.groupBy([...rentals.values(), ...bikes.values()], ({ station }) => station),
      (all, station) => ({
        station,
        bikes: bikesAt.get(station)?.length ?? 0,
        prices: sorted(all.map(({ cents }) => cents)),
      }),
    ),
    ...(release.hasLevel9 && { overdue: rowsOf(new Map(due), ({ dueAt }) => ({ dueAt })) }),
  };
};

const windowOf = ({ at }: Step): number => at - (at % WINDOW_MS);

export const stepCountsOf = (model: Model): Rows =>
  rowsOf(
    Map.groupBy(stepsOf(model), (step) => `${step.customer}/${windowOf(step)}`),
    (steps) => ({ desk: steps[0].customer, start: windowOf(steps[0]), steps: steps.length, repeats: 0 }),
  );
