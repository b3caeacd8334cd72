import { GROUP_JOIN_MS_MAX, type GroupCalls } from '#command-log';
import { CONSUMER_PROTOCOL, readSubscription, writeAssignment, writeSubscription, type TopicPartitions } from '#kafka';
import { TidelineError } from '#kernel';
import { isEarlierMember, type GroupAssignment, type GroupJoinRequest } from '#wire';
import type { Joined, GroupCoordinator } from '#groups';
import type { GatewayTime } from '../service/gateway-options.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import type { AddedPartitions } from './added-partitions.js';
import { assignedTo } from './assignments.js';
import { positionOf, type GroupOffsets, type TopicOffset, type TopicPartition } from './group-offsets.js';
import type { GroupRetention } from './group-retention.js';
import { HOLD_WITHOUT_POSITION_MS, isAtBirth, positionsIn, type HeldChildren } from './held-children.js';

export type MemberCalls = Pick<GroupCalls, 'join' | 'heartbeat' | 'commit' | 'leave'>;

interface GroupMember {
  readonly group: string;
  readonly member: string;
  readonly generation: number;
}

/** The children of its assignment that a member has not been told of. */
interface Withheld {
  readonly children: readonly TopicPartition[];
  /** The monotonic time until which a parent without a position counts as unread. */
  readonly patientUntilMs: number;
  readonly effects: boolean;
}

const identityOf = ({ member, generation }: Omit<GroupMember, 'group'>) => ({
  memberId: member,
  instanceId: null,
  generation,
});

/**
 * Serves group members that use the native protocol. When such a member leads its group, the assignment is computed here, in the format of
 * Kafka's consumers, so that both kinds can share a group. A member is told of a held child only when that is due.
 */
export class TopicConsumers implements MemberCalls {
  /** The key is the member's assignment, which the coordinator keeps for one generation. */
  private readonly withheld = new WeakMap<Buffer, Withheld>();

  constructor(
    private readonly parts: {
      readonly coordinator: GroupCoordinator;
      readonly added: AddedPartitions;
      readonly children: HeldChildren;
      readonly retention: GroupRetention;
      readonly topics: TopicDirectory;
      readonly offsets: GroupOffsets;
      readonly time: GatewayTime;
    },
  ) {}

  join(request: GroupJoinRequest): Promise<GroupAssignment> {
    return new Promise((resolve, reject) => {
      const cancel = this.parts.time.scheduler.after(GROUP_JOIN_MS_MAX, () =>
        reject(new TidelineError('rebalancing', 'not all members have joined yet: ask again')),
      );
      this.joinAndSync(request).then(resolve, reject).finally(cancel);
    });
  }

  /** A member with a child that has become due is asked to join again, which takes no rebalance. */
  async heartbeat({ group, ...caller }: GroupMember): Promise<void> {
    const { coordinator, time } = this.parts;
    await coordinator.heartbeat(group, identityOf(caller));
    const assignment = (await coordinator.live(group))?.assignmentOf(caller.member);
    if (assignment === undefined || assignment.length === 0) return;
    // A new coordinator does not know what its predecessor has told the member.
    const withheld = this.withheld.get(assignment) ?? {
      children: await this.unreadAmong(group, placesOf(assignment)),
      patientUntilMs: time.clock.monotonicMs() + HOLD_WITHOUT_POSITION_MS,
      effects: true,
    };
    this.withheld.set(assignment, withheld);
    const held = await this.heldAmong(group, withheld).catch(() => withheld.children);
    if (held.length < withheld.children.length)
      throw new TidelineError('rebalancing', 'the member has more partitions now: join again');
  }

  async commit({
    group,
    offsets,
    ...caller
  }: GroupMember & { readonly offsets: readonly Omit<TopicOffset, 'metadata'>[] }): Promise<void> {
    const commits = await this.parts.offsets.commitsOf(offsets.map((each) => ({ ...each, metadata: '' })));
    await this.parts.coordinator.commit(group, identityOf(caller), commits);
  }

  leave({ group, member }: Omit<GroupMember, 'generation'>): Promise<void> {
    return this.parts.coordinator.leave(group, { memberId: member, instanceId: null });
  }

  private async joinAndSync(asked: GroupJoinRequest): Promise<GroupAssignment> {
    const { group, member, topics, startsAtEnd, effects, ...request } = asked;
    const { coordinator, added, offsets, retention, time } = this.parts;
    await retention.admit(group);
    const joined = await coordinator.join(group, {
      ...request,
      memberId: '',
      newMemberId: member,
      needsKnownId: false,
      isOwn: true,
      instanceId: null,
      protocolType: CONSUMER_PROTOCOL,
      protocols: [{ name: RANGE, metadata: writeSubscription(topics) }],
    });
    const { generation, leader } = joined;
    const { assignment } = await added.sync(group, {
      ...identityOf({ member, generation }),
      protocolType: null,
      protocol: null,
      assignments: leader === member ? await this.assign(joined) : [],
    });
    const assigned = placesOf(assignment);
    // A member that begins at the end must do so in all partitions at once, or it would skip what arrives meanwhile.
    const patientUntilMs =
      this.withheld.get(assignment)?.patientUntilMs ?? time.clock.monotonicMs() + HOLD_WITHOUT_POSITION_MS;
    const reader = { patientUntilMs: startsAtEnd ? 0 : patientUntilMs, effects };
    const children = await this.heldAmong(group, { ...reader, children: assigned });
    if (assignment.length > 0) this.withheld.set(assignment, { ...reader, children });
    const places = assigned.filter((place) => !children.includes(place));
    const committed = await offsets.at(group, places);
    const partitions = places.map((place, i) => ({ ...place, offset: positionOf(committed[i]) }));
    const hasEarlierMembers = (await coordinator.live(group))?.record.members.some(({ id }) => isEarlierMember(id));
    return { generation, partitions, hasEarlierMembers: hasEarlierMembers ?? true };
  }

  /** Returns the partitions that are children of which the group has committed no record. */
  private async unreadAmong(group: string, places: readonly TopicPartition[]): Promise<TopicPartition[]> {
    const { topics, offsets } = this.parts;
    const isUnread = ({ topic, partition }: TopicPartition, offset = 0): boolean =>
      isAtBirth(topics.known(topic) ?? {}, partition, offset);
    const children = places.filter((place) => isUnread(place));
    const committed = children.length === 0 ? [] : await offsets.at(group, children);
    return children.filter((place, i) => isUnread(place, committed[i]?.offset));
  }

  private async heldAmong(
    group: string,
    { children: places, patientUntilMs, effects }: Withheld,
  ): Promise<TopicPartition[]> {
    const { children, offsets, topics, time } = this.parts;
    const held: TopicPartition[] = [];
    for (const name of new Set(places.map(({ topic }) => topic))) {
      const topic = topics.known(name);
      if (topic?.splits === undefined) continue;
      const own = places.filter((place) => place.topic === name);
      const isPatient = time.clock.monotonicMs() < patientUntilMs;
      const reader = { positions: positionsIn(topic, await offsets.of(group)), isPatient, effects };
      const found = await children.among(
        topic,
        own.map(({ partition }) => partition),
        reader,
      );
      held.push(...own.filter(({ partition }) => found.includes(partition)));
    }
    return held;
  }

  private async assign({ members }: Joined) {
    const subscribers = members.map(({ metadata, ...member }) => ({ ...member, topics: readSubscription(metadata) }));
    const counts = await this.parts.offsets.partitionCounts(subscribers.flatMap(({ topics }) => topics));
    const ranges = rangesOf(subscribers, (topic) => counts.get(topic) ?? 0);
    return [...ranges].map(([memberId, assigned]) => ({ memberId, assignment: writeAssignment(assigned) }));
  }
}

const placesOf = (assignment: Buffer): readonly TopicPartition[] =>
  assignedTo({ protocolType: CONSUMER_PROTOCOL }, assignment);

interface Subscriber {
  readonly id: string;
  /** Static members are sorted by this id, so they keep their partitions across restarts. */
  readonly instanceId: string | null;
  readonly topics: readonly string[];
}

/** The name of this assignment strategy in Kafka's clients. */
const RANGE = 'range';

/** Divides each topic's partitions among its subscribers in equal ranges. The first ranges take the remainder. */
const rangesOf = (
  subscribers: readonly Subscriber[],
  partitionsOf: (topic: string) => number,
): ReadonlyMap<string, readonly TopicPartitions[]> => {
  const sortKeyOf = ({ id, instanceId }: Subscriber): string => instanceId ?? id;
  const sorted = subscribers.toSorted((a, b) => (sortKeyOf(a) < sortKeyOf(b) ? -1 : 1));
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
