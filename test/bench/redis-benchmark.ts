import { execFile } from 'node:child_process';
import type { Sample } from './bench.js';
import { findOnPath } from './processes.js';

/** Load by Redis's own program (Debian's redis-tools): 50 connections. */
export interface RedisLoad {
  readonly port: number;
  /** A test of the program, such as `set`, or a command, in which `__rand_int__` is one of `keys` numbers. */
  readonly test: string | readonly string[];
  /** Commands that a connection sends before it reads the answers. */
  readonly pipeline: number;
  /** The number of keys that are drawn from; 0: one key. */
  readonly keys: number;
  readonly valueBytes: number;
  /** The arguments for authentication and TLS. */
  readonly login?: readonly string[];
  /** A collection that is deleted before each run and filled by `fill`. A run sends it at most `commandsMax` commands. */
  readonly collection?: { readonly key: string; readonly fill?: readonly string[]; readonly commandsMax: number };
}

const CONNECTIONS = 50;
const REQUESTS_MIN = 5_000;
/** The program's output repeats its command, which is long if it fills a collection. */
const PRINTED_BYTES_MAX = 16 * 1024 * 1024;

/** @throws (rejects) when the program is missing or a command is answered with an error */
export const runRedisBenchmark = async (load: RedisLoad, requests: number): Promise<Sample> => {
  const { port, test, pipeline, keys, valueBytes, login = [], collection } = load;
  const binary = findOnPath('redis-benchmark');
  if (!binary) throw new Error('redis-benchmark is not installed (Debian: apt-get install redis-tools)');
  const count = Math.min(Math.max(REQUESTS_MIN, Math.round(requests)), collection?.commandsMax ?? Infinity);
  const once = ['-p', port, '-n', 1, '-c', 1, '-q', ...login];
  if (collection) await run(binary, [...once, 'DEL', collection.key]);
  if (collection?.fill) await run(binary, [...once, ...collection.fill]);
  const args = ['-p', port, '-c', CONNECTIONS, '-P', pipeline, '-n', count, '-d', valueBytes, '--csv', ...login];
  if (keys > 0) args.push('-r', keys);
  args.push(...(typeof test === 'string' ? ['-t', test] : test));
  const printed = await run(binary, args);
  const fields = printed.trim().split('\n').at(-1)!.replaceAll('"', '').split(',').map(Number);
  const [, rate, , , p50Ms, , p99Ms] = fields;
  if (!(rate > 0)) throw new Error(`redis-benchmark: ${printed}`);
  return { value: rate, operations: count, p50Ms, p99Ms };
};

const run = (binary: string, args: readonly (string | number)[]): Promise<string> =>
  new Promise((resolve, reject) => {
    execFile(binary, args.map(String), { timeout: 300_000, maxBuffer: PRINTED_BYTES_MAX }, (error, stdout, stderr) => {
      if (error) reject(new Error(`redis-benchmark: ${stderr}${stdout}`, { cause: error }));
      else resolve(stdout);
    });
  });
