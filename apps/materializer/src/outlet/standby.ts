import type { NodeId } from '#kernel';
import { positionOf } from './outlet-position.js';

/** Each host leaves a partition this long to each host that comes before it. */
const RANK_MS = 1_000;
const RANK_MAX = 4;
/** A living holder that has work changes one of its positions every two seconds at least. */
const SILENCE_MS = 4_000;
/** A holder that writes other partitions may be unable to write this one. */
const NEGLECT_MS = 60_000;

/** Tells from the positions in the sink when a host takes over a partition that is behind. Any host may try at any time. */
export class Standby {
  private texts: ReadonlyMap<number, string | null> = new Map();
  /** Since when each partition has been behind without a change of its position. */
  private readonly behindSinceMs = new Map<number, number>();
  /** When a position of each node was last seen to change. */
  private readonly movedAtMs = new Map<NodeId, number>();
  private nowMs = 0;

  see(texts: ReadonlyMap<number, string | null>, nowMs: number): void {
    for (const [partition, text] of texts) {
      if (text === this.texts.get(partition)) continue;
      const holder = positionOf(text)?.node;
      if (!holder) continue;
      this.behindSinceMs.delete(partition);
      this.movedAtMs.set(holder, nowMs);
    }
    [this.texts, this.nowMs] = [texts, nowMs];
  }

  rest(partition: number): void {
    this.behindSinceMs.delete(partition);
  }

  /** Notes that the partition is behind. `holder` is null unless it is a living host of the partition. */
  isOwnTurn(partition: number, { holder, rank }: { readonly holder: NodeId | null; readonly rank: number }): boolean {
    const { nowMs } = this;
    const sinceMs = this.behindSinceMs.get(partition) ?? nowMs;
    this.behindSinceMs.set(partition, sinceMs);
    const dueMs = nowMs - RANK_MS * Math.min(rank, RANK_MAX);
    if (holder === null) return sinceMs <= dueMs;
    return Math.max(sinceMs, this.movedAtMs.get(holder) ?? 0) + SILENCE_MS <= dueMs || sinceMs + NEGLECT_MS <= dueMs;
  }
}
