import { childrenOf, pause, repeatWithin, ownerOfPartials } from '#kernel';
import { ViewShares, ViewState, sharePartitionOf, type MapViewOptions, type SharePlace } from '#maps';
import { isReservedKey, shareNotes } from '#views';
import type { SplitCounts } from '#wire';
import type { HostedPartition, PartitionHost } from './hosted-partition.js';

/** Expiry heap items examined between two clock checks. */
const EXPIRE_STEP = 200;
/** Pause while expired entries wait for the archive or for `expiredTo`. */
const DRAIN_POLL_MS = 5;

/** Divides one partition of a view into its shares: beforehand while it serves, or else when it meets the fence. */
export class PartitionSplit {
  private shares: ViewShares | null = null;

  constructor(
    private readonly hosted: HostedPartition,
    private readonly host: Pick<PartitionHost, 'share' | 'scheduler'>,
  ) {}

  /** The count that shares are being made for; 0: none. */
  get to(): number {
    return this.shares?.plan.to ?? 0;
  }

  get bytes(): number {
    return this.shares?.bytes ?? 0;
  }

  /** The progress of copying. It stays below 100 while the partition could not pass a fence at once. */
  get percent(): number {
    const { view, projection, archiver, haltedError } = this.hosted;
    const hasOldRule =
      projection !== null && this.hosted.input !== null && view.rule.mayBeOld && view.rule.changeOffset === 0;
    const isStuck =
      haltedError !== null || Boolean(archiver?.lastError) || hasOldRule || this.hosted.lastingStall !== null;
    return Math.min(this.shares?.percent ?? 0, isStuck ? 99 : 100);
  }

  /** Begins to copy for a split that is announced. */
  prepare(counts: SplitCounts, options: MapViewOptions): void {
    const { hosted } = this;
    if (this.to !== counts.to && hosted.view.fence === null)
      void this.copy(this.begin(counts, [hosted.partition, ...childrenOf(hosted.partition, counts)], options));
  }

  cancel(): void {
    this.shares?.cancel();
    this.shares = null;
  }

  private begin(counts: SplitCounts, wanted: readonly number[], options: MapViewOptions): ViewShares {
    const { partition: parent, view, projection } = this.hosted;
    const place: SharePlace = (entry) => {
      if (projection !== null && isReservedKey(entry.key)) return null;
      return this.keepsAll ? parent : sharePartitionOf(parent, counts, entry.chunk, entry.keyStart, entry.keyEnd);
    };
    this.cancel();
    return (this.shares = view.share({ from: counts.from, to: counts.to, parent, wanted, place }, options));
  }

  /** Partial aggregates are merged across partitions, and their keys are not those of the records. So they stay with the parent. */
  private get keepsAll(): boolean {
    return ownerOfPartials(this.hosted.source.view) !== null;
  }

  private async copy(shares: ViewShares): Promise<void> {
    while (shares.percent < 100) {
      const left = await this.host.share.next();
      if (this.hosted.isClosed || this.shares !== shares) return;
      repeatWithin(left, () => shares.copySlot());
    }
  }

  /** Returns the shares of a view that has met its fence, at least those that are wanted. Returns null if it is closed meanwhile. */
  async finish(wanted: readonly number[], options: MapViewOptions): Promise<ReadonlyMap<number, ViewState> | null> {
    const { hosted } = this;
    const fence = hosted.view.fence!;
    const shares = this.shares?.plan.to === fence.to ? this.shares : this.begin(fence, wanted, options);
    await this.copy(shares);
    await this.removeExpired();
    if (hosted.isClosed || this.shares !== shares) return null;
    const states = shares.finish(fence.offset);
    this.shares = null;
    const { partition } = hosted;
    if (hosted.projection !== null) shareNotes({ partition, notes: hosted.view.notes }, states);
    for (const [each, { notes }] of states) hosted.backlog.ties.writeTo(notes, { isChild: each !== partition });
    hosted.projection?.shareEvents(states, (key) =>
      key === null || this.keepsAll ? partition : sharePartitionOf(partition, fence, key),
    );
    return states;
  }

  /** Entries that expired before the fence, and a stream's records, are archived and sent by the parent before any share takes over. */
  private async removeExpired(): Promise<void> {
    const { hosted } = this;
    const { view, archiver } = hosted;
    const isDue = (until: number): boolean => (view.nextExpiry() ?? Infinity) <= until;
    while (!hosted.isClosed && (isDue(view.logTime) || hosted.queuedBytes > 0)) {
      if (archiver === null && isDue(view.removals.removableUntil)) {
        repeatWithin(await this.host.share.next(), () => {
          view.expire({ until: view.logTime, max: EXPIRE_STEP });
          return isDue(view.removals.removableUntil);
        });
      } else {
        archiver?.work();
        await pause(this.host.scheduler, DRAIN_POLL_MS);
      }
    }
  }
}
