import { pause, type Clock, type Scheduler } from '#kernel';
import type { HostedPartition } from '../partition/hosted-partition.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';

/** A snapshot is checked when its view has been served for this long, and then again at the second interval. */
const FIRST_CHECK_MS = 10 * 60_000;
const CHECK_EVERY_MS = 6 * 3_600_000;
/** The pause after each megabyte, which limits the check to 20 MiB a second. */
const REST_MS = 50;

export interface SnapshotScrubOptions {
  readonly store: SnapshotStore;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/**
 * Reads the snapshots of served views now and then. An idle view keeps the same files for months, and a start is the worst time to learn
 * that they have rotted. While the node runs, the view is still in memory, so a new snapshot mends the damage.
 */
export class SnapshotScrub {
  /** The monotonic time at which each partition's next check is due. */
  private readonly dueAtMs = new WeakMap<HostedPartition, number>();
  private isChecking = false;

  constructor(
    private readonly options: SnapshotScrubOptions,
    private readonly requestSnapshot: (hosted: HostedPartition) => void,
  ) {}

  /** Begins the check of one partition that is due, unless a check is running. */
  checkNext(partitions: Iterable<HostedPartition>): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const hosted of partitions) {
      if (!this.dueAtMs.has(hosted)) this.dueAtMs.set(hosted, nowMs + FIRST_CHECK_MS);
      if (this.isChecking || this.dueAtMs.get(hosted)! > nowMs) continue;
      this.isChecking = true;
      this.dueAtMs.set(hosted, nowMs + CHECK_EVERY_MS);
      // A folder that cannot be listed also fails the new snapshot, and the status reports that.
      void this.isIntact(hosted)
        .catch(() => false)
        .then((isIntact) => this.ended(hosted, isIntact));
    }
  }

  private async isIntact(hosted: HostedPartition): Promise<boolean> {
    const { store, scheduler } = this.options;
    const rest = (): Promise<void> => (hosted.isClosed ? Promise.resolve() : pause(scheduler, REST_MS));
    for (const entry of await store.list(hosted.source))
      if (!entry.isWrong && !hosted.isClosed) await store.check(entry, rest);
    return !store.lacks(hosted.source, hosted.snapshotOffset);
  }

  private ended(hosted: HostedPartition, isIntact: boolean): void {
    this.isChecking = false;
    if (!isIntact) this.requestSnapshot(hosted);
  }
}
