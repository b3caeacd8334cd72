import type { GroupProgress, GroupSummary, PartitionProgress } from '#api';
import type { GroupCalls } from '#command-log';
import {
  GROUPS_TOPIC,
  NO_NODE,
  TidelineError,
  asOffset,
  firstOffsetOf,
  waitAtMost,
  type Offset,
  type ClusterProblem,
} from '#kernel';
import { GroupCoordinator, type GroupRecord, type StoredGroup } from '#groups';
import type { FailureReport } from '#wire';
import { SYSTEM_USER, type User } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayLimits } from '../service/gateway-options.js';
import type { RecordReader } from '../service/records/record-reader.js';
import type { RecordsEnd } from '../service/records/records-end.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { AddedPartitions } from './added-partitions.js';
import { assignedTo } from './assignments.js';
import { GroupLeadership, type LeadershipParts } from './group-leadership.js';
import { GroupOffsets, positionOf, type TopicOffset, type TopicPartition } from './group-offsets.js';
import { GroupRetention } from './group-retention.js';
import { HeldChildren } from './held-children.js';
import { ReplayQueue } from './replay-queue.js';
import { Setbacks, type Setback } from './setbacks.js';
import { problemsOf, stillHolds, stuckMembersOf } from './stuck-partitions.js';
import { ViewGroupStore, partitionName } from './view-group-store.js';
import { TopicConsumers, type MemberCalls } from './topic-consumers.js';

export interface GroupsParts extends LeadershipParts {
  readonly topics: TopicDirectory;
  readonly records: RecordReader;
  readonly recordsEnd: RecordsEnd;
  readonly level: ClusterLevel;
  readonly limits: GatewayLimits;
  /** Undefined if the log is not a Tideline cluster. */
  readonly calls: GroupCalls | undefined;
}

const GROUP_NAME_BYTES_MAX = 255;
/** The longest time that the cluster's status waits for the groups. */
const PROBLEMS_WAIT_MS = 2_000;

/** The start and the end of each partition that a request has asked for, by `TOPIC/PARTITION`. */
type Extents = Map<string, Promise<readonly [start: number, end: Offset | null]>>;

/**
 * The consumer group service. A user may use a group if it may read a topic of the group's name.
 * Descriptions come from the store, so any gateway can serve them. Members' calls go to the coordinator.
 */
export class Groups {
  readonly offsets: GroupOffsets;
  readonly store: ViewGroupStore;
  readonly setbacks: Setbacks;
  readonly replays: ReplayQueue;
  readonly leadership: GroupLeadership;
  /** Null if the log is not a Tideline cluster. */
  readonly coordinator: GroupCoordinator | null = null;
  /** Takes the members' `sync` calls in the coordinator's place. Null if there is no coordinator. */
  readonly added: AddedPartitions | null = null;
  readonly children: HeldChildren;
  /** The coordinator's side of members' calls. Null if there is no coordinator. */
  readonly consumers: MemberCalls | null = null;
  private readonly retention: GroupRetention;
  private knownProblems: readonly ClusterProblem[] = [];

  constructor(private readonly parts: GroupsParts) {
    const { system, topics, level, limits, time, calls } = parts;
    this.store = new ViewGroupStore(system, level);
    this.offsets = new GroupOffsets(this.store, topics);
    this.replays = new ReplayQueue(system);
    this.setbacks = new Setbacks(parts, this.replays);
    this.children = new HeldChildren(parts.records);
    const leadership = (this.leadership = new GroupLeadership(parts));
    const retention = (this.retention = new GroupRetention({ system, store: this.store, leadership, limits, time }));
    if (calls === undefined) return;
    retention.start();
    this.coordinator = new GroupCoordinator({ store: this.store, leadership, time });
    const coordinating = { ...parts, coordinator: this.coordinator, offsets: this.offsets };
    this.added = new AddedPartitions(coordinating);
    this.consumers = new TopicConsumers({ ...coordinating, retention, added: this.added, children: this.children });
  }

  /** @throws TidelineError `forbidden` · `bad-request` */
  allow(user: User, group: string): void {
    if (group === '' || Buffer.byteLength(group) > GROUP_NAME_BYTES_MAX)
      throw new TidelineError('bad-request', `the name of a group has 1 to ${GROUP_NAME_BYTES_MAX} bytes`);
    user.allowAll('read', group);
  }

  /** Creates the groups topic and returns members' calls to the coordinator. @throws (rejects) as `allow` · `method-not-allowed` */
  async membersOf(user: User, group: string): Promise<GroupCalls> {
    this.allow(user, group);
    const { calls, system } = this.parts;
    if (calls === undefined) throw new TidelineError('method-not-allowed', 'this log has no consumer groups');
    await system.groups.open();
    return calls;
  }

  async list(user: User): Promise<readonly GroupSummary[]> {
    user.enter();
    const groups = (await this.store.list()).filter(({ group }) => user.mayKnow(group));
    return groups.map(({ group, record }) => ({ ...summaryOf(group, record), members: record.members.length }));
  }

  /** Lists the groups with the progress of those that the user may use. */
  async listWithPartitions(user: User): Promise<readonly GroupSummary[]> {
    user.enter();
    const described = await this.describeAll(user, await this.setbacks.list());
    return described.map(({ group, state, protocol, members, partitions }) => ({
      group,
      state,
      protocol,
      members: members.length,
      ...(user.may('read', group) && { partitions }),
    }));
  }

  /** Describes the groups that the user may know of. A partition is asked once, however many groups read it. */
  async describeAll(user: User, setbacks: readonly Setback[]): Promise<readonly GroupProgress[]> {
    const groups = (await this.store.list()).filter(({ group }) => user.mayKnow(group));
    const extents: Extents = new Map();
    return Promise.all(groups.map(({ group, record }) => this.progress(user, { group, record }, setbacks, extents)));
  }

  /** @throws (rejects) TidelineError `unknown-group` · `forbidden` */
  async describe(user: User, group: string): Promise<GroupProgress> {
    this.allow(user, group);
    const { record } = await this.existing(group);
    const [setbacks, { sources }] = await Promise.all([this.setbacks.list(group), this.replays.stateOf(group)]);
    const deadLetters = await Promise.all(
      sources
        .filter(({ topic, deadLetterTopic }) => user.mayKnow(topic) && user.mayKnow(deadLetterTopic))
        .map(async (source) => {
          const { topic, deadLetterTopic } = source;
          return { topic, deadLetterTopic, waiting: await this.replays.count(group, source) };
        }),
    );
    return {
      ...(await this.progress(user, { group, record }, setbacks)),
      ...(deadLetters.length > 0 && { deadLetters }),
    };
  }

  /** Returns a problem for each stuck group. The cluster's status must answer in an outage too, and then has the last known ones. */
  async problems(): Promise<readonly ClusterProblem[]> {
    const { system, time } = this.parts;
    if (system.topics.known(GROUPS_TOPIC) === null) return [];
    const find = async (): Promise<void> => {
      const setbacks = await this.setbacks.list();
      const extents: Extents = new Map();
      const described = [...new Set(setbacks.map(({ group }) => group))].map(async (group) => {
        const { record, version } = await this.store.read(group);
        return version > 0 ? problemsOf(await this.progress(SYSTEM_USER, { group, record }, setbacks, extents)) : [];
      });
      this.knownProblems = (await Promise.all(described)).flat();
    };
    if (system.groups.leader.node !== NO_NODE)
      await waitAtMost(
        time.scheduler,
        PROBLEMS_WAIT_MS,
        find().catch(() => undefined),
      );
    return [...this.knownProblems, ...this.retention.problems];
  }

  /** @throws (rejects) TidelineError `forbidden` · `unknown-topic` · `unknown-partition` · `unsupported-version` */
  async reportFailure(user: User, report: FailureReport): Promise<void> {
    user.allowAll('read', report.topic);
    await this.membersOf(user, report.group);
    await this.setbacks.noteFailure(await this.offsets.placeOf(report), report);
  }

  /**
   * Sets the offsets of an empty group, creating the group if needed. It then stays until it is deleted, whichever client comes to use it.
   * @throws (rejects) `group-not-empty` · `unknown-topic` · `no-room` …
   */
  async reset(user: User, group: string, offsets: readonly TopicOffset[]): Promise<void> {
    this.allow(user, group);
    for (const { topic } of offsets) user.allowAll('read', topic);
    const commits = await this.offsets.commitsOf(offsets);
    await this.retention.admit(group);
    const { record, version } = await this.empty(group);
    await this.store.change(group, version, { record: { ...record, usedBy: 'tideline' }, commits });
    const isReset = (it: Setback): boolean => commits.some((commit) => partitionName(commit) === partitionName(it));
    await this.setbacks.remove((await this.setbacks.list(group)).filter(isReset));
  }

  /** Deletes offsets of an empty group. @throws (rejects) TidelineError `forbidden` · `unknown-group` · `group-not-empty` */
  async forget(user: User, group: string, partitions: readonly TopicPartition[]): Promise<void> {
    this.allow(user, group);
    for (const { topic } of partitions) user.allowAll('read', topic);
    await this.existing(group);
    const { version } = await this.empty(group);
    const forgotten = await Promise.all(partitions.map((place) => this.offsets.placeOf(place)));
    if (forgotten.length > 0) await this.store.change(group, version, { forgotten });
  }

  /** Removes an empty group and its offsets. @throws (rejects) TidelineError `forbidden` · `unknown-group` · `group-not-empty` */
  async remove(user: User, group: string): Promise<void> {
    this.allow(user, group);
    await this.existing(group);
    if ((await this.offsets.of(group)).some(({ topic }) => !user.may('read', topic)))
      throw new TidelineError('forbidden', `group ${group} has offsets in a topic that this user may not read`);
    await this.store.remove(group, (await this.empty(group)).version);
    await this.setbacks.remove(await this.setbacks.list(group));
    if ((await this.replays.stateOf(group)).version > 0) await this.replays.forget(group);
  }

  close(): void {
    this.leadership.close();
    this.retention.close();
    this.coordinator?.close();
    this.added?.close();
  }

  /** @throws (rejects) TidelineError `unknown-group` */
  async existing(group: string): Promise<StoredGroup> {
    const stored = await this.store.read(group);
    if (stored.version > 0) return stored;
    throw new TidelineError('unknown-group', `there is no consumer group ${group}`);
  }

  private async empty(group: string): Promise<StoredGroup> {
    const stored = await this.store.read(group);
    const { length } = stored.record.members;
    if (length === 0) return stored;
    throw new TidelineError('group-not-empty', `group ${group} has ${length} members: stop them first`);
  }

  /** Describes a group as if its members were those of `record`. */
  async progress(
    user: User,
    { group, record }: { readonly group: string; readonly record: GroupRecord },
    setbacks: readonly Setback[],
    extents: Extents = new Map(),
  ): Promise<GroupProgress> {
    const members = record.members.map(({ id, instanceId, clientId, clientHost, assignment }) => {
      const partitions = assignedTo(record, assignment).filter(({ topic }) => user.mayKnow(topic));
      return { id, instanceId, clientId, clientHost, partitions };
    });
    const found = new Map<
      string,
      TopicPartition & { offset: number | null; member: string | null; noted: Setback[] }
    >();
    const at = ({ topic, partition }: TopicPartition) => {
      const name = `${topic}/${partition}`;
      let place = found.get(name);
      if (!place) found.set(name, (place = { topic, partition, offset: null, member: null, noted: [] }));
      return place;
    };
    for (const each of await this.offsets.of(group)) at(each).offset = positionOf(each);
    for (const { id, partitions } of members) for (const each of partitions) at(each).member = id;
    for (const each of setbacks) {
      const topic = each.group === group ? this.parts.topics.withId(each.topicId) : undefined;
      if (topic !== undefined) at({ topic: topic.name, partition: each.partition }).noted.push(each);
    }
    const shown = [...found.values()]
      .filter(({ topic }) => user.mayKnow(topic))
      .toSorted((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1));
    const partitions = await Promise.all(
      shown.map(async ({ offset, noted, ...place }): Promise<PartitionProgress> => {
        const name = `${place.topic}/${place.partition}`;
        if (!extents.has(name)) extents.set(name, Promise.all([this.startOf(place), this.endOf(place)]));
        const [start, endOffset] = await extents.get(name)!;
        const next = offset === null ? null : Math.max(offset, start);
        const lag = next === null || endOffset === null ? null : Math.max(0, endOffset - next);
        const holding = noted.filter((each) => stillHolds(each, offset));
        return {
          ...place,
          committedOffset: offset,
          endOffset,
          lag,
          ...stuckMembersOf(holding, user.mayRead(place.topic)),
        };
      }),
    );
    const lag = partitions.reduce((sum, partition) => sum + (partition.lag ?? 0), 0);
    return { ...summaryOf(group, record), generation: record.generation, members, partitions, lag };
  }

  /** Returns the offset below which the partition has nothing left to read. */
  async startOf(place: TopicPartition): Promise<number> {
    const { records, topics } = this.parts;
    const earliest = await records.earliest(SYSTEM_USER, place, { effects: true }).catch(() => 0);
    return Math.max(earliest, firstOffsetOf(topics.known(place.topic) ?? {}, place.partition));
  }

  /** Returns null if the partition does not answer. */
  private endOf(place: TopicPartition): Promise<Offset | null> {
    return this.parts.recordsEnd.of(SYSTEM_USER, place).then(asOffset, () => null);
  }
}

const summaryOf = (group: string, { members, assigned, protocol }: GroupRecord): Omit<GroupSummary, 'members'> => ({
  group,
  state: members.length === 0 ? 'empty' : assigned ? 'stable' : 'rebalancing',
  protocol,
});
