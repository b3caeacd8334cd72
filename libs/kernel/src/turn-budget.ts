import type { Clock, Scheduler } from './clock.js';

/** Returns the milliseconds that a step may still take in this turn. At 0 or below, the step leaves its rest to a later turn. */
export type MsLeft = () => number;

/**
 * A time budget per event-loop turn, shared by all work that is done in steps, so that many callers make a turn no longer than one does.
 * Steps run in FIFO order, each at most once a turn. Steps that the budget did not reach run first in the next turn. A step is started
 * while any time is left, and must keep to that time itself.
 *
 * With `msMax`, the budget of a turn is half as long as the steps have waited for it, between `ms` and `msMax`. They thus get up to a third
 * of the time while other work makes the turns long. With the whole wait, two processes on one core would keep each other at `msMax`.
 * `mayGrow` is asked only after such a long wait, and can keep the turn at `ms`.
 */
export class TurnBudget {
  private waiting: ((left: MsLeft) => void)[] = [];
  private scheduled = false;
  /** When the last turn ended, by the monotonic clock. It is null without `msMax`, and if that turn has left no step waiting. */
  private sinceMs: number | null = null;

  constructor(
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
    private readonly ms: number,
    private readonly msMax: number | null = null,
    private readonly mayGrow: () => boolean = () => true,
  ) {}

  /** Runs the step once, in the turn in which a deferred task would run or in a later one. */
  run(step: (left: MsLeft) => void): void {
    this.waiting.push(step);
    this.schedule();
  }

  /** Resolves in the turn in which `run` would run a step, with the time that is left then. */
  next(): Promise<MsLeft> {
    return new Promise((resolve) => this.run(resolve));
  }

  /** Starts a full budget now, for work that must not wait in the queue. */
  begin(ms = this.ms): MsLeft {
    const { clock } = this.time;
    const until = clock.monotonicMs() + ms;
    return () => until - clock.monotonicMs();
  }

  private schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.time.scheduler.defer(this.turn);
  }

  private get turnMs(): number {
    const { ms, msMax, sinceMs } = this;
    if (msMax === null || sinceMs === null) return ms;
    const grownMs = Math.min(msMax, (this.time.clock.monotonicMs() - sinceMs) / 2);
    return grownMs > ms && this.mayGrow() ? grownMs : ms;
  }

  private readonly turn = (): void => {
    this.scheduled = false;
    const steps = this.waiting;
    // Steps that are queued during this turn run in a later one.
    this.waiting = [];
    const left = this.begin(this.turnMs);
    let done = 0;
    try {
      do steps[done++](left);
      while (done < steps.length && left() > 0);
    } finally {
      // If a step throws, the remaining steps run in the next turn.
      if (done < steps.length) {
        this.waiting = [...steps.slice(done), ...this.waiting];
        this.schedule();
      }
      this.sinceMs = this.msMax !== null && this.scheduled ? this.time.clock.monotonicMs() : null;
    }
  };
}

/**
 * Runs `part` at least once, and repeats it until it returns false or another run as long as the last would exceed the time left. Returns
 * whether there may be more work.
 */
export const repeatWithin = (left: MsLeft, part: () => boolean): boolean => {
  for (let before = left(); ;) {
    if (!part()) return false;
    const now = left();
    if (now <= 0 || now < before - now) return true;
    before = now;
  }
};
