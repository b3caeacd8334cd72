import { ConcurrencyLimit, asOffset, isTidelineError, pause, type Offset } from '#kernel';
import { MapView, type MapViewOptions } from '#maps';
import { WholeTransactions, conditionalBatches } from '#wire';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';

/** Bytes of the log that are read and applied in one turn of the event loop. */
const PAGE_BYTES = 128 * 1024;
const RETRY_MS = 2_000;
/** The interval at which outcomes are dropped with their records. */
const DROP_INTERVAL_MS = 60_000;

/** Keeps the outcomes of a host's map views complete, and no longer than their logs. */
export class OutcomeUpkeep {
  /** One log is replayed at a time, because its second view takes as much memory as the first. */
  private readonly replays = new ConcurrencyLimit(1);

  constructor(private readonly host: Pick<PartitionHost, 'log' | 'scheduler'>) {}

  /** Looks after a partition of a map view until it is closed. */
  follow(hosted: HostedPartition, settings: MapViewOptions): void {
    void this.learn(hosted, settings);
    let cancel = (): void => undefined;
    const dropLater = (): void => {
      if (hosted.isClosed) return;
      cancel = this.host.scheduler.after(
        DROP_INTERVAL_MS,
        () => void this.dropTrimmed(hosted).then(dropLater, dropLater),
      );
    };
    dropLater();
    hosted.subscriptions.add(() => cancel());
  }

  /** Each replica trims its own log, so outcomes are dropped only when no replica returns their records. */
  private async dropTrimmed({ target, view: { outcomes } }: HostedPartition): Promise<void> {
    const { log } = this.host;
    if (outcomes.rejected.bytes === 0) return;
    const { firstOffset } = await log.extent(target);
    if (firstOffset <= 1) return;
    await log.fetch(target, asOffset(firstOffset - 1), { maxBytes: 1, maxWaitMs: 0 }).catch((error: unknown) => {
      if (isTidelineError(error, 'offset-out-of-range')) outcomes.dropBelow(firstOffset);
    });
  }

  /** Learns the outcomes that a snapshot of version 2 lacks, while the view keeps serving. */
  private async learn(hosted: HostedPartition, settings: MapViewOptions): Promise<void> {
    while (hosted.view.outcomes.isLearning && !hosted.isClosed) {
      await this.replays.take(() => this.replay(hosted, settings)).catch(() => pause(this.host.scheduler, RETRY_MS));
    }
  }

  private async replay(hosted: HostedPartition, settings: MapViewOptions): Promise<void> {
    const { outcomes } = hosted.view;
    const start = await this.logStart(hosted);
    const first = await this.firstCondition(hosted, start);
    if (start > 1) {
      // Without the log's beginning, the entries that the conditions were checked against are unknown.
      if (first !== null) outcomes.sawCondition(first);
      outcomes.isLearning = false;
      return;
    }
    const replayed = new MapView({ ...settings, archive: false, resultsMax: 1 });
    const transactions = new WholeTransactions();
    for await (const batches of first === null ? [] : this.pages(hosted, start)) {
      replayed.applyBatches(transactions.take(batches));
      replayed.expire({ until: replayed.logTime, max: PAGE_BYTES });
    }
    outcomes.learnFrom(replayed.outcomes);
  }

  private async logStart({ target }: HostedPartition): Promise<Offset> {
    try {
      await this.host.log.fetch(target, asOffset(1), { maxBytes: 1, maxWaitMs: 0 });
      return asOffset(1);
    } catch (error) {
      if (!isTidelineError(error, 'offset-out-of-range')) throw error;
      return error.details['logStartOffset'] as Offset;
    }
  }

  /** Most logs have no conditions, and finding that out is much cheaper than applying them. */
  private async firstCondition(hosted: HostedPartition, start: Offset): Promise<Offset | null> {
    for await (const batches of this.pages(hosted, start)) {
      const { range } = conditionalBatches(batches, false);
      if (range !== null) return range.from <= hosted.view.outcomes.unknownThrough ? range.from : null;
    }
    return null;
  }

  /** Yields the log as far as its outcomes are unknown. @throws if the partition is closed meanwhile */
  private async *pages(hosted: HostedPartition, start: Offset): AsyncGenerator<Buffer> {
    const { log, scheduler } = this.host;
    for (let from = start; from <= hosted.view.outcomes.unknownThrough;) {
      if (hosted.isClosed) throw new Error('the partition is closed');
      const page = await log.fetch(hosted.target, from, { maxBytes: PAGE_BYTES, maxWaitMs: RETRY_MS });
      yield page.batches;
      from = page.nextOffset;
      await new Promise<void>((resolve) => {
        scheduler.defer(resolve);
      });
    }
  }
}
