import { TidelineError, toTidelineError, type Clock, type Scheduler } from '#kernel';
import type { DeadlineWheel } from '#net';
import type { Barrier } from './command-log.js';

/** The most callers that may wait for one partition's barrier. Further callers get `overloaded`. */
export const BARRIER_WAITERS_MAX = 100_000;

interface Waiter {
  /** By the monotonic clock. */
  readonly deadlineMs: number;
  readonly resolve: (barrier: Barrier) => void;
  readonly reject: (error: TidelineError) => void;
}

/**
 * Shares barriers of one partition among concurrent reads.
 *
 * A barrier proves that the leader was the leader *after it was asked*, so it serves only the callers that came before the request. At most
 * one request is in flight, and one group of callers gathers behind it. A failed request is retried, and the retry also serves the callers
 * that have come meanwhile.
 *
 *     callers ──► gathering ──(end of turn, or the request in flight ends)──► asked ──► answered
 */
export class BarrierGate {
  private gathering: Waiter[] = [];
  private asked: Waiter[] = [];
  private busy = false;
  /** Time of the next sweep for timed-out waiters, one timer for all of them; Infinity if there are no waiters. */
  private sweepAtMs = Number.POSITIVE_INFINITY;
  private forgetSweep: () => void = () => undefined;

  constructor(
    private readonly options: {
      readonly clock: Clock;
      readonly scheduler: Scheduler;
      readonly deadlines: DeadlineWheel;
      /** Requests a barrier once, without retries. */
      readonly ask: () => Promise<Barrier>;
      /** Returns the delay before a retry after this error, ms, or null for no retry. */
      readonly retryAfterMs: (error: TidelineError, attempt: number) => number | null;
    },
  ) {}

  wait(timeoutMs: number): Promise<Barrier> {
    if (this.gathering.length >= BARRIER_WAITERS_MAX) {
      return Promise.reject(new TidelineError('overloaded', `${BARRIER_WAITERS_MAX} reads wait for a barrier`));
    }
    return new Promise((resolve, reject) => {
      const deadlineMs = this.options.clock.monotonicMs() + timeoutMs;
      this.gathering.push({ deadlineMs, resolve, reject });
      if (deadlineMs < this.sweepAtMs) this.sweepAfter(timeoutMs, deadlineMs);
      if (!this.busy) {
        this.busy = true;
        this.options.scheduler.defer(this.askFirst);
      }
    });
  }

  private readonly askFirst = (): void => this.askOnce(0);

  private askOnce(attempt: number): void {
    // The reads of a failed request are retried together with the new ones.
    this.asked = this.asked.length === 0 ? this.gathering : [...this.asked, ...this.gathering];
    this.gathering = [];
    if (this.asked.length === 0) {
      this.busy = false;
      this.stopSweeping();
      return;
    }
    this.options.ask().then(
      (barrier) => {
        const answered = this.asked;
        this.asked = [];
        this.proceed();
        for (let i = 0; i < answered.length; i++) answered[i].resolve(barrier);
      },
      (thrown: unknown) => {
        const error = toTidelineError(thrown);
        const delayMs = this.options.retryAfterMs(error, attempt);
        if (delayMs !== null) {
          this.options.scheduler.after(delayMs, () => this.askOnce(attempt + 1));
          return;
        }
        const refused = this.asked;
        this.asked = [];
        this.proceed();
        for (const waiter of refused) waiter.reject(error);
      },
    );
  }

  private proceed(): void {
    if (this.gathering.length > 0) this.askOnce(0);
    else {
      this.busy = false;
      this.stopSweeping();
    }
  }

  private sweepAfter(delayMs: number, atMs: number): void {
    this.forgetSweep();
    this.sweepAtMs = atMs;
    this.forgetSweep = this.options.deadlines.after(delayMs, this.sweep);
  }

  private stopSweeping(): void {
    this.forgetSweep();
    this.sweepAtMs = Number.POSITIVE_INFINITY;
  }

  private readonly sweep = (): void => {
    const now = this.options.clock.monotonicMs();
    let next = Number.POSITIVE_INFINITY;
    const late: Waiter[] = [];
    const stay = (waiter: Waiter): boolean => {
      if (waiter.deadlineMs <= now) late.push(waiter);
      else next = Math.min(next, waiter.deadlineMs);
      return waiter.deadlineMs > now;
    };
    this.asked = this.asked.filter(stay);
    this.gathering = this.gathering.filter(stay);
    this.sweepAtMs = Number.POSITIVE_INFINITY;
    if (next < this.sweepAtMs) this.sweepAfter(next - now, next);
    for (const { reject } of late) reject(new TidelineError('timeout', 'no barrier in time'));
  };
}
