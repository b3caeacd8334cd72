import type { LogTopic } from '#command-log';
import { assignedTo } from '../groups/assignments.js';
import type { Groups } from '../groups/groups.js';
import { HOLD_WITHOUT_POSITION_MS, isAtBirth, positionsIn } from '../groups/held-children.js';
import type { GatewayTime } from '../service/gateway-options.js';

/** A held child is asked about again after this time. */
export const HELD_CHECK_MS = 250;
/** The most split topics that one connection remembers. */
const TOPICS_MAX = 1_000;

export interface Fetcher {
  readonly clientId: string;
  readonly host: string;
}

/** One connection's reads of a split topic. The times are those of the monotonic clock. */
interface Reading {
  /** The offset of each partition's first fetch. */
  readonly firstOffsets: Map<number, number>;
  /** The children that are held, and those that never will be again. */
  readonly isHeld: Map<number, boolean>;
  checkedMs: number;
  /** The sum of the groups' positions, and when it last changed or another child was asked for. */
  progress: number;
  progressMs: number;
}

/**
 * Gives the consumer on one connection no records of a child while its group has not finished the parent. A fetch names no group, so the
 * consumer is taken for each member that has its client id and host and is assigned the child. Since that may be another program, a hold
 * ends when the group has committed nothing new for the member's rebalance timeout.
 */
export class HeldFetches {
  private readonly readings = new Map<string, Reading>();

  constructor(private readonly parts: { readonly groups: Groups; readonly time: GatewayTime }) {}

  /** Returns the partitions of a fetch that must not be read now. */
  async among(
    topic: LogTopic,
    asked: readonly { readonly partition: number; readonly fetchOffset: number }[],
    fetcher: Fetcher,
  ): Promise<number[]> {
    const nowMs = this.parts.time.clock.monotonicMs();
    const reading = this.readingOf(topic);
    const { firstOffsets, isHeld } = reading;
    const known = asked.filter(({ partition }) => partition >= 0 && partition < topic.partitions);
    for (const { partition, fetchOffset } of known)
      if (!firstOffsets.has(partition)) firstOffsets.set(partition, fetchOffset);
    const children = known
      .filter(
        ({ partition, fetchOffset }) => isAtBirth(topic, partition, fetchOffset) && (isHeld.get(partition) ?? true),
      )
      .map(({ partition }) => partition);
    if (children.some((child) => !isHeld.has(child))) reading.progressMs = nowMs;
    else if (children.length === 0 || nowMs - reading.checkedMs < HELD_CHECK_MS) return children;
    const isOverdue = nowMs - reading.progressMs >= HOLD_WITHOUT_POSITION_MS;
    const held = await this.heldFor(topic, children, fetcher, reading).catch(() => (isOverdue ? [] : children));
    reading.checkedMs = nowMs;
    for (const child of children) isHeld.set(child, held.includes(child));
    return held;
  }

  private readingOf({ id }: LogTopic): Reading {
    const { readings } = this;
    if (!readings.has(id)) {
      if (readings.size >= TOPICS_MAX) readings.delete(readings.keys().next().value!);
      readings.set(id, { firstOffsets: new Map(), isHeld: new Map(), checkedMs: 0, progress: 0, progressMs: 0 });
    }
    return readings.get(id)!;
  }

  private async heldFor(topic: LogTopic, children: number[], fetcher: Fetcher, reading: Reading): Promise<number[]> {
    const { groups, time } = this.parts;
    const stalledMs = time.clock.monotonicMs() - reading.progressMs;
    const held: number[] = [];
    let progress = 0;
    for (const { group, record } of await groups.store.list()) {
      const own = record.members.filter(
        ({ clientId, clientHost }) => clientId === fetcher.clientId && clientHost === fetcher.host,
      );
      const assigned = own.flatMap(({ assignment }) => assignedTo(record, assignment));
      // During a rebalance nothing is assigned, and cooperative members go on fetching.
      const mine = children.filter((child) =>
        record.assigned
          ? assigned.some((at) => at.topic === topic.name && at.partition === child)
          : own.length > 0 && reading.isHeld.has(child),
      );
      if (mine.length === 0) continue;
      const committed = positionsIn(topic, await groups.offsets.of(group));
      for (const position of committed.values()) progress += position;
      if (own.every(({ rebalanceTimeoutMs }) => stalledMs >= rebalanceTimeoutMs)) continue;
      const reader = { positions: committed, isPatient: stalledMs < HOLD_WITHOUT_POSITION_MS, effects: true };
      const behind = await groups.children.among(topic, mine, reader);
      // A consumer that has begun at the end of a parent may never commit there.
      const positions = new Map([...reading.firstOffsets, ...committed]);
      held.push(...(await groups.children.among(topic, behind, { ...reader, positions })));
    }
    if (progress !== reading.progress) Object.assign(reading, { progress, progressMs: time.clock.monotonicMs() });
    return held;
  }
}
