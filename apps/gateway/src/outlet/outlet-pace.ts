import type { Clock } from '#kernel';

const WRITE_BYTES = { min: 16 * 1024, first: 256 * 1024, max: 16 * 1024 * 1024 };
/** All topics of a node share one quota, so each of them waits about as long as the one that has exceeded it. */
const THROTTLE_MS_TOLERATED = 1_000;
/** Kafka measures a quota over several seconds, so some answers in between are not throttled. */
const REPORTED_MS = 30_000;

/** How much an outlet sends at once, and when. It learns that from Kafka's answers, and outlasts the outlet's runs. */
export class OutletPace {
  /** The most writes of the next transaction. A long transaction may never commit on a bad network. */
  writesMax = Infinity;
  /** The size of the next write, for all partitions together. It begins small, since Kafka names a quota only once it is exceeded. */
  writeBytesMax: number = WRITE_BYTES.first;
  /** The most records of a batch, for the partitions that search a refused record. */
  readonly recordsMax = new Map<number, number>();
  private readonly suspects = new Map<number, Set<number>>();
  private throttledUntilMs = -Infinity;

  constructor(private readonly clock: Clock) {}

  /** The time until the quota allows the next write. */
  get waitMs(): number {
    return Math.max(0, Math.ceil(this.throttledUntilMs - this.clock.monotonicMs()));
  }

  get isThrottled(): boolean {
    return this.clock.monotonicMs() < this.throttledUntilMs + REPORTED_MS;
  }

  /** Returns the offsets of a partition's records that Kafka may refuse, and that are therefore written alone (placed-records.ts). */
  suspectsIn(partition: number): Set<number> {
    if (!this.suspects.has(partition)) this.suspects.set(partition, new Set());
    return this.suspects.get(partition)!;
  }

  /** Forgets the suspects before a committed position. */
  notePosition(partition: number, next: number): void {
    const suspects = this.suspectsIn(partition);
    for (const offset of suspects) if (offset < next) suspects.delete(offset);
  }

  noteWrite({ bytes, throttleMs }: { readonly bytes: number; readonly throttleMs: number }): void {
    if (throttleMs > 0) this.throttledUntilMs = this.clock.monotonicMs() + throttleMs;
    if (throttleMs > THROTTLE_MS_TOLERATED)
      this.writeBytesMax = Math.max(WRITE_BYTES.min, Math.min(bytes, this.writeBytesMax) >> 1);
    else if (throttleMs === 0) {
      const larger = Math.ceil(bytes * (this.isThrottled ? 1.1 : 2));
      this.writeBytesMax = Math.min(WRITE_BYTES.max, Math.max(this.writeBytesMax, larger));
    }
  }
}
