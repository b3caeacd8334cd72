import { setTimeout } from 'node:timers/promises';
import type { TidelineClient } from '#client';
import { untilTrue } from '../support/until-true.js';
import { quantile, type Sample } from './bench.js';
import { PARTITIONS } from './derived-load.js';
import { measuringCpu } from './processes.js';

/** The loads of the benchmark `streams` that measure what stream time costs. */

/** From each source to its last target. `hops` has a stream with a state behind its rekeying, and `rekeys` has none. */
export const WITH_HOP = ['hops', 'hops-by-user', 'counted'];
export const WITHOUT_HOP = ['rekeys', 'rekeyed'];
export const REPLAYED = ['history', 'history-by-user', 'periods'];

const USERS = 100;
const PAGES = 1009;
const BATCH_RECORDS = 4000;
const HISTORY_STEP_MS = 10;
const HOUR_MS = 3_600_000;
const ARRIVAL_MS_MAX = 60_000;
const REPLAY_MS_MAX = HOUR_MS;

export interface Pace {
  readonly everyMs: number;
  readonly events: number;
}

const rowOf = (n: number, ms = 0) => {
  const click = { user: `user-${n % USERS}`, page: `/products/${n % PAGES}`, ms };
  return { key: click.page, value: JSON.stringify(click) };
};

/** Follows the topic while `work` runs. A tail asks the streams for nothing, whereas a default read would hurry them. */
const tailing = async (
  client: TidelineClient,
  topic: string,
  take: (value: any) => void,
  work: () => Promise<void>,
): Promise<void> => {
  const ended = new AbortController();
  const tails = await Promise.all(
    Array.from({ length: PARTITIONS }, async (_, partition) => {
      const from = (await client.extent(topic, partition)).lastOffset + 1;
      return client.tail(topic, { partition, from, signal: ended.signal });
    }),
  );
  const reading = tails.map(async (tail) => {
    for await (const { value } of tail) take(JSON.parse(String(value)));
  });
  await Promise.all([...reading, work().finally(() => ended.abort())]);
};

/** Writes at a pace, and measures each event from the start of its write until a tail has its result. */
export const paced = (
  client: TidelineClient,
  pids: readonly number[],
  topics: readonly string[],
  { everyMs, events, seconds }: Pace & { readonly seconds: number },
): Promise<Sample> =>
  measuringCpu(pids, async () => {
    const writes = Math.ceil((seconds * 1000) / everyMs);
    const times: number[] = [];
    const write = async (): Promise<void> => {
      const [began, appends] = [performance.now(), [] as Promise<unknown>[]];
      for (let i = 0; i < writes; i++) {
        await setTimeout(Math.max(0, began + i * everyMs - performance.now()));
        const rows = Array.from({ length: events }, (_, n) => rowOf(i * events + n, performance.now()));
        appends.push(client.append(topics[0], rows));
      }
      await Promise.all(appends);
      await untilTrue('the results', async () => times.length === writes * events, ARRIVAL_MS_MAX);
    };
    await tailing(client, topics.at(-1)!, ({ ms }) => times.push(performance.now() - ms), write);
    return { value: 0, operations: times.length, p50Ms: quantile(times, 0.5), p99Ms: quantile(times, 0.99) };
  });

/** Counts the entries in all logs of the topics, control batches included. */
export const entriesIn = async (client: TidelineClient, topics: readonly string[]): Promise<number> => {
  let entries = 0;
  for (const topic of topics)
    for (let partition = 0; partition < PARTITIONS; partition++)
      entries += (await client.extent(topic, partition)).lastOffset;
  return entries;
};

/** Appends clicks of few users in the order of their timestamps. The last one is an hour old. */
export const loadHistory = async (client: TidelineClient, events: number): Promise<void> => {
  const first = Date.now() - HOUR_MS - events * HISTORY_STEP_MS;
  for (let from = 0; from < events; from += BATCH_RECORDS) {
    const numbers = Array.from({ length: Math.min(BATCH_RECORDS, events - from) }, (_, i) => from + i);
    await client.append(
      REPLAYED[0],
      numbers.map((n) => ({ ...rowOf(n), timestamp: first + n * HISTORY_STEP_MS })),
    );
  }
};

/** Resolves when the windows have counted exactly this many clicks. */
export const untilReplayed = async (client: TidelineClient, events: number): Promise<void> => {
  const next = Array.from({ length: PARTITIONS }, () => 0);
  let counted = 0;
  const isComplete = async (): Promise<boolean> => {
    for (const [partition, from] of next.entries()) {
      const { records, nextOffset } = await client.fetch(REPLAYED[2], { partition, from });
      for (const { value } of records) counted += (JSON.parse(String(value)) as { clicks: number }).clicks;
      next[partition] = nextOffset;
    }
    if (counted > events) throw new Error(`the windows have ${counted} of ${events} clicks`);
    return counted === events;
  };
  await untilTrue(`windows with ${events} clicks`, isComplete, REPLAY_MS_MAX);
};
