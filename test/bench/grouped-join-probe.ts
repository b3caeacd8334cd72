/**
 * Keeps one grouped join in a process of its own, so that no other garbage is counted. For each message, it changes every flight, checks
 * every total, and answers with the CPU µs of a change.
 *
 *   node grouped-join-probe.js tideline|db-ivm|bare ROWS DELAYS
 */
import { deepStrictEqual } from 'node:assert';
import { AIRPORTS, BATCH_RECORDS, airportRows, flightRow } from './derived-load.js';
import { hostedJoin } from './grouped-join.js';
import { bareJoin, dbIvmJoin } from './peers/grouped-joins.js';

const JOINS = { tideline: hostedJoin, 'db-ivm': dbIvmJoin, bare: bareJoin };
const view = await JOINS[process.argv[2] as keyof typeof JOINS](airportRows());
const rows = Number(process.argv[3]);
const delays = Number(process.argv[4]);

/** The flights of one airport have `delays` different delays. */
const delayOf = (n: number, round: number): number => round + (Math.floor(n / AIRPORTS) % delays);

const changeAll = async (round: number): Promise<number> => {
  let cpuUs = 0;
  for (let from = 0; from < rows; from += BATCH_RECORDS) {
    const length = Math.min(BATCH_RECORDS, rows - from);
    // The clone has flat strings, as if they had arrived from outside.
    const apply = view.prepare(
      structuredClone(Array.from({ length }, (_, i) => flightRow(from + i, round, delayOf(from + i, round)))),
    );
    const before = process.cpuUsage();
    await apply();
    const { user, system } = process.cpuUsage(before);
    cpuUs += user + system;
  }
  const flights = rows / AIRPORTS;
  let delay = 0;
  for (let n = 0; n < rows; n += AIRPORTS) delay += delayOf(n, round);
  for (let n = 0; n < AIRPORTS; n++) {
    const totals = await view.totalsOf(`Airport ${n}`);
    deepStrictEqual({ flights: totals?.flights, delay: totals?.delay }, { flights, delay });
  }
  return cpuUs / rows;
};

let rounds = 0;
process.on('message', async () => process.send!(await changeAll(++rounds)));
process.once('disconnect', () => process.exit());
