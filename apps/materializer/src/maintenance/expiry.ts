import { GROUPS_TOPIC, repeatWithin, type MsLeft } from '#kernel';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';

/** Minimum time between two removals of expired entries. */
const INTERVAL_MS = 100;
/** An idle view is polled this often, to free memory that a snapshot or the archive was holding. */
const IDLE_POLL_MS = 5_000;
/** Expiry heap items examined between two clock checks. */
const EXPIRE_STEP = 50;
/** Bytes scanned for dead entries between two clock checks. */
const RECLAIM_STEP_BYTES = 32 * 1024;
/** Only a leap of log time leaves an entry overdue by this much. */
const LEAP_MS_MIN = 10_000;
/** The expired entries of the groups topic that may stay for the sake of a group. */
const HELD_ENTRIES_MAX = 100_000;

/**
 * Releases before 0.7.0 gave empty consumer groups an expiry, which a start after a pause or a restore leaps over. The groups' entries then
 * stay in memory until a gateway has written them again (apps/gateway/src/groups/view-group-store.ts).
 */
const holdsExpiredGroup = ({ view, source }: HostedPartition): boolean =>
  source.view === GROUPS_TOPIC &&
  (view.nextExpiry() ?? Infinity) < view.logTime - LEAP_MS_MIN &&
  (view.expiredKeys(view.logTime, HELD_ENTRIES_MAX) ?? []).some((key) => key.startsWith('g/'));

/**
 * Removes the expired entries of a host's partitions as their logs advance, and frees their memory. Log time does not advance while nothing
 * is written, so when an entry is due by elapsed time, the leader is asked to append a time record. All partitions share one timer.
 */
export class Expiry {
  /** The time of each partition's next visit by the monotonic clock. A partition that is being visited is absent. */
  private readonly dueAtMs = new Map<HostedPartition, number>();
  private timer: { readonly atMs: number; readonly cancel: () => void } | null = null;

  constructor(private readonly host: Pick<PartitionHost, 'clock' | 'scheduler' | 'share' | 'events'>) {}

  /** Looks after the partition until it is closed. */
  follow(partition: HostedPartition): void {
    const { dueAtMs } = this;
    this.visitWithin(partition, INTERVAL_MS);
    partition.subscriptions.add(
      partition.applied.subscribe(() => dueAtMs.has(partition) && this.visitWithin(partition, INTERVAL_MS)),
    );
    partition.subscriptions.add(() => {
      dueAtMs.delete(partition);
      if (dueAtMs.size > 0) return;
      this.timer?.cancel();
      this.timer = null;
    });
  }

  private visitWithin(partition: HostedPartition, ms: number): void {
    const atMs = this.host.clock.monotonicMs() + ms;
    if (atMs >= (this.dueAtMs.get(partition) ?? Infinity)) return;
    this.dueAtMs.set(partition, atMs);
    this.wakeAt(atMs);
  }

  private wakeAt(atMs: number): void {
    const { clock, scheduler } = this.host;
    if (atMs >= (this.timer?.atMs ?? Infinity)) return;
    this.timer?.cancel();
    this.timer = { atMs, cancel: scheduler.after(atMs - clock.monotonicMs(), () => this.visitDue(atMs)) };
  }

  /** Visits the partitions that are due now or within half an interval, so that they share a round. */
  private visitDue(roundAtMs: number): void {
    const untilMs = Math.max(roundAtMs, this.host.clock.monotonicMs()) + INTERVAL_MS / 2;
    let nextAtMs = Infinity;
    this.timer = null;
    for (const [partition, atMs] of this.dueAtMs) {
      if (atMs > untilMs) nextAtMs = Math.min(nextAtMs, atMs);
      else {
        this.dueAtMs.delete(partition);
        this.visit(partition);
      }
    }
    this.wakeAt(nextAtMs);
  }

  private visit(partition: HostedPartition): void {
    this.host.share.run((left) => {
      if (partition.isClosed) return;
      if (this.removeSome(partition, left)) this.visit(partition);
      else if (!partition.isClosed)
        this.visitWithin(partition, Math.min(Math.max(partition.askForTime(), INTERVAL_MS), IDLE_POLL_MS));
    });
  }

  /** Removes as many entries as there is time for. Returns whether there are more. */
  private removeSome(partition: HostedPartition, left: MsLeft): boolean {
    const { view, archiver, source } = partition;
    const { clock, events } = this.host;
    if (archiver) archiver.work();
    else if (!holdsExpiredGroup(partition)) {
      let count = 0;
      const isMore = repeatWithin(left, () => {
        count += view.expire({ until: view.logTime, max: EXPIRE_STEP });
        return (view.nextExpiry() ?? Infinity) <= view.removals.removableUntil;
      });
      if (count > 0) events.next({ type: 'expired', view: source.view, partition: source.partition, count });
      if (isMore) return true;
    }
    return repeatWithin(left, () => view.compacted.tidy(clock.monotonicMs()) || view.reclaim(RECLAIM_STEP_BYTES) > 0);
  }
}
