/**
 * Limits the disk reads that a node makes for readers of records at a time. Each read allocates its buffer when it begins, which is before
 * any budget can count it, and it takes a thread of the pool that also writes the logs.
 */
export class ReaderTurns {
  private running = 0;
  private readonly waiting = new Set<() => void>();

  constructor(private readonly readsMax: number) {}

  /** Begins a read and returns true, or returns false and calls `retry` when a turn is free. Readers are served in order. */
  tryBegin(retry: () => void): boolean {
    const isFree = this.running < this.readsMax;
    if (isFree) this.running++;
    else this.waiting.add(retry);
    return isFree;
  }

  /** Ends a read. A waiting reader may no longer need the disk, so more than one of them may be called. */
  end(): void {
    this.running--;
    for (const retry of this.waiting) {
      if (this.running >= this.readsMax) return;
      this.waiting.delete(retry);
      retry();
    }
  }
}
