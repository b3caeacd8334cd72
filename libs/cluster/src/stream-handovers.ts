import { viewNameOf, viewVersionOf, type NodeId } from '#kernel';
import type { Beat, StreamHandover } from '#wire';

/** Lists the streams whose old version has given way on some nodes, each once for a pair of versions. Pure. */
export const streamHandovers = (beats: ReadonlyMap<NodeId, Beat>): StreamHandover[] => {
  const found = new Map<string, StreamHandover>();
  for (const [node, { views }] of [...beats].toSorted(([a], [b]) => a - b)) {
    for (const { name, copies } of views) {
      for (const to of new Set(copies.flatMap(({ handsOverTo }) => handsOverTo ?? []))) {
        const key = `${name} ${to}`;
        const nodes = [...(found.get(key)?.nodes ?? []), node];
        found.set(key, { view: viewNameOf(name), from: viewVersionOf(name), to, nodes });
      }
    }
  }
  return [...found.values()];
};
