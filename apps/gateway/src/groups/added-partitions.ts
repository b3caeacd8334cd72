import type { CommandLog, LogTopic } from '#command-log';
import type { GroupCoordinator, GroupRecord, SyncRequest, Synced } from '#groups';
import { CONSUMER_PROTOCOL, readSubscription } from '#kafka';
import { birthOf } from '#kernel';
import { SYSTEM_USER } from '../access/user.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { assignedTo } from './assignments.js';
import type { GroupOffsets, TopicOffset } from './group-offsets.js';

const CHECK_EVERY_MS = 250;

/** The coordinator's notes on a group's subscription to one topic. */
interface Subscription {
  /** The topic's partitions when the group began to read it. */
  readonly firstCount: number;
  /** The count for which the group has been rebalanced. */
  rebalancedCount: number;
}

/** Makes running groups read the partitions that their topics gain, from the first record on, whatever their clients would choose. */
export class AddedPartitions {
  /** The groups' subscriptions, by group and topic id. */
  private readonly subscriptions = new Map<string, Map<string, Subscription>>();
  private cancelCheck: () => void = () => undefined;
  private isClosed = false;

  constructor(
    private readonly parts: {
      readonly coordinator: GroupCoordinator;
      readonly offsets: GroupOffsets;
      readonly topics: TopicDirectory;
      readonly log: CommandLog;
      readonly time: GatewayTime;
    },
  ) {
    this.scheduleCheck();
  }

  /** Syncs a member through the coordinator. Before the leader's assignments are stored, so are the group's starts in children. */
  async sync(group: string, request: SyncRequest): Promise<Synced> {
    const { coordinator, offsets, topics } = this.parts;
    const live = request.assignments.length === 0 ? null : await coordinator.live(group);
    if (live?.state === 'assigning') {
      const { record } = live;
      // The group's leader may know of a new count already.
      if (this.topicsOf(record).some(({ nextPartitions }) => nextPartitions !== undefined))
        await topics.describe(SYSTEM_USER);
      const subscribed = this.topicsOf(record);
      const counts = subscribed.map((topic) => this.subscriptionOf(group, topic, topic.partitions).firstCount);
      const committed = subscribed.some(({ splits }) => splits !== undefined) ? await offsets.of(group) : [];
      const starts = subscribed.flatMap((topic, i) => startsOf(topic, counts[i], committed));
      if (starts.length > 0) await coordinator.commitStarts(group, request, await offsets.commitsOf(starts));
    }
    return coordinator.sync(group, request);
  }

  private topicsOf({ protocolType, protocol, members }: GroupRecord): LogTopic[] {
    if (protocolType !== CONSUMER_PROTOCOL) return [];
    const names = members.flatMap(({ protocols }) =>
      subscribedBy(protocols.find(({ name }) => name === protocol)?.metadata),
    );
    return [...new Set(names)].flatMap((name) => this.parts.topics.known(name) ?? []);
  }

  private subscriptionOf(group: string, { id }: LogTopic, count: number): Subscription {
    const ofGroup = this.subscriptions.get(group) ?? new Map<string, Subscription>();
    this.subscriptions.set(group, ofGroup);
    if (!ofGroup.has(id)) ofGroup.set(id, { firstCount: count, rebalancedCount: 0 });
    return ofGroup.get(id)!;
  }

  private scheduleCheck(): void {
    if (this.isClosed) return;
    const again = (): void => this.scheduleCheck();
    this.cancelCheck = this.parts.time.scheduler.after(CHECK_EVERY_MS, () => void this.checkAll().then(again, again));
  }

  private async checkAll(): Promise<void> {
    const { coordinator, log } = this.parts;
    const groups = new Set(coordinator.names);
    for (const group of this.subscriptions.keys()) if (!groups.has(group)) this.subscriptions.delete(group);
    if (log.topics.some(hasGrown)) await Promise.allSettled([...groups].map((group) => this.check(group)));
  }

  /** Rebalances a group whose assignments end below a topic's count, once for each count. */
  private async check(group: string): Promise<void> {
    const { coordinator } = this.parts;
    const live = await coordinator.live(group);
    if (live?.state !== 'stable') return;
    const { record } = live;
    for (const topic of this.topicsOf(record).filter(hasGrown)) {
      const assignedCount = record.members
        .flatMap(({ assignment }) => assignedTo(record, assignment))
        .reduce((count, at) => (at.topic === topic.name ? Math.max(count, at.partition + 1) : count), 0);
      const subscription = this.subscriptionOf(group, topic, assignedCount || topic.partitions);
      if (assignedCount >= topic.partitions || subscription.rebalancedCount >= topic.partitions) continue;
      await coordinator.rebalance(group);
      subscription.rebalancedCount = topic.partitions;
    }
  }

  close(): void {
    this.isClosed = true;
    this.cancelCheck();
  }
}

const hasGrown = ({ splits, nextPartitions }: LogTopic): boolean =>
  splits !== undefined || nextPartitions !== undefined;

/**
 * Returns the offsets to commit for the children that have none. A child that was added while the group ran begins after its fence. One
 * that a new group has found begins as its clients choose, which the offset −1 says (see `GroupOffsets.at`).
 */
const startsOf = (topic: LogTopic, firstCount: number, committed: readonly TopicOffset[]): TopicOffset[] => {
  const known = new Set(committed.filter((each) => each.topic === topic.name).map(({ partition }) => partition));
  const starts: TopicOffset[] = [];
  for (let partition = topic.splits?.[0].from ?? Infinity; partition < topic.partitions; partition++) {
    const isAdded = partition >= firstCount;
    if (isAdded ? known.has(partition) : known.size > 0) continue;
    const offset = isAdded ? birthOf(topic, partition)!.fence + 1 : -1;
    starts.push({ topic: topic.name, partition, offset, metadata: '' });
  }
  return starts;
};

/** A subscription that does not parse names no topic. */
const subscribedBy = (metadata: Buffer | undefined): readonly string[] => {
  try {
    return metadata === undefined ? [] : readSubscription(metadata);
  } catch {
    return [];
  }
};
