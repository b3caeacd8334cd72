import type { Clock } from '#kernel';

/** The lookups may hold the stream up for this long at a stretch. */
const STRETCH_MS_MAX = 500;

/**
 * The stream waits for each row that it looks up in a table (row-admission.ts). During a copy that can be every row of a large update, and
 * all topics and the slot would fall behind. So one pass of a copy (table-copy.ts) gives its lookups only a share of the stream's time.
 */
export class LookupBudget {
  /** Whether a lookup was refused, so that the topic lacks a row. */
  hasRefused = false;
  private leftMs = STRETCH_MS_MAX;
  private countedAtMs: number;

  /** `share` is between 0 and 1. */
  constructor(
    private readonly clock: Clock,
    private readonly share: number,
  ) {
    this.countedAtMs = clock.monotonicMs();
  }

  /** Returns whether the stream may wait for a lookup now. */
  allows(): boolean {
    const nowMs = this.clock.monotonicMs();
    this.leftMs = Math.min(STRETCH_MS_MAX, this.leftMs + this.share * (nowMs - this.countedAtMs));
    this.countedAtMs = nowMs;
    this.hasRefused ||= this.leftMs <= 0;
    return this.leftMs > 0;
  }

  async spend<Result>(lookup: Promise<Result>): Promise<Result> {
    const beganMs = this.clock.monotonicMs();
    const result = await lookup;
    this.leftMs -= this.clock.monotonicMs() - beganMs;
    return result;
  }
}
