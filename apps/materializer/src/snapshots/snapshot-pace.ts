import { pause, type Clock, type Scheduler } from '#kernel';

/** While its view applies records, a snapshot takes 1/PACE_PARTS of the time for making, writing and reading back its blocks. */
export const PACE_PARTS = 8;
/** A view is idle after this long without records. A client that awaits each write leaves shorter gaps. */
export const QUIET_MS = 100;

export interface SnapshotPaceOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Returns a number that changes whenever the view applies records. */
  readonly applied: () => number;
  /** Checked before each pause. While it returns true, there are no pauses. */
  readonly hurries: () => boolean;
}

/**
 * Throttles a background snapshot. It shares the thread with reads and applying, and the disk with the log, so without pauses puts would be
 * slow for as long as a large view is written. An idle view is written without pauses.
 */
export class SnapshotPace {
  private began: number;
  private seen: number;
  private seenMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly options: SnapshotPaceOptions) {
    this.seen = options.applied();
    this.began = options.clock.monotonicMs();
  }

  /** Called after each step. Resolves when the next may begin. */
  async rest(): Promise<void> {
    const { clock, scheduler, applied, hurries } = this.options;
    const now = clock.monotonicMs();
    const at = applied();
    if (at !== this.seen) {
      this.seen = at;
      this.seenMs = now;
    }
    const spentMs = now - this.began;
    if (now - this.seenMs < QUIET_MS && spentMs > 0 && !hurries()) {
      await pause(scheduler, (PACE_PARTS - 1) * spentMs);
    }
    this.began = clock.monotonicMs();
  }
}
