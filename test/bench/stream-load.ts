import { deepStrictEqual } from 'node:assert';
import { setTimeout } from 'node:timers/promises';
import { quantile, type Sample } from './bench.js';
import type { Row } from './derived-load.js';
import { measuringCpu } from './processes.js';
import type { Click } from './stream-views.js';

/** The load of the benchmark `streams` and the check of its results, which are the same for Tideline and for Kafka Streams. */

/** The topics of each case, from the source to the last target. */
export const TOPICS: Readonly<Record<string, readonly string[]>> = {
  stateless: ['stateless', 'pages'],
  sessions: ['sessions', 'by-user', 'visits'],
  latency: ['latency', 'hop-1', 'hop-2'],
};
/** Kafka's default with `exactly_once_v2`. */
export const COMMIT_INTERVAL_MS = 100;
export const CLICKS_PER_VISIT = 10;

const PAGES = 1009;
const BATCH_RECORDS = 4000;
const PROBES = 30;
const PAUSE_MS = 100;
const [MINUTE_MS, HOUR_MS] = [60_000, 3_600_000];
/** A Kafka broker refuses timestamps of the future, and deletes records after a week. */
const EPOCH_MS = Date.now() - 120 * HOUR_MS;

/** A system that runs the streams of one case. */
export interface StreamsUnderLoad {
  readonly pids: readonly number[];
  append(rows: readonly Row[]): Promise<unknown>;
  /** Resolves when the results of this many events, counted from the start, are committed. */
  caughtUp(events: number): Promise<unknown>;
  /** Resolves with the records of a topic that are committed and were not returned before, each as its key, a space and its value. */
  results(topic: string): Promise<string[]>;
  /** Resolves when a read behind this topic has the click of this user. */
  read(topic: string, user: string): Promise<unknown>;
}

const rowOf = (click: Click): Row => ({ key: click.page, value: JSON.stringify(click) });

/** In each round, every user makes one visit with a click a minute. Its first click ends the visit of the round before. */
export class Rounds {
  private round = 0;
  private readonly users: number;

  constructor(
    private readonly system: StreamsUnderLoad,
    private readonly events: number,
  ) {
    this.users = events / CLICKS_PER_VISIT;
  }

  private clickOf(n: number, round = this.round): Click {
    const at = EPOCH_MS + round * HOUR_MS + Math.floor(n / this.users) * MINUTE_MS;
    return { user: `user-${n % this.users}`, page: `/products/${n % PAGES}`, at, ms: (n + round) % 5000 };
  }

  /** Sends the next round, and returns the CPU time of all servers per event. */
  async send(): Promise<Sample> {
    const { system, events } = this;
    this.round++;
    const { cpuUs } = await measuringCpu(system.pids, async () => {
      for (let from = 0; from < events; from += BATCH_RECORDS) {
        const length = Math.min(BATCH_RECORDS, events - from);
        await system.append(Array.from({ length }, (_, i) => rowOf(this.clickOf(from + i))));
      }
      await system.caughtUp(this.round * events);
      return { value: 0, operations: events };
    });
    // A profiler would take the signals that end this profile and begin the next for one.
    await setTimeout(PAUSE_MS);
    return { value: cpuUs!['servers'], cpuUs: cpuUs! };
  }

  /** @throws (rejects) unless the last round has given exactly the records that it should */
  async check(topic: string): Promise<void> {
    const expected = topic === 'visits' ? this.endedVisits() : this.pages();
    const [found, wanted] = [(await this.system.results(topic)).toSorted(), expected.toSorted()];
    const at = wanted.findIndex((record, i) => record !== found[i]);
    deepStrictEqual({ count: found.length, first: found[at] }, { count: wanted.length, first: wanted[at] });
  }

  private pages(): string[] {
    const clicks = Array.from({ length: this.events }, (_, n) => this.clickOf(n));
    return clicks.map(({ user, page, ms }) => `${user} ${JSON.stringify({ page, ms })}`);
  }

  private endedVisits(): string[] {
    return Array.from({ length: this.round === 1 ? 0 : this.users }, (_, n) => {
      const all = Array.from({ length: CLICKS_PER_VISIT }, (_, i) => this.clickOf(n + i * this.users, this.round - 1));
      const [{ user: key, at: start }, { at: end }] = [all[0], all.at(-1)!];
      const ms = all.reduce((sum, click) => sum + click.ms, 0);
      return `${key} ${JSON.stringify({ key, start, end, clicks: all.length, ms })}`;
    });
  }
}

/** Measures the time from the start of a write to the end of the first read that has it. The writes are spread over the commit interval. */
const timesBehind = async (topic: string, system: StreamsUnderLoad, run: number): Promise<number[]> => {
  const times: number[] = [];
  for (let n = 0; n < PROBES; n++) {
    await setTimeout(PAUSE_MS + (n * COMMIT_INTERVAL_MS) / PROBES);
    const user = `${topic}-${run}-${n}`;
    const began = performance.now();
    await system.append([rowOf({ user, page: `/products/${n}`, at: EPOCH_MS, ms: 0 })]);
    await system.read(topic, user);
    times.push(performance.now() - began);
  }
  return times;
};

/** The sample's percentiles are those behind two streams. */
export const writeToRead = async (system: StreamsUnderLoad, run: number): Promise<Sample> => {
  const sample = await measuringCpu(system.pids, async () => {
    const [one, two] = [await timesBehind('hop-1', system, run), await timesBehind('hop-2', system, run)];
    const also = { 'behind one stream p50 ms': quantile(one, 0.5), 'its p99 ms': quantile(one, 0.99) };
    return { value: 0, operations: 2 * PROBES, p50Ms: quantile(two, 0.5), p99Ms: quantile(two, 0.99), also };
  });
  return { ...sample, value: sample.cpuUs!['servers'] };
};
