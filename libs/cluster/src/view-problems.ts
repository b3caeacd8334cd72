import { nodeOfCopy, roughByteSize, type NodeId } from '#kernel';
import type { ClusterStatus } from '#wire';
import { Findings } from './findings.js';
import type { ClusterMetadata, Partition } from './metadata.js';
import { viewHostsOf } from './places.js';
import { regionsOf } from './regions.js';
import type { ReportedCopies } from './reports.js';
import { memoryLeftOf } from './room.js';
import { obstacleTo, splitBytesOn } from './split-rules.js';
import { handoverOfMove, handoversOf, hostsWithout, type Handover } from './view-handover.js';
import { placeViews } from './view-hosts.js';

/* The status's problems with the places of views: moves that are held, views without a host, and topics that outgrow their nodes. Pure. */

type Problem = ClusterStatus['problems'][number];

/** A partition that takes this share of a node's memory is what fills it, and only a split spreads that. */
const LARGE_PARTITION_SHARE = 1 / 3;
/** The warning begins when a split would take this share of the memory that is left. */
const SPLIT_WARNING_SHARE = 2 / 3;

const heldText = ({ from, remaining, missing }: Handover, reported: ReportedCopies): string | null => {
  if (missing === null) return null;
  const { view, stuck, obstacle } = missing;
  const stays = `node ${from} stays a host for view ${view}`;
  if (obstacle !== undefined)
    return `${stays}, which no other host serves (${obstacle}): mend that, or start node ${from} without that view`;
  if (stuck === null) return null;
  if (!reported.beats.has(from))
    return `${stays}, which no other has: start it again with its data directory, or restore a backup, or give the view up: tideline cluster replace ${from}`;
  if (remaining.length === 0) return `${stays}, which has no other: start a materializer with room for it`;
  if (stuck === 'halted') return `${stays}, which has halted on the others: give them code that handles its events`;
  if (stuck === 'replaced') return `${stays}, whose new version the others lack: give them the new release`;
  // A successor's first attempt may come before it reaches the old host, and its own problem says so.
  if (stuck === 'unbuildable') return null;
  const without = hostsWithout(reported, remaining, view).join(' and ');
  return `${stays}: start node ${without} with the same --views, or node ${from} without that view`;
};

/** One problem for each node that was started without views that others have. */
const missingViewProblems = ({ beats }: ReportedCopies): Problem[] => {
  const all = [...new Set([...beats.values()].flatMap(({ viewNames = [] }) => viewNames))];
  return [...beats].flatMap(([id, { viewNames = all }]) => {
    const missing = all.filter((name) => !viewNames.includes(name));
    const detail = `node ${id} was started without views that other nodes have: ${missing.join(', ')}. Give all nodes the same --views`;
    return missing.length === 0 ? [] : [{ code: 'views-differ', detail }];
  });
};

/** Says that the partition lacks a replica which a node could keep if it had the memory, or returns null. */
const crowdedText = ({ members }: ClusterMetadata, reported: ReportedCopies, partition: Partition): string | null => {
  const { group, topic, place } = partition;
  const holders = place.voters.map(nodeOfCopy);
  const { voting } = regionsOf(topic, members);
  const usable = [...members.nodes.values()].filter(
    ({ id, holds, leaving, region }) =>
      holds.includes('log') && leaving === null && reported.beats.has(id) && (voting?.includes(region) ?? true),
  );
  const staying = holders.filter((id) => members.nodes.get(id)?.leaving === null).length;
  const most = Math.min(topic.copies, usable.length);
  const wanted = most % 2 === 0 ? most - 1 : most;
  if (place.move !== null || staying >= wanted) return null;
  const bytes = reported.mostViewBytes(group);
  const small = usable.filter(
    ({ id }) => !holders.includes(id) && memoryLeftOf(reported.beats.get(id)!).toLimit < bytes,
  );
  if (usable.length - small.length >= wanted) return null;
  return `a replica does not move, since the views do not fit on node ${small.map(({ id }) => id).join(' or ')}: raise its --memory-max, or start a larger node with --join`;
};

const hostlessText = (
  { members }: ClusterMetadata,
  reported: ReportedCopies,
  { topic, place }: Partition,
): string | null => {
  const { hosts } = viewHostsOf(place, members.nodes);
  const isThere = (id: NodeId): boolean => reported.beats.has(id) || members.nodes.get(id)?.state !== 'away';
  // A cluster of log nodes alone has no views by design, and replicas that are away have their own problem.
  const hasMaterializers = [...members.nodes.values()].some(({ holds }) => !holds.includes('log'));
  if (topic.view.kind !== 'map' || !hasMaterializers || hosts.some(isThere)) return null;
  return `no host of the view answers: start ${hosts.length > 0 ? `node ${hosts.join(' or ')}` : 'a materializer with room for it'}`;
};

/** Warns of each topic that will soon be too large to be split, or is so already. */
const largeTopicProblems = (metadata: ClusterMetadata, reported: ReportedCopies): Problem[] =>
  [...metadata.topics.values()].flatMap((topic) => {
    const { name, partitions, view, growth, isSettling } = topic;
    if (growth !== undefined || isSettling || view.maxBytes !== null || view.maxEntries !== null) return [];
    for (const [node, beat] of reported.beats) {
      const largest = Math.max(...partitions.map((group) => reported.viewBytes(node, group)));
      if (largest === 0 || largest < (beat.viewBytesMax ?? beat.memory.size) * LARGE_PARTITION_SHARE) continue;
      const { bytes, free } = splitBytesOn(beat, topic);
      if (bytes <= free * SPLIT_WARNING_SHARE || obstacleTo(topic, { metadata, beats: reported.beats }) !== null)
        continue;
      const sizes = `its views take ${roughByteSize(bytes)} on node ${node}, which has ${roughByteSize(free)} left, and a split needs as much again`;
      const split = `tideline topic alter ${name} --partitions ${4 * partitions.length}`;
      const detail =
        bytes <= free
          ? `topic ${name} will soon be too large to gain partitions: ${sizes}. If it is to outgrow one node: ${split}`
          : `topic ${name} is too large to gain partitions: ${sizes}. If it is to outgrow one node, raise --memory-max for: ${split}`;
      return [{ code: 'topic-large', detail }];
    }
    return [];
  });

export const viewProblems = (metadata: ClusterMetadata, reported: ReportedCopies): Problem[] => {
  const [hostless, held] = [new Findings(), new Findings()];
  const handovers = handoversOf(metadata, reported);
  // The leader records new hosts within a second.
  const placed = handovers.length === 0 ? null : placeViews(metadata, reported, new Set());
  for (const handover of handovers.filter(({ partition }) => !placed!.has(partition.group)))
    held.add(handover.partition.name, heldText(handover, reported));
  for (const partition of metadata.partitions) {
    const handover = handoverOfMove(metadata, reported, partition);
    held.add(
      partition.name,
      handover === null ? crowdedText(metadata, reported, partition) : heldText(handover, reported),
    );
    hostless.add(partition.name, hostlessText(metadata, reported, partition));
  }
  return [
    ...hostless.sentences.map((detail): Problem => ({ code: 'no-host', detail })),
    ...held.sentences.map((detail): Problem => ({ code: 'move-held', detail })),
    ...missingViewProblems(reported),
    ...largeTopicProblems(metadata, reported),
  ];
};
