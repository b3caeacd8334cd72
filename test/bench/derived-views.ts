import { Apply, View, count, events, sum, table, type Events, type Table, type ViewEvent } from '#views';

/** The views of the benchmarks of derived views. Each has a topic of its own, so that one does not add to the cost of another. */

export interface Flight {
  readonly origin: string;
  readonly delay: number;
}

export const delaysOf = (flights: Table<Flight> | Events<Flight>) =>
  (flights as Table<Flight>)
    .groupBy(({ origin }) => ({ origin }))
    .aggregate({ flights: count(), delay: sum(({ delay }) => delay) });

export const withNames = (flights: Table<Flight>) =>
  flights.join(
    table<{ name: string }>('airports'),
    ({ origin }) => origin,
    ({ delay }, { name }) => ({ delay, name }),
  );

export const aggregate = delaysOf(table<Flight>('aggregate')).view({ name: 'aggregate-view', version: 1 });
export const join = withNames(table<Flight>('join')).view({ name: 'join-view', version: 1 });
export const ofEvents = delaysOf(events<Flight>('events')).view({ name: 'events-view', version: 1 });

@View<Flight>({
  topic: 'projection',
  name: 'projection-view',
  version: 1,
  indexes: { origin: ({ origin }) => origin, delay: ({ delay }) => delay },
})
export class LatestFlights {
  @Apply()
  keep(_state: Flight | null, { value: { origin, delay } }: ViewEvent<Flight>): Flight {
    return { origin, delay };
  }
}
