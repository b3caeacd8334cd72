import { useMemo } from 'preact/hooks';
import type { Cluster, NodeHistory } from '#api';
import { Problem, request } from './api';
import { cluster, problems, rates, topics, views } from './cluster-state';
import { mergeHistories } from './history';
import { useLoaded, type Loaded } from './loaded';

/** Time between two loads. Nodes sample at the same interval. */
const REFRESH_MS = 10_000;
/** Samples in a sparkline. */
const SPARKLINE_VALUES = 60;

export interface Histories {
  readonly nodes: readonly NodeHistory[];
  readonly events: Cluster['events'];
  /** Ids of the nodes that did not answer. */
  readonly missing: readonly number[];
}

/** Loads the last hour from all nodes. `query` has the parameters of `GET /v1/history`. */
const load = async (query: string, signal: AbortSignal): Promise<Histories> => {
  const askNode = async (node: string): Promise<NodeHistory> =>
    (await (await request(`/v1/history?${query}${node}`, { signal })).json()) as NodeHistory;
  // The process that answers may be a separate gateway, which is none of the nodes.
  const own = await askNode('');
  const others = (cluster.value?.nodes ?? []).filter(({ id }) => id !== own.node);
  const missing: number[] = [];
  const answers = await Promise.all(
    others.map(async ({ id, state }) => {
      try {
        if (state !== 'away') return await askNode(`&node=${id}`);
      } catch (error) {
        if (!(error instanceof Problem)) throw error;
      }
      missing.push(id);
      return null;
    }),
  );
  return {
    nodes: [own, ...answers.filter((answer) => answer !== null)],
    events: cluster.value?.events ?? [],
    missing: missing.sort((a, b) => a - b),
  };
};

/** Tells whether the user may see the cluster; false until that is known. */
export const mayMonitor = (): boolean => {
  const { cluster: problem } = problems.value;
  return problem === undefined ? cluster.value !== null : problem.code !== 'forbidden';
};

/** Keeps the nodes' samples loaded. Nothing is loaded if `query` is null, or if the user may not see the cluster. */
export const useHistories = (query: string | null): Loaded<Histories | null> => {
  const nodes = cluster.value?.nodes.map(({ id, state }) => `${id} ${state}`).join() ?? '';
  const asked = mayMonitor() ? query : null;
  return useLoaded(
    `history ${asked} ${nodes}`,
    async (signal) => (asked === null ? null : load(asked, signal)),
    REFRESH_MS,
  );
};

/**
 * Returns a function that gives a topic's records per second, newest last; the list is empty while nothing is known. They are the samples
 * of the charts, which count what clients write. A topic that the cluster itself writes to has the growth of its offsets instead, and so
 * have all topics for a user who may not see the charts.
 */
export const useRates = (): ((topic: string) => readonly number[]) => {
  const { data } = useHistories('name=recordsIn');
  const history = useMemo(() => mergeHistories(data?.nodes ?? []), [data]);
  const targets = new Set([
    ...(topics.value ?? []).map(({ expiredTo }) => expiredTo),
    ...(views.value ?? []).map(({ stream, derived }) => stream?.to ?? derived?.publishTo?.topic),
  ]);
  return (topic) =>
    !mayMonitor() || targets.has(topic)
      ? (rates.value.get(topic) ?? [])
      : history
          .values({ name: 'recordsIn', of: topic })
          .slice(-SPARKLINE_VALUES)
          .map((value) => value ?? 0);
};
