import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import type { Sample } from './bench.js';
import { findOnPath } from './processes.js';

/**
 * The kernel passes this tracepoint for each `fsync`, `fdatasync` and write with O_DSYNC, except for a direct write that the drive
 * makes durable by itself (FUA). The drive's count of flushes would not do: it includes other processes, and concurrent flushes merge.
 */
const TRACEPOINT = 'ext4:ext4_sync_file_enter';

/** Runs `work`, and adds the syncs of these processes per operation. Without `perf`, the right to trace, or ext4, it adds nothing. */
export const countingSyncs = async (pids: readonly number[], work: () => Promise<Sample>): Promise<Sample> => {
  if (findOnPath('perf') === null) return work();
  // perf counts while its command runs. This command prints a line when it begins, and ends with its input.
  const perf = spawn('perf', ['stat', '-x,', '-e', TRACEPOINT, '-p', pids.join(), '--', 'sh', '-c', 'echo; cat']);
  const report = text(perf.stderr);
  await Promise.race([once(perf.stdout, 'data'), report]);
  const sample = await work().finally(() => perf.stdin.destroy());
  const syncs = Number(/^(\d+),/m.exec(await report)?.[1] ?? 0);
  return syncs === 0 ? sample : { ...sample, also: { ...sample.also, 'syncs/op': syncs / sample.operations! } };
};
