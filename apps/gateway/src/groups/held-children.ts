import type { CommandLog, LogTopic } from '#command-log';
import { GroupCoordinator, type GroupRecord, type SyncRequest, type Synced } from '#groups';
import { CONSUMER_PROTOCOL, filterAssignment, readAssignment, readSubscription } from '#kafka';
import { birthOf, type Birth } from '#kernel';
import { SYSTEM_USER } from '../access/user.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { RecordsEnd } from '../service/records/records-end.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { GroupOffsets, positionOf, type TopicOffset } from './group-offsets.js';

const CHECK_EVERY_MS = 250;
/** A group that has no position in a parent may never commit one, so its children are held only this long. */
const HOLD_WITHOUT_POSITION_MS = 30_000;
/** The most fences whose last records are remembered. */
const FENCES_MAX = 10_000;

/** The coordinator's state for a group that reads a split topic. */
interface Holding {
  readonly sinceMs: number;
  /** The number of partitions of split topics that the group has been offered. */
  allowed: number;
  /** The number of partitions that those topics had at that time. */
  total: number;
}

/**
 * Keeps each key's records in order for consumer groups, with no help from their clients. A child is taken out of the assignments until the
 * group has committed its parent's last record before the fence. Then the group is rebalanced.
 */
export class HeldChildren {
  private readonly holdings = new Map<string, Holding>();
  /** The offset after the last record before each fence, by topic id, parent and fence. */
  private readonly recordsEnds = new Map<string, number>();
  private cancelCheck: () => void = () => undefined;
  private isClosed = false;

  constructor(
    private readonly parts: {
      readonly coordinator: GroupCoordinator;
      readonly offsets: GroupOffsets;
      readonly topics: TopicDirectory;
      readonly recordsEnd: RecordsEnd;
      readonly log: CommandLog;
      readonly time: GatewayTime;
    },
  ) {
    this.scheduleCheck();
  }

  /** Syncs a member through the coordinator, after removing the held children from the leader's assignments. */
  async sync(group: string, request: SyncRequest): Promise<Synced> {
    const { coordinator, offsets } = this.parts;
    const record = request.assignments.length === 0 ? undefined : (await coordinator.live(group))?.record;
    const topics = record === undefined ? [] : await this.splitTopicsOf(record, true);
    if (topics.length === 0) return coordinator.sync(group, request);
    const committed = await offsets.of(group);
    const held = await this.heldOf(group, topics, committed);
    const holding = this.holdingOf(group);
    const { allowed, total } = countsOf(topics, held);
    // Only `check` raises the count: a stable group ignores these assignments, and the leader may have made them before a split.
    Object.assign(holding, { allowed: Math.min(allowed, holding.allowed), total });
    const keeps = (topic: string, partition: number): boolean => !held.has(`${topic}/${partition}`);
    const assignments = request.assignments.map((each) => ({
      ...each,
      assignment: filterAssignment(each.assignment, keeps),
    }));
    const synced = await coordinator.sync(group, { ...request, assignments });
    // A group that is new to a topic begins in each child as its clients choose, and not at the fence (see `GroupOffsets.at`).
    const unread = topics.filter(({ name }) => committed.every(({ topic }) => topic !== name));
    const children = unread.flatMap(({ name: topic, splits, partitions }) =>
      Array.from({ length: partitions - splits![0].from }, (_, i) => ({
        topic,
        partition: splits![0].from + i,
        offset: -1,
        metadata: '',
      })),
    );
    if (children.length > 0) await coordinator.commit(group, request, await offsets.commitsOf(children));
    return synced;
  }

  /** `mayAsk` allows a request for the topics if one is growing, since the group's leader may know of the new count already. */
  private async splitTopicsOf({ protocolType, protocol, members }: GroupRecord, mayAsk = false): Promise<LogTopic[]> {
    const { topics } = this.parts;
    if (protocolType !== CONSUMER_PROTOCOL) return [];
    const names = new Set(
      members.flatMap(({ protocols }) => subscribedBy(protocols.find(({ name }) => name === protocol)?.metadata)),
    );
    if (mayAsk && [...names].some((name) => topics.known(name)?.nextPartitions !== undefined))
      await topics.describe(SYSTEM_USER);
    return [...names].flatMap((name) => topics.known(name) ?? []).filter(({ splits }) => splits !== undefined);
  }

  private holdingOf(group: string): Holding {
    let holding = this.holdings.get(group);
    if (holding === undefined)
      this.holdings.set(group, (holding = { sinceMs: this.parts.time.clock.monotonicMs(), allowed: 0, total: 0 }));
    return holding;
  }

  /** Returns the children that the group must not read yet, as `topic/partition`. */
  private async heldOf(
    group: string,
    topics: readonly LogTopic[],
    committed: readonly TopicOffset[],
  ): Promise<Set<string>> {
    const isPatient = this.parts.time.clock.monotonicMs() - this.holdingOf(group).sinceMs < HOLD_WITHOUT_POSITION_MS;
    const positions = new Map(committed.map((each) => [`${each.topic}/${each.partition}`, positionOf(each)]));
    const held = new Set<string>();
    for (const topic of topics) {
      const nameOf = (partition: number): string => `${topic.name}/${partition}`;
      for (let child = topic.splits![0].from; child < topic.partitions; child++) {
        const birth = birthOf(topic, child)!;
        const position = positions.get(nameOf(birth.parent)) ?? null;
        // A child that the group has not read yet begins after its fence, and may be a parent itself.
        if (position !== null && !positions.has(nameOf(child))) positions.set(nameOf(child), birth.fence + 1);
        if (birth.split.keys === 'unordered' || (positions.get(nameOf(child)) ?? 0) > birth.fence + 1) continue;
        const isBehind = position === null ? isPatient : position <= birth.fence;
        if (
          held.has(nameOf(birth.parent)) ||
          (isBehind && (position ?? 0) < (await this.recordsEndBefore(topic, birth)))
        )
          held.add(nameOf(child));
      }
    }
    return held;
  }

  /** Returns 0 if the parent has no record before the fence, or none any more. */
  private async recordsEndBefore({ name: topic, id }: LogTopic, { parent: partition, fence }: Birth): Promise<number> {
    const { log, recordsEnd } = this.parts;
    const target = { topic, id, partition };
    const name = `${id}/${partition}/${fence}`;
    const { firstOffset } = await log.extent(target);
    const end = this.recordsEnds.get(name) ?? (await recordsEnd.before(target, firstOffset, fence)) ?? 0;
    if (this.recordsEnds.size >= FENCES_MAX) this.recordsEnds.clear();
    this.recordsEnds.set(name, end);
    return end > firstOffset ? end : 0;
  }

  private scheduleCheck(): void {
    if (this.isClosed) return;
    const again = (): void => this.scheduleCheck();
    this.cancelCheck = this.parts.time.scheduler.after(CHECK_EVERY_MS, () => void this.checkAll().then(again, again));
  }

  private async checkAll(): Promise<void> {
    const { coordinator, log } = this.parts;
    const groups = new Set(log.topics.some(({ splits }) => splits !== undefined) ? coordinator.names : []);
    for (const group of this.holdings.keys()) if (!groups.has(group)) this.holdings.delete(group);
    await Promise.allSettled([...groups].map((group) => this.check(group)));
  }

  /** Rebalances a group when it is allowed more partitions than before, and not all of them are assigned. */
  private async check(group: string): Promise<void> {
    const { coordinator, offsets } = this.parts;
    const live = await coordinator.live(group);
    if (live?.state !== 'stable') return;
    const { record } = live;
    const topics = await this.splitTopicsOf(record);
    const holding = this.holdingOf(group);
    const { total } = countsOf(topics, new Set());
    if (holding.allowed >= total) return;
    // The wait of a group without a position begins with each split.
    if (holding.total < total)
      this.holdings.set(group, { ...holding, total, sinceMs: this.parts.time.clock.monotonicMs() });
    const { allowed } = countsOf(topics, await this.heldOf(group, topics, await offsets.of(group)));
    if (allowed <= holding.allowed) return;
    const assigned = record.members
      .flatMap(({ assignment }) => readAssignment(assignment))
      .filter(({ topic }) => topics.some(({ name }) => name === topic));
    if (assigned.reduce((sum, { partitions }) => sum + partitions.length, 0) < allowed)
      await coordinator.rebalance(group);
    this.holdingOf(group).allowed = allowed;
  }

  close(): void {
    this.isClosed = true;
    this.cancelCheck();
  }
}

const countsOf = (topics: readonly LogTopic[], held: ReadonlySet<string>): Pick<Holding, 'allowed' | 'total'> => {
  const total = topics.reduce((sum, { partitions }) => sum + partitions, 0);
  return { total, allowed: total - held.size };
};

/** A subscription that does not parse names no topic. */
const subscribedBy = (metadata: Buffer | undefined): readonly string[] => {
  try {
    return metadata === undefined ? [] : readSubscription(metadata);
  } catch {
    return [];
  }
};
