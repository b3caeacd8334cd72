import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Benchmark, BenchmarkSettings, Contender, PeerName, Sample } from './bench.js';
import { RELEASE, builtRelease } from './release.js';
import { resultOf, type CaseResult } from './result.js';

export interface CaseOptions {
  readonly vs: PeerName | null;
  readonly warmUpSeconds: number;
  /** Default: `warmUpSeconds`. A peer that compiles nothing while it runs needs less. */
  readonly peerWarmUpSeconds?: number;
  readonly seconds: number;
  readonly runs: number;
  readonly rows?: number | undefined;
  readonly profileTo: string | null;
}

/** Servers that are started meanwhile write profiles. */
const profiled = async <T>(directory: string | null, start: () => Promise<T>): Promise<T> => {
  if (directory === null) return start();
  const profiler = new URL('profiler.js', import.meta.url).href;
  const { NODE_OPTIONS } = process.env;
  process.env['BENCH_PROFILE_DIR'] = resolve(directory);
  process.env['NODE_OPTIONS'] = `${NODE_OPTIONS ?? ''} --import=${profiler}`;
  try {
    return await start();
  } finally {
    process.env['NODE_OPTIONS'] = NODE_OPTIONS ?? '';
    // A peer may be ours as well, and loads no profiler.
    delete process.env['BENCH_PROFILE_DIR'];
  }
};

const startPeer = async (
  benchmark: Benchmark,
  settings: BenchmarkSettings,
  which: string,
  name: PeerName,
): Promise<Contender | null> => {
  if (name === RELEASE.version) {
    const released = await benchmark.ours({ ...settings, release: builtRelease() }, which);
    return { ...released, description: `${released.description}, ${name}` };
  }
  const peer = (await benchmark.peer?.(settings, which, name)) ?? null;
  if (peer === null)
    console.error(
      `${name} is not installed here or does not do this: ${benchmark.name} ${which} is measured without it`,
    );
  return peer;
};

const warmUp = (contender: Contender, seconds: number): Promise<unknown> =>
  contender.warmUp?.(seconds) ?? contender.run(seconds);

let stopRunning: () => Promise<void> = () => Promise.resolve();

/** Stops the processes of the case that is running, by their ids. */
export const stopCase = (): Promise<void> => stopRunning();

/** Starts Tideline and its peer, warms both up, and runs them in turn. */
export const runCase = async (
  benchmark: Benchmark,
  which: string,
  { vs, warmUpSeconds, peerWarmUpSeconds = warmUpSeconds, seconds, runs, rows, profileTo }: CaseOptions,
): Promise<CaseResult> => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-bench-'));
  const settings = { seconds, directory, rows };
  const started: Contender[] = [];
  stopRunning = async () => {
    await Promise.all(started.splice(0).map((contender) => contender.stop()));
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    const ours = await profiled(profileTo, () => benchmark.ours(settings, which));
    started.push(ours);
    const peer = vs && (await startPeer(benchmark, settings, which, vs));
    if (peer) started.push(peer);
    await warmUp(ours, warmUpSeconds);
    if (peer) await warmUp(peer, peerWarmUpSeconds);
    const pairs: { ours: Sample; peer: Sample | null }[] = [];
    for (let i = 0; i < runs; i++)
      pairs.push({ ours: await ours.run(seconds), peer: peer ? await peer.run(seconds) : null });
    return resultOf(benchmark, which, { ours, peer, peerName: vs }, pairs);
  } finally {
    await stopCase();
  }
};
