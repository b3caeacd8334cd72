import {
  LEVEL_OF,
  TidelineError,
  childrenOf,
  nodeOfCopy,
  pause,
  logTimeNow,
  type Clock,
  type GroupId,
  type NodeId,
  type Scheduler,
} from '#kernel';
import type { Beat, FencePoint, RecordInput, SplitStatus, SplitStep, ViewCopy } from '#wire';
import { ClusterMetadata } from './metadata.js';
import { viewHostsOf } from './places.js';
import { groupsOf, isBeingSplit, type TopicEntry } from './records.js';
import { homeHostsAmong } from './regions.js';
import { ReportedCopies } from './reports.js';
import { standbysOf } from './split-regions.js';
import { followParents, obstacleTo, viewsOf } from './split-rules.js';
import { recordOfTopic } from './topics.js';

/*
 * The steps of a split (libs/kernel lineage.ts). Each follows from the metadata and the beats and can be repeated, so a new leader of group 0
 * continues where the previous one stopped.
 *
 *     1  announce   the topic's record lists the children's groups, which open as empty logs (split-rules.ts)
 *     2  prepare    each host copies the parents' views into shares
 *     3  fence      the record says so, and then every parent appends a fence
 *     4  begin      every child appends a birth
 *     5  publish    the record gets the new count and the fences
 *     6  settle     most hosts have snapshots from after the fences, so moves and trimming resume
 *
 * Each step up to the fifth reaches the other regions before the next one begins (split-regions.ts).
 */

const ASK_PAUSE_MS = 20;
/** A node that does not answer within this time is passed over. */
const ASK_TIMEOUT_MS = 1_000;
/** A silent region must not stop home, so a step is awaited there for this long at most. */
const REGIONS_WAIT_MS = 3_000;

interface SplitsNow {
  readonly metadata: ClusterMetadata;
  readonly beats: ReadonlyMap<NodeId, Beat>;
}

type Progress = Pick<SplitStatus, 'percent' | 'waitsFor'>;

const hostsOf = (group: GroupId, { places, members }: ClusterMetadata): readonly NodeId[] =>
  viewHostsOf(places.get(group)!, members.nodes).hosts;

const whyStopped = (copy: ViewCopy | undefined): string => {
  if (copy?.handsOverTo !== undefined) return `, which needs its version ${copy.handsOverTo} there`;
  return copy?.state === 'halted' ? ', which has halted' : '';
};

/** `waitsFor` is empty when the parents may be fenced. */
const preparation = (topic: TopicEntry, now: SplitsNow, reported: ReportedCopies): Progress => {
  const { metadata, beats } = now;
  const names = [...viewsOf(topic, beats)];
  const waits: string[] = [];
  const percents: number[] = [];
  const obstacle =
    topic.growth!.keys === 'unordered' && names.length > 0 ? `it has view ${names[0]} now` : obstacleTo(topic, now);
  if (obstacle !== null) waits.push(`an obstacle to go: ${obstacle}`);
  for (const { id, state } of metadata.members.nodes.values())
    if (state === 'up' && !beats.has(id)) waits.push(`node ${id} to report`);
  for (const [partition, group] of groupsOf(topic).entries()) {
    if (!reported.leaders.has(group)) waits.push(`a leader of partition ${partition}`);
    if (metadata.places.get(group)!.move !== null) waits.push(`the move of partition ${partition}`);
    for (const { id } of standbysOf(group, metadata)) {
      const { state = 'ready', endOffset = 0 } = reported.log(id, group) ?? {};
      if (beats.has(id) && state === 'ready' && endOffset === 0) waits.push(`node ${id} to get partition ${partition}`);
    }
  }
  for (const [partition, group] of topic.partitions.entries()) {
    const hosts = hostsOf(group, metadata).filter((id) => beats.has(id));
    if (hosts.length === 0 && names.length > 0) waits.push(`a host of partition ${partition}`);
    for (const id of hosts) {
      for (const name of names) {
        const copy = reported.view(id, name, group);
        // A projection need not be on every host.
        if (copy === undefined && name !== topic.name) continue;
        percents.push(copy?.sharedPercent ?? 0);
        if (percents.at(-1)! < 100) waits.push(`node ${id} to copy view ${name}${whyStopped(copy)}`);
      }
    }
  }
  const percent =
    percents.length === 0 ? 100 : Math.floor(percents.reduce((sum, each) => sum + each) / percents.length);
  return { percent, waitsFor: waits[0] ?? '' };
};

/** `waitsFor` is empty when most home hosts of each view and partition have a snapshot from after the fence. */
const settlement = (topic: TopicEntry, { metadata, beats }: SplitsNow, reported: ReportedCopies): Progress => {
  const { from, fences } = topic.splits!.at(-1)!;
  const silent = [...metadata.members.nodes.values()].find(({ id, state }) => state === 'up' && !beats.has(id));
  if (silent !== undefined) return { percent: 100, waitsFor: `node ${silent.id} to report` };
  for (const name of viewsOf(topic, beats)) {
    for (const [partition, group] of topic.partitions.entries()) {
      const reports = (id: NodeId): boolean => beats.get(id)?.views.some((view) => view.name === name) ?? true;
      const place = metadata.places.get(group)!;
      const near = homeHostsAmong(hostsOf(group, metadata), { topic, place }, metadata.members);
      const hosts = near.filter((id) => name === topic.name || reports(id));
      const saved = hosts.filter(
        (id) => (reported.view(id, name, group)?.snapshotOffsets[0] ?? 0) >= fences[partition % from],
      );
      if (hosts.length > 0 && 2 * saved.length <= hosts.length)
        return { percent: 100, waitsFor: `snapshots of view ${name}, partition ${partition}` };
    }
  }
  return { percent: 100, waitsFor: '' };
};

const progressOf = (topic: TopicEntry, now: SplitsNow, reported: ReportedCopies): Progress => {
  if (topic.growth === undefined) return settlement(topic, now, reported);
  if (!topic.growth.isFencing) return preparation(topic, now, reported);
  const leaderless = groupsOf(topic).findIndex((group) => !reported.leaders.has(group));
  return {
    percent: 100,
    waitsFor: leaderless < 0 ? 'the fences to be committed' : `a leader of partition ${leaderless}`,
  };
};

export const topicsBeingSplit = ({ topics }: ClusterMetadata): TopicEntry[] =>
  [...topics.values()].filter(isBeingSplit);

/** Describes the splits that have not settled. Pure. */
export const splitStatuses = (now: SplitsNow): SplitStatus[] =>
  topicsBeingSplit(now.metadata).map((topic) => ({
    topic: topic.name,
    from: topic.growth === undefined ? topic.splits!.at(-1)!.from : topic.partitions.length,
    to: groupsOf(topic).length,
    ...progressOf(topic, now, new ReportedCopies(now.beats)),
  }));

/** Returns the records that repeat step 1, begin step 3 or end step 6, where that is due. Pure. */
export const splitSteps = (now: SplitsNow): readonly RecordInput[] => {
  const topics = topicsBeingSplit(now.metadata);
  // One topic is announced at a time, since each takes the next groups.
  const again = topics.map((topic) => followParents(topic, now.metadata)).find(({ length }) => length > 0);
  if (again !== undefined) return again;
  return topics
    .filter((topic) => progressOf(topic, now, new ReportedCopies(now.beats)).waitsFor === '')
    .map(({ isSettling: _isSettling, growth, ...topic }) => {
      if (growth === undefined) return recordOfTopic(topic);
      const keys = viewsOf(topic, now.beats).size > 0 ? 'hashed' : growth.keys;
      return recordOfTopic({ ...topic, growth: { ...growth, keys, isFencing: true } });
    });
};

/** The log nodes of the cluster, as this node reaches them. */
export interface SplitNodes {
  /** @throws TidelineError when the node is not known. */
  nodeAt(id: NodeId): { split(group: GroupId, step: SplitStep): Promise<FencePoint> };
}

/** The part of the leader of group 0 that the splitter works with. */
export interface SplitLeader {
  readonly leads: boolean;
  /** @throws TidelineError `not-leader` */
  readonly nodesNow: Pick<SplitsNow, 'beats'>;
  commit(decide: () => readonly RecordInput[]): Promise<void>;
}

/** Takes steps 3 to 5 without waiting for beats, because the topic does not serve meanwhile. */
export class Splitter {
  /** The topics whose steps are being taken, by their first groups. */
  private readonly running = new Set<GroupId>();

  constructor(
    private readonly leader: SplitLeader,
    private readonly parts: {
      readonly metadata: ClusterMetadata;
      readonly nodes: SplitNodes;
      readonly clock: Clock;
      readonly scheduler: Scheduler;
    },
  ) {}

  /** Begins the steps of each topic whose record asks for them. */
  resume(): void {
    for (const topic of this.parts.metadata.topics.values()) {
      const [id] = topic.partitions;
      if (topic.growth?.isFencing !== true || this.running.has(id)) continue;
      this.running.add(id);
      // After a failure, the next upkeep or the next leader begins again.
      const ended = (): void => void this.running.delete(id);
      this.run(topic).then(ended, ended);
    }
  }

  private async run(topic: TopicEntry): Promise<void> {
    const { metadata, nodes, clock } = this.parts;
    const groups = groupsOf(topic);
    const counts = { from: topic.partitions.length, to: groups.length };
    const { offset } = metadata;
    const late = new Set<NodeId>();
    const hasRecord = (id: NodeId): boolean => (this.leader.nodesNow.beats.get(id)?.metadataOffset ?? 0) >= offset;
    await this.untilInRegions(topic.partitions, late, async (id) => hasRecord(id));
    const take = async (group: GroupId, step: SplitStep): Promise<FencePoint> => {
      const point = await this.ask(group, step);
      // Any replica answers that has committed the step.
      await this.untilInRegions([group], late, async (id) => Boolean(await nodes.nodeAt(id).split(group, step)));
      return point;
    };
    const fences = await Promise.all(
      topic.partitions.map(async (group, parent) => {
        const after = await take(group, { ...counts, after: null });
        await Promise.all(childrenOf(parent, counts).map((child) => take(groups[child], { ...counts, after })));
        return after.offset;
      }),
    );
    await this.leader.commit(() => {
      const latest = metadata.topicOf(groups[0]);
      if (latest?.growth === undefined || latest.partitions.length !== counts.from) return [];
      const { growth, ...rest } = latest;
      const { level } = metadata.members;
      const split = { ...counts, fences, atMs: logTimeNow(clock), keys: growth.keys };
      const splits = [...(rest.splits ?? []), level >= LEVEL_OF.splitTargets ? { ...split, level } : split];
      return [recordOfTopic({ ...rest, partitions: groups, splits, isSettling: true })];
    });
  }

  /** Waits until the groups' standbys in other regions have a step. One that takes too long joins `late`, and is not awaited again. */
  private async untilInRegions(
    groups: readonly GroupId[],
    late: Set<NodeId>,
    hasStep: (node: NodeId) => Promise<boolean>,
  ): Promise<void> {
    const { metadata, scheduler } = this.parts;
    const standbys = groups.flatMap((group) => standbysOf(group, metadata));
    const awaited = new Set(standbys.flatMap(({ id, state }) => (state === 'away' || late.has(id) ? [] : id)));
    const poll = async (id: NodeId): Promise<void> => {
      while (this.leader.leads && !late.has(id) && !(await hasStep(id).catch(() => false)))
        await pause(scheduler, ASK_PAUSE_MS);
    };
    const until = (id: NodeId): Promise<void> =>
      new Promise((resolve) => {
        const cancel = scheduler.after(REGIONS_WAIT_MS, () => {
          late.add(id);
          resolve();
        });
        void poll(id).then(cancel).then(resolve);
      });
    await Promise.all([...awaited].map(until));
  }

  /** Asks all voters at once until the leader among them answers. Rejects if this node stops leading or the topic is deleted. */
  private async ask(group: GroupId, step: SplitStep): Promise<FencePoint> {
    const { metadata, nodes, scheduler } = this.parts;
    const busy = new Set<NodeId>();
    return new Promise((resolve, reject) => {
      let cancel = (): void => undefined;
      const askNode = async (id: NodeId): Promise<void> => {
        busy.add(id);
        const forget = scheduler.after(ASK_TIMEOUT_MS, () => busy.delete(id));
        try {
          resolve(await nodes.nodeAt(id).split(group, step));
          cancel();
        } catch {
          // The node does not lead the group, or cannot be reached.
        }
        forget();
        busy.delete(id);
      };
      const round = (): void => {
        const place = metadata.places.get(group);
        if (!this.leader.leads || place === undefined)
          return reject(new TidelineError('not-leader', 'the split is left to another leader'));
        cancel = scheduler.after(ASK_PAUSE_MS, round);
        for (const id of place.voters.map(nodeOfCopy))
          if (!busy.has(id) && metadata.members.nodes.get(id)?.state !== 'gone') void askNode(id);
      };
      round();
    });
  }
}
