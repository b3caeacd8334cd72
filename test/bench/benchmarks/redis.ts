import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../support/free-ports.js';
import { startProcess } from '../../support/test-process.js';
import type { Benchmark, Contender, Sample } from '../bench.js';
import { findOnPath, measuringCpu, stopAll } from '../processes.js';
import { runRedisBenchmark, type RedisLoad } from '../redis-benchmark.js';
import { startTideline, TIDELINE_DESCRIPTION } from '../tideline-cluster.js';
import { RELEASE } from '../release.js';

const RESP_PORT = 3;

/** Numbers as redis-benchmark writes them. */
const NUMBERS = Array.from({ length: 10_000 }, (_, i) => String(i).padStart(12, '0'));

/** A command that changes one element of a collection of 10,000. */
const onCollection = (
  command: readonly string[],
  element: (number: string) => readonly string[],
): Omit<RedisLoad, 'port'> => ({
  test: [...command, ...element('__rand_int__')],
  pipeline: 1,
  keys: NUMBERS.length,
  valueBytes: 3,
  collection: { key: command[1], fill: [...command, ...NUMBERS.flatMap(element)], commandsMax: 20_000 },
});

const CASES: Readonly<Record<string, Omit<RedisLoad, 'port'>>> = {
  'SET, 50 connections': { test: 'set', pipeline: 1, keys: 100_000, valueBytes: 100 },
  'SET, 50 connections, 16 together': { test: 'set', pipeline: 16, keys: 100_000, valueBytes: 100 },
  'GET, 50 connections': { test: 'get', pipeline: 1, keys: 100_000, valueBytes: 100 },
  'LPUSH on one key': {
    test: 'lpush',
    pipeline: 1,
    keys: 0,
    valueBytes: 3,
    collection: { key: 'mylist', commandsMax: 100_000 },
  },
  'HSET on a key of 10,000 fields': onCollection(['HSET', 'hash'], (number) => [number, number]),
  'SADD on a key of 10,000 members': onCollection(['SADD', 'set'], (number) => [`${number}__rand_int__`]),
  'ZADD on a key of 10,000 members': onCollection(['ZADD', 'sorted'], (number) => [number, `m${number}`]),
};

/** redis-benchmark takes a number of commands, not a time, so the number is estimated from the previous run. */
const contender = (
  load: RedisLoad,
  parts: Pick<Contender, 'description' | 'stop'> & {
    readonly measured: (work: () => Promise<Sample>) => Promise<Sample>;
  },
): Contender => {
  let rate = 2_000;
  return {
    description: parts.description,
    run: async (seconds) => {
      const sample = await parts.measured(() => runRedisBenchmark(load, rate * seconds));
      rate = sample.value;
      return sample;
    },
    stop: parts.stop,
  };
};

/** Starts one Redis that syncs every write; null if Redis is not installed. */
export const startSyncedRedis = async (
  directory: string,
): Promise<{ readonly port: number; readonly pid: number; readonly stop: () => Promise<void> } | null> => {
  const binary = findOnPath('redis-server');
  if (binary === null) return null;
  const [port] = await freePorts(1);
  const dir = join(directory, 'redis');
  mkdirSync(dir, { recursive: true });
  const options = ['--port', port, '--dir', dir, '--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
  // redis-benchmark would retry for ever while the server does not listen yet.
  const { child } = await startProcess([binary, ...options.map(String)], port);
  return { port, pid: child.pid!, stop: () => stopAll([child]) };
};

const startRedis = async (directory: string, which: string): Promise<Contender | null> => {
  const server = await startSyncedRedis(directory);
  if (server === null) return null;
  const { port, pid, stop } = server;
  return contender(
    { ...CASES[which], port },
    { description: 'Redis ×1, synced', measured: (work) => measuringCpu([pid], work), stop },
  );
};

export const redis: Benchmark = {
  name: 'redis',
  unit: 'commands/s',
  higherIsBetter: true,
  summary:
    "commands of Redis's own benchmark at the leader's Redis port; a Redis has one copy, and syncs each write too",
  cases: Object.keys(CASES),
  peers: ['redis', RELEASE.version],
  ours: async ({ directory, release }, which) => {
    const cluster = await startTideline(directory, { release });
    const port = (await cluster.leaderHttpPort('default')) + RESP_PORT;
    return contender(
      { ...CASES[which], port },
      { description: TIDELINE_DESCRIPTION, measured: (work) => cluster.measured(work), stop: () => cluster.stop() },
    );
  },
  peer: ({ directory }, which) => startRedis(directory, which),
};
