import type { GroupProgress, PartitionProgress } from '#api';
import { LEVEL_OF, birthOf, logTimeNow } from '#kernel';
import { levelOfMember } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import type { Groups } from './groups.js';
import { isAtBirth } from './held-children.js';
import type { Setback, Stall } from './setbacks.js';
import { stillHolds } from './stuck-partitions.js';

/** The longest time between two looks at the groups. */
const LOOK_MS_MAX = 10_000;
/** The least time between two looks that metrics ask for. */
const REFRESH_MS = 5_000;
/** A group keeps rejoining if it does so within this share of `groupStuckMs`. The share is below 1, so that one rebalance makes no stall. */
const REJOIN_SHARE = 2 / 3;

/** A partition of a group whose committed offset has not changed since it was first seen. */
interface Standstill {
  readonly firstEndOffset: number | null;
  /** The time since which records have waited; null if none does. */
  readonly waitsSinceMs: number | null;
}

/** The observations of one group. The times are monotonic. */
interface Watched {
  readonly generation: number;
  /** The time of the last change of the generation, and of the last sign of a member. */
  readonly rejoinedMs: number;
  readonly activeMs: number;
  readonly standstills: ReadonlyMap<string, Standstill>;
}

const nameOf = ({ topicId, partition, committedOffset }: Omit<Stall, 'kind' | 'group' | 'sinceMs'>): string =>
  `${topicId}/${partition}/${committedOffset}`;

interface GroupWatchParts {
  readonly groups: Groups;
  readonly topics: TopicDirectory;
  readonly level: ClusterLevel;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
}

/**
 * Looks at all groups while this gateway coordinates them. It keeps their progress for the metrics, notes the partitions in which members
 * commit nothing although records wait, and deletes the setbacks that no longer hold. Kafka's consumers report no failures, so only this
 * finds one that is stuck.
 */
export class GroupWatch {
  private known: readonly GroupProgress[] = [];
  private watched = new Map<string, Watched>();
  private askedMs = Number.NEGATIVE_INFINITY;
  private isLooking = false;
  private cancelNext = (): void => undefined;

  constructor(private readonly parts: GroupWatchParts) {}

  start(): void {
    const { time, limits } = this.parts;
    this.cancelNext = time.scheduler.after(Math.min(LOOK_MS_MAX, Math.ceil(limits.groupStuckMs / 4)), () => {
      this.refresh();
      this.start();
    });
  }

  close(): void {
    this.cancelNext();
  }

  /** Returns the groups as they were at the last look, and starts another if one is due. It is empty on all nodes but the coordinator. */
  read(): readonly GroupProgress[] {
    const { groups, time } = this.parts;
    if (!groups.coordinator?.leads || time.clock.monotonicMs() - this.askedMs >= REFRESH_MS) this.refresh();
    return this.known;
  }

  private refresh(): void {
    const { groups, time } = this.parts;
    if (!groups.coordinator?.leads) {
      this.known = [];
      this.watched.clear();
    } else if (!this.isLooking) {
      this.askedMs = time.clock.monotonicMs();
      this.isLooking = true;
      // The next look repeats what this one has failed to do.
      void this.look()
        .catch(() => undefined)
        .finally(() => (this.isLooking = false));
    }
  }

  private async look(): Promise<void> {
    const { groups, level } = this.parts;
    const assigned = groups.coordinator?.takeAssigned();
    // These are read before the groups, so that what a new group has written is not taken for the rest of a deleted one.
    const [setbacks, replaying] = await Promise.all([groups.setbacks.list(), groups.replays.groupNames()]);
    this.known = await groups.describeAll(SYSTEM_USER, setbacks);
    if (!level.has(LEVEL_OF.groupFailures)) return;
    const byName = new Map(this.known.map((group) => [group.group, group]));
    const watched = new Map<string, Watched>();
    for (const each of this.known) {
      const { group } = each;
      // A consumer that crashes at its first record holds its partitions only for a moment, so a look would hardly ever meet it there.
      const record = each.state === 'stable' ? undefined : assigned?.get(group);
      const { partitions } = record ? await groups.progress(SYSTEM_USER, { group, record }, setbacks) : each;
      watched.set(group, await this.watch({ ...each, partitions }, setbacks));
    }
    this.watched = watched;
    await groups.setbacks.remove(setbacks.filter((each) => !this.holds(each, byName.get(each.group))));
    for (const group of replaying) if (!byName.has(group)) await groups.replays.forget(group);
  }

  private holds(setback: Setback, group: GroupProgress | undefined): boolean {
    if (setback.kind === 'stall')
      return (this.watched.get(setback.group)?.standstills.get(nameOf(setback))?.waitsSinceMs ?? null) !== null;
    const name = this.parts.topics.withId(setback.topicId)?.name;
    const place = group?.partitions.find(({ topic, partition }) => topic === name && partition === setback.partition);
    return place !== undefined && stillHolds(setback, place.committedOffset);
  }

  /** Returns what is known of the group after this look, and notes its new stalls. */
  private async watch(described: GroupProgress, setbacks: readonly Setback[]): Promise<Watched> {
    const { groups, topics, time, limits } = this.parts;
    const { group, state, generation } = described;
    const nowMs = time.clock.monotonicMs();
    const before = this.watched.get(group) ?? {
      generation,
      rejoinedMs: -Infinity,
      activeMs: nowMs,
      standstills: new Map<string, Standstill>(),
    };
    const rejoinedMs = before.generation === generation ? before.rejoinedMs : nowMs;
    const activeMs = state === 'empty' ? Math.max(before.activeMs, rejoinedMs) : nowMs;
    // A consumer that crashes at a record leaves its group and joins again, which must not start the time anew.
    const isBetweenMembers = state !== 'stable' && nowMs - activeMs < limits.groupStuckMs;
    const standstills = new Map(isBetweenMembers ? before.standstills : []);
    const keepsRejoining = nowMs - rejoinedMs < REJOIN_SHARE * limits.groupStuckMs;
    const noted = new Set(setbacks.flatMap((it) => (it.kind === 'stall' && it.group === group ? nameOf(it) : [])));
    for (const place of described.partitions) {
      const { partition, committedOffset, endOffset, member } = place;
      const topicId = topics.known(place.topic)?.id;
      if (topicId === undefined || member === null) continue;
      const position = { topicId, partition, committedOffset };
      const name = nameOf(position);
      const earlier = before.standstills.get(name);
      const firstEndOffset = earlier?.firstEndOffset ?? endOffset;
      const waits = await this.hasWaiting(described, place, { firstEndOffset, keepsRejoining });
      const waitsSinceMs = waits ? (earlier?.waitsSinceMs ?? nowMs) : null;
      standstills.set(name, { firstEndOffset, waitsSinceMs });
      if (waitsSinceMs === null || nowMs - waitsSinceMs < limits.groupStuckMs || noted.has(name)) continue;
      const sinceMs = Math.round(logTimeNow(time.clock) - (nowMs - waitsSinceMs));
      await groups.setbacks.put({ kind: 'stall', group, ...position, sinceMs });
    }
    return { generation, rejoinedMs, activeMs, standstills };
  }

  /** Whether the partition has records that the group's members are expected to commit. */
  private async hasWaiting(
    { partitions }: GroupProgress,
    place: PartitionProgress,
    { firstEndOffset, keepsRejoining }: Pick<Standstill, 'firstEndOffset'> & { readonly keepsRejoining: boolean },
  ): Promise<boolean> {
    const { groups, topics } = this.parts;
    const { partition, committedOffset, endOffset, lag, member } = place;
    const topic = topics.known(place.topic) ?? {};
    // The child of a split is held back while the group reads its parent.
    if (isAtBirth(topic, partition, committedOffset ?? 0)) {
      const parent = partitions.find(
        (it) => it.topic === place.topic && it.partition === birthOf(topic, partition)!.parent,
      );
      if ((parent?.committedOffset ?? 0) <= birthOf(topic, partition)!.fence && parent?.lag !== 0) return false;
    }
    if (lag !== null) return lag > 0;
    if (endOffset === null || member === null) return false;
    if (levelOfMember(member) !== null || keepsRejoining) return endOffset > (await groups.startOf(place));
    // Kafka's consumers may begin at the end without a commit, and some never commit.
    return endOffset > firstEndOffset! && partitions.some((it) => it.committedOffset !== null);
  }
}
