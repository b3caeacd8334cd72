import { LEVEL_OF, type GroupId } from '#kernel';
import { topicIdOf, type ClusterMap } from './cluster-map.js';
import type { PlacedTransaction } from './command-log.js';
import type { LeaderCalls } from './leader-calls.js';

const LISTING_TIMEOUT_MS = 1_000;

type Place = Pick<PlacedTransaction, 'topic' | 'topicId' | 'partition'>;

const placesIn = (map: ClusterMap): ReadonlyMap<GroupId, Place> => {
  const { clusterId, topics } = map.current;
  const found = new Map<GroupId, Place>();
  for (const { name: topic, partitions } of topics) {
    const topicId = topicIdOf(clusterId, partitions[0].group);
    for (const [partition, { group }] of partitions.entries()) found.set(group, { topic, topicId, partition });
  }
  return found;
};

/** Asks each log node about the partitions that it leads. A node that does not answer is left out. */
export const listOpenTransactions = async (calls: LeaderCalls, map: ClusterMap): Promise<PlacedTransaction[]> => {
  if (map.current.level < LEVEL_OF.transactions) return [];
  const answers = await Promise.allSettled(
    map.logNodes.map((node) => calls.within(LISTING_TIMEOUT_MS, node.openTransactions())),
  );
  const listed = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []));
  if (listed.length === 0) return [];
  // A deposed leader may list what its successor lists.
  const distinct = new Map(listed.map((open) => [`${open.group}/${open.producerId}/${open.number}`, open]));
  const placeOf = placesIn(map);
  return [...distinct.values()].flatMap(({ group, ...open }) => {
    const place = placeOf.get(group);
    return place === undefined ? [] : [{ ...place, ...open }];
  });
};
