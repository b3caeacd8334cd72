import type { GroupProgress, PartitionProgress } from '#api';
import { LEVEL_OF, birthOf } from '#kernel';
import { levelOfMember } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { isAtBirth } from './held-children.js';
import type { Setback } from './setbacks.js';
import { stillHolds } from './stuck-partitions.js';

/** The longest time between two looks at the groups. */
const LOOK_MS_MAX = 10_000;
/** The least time between two looks that metrics ask for. */
const REFRESH_MS = 5_000;

/** A partition of a group whose committed offset has not changed since it was first seen. */
interface Standstill {
  readonly firstEndOffset: number | null;
  /** The monotonic time since which records have waited; null if none does. */
  readonly waitsSinceMs: number | null;
}

/**
 * Looks at all groups while this gateway coordinates them. It keeps their progress for the metrics, notes the partitions in which members
 * commit nothing although records wait, and deletes the setbacks that no longer hold. Kafka's consumers report no failures, so only this
 * finds one that is stuck.
 */
export class GroupWatch {
  private known: readonly GroupProgress[] = [];
  private standstills = new Map<string, Standstill>();
  private askedMs = Number.NEGATIVE_INFINITY;
  private isLooking = false;
  private cancelNext = (): void => undefined;

  constructor(private readonly parts: Pick<GatewayServices, 'groups' | 'topics' | 'level' | 'limits' | 'time'>) {}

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
      this.standstills.clear();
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
    // These are read before the groups, so that what a new group has written is not taken for the rest of a deleted one.
    const [setbacks, replaying] = await Promise.all([groups.setbacks.list(), groups.replays.groupNames()]);
    this.known = await groups.describeAll(SYSTEM_USER, setbacks);
    if (!level.has(LEVEL_OF.groupFailures)) return;
    const byName = new Map(this.known.map((group) => [group.group, group]));
    await this.noteStalls(setbacks);
    await groups.setbacks.remove(setbacks.filter((each) => !this.holds(each, byName.get(each.group))));
    for (const group of replaying) if (!byName.has(group)) await groups.replays.forget(group);
  }

  private holds(setback: Setback, group: GroupProgress | undefined): boolean {
    const name = this.parts.topics.withId(setback.topicId)?.name;
    const place = group?.partitions.find(({ topic, partition }) => topic === name && partition === setback.partition);
    if (place === undefined || (setback.kind === 'stall' && place.lag === 0)) return false;
    return stillHolds(setback, { committedOffset: place.committedOffset, hasMembers: group!.members.length > 0 });
  }

  private async noteStalls(setbacks: readonly Setback[]): Promise<void> {
    const { groups, topics, time, limits } = this.parts;
    const nowMs = time.clock.monotonicMs();
    const nameOf = (...parts: readonly unknown[]): string => JSON.stringify(parts);
    const noted = new Set(
      setbacks.flatMap((it) =>
        it.kind === 'stall' ? nameOf(it.group, it.topicId, it.partition, it.committedOffset) : [],
      ),
    );
    const before = this.standstills;
    this.standstills = new Map();
    for (const described of this.known) {
      for (const place of described.partitions) {
        const { group, state } = described;
        const { partition, committedOffset, endOffset, member } = place;
        const topicId = topics.known(place.topic)?.id;
        if (topicId === undefined || (member === null && state !== 'rebalancing')) continue;
        const name = nameOf(group, topicId, partition, committedOffset);
        const firstEndOffset = before.get(name)?.firstEndOffset ?? endOffset;
        const waits = await this.hasWaiting(described, place, firstEndOffset);
        const waitsSinceMs = waits ? (before.get(name)?.waitsSinceMs ?? nowMs) : null;
        this.standstills.set(name, { firstEndOffset, waitsSinceMs });
        if (waitsSinceMs === null || nowMs - waitsSinceMs < limits.groupStuckMs || noted.has(name)) continue;
        const sinceMs = Math.round(time.clock.wallMs() - (nowMs - waitsSinceMs));
        await groups.setbacks.put({ kind: 'stall', group, topicId, partition, committedOffset, sinceMs });
      }
    }
  }

  /** Whether the partition has records that the group's members are expected to commit. */
  private async hasWaiting(
    { partitions }: GroupProgress,
    place: PartitionProgress,
    firstEndOffset: number | null,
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
    if (levelOfMember(member) !== null) return endOffset > (await groups.startOf(place));
    // Kafka's consumers may begin at the end without a commit, and some never commit.
    return endOffset > firstEndOffset! && partitions.some((it) => it.committedOffset !== null);
  }
}
