import {
  KAFKA_INTAKE,
  LEVEL_OF,
  PARTITIONS_MAX,
  TidelineError,
  asGroupId,
  assertLevel,
  copyName,
  roughByteSize,
  formatDurationMs,
  isReservedName,
  nodeOfCopy,
  type GroupId,
  type NodeId,
  type TopicChanges,
} from '#kernel';
import type { Beat, RecordInput, SplitObstacle } from '#wire';
import { ClusterMetadata } from './metadata.js';
import { copiesIn, keptCopies, viewHostsOf } from './places.js';
import { isPublished } from './published-topics.js';
import { groupsOf, isBeingSplit, placeKey, recordOf, type Growth, type Place, type TopicEntry } from './records.js';
import { regionsOf } from './regions.js';
import { assertFilesFor, memoryLeftOf } from './room.js';
import { recordOfTopic } from './topics.js';

/* Which topics may gain partitions, and the records that announce or cancel that. Pure. */

export interface SplitWish {
  readonly partitions: number;
  readonly unordered?: boolean | undefined;
}

export interface SplitContext {
  readonly metadata: ClusterMetadata;
  /** The last beats of the nodes that are up. */
  readonly beats: ReadonlyMap<NodeId, Beat>;
  readonly nowMs: number;
  /** The least time between two splits of a topic. */
  readonly pauseMs: number;
}

const refusal = (message: string, details: Readonly<Record<string, unknown>> = {}): TidelineError =>
  new TidelineError('bad-request', message, { details: { parameter: 'partitions', ...details } });

const UNTIL_UPGRADED = 'until all nodes run 0.4.0 or later';

/** Returns the names of the views that nodes build from the topic's logs. */
export const viewsOf = ({ name, view, partitions }: TopicEntry, beats: ReadonlyMap<NodeId, Beat>): Set<string> => {
  const reports = [...beats.values()].flatMap(({ views }) => views);
  const ofTopic = reports.filter(({ copies }) => copies.some(({ group }) => partitions.includes(group)));
  return new Set([...(view.kind === 'map' ? [name] : []), ...ofTopic.map((report) => report.name)]);
};

/** Returns why the topic cannot be split into `count` partitions as things are, or null. */
export const obstacleTo = (
  topic: TopicEntry,
  { metadata, beats }: Pick<SplitContext, 'metadata' | 'beats'>,
  count = groupsOf(topic).length,
): string | null => {
  const { name, partitions, view } = topic;
  if (isReservedName(name)) return 'it belongs to the system';
  if (topic.intake !== undefined)
    return topic.intake === KAFKA_INTAKE
      ? 'it follows Kafka'
      : 'it follows PostgreSQL. Declare a new topic with more partitions on the same source';
  if (isPublished(topic, beats))
    return 'it is published to Kafka, where keys that change their partition would lose their order';
  if (view.kind === 'map' && name.endsWith('-changelog'))
    return 'Kafka Streams places the records of a changelog by task, not by key';
  const source = [...metadata.topics.values()].find(({ expiredTo }) => expiredTo === name);
  if (source !== undefined && metadata.members.level < LEVEL_OF.splitTargets)
    return `the expired entries of ${source.name} go to it, and could arrive twice ${UNTIL_UPGRADED}`;
  const hasFarCopies = partitions.some((group) => copiesIn(metadata.places.get(group)?.far ?? {}).length > 0);
  const { far } = regionsOf(topic, metadata.members);
  if ((hasFarCopies || (far.length > 0 && !topic.spread)) && metadata.members.level < LEVEL_OF.splitRegions)
    return `its replicas in other regions could lag behind the split ${UNTIL_UPGRADED}`;
  const reported = [...beats.values()].flatMap(({ splitObstacles = [] }) => splitObstacles);
  return reported.flatMap((each) => (each.topic === name ? (reasonOf(each, count, metadata) ?? []) : []))[0] ?? null;
};

/** Returns null if a reported obstacle does not apply to this count. */
const reasonOf = (
  { reason, dividesTopic }: SplitObstacle,
  count: number,
  { topics }: ClusterMetadata,
): string | null => {
  if (dividesTopic === undefined) return reason;
  const present = topics.get(dividesTopic)?.partitions.length;
  if (present === undefined || present % count === 0) return null;
  let needed = 2 * present;
  while (needed % count !== 0) needed += present;
  return `${reason}: first run tideline topic alter ${dividesTopic} --partitions ${needed}`;
};

const checkCount = ({ name, partitions: { length } }: TopicEntry, count: number, takesAny: boolean): void => {
  if (!Number.isInteger(count) || count > PARTITIONS_MAX)
    throw refusal(`partitions is a whole number up to ${PARTITIONS_MAX}`);
  if (count > length && (takesAny || count % length === 0)) return;
  const below = Math.max(2 * length, count - (count % length));
  const nearest = [below, ...(below < count ? [below + length] : [])].filter((each) => each <= PARTITIONS_MAX);
  const rule = count < length ? 'cannot have fewer' : 'grows only to a multiple, so that each key keeps its order';
  const way = nearest.length === 0 ? `no multiple is within ${PARTITIONS_MAX}` : `${nearest.join(' or ')} would work`;
  const copy =
    count < length
      ? '. For fewer, stop its clients, and copy it into a new topic with tideline export and tideline import'
      : '';
  throw refusal(`topic ${name} has ${length} partitions and ${rule}: ${way}${copy}`, { nearest });
};

const checkPause = ({ name, splits, isSettling }: TopicEntry, { nowMs, pauseMs }: SplitContext): void => {
  const leftMs = (splits?.at(-1)?.atMs ?? -Infinity) + pauseMs - nowMs;
  if (leftMs > 0) {
    const left = formatDurationMs(Math.ceil(leftMs / 1000) * 1000);
    throw refusal(
      `topic ${name} has just gained partitions, and clients may still use the old count: try again in ${left}`,
    );
  }
  if (isSettling)
    throw refusal(`the last split of ${name} has not settled: tideline cluster status says what it waits for`);
};

/** Each host holds the topic's views twice for a moment. Returns their bytes on this host, and the bytes that it has left. */
export const splitBytesOn = (beat: Beat, { partitions }: TopicEntry): { bytes: number; free: number } => {
  const copies = beat.views.flatMap((view) => view.copies).filter(({ group }) => partitions.includes(group));
  return { bytes: copies.reduce((sum, copy) => sum + copy.bytes, 0), free: memoryLeftOf(beat).toLimit };
};

/** Errors: `no-room` */
const checkRoom = (topic: TopicEntry, beats: ReadonlyMap<NodeId, Beat>): void => {
  for (const [node, beat] of beats) {
    const { bytes, free } = splitBytesOn(beat, topic);
    if (bytes <= free) continue;
    const sizes = `${roughByteSize(bytes)} on node ${node}, which has ${roughByteSize(free)} left for views (--memory-max)`;
    throw new TidelineError('no-room', `a split copies the views of ${topic.name}, and they take ${sizes}`, {
      details: { node, bytes, free },
    });
  }
};

/** A child begins on the nodes of its parent, whose hosts then have its share of the views. */
const placeBeside = ({ voters, far: parentFar, hosts }: Place): Place => {
  const nodes = voters.map(nodeOfCopy);
  const far: Record<string, NodeId[]> = {};
  let added = 0;
  for (const [region, names] of Object.entries(parentFar))
    far[region] = [...new Set(names.map(nodeOfCopy))].map((node) => copyName(node, ++added));
  return { first: nodes, added, voters: nodes, far, hosts, move: null };
};

const placesOfChildren = ({ partitions }: TopicEntry, count: number, { places }: ClusterMetadata): Place[] =>
  Array.from({ length: count - partitions.length }, (_, i) =>
    placeBeside(places.get(partitions[i % partitions.length])!),
  );

const announcement = (
  topic: TopicEntry,
  keys: Growth['keys'],
  places: readonly Place[],
  { nextGroup }: ClusterMetadata,
): RecordInput[] => {
  const children = places.map((_, i) => asGroupId(nextGroup + i));
  return [
    recordOfTopic({ ...topic, growth: { children, keys, isFencing: false } }),
    ...children.map((group, i) => recordOf(placeKey(group), places[i])),
  ];
};

/**
 * Returns the records that announce a split, or that cancel one if the present count is asked for. They are none if the split is announced
 * already. Errors: `bad-request`, `no-room`, `unsupported-version`, `not-ready`.
 */
export const decideSplit = (
  topic: TopicEntry,
  { partitions: count, unordered = false }: SplitWish,
  now: SplitContext,
): readonly RecordInput[] => {
  const { metadata, beats } = now;
  const { growth, ...unchanged } = topic;
  const { name, partitions } = topic;
  if (count === groupsOf(topic).length) return [];
  if (growth !== undefined) {
    if (count === partitions.length && !growth.isFencing) return [recordOfTopic(unchanged)];
    const way = growth.isFencing ? 'that can no longer be cancelled' : `ask for ${partitions.length} to cancel that`;
    throw refusal(`topic ${name} is growing to ${groupsOf(topic).length} partitions: ${way}`);
  }
  const hasViews = viewsOf(topic, beats).size > 0;
  checkCount(topic, count, unordered && !hasViews);
  const nodes = [...metadata.members.nodes.values()].filter(({ state }) => state !== 'gone');
  assertLevel({ level: metadata.members.level, nodes }, LEVEL_OF.splits, 'topics that gain partitions');
  const obstacle = obstacleTo(topic, now, count);
  if (obstacle !== null) throw refusal(`topic ${name} cannot gain partitions: ${obstacle}`);
  checkPause(topic, now);
  checkRoom(topic, beats);
  const places = placesOfChildren(topic, count, metadata);
  assertFilesFor(places, metadata.places.values(), beats);
  const keys = hasViews ? 'hashed' : count % partitions.length === 0 ? 'free' : 'unordered';
  return announcement(topic, keys, places, metadata);
};

/**
 * A parent may move away from its children after the announcement, and would then not keep the snapshots that they are built from. They are
 * still empty, so the returned records cancel the split and announce it again. They are none while that is not due.
 */
export const followParents = (topic: TopicEntry, metadata: ClusterMetadata): readonly RecordInput[] => {
  const { growth, ...unchanged } = topic;
  const { partitions } = topic;
  const { places, members } = metadata;
  if (growth === undefined || growth.isFencing || partitions.some((group) => places.get(group)!.move !== null))
    return [];
  const nodesOf = (group: GroupId): NodeId[] => {
    const place = places.get(group)!;
    return [...keptCopies(place).map(nodeOfCopy), ...viewHostsOf(place, members.nodes).hosts];
  };
  const isBeside = (child: GroupId, i: number): boolean =>
    nodesOf(child).every((node) => nodesOf(partitions[i % partitions.length]).includes(node));
  if (growth.children.every(isBeside)) return [];
  const beside = placesOfChildren(topic, groupsOf(topic).length, metadata);
  return [recordOfTopic(unchanged), ...announcement(topic, growth.keys, beside, metadata)];
};

/** Refuses settings that do not go with a split. Errors: `bad-request`, `unsupported-version`, `not-ready` */
export const checkBesideSplit = (
  topic: TopicEntry,
  { regions, spread, compact, partitions }: TopicChanges,
  { members }: ClusterMetadata,
): void => {
  const grows = topic.growth !== undefined || topic.splits !== undefined || (partitions ?? 0) > topic.partitions.length;
  if (compact === true ? grows : topic.compact === true && (partitions ?? 0) > topic.partitions.length) {
    const nodes = [...members.nodes.values()].filter(({ state }) => state !== 'gone');
    assertLevel({ level: members.level, nodes }, LEVEL_OF.compactedSplits, 'compacted topics that gain partitions');
  }
  if (isBeingSplit(topic) && (regions || typeof spread === 'boolean'))
    throw new TidelineError('bad-request', `topic ${topic.name} is gaining partitions: change its regions afterwards`);
};
