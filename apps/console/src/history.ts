import type { NodeHistory } from '#api';

/** The way to combine each series over nodes, topics, views or groups. The names are those of `GET /v1/history`. */
const COMBINE = {
  recordsIn: 'sum',
  recordsOut: 'sum',
  writes: 'sum',
  reads: 'sum',
  writeP50: 'highest',
  writeP99: 'highest',
  readP50: 'highest',
  readP99: 'highest',
  viewLag: 'highest',
  groupLag: 'highest',
  expiredInTopics: 'sum',
  leaders: 'sum',
  memory: 'sum',
  diskFree: 'lowest',
} as const;

export type SeriesName = keyof typeof COMBINE;

export interface Line {
  readonly name: SeriesName;
  /** The topic, view or group; undefined: all of them together. */
  readonly of?: string | undefined;
}

export interface MergedHistory {
  /** Milliseconds since 1970, ascending. */
  readonly times: readonly number[];
  /** A value for each of the times; null: no node had one. */
  values(line: Line): readonly (number | null)[];
}

const VALUES_MAX = 360;
/** One minute of values: the shortest time axis, for a node that has just started. */
const VALUES_MIN = 6;

const combined = (name: SeriesName, one: number | null, other: number): number => {
  if (one === null) return other;
  if (COMBINE[name] === 'sum') return one + other;
  return COMBINE[name] === 'highest' ? Math.max(one, other) : Math.min(one, other);
};

/** Aligns the values of several nodes by time. All nodes sample at the same interval, but not at the same moment. */
export const mergeHistories = (nodes: readonly NodeHistory[]): MergedHistory => {
  if (nodes.length === 0) return { times: [], values: () => [] };
  const [{ stepMs }] = nodes;
  const placed = nodes.map(({ at, series }) => ({ series, last: Math.floor(Date.parse(at) / stepMs) }));
  const lasts = placed.map(({ last }) => last);
  // A sum that lacks some nodes would seem to fall, so the newest and the oldest step are shown only if all nodes have them. At most one
  // step is dropped, in case a node's clock is wrong.
  const end = Math.max(Math.min(...lasts), Math.max(...lasts) - 1);
  const firsts = placed.map(({ series, last }) => last + 1 - (series[0]?.values.length ?? 0));
  const oldest = Math.min(Math.max(...firsts), Math.min(...firsts) + 1);
  const start = Math.min(end + 1 - VALUES_MIN, Math.max(end + 1 - VALUES_MAX, oldest));
  const times = Array.from({ length: end + 1 - start }, (_, i) => (start + i) * stepMs);
  return {
    times,
    values: ({ name, of }) => {
      const merged = Array<number | null>(times.length).fill(null);
      for (const { series, last } of placed)
        for (const each of series) {
          if (each.name !== name || (of !== undefined && each.of !== of)) continue;
          const first = last + 1 - each.values.length - start;
          each.values.forEach((value, i) => {
            const step = first + i;
            if (value !== null && step >= 0 && step < merged.length) merged[step] = combined(name, merged[step], value);
          });
        }
      return merged;
    },
  };
};

/** Returns the lowest value of free disk space, and the highest of any other series; null if there is no value. */
export const worstOf = (name: SeriesName, values: readonly (number | null)[]): number | null => {
  const known = values.filter((value) => value !== null);
  if (known.length === 0) return null;
  return COMBINE[name] === 'lowest' ? Math.min(...known) : Math.max(...known);
};
