import { pause, waitAtMost, type Clock, type Scheduler } from '#kernel';
import type { ChangeWriter } from './change-writer.js';

/** A hold usually ends after a few round trips, when its readers have released it. */
const HELD_MS_MAX = 500;
/** A derived view answers a held read from barriers that are up to a millisecond old. Those must be from after the last append. */
const SETTLE_MS = 2;
/** After a hold, the intake runs for at least this long, and for as long as it was held. */
const REST_MS_MIN = 100;

interface Reader {
  readonly granted: Promise<void>;
  readonly grant: () => void;
}

/**
 * Gives live queries a moment at which the bound topics stand still at one state of the database. Each default read of such a topic lets
 * newer transactions in, so under steady writes no two reads would ever be of one moment.
 *
 *     rest ──► append all that has committed ──► pause between two rounds ──► the queries read without draining ──► rest
 *
 * All who wait share the next hold. A query checks by the bookmarks that nothing was appended, so a hold that ends early costs only time.
 */
export class IntakeHolds {
  private waiting = new Map<string, Reader>();
  private current = new Map<string, Reader>();
  private endCurrent = (): void => undefined;
  private isBusy = false;

  /** `drain` resolves when the topics have every transaction that had committed before its call. */
  constructor(
    private readonly writer: Pick<ChangeWriter, 'pause' | 'resume'>,
    private readonly drain: () => Promise<unknown>,
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
  ) {}

  /** Resolves with whether the intake is held for this id. Calls with one id share a hold. */
  async hold(id: string): Promise<boolean> {
    let reader = this.current.get(id) ?? this.waiting.get(id);
    if (reader === undefined) {
      let grant = (): void => undefined;
      const granted = new Promise<void>((resolve) => (grant = resolve));
      this.waiting.set(id, (reader = { granted, grant }));
      if (!this.isBusy) void this.serve();
    }
    await reader.granted;
    return this.current.get(id) === reader;
  }

  release(id: string): void {
    for (const readers of [this.waiting, this.current]) {
      readers.get(id)?.grant();
      readers.delete(id);
    }
    if (this.current.size === 0) this.endCurrent();
  }

  private async serve(): Promise<void> {
    const { clock, scheduler } = this.time;
    this.isBusy = true;
    while (this.waiting.size > 0) {
      const readers = (this.current = this.waiting);
      this.waiting = new Map();
      const released = new Promise<void>((resolve) => (this.endCurrent = resolve));
      const isPaused = await this.drain()
        .then(() => this.writer.pause())
        .then(
          () => true,
          () => false,
        );
      const beganMs = clock.monotonicMs();
      if (isPaused) await pause(scheduler, SETTLE_MS);
      else this.current = new Map();
      for (const { grant } of readers.values()) grant();
      if (isPaused) await waitAtMost(scheduler, HELD_MS_MAX, released);
      this.current = new Map();
      this.writer.resume();
      await pause(scheduler, Math.max(REST_MS_MIN, clock.monotonicMs() - beganMs));
    }
    this.isBusy = false;
  }
}
