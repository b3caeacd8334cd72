import { isDeepStrictEqual } from 'node:util';
import { TidelineClient } from '#client';
import { SqliteDatabase } from '#sqlite';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { readDataset } from './flight-data.js';
import type { Airport, Departure } from './flight-views.js';

/** Each derived view of flight-views.ts as a query, whose columns are the key and the row. */
const QUERIES: Readonly<Record<string, string>> = {
  'by-origin': `
    SELECT origin AS key, origin, count(*) AS flights, avg(delay) AS meanDelay, max(delay) AS worstDelay,
      count(DISTINCT destination) AS destinations
    FROM departures GROUP BY origin`,
  'late-by-state': `
    SELECT state AS key, state, count(*) AS flights, sum(delay) AS minutes
    FROM departures JOIN airports ON airports.key = origin WHERE delay >= 15 GROUP BY state`,
  busiest: `
    SELECT 'all' AS key, json_group_array(json_object('origin', origin, 'flights', flights)) AS airports
    FROM (SELECT origin, count(*) AS flights FROM departures GROUP BY origin ORDER BY flights DESC, origin LIMIT 10)`,
  'announced-per-week': `
    WITH days(back) AS (VALUES (0), (1), (2), (3), (4), (5), (6)),
      weeks AS (SELECT strftime('%Y-%m-%dT00:00:00.000Z', at / 1000 - back * 86400, 'unixepoch') AS start, miles FROM announcements, days)
    SELECT start AS key, start AS windowStart, count(*) AS announcements, sum(miles) AS miles FROM weeks GROUP BY start`,
};

const SCHEMA = `
  CREATE TABLE departures (key PRIMARY KEY, at INTEGER, origin, destination, delay, miles);
  CREATE TABLE airports (key PRIMARY KEY, name, state);
  CREATE TABLE announcements (at INTEGER, miles)`;

/** A key with its row, or with null to delete it. */
type Change<Row> = readonly [key: string, row: Row | null];

const readDepartures = (limit: number): Change<Departure>[] => {
  const flights = JSON.parse(readDataset('flights-20k.json')) as (Departure & { date: string; distance: number })[];
  return flights.slice(0, limit).map(({ date, origin, destination, delay, distance }, n) => {
    return [`flight-${n}`, { at: Date.parse(`${date} UTC`), origin, destination, delay, miles: distance }];
  });
};

const readAirports = (): Change<Airport>[] =>
  readDataset('airports.csv')
    .trim()
    .split('\n')
    .slice(1)
    .map((line) => {
      const [code, name, , state] = line.match(/"(?:[^"]|"")*"|[^,]+/g)!;
      return [code, { name: name.replace(/^"|"$/g, '').replaceAll('""', '"'), state }];
    });

/** Departures and airports, which are written both to the cluster and to SQLite, so that derived views can be compared with queries. */
export class FlightTables {
  private readonly database = new SqliteDatabase(':memory:');
  private readonly departures: readonly Change<Departure>[];
  private readonly airports = readAirports();

  constructor(departuresMax: number) {
    this.departures = readDepartures(departuresMax);
    this.database.exec(SCHEMA);
  }

  load(nodes: readonly LaunchedProcess[]): Promise<void> {
    return this.write(nodes, this.departures, this.airports);
  }

  /** Cancels every tenth flight and reroutes as many, closes some airports, and moves others to another state. */
  change(nodes: readonly LaunchedProcess[]): Promise<void> {
    const departures = this.departures.flatMap(([key, row], n): Change<Departure>[] => {
      if (n % 10 === 1) return [[key, { ...row!, origin: row!.destination, delay: row!.delay + 30 }]];
      return n % 10 === 0 ? [[key, null]] : [];
    });
    const airports = this.airports.flatMap(([key, row], n): Change<Airport>[] =>
      n % 7 > 1 ? [] : [[key, n % 7 === 0 ? null : { ...row!, state: 'DC' }]],
    );
    return this.write(nodes, departures, airports);
  }

  private async write(
    nodes: readonly LaunchedProcess[],
    departures: readonly Change<Departure>[],
    airports: readonly Change<Airport>[],
  ): Promise<void> {
    const { database } = this;
    const announce = database.prepare('INSERT INTO announcements VALUES (?, ?)');
    for (const [, row] of departures) if (row !== null) announce.run(row.at, row.miles);
    await withClient(nodes, async (client) => {
      for (const [name, changes] of Object.entries<readonly Change<object>[]>({ departures, airports })) {
        const remove = database.prepare(`DELETE FROM ${name} WHERE key = ?`);
        const insert = database.prepare(
          `INSERT INTO ${name} VALUES (?, ?, ?${name === 'airports' ? '' : ', ?, ?, ?'})`,
        );
        for (const [key, row] of changes) {
          remove.run(key);
          if (row !== null) insert.run(key, ...Object.values(row));
        }
        await client.append(
          name,
          changes.map(([key, row]) => ({ key, value: row && JSON.stringify(row) })),
        );
      }
    });
  }

  /** Compares every row of every derived view, read through this node, with the result of its query. */
  async check({ url }: LaunchedProcess): Promise<{ problems: string[]; rows: number }> {
    const problems: string[] = [];
    let rows = 0;
    for (const [view, query] of Object.entries(QUERIES)) {
      const response = await fetch(`${url}/v1/views/${view}/entries?limit=1000&values=true`);
      if (!response.ok) throw new Error(`view ${view}: ${response.status} ${await response.text()}`);
      const { entries } = (await response.json()) as { entries: { key: string; value: unknown }[] };
      const found = new Map(entries.map(({ key, value }) => [key, value]));
      const expected = this.database.prepare(query).all();
      if (found.size !== expected.length) problems.push(`${view}: ${found.size} rows instead of ${expected.length}`);
      for (const { key, ...row } of expected) {
        if (typeof row['airports'] === 'string') row['airports'] = JSON.parse(row['airports']);
        const value = found.get(key as string);
        if (!isDeepStrictEqual(value, row))
          problems.push(`${view}: ${JSON.stringify(value)} instead of ${JSON.stringify(row)}`);
      }
      rows += expected.length;
    }
    return { problems, rows };
  }
}

const withClient = async (
  nodes: readonly LaunchedProcess[],
  work: (client: TidelineClient) => Promise<void>,
): Promise<void> => {
  const client = await TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });
  await work(client).finally(() => client.close());
};
