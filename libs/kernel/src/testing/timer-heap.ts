export interface Timer {
  /** The due time. A timer may be pushed again with a later time. */
  at: number;
  /** Timers with the same due time run in this order. */
  readonly order: number;
  /** Null once the timer is cancelled. */
  task: (() => void) | null;
}

/** A binary heap of timers: the one that is due next comes first. */
export class TimerHeap<T extends Timer> {
  private readonly timers: T[] = [];

  get first(): T | undefined {
    return this.timers[0];
  }

  /** Number of timers, including cancelled ones that are still in the heap. */
  get size(): number {
    return this.timers.length;
  }

  /** Timers that have not been cancelled. */
  get pending(): number {
    return this.timers.filter(({ task }) => task !== null).length;
  }

  push(timer: T): void {
    const { timers } = this;
    let at = timers.length;
    timers.push(timer);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!isBefore(timer, timers[parent])) break;
      timers[at] = timers[parent];
      at = parent;
    }
    timers[at] = timer;
  }

  pop(): T | undefined {
    const { timers } = this;
    const [first] = timers;
    const last = timers.pop();
    if (last === undefined || timers.length === 0) return first;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= timers.length) break;
      if (child + 1 < timers.length && isBefore(timers[child + 1], timers[child])) child++;
      if (!isBefore(timers[child], last)) break;
      timers[at] = timers[child];
      at = child;
    }
    timers[at] = last;
    return first;
  }

  clear(): void {
    this.timers.length = 0;
  }
}

const isBefore = (a: Timer, b: Timer): boolean => a.at < b.at || (a.at === b.at && a.order < b.order);
