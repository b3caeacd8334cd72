import { LEVEL_OF, TidelineError, asTerm, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import type { Configuration } from '#raft';
import { REVIVAL_TERMS } from '#replica';
import type { LogCopy, RecordInput } from '#wire';
import type { ClusterMetadata } from './metadata.js';
import { copiesIn, keptCopies } from './places.js';
import {
  LEVEL_KEY,
  groupsOf,
  nodeKey,
  recordOf,
  recordOfCluster,
  type ClusterRecord,
  type NodeRecord,
  type Place,
  type TopicEntry,
} from './records.js';
import type { ReportedCopies } from './reports.js';
import { recordOfTopic } from './topics.js';

/*
 * Decides how the cluster continues after a region is lost. Pure.
 *
 *     1  the surviving nodes isolate themselves from the lost ones                         (apps/raft-log region-recovery.ts)
 *     2  the newest copy of the metadata becomes their only voter, if most are lost
 *     3  its first record says that the lost nodes are gone, and where home is             regionLossRecords
 *     4  every surviving node applies that record, and reports its copies
 *     5  the newest copy of each partition that lost its majority becomes the only voter    revivals
 *     6  moves restore the number of copies
 */

/** Whether the voters that are left can elect a leader, and commit. */
export const canElect = (
  { voters, outgoing }: Pick<Configuration, 'voters' | 'outgoing'>,
  isLeft: (node: NodeId) => boolean,
): boolean =>
  [voters, outgoing].every((each) => each.length === 0 || each.map(nodeOfCopy).filter(isLeft).length * 2 > each.length);

/** A copy that knows no leader. */
export type OrphanedCopy = LogCopy & { readonly orphaned: NonNullable<LogCopy['orphaned']> };

export const isOrphaned = (copy: LogCopy | undefined): copy is OrphanedCopy => (copy?.orphaned ?? null) !== null;

/** The copy with the most up-to-date log, by last term and then by length. It has every entry that any of the copies has committed. */
export const newestCopy = (copies: readonly OrphanedCopy[]): OrphanedCopy | undefined =>
  copies.toSorted(
    (a, b) => b.orphaned.lastTerm - a.orphaned.lastTerm || b.endOffset - a.endOffset || a.name - b.name,
  )[0];

/** The term in which a copy is revived: beyond any term that the lost voters can reach. */
export const revivalTerm = (copies: readonly OrphanedCopy[]) =>
  asTerm(Math.max(...copies.map(({ orphaned }) => orphaned.term)) + REVIVAL_TERMS);

/** Records that mark the nodes as gone and set the home region, unless they are gone. Survivors must know level 4. Errors: `node-up`. */
export const regionLossRecords = (
  { members, topics }: ClusterMetadata,
  {
    nodes,
    home,
    configuration,
    settings,
    nowMs,
  }: {
    readonly nodes: readonly NodeId[];
    readonly home: string;
    /** The voters of the metadata. */
    readonly configuration: Configuration;
    readonly settings: ClusterRecord;
    readonly nowMs: number;
  },
): RecordInput[] => {
  // This stops a leader in the lost region that has come back from declaring itself lost.
  if (!canElect(configuration, (id) => !nodes.includes(id)))
    throw new TidelineError('node-up', 'the metadata are led in the region that is to be given up: it is not lost');
  const lost = nodes.flatMap((id) => members.nodes.get(id) ?? []).filter(({ state }) => state !== 'gone');
  if (lost.length === 0) return [];
  const left = new Set(
    [...members.nodes.values()]
      .filter(({ id, state }) => state !== 'gone' && !nodes.includes(id))
      .map((node) => node.region),
  );
  const moved = [...topics.values()].flatMap((topic) => {
    const regions = topic.regions.filter((region) => left.has(region));
    // A topic that had no other region is lost, and is not moved automatically.
    return regions.length === 0 || regions.length === topic.regions.length ? [] : [{ ...topic, regions }];
  });
  return [
    ...(members.level < LEVEL_OF.recovery ? [recordOf(LEVEL_KEY, { level: LEVEL_OF.recovery })] : []),
    ...lost.map((node) => recordOf(nodeKey(node.id), { ...node, state: 'gone', leaving: 'lost', since: nowMs })),
    recordOfCluster({ ...settings, home }),
    ...moved.map(recordOfTopic),
  ];
};

/**
 * Whether a topic can go on from logs with these counts of partitions: 0 for a log without a fence or birth, undefined for none. A missing
 * fence cannot be added once the count is published or a child is born, because a revival skips its offset.
 */
const agreesWithLogs = (topic: TopicEntry, countOf: (group: GroupId) => number | undefined): boolean => {
  const { partitions, splits, growth } = topic;
  const groups = groupsOf(topic);
  const hasStep = (group: GroupId): boolean => growth?.isFencing === true && countOf(group) === groups.length;
  return groups.every((group, i) => {
    const isParent = i < partitions.length;
    const before = isParent && splits !== undefined ? partitions.length : 0;
    return (countOf(group) ?? before) === before || (hasStep(group) && hasStep(partitions[i % partitions.length]));
  });
};

/** Returns the highest count among the usable copies of each log. */
const countsIn = (logs: readonly LogCopy[]): Map<GroupId, number> => {
  const counts = new Map<GroupId, number>();
  for (const { group, partitions = 0 } of logs.filter((copy) => !isUseless(copy)))
    counts.set(group, Math.max(partitions, counts.get(group) ?? 0));
  return counts;
};

const isLost = (node: NodeRecord | undefined): boolean => node?.leaving === 'lost';

const isUseless = (copy: LogCopy | undefined): boolean => copy?.state === 'lost' || copy?.state === 'damaged';

/**
 * New places of partitions that lost their majority with a region: the newest copy becomes the only voter, and the rest learners. A topic
 * whose logs disagree about a split is left as it is, so that it can be salvaged.
 */
export const revivals = (metadata: ClusterMetadata, reported: ReportedCopies): [GroupId, Place][] => {
  const { nodes, level } = metadata.members;
  if (![...nodes.keys()].some((id) => isLost(nodes.get(id)))) return [];
  const counts = countsIn([...reported.beats.values()].flatMap(({ logs }) => logs));
  return [...metadata.topics.values()].flatMap((topic) => {
    const found = groupsOf(topic).map((group) => revivalOf(group, metadata, reported));
    const due = found.filter((revival) => revival !== null && revival !== 'awaited');
    const places = due.map(({ newest, place }): [GroupId, Place] => [newest.group, place]);
    if (due.length === 0 || level < LEVEL_OF.splitRegions) return places;
    if (found.includes('awaited') && (topic.growth ?? topic.splits) !== undefined) return [];
    for (const { newest } of due) counts.set(newest.group, newest.partitions ?? 0);
    return agreesWithLogs(topic, (group) => counts.get(group)) ? places : [];
  });
};

/** Returns null if the partition needs no revival or has no copy for one, and `awaited` until its copies have reported. */
const revivalOf = (
  group: GroupId,
  metadata: ClusterMetadata,
  reported: ReportedCopies,
): { readonly newest: OrphanedCopy; readonly place: Place } | 'awaited' | null => {
  const { nodes } = metadata.members;
  const isLeft = (id: NodeId): boolean => nodes.get(id)?.state !== 'gone';
  const place = metadata.places.get(group);
  if (place === undefined) return null;
  const names = keptCopies(place);
  if (reported.leaders.has(group) || !names.some((name) => isLost(nodes.get(nodeOfCopy(name))))) return null;
  const left = names.filter((name) => isLeft(nodeOfCopy(name)));
  // Copies on nodes that are away are skipped. All other copies must have reported first.
  const awaited = left.filter((name) => nodes.get(nodeOfCopy(name))?.state !== 'away');
  const reports = awaited.map((name) => {
    const hasFollowed = (reported.beats.get(nodeOfCopy(name))?.metadataOffset ?? 0) >= metadata.lostAt;
    const copy = hasFollowed ? reported.log(nodeOfCopy(name), group) : undefined;
    return copy?.name === name ? copy : undefined;
  });
  if (!reports.every((copy) => isOrphaned(copy) || isUseless(copy))) return 'awaited';
  const copies = reports.filter(isOrphaned);
  const newest = newestCopy(copies);
  if (newest === undefined || canElect(newest.orphaned, isLeft)) return null;
  const far: Record<string, NodeId[]> = {};
  for (const { name } of copies.filter((copy) => copy !== newest))
    (far[nodes.get(nodeOfCopy(name))!.region] ??= []).push(name);
  const revived = { copy: newest.name, term: revivalTerm(copies) };
  const hosts = place.hosts.filter(isLeft);
  return { newest, place: { ...place, voters: [newest.name], far, hosts, move: null, revived } };
};

/** Names of partitions of which these nodes have all copies. */
export const partitionsOnlyOn = ({ partitions }: ClusterMetadata, nodes: readonly NodeId[]): string[] =>
  partitions
    .filter(({ place }) => [...place.voters, ...copiesIn(place.far)].every((name) => nodes.includes(nodeOfCopy(name))))
    .map(({ name }) => name);

/** Names of the partitions that a recovery without these nodes loses. `logs` are the copies on the other nodes. */
export const lostPartitions = (
  metadata: ClusterMetadata,
  nodes: readonly NodeId[],
  logs: readonly LogCopy[],
): string[] => {
  const { members, places, topics, partitions } = metadata;
  const isLeft = (id: NodeId): boolean => !nodes.includes(id) && members.nodes.get(id)?.state !== 'gone';
  const needsRevival = (group: GroupId): boolean =>
    !canElect({ voters: places.get(group)!.voters, outgoing: [] }, isLeft);
  const counts = countsIn(logs);
  const isTorn = (topic: TopicEntry): boolean =>
    !agreesWithLogs(topic, (group) => counts.get(group)) && groupsOf(topic).some(needsRevival);
  const torn = members.level < LEVEL_OF.splitRegions ? [] : [...topics.values()].filter(isTorn);
  const ofTorn = partitions.filter(({ topic }) => torn.includes(topic)).map(({ name }) => name);
  return [...new Set([...partitionsOnlyOn(metadata, nodes), ...ofTorn])];
};
