/** The ids and the lag that all pages use. They are apart from the graph, which only the page Flow loads. */
import type { View } from '#api';

export const topicId = (name: string): string => `topic ${name}`;
export const viewId = (name: string): string => `view ${name}`;
export const groupId = (name: string): string => `group ${name}`;

/** Returns the offsets that a view is behind; null if no host has reported them. */
export const lagOfView = ({ state, lag, partitions = [], derived, stream }: View): number | null => {
  if (stream) return stream.lag;
  if (partitions.length === 0) return null;
  // Each partition of a derived view reports the lag of all sources, so `lag` would count it several times.
  if (!derived) return lag ?? null;
  const isFed = state !== 'halted' && derived.sources.every(({ problem }) => problem === '');
  return isFed ? derived.sources.reduce((sum, source) => sum + source.lag, 0) : null;
};
