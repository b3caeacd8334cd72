import { join } from 'node:path';
import { TurnBudget, asPartitionId, systemClock, systemScheduler } from '#kernel';
import { openCatalog } from '#catalog';
import { Subject } from 'rxjs';
import { BUILT_IN_TYPES, MapView } from '#maps';
import { ArchiveWriter } from '../../../apps/materializer/src/archive/archive-writer.js';
import type { HostEvent } from '../../../apps/materializer/src/host-events.js';
import { BatchSource } from '../../../libs/maps/src/testing/index.js';
import { FULL_SIZE_SECONDS, type Benchmark, type BenchmarkSettings, type Contender, type Sample } from '../bench.js';
import { cpuSeconds } from '../processes.js';
import { setsOf } from '../stamped-batches.js';

const EXPIRIES: Readonly<Record<string, number>> = { '100,000 expiries': 100_000, '1,000,000 expiries': 1_000_000 };
const EXPIRIES_OF_A_SHORT_RUN = 10_000;
const EXPIRIES_OF_A_WARM_UP = 100_000;
const TTL_MS = 1000;
/** The work time of a view host in one turn of the event loop. */
const TURN_SHARE_MS = 4;

/** Measures passes in which all entries of a view expire into the archive, with each transaction synced. */
const throughSqlite = async ({ directory, seconds }: BenchmarkSettings, which: string): Promise<Contender> => {
  const size = seconds >= FULL_SIZE_SECONDS ? EXPIRIES[which] : EXPIRIES_OF_A_SHORT_RUN;
  const catalog = await openCatalog(`sqlite:${join(directory, 'catalog.sqlite')}`);
  const batches = new BatchSource();
  const share = new TurnBudget({ clock: systemClock, scheduler: systemScheduler }, TURN_SHARE_MS);
  /** Returns the wall time and the processor time of one pass, in seconds. */
  const pass = async (entries: number): Promise<{ wall: number; cpu: number }> => {
    const view = new MapView({ dataTypes: BUILT_IN_TYPES, archive: true });
    for (const batch of setsOf(entries, { source: batches, ttlMs: TTL_MS })) view.applyBatches(batch);
    batches.logTime += 2 * TTL_MS;
    view.applyBatches(batches.timeRecord());
    const cpu = cpuSeconds(process.pid);
    const began = performance.now();
    let left = entries;
    const events = new Subject<HostEvent>();
    const source = { topicId: 'bench', view: 'bench', partition: asPartitionId(0) };
    const writer = new ArchiveWriter({
      archive: catalog.archive,
      source,
      view,
      scheduler: systemScheduler,
      share,
      events,
    });
    await new Promise<void>((resolve, reject) => {
      events.subscribe((event) => {
        if (event.type === 'archive-failed') reject(event.error);
        if (event.type === 'expired' && (left -= event.count) === 0) resolve();
      });
      writer.work();
    });
    writer.close();
    return { wall: (performance.now() - began) / 1000, cpu: cpuSeconds(process.pid) - cpu };
  };
  return {
    description: 'SQLite in a file, WAL, synchronous=FULL',
    warmUp: () => pass(Math.min(size, EXPIRIES_OF_A_WARM_UP)),
    run: async (time): Promise<Sample> => {
      let taken = 0;
      let cpu = 0;
      let passes = 0;
      do {
        const { wall, cpu: used } = await pass(size);
        taken += wall;
        cpu += used;
        passes++;
      } while (taken < time);
      const operations = passes * size;
      return {
        value: operations / taken,
        operations,
        cpuUs: { load: (cpu * 1e6) / operations },
      };
    },
    stop: () => catalog.close(),
  };
};

export const archive: Benchmark = {
  name: 'archive',
  unit: 'expiries/s',
  higherIsBetter: true,
  summary: 'entries that leave a view by way of its archive: from expired to archived, synced and out of memory',
  cases: Object.keys(EXPIRIES),
  peers: [],
  ours: throughSqlite,
};
