import { TidelineError, type Clock, type Offset, type Scheduler } from '#kernel';

/** Called with null when the awaited offset is applied, or with `timeout` or another error. */
export type PositionCallback = (error: TidelineError | null) => void;

/** Finds out why a view does not advance. */
export interface StallCause {
  /** Called repeatedly while readers wait and nothing is applied. */
  look(): void;
  /** Returns the error for a reader of this offset whose time is up, or null if no cause is known. */
  errorFor(offset: Offset): TidelineError | null;
}

interface Waiter {
  readonly offset: Offset;
  readonly deadlineMs: number;
  readonly done: PositionCallback;
}

/** Beyond this many waiting readers a partition answers `overloaded`. */
export const WAITERS_MAX = 100_000;
const SWEEP_MS = 50;

/**
 * Readers that wait until one view partition has applied an offset. Almost all wait for the newest offset, so the list is unsorted and
 * scanned once per applied run of batches. One timer serves all deadlines.
 */
export class PositionWaiters {
  private waiters: Waiter[] = [];
  private lowest = Number.POSITIVE_INFINITY;
  private cancelSweep: (() => void) | null = null;
  /** Whether anything was applied since the last sweep. */
  private hasAdvanced = false;

  constructor(
    private readonly clock: Clock,
    private readonly scheduler: Scheduler,
    private readonly cause: StallCause | null = null,
    /** Called after a reader has begun to wait. */
    private readonly onWaiting?: () => void,
  ) {}

  get size(): number {
    return this.waiters.length;
  }

  add(offset: Offset, timeoutMs: number, done: PositionCallback): void {
    if (this.waiters.length >= WAITERS_MAX) {
      done(new TidelineError('overloaded', `${WAITERS_MAX} readers wait for this view already`));
      return;
    }
    this.waiters.push({ offset, deadlineMs: this.clock.monotonicMs() + timeoutMs, done });
    if (offset < this.lowest) this.lowest = offset;
    if (this.cancelSweep === null) this.sweepLater();
    this.onWaiting?.();
  }

  /** Everything up to `offset` is applied. */
  reached(offset: Offset): void {
    this.hasAdvanced = true;
    if (this.lowest > offset) return;
    this.completeWhere(
      (waiter) => waiter.offset <= offset,
      () => null,
    );
  }

  failAt(offset: Offset, error: TidelineError): void {
    this.completeWhere(
      (waiter) => waiter.offset === offset,
      () => error,
    );
  }

  failAll(error: TidelineError): void {
    this.completeWhere(
      () => true,
      () => error,
    );
    this.cancelSweep?.();
    this.cancelSweep = null;
  }

  private completeWhere(isDone: (waiter: Waiter) => boolean, errorOf: (offset: Offset) => TidelineError | null): void {
    const all = this.waiters;
    this.waiters = [];
    this.lowest = Number.POSITIVE_INFINITY;
    for (const waiter of all) {
      if (isDone(waiter)) {
        waiter.done(errorOf(waiter.offset));
        continue;
      }
      this.waiters.push(waiter);
      if (waiter.offset < this.lowest) this.lowest = waiter.offset;
    }
  }

  private sweepLater(): void {
    this.hasAdvanced = false;
    this.cancelSweep = this.scheduler.after(SWEEP_MS, this.sweep);
  }

  private readonly sweep = (): void => {
    this.cancelSweep = null;
    if (!this.hasAdvanced && this.waiters.length > 0) this.cause?.look();
    const now = this.clock.monotonicMs();
    const timeout = new TidelineError('timeout', 'the view did not reach the offset in time', { outcome: 'unknown' });
    this.completeWhere(
      // A known cause is given a sweep early, so that it reaches a client before the client's own time is up.
      ({ deadlineMs, offset }) =>
        deadlineMs <= now || (deadlineMs <= now + SWEEP_MS && Boolean(this.cause?.errorFor(offset))),
      (offset) => this.cause?.errorFor(offset) ?? timeout,
    );
    if (this.waiters.length > 0 && this.cancelSweep === null) this.sweepLater();
  };
}
