import { GROUP_JOIN_MS_MAX, type GroupCalls } from '#command-log';
import {
  CONSUMER_PROTOCOL,
  readAssignment,
  readSubscription,
  writeAssignment,
  writeSubscription,
  type TopicPartitions,
} from '#kafka';
import { TidelineError } from '#kernel';
import { isEarlierMember, type GroupAssignment, type GroupJoinRequest } from '#wire';
import type { Joined, GroupCoordinator } from '#groups';
import type { GatewayTime } from '../service/gateway-options.js';
import { positionOf, type GroupOffsets, type TopicOffset } from './group-offsets.js';
import { HeldChildren } from './held-children.js';

interface GroupMember {
  readonly group: string;
  readonly member: string;
  readonly generation: number;
}

const identityOf = ({ member, generation }: Omit<GroupMember, 'group'>) => ({
  memberId: member,
  instanceId: null,
  generation,
});

/**
 * Serves group members that use the native protocol. When such a member leads its group, the assignment is computed here, in the format of
 * Kafka's consumers, so that both kinds can share a group.
 */
export class TopicConsumers implements GroupCalls {
  constructor(
    private readonly parts: {
      readonly coordinator: GroupCoordinator;
      readonly children: HeldChildren;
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

  heartbeat({ group, ...caller }: GroupMember): Promise<void> {
    return this.parts.coordinator.heartbeat(group, identityOf(caller));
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

  private async joinAndSync({ group, member, topics, ...request }: GroupJoinRequest): Promise<GroupAssignment> {
    const { coordinator, children, offsets } = this.parts;
    const joined = await coordinator.join(group, {
      ...request,
      memberId: '',
      newMemberId: member,
      needsKnownId: false,
      instanceId: null,
      protocolType: CONSUMER_PROTOCOL,
      protocols: [{ name: RANGE, metadata: writeSubscription(topics) }],
    });
    const { generation, leader } = joined;
    const { assignment } = await children.sync(group, {
      ...identityOf({ member, generation }),
      protocolType: null,
      protocol: null,
      assignments: leader === member ? await this.assign(joined) : [],
    });
    const places = readAssignment(assignment).flatMap(({ topic, partitions }) =>
      partitions.map((partition) => ({ topic, partition })),
    );
    const committed = await offsets.at(group, places);
    const partitions = places.map((place, i) => ({ ...place, offset: positionOf(committed[i]) }));
    const hasEarlierMembers = (await coordinator.live(group))?.record.members.some(({ id }) => isEarlierMember(id));
    return { generation, partitions, hasEarlierMembers: hasEarlierMembers ?? true };
  }

  private async assign({ members }: Joined) {
    const subscribers = members.map(({ metadata, ...member }) => ({ ...member, topics: readSubscription(metadata) }));
    const counts = await this.parts.offsets.partitionCounts(subscribers.flatMap(({ topics }) => topics));
    const ranges = rangesOf(subscribers, (topic) => counts.get(topic) ?? 0);
    return [...ranges].map(([memberId, assigned]) => ({ memberId, assignment: writeAssignment(assigned) }));
  }
}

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
