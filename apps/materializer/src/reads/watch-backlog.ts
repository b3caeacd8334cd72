import type { Clock } from '#kernel';

/** Bytes of the changes that wait for slow readers in all partitions of a host. */
export const BACKLOG_BYTES_MAX = 128 * 1024 * 1024;
/** A watch with less than this is never ended for the others. */
const OWN_BYTES_MIN = 256 * 1024;
const MEASURE_EVERY_MS = 50;

/** A watch's part in the backlog of its host. */
export interface BacklogShare {
  /** Notes the bytes that wait for this watch. Returns false if the host cannot keep them. */
  keeps(bytes: number): boolean;
  close(): void;
}

/** Limits the changes that wait in all watches of a host. The watches of one partition share their entries, so only the slowest counts. */
export class WatchBacklog {
  private readonly watches = new Set<{ readonly partition: object; bytes: number }>();
  private measuredAtMs = -Infinity;
  private bytes = 0;

  constructor(private readonly clock: Clock) {}

  open(partition: object): BacklogShare {
    const watch = { partition, bytes: 0 };
    this.watches.add(watch);
    return {
      keeps: (bytes) => (watch.bytes = bytes) < OWN_BYTES_MIN || this.total() <= BACKLOG_BYTES_MAX,
      close: () => void this.watches.delete(watch),
    };
  }

  private total(): number {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.measuredAtMs < MEASURE_EVERY_MS) return this.bytes;
    this.measuredAtMs = nowMs;
    const slowest = new Map<object, number>();
    for (const { partition, bytes } of this.watches)
      slowest.set(partition, Math.max(bytes, slowest.get(partition) ?? 0));
    this.bytes = [...slowest.values()].reduce((sum, bytes) => sum + bytes, 0);
    return this.bytes;
  }
}
