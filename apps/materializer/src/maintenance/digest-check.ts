import { LEVEL_OF, SLOTS, asOffset, type Clock, type TurnBudget, type Offset, type Scheduler } from '#kernel';
import { snapshotServiceV1, type ViewPart } from '#wire';
import type { Subject } from 'rxjs';
import type { HostDifferences } from '../partition/host-differences.js';
import type { HostedPartition } from '../partition/hosted-partition.js';
import { isOpen, type HostedView } from '../partition/hosted-view.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import type { PeerHosts } from '../other-hosts/peer-hosts.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';
import type { DigestMismatch, HostEvent } from '../host-events.js';

/** Interval at which one slot of one partition is checked, in rotation. */
const SLOT_CHECK_MS = 100;
/** A slow check stretches the interval, so that checks take at most 1/SLOT_CHECK_SHARE of the host's time. */
const SLOT_CHECK_SHARE = 50;
/** Comparisons without a majority before a view is rebuilt. The delay lets each host check its own memory first. */
const UNDECIDED_COMPARISONS = 2;

export interface DigestCheckOptions {
  readonly store: SnapshotStore;
  /** Null: there are no other hosts. */
  readonly peers: PeerHosts | null;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly share: TurnBudget;
  /** Time between two comparisons with other hosts. */
  readonly intervalMs: number;
  readonly views: () => Iterable<HostedView>;
  readonly events: Subject<HostEvent>;
  readonly differences: HostDifferences;
}

interface Comparison {
  /** The last offset at which the digest equalled another host's; 0: none yet. */
  agreedOffset: Offset;
  /** Comparisons since then that found a difference. */
  differences: number;
}

interface Digest {
  readonly offset: Offset;
  readonly digest: string;
}

/**
 * Detects damaged and diverged views. Memory is checked against its digest slot by slot, and digests are compared with other hosts' at
 * common offsets (digest-marks.ts). A view that is damaged or in the minority is withdrawn at once and rebuilt. Without a majority, each
 * host rebuilds its view while the old one keeps serving.
 */
export class DigestCheck {
  private cancelCompare: (() => void) | null = null;
  private cancelSlotCheck: (() => void) | null = null;
  private slotsChecked = 0;
  private closed = false;
  private readonly comparisons = new WeakMap<PartitionStart, Comparison>();

  constructor(private readonly options: DigestCheckOptions) {
    this.compareLater();
    this.checkSlotLater(SLOT_CHECK_MS);
  }

  private compareLater(): void {
    if (this.closed || this.options.peers === null) return;
    this.cancelCompare = this.options.scheduler.after(this.options.intervalMs, () => {
      void this.compareAll().finally(() => this.compareLater());
    });
  }

  private checkSlotLater(delayMs: number): void {
    if (this.closed) return;
    this.cancelSlotCheck = this.options.scheduler.after(delayMs, () => {
      const { clock } = this.options;
      const began = clock.monotonicMs();
      this.checkNextSlot();
      this.checkSlotLater(Math.max(SLOT_CHECK_MS, (clock.monotonicMs() - began) * SLOT_CHECK_SHARE));
    });
  }

  private served(): [HostedPartition, PartitionStart][] {
    return [...this.options.views()].flatMap(({ partitions, starts }) =>
      partitions
        .filter(isOpen)
        .map((hosted): [HostedPartition, PartitionStart] => [hosted, starts.get(hosted.partition)!]),
    );
  }

  private checkNextSlot(): void {
    const all = this.served();
    if (all.length === 0) return;
    // The rotation takes slot 0 of all partitions, then slot 1, so that all partitions are checked equally often.
    const [hosted, start] = all[this.slotsChecked % all.length];
    this.checkSlot(hosted, start, Math.floor(this.slotsChecked / all.length) % SLOTS);
    this.slotsChecked++;
  }

  /** Returns false if the slot is damaged and the view was withdrawn. */
  private checkSlot(hosted: HostedPartition, start: PartitionStart, slot: number): boolean {
    if (hosted.view.matchesDigest(slot)) return true;
    this.reportMismatch(hosted, { offset: hosted.view.offset, hosts: 1, verdict: 'memory' });
    void start.rebuild({ fault: { partition: hosted, reason: 'its memory was damaged' } });
    return false;
  }

  /** Checks all slots within the turn budget. Returns false if the view is damaged or no longer served. */
  private async checkMemory(hosted: HostedPartition, start: PartitionStart): Promise<boolean> {
    for (let slot = 0; slot < SLOTS; slot++) {
      const isIntact = await new Promise<boolean>((resolve) => {
        this.options.share.run(() =>
          resolve(!this.closed && start.served === hosted && this.checkSlot(hosted, start, slot)),
        );
      });
      if (!isIntact) return false;
    }
    return true;
  }

  private async compareAll(): Promise<void> {
    const answers = await this.options.peers!.askAll(snapshotServiceV1.marks, undefined);
    for (const [hosted, start] of this.served()) {
      // Hosts of 0.4.0 also give digests of external topics that cannot be compared.
      if (hosted.external !== null && hosted.level < LEVEL_OF.boundary) continue;
      const theirs = answers.flatMap(({ answer }) =>
        answer.parts.filter((part) => isSamePart(part, hosted.source)).map(({ marks }) => marks),
      );
      if (!this.closed && start.served === hosted) await this.compare(hosted, start, theirs);
    }
  }

  private async compare(
    hosted: HostedPartition,
    start: PartitionStart,
    theirs: readonly (readonly Digest[])[],
  ): Promise<void> {
    const own = new Map(marksOf(hosted).map(({ offset, digest }) => [offset, digest]));
    const common = theirs.flat().filter(({ offset }) => own.has(offset));
    const equal = common.filter(({ offset, digest }) => digest === own.get(offset));
    const different = common.filter(({ offset, digest }) => digest !== own.get(offset));
    const comparison = this.comparisons.get(start) ?? { agreedOffset: asOffset(0), differences: 0 };
    this.comparisons.set(start, comparison);
    const offset = newestOf(different);
    const first = Math.min(...different.map((mark) => mark.offset));
    const agreed = newestOf(offset < newestOf(equal) ? equal : equal.filter((mark) => mark.offset < first));
    comparison.agreedOffset = asOffset(Math.max(comparison.agreedOffset, agreed));
    if (agreed > offset) comparison.differences = 0;
    if (agreed !== offset) this.options.differences.note(start, { ...hosted.source, agrees: agreed > offset });
    // On an external topic the minority may have the only complete states, so a difference is only reported.
    if (agreed >= offset || hosted.external !== null) return;
    if (comparison.differences === 0 && !(await this.checkMemory(hosted, start))) return;
    comparison.differences++;
    const digests = [own.get(offset)!, ...common.filter((mark) => mark.offset === offset).map(({ digest }) => digest)];
    const hasMajority = (digest: string): boolean =>
      2 * digests.filter((other) => other === digest).length > digests.length;
    const hosts = digests.length;
    if (hasMajority(digests[0])) {
      if (comparison.differences === 1) this.reportMismatch(hosted, { offset, hosts, verdict: 'majority' });
    } else if (digests.some(hasMajority)) {
      this.reportMismatch(hosted, { offset, hosts, verdict: 'minority' });
      const fault = {
        partition: hosted,
        reason: 'most hosts have another digest',
        goodThrough: comparison.agreedOffset,
      };
      void start.rebuild({ fault });
    } else if (comparison.differences === UNDECIDED_COMPARISONS) {
      this.reportMismatch(hosted, { offset, hosts, verdict: 'undecided' });
      void start.rebuild({ wanted: { notAfter: comparison.agreedOffset } });
    }
  }

  private reportMismatch(
    { source }: HostedPartition,
    mismatch: Omit<DigestMismatch, 'type' | 'view' | 'partition'>,
  ): void {
    this.options.events.next({ type: 'mismatch', view: source.view, partition: source.partition, ...mismatch });
  }

  close(): void {
    this.closed = true;
    this.cancelCompare?.();
    this.cancelSlotCheck?.();
  }
}

const newestOf = (digests: readonly Digest[]): Offset => asOffset(Math.max(0, ...digests.map(({ offset }) => offset)));

export const isSamePart = (a: ViewPart, b: ViewPart): boolean =>
  a.view === b.view && a.partition === b.partition && a.topicId === b.topicId;

/** Returns the view's digest marks and its current digest. */
export const marksOf = ({ view, stream, origin }: HostedPartition): Digest[] => {
  if (view.offset === 0 || origin?.isComparable === false) return [];
  const isBetweenOffsets = view.isClearing || stream?.passage.isWithinTimers === true;
  return [...view.marks.list(), ...(isBetweenOffsets ? [] : [{ offset: view.offset, digest: view.digest }])];
};
