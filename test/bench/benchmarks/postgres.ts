import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { TidelineClient } from '#client';
import { assert, isTidelineError } from '#kernel';
import type { ClusterStatus } from '#wire';
import { POSTGRES_PROGRAMS, startPostgres } from '../../support/postgres-server.js';
import { FULL_SIZE_SECONDS, median, quantile } from '../bench.js';
import type { Benchmark, BenchmarkSettings, Contender, Sample } from '../bench.js';
import { runInFlight } from '../in-flight.js';
import { accounts, audit, balances, ownAccounts, tellers } from '../postgres-views.js';
import { cpuSeconds, residentBytes, withChildren } from '../processes.js';
import { RELEASE, benchFileOf } from '../release.js';
import { describeTideline, startTideline } from '../tideline-cluster.js';

const ROWS_PER_BRANCH = 100_000;
/** A transaction of pgbench updates an account, a teller and a branch. */
const CHANGES_PER_TRANSACTION = 3;
const BACKLOG_TRANSACTIONS_PER_SECOND = 20_000;
/** The rate of pgbench beside timed reads, which leaves the two cores some room. */
const RATE_BESIDE_READS = 500;
const MIB = 1024 ** 2;
/** The slot's limit in `copy under load`. On two cores, pgbench writes more than five times as much during the copy. */
const SLOT_BYTES_PER_ROW = 16;
const SLOT = `SELECT pg_current_wal_lsn() - '0/0' AS written, pg_current_wal_lsn() - confirmed_flush_lsn AS unconfirmed,
  pg_current_wal_lsn() - restart_lsn AS retained, wal_status FROM pg_replication_slots WHERE NOT temporary`;
const GROUP_BY = 'SELECT bid, count(*) AS accounts, sum(abalance) AS balance FROM pgbench_accounts GROUP BY bid';
const SUM_OF_FIFTY = 'SELECT sum(abalance) FROM pgbench_accounts WHERE aid BETWEEN $1 AND $1 + 49';

const rowsOf = ({ rows, seconds }: BenchmarkSettings, which: string): number => {
  if (rows !== undefined) return rows;
  if (seconds < FULL_SIZE_SECONDS || which === 'quiet read') return ROWS_PER_BRANCH;
  return which.startsWith('memory') ? 5_000_000 : 1_000_000;
};

/** A server with the tables of pgbench, whose commits are synced. */
const startBank = async (rows: number) => {
  const settings = { shared_buffers: '1GB', fsync: 'on', max_wal_size: '8GB', wal_sender_timeout: 0 };
  const server = await startPostgres({ settings });
  await server.run('pgbench', '-iq', '-s', String(Math.ceil(rows / ROWS_PER_BRANCH)), server.url);
  const sql = new pg.Client(server.url);
  await sql.connect();
  return {
    server,
    sql,
    rows,
    /** Runs four clients, and returns the transactions and their rate. */
    pgbench: async (...args: string[]): Promise<{ transactions: number; rate: number }> => {
      const printed = await server.run('pgbench', '-n', '-M', 'prepared', '-c', '4', ...args, server.url);
      const [transactions, rate] = [/processed: (\d+)/, /tps = ([\d.]+)/].map((each) => Number(each.exec(printed)![1]));
      return { transactions, rate };
    },
    /** Returns the CPU seconds of all the server's processes, also of those that have ended. */
    cpuSeconds: (): number => withChildren(server.process.child.pid!).reduce((all, pid) => all + cpuSeconds(pid), 0),
    stop: async (): Promise<void> => {
      await sql.end();
      await server.stop();
    },
  };
};
type Bank = Awaited<ReturnType<typeof startBank>>;

/** A new node that follows the bank. Its accounts are copied only in `copy`, so that the node's start is not measured. */
const startFollower = async ({ directory, release }: BenchmarkSettings, bank: Bank) => {
  const views = benchFileOf('postgres-views.js', { release });
  await bank.sql.query('ALTER TABLE pgbench_accounts RENAME TO hidden_accounts');
  const given = { views, postgres: bank.server.url, 'log-level': 'error' };
  const cluster = await startTideline(mkdtempSync(join(directory, 'follower-')), { release, nodes: 1, given });
  const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
  const [{ pid, httpAddress }] = cluster.launcher.processes;
  const viewBytes = async (): Promise<number> =>
    ((await (await fetch(`http://${httpAddress}/v1/cluster`)).json()) as ClusterStatus).nodes[0].viewBytes ?? 0;
  /** Resolves with the number of accounts, once a default read is answered. */
  const caughtUp = async (): Promise<number> => {
    for (;;) {
      const found = await client
        .view(balances)
        .find({ limit: 1000 })
        .catch((error: unknown) => {
          if (isStopped || !isTidelineError(error) || !error.retriable) throw error;
        });
      if (found) return found.entries.reduce((all, { value }) => all + value.accounts, 0);
      await sleep(50);
    }
  };
  const reveal = (): Promise<unknown> => bank.sql.query('ALTER TABLE hidden_accounts RENAME TO pgbench_accounts');
  let isStopped = false;
  return {
    cluster,
    client,
    pid,
    caughtUp,
    reveal,
    copy: (): Promise<number> => reveal().then(caughtUp),
    /** Returns the operations of the work for each second of the node's CPU time. */
    perCpuSecond: async (work: () => Promise<number>): Promise<Sample> => {
      const [before, beganMs] = [cpuSeconds(pid), performance.now()];
      const sample = await cluster.measured(async () => ({ value: 0, operations: await work() }));
      const also = { seconds: (performance.now() - beganMs) / 1000 };
      return { ...sample, value: sample.operations! / (cpuSeconds(pid) - before), also };
    },
    /** Returns by how much the node's peak memory during the work exceeds that before it and the growth of the views. */
    besideViews: async (work: () => Promise<unknown>): Promise<Sample> => {
      const [before, viewsBefore] = [residentBytes(pid), await viewBytes()];
      writeFileSync(`/proc/${pid}/clear_refs`, '5');
      await work();
      // The status has the views' size a beat later.
      await sleep(2_000);
      const views = (await viewBytes()) - viewsBefore;
      return { value: (residentBytes(pid, 'VmHWM') - before - views) / MIB, also: { 'views MiB': views / MIB } };
    },
    stop: async (): Promise<void> => {
      isStopped = true;
      await client.close();
      await cluster.stop();
      await bank.sql.query('SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT temporary');
    },
  };
};
type Follower = Awaited<ReturnType<typeof startFollower>>;

interface Case {
  readonly unit: string;
  /** Whether each run needs a node that has copied nothing. */
  readonly isFresh?: true;
  run(node: Follower, bank: Bank, seconds: number): Promise<Sample>;
}

const timed = async (read: () => Promise<unknown>): Promise<number> => {
  const beganMs = performance.now();
  await read();
  return performance.now() - beganMs;
};

const secondsFlag = (seconds: number): string[] => ['-T', String(Math.ceil(seconds))];

/** Copies the accounts under pgbench, with a slot limit far below the log of that time. It fails if the slot or an event is lost. */
const copyUnderLoad = async (node: Follower, { sql, pgbench, rows }: Bank): Promise<Sample> => {
  const limitMib = Math.max(64, Math.round((rows * SLOT_BYTES_PER_ROW) / MIB));
  // Only a checkpoint enforces the limit, so they must come often.
  await sql.query(`ALTER SYSTEM SET max_wal_size = '${Math.round(limitMib / 2)}MB'`);
  await sql.query('CHECKPOINT');
  await sql.query(`ALTER SYSTEM SET max_slot_wal_keep_size = '${limitMib}MB'`);
  await sql.query('SELECT pg_reload_conf()');
  const slots: Record<string, string>[] = [];
  const readsMs: number[] = [];
  let isCopied = false;
  const load = async (): Promise<void> => {
    while (!isCopied) await pgbench('-R', String(RATE_BESIDE_READS), '-T', '2');
  };
  const watch = async (): Promise<void> => {
    for (; !isCopied; await sleep(200)) {
      const event = JSON.stringify({ key: String(slots.length), type: 'sent', value: 1 });
      await sql.query("SELECT pg_logical_emit_message(true, 'audit', $1::text)", [event]);
      slots.push((await sql.query(SLOT)).rows[0]);
      assert(slots.at(-1)!['wal_status'] !== 'lost', 'the slot is lost');
      readsMs.push(await timed(() => node.client.topic(tellers).get('1')));
    }
  };
  await node.client.topic(tellers).get('1');
  await node.reveal();
  const copied = timed(node.caughtUp).finally(() => (isCopied = true));
  const [copyMs] = await Promise.all([copied, load(), watch()]);
  const { entries } = await node.client.view(balances).find({ limit: 1000 });
  const theirs = (await sql.query(GROUP_BY)).rows.map(({ bid, accounts, balance }) => `${bid} ${accounts} ${balance}`);
  const ours = entries.map(({ value: { bid, accounts, balance } }) => `${bid} ${accounts} ${balance}`);
  assert(ours.sort().join() === theirs.sort().join(), 'the balances differ from those of PostgreSQL');
  let events = 0;
  for await (const _ of node.client.view(audit.name).entries()) events++;
  assert(events === slots.length, 'an event is lost');
  const greatestMib = (column: string): number => Math.max(...slots.map((slot) => Number(slot[column]))) / MIB;
  const also = {
    events,
    'log MiB': greatestMib('written') - Number(slots[0]['written']) / MIB,
    'slot limit MiB': limitMib,
    'most retained MiB': greatestMib('retained'),
    'most unconfirmed MiB': greatestMib('unconfirmed'),
    'other topic read ms': median(readsMs),
    'slowest read ms': Math.max(...readsMs),
    'peak MiB': residentBytes(node.pid, 'VmHWM') / MIB,
  };
  return { value: rows / (copyMs / 1000), also: { seconds: copyMs / 1000, ...also } };
};

/** Measures what a read of the view costs while nothing commits, beside two prepared queries that ask PostgreSQL itself. */
const quietRead = async ({ client, pid }: Follower, bank: Bank, seconds: number): Promise<Sample> => {
  const costOf = async (shareOfRun: number, read: (n: number) => Promise<unknown>) => {
    const postgresBefore = bank.cpuSeconds();
    const nodeBefore = cpuSeconds(pid);
    const { operations, p50Ms } = await runInFlight({ inFlight: 1, seconds: seconds * shareOfRun }, read);
    const nodeUs = ((cpuSeconds(pid) - nodeBefore) * 1e6) / operations!;
    const postgresUs = ((bank.cpuSeconds() - postgresBefore) * 1e6) / operations!;
    return { ofQuery: { 'p50 ms': p50Ms!, 'PostgreSQL CPU µs': postgresUs }, nodeUs };
  };
  const view = client.view(balances);
  const [{ key }] = (await view.find({ limit: 1 })).entries;
  const current = await costOf(0.55, () => view.get(key));
  const stale = await costOf(0.25, () => view.get(key, { consistency: 'stale' }));
  const fifty = await costOf(0.1, (n) =>
    bank.sql.query({ name: 'fifty', text: SUM_OF_FIFTY, values: [1 + ((n * 50) % bank.rows)] }),
  );
  const grouped = await costOf(0.1, () => bank.sql.query({ name: 'grouped', text: GROUP_BY }));
  return {
    value: current.ofQuery['PostgreSQL CPU µs'],
    also: { 'p50 ms': current.ofQuery['p50 ms'], 'node CPU µs': current.nodeUs },
    parts: {
      'stale read:': { ...stale.ofQuery, 'node CPU µs': stale.nodeUs },
      'SQL, sum of 50 rows by an index:': fifty.ofQuery,
      "SQL, the view's query:": { ...grouped.ofQuery, rows: bank.rows },
    },
  };
};

const CASES: Readonly<Record<string, Case>> = {
  copy: { unit: 'rows/CPU s', isFresh: true, run: (node) => node.perCpuSecond(node.copy) },
  'copy under load': { unit: 'rows/s', isFresh: true, run: copyUnderLoad },
  backlog: {
    unit: 'changes/CPU s',
    run: async (node, bank, seconds) => {
      process.kill(node.pid, 'SIGSTOP');
      await bank.sql.query('ALTER DATABASE postgres SET synchronous_commit = off');
      const { transactions } = await bank.pgbench(
        '-t',
        String(Math.ceil((seconds * BACKLOG_TRANSACTIONS_PER_SECOND) / 4)),
      );
      return node.perCpuSecond(async () => {
        process.kill(node.pid, 'SIGCONT');
        await node.caughtUp();
        return transactions * CHANGES_PER_TRANSACTION;
      });
    },
  },
  pgbench: {
    unit: 'transactions/s',
    run: async (node, bank, seconds) => {
      let rate = 0;
      const { value } = await node.perCpuSecond(async () => {
        const done = await bank.pgbench(...secondsFlag(seconds));
        await node.caughtUp();
        rate = done.rate;
        return done.transactions * CHANGES_PER_TRANSACTION;
      });
      return { value: rate, also: { 'changes/CPU s': value } };
    },
  },
  read: {
    unit: 'ms more',
    run: async ({ client }, bank, seconds) => {
      const [followed, own]: number[][] = [[], []];
      const load = bank.pgbench('-R', String(RATE_BESIDE_READS), ...secondsFlag(seconds));
      await runInFlight({ inFlight: 1, seconds }, async (n) => {
        const { rows } = await bank.sql.query(`UPDATE pgbench_accounts SET bid = $1 WHERE aid = 1 RETURNING bid`, [
          1 + (n % 2),
        ]);
        followed.push(
          await timed(async () =>
            assert((await client.topic(accounts).get('1'))?.bid === rows[0].bid, 'a read is old'),
          ),
        );
        await client.topic(ownAccounts).set('1', { bid: 1, abalance: n });
        own.push(await timed(() => client.topic(ownAccounts).get('1')));
      });
      await load;
      const also = {
        'followed ms': median(followed),
        'followed p99 ms': quantile(followed, 0.99),
        'own ms': median(own),
      };
      return { value: median(followed) - median(own), also };
    },
  },
  'quiet read': { unit: 'PostgreSQL CPU µs', run: quietRead },
  grouped: { unit: 'ms', run: (node, bank, seconds) => timeGrouped(bank, seconds, node.caughtUp) },
  'memory of a copy': { unit: 'MiB', isFresh: true, run: (node) => node.besideViews(node.copy) },
  'memory of a repair': {
    unit: 'MiB',
    run: (node, bank) => node.besideViews(() => bank.sql.query('VACUUM FULL pgbench_accounts').then(node.caughtUp)),
  },
  'memory of a transaction': {
    unit: 'MiB',
    run: (node, bank) =>
      node.besideViews(() => bank.sql.query('UPDATE pgbench_accounts SET abalance = abalance + 1').then(node.caughtUp)),
  },
};

const timeGrouped = async (bank: Bank, seconds: number, read: () => Promise<unknown>): Promise<Sample> => {
  const load = bank.pgbench('-R', String(RATE_BESIDE_READS), ...secondsFlag(seconds));
  const sample = await runInFlight({ inFlight: 1, seconds }, async () => void (await read()));
  await load;
  return { ...sample, value: sample.p50Ms! };
};

const ours = async (settings: BenchmarkSettings, which: string): Promise<Contender> => {
  assert(POSTGRES_PROGRAMS !== null, "this benchmark needs PostgreSQL's server");
  const { unit, isFresh, run } = CASES[which];
  const bank = await startBank(rowsOf(settings, which));
  let node = await startFollower(settings, bank);
  let runs = 0;
  if (!isFresh) await node.copy();
  return {
    description: `${describeTideline(1)}, following ${bank.server.version}`,
    unit,
    // A first copy is made once, by code that is not optimized yet.
    ...((isFresh || which.startsWith('memory')) && { warmUp: async () => undefined }),
    run: async (seconds) => {
      if (isFresh && runs++ > 0) node = await node.stop().then(() => startFollower(settings, bank));
      return run(node, bank, seconds);
    },
    stop: async () => {
      await node.stop();
      await bank.stop();
    },
  };
};

const peer = async (settings: BenchmarkSettings, which: string): Promise<Contender> => {
  const bank = await startBank(rowsOf(settings, which));
  return {
    description: `${bank.server.version} alone`,
    run: async (seconds) =>
      which === 'grouped'
        ? timeGrouped(bank, seconds, () => bank.sql.query(GROUP_BY))
        : { value: (await bank.pgbench(...secondsFlag(seconds))).rate },
    stop: bank.stop,
  };
};

export const postgres: Benchmark = {
  name: 'postgres',
  unit: 'rows/CPU s',
  higherIsBetter: true,
  summary:
    "a node that follows pgbench's tables with an aggregate: its first copy, its changes, reads after a commit and between commits, and its memory",
  cases: Object.keys(CASES),
  onRequest: Object.keys(CASES).filter((name) => name.startsWith('memory') || name === 'copy under load'),
  peers: ['postgres', RELEASE.version],
  alone: Object.keys(CASES).filter((name) => name !== 'pgbench' && name !== 'grouped'),
  ours,
  peer,
};
