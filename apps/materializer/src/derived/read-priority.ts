import type { Scheduler } from '#kernel';

/** A view gives way for at most this long, so that a read which waits for another system holds up no other view. */
const GIVE_WAY_MS_MAX = 10;

/**
 * Lets a default read go before the views that nobody is waiting for. A read that follows a commit in PostgreSQL reaches the node together
 * with the commit's changes. Every view of the changed table would apply them before the read asks for its own view.
 */
export class ReadPriority {
  private reads = 0;
  private readonly waiting = new Set<() => void>();
  private cancelTimer: (() => void) | null = null;

  constructor(private readonly scheduler: Scheduler) {}

  /** Counts the read as under way until it has settled. */
  async during<Result>(read: Promise<Result>): Promise<Result> {
    this.reads++;
    try {
      return await read;
    } finally {
      this.reads--;
      this.release();
    }
  }

  /** Returns false if no read is under way. Otherwise it calls `goOn` once, when the next read has ended or the time is up. */
  givesWay(goOn: () => void): boolean {
    if (this.reads === 0) return false;
    this.waiting.add(goOn);
    this.cancelTimer ??= this.scheduler.after(GIVE_WAY_MS_MAX, () => this.release());
    return true;
  }

  private release(): void {
    this.cancelTimer?.();
    this.cancelTimer = null;
    for (const goOn of this.waiting) goOn();
    this.waiting.clear();
  }
}
