/** The most time that counts between two readings of the clock. */
const STEP_MS_MAX = 2000;

/**
 * A clock of the time in which this process was running. It must be read often: a gap longer than one step counts as one step,
 * since the process, and most likely its nodes, were stalled.
 */
export class AwakeClock {
  private passedMs = 0;
  private last: number;
  private readonly now: () => number;
  private readonly stepMsMax: number;

  constructor(options: { readonly now?: () => number; readonly stepMsMax?: number } = {}) {
    this.now = options.now ?? (() => performance.now());
    this.stepMsMax = options.stepMsMax ?? STEP_MS_MAX;
    this.last = this.now();
  }

  get ms(): number {
    const now = this.now();
    this.passedMs += Math.min(this.stepMsMax, now - this.last);
    this.last = now;
    return this.passedMs;
  }
}
