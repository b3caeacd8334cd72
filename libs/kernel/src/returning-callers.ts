import type { Clock, Scheduler } from './clock.js';

/** The longest time that a batch waits for callers that were just answered, unless its sender gives another. */
const WAIT_MS = 1;
/** Callers that have not written again within so many times that wait are no longer expected. */
const RETURN_WAITS_MAX = 5;
/** Batches that are sent without waiting after a wait was in vain. */
const BATCHES_SKIPPED = 16;

/**
 * Makes batches fuller where callers write again as soon as they are answered, as the connections of a server do:
 *
 *     without   A ─► batch ─► A waits ─────► batch …     two groups of callers take turns, and each batch
 *               B waits ────► batch ─► B waits …         carries one of them
 *     with      A, B ─► batch ─► A, B ─► batch …         a batch waits for the callers of the last one
 *
 * A caller who is alone never waits.
 */
export class ReturningCallers {
  /** Number of callers of the last batch, plus the callers that were queued when it ended. */
  private expected = 0;
  private endedMs = 0;
  private waitMs = WAIT_MS;
  /** Number of callers in the waiting batch. */
  private present = 0;
  /** Batches still to be sent without waiting. */
  private skipped = 0;
  private cancelWait: (() => void) | null = null;

  constructor(
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
    private readonly waitEnded: () => void,
  ) {}

  /** Notes that no batch is in flight: the last batch had `answered` callers, and `waiting` callers are queued for the next. */
  batchEnded(answered: number, waiting: number, waitMs: number = WAIT_MS): void {
    if (this.skipped > 0) this.skipped--;
    else {
      this.expected = answered + waiting;
      this.waitMs = waitMs;
      this.endedMs = this.time.clock.monotonicMs();
    }
  }

  /** Returns whether a batch with this number of callers should wait for more. `waitEnded` is called when the wait times out. */
  shouldWait(callers: number): boolean {
    if (callers >= this.expected || this.time.clock.monotonicMs() - this.endedMs > RETURN_WAITS_MAX * this.waitMs) {
      this.stop();
      return false;
    }
    this.present = callers;
    this.cancelWait ??= this.time.scheduler.after(this.waitMs, () => {
      if (2 * this.present < this.expected) this.skipped = BATCHES_SKIPPED;
      this.stop();
      this.waitEnded();
    });
    return true;
  }

  private stop(): void {
    this.cancelWait?.();
    this.cancelWait = null;
    this.expected = 0;
  }
}
