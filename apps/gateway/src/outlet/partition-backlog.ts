import type { LogTopic } from '#command-log';
import { asOffset, pause, toTidelineError, type Offset, type TidelineError } from '#kernel';
import { batchLogTime, forEachBatch } from '#wire';
import type { OutletServices } from './outlet-services.js';
import type { OutletPosition } from './outlet-states.js';
import { batchConcerns } from '../service/records/record-reader.js';
import type { OutletPage } from './outlet-batches.js';

/** A topic's partitions read this much ahead together, but each at least one page. */
const TOPIC_BYTES_MAX = 8 * 1024 * 1024;
const PAGE_BYTES = { min: 16 * 1024, max: 1024 * 1024 };
const POLL_MS = 5_000;
/** The pause after a read that has reached the end, in which more records gather. */
const GATHER_MS = 50;
const RETRY_MS = 500;

interface ReadPage extends OutletPage {
  readonly next: Offset;
  /** The log time of its first record. */
  readonly logTime: number;
}

/** Reads one partition ahead of its outlet. A partition that cannot be read does not end the run. */
export class PartitionBacklog {
  /** The pages that have unpublished records. */
  pages: ReadPage[] = [];
  /** Why the last read has failed, and since when reads fail. */
  failure: { readonly error: TidelineError; readonly sinceMs: number } | null = null;
  /** False until the first records, or the end of the log, are found. */
  isKnown = false;
  private readTo: Offset;
  private isClosed = false;
  private resume: () => void = () => undefined;

  constructor(
    private readonly services: Pick<OutletServices, 'compacted' | 'time'>,
    private readonly place: { readonly topic: LogTopic; readonly partition: number },
    private readonly start: OutletPosition,
    private readonly onNews: () => void,
  ) {
    this.readTo = start.next;
    void this.run();
  }

  /** The offset before which no record is unpublished. */
  get next(): Offset {
    return this.pages[0]?.from ?? this.readTo;
  }

  /** Forgets the records before an offset. */
  dropBefore(offset: Offset): void {
    const { pages } = this;
    this.pages = [];
    for (const { batches, from, next } of pages)
      if (next > offset) this.add(batches, asOffset(Math.max(from, offset)), next);
    this.resume();
  }

  close(): void {
    this.isClosed = true;
    this.resume();
  }

  private add(batches: Buffer, from: Offset, next: Offset): void {
    let logTime: number | undefined;
    forEachBatch(batches, (at) => {
      if (logTime === undefined && batchConcerns(batches, at, from)) logTime = batchLogTime(batches, at);
    });
    if (logTime !== undefined) this.pages.push({ batches, from, next, logTime });
  }

  private async run(): Promise<void> {
    const { clock, scheduler } = this.services.time;
    const share = Math.max(PAGE_BYTES.min, Math.floor(TOPIC_BYTES_MAX / this.place.topic.partitions));
    while (!this.isClosed) {
      try {
        if (this.pages.reduce((sum, { batches }) => sum + batches.length, 0) >= share)
          await new Promise<void>((resolve) => (this.resume = resolve));
        else if (await this.read(Math.min(share, PAGE_BYTES.max))) await pause(scheduler, GATHER_MS);
      } catch (thrown) {
        this.failure = { error: toTidelineError(thrown), sinceMs: this.failure?.sinceMs ?? clock.monotonicMs() };
        this.onNews();
        if (!this.isClosed) await pause(scheduler, RETRY_MS);
      }
    }
  }

  /** Returns whether the end of the log is reached. */
  private async read(maxBytes: number): Promise<boolean> {
    const { readTo: from, isKnown: wasKnown } = this;
    const { topic, partition } = this.place;
    const request = { partition, from, viewBelow: this.start.viewBelow, maxBytes, maxWaitMs: wasKnown ? POLL_MS : 0 };
    const { batches, nextOffset, commitOffset } = await this.services.compacted.fetchHeld(topic, request);
    this.failure = null;
    this.readTo = asOffset(Math.max(from, nextOffset));
    this.add(batches, from, this.readTo);
    const isAtEnd = nextOffset > commitOffset || nextOffset <= from;
    this.isKnown ||= isAtEnd || this.pages.length > 0;
    if (this.pages.length > 0 || !wasKnown) this.onNews();
    return isAtEnd;
  }
}
