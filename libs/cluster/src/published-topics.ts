import { KAFKA_INTAKE, LEVEL_OF, asOffset, isReservedName, type GroupId, type NodeId, type Offset } from '#kernel';
import type { Beat, ClusterStatus } from '#wire';
import type { ClusterMetadata } from './metadata.js';
import type { TopicEntry } from './records.js';

/* The cluster's part in `--kafka-publish`: which topics are published, by which node, and what their logs keep. Pure. */

interface Reported {
  readonly metadata: ClusterMetadata;
  /** The beats of the nodes that are up. */
  readonly beats: ReadonlyMap<NodeId, Beat>;
}

/** Returns the nodes whose option names the topic, by their ids. What has come from Kafka does not go back there. */
const publishersOf = ({ name, intake }: TopicEntry, beats: Reported['beats']): NodeId[] =>
  intake === KAFKA_INTAKE || isReservedName(name)
    ? []
    : [...beats].flatMap(([id, { published }]) => (published?.topics.includes(name) ? id : [])).sort((a, b) => a - b);

export const isPublished = (topic: TopicEntry, beats: Reported['beats']): boolean =>
  topic.isPublished === true || publishersOf(topic, beats).length > 0;

/** Returns the topics whose mark changes. One node sets it, and it is cleared when all nodes are up and none names the topic. */
export const publicationChanges = ({ metadata: { topics, members }, beats }: Reported): TopicEntry[] => {
  if (members.level < LEVEL_OF.publishedTopics) return [];
  const areUp = [...members.nodes.values()].every(({ id, state }) => state === 'gone' || beats.has(id));
  return [...topics.values()].flatMap((topic) => {
    if (publishersOf(topic, beats).length > 0) return topic.isPublished ? [] : { ...topic, isPublished: true };
    return topic.isPublished && areUp ? { ...topic, isPublished: undefined } : [];
  });
};

/** Returns the topics that this node is to send. The leader of a topic's first partition comes first, since it is replaced quickly. */
export const topicsSentBy = (
  { node, published }: Beat,
  { metadata, beats }: Reported,
  leaders: ReadonlyMap<GroupId, { readonly leader: NodeId }>,
): string[] =>
  (published?.topics ?? []).filter((name) => {
    const topic = metadata.topics.get(name);
    if (!topic?.isPublished) return false;
    const nodes = publishersOf(topic, beats);
    return node === (nodes.find((id) => id === leaders.get(topic.partitions[0])?.leader) ?? nodes[0]);
  });

/** Returns the offset from which each published partition is kept. While no sender reports one, all of the log is. */
export const unpublishedFrom = ({ metadata, beats }: Reported): Map<GroupId, Offset> => {
  const needs = [...beats.values()].flatMap(({ published }) => published?.needs ?? []);
  const lowest = new Map(needs.toSorted((a, b) => b.from - a.from).map(({ group, from }) => [group, from]));
  const groups = [...metadata.topics.values()].flatMap((topic) => (isPublished(topic, beats) ? topic.partitions : []));
  return new Map(groups.map((group) => [group, lowest.get(group) ?? asOffset(1)]));
};

export const unsentProblems = ({ metadata, beats }: Reported): ClusterStatus['problems'] =>
  [...metadata.topics.values()]
    .filter((topic) => topic.isPublished && publishersOf(topic, beats).length === 0)
    .map(({ name }) => ({
      code: 'outlet-stopped',
      detail: `topic ${name} is not published: no node that is up has it in --kafka-publish. Its log is kept until the nodes that are away are back or removed`,
    }));
