import { pause, retryDelayMs, toTidelineError } from '#kernel';
import { comparePlaces, expiryRecordOf, type Removal, type RemovalOutbox, type RemovalRound } from '#views';
import type { RecordInput } from '#wire';
import { audit, repeat, startWith, type Subscription } from 'rxjs';
import type { WriterIdentity } from '../partition/bookmarked-writer.js';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import type { PartitionStart } from '../partition/partition-start.js';
import { after } from '../partition/scheduled.js';
import { TopicBookmarks } from '../partition/topic-bookmarks.js';

/** Time in which removals gather for a round. */
const GATHER_MS = 20;
/** Time between two reads of a bookmark that another host is to move. */
const POLL_MS = 100;
/** While the archive fails, log time is asked for this often. */
const TIME_POLL_MS = 500;
const BATCH_RECORDS_MAX = 1000;
const BATCH_BYTES = 1024 * 1024;
const RETRY = { minMs: 100, maxMs: 2_000 };

/** Where the removed entries of one partition go. */
export interface ExpiryTarget extends WriterIdentity {
  readonly topic: string;
  /** Entries that are removed before this log time are not forwarded. */
  readonly since: number;
}

/**
 * Appends the expired and evicted entries of one view partition to the topic of `expiredTo`, exactly once.
 *
 * Every host lists the same removals in the same order. Each target partition has a bookmark with the place of the last removal that it
 * received, which moves atomically with the append. A host keeps an entry until that bookmark has passed it, whichever host moved it. So
 * every snapshot has the entries that have not arrived, and a host that replays the log skips those that have.
 */
class ExpiryForwarder {
  private readonly outbox: RemovalOutbox;
  private readonly subscription: Subscription;
  private bookmarks: TopicBookmarks | null = null;
  private isWorking = false;
  /** Whether records were applied since the current round began. */
  private hasApplied = false;

  constructor(
    private readonly partition: HostedPartition,
    private readonly target: ExpiryTarget,
    private readonly host: PartitionHost,
  ) {
    this.outbox = partition.view.removals.openOutbox(target.since);
    this.subscription = partition.applied
      .pipe(
        startWith(0),
        audit(() => after(host.scheduler, GATHER_MS)),
      )
      .subscribe(() => void this.work());
    // Expired entries that the archive does not take hide the later ones, for which the partition would ask for log time.
    if (partition.archiver !== null) {
      const ticks = after(host.scheduler, TIME_POLL_MS).pipe(repeat());
      this.subscription.add(ticks.subscribe(() => partition.archiver!.lastError && partition.askForTimeRecord()));
    }
    partition.subscriptions.add(this.subscription);
  }

  /** Stops forwarding. Entries that have not arrived are dropped. */
  stop(): void {
    if (this.isStopped) return;
    this.subscription.unsubscribe();
    this.partition.view.removals.closeOutbox();
    this.released();
  }

  private get isStopped(): boolean {
    return this.subscription.closed;
  }

  /** A round is given up when the target gains partitions, because its removals are grouped by the old count. */
  private get isRoundOver(): boolean {
    return this.isStopped || this.bookmarks?.isOutdated === true;
  }

  private async work(): Promise<void> {
    const { outbox, partition } = this;
    this.hasApplied = true;
    if (this.isWorking) return;
    this.isWorking = true;
    while (this.hasApplied || outbox.forwarded.time < partition.view.logTime) {
      this.hasApplied = false;
      if (!outbox.mayHaveMore) break;
      if (this.isRoundOver) this.bookmarks = null;
      await this.retry(async () => {
        this.bookmarks ??= new TopicBookmarks(this.host, await this.host.log.topic(this.target.topic), this.target);
        await this.bookmarks.readFrozen();
      });
      const round = await this.collect();
      if (round === null) return;
      await Promise.all([...round.byPartition].map(([to, removals]) => this.retry(() => this.send(to, removals))));
      if (this.isStopped) return;
      if (this.isRoundOver) {
        this.hasApplied = true;
        continue;
      }
      outbox.release(round);
      this.released();
    }
    this.isWorking = false;
  }

  private released(): void {
    const { partition } = this;
    partition.view.removals.dropForwarded();
    partition.archiver?.work();
    partition.resumeWithRoom();
  }

  /** Returns null if the forwarder was stopped. */
  private async collect(): Promise<RemovalRound | null> {
    let steps: Generator<void, RemovalRound> | undefined;
    let left = await this.host.share.next();
    while (!this.isStopped) {
      const step = (steps ??= this.outbox.collect(this.bookmarks!.topic.partitions)).next();
      if (step.done === true) return step.value;
      if (left() <= 0) left = await this.host.share.next();
    }
    return null;
  }

  /** Repeats the attempt until it succeeds or the round is over. */
  private async retry(attempt: () => Promise<void>): Promise<void> {
    const { events, scheduler } = this.host;
    const { view, partition } = this.partition.source;
    for (let failures = 0; !this.isRoundOver; failures++) {
      try {
        await attempt();
        break;
      } catch (thrown) {
        if (this.isRoundOver) break;
        const error = (this.partition.forwardError = toTidelineError(thrown));
        events.next({ type: 'forward-failed', view, partition, error });
        await pause(scheduler, retryDelayMs(failures, RETRY));
      }
    }
    this.partition.forwardError = null;
  }

  /** Resolves when all these removals have arrived, or the round is over. */
  private async send(to: number, due: readonly Removal[]): Promise<void> {
    const writer = this.bookmarks!.writerOf(to);
    const removals = this.bookmarks!.unsent(due, (removal) => this.outbox.entryOf(removal).key);
    const { view, partition } = this.partition.source;
    let from = 0;
    while (!this.isRoundOver) {
      const bookmark = writer.bookmark ?? (await writer.read());
      while (from < removals.length && comparePlaces(removals[from], bookmark) <= 0) from++;
      if (from === removals.length) return writer.rest();
      if (writer.isOwnTurn()) {
        await this.host.share.next();
        if (this.isStopped) return;
        const records = this.recordsOf(removals, from);
        const isAppended = await writer.append(records, removals[from + records.length - 1]);
        if (isAppended) {
          this.host.events.next({ type: 'forwarded', view, partition, count: records.length });
          continue;
        }
      }
      await pause(this.host.scheduler, POLL_MS);
      if (!this.isStopped) await writer.read();
    }
  }

  /** Returns the records of one batch. */
  private recordsOf(removals: readonly Removal[], from: number): RecordInput[] {
    const records: RecordInput[] = [];
    let bytes = 0;
    for (const removal of removals.slice(from, from + BATCH_RECORDS_MAX)) {
      const record = expiryRecordOf(this.outbox.entryOf(removal), this.partition.target.topic);
      records.push(record);
      bytes += record.value.length;
      if (bytes >= BATCH_BYTES) break;
    }
    return records;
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
