import { ReturningCallers } from '#kernel';
import type { GatewayTime } from '../service/gateway-options.js';

const WAIT_MS_MAX = 50;
/** Callers read before they commit again, which may take them longer than a round. */
const WAIT_ROUNDS_MAX = 2;
/** The share of a round's callers that the next round waits for. The others may pause after a conflict, or have no further work. */
const RETURNING_SHARE = 0.8;
/**
 * If this share of a round has queued up during it, the requests may come at their own pace, and a wait would only delay them. They may
 * also be two groups of callers that take turns, which one wait unites. So one of several such rounds is followed by a wait.
 */
const QUEUED_SHARE = 0.4;
const ROUNDS_PER_TRIAL = 8;

export interface FormedRound {
  readonly locks: ReadonlySet<string>;
  readonly requests: number;
  readonly begunMs: number;
}

/**
 * Keeps the partitions of a round that has ended until most of its callers have sent their next requests, so that all share one round.
 * The wait concerns one round at a time, and no other partitions.
 */
export class RoundGathering {
  private readonly returning: ReturningCallers;
  private ended: FormedRound | null = null;
  private arrivals = 0;
  private roundsWithQueue = 0;

  constructor(
    private readonly time: GatewayTime,
    waitEnded: () => void,
  ) {
    const timedOut = (): void => {
      this.ended = null;
      waitEnded();
    };
    this.returning = new ReturningCallers(time, timedOut);
  }

  /** `queued` requests wait for the round's locks already. */
  roundEnded(round: FormedRound, queued: number): void {
    const expected = Math.floor(round.requests * RETURNING_SHARE);
    if (this.ended !== null || expected === 0) return;
    if (queued >= QUEUED_SHARE * round.requests && ++this.roundsWithQueue % ROUNDS_PER_TRIAL !== 0) return;
    const roundMs = this.time.clock.monotonicMs() - round.begunMs;
    this.returning.batchEnded(expected, 0, Math.min(WAIT_ROUNDS_MAX * roundMs, WAIT_MS_MAX));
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
