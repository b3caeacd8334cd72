import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TidelineClient } from '#client';
import { ClusterLauncher, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { startProgress } from '../../apps/cli/src/progress.js';
import { untilTrue } from '../support/until-true.js';
import { freeBasePort } from '../support/free-ports.js';
import { optionsOrExit } from '../support/program-options.js';
import { copyViewsFile } from '../support/views-file.js';
import { Differences, say } from './differences.js';
import { FLIGHTS, keyOf, readFlights, valueOf, type Flight } from './flight-data.js';
import { FlightTables } from './flight-tables.js';
import { IN_THE_AIR, flyUntil } from './live-traffic.js';

/**
 * `npm run demo [-- --quick | --limit N] [--keep] [--base-port P]` imports 231,083 flights into three nodes and kills the leader half way.
 * It exits 1 if a record is missing, doubled, out of order or different on any node, or if a derived view differs from SQLite.
 * Then the cluster keeps running until Ctrl-C, unless the number of flights is limited.
 */
const PARTITIONS = 4;
const BATCH_RECORDS = 200;
const BATCHES_IN_FLIGHT = 32;
const PAGE_RECORDS = 10_000;
const NODES = 3;
const QUICK_FLIGHTS = 20_000;
/** The derived views get fewer flights by this factor, from a file that names their airports. */
const FLIGHTS_PER_DEPARTURE = 10;
/** The exit code of shells after Ctrl-C. */
const INTERRUPTED = 130;

const seconds = (sinceMs: number): string => `${((performance.now() - sinceMs) / 1000).toFixed(1)} s`;
const count = (n: number): string => n.toLocaleString('en-US');

interface PartitionInfo {
  readonly partition: number;
  readonly leader: number;
  readonly commitOffset: number;
}

const getJson = async <T>(process: LaunchedProcess, path: string): Promise<T> => {
  const response = await fetch(`http://${process.httpAddress}${path}`);
  if (!response.ok) throw new Error(`GET ${path} from ${process.name}: ${response.status} ${await response.text()}`);
  return (await response.json()) as T;
};

const partitionsOf = async (process: LaunchedProcess): Promise<readonly PartitionInfo[]> => {
  const cluster = await getJson<{ topics: { name: string; partitions: PartitionInfo[] }[] }>(process, '/v1/topics');
  return cluster.topics.find((topic) => topic.name === FLIGHTS)?.partitions ?? [];
};

/** Imports the flights in order, and kills the leader of partition 0 half way. Returns that node and the longest pause. */
const importFlights = async (
  launcher: ClusterLauncher,
  flights: readonly Flight[],
): Promise<{ killed: LaunchedProcess; gapMs: number }> => {
  const client = await TidelineClient.connect({ addresses: launcher.gateways.map((process) => process.nativeAddress) });
  const progress = startProgress('importing', flights.length);
  let acknowledged = 0;
  let next = 0;
  let lastAck = performance.now();
  let gapMs = 0;
  let killing = false;
  let killed: LaunchedProcess | null = null;
  const half = Math.floor(flights.length / 2);
  const worker = async (): Promise<void> => {
    while (next < flights.length) {
      const from = next;
      const until = Math.min(flights.length, from + BATCH_RECORDS);
      next = until;
      const records = flights
        .slice(from, until)
        .map((flight, i) => ({ key: keyOf(flight), value: valueOf(flight, from + i) }));
      await client.append(FLIGHTS, records);
      const now = performance.now();
      gapMs = Math.max(gapMs, now - lastAck);
      lastAck = now;
      acknowledged += records.length;
      progress.update(acknowledged);
      if (!killing && acknowledged >= half) {
        killing = true;
        const [{ leader }] = await partitionsOf(launcher.gateways[0]);
        killed = launcher.logNodes[leader - 1];
        killed.kill('SIGKILL');
        gapMs = 0;
        lastAck = performance.now();
        process.stderr.write(
          `\nkilled ${killed.name} (pid ${killed.pid}), leader of partition 0, after ${count(acknowledged)} records\n`,
        );
      }
    }
  };
  try {
    await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, worker));
  } finally {
    await client.close();
  }
  progress.finish();
  return { killed: killed!, gapMs };
};

interface RecordsAnswer {
  readonly records: readonly { readonly offset: number; readonly key: string; readonly value: unknown }[];
  readonly nextOffset: number;
}

/** Reads a node's log from start to end, and compares it with the flights. */
const checkLog = async (
  node: LaunchedProcess,
  flights: readonly Flight[],
  ends: readonly number[],
): Promise<{ problems: string[]; records: number }> => {
  const problems: string[] = [];
  const seen = new Uint8Array(flights.length);
  let records = 0;
  for (let partition = 0; partition < PARTITIONS; partition++) {
    let from = 0;
    let lastN = -1;
    let lastOffset = 0;
    while (from <= ends[partition]) {
      const page = await getJson<RecordsAnswer>(
        node,
        `/v1/topics/${FLIGHTS}/records?partition=${partition}&from=${from}&limit=${PAGE_RECORDS}`,
      );
      for (const record of page.records) {
        const value = (typeof record.value === 'string' ? JSON.parse(record.value) : record.value) as Flight & {
          n: number;
        };
        const flight = flights[value.n];
        records++;
        if (!flight || valueOf(flight, value.n) !== JSON.stringify(value) || record.key !== keyOf(flight))
          problems.push(`partition ${partition} offset ${record.offset}: not a record of the file`);
        else if (seen[value.n]++)
          problems.push(`partition ${partition} offset ${record.offset}: flight ${value.n} is there twice`);
        if (value.n <= lastN || record.offset <= lastOffset)
          problems.push(`partition ${partition} offset ${record.offset}: out of order`);
        lastN = value.n;
        lastOffset = record.offset;
      }
      if (page.nextOffset <= from) break;
      from = page.nextOffset;
    }
  }
  const missing = seen.reduce((sum, n) => sum + (n === 0 ? 1 : 0), 0);
  if (missing > 0) problems.push(`${missing} records are missing`);
  return { problems, records };
};

interface ScanAnswer {
  readonly entries: readonly { readonly key: string; readonly value: unknown }[];
  readonly cursor: string | null;
}

/** Compares a node's view, read linearizably, with a fold of the file. */
const checkView = async (
  node: LaunchedProcess,
  expected: ReadonlyMap<string, string>,
): Promise<{ problems: string[]; entries: number }> => {
  const problems: string[] = [];
  let entries = 0;
  let cursor: string | null = null;
  let lastKey: Buffer | null = null;
  do {
    const page: ScanAnswer = await getJson<ScanAnswer>(
      node,
      `/v1/views/${FLIGHTS}/entries?limit=1000&values=true${cursor ? `&cursor=${encodeURIComponent(cursor)}` : ''}`,
    );
    for (const { key, value } of page.entries) {
      entries++;
      const text = typeof value === 'string' ? value : JSON.stringify(value);
      if (expected.get(key) !== text) problems.push(`entry ${key}: ${text} instead of ${String(expected.get(key))}`);
      const bytes = Buffer.from(key);
      if (lastKey && Buffer.compare(lastKey, bytes) >= 0) problems.push(`entry ${key}: scan out of order`);
      lastKey = bytes;
    }
    cursor = page.cursor;
  } while (cursor);
  if (entries !== expected.size) problems.push(`${entries} entries instead of ${expected.size}`);
  return { problems, entries };
};

/** Imports the flights while a node is killed, and compares what each node has with the file. */
const prove = async (
  launcher: ClusterLauncher,
  flights: readonly Flight[],
  { differences, signal }: { readonly differences: Differences; readonly signal: AbortSignal },
): Promise<void> => {
  const expected = new Map<string, string>();
  for (const [n, flight] of flights.entries()) expected.set(keyOf(flight), valueOf(flight, n));
  say(`${count(flights.length)} flights, ${count(expected.size)} keys`);
  const began = performance.now();
  await launcher.start();
  say(
    `three nodes ready after ${seconds(began)}: ${launcher.processes.map((process) => `${process.name} pid ${process.pid}`).join(', ')}`,
  );

  const tables = new FlightTables(Math.ceil(flights.length / FLIGHTS_PER_DEPARTURE));
  await tables.load(launcher.gateways);

  const importBegan = performance.now();
  const { killed, gapMs } = await importFlights(launcher, flights);
  const importSeconds = (performance.now() - importBegan) / 1000;
  say(
    `imported ${count(flights.length)} records in ${importSeconds.toFixed(1)} s (${count(Math.round(flights.length / importSeconds))}/s); longest pause after the kill ${Math.round(gapMs)} ms`,
  );

  signal.throwIfAborted();
  await tables.change(launcher.gateways.filter((process) => process !== killed));
  killed.start();
  await launcher.ready(60_000);
  say(`${killed.name} is back`);
  const survivor = launcher.processes.find((process) => process !== killed)!;
  const ends = (await partitionsOf(survivor)).map((partition) => partition.commitOffset);
  for (const node of launcher.processes) {
    await caughtUp(node, ends);
    const logBegan = performance.now();
    const log = await checkLog(node, flights, ends);
    differences.report(
      `${node.name}: ${count(log.records)} records, each once and in order (${seconds(logBegan)})`,
      log.problems,
    );
    const viewBegan = performance.now();
    const view = await checkView(node, expected);
    differences.report(
      `${node.name}: view of ${count(view.entries)} entries equals a fold of the file (${seconds(viewBegan)})`,
      view.problems,
    );
    const derived = await tables.check(node);
    differences.report(`${node.name}: ${count(derived.rows)} rows of derived views equal SQLite's`, derived.problems);
  }
  say(differences.count === 0 ? `demo passed in ${seconds(began)}` : `demo FAILED: ${differences.count} differences`);
};

/** Aborts at Ctrl-C, which npm passes on a second time. */
const interruption = (): AbortSignal => {
  const controller = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => controller.abort());
  return controller.signal;
};

/** Returns the exit code. */
export const runFlights = async (args: readonly string[]): Promise<number> => {
  const { values } = optionsOrExit('npm run demo -- [--quick | --limit N] [--keep] [--base-port P]', {
    args: [...args],
    options: {
      quick: { type: 'boolean', default: false },
      limit: { type: 'string' },
      keep: { type: 'boolean', default: false },
      'base-port': { type: 'string' },
    },
  });
  const isShort = values.quick || values.limit !== undefined;
  const limit = Number(values.limit ?? (values.quick ? QUICK_FLIGHTS : Number.POSITIVE_INFINITY));
  if (!(limit >= 1000)) {
    console.error('--limit takes a number of at least 1000');
    return 2;
  }
  const flights = readFlights(limit);
  const dataDir = mkdtempSync(join(tmpdir(), 'tideline-demo-'));
  const signal = interruption();
  const launcher = new ClusterLauncher({
    nodes: NODES,
    dataDir,
    basePort: Number(values['base-port'] ?? (await freeBasePort(NODES))),
    split: false,
    options: {
      topics: `default,${FLIGHTS}:${PARTITIONS},${IN_THE_AIR}+archive,departures:3,airports`,
      views: copyViewsFile(new URL('flight-views.js', import.meta.url), dataDir),
      'log-level': 'warn',
    },
    onUnexpectedExit: (process_, why) => console.error(`${process_.name} ended: ${why}; see ${process_.logFile}`),
  });
  const differences = new Differences();
  const interrupted = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
  try {
    await Promise.race([interrupted, prove(launcher, flights, { differences, signal })]);
    if (signal.aborted) return INTERRUPTED;
    if (!isShort && differences.count === 0) {
      say(`\nThe cluster goes on, with flights that depart and land. Open its console: ${launcher.gateways[0].url}/`);
      say(`Stop a node if you like: kill -9 ${launcher.processes[1].pid}\nCtrl-C ends it and removes its data.`);
      await flyUntil(signal, launcher.gateways, flights);
    }
  } finally {
    if (signal.aborted) say('stopping …');
    await launcher.stop();
    if (!values.keep && differences.count === 0) rmSync(dataDir, { recursive: true, force: true });
    else say(`data and logs kept in ${dataDir}`);
  }
  return differences.count === 0 ? 0 : 1;
};

const CATCH_UP_MS = 30_000;

/** Waits until the node has committed up to `ends`, since reads use its own log. */
const caughtUp = async (node: LaunchedProcess, ends: readonly number[]): Promise<void> => {
  const hasAll = async (): Promise<boolean> => {
    const have = await partitionsOf(node);
    return ends.every((end, i) => (have[i]?.commitOffset ?? 0) >= end);
  };
  await untilTrue(`${node.name} to catch up`, hasAll, CATCH_UP_MS);
};
