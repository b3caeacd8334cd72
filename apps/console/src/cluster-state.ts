import { computed, signal } from '@preact/signals';
import type { Cluster, Topic, View } from '#api';
import { Problem, getJson } from './api';
import { sizeText } from './display';
import { topicId } from './flow/box-figures';
import { Rates, positionsOf } from './flow/rates';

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
/** The growth of each topic's offsets per second in the last minutes, newest last. */
export const rates = signal<ReadonlyMap<string, readonly number[]>>(new Map());
/** Records not yet applied in the last minutes, by view, newest last. */
export const lags = signal<ReadonlyMap<string, readonly number[]>>(new Map());

/** The bytes on disk of each topic's partitions, each by its largest replica. Only users who may see the cluster have them. */
const partitionBytes = computed(
  (): ReadonlyMap<string, readonly number[]> =>
    new Map(
      cluster.value?.topics.map(({ name, partitions }) => [
        name,
        partitions.map(({ ends }) => Math.max(0, ...ends.map(({ bytes = 0 }) => bytes))),
      ]),
    ),
);

/** Formats the size on disk of one replica of a topic, or of one of its partitions. */
export const diskText = (topic: string, partition?: number): string => {
  const sizes = partitionBytes.value.get(topic);
  if (sizes === undefined) return '–';
  return sizeText(partition === undefined ? sizes.reduce((sum, bytes) => sum + bytes, 0) : (sizes[partition] ?? 0));
};

/** Whether the topic follows a source, and so refuses writes. */
export const isBound = (topic: string): boolean =>
  topics.value?.find(({ name }) => name === topic)?.intake !== undefined;

const POLL_MS = 2000;
/** The pause between two polls is at least this multiple of the time that a poll took. */
const POLL_PAUSE_FACTOR = 5;
const RATES_KEPT = 60;

/** The growth of the offsets of topics and views, by the id of their box in the flow. */
export const offsetRates = new Rates();

const measure = (list: readonly Topic[] | null, described: readonly View[] | null): void => {
  offsetRates.add(positionsOf(list ?? [], described ?? []), performance.now());
  rates.value = new Map(
    list?.map(({ name }) => {
      const rate = offsetRates.of(topicId(name));
      return [name, rate === null ? [] : [...(rates.value.get(name) ?? []), rate].slice(-RATES_KEPT)];
    }),
  );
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
  measure(failed.topics ? null : topics.value, failed.views ? null : views.value);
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
    if (!document.hidden) void refresh();
  });
};
