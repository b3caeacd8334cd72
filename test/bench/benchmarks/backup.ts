import { execFileSync, spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { TidelineClient } from '#client';
import { TIDELINE } from '../../support/command-line.js';
import { FULL_SIZE_SECONDS, type Benchmark, type Sample } from '../bench.js';
import { residentBytes } from '../processes.js';
import { describeTideline, startTideline } from '../tideline-cluster.js';

const MIB = 1024 * 1024;
const PARTITIONS = 4;
const BATCH = Array.from({ length: 1000 }, () => ({ value: Buffer.alloc(1000, 'v') }));
/** The log has this many batches of a megabyte for each second of `--seconds`, and a few in a run that only tries the benchmark. */
const BATCHES_PER_SECOND = 400;
const BATCHES_MIN = 16;

/** Runs a command of the command line. Resolves with its seconds, and the most memory that it was seen to have. */
const timed = (args: readonly string[]): Promise<{ readonly seconds: number; readonly peakBytes: number }> =>
  new Promise((resolve, reject) => {
    const startedMs = performance.now();
    const child = spawn(process.execPath, [TIDELINE, ...args], { stdio: 'ignore' });
    let peakBytes = 0;
    const sampling = setInterval(() => (peakBytes = Math.max(peakBytes, residentBytes(child.pid!))), 50);
    child.once('exit', (code) => {
      clearInterval(sampling);
      if (code === 0) resolve({ seconds: (performance.now() - startedMs) / 1000, peakBytes });
      else reject(new Error(`tideline ${args.join(' ')} ended with ${code}`));
    });
  });

/** Returns the seconds that a durable copy of a folder takes. */
const copySeconds = (from: string, to: string): number => {
  const startedMs = performance.now();
  execFileSync('cp', ['-r', '--reflink=never', from, to]);
  execFileSync('find', [to, '-type', 'f', '-exec', 'sync', '{}', '+']);
  return (performance.now() - startedMs) / 1000;
};

export const backup: Benchmark = {
  name: 'backup',
  unit: 'MB/s',
  higherIsBetter: true,
  summary:
    "a whole backup of one node, its restore, and `cp` with `sync` of the backup's files, each with its process's start",
  cases: ['batches of 1 MB'],
  peers: [],
  ours: async ({ directory, seconds }) => {
    const cluster = await startTideline(directory, { nodes: 1 });
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
    await client.createTopic('events', { partitions: PARTITIONS, view: { kind: 'none' } });
    const batches = seconds < FULL_SIZE_SECONDS ? BATCHES_MIN : seconds * BATCHES_PER_SECOND;
    const fill = async (partition: number): Promise<void> => {
      for (let n = partition; n < batches; n += PARTITIONS) await client.append('events', BATCH, { partition });
    };
    await Promise.all(Array.from({ length: PARTITIONS }, (_, partition) => fill(partition)));
    await client.close();
    const [folder, restored, copied] = ['backup', 'restored', 'copied'].map((name) => join(directory, name));
    const run = async (): Promise<Sample> => {
      const taken = await timed(['backup', folder, '--address', cluster.addresses[0]]);
      const copy = copySeconds(folder, copied);
      rmSync(copied, { recursive: true });
      const written = await timed(['restore', folder, '--data-dir', restored]);
      for (const path of [folder, restored]) rmSync(path, { recursive: true });
      const also = {
        'restore MB/s': batches / written.seconds,
        'copy MB/s': batches / copy,
        'backup MiB resident': taken.peakBytes / MIB,
        'restore MiB resident': written.peakBytes / MIB,
      };
      return { value: batches / taken.seconds, also };
    };
    return { description: describeTideline(1), run, warmUp: () => Promise.resolve(), stop: () => cluster.stop() };
  },
};
