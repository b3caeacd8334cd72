import { signal } from '@preact/signals';
import { Problem, getJson } from './api';

export interface Partition {
  readonly partition: number;
  readonly leader: number;
  readonly term: number;
  readonly replicas: readonly number[];
  readonly learners: readonly number[];
  /** Null if no node answered in time. The same holds for `logStartOffset`. */
  readonly commitOffset: number | null;
  readonly logStartOffset: number | null;
}

export interface ViewSettings {
  readonly archive: boolean;
  readonly defaultTtlMs: number | null;
  readonly maxIdleMs: number | null;
  readonly maxEntries: number | null;
  readonly maxBytes: number | null;
}

export interface Topic {
  readonly name: string;
  readonly copies: number;
  readonly retention: 'state' | { readonly ms: number | null; readonly bytes: number | null };
  readonly view: ViewSettings & { readonly kind: 'map' | 'none' };
  readonly partitions: readonly Partition[];
}

export interface View {
  readonly view: string;
  readonly topic: string;
  readonly kind: 'map' | 'projection';
  readonly entries?: number;
  readonly bytes?: number;
  readonly lag?: number;
  readonly settings?: ViewSettings | null;
  readonly restoring?: readonly {
    readonly partition: number;
    readonly phase?: string;
    readonly percent?: number;
    readonly problem: string | null;
  }[];
  readonly version?: number;
  readonly state?: 'live' | 'building' | 'halted' | 'rejected';
  readonly building?: { readonly version: number; readonly percent: number; readonly etaSeconds: number | null } | null;
  readonly halted?: readonly { readonly partition: number; readonly offset: number; readonly reason: string }[];
  readonly deadLetters?: number;
  readonly rejection?: string;
}

export interface ClusterNode {
  readonly id: number;
  readonly state: string;
  readonly since: string | null;
  readonly region: string;
  readonly zone: string;
  readonly addresses: Readonly<Record<string, string>>;
  readonly leads: number;
  readonly copies: number;
  readonly viewBytes: number | null;
  readonly memory: { readonly free: number; readonly size: number } | null;
  readonly disk: { readonly free: number; readonly size: number } | null;
  readonly fullInDays: number | null;
  readonly version: string;
}

export interface Cluster {
  readonly id: string;
  /** The level that all nodes understand. */
  readonly level: number;
  readonly node: number;
  readonly nodes: readonly ClusterNode[];
  readonly topics: readonly {
    readonly name: string;
    readonly copies: number;
    readonly partitions: readonly {
      readonly partition: number;
      readonly leader: number;
      readonly replicas: readonly number[];
      readonly learners: readonly number[];
      readonly hosts: readonly number[];
      readonly ends: readonly { readonly node: number; readonly offset: number }[];
    }[];
  }[];
  readonly moves: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly from: number | null;
    readonly to: number | null;
    readonly percent: number;
  }[];
  readonly problems: readonly { readonly code: string; readonly detail: string }[];
  /** Newest first. */
  readonly events: readonly { readonly at: string; readonly code: string; readonly detail: string }[];
}

export interface Check {
  readonly name: string;
  readonly ok: boolean;
  readonly detail?: string;
}

export const topics = signal<readonly Topic[] | null>(null);
export const views = signal<readonly View[] | null>(null);
export const cluster = signal<Cluster | null>(null);
export const checks = signal<readonly Check[] | null>(null);
/** The error of each resource whose last request failed. */
export const problems = signal<Partial<Record<'topics' | 'views' | 'cluster', Problem>>>({});
/** Records per second in the last minutes, by topic, newest last. */
export const rates = signal<ReadonlyMap<string, readonly number[]>>(new Map());
/** Records not yet applied in the last minutes, by view, newest last. */
export const lags = signal<ReadonlyMap<string, readonly number[]>>(new Map());

const POLL_MS = 2000;
/** The pause between two polls is at least this multiple of the time that a poll took. */
const POLL_PAUSE_FACTOR = 5;
const RATES_KEPT = 60;

/** Returns the sum of the topic's commit offsets, or the previous sum while one of them is unknown. */
const sumOfCommitOffsets = ({ name, partitions }: Topic): number =>
  partitions.some(({ commitOffset }) => commitOffset === null)
    ? (lastSample?.offsets.get(name) ?? 0)
    : partitions.reduce((sum, { commitOffset }) => sum + commitOffset!, 0);
let lastSample: { readonly at: number; readonly offsets: ReadonlyMap<string, number> } | null = null;

const measure = (list: readonly Topic[]): void => {
  const at = performance.now();
  const offsets = new Map(list.map((topic) => [topic.name, sumOfCommitOffsets(topic)]));
  if (lastSample !== null) {
    const seconds = Math.max(0.5, (at - lastSample.at) / 1000);
    const last = lastSample.offsets;
    rates.value = new Map(
      list.map(({ name }) => {
        const rate = Math.max(0, (offsets.get(name)! - (last.get(name) ?? offsets.get(name)!)) / seconds);
        return [name, [...(rates.value.get(name) ?? []), Math.round(rate)].slice(-RATES_KEPT)];
      }),
    );
  }
  lastSample = { at, offsets };
};

/** Polls the cluster once. A resource that fails, or that the user may not read, does not affect the other resources. */
export const refresh = async (): Promise<void> => {
  const failed: { [part in keyof typeof problems.value]: Problem } = {};
  const part = async <T>(name: keyof typeof failed, take: (data: T) => void): Promise<void> => {
    try {
      take((await getJson<T>(`/v1/${name}`)).data);
    } catch (error) {
      if (error instanceof Problem) failed[name] = error;
    }
  };
  await Promise.all([
    part<{ topics: Topic[] }>('topics', (data) => {
      measure(data.topics);
      topics.value = [...data.topics].sort((a, b) => (a.name < b.name ? -1 : 1));
    }),
    part<{ views: View[] }>('views', (data) => {
      views.value = data.views;
      lags.value = new Map(
        data.views.map(({ view, lag = 0 }) => [view, [...(lags.value.get(view) ?? []), lag].slice(-RATES_KEPT)]),
      );
    }),
    part<Cluster>('cluster', (data) => (cluster.value = data)),
    fetch('./readyz?verbose')
      .then((response) => response.json())
      .then((data: { checks?: Check[] }) => (checks.value = data.checks ?? null))
      .catch(() => undefined),
  ]);
  problems.value = failed;
};

/** Polls while the tab is visible, and immediately when it becomes visible again. */
export const startPolling = (): void => {
  const run = async (): Promise<void> => {
    const began = performance.now();
    if (!document.hidden) await refresh();
    // A large or busy cluster is polled less often.
    setTimeout(() => void run(), Math.max(POLL_MS, POLL_PAUSE_FACTOR * (performance.now() - began)));
  };
  void run();
  document.addEventListener('visibilitychange', () => {
    if (document.hidden) return;
    lastSample = null;
    void refresh();
  });
};
