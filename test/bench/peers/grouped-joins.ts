import { D2, MultiSet, groupBy, groupByOperators, join, map, output } from '@tanstack/db-ivm';
import type { Row } from '../derived-load.js';
import type { Flight } from '../derived-views.js';
import type { GroupedJoin, Totals } from '../grouped-join.js';

const nameOf = ({ value }: Row): string => (JSON.parse(value) as { name: string }).name;

/**
 * db-ivm takes a change as the removal of the former row and the addition of the new one, so a `Map` keeps the rows. It gets only the
 * fields that the view needs, behind the flight's key, by which its join finds a row without hashing it.
 */
export const dbIvmJoin = (airports: readonly Row[]): GroupedJoin => {
  type ByOrigin = [origin: string, flight: [key: string, delay: number]];
  type Joined = { name: string; delay: number };
  const rows = new Map<string, ByOrigin>();
  const totals = new Map<string, Totals>();
  const graph = new D2();
  const flightInput = graph.newInput<ByOrigin>();
  const airportInput = graph.newInput<[string, string]>();
  flightInput.pipe(
    join(airportInput),
    map(([, [flight, name]]): Joined => ({ name: name!, delay: flight![1] })),
    groupBy(({ name }: Joined) => ({ name }), {
      flights: groupByOperators.count<Joined>(),
      delay: groupByOperators.sum<Joined>(({ delay }) => delay),
    }),
    output((changes) => {
      for (const [[, row], times] of changes.getInner()) if (times < 0) totals.delete(row.name);
      for (const [[, row], times] of changes.getInner()) if (times > 0) totals.set(row.name, row);
    }),
  );
  graph.finalize();
  airportInput.sendData(new MultiSet<[string, string]>(airports.map((row) => [[row.key, nameOf(row)], 1])));
  return {
    totalsOf: async (name) => totals.get(name),
    prepare: (flights) => () => {
      const changes: [ByOrigin, number][] = [];
      for (const { key, value } of flights) {
        const { origin, delay } = JSON.parse(value) as Flight;
        const row: ByOrigin = [origin, [key, delay]];
        const former = rows.get(key);
        if (former !== undefined) changes.push([former, -1]);
        changes.push([row, 1]);
        rows.set(key, row);
      }
      flightInput.sendData(new MultiSet(changes));
      graph.run();
    },
  };
};

/** The least code that keeps these totals. It has no index of the flights by airport, so an airport cannot change. */
export const bareJoin = (airports: readonly Row[]): GroupedJoin => {
  const rows = new Map<string, Flight>();
  const names = new Map(airports.map((row) => [row.key, nameOf(row)]));
  const totals = new Map(airports.map((row) => [nameOf(row), { flights: 0, delay: 0 }]));
  const add = ({ origin, delay }: Flight, times: number): void => {
    const group = totals.get(names.get(origin)!)!;
    group.flights += times;
    group.delay += times * delay;
  };
  return {
    totalsOf: async (name) => totals.get(name),
    prepare: (flights) => () => {
      for (const { key, value } of flights) {
        const flight = JSON.parse(value) as Flight;
        const former = rows.get(key);
        if (former !== undefined) add(former, -1);
        add(flight, 1);
        rows.set(key, flight);
      }
    },
  };
};
