import type { TopicPartitions } from '#kafka';

export interface Subscriber {
  readonly id: string;
  /** Static members are sorted by this id, so they keep their partitions across restarts. */
  readonly instanceId: string | null;
  readonly topics: readonly string[];
}

/** The name of this assignment strategy in Kafka's clients. */
export const RANGE = 'range';

/** Divides each topic's partitions among its subscribers in equal ranges. The first ranges take the remainder. */
export const rangesOf = (
  subscribers: readonly Subscriber[],
  partitionsOf: (topic: string) => number,
): ReadonlyMap<string, readonly TopicPartitions[]> => {
  const nameOf = ({ id, instanceId }: Subscriber): string => instanceId ?? id;
  const sorted = subscribers.toSorted((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
  const assigned = new Map<string, TopicPartitions[]>(subscribers.map(({ id }) => [id, []]));
  for (const topic of new Set(subscribers.flatMap(({ topics }) => topics))) {
    const wanting = sorted.filter(({ topics }) => topics.includes(topic));
    const count = partitionsOf(topic);
    for (const [i, { id }] of wanting.entries()) {
      const length = Math.floor(count / wanting.length);
      const longer = count % wanting.length;
      const from = i * length + Math.min(i, longer);
      const partitions = Array.from({ length: i < longer ? length + 1 : length }, (_, n) => from + n);
      if (partitions.length > 0) assigned.get(id)!.push({ topic, partitions });
    }
  }
  return assigned;
};
