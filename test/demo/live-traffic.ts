import { setTimeout as wait } from 'node:timers/promises';
import { TidelineClient } from '#client';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { FLIGHTS, keyOf, valueOf, type Flight } from './flight-data.js';

/** The topic in which each flight is an entry until it lands and moves to the archive. */
export const IN_THE_AIR = 'in-the-air';

const TICK_MS = 100;
const FLIGHTS_A_TICK = 2;
const LATE_MINUTES = 15;
const MILES_A_SECOND = 50;
/** Largest log of each topic: the demo may be left running. */
const LOG_BYTES = 256 * 1024 ** 2;
const RETRY_MS = 1000;

/**
 * Lets the flights depart again and again until `signal` aborts, even when nodes are lost. The console then shows
 * records, entries that expire into the archive, and a consumer group that counts late flights.
 */
export const flyUntil = async (
  signal: AbortSignal,
  gateways: readonly LaunchedProcess[],
  flights: readonly Flight[],
): Promise<void> => {
  await Promise.all([FLIGHTS, IN_THE_AIR].map((topic) => limitLog(gateways[0], topic)));
  const client = await TidelineClient.connect({ addresses: gateways.map((process) => process.nativeAddress) });
  let next = 0;
  const depart = async (): Promise<void> => {
    const departing = Array.from({ length: FLIGHTS_A_TICK }, () => {
      const n = next++ % flights.length;
      return { n, flight: flights[n], value: valueOf(flights[n], n) };
    });
    await Promise.all([
      client.append(
        FLIGHTS,
        departing.map(({ flight, value }) => ({ key: keyOf(flight), value })),
      ),
      client.append(
        IN_THE_AIR,
        departing.map(({ n, flight, value }) => {
          return { key: `flight-${n}`, value, ttlMs: Math.ceil((flight.distance / MILES_A_SECOND) * 1000) };
        }),
      ),
    ]);
    await client.get(IN_THE_AIR, `flight-${departing[0].n}`);
    await pause(TICK_MS, signal);
  };
  const countLate = (): Promise<void> =>
    client.consume(FLIGHTS, { group: 'delays', from: 'latest', signal }, async ({ value }) => {
      const { delay, time } = JSON.parse(String(value)) as Flight;
      if (delay >= LATE_MINUTES) await client.command('default', `late/${Math.floor(time)}h`, 'incrby', [1]);
    });
  try {
    await Promise.all([depart, countLate].map((work) => repeat(work, signal)));
  } finally {
    await client.close();
  }
};

const limitLog = async ({ url }: LaunchedProcess, topic: string): Promise<void> => {
  const response = await fetch(`${url}/v1/topics/${topic}`, {
    method: 'PATCH',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ retention: { bytes: LOG_BYTES } }),
  });
  if (!response.ok) throw new Error(`PATCH of ${topic}: ${response.status} ${await response.text()}`);
};

/** Repeats the work until `signal` aborts. The work may fail while a majority of the nodes is stopped. */
const repeat = async (work: () => Promise<void>, signal: AbortSignal): Promise<void> => {
  while (!signal.aborted) await work().catch(() => pause(RETRY_MS, signal));
};

const pause = (ms: number, signal: AbortSignal): Promise<void> =>
  wait(ms, undefined, { signal }).catch(() => undefined);
