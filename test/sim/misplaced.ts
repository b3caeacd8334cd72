import { META_GROUP, nodeOfCopy, type NodeId } from '#kernel';
import { regionsOf } from '#cluster';
import type { World } from './world.js';

/** Describes a misplaced copy; null if every partition has all the copies it can have, on nodes that stay, and none is moving. */
export const misplacedCopy = (world: World): string | null => {
  const controller = world.leader(META_GROUP)?.controller;
  if (!controller) return 'nobody leads the metadata';
  const { members, topics, places } = controller.metadata;
  const up = [...members.nodes.values()].filter(({ state, leaving }) => state === 'up' && leaving === null);
  for (const topic of topics.values()) {
    const { copies, partitions } = topic;
    const { voting } = regionsOf(topic, members);
    const staying = up.filter(({ region }) => voting === null || voting.includes(region));
    const mayHold = new Set(staying.map(({ id }) => id));
    const most = Math.min(copies, staying.length);
    for (const group of partitions) {
      const { voters, move } = places.get(group)!;
      const { configuration } = world.leader(group)?.group(group) ?? {};
      const text = `group ${group} has copies ${voters.join(' ')}`;
      if (move !== null) return `${text}, and is moving`;
      if (!hasSame(configuration?.voters ?? [], voters)) return `${text}, and ${configuration?.voters.join(' ')} vote`;
      // There may be no room for as many as there were.
      if (most < voters.length) continue;
      if (!voters.every((name) => mayHold.has(nodeOfCopy(name)))) return `${text}, not all on nodes that stay`;
      if (voters.length !== most - ((most + 1) % 2)) return `${text}, and could have ${most}`;
    }
  }
  return null;
};

/**
 * Describes a copy in a wrong region; null if there is none. Voters belong at home, as far as home has the nodes,
 * and every other region of a topic has exactly one copy.
 */
export const copyInWrongRegion = (world: World): string | null => {
  const { members, topics, places } = world.leader(META_GROUP)!.controller!.metadata;
  const regionOf = (name: NodeId): string => members.nodes.get(nodeOfCopy(name))?.region ?? '';
  const up = [...members.nodes.values()].filter(({ state, leaving }) => state === 'up' && leaving === null);
  for (const topic of topics.values()) {
    const { home, far, voting } = regionsOf(topic, members);
    if (home === null) continue;
    const regionsUp = new Set(up.filter(({ region }) => voting!.includes(region)).map(({ region }) => region));
    for (const group of topic.partitions) {
      const place = places.get(group)!;
      const learning = Object.values(place.far).flat();
      const { configuration } = world.leader(group)?.group(group) ?? {};
      const text = `group ${group} of ${home} has copies ${place.voters.join(' ')} and far ones ${learning.join(' ')}`;
      if (!hasSame(configuration?.learners ?? [], learning)) return `${text}, and others learn`;
      const votes = place.voters.map(regionOf);
      const isWhole = votes.every((region) => voting!.includes(region));
      const isSpread = !topic.spread || new Set(votes).size >= Math.min(votes.length, regionsUp.size);
      if (!isSpread) return `${text}: it is not spread`;
      for (const region of far) {
        const isServed = learning.some((name) => regionOf(name) === region) || votes.includes(region);
        if (!isServed && up.some((node) => node.region === region)) return `${text}: none is in ${region}`;
      }
      const stray = learning.find((name) => !far.includes(regionOf(name)) && (isWhole || regionOf(name) !== home));
      if (stray !== undefined) return `${text}: ${stray} is where the topic is not`;
      if (new Set(learning.map(regionOf)).size < learning.length) return `${text}: a region has two`;
    }
  }
  return null;
};

const hasSame = (some: readonly NodeId[], others: readonly NodeId[]): boolean =>
  some.length === others.length && some.every((name) => others.includes(name));
