import { partitionOf, type OutletWriter } from '#kernel';
import type { HeldPartition } from './held-partition.js';

/** One pass over the target's keys, for all partitions on this node that begin a refill. The target does not know a key's partition. */
export class TableSweep {
  private after: string | null = null;
  private readonly members: ReadonlyMap<number, HeldPartition>;
  private readonly partitions: number;

  constructor(
    private readonly writer: OutletWriter,
    waiting: readonly HeldPartition[],
  ) {
    this.partitions = waiting[0].position.partitions;
    const alike = waiting.filter(({ position }) => position.partitions === this.partitions);
    this.members = new Map(alike.map((held) => [held.hosted.partition, held]));
  }

  /** Reads a page, unless the keys of the last one are still to be deleted. Resolves with true when the sweep is over. */
  async step(): Promise<boolean> {
    const members = [...this.members.values()].filter(({ isLost }) => !isLost);
    if (members.length === 0) return true;
    if (!members.every(({ takesStrays }) => takesStrays)) return false;
    const keys = await this.writer.keys(this.after);
    for (const key of keys.map((text) => Buffer.from(text))) {
      const held = this.members.get(partitionOf(key, this.partitions));
      if (held?.isLost === false) held.found(key);
    }
    this.after = keys.at(-1) ?? null;
    for (const held of members) held.isSwept = keys.length === 0;
    return keys.length === 0;
  }
}
