import { NO_OFFSET, partitionOf, systemClock as clock, systemScheduler as scheduler } from '#kernel';
import { count, sum, table, viewDefinitionOf } from '#views';
import { encodeBatch } from '#wire';
import { ViewHost } from '../../apps/materializer/src/view-host.js';
import { MemoryCommandLog } from '../../libs/command-log/src/testing/index.js';
import { PARTITIONS, type Row } from './derived-load.js';
import { withNames, type Flight } from './derived-views.js';

export interface Totals {
  readonly flights: number;
  readonly delay: number;
}

/** Keeps flights by key, joins them with their airports, and totals them by the airport's name, all in this process. */
export interface GroupedJoin {
  /** Does the writer's part, which is not measured. The returned function parses the flights and brings the totals up to date. */
  prepare(flights: readonly Row[]): () => unknown;
  totalsOf(airportName: string): Promise<Totals | undefined>;
}

const totals = withNames(table<Flight>('flights'))
  .groupBy(({ name }) => ({ name }))
  .aggregate({ flights: count(), delay: sum(({ delay }) => delay) })
  .view({ name: 'totals', version: 1 });

const batchOf = (rows: readonly Row[]) =>
  encodeBatch(
    rows.map(({ key, value }) => ({ key: Buffer.from(key), value: Buffer.from(value) })),
    { createTime: 1 },
  );

/** Tideline's host of views, on a log in memory. */
export const hostedJoin = async (airports: readonly Row[]): Promise<GroupedJoin> => {
  const topics = [
    { name: 'flights', partitions: PARTITIONS },
    { name: 'airports', partitions: 1 },
  ];
  const log = new MemoryCommandLog({ topics, clock, scheduler });
  const host = new ViewHost({ log, clock, scheduler });
  await log.topic('airports');
  await log.append({ topic: 'airports', partition: 0 }, batchOf(airports));
  host.changeProjections([viewDefinitionOf(totals)]);
  const totalsOf = async (name: string): Promise<Totals | undefined> => {
    const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
    const { entry } = await host.reader.get({
      view: totals.name,
      partition: 0,
      key: Buffer.from(name),
      at,
      timeoutMs: 60_000,
    });
    return entry === null ? undefined : (JSON.parse(Buffer.from(entry.value).toString()) as Totals);
  };
  return {
    totalsOf,
    prepare: (flights) => {
      const byPartition = Array.from({ length: PARTITIONS }, (): Row[] => []);
      for (const row of flights) byPartition[partitionOf(Buffer.from(row.key), PARTITIONS)].push(row);
      const batches = byPartition.map(batchOf);
      return async () => {
        await Promise.all(batches.map((batch, partition) => log.append({ topic: 'flights', partition }, batch)));
        // A read of any key waits until the view has the batches.
        await totalsOf('any');
      };
    },
  };
};
