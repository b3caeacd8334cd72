import { TidelineError, toTidelineError, type Clock, type Scheduler } from '#kernel';
import type { DeadlineWheel } from '#net';
import type { Barrier } from './command-log.js';

/** The most callers that may wait for one partition's barrier. Further callers get `overloaded`. */
export const BARRIER_WAITERS_MAX = 100_000;
/** Requests overlap while they take this long, one every OVERLAP_EVERY_MS. */
const SLOW_MS = 20;
export const OVERLAP_EVERY_MS = 2;
const REQUESTS_MAX = 256;

interface Waiter {
  /** The caller times out at this time of the monotonic clock. */
  readonly deadlineMs: number;
  readonly resolve: (barrier: Barrier) => void;
  readonly reject: (error: TidelineError) => void;
}

/** A request that is about to be sent, in flight, or waiting for its retry. */
interface BarrierRequest {
  waiters: Waiter[];
}

/**
 * Shares barriers of one partition among concurrent reads.
 *
 * A barrier proves that the leader was the leader *after it was asked*, so it serves only the callers that came before the request. One
 * request is in flight, and callers gather behind it. A failed request is retried, and the retry also serves the callers that have come
 * meanwhile. Between regions requests overlap, since a caller would else wait for up to two round trips.
 *
 *     callers ──► gathering ──(end of turn, or the request in flight ends)──► asked ──► answered
 */
export class BarrierGate {
  private gathering: Waiter[] = [];
  private readonly requests = new Set<BarrierRequest>();
  /** Whether the last request was answered, and took a round trip to another region. */
  private overlaps = false;
  private isOverlapScheduled = false;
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
      /** Within one region a slow request means a busy leader, which overlapping requests would make busier. */
      readonly cluster?: { readonly hasSeveralRegions: boolean };
    },
  ) {}

  wait(timeoutMs: number): Promise<Barrier> {
    if (this.gathering.length >= BARRIER_WAITERS_MAX) {
      return Promise.reject(new TidelineError('overloaded', `${BARRIER_WAITERS_MAX} reads wait for a barrier`));
    }
    return new Promise((resolve, reject) => {
      const { clock, scheduler } = this.options;
      const deadlineMs = clock.monotonicMs() + timeoutMs;
      this.gathering.push({ deadlineMs, resolve, reject });
      if (deadlineMs < this.sweepAtMs) this.sweepAfter(timeoutMs, deadlineMs);
      if (this.requests.size === 0) {
        const request = this.newRequest();
        scheduler.defer(() => this.send(request, 0));
      } else if (this.overlaps && !this.isOverlapScheduled) {
        this.isOverlapScheduled = true;
        scheduler.after(OVERLAP_EVERY_MS, this.overlap);
      }
    });
  }

  private readonly overlap = (): void => {
    this.isOverlapScheduled = false;
    if (this.overlaps && this.requests.size < REQUESTS_MAX) this.send(this.newRequest(), 0);
  };

  private newRequest(): BarrierRequest {
    const request = { waiters: [] };
    this.requests.add(request);
    return request;
  }

  private send(request: BarrierRequest, attempt: number): void {
    const { clock, cluster } = this.options;
    request.waiters = request.waiters.length === 0 ? this.gathering : [...request.waiters, ...this.gathering];
    this.gathering = [];
    if (request.waiters.length === 0) {
      this.end(request);
      return;
    }
    const askedMs = clock.monotonicMs();
    this.options.ask().then(
      (barrier) => {
        this.overlaps = clock.monotonicMs() - askedMs >= SLOW_MS && cluster?.hasSeveralRegions === true;
        this.end(request);
        const { waiters } = request;
        for (let i = 0; i < waiters.length; i++) waiters[i].resolve(barrier);
      },
      (thrown: unknown) => this.failed(request, attempt, toTidelineError(thrown)),
    );
  }

  private failed(request: BarrierRequest, attempt: number, error: TidelineError): void {
    this.overlaps = false;
    const delayMs = this.options.retryAfterMs(error, attempt);
    if (delayMs === null) {
      this.end(request);
      for (const waiter of request.waiters) waiter.reject(error);
    } else if (this.requests.size === 1) this.options.scheduler.after(delayMs, () => this.send(request, attempt + 1));
    else {
      // Overlapping requests fail together. Only the last one is retried, for the callers of all.
      this.gathering = [...request.waiters, ...this.gathering];
      this.end(request);
    }
  }

  private end(request: BarrierRequest): void {
    this.requests.delete(request);
    if (this.requests.size > 0) return;
    if (this.gathering.length > 0) this.send(this.newRequest(), 0);
    else this.stopSweeping();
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
    for (const request of this.requests) request.waiters = request.waiters.filter(stay);
    this.gathering = this.gathering.filter(stay);
    this.sweepAtMs = Number.POSITIVE_INFINITY;
    if (next < this.sweepAtMs) this.sweepAfter(next - now, next);
    const why = 'no leader of the partition has confirmed the read in time';
    for (const { reject } of late) reject(new TidelineError('timeout', why));
  };
}
