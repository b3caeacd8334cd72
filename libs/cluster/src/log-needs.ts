import {
  CLEANUP_POLICY,
  policiesOf,
  allowsTrimming,
  asOffset,
  partitionBytesOf,
  segmentAgeMsOf,
  type GroupId,
  type NodeId,
  type Offset,
} from '#kernel';
import type { ReplicaNode } from '#replica';
import type { Beat, LogCopy } from '#wire';
import type { ClusterMetadata, Members } from './metadata.js';
import { viewHostsAfter, viewHostsOf } from './places.js';
import { unpublishedFrom } from './published-topics.js';
import { groupsOf, type TopicEntry } from './records.js';
import { homeHostsAmong } from './regions.js';
import { ReportedCopies, type Reports } from './reports.js';

/** The longest time for which a full disk, a halted view or a silent node keeps a log from being trimmed. */
export const STUCK_HOLD_MS = 7 * 24 * 3_600_000;

/** A member of the cluster, as the leader of group 0 knows it. */
export interface MemberReport {
  readonly id: NodeId;
  /** When the node's last beat arrived, by the leader's clock; null while the node is up. */
  readonly awaySinceMs: number | null;
  /** null: the node has not reported to this leader yet. */
  readonly beat: Beat | null;
}

/** A partition with the hosts of its views. */
interface NeededLog {
  readonly group: GroupId;
  /** Name of the map view of its topic; null: the topic has none. */
  readonly mapView: string | null;
  /** True if the map view's snapshots count only once they are converted, because readers rely on the topic for every key's record. */
  readonly keepsKeys?: boolean;
  readonly hosts: readonly NodeId[];
  /** The hosts when the partition's move is done; the same while no copy moves. */
  readonly hostsAfter: readonly NodeId[];
}

export interface LogNeed {
  /** Everything before this offset may be trimmed, as far as the topic's retention allows. */
  readonly from: Offset;
  /** Why the log is not trimmed further, if the cause does not resolve itself; otherwise null. */
  readonly heldBy: string | null;
}

/** A copy or a view that needs the log. */
interface Holder {
  readonly from: number;
  /** Why the holder is not advancing; null if it advances by itself. */
  readonly stuck: string | null;
}

/**
 * Computes from which offset on the copies and views of a partition need its log:
 *
 *     each copy that is up, or away for less than `replaceAfterMs`    the end of its log
 *     each view with several hosts                                    the offset that a majority of home hosts' snapshots have reached
 *     each view with one host                                         the older of its two snapshots
 *     either of these, while copies move                              the lower of the old and the new hosts' offsets
 *     each view that is being built, or has halted                    its position
 *     the map view of a topic that has become compacted                all of the log, until it is rebuilt and has a snapshot
 *     the outlet of a topic that is published to Kafka                its position, for any length of time
 *
 * Each node applies the topic's retention itself, see `trimLogs`. Trimmed records survive only in snapshots.
 */
export class LogNeeds {
  /** When each holder was first seen to be stuck, by partition and reason. */
  private stuckSinceMs = new Map<string, number>();

  /** Computes the needs from the metadata and the nodes' reports. */
  follow(metadata: ClusterMetadata, reports: Reports, nowMs: number): Map<GroupId, LogNeed> {
    const { replaceAfterMs } = metadata.members.cluster;
    const needs = this.update(neededLogs(metadata), memberReports(metadata.members, reports), {
      nowMs,
      replaceAfterMs,
    });
    // A child's views are built from its parent's log until they have snapshots, and again when the topic becomes compacted.
    const beats = reports.beats(metadata.members);
    for (const topic of metadata.topics.values())
      if (topic.isSettling || topic.growth?.isFencing || awaitsConversion(topic, beats))
        for (const group of groupsOf(topic)) needs.set(group, { from: asOffset(1), heldBy: null });
    for (const [group, from] of unpublishedFrom({ metadata, beats }))
      if (from < (needs.get(group)?.from ?? 0)) needs.set(group, { from, heldBy: null });
    return needs;
  }

  /** `replaceAfterMs` is 0 if nodes that are away are never replaced. */
  update(
    logs: readonly NeededLog[],
    members: readonly MemberReport[],
    { nowMs, replaceAfterMs }: { readonly nowMs: number; readonly replaceAfterMs: number },
  ): Map<GroupId, LogNeed> {
    const copies = new ReportedCopies(new Map(members.flatMap(({ id, beat }) => (beat === null ? [] : [[id, beat]]))));
    const before = this.stuckSinceMs;
    this.stuckSinceMs = new Map();
    const isGivenUp = (group: GroupId, { from, stuck }: Holder): boolean => {
      if (stuck === null) return false;
      const key = `${group} ${from} ${stuck}`;
      const since = before.get(key) ?? nowMs;
      this.stuckSinceMs.set(key, since);
      return nowMs - since >= STUCK_HOLD_MS;
    };
    const needs = new Map<GroupId, LogNeed>();
    for (const log of logs) {
      const holders = [
        ...members.flatMap((member) =>
          copyHolders(member, copies.log(member.id, log.group), { nowMs, replaceAfterMs }),
        ),
        ...viewHolders(log, members, copies),
      ].filter((holder) => !isGivenUp(log.group, holder));
      const lowest = holders.reduce((least, holder) => (holder.from < least.from ? holder : least), holders[0]);
      needs.set(log.group, { from: asOffset(lowest?.from ?? 1), heldBy: lowest?.stuck ?? null });
    }
    return needs;
  }
}

/** Whether a host has yet to rebuild a partition of a split topic for its compaction. */
const awaitsConversion = ({ name, compact, splits }: TopicEntry, beats: ReadonlyMap<NodeId, Beat>): boolean =>
  compact === true &&
  splits !== undefined &&
  [...beats.values()].some(({ views }) =>
    views.some(
      (view) => view.name === name && view.copies.some((copy) => copy.state !== 'halted' && !copy.isConverted),
    ),
  );

/** A topic that may yet become compacted counts too, so that no answer from before that change lets its new history be trimmed. */
const keepsKeys = ({ compact, retention, configs }: TopicEntry): boolean =>
  compact === true || (!allowsTrimming(retention) && !policiesOf(configs?.[CLEANUP_POLICY] ?? '').includes('delete'));

const neededLogs = ({ partitions, members }: ClusterMetadata): NeededLog[] =>
  partitions.map(({ group, topic, place }) => {
    const countedOf = (hosts: readonly NodeId[]): readonly NodeId[] => homeHostsAmong(hosts, { topic, place }, members);
    return {
      group,
      mapView: topic.view.kind === 'map' ? topic.name : null,
      keepsKeys: keepsKeys(topic),
      hosts: countedOf(viewHostsOf(place, members.nodes).hosts),
      hostsAfter: countedOf(viewHostsAfter(place, members.nodes)),
    };
  });

const memberReports = ({ nodes }: Members, reports: Reports): MemberReport[] =>
  [...nodes.values()]
    .filter(({ state }) => state !== 'gone')
    .map(({ id, directory }) => ({
      id,
      awaySinceMs: reports.isAway(directory) ? reports.silentSinceMs(directory) : null,
      beat: reports.beatOf(directory),
    }));

const copyHolders = (
  { id, awaySinceMs, beat }: MemberReport,
  log: LogCopy | undefined,
  { nowMs, replaceAfterMs }: { readonly nowMs: number; readonly replaceAfterMs: number },
): Holder[] => {
  // The node's copies and views are not known.
  if (beat === null) return [{ from: 1, stuck: `node ${id} has not reported yet` }];
  if (log === undefined || log.state === 'lost') return [];
  const from = log.endOffset + 1;
  if (awaySinceMs === null) return [{ from, stuck: log.state === 'full' ? `the disk of node ${id} is full` : null }];
  if (replaceAfterMs === 0) return [{ from, stuck: `node ${id} is away` }];
  return nowMs - awaySinceMs >= replaceAfterMs ? [] : [{ from, stuck: null }];
};

const viewHolders = (log: NeededLog, members: readonly MemberReport[], copies: ReportedCopies): Holder[] => {
  const { group, mapView } = log;
  const [hosts, hostsAfter] = [log.hosts, log.hostsAfter].map((ids) => members.filter(({ id }) => ids.includes(id)));
  const names = new Set(hosts.flatMap(({ beat }) => beat?.views.map(({ name }) => name) ?? []));
  if (mapView !== null) names.add(mapView);
  return [...names].flatMap((name): Holder[] => {
    // The view belongs to another topic.
    if (name !== mapView && members.every(({ id }) => copies.view(id, name, group) === undefined)) return [];
    const snapshotsOf = ({ id }: MemberReport): readonly Offset[] => {
      const { snapshotOffsets = [], isConverted = false } = copies.view(id, name, group) ?? {};
      return name === mapView && log.keepsKeys === true && !isConverted ? [] : snapshotOffsets;
    };
    const holders = [hosts, hostsAfter].map((each): Holder => ({
      from: snapshotsReach(each.map(snapshotsOf)) + 1,
      stuck: null,
    }));
    // A node that hosts the view only when a move is done builds it now.
    for (const { id, awaySinceMs } of members) {
      const copy = copies.view(id, name, group);
      const has = copy?.handsOverTo === undefined ? 'has halted' : `has given way to version ${copy.handsOverTo}`;
      if (copy?.state === 'halted') holders.push({ from: copy.offset + 1, stuck: `view ${name} on node ${id} ${has}` });
      else if (copy?.state === 'building' && awaySinceMs === null) holders.push({ from: copy.offset + 1, stuck: null });
    }
    return holders;
  });
};

/** Offset up to which a view survives the loss of one host's disk without its log. Each host's snapshots are given newest first. */
const snapshotsReach = (hosts: readonly (readonly Offset[])[]): number => {
  if (hosts.length <= 1) return hosts[0]?.[1] ?? 0;
  const newest = hosts.map(([offset = 0]) => offset).sort((a, b) => b - a);
  return newest[newest.length >> 1];
};

/* ---- trimming ---- */

/** The most segments sealed in one call. Topics that were created together come due together, and a seal takes several synced writes. */
const CLOSED_AT_ONCE_MAX = 8;
/** The least age at which a segment is sealed for its deleted records, so that frequent deletions make few files. */
const DELETED_SEGMENT_AGE_MS = 5_000;

/**
 * Trims this node's logs by whole segments, keeping what is needed and what the topic's retention keeps. It is called once a second.
 * `neededFrom` comes with the answer to a beat. A stale answer is safe, since these offsets only rise.
 */
export const trimLogs = (
  node: ReplicaNode,
  topics: Iterable<Pick<TopicEntry, 'partitions' | 'retention' | 'splits' | 'configs'>>,
  neededFrom: ReadonlyMap<GroupId, Offset>,
): void => {
  let closed = 0;
  for (const { partitions, retention, splits = [], configs } of topics) {
    const dividingSplits = partitionBytesOf(configs) === null ? splits : [];
    for (const [partition, id] of partitions.entries()) {
      const group = node.group(id);
      const needed = neededFrom.get(id);
      if (group === undefined || needed === undefined) continue;
      const { deletableBefore } = group.checkpoints;
      if (deletableBefore === 0 && !allowsTrimming(retention)) continue;
      // Deleted records in the only segment can leave the disk once that segment is sealed.
      const isSealDue = deletableBefore > 0 && group.log.oldestSegmentEnd === null;
      const segmentAgeMs = isSealDue ? DELETED_SEGMENT_AGE_MS : segmentAgeMsOf(retention);
      if (segmentAgeMs !== null && closed < CLOSED_AT_ONCE_MAX && group.closeSegmentAfter(segmentAgeMs)) closed++;
      if (retention === 'state') group.trimBefore(needed);
      else {
        const retainedAmong = (count: number): Offset =>
          group.retainedFrom({
            ageMs: retention.ms,
            bytes: retention.bytes === null ? null : Math.floor(retention.bytes / count),
          });
        // Segments from before a fence keep the allowance that they had, or a split would delete most of the history at once.
        const earlier = dividingSplits.find(
          ({ from, fences }) => partition < from && retainedAmong(from) <= fences[partition],
        );
        const retained = retainedAmong(earlier?.from ?? partitions.length);
        group.trimBefore(asOffset(Math.min(needed, Math.max(retained, deletableBefore))));
      }
    }
  }
};
