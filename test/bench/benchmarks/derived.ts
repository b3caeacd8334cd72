import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { TidelineClient } from '#client';
import { SERVER_NODE_FLAGS } from '../../../apps/cli/src/node-flags.js';
import { copyViewsFile } from '../../support/views-file.js';
import { FULL_SIZE_SECONDS, type Benchmark, type BenchmarkSettings, type Contender, type Sample } from '../bench.js';
import {
  AIRPORTS,
  PARTITIONS,
  airportRows,
  changeAll,
  flightRow,
  writeToRead,
  type ViewUnderLoad,
} from '../derived-load.js';
import { runInFlight } from '../in-flight.js';
import { startFlightViews } from '../peers/kafka-streams.js';
import { stopAll } from '../processes.js';
import { startTideline } from '../tideline-cluster.js';
import { RELEASE } from '../release.js';

const ROWS = 200_000;
const REBUILT_ROWS = 1_000_000;
const ROWS_OF_A_SHORT_RUN = 10_000;
const WARM_UP_ROUNDS = 3;
const READS_IN_FLIGHT = 64;
const WAIT = { timeoutMs: 60_000 };
const CASES = ['aggregate', 'join', 'events', 'projection'];
/**
 * These cases have no server, so that they can be compared with a library. Each has its number of different delays in a group, since
 * db-ivm adds up a changed group's different values anew.
 */
const IN_PROCESS: Readonly<Record<string, number>> = {
  'grouped join, equal values': 1,
  'grouped join, distinct values': ROWS / AIRPORTS,
};
const IN_PROCESS_DESCRIPTIONS = {
  tideline: "Tideline's views on a log in memory",
  'db-ivm': '@tanstack/db-ivm and a Map of the rows',
  bare: 'three Maps, for this view alone',
};

const rowsFor = (seconds: number, rows: number): number => (seconds >= FULL_SIZE_SECONDS ? rows : ROWS_OF_A_SHORT_RUN);

const start = async (
  { directory, release }: BenchmarkSettings,
  nodes: number,
  given: Readonly<Record<string, string>> = {},
) => {
  const topics = `airports,${[...CASES, 'plain'].map((name) => `${name}:${PARTITIONS}`).join()}`;
  const views = copyViewsFile(new URL('../derived-views.js', import.meta.url), directory);
  const cluster = await startTideline(directory, { nodes, topics, release, given: { views, ...given } });
  const client = await TidelineClient.connect({ addresses: [...cluster.addresses], ...WAIT });
  await client.append('airports', airportRows());
  const stop = async (): Promise<void> => {
    await client.close();
    await cluster.stop();
  };
  return { cluster, client, stop };
};

/** Each run is one round of changes. `plain` takes the same load without a view. */
const contender = (
  { view, plain }: { readonly view: ViewUnderLoad; readonly plain?: ViewUnderLoad },
  {
    which,
    rows,
    ...parts
  }: Pick<Contender, 'description' | 'stop'> & { readonly which: string; readonly rows: number },
): Contender => {
  let round = 0;
  const change = async (): Promise<Sample> => {
    round++;
    const without = plain && (await changeAll(plain, round, rows));
    const value = await changeAll(view, round, rows);
    return { value, ...(without !== undefined && { also: { "the view's part µs": value - without } }) };
  };
  return {
    ...parts,
    run: async () => ({ ...(await change()), ...(await writeToRead(view, round, which === 'join')) }),
    warmUp: async () => {
      for (let i = 0; i < WARM_UP_ROUNDS; i++) await change();
    },
  };
};

const inProcess = (
  name: keyof typeof IN_PROCESS_DESCRIPTIONS,
  { seconds }: BenchmarkSettings,
  which: string,
): Contender => {
  const args = [name, String(rowsFor(seconds, ROWS)), String(IN_PROCESS[which])];
  const child = fork(new URL('../grouped-join-probe.js', import.meta.url), args, { execArgv: [...SERVER_NODE_FLAGS] });
  const ended = new AbortController();
  child.once('exit', (code) => ended.abort(new Error(`the probe of ${name} ended with ${code}`)));
  const run = async (): Promise<Sample> => {
    ended.signal.throwIfAborted();
    child.send('change');
    const [value] = (await once(child, 'message', { signal: ended.signal })) as [number];
    return { value };
  };
  return {
    description: IN_PROCESS_DESCRIPTIONS[name],
    run,
    warmUp: async () => {
      for (let i = 0; i < WARM_UP_ROUNDS; i++) await run();
    },
    stop: () => stopAll([child]),
  };
};

export const derived: Benchmark = {
  name: 'derived',
  unit: 'µs/change',
  higherIsBetter: false,
  summary: 'CPU time of all servers per change of a view’s source; p50 and p99 are from a write to a read that has it',
  cases: [...CASES, ...Object.keys(IN_PROCESS)],
  notInRelease: Object.keys(IN_PROCESS),
  peers: ['kafka', 'db-ivm', 'bare', RELEASE.version],
  ours: async (settings, which) => {
    if (which in IN_PROCESS) return inProcess('tideline', settings, which);
    const { cluster, client, stop } = await start(settings, 1, { durability: 'os' });
    const underLoad = (topic: string, view: string): ViewUnderLoad => ({
      pids: cluster.launcher.processes.map(({ pid }) => pid),
      append: (rows) => client.append(topic, rows),
      caughtUp: () => Promise.all(Array.from({ length: 8 * PARTITIONS }, (_, n) => client.get(view, `A${n}`))),
      read: async (key) => {
        if ((await client.get(view, key)) === null) throw new Error(`a read of ${view} lacks the write of ${key}`);
      },
    });
    const views = { view: underLoad(which, `${which}-view`), plain: underLoad('plain', 'plain') };
    return contender(views, {
      description: 'Tideline ×1, not synced',
      which,
      rows: rowsFor(settings.seconds, ROWS),
      stop,
    });
  },
  peer: async (settings, which, peer) => {
    if (peer === 'db-ivm' || peer === 'bare') return which in IN_PROCESS ? inProcess(peer, settings, which) : null;
    const { directory, seconds } = settings;
    const view = which === 'projection' || which in IN_PROCESS ? null : await startFlightViews(directory, which);
    if (view === null) return null;
    const description = 'Kafka Streams and one broker, not synced';
    return contender({ view }, { description, which, rows: rowsFor(seconds, ROWS), stop: view.stop });
  },
};

export const derivedReads: Benchmark = {
  name: 'derived-reads',
  unit: 'gets/s',
  higherIsBetter: true,
  summary: `default gets of a derived view of ${PARTITIONS} partitions, ${READS_IN_FLIGHT} in flight, beside those of its source`,
  cases: [''],
  peers: [],
  ours: async (settings) => {
    const { cluster, client, stop } = await start(settings, 3);
    await client.append(
      'aggregate',
      Array.from({ length: AIRPORTS }, (_, n) => flightRow(n, 1)),
    );
    const gets = (seconds: number, view: string, prefix: string): Promise<Sample> =>
      runInFlight({ inFlight: READS_IN_FLIGHT, seconds }, (n) => client.get(view, `${prefix}${n % AIRPORTS}`));
    const run = async (seconds: number): Promise<Sample> => {
      const ofMap = await gets(seconds / 2, 'aggregate', 'flight-');
      const sample = await cluster.measured(() => gets(seconds / 2, 'aggregate-view', 'A'), 'aggregate');
      return { ...sample, also: { 'map view gets/s': ofMap.value, 'share of that': sample.value / ofMap.value } };
    };
    return { description: 'Tideline ×3', run, stop };
  },
};

const probe = (rows: number, release?: string): Promise<Record<string, number>> =>
  new Promise((resolve, reject) => {
    const options = { execArgv: ['--expose-gc', ...SERVER_NODE_FLAGS] };
    const own = new URL('../derived-probe.js', import.meta.url);
    const child = fork(
      release === undefined ? own : join(release, 'dist/test/bench/derived-probe.js'),
      [String(rows)],
      options,
    );
    child.once('message', (message) => resolve(message as Record<string, number>));
    child.once('error', reject);
    child.once('exit', (code) => reject(new Error(`the probe ended with ${code}`)));
  });

export const derivedRebuild: Benchmark = {
  name: 'derived-rebuild',
  unit: 's',
  higherIsBetter: false,
  summary:
    'the build of a grouping of a million rows, its heap, and the longest turn while one row changes a large join',
  cases: [''],
  peers: [RELEASE.version],
  ours: ({ release }) =>
    Promise.resolve({
      description: 'a host in a process of its own',
      warmUp: () => Promise.resolve(),
      run: async (runSeconds): Promise<Sample> => {
        const { seconds, ...also } = await probe(rowsFor(runSeconds, REBUILT_ROWS), release);
        return { value: seconds, also };
      },
      stop: () => Promise.resolve(),
    }),
};
