import { partitionOf } from '#kernel';
import { expiryRecordOf, type Removal, type RemovalOutbox, type RemovalRound } from '#maps';
import type { RecordInput } from '#wire';
import { repeat } from 'rxjs';
import { Forwarder, type Lane, type Outbox } from '../partition/sending/forwarder.js';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import { after } from '../partition/scheduled.js';
import type { ExpiryTarget } from '../partition/placement.js';

/** While the archive fails, log time is asked for this often. */
const TIME_POLL_MS = 500;
const BATCH_RECORDS_MAX = 1000;
const BATCH_BYTES = 1024 * 1024;

/** Appends the expired and evicted entries of one view partition to the topic of `expiredTo`. They stay in its snapshots until then. */
class ExpiryForwarder implements Outbox<Removal, RemovalRound> {
  readonly isAwaited = false;
  private readonly outbox: RemovalOutbox;
  private readonly forwarder: Forwarder<Removal, RemovalRound>;

  constructor(
    private readonly partition: HostedPartition,
    target: ExpiryTarget,
    host: PartitionHost,
  ) {
    this.outbox = partition.view.removals.openOutbox(target.since);
    this.forwarder = new Forwarder(partition, this, target, host);
    // Expired entries that the archive does not take hide the later ones, for which the partition would ask for log time.
    if (partition.archiver !== null) {
      const ticks = after(host.scheduler, TIME_POLL_MS).pipe(repeat());
      const asking = ticks.subscribe(() => partition.archiver!.lastError && partition.askForTimeRecord());
      this.forwarder.subscription.add(asking);
    }
  }

  /** Stops forwarding. Entries that have not arrived are dropped. */
  stop(): void {
    if (this.forwarder.isStopped) return;
    this.forwarder.subscription.unsubscribe();
    this.partition.view.removals.closeOutbox();
    this.released();
  }

  get mayHaveMore(): boolean {
    return this.outbox.mayHaveMore;
  }

  get isBehind(): boolean {
    return this.outbox.forwarded.time < this.partition.view.logTime;
  }

  collect(partitions: number): Iterator<void, RemovalRound> {
    return this.outbox.collect(partitions);
  }

  partitionOf(removal: Removal, partitions: number): number {
    return partitionOf(this.outbox.entryOf(removal).key, partitions);
  }

  async append({ writer, items, from }: Lane<Removal>): Promise<number | null> {
    const records: RecordInput[] = [];
    let bytes = 0;
    for (const removal of items.slice(from, from + BATCH_RECORDS_MAX)) {
      const record = expiryRecordOf(this.outbox.entryOf(removal), this.partition.target.topic);
      records.push(record);
      bytes += record.value.length;
      if (bytes >= BATCH_BYTES) break;
    }
    return (await writer.append(records, items[from + records.length - 1])) ? records.length : null;
  }

  release(round: RemovalRound): void {
    this.outbox.release(round);
    this.released();
  }

  private released(): void {
    const { partition } = this;
    partition.view.removals.dropForwarded();
    partition.archiver?.work();
    partition.resumeWithRoom();
  }
}

/** Gives each view of a partition the forwarder to the topic that `expiredTo` names at the time. */
export class ExpiryForwarding {
  private target: ExpiryTarget | null = null;
  private readonly forwarders = new WeakMap<HostedPartition, ExpiryForwarder>();

  constructor(
    private readonly start: PartitionStart,
    private readonly host: PartitionHost,
  ) {
    start.opened.subscribe((partition) => this.forward(partition));
  }

  /** A view that has applied records beyond `target.since` is rebuilt, to find all its removals. */
  forwardTo(target: ExpiryTarget | null): void {
    if (target?.topic === this.target?.topic && target?.since === this.target?.since) return;
    this.target = target;
    const { partitions } = this.start;
    const isLate = target !== null && partitions.some(({ view }) => view.logTime >= target.since);
    for (const partition of partitions) {
      this.forwarders.get(partition)?.stop();
      if (isLate) partition.lacksRemovals = true;
      else this.forward(partition);
    }
    if (isLate) void this.start.rebuild();
  }

  private forward(partition: HostedPartition): void {
    if (this.target !== null) this.forwarders.set(partition, new ExpiryForwarder(partition, this.target, this.host));
  }
}
