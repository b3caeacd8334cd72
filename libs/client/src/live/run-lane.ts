import type { Scheduler } from '#kernel';

/** The runs of one lane at a time. */
const LANE_RUNS_MAX = 100;
/** A run that takes longer gives up its place, so that slow functions do not hold up the others. */
const PLACE_MS = 250;

export interface Runnable {
  /** It never rejects. */
  run(): Promise<void>;
}

/** Starts live queries in the order of their arrival, a limited number at a time. */
export class RunLane {
  readonly waiting = new Set<Runnable>();
  private running = 0;
  private isScheduled = false;

  constructor(private readonly scheduler: Scheduler) {}

  add(query: Runnable): void {
    this.waiting.add(query);
    this.schedule();
  }

  /** The runs of one turn begin together, so that their gets share requests. */
  private schedule(): void {
    if (this.isScheduled || this.waiting.size === 0) return;
    this.isScheduled = true;
    this.scheduler.defer(() => {
      this.isScheduled = false;
      for (const query of this.waiting) {
        if (this.running === LANE_RUNS_MAX) return;
        this.waiting.delete(query);
        this.start(query);
      }
    });
  }

  private start(query: Runnable): void {
    let hasPlace = true;
    const leave = (): void => {
      if (!hasPlace) return;
      hasPlace = false;
      cancel();
      this.running--;
      this.schedule();
    };
    const cancel = this.scheduler.after(PLACE_MS, leave);
    this.running++;
    void query.run().then(leave);
  }
}
