import { RELEASE } from './release.js';

/** The systems that a benchmark can run in turn with Tideline, on the same work. */
export const PEER_NAMES = [
  'etcd',
  'nats',
  'redis',
  'postgres',
  'kafka',
  'kafka-unsynced',
  'db-ivm',
  'bare',
  'open',
  RELEASE.version,
] as const;
/** `open` is Tideline without users and TLS. `bare` is the least the runtime must do, by default the loop of peers/bare-node.ts. */
export type PeerName = (typeof PEER_NAMES)[number];

/** A peer's three processes, started for one run. */
export interface PeerCluster {
  readonly name: PeerName;
  /** A line for the result: the system and what it syncs. */
  readonly description: string;
  readonly httpPort: number;
  /** Process ids, the leader's first. */
  readonly pids: readonly number[];
  stop(): Promise<void>;
}

/** One run's outcome. */
export interface Sample {
  /** The result in the benchmark's unit. */
  readonly value: number;
  readonly p50Ms?: number;
  readonly p99Ms?: number;
  /** Operations that the CPU time is divided by; default: value × the time the run took. */
  readonly operations?: number;
  /** CPU microseconds per operation, by process: `servers` is the sum of leader and followers, `load` the process that measures. */
  readonly cpuUs?: Readonly<Record<string, number>>;
  /** Other figures of the run, by name and unit, e.g. `recovery s`. */
  readonly also?: Readonly<Record<string, number>>;
  /** Figures like `also` for each part of the work, such as a query. Each part is printed on its own line. */
  readonly parts?: Readonly<Record<string, Readonly<Record<string, number>>>>;
}

export interface BenchmarkSettings {
  /** How long each run measures. Benchmarks of a fixed amount of work do less of it when this is below FULL_SIZE_SECONDS. */
  readonly seconds: number;
  readonly directory: string;
  /** The rows of `growth`, `queries`, `postgres` or `kafka-follow`, in place of those of their cases, or the orders of `application`. */
  readonly rows?: number | undefined;
  /** A built checkout whose servers run instead of this one's. A benchmark that honours it lists the release among its peers. */
  readonly release?: string;
}

/** A system under measurement, Tideline or a peer. It is started once and run several times. */
export interface Contender {
  readonly description: string;
  /** The unit of a case that measures something else than its benchmark's other cases. */
  readonly unit?: string;
  run(seconds: number): Promise<Sample>;
  /** Runs before the first run that counts; a short run by default. */
  warmUp?(seconds: number): Promise<unknown>;
  stop(): Promise<void>;
}

export interface Benchmark {
  readonly name: string;
  readonly unit: string;
  /** Whether a larger value is better. */
  readonly higherIsBetter: boolean;
  readonly summary: string;
  /** Settings of the same benchmark, each measured on its own, e.g. 1 or 64 in flight. */
  readonly cases: readonly string[];
  readonly peers: readonly PeerName[];
  /** The cases that run only when `--case` names them. */
  readonly onRequest?: readonly string[];
  /** The cases that no other system can run. The last release runs them too, if it is among the peers. */
  readonly alone?: readonly string[];
  /** The cases that the last release cannot run, although it is among the peers. */
  readonly notInRelease?: readonly string[];
  /** Set if the benchmark needs a longer warm-up than the others. */
  readonly warmUpSeconds?: number;
  ours(settings: BenchmarkSettings, which: string): Promise<Contender>;
  /** Starts a peer other than the release. Returns null if it is not installed. */
  peer?(settings: BenchmarkSettings, which: string, peer: PeerName): Promise<Contender | null>;
}

/** A shorter run only shows that a benchmark works, and its figures mean nothing. */
export const FULL_SIZE_SECONDS = 3;

export const median = (values: readonly number[]): number => {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
};

/** Value at quantile q (0 … 1) of latencies in ms; sorts in place. */
export const quantile = (values: number[], q: number): number => {
  if (values.length === 0) return Number.NaN;
  values.sort((a, b) => a - b);
  return values[Math.min(values.length - 1, Math.floor(values.length * q))];
};
