/**
 * This file is loaded with `--import` into a server whose memory and turns a benchmark reads. Each connection to the socket BENCH_GAUGE
 * gets one `Reading` as JSON. At its exit, the server writes a `LastReading` to a file with the socket's path and `.last`.
 */
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isMainThread } from 'node:worker_threads';
import { CounterFile } from './longest-turn.js';

export interface Reading {
  /** The most CPU time of the main thread in one turn since the last reading. It may be too high by TICK_MS. */
  readonly longestTurnMs: number;
  /** Bytes after a full collection. */
  readonly heapBytes: number;
  readonly bufferBytes: number;
}

export interface LastReading extends Pick<Reading, 'longestTurnMs'> {
  /** The CPU time of the process since its start. */
  readonly cpuSeconds: number;
}

const TICK_MS = 5;
/** Buffers are freed only by a collection after the one that found them unreachable. */
const COLLECTIONS = 3;

const serve = (path: string): void => {
  const schedule = CounterFile.open(`/proc/self/task/${process.pid}/schedstat`);
  const ranMs = (): number => (schedule?.read().number(0) ?? 0) / 1e6;
  let lastMs: number | null = null;
  let longestTurnMs = 0;
  const tick = (): void => {
    // Turns count once the server listens, so that loading the program does not.
    if (lastMs === null && !process.getActiveResourcesInfo().includes('TCPServerWrap')) return;
    const nowMs = ranMs();
    longestTurnMs = Math.max(longestTurnMs, nowMs - (lastMs ?? nowMs));
    lastMs = nowMs;
  };
  const read = (): Reading => {
    tick();
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc') as () => void;
    for (let i = 0; i < COLLECTIONS; i++) collect();
    const { heapUsed, external } = process.memoryUsage();
    const reading = { longestTurnMs, heapBytes: heapUsed, bufferBytes: external };
    longestTurnMs = 0;
    lastMs = ranMs();
    return reading;
  };
  process.once('exit', () => {
    tick();
    const { user, system } = process.cpuUsage();
    const last: LastReading = { longestTurnMs, cpuSeconds: (user + system) / 1e6 };
    writeFileSync(`${path}.last`, JSON.stringify(last));
  });
  setInterval(tick, TICK_MS).unref();
  createServer((socket) => socket.end(JSON.stringify(read())))
    .listen(path)
    .unref();
};

const path = process.env['BENCH_GAUGE'];
// The server's own child processes inherit the environment.
delete process.env['BENCH_GAUGE'];
if (path !== undefined && isMainThread) serve(path);
