import { ReturningCallers } from '#kernel';
import type { GatewayTime } from '../service/gateway-options.js';

const WAIT_MS_MAX = 50;
/** The share of a round's callers that the next round waits for. The others may pause after a conflict, or have no further work. */
const RETURNING_SHARE = 0.8;
/** Requests that come at their own pace fill half a round during a wait, and are only delayed by it. Such a wait counts as in vain. */
const USEFUL_SHARE = 0.75;

export interface FormedRound {
  readonly locks: ReadonlySet<string>;
  readonly requests: number;
  readonly begunMs: number;
}

/**
 * Keeps the partitions of a round that has ended until most of its callers have sent their next requests, so that all share one round.
 * The wait is at most as long as that round was. It concerns one round at a time, and no other partitions.
 */
export class RoundGathering {
  private readonly returning: ReturningCallers;
  private ended: FormedRound | null = null;
  private arrivals = 0;

  constructor(
    private readonly time: GatewayTime,
    waitEnded: () => void,
  ) {
    const timedOut = (): void => {
      this.ended = null;
      waitEnded();
    };
    this.returning = new ReturningCallers(time, timedOut, USEFUL_SHARE);
  }

  roundEnded(round: FormedRound): void {
    const expected = Math.floor(round.requests * RETURNING_SHARE);
    if (this.ended !== null || expected === 0) return;
    this.returning.batchEnded(expected, 0, Math.min(this.time.clock.monotonicMs() - round.begunMs, WAIT_MS_MAX));
    this.arrivals = 0;
    if (this.returning.shouldWait(0)) this.ended = round;
  }

  arrived(locks: readonly string[]): void {
    if (this.keepsAny(locks) && !this.returning.shouldWait(++this.arrivals)) this.ended = null;
  }

  keepsAny(locks: readonly string[]): boolean {
    const { ended } = this;
    return ended !== null && locks.some((lock) => ended.locks.has(lock));
  }
}
