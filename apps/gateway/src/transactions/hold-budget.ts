/** The share of the time in which a topic's writes may be held. */
export const HELD_SHARE = 1 / 20;
/** The rest after a hold is this many times as long. That is more than the share demands, so that spent credit comes back. */
const REST_FACTOR = 24;
/** One long hold, such as one that has met a frozen node, must not keep all readers waiting for much more than a second in all. */
const REST_MS_MAX = 800;
/** The held time for which the rest may be put off in this way. */
export const CREDIT_MS = 500;

interface EndedHold {
  readonly heldMs: number;
  readonly nowMs: number;
}

/**
 * Decides when the writes of each topic may be held again. In any stretch of time they are held for at most HELD_SHARE of it, plus
 * CREDIT_MS and the last hold of each coordinator. Each topic has its own budget, so a topic with a distant leader does not slow the readers of the others.
 */
export class HoldBudget {
  /** `paidMs` is the time by which the topic's holds so far will have been within the share. */
  private readonly topics = new Map<string, { readonly restEndMs: number; readonly paidMs: number }>();
  /** The time from which a topic without holds has its whole credit. */
  private creditAtMs = -Infinity;

  /** A new coordinator does not know what its predecessor has spent, so all topics must earn their credit again. */
  forfeitCredit(nowMs: number): void {
    this.creditAtMs = nowMs + CREDIT_MS / HELD_SHARE;
  }

  /** Returns the time from which these topics may be held together. */
  freeAtMs(topics: Iterable<string>): number {
    return Math.max(-Infinity, ...Array.from(topics, (topic) => this.topics.get(topic)?.restEndMs ?? -Infinity));
  }

  /** Notes a hold that has just ended. */
  spend(topics: Iterable<string>, { heldMs, nowMs }: EndedHold): void {
    for (const [topic, { restEndMs, paidMs }] of this.topics)
      if (Math.max(restEndMs, paidMs) < nowMs - heldMs) this.topics.delete(topic);
    for (const topic of topics) {
      const paidMs =
        Math.max(this.topics.get(topic)?.paidMs ?? -Infinity, this.creditAtMs, nowMs - heldMs) + heldMs / HELD_SHARE;
      const restMs = Math.min(REST_FACTOR * heldMs, REST_MS_MAX);
      this.topics.set(topic, { paidMs, restEndMs: Math.max(nowMs + restMs, paidMs - CREDIT_MS / HELD_SHARE) });
    }
  }
}
