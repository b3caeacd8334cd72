import { setTimeout } from 'node:timers/promises';
import { quantile, type Sample } from './bench.js';
import { measuringCpu } from './processes.js';

/** The load of the benchmark `derived`, which is the same for Tideline and for its peers. */

export const PARTITIONS = 8;
export const AIRPORTS = 200;
export const BATCH_RECORDS = 4000;
const PROBES = 20;
const PAUSE_MS = 100;

export interface Row {
  readonly key: string;
  readonly value: string;
}

export const airportRows = (): Row[] =>
  Array.from({ length: AIRPORTS }, (_, n) => ({ key: `A${n}`, value: `{"name":"Airport ${n}"}` }));

/** In each round, every flight gets another origin, and by default the round's number as its delay. */
export const flightRow = (n: number, round: number, delay = round): Row => ({
  key: `flight-${n}`,
  value: `{"origin":"A${(n + round) % AIRPORTS}","destination":"SJC","delay":${delay},"miles":${n % 2000}}`,
});

/** A system that keeps one view of the flights. */
export interface ViewUnderLoad {
  readonly pids: readonly number[];
  append(rows: readonly Row[]): Promise<unknown>;
  /** Resolves when a read shows that the view has all rows of the round. */
  caughtUp(round: number, rows: number): Promise<unknown>;
  /** Resolves when a read of this key of the view returns a row. */
  read(key: string): Promise<unknown>;
}

/** Changes every row once, and returns the CPU time of all servers per change. */
export const changeAll = async (view: ViewUnderLoad, round: number, rows: number): Promise<number> => {
  const { cpuUs } = await measuringCpu(view.pids, async () => {
    for (let from = 0; from < rows; from += BATCH_RECORDS) {
      const length = Math.min(BATCH_RECORDS, rows - from);
      await view.append(Array.from({ length }, (_, i) => flightRow(from + i, round)));
    }
    await view.caughtUp(round, rows);
    return { value: 0, operations: rows };
  });
  // A profiler would take the signals that end this profile and begin the next for one.
  await setTimeout(PAUSE_MS);
  return cpuUs!['servers'];
};

/** Measures the time from the start of a write to the end of the first read that has it. The probes' keys are new in each round. */
export const writeToRead = async (view: ViewUnderLoad, round: number, isJoin: boolean): Promise<Partial<Sample>> => {
  const times: number[] = [];
  for (let n = 0; n < PROBES; n++) {
    const key = `probe-${round}-${n}`;
    const began = performance.now();
    await view.append([{ key, value: `{"origin":"${isJoin ? 'A0' : key}","delay":0}` }]);
    await view.read(key);
    times.push(performance.now() - began);
  }
  return { p50Ms: quantile(times, 0.5), p99Ms: quantile(times, 0.99) };
};
