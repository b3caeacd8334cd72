import { asOffset, type Offset } from '#kernel';
import type { LogExtent, LogTopic, Target } from '#command-log';
import { SYSTEM_USER } from '../access/user.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { RecordReader } from '../service/records/record-reader.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { PageCache } from './page-cache.js';
import type { FetchedPage, PageLimits, PageSource } from './page-source.js';

/** The bounds of one read of a log. A small limit is not filled by many reads, and a large page would hold up the event loop. */
const PAGE_BYTES_MIN = 16 * 1024;
export const PAGE_BYTES_MAX = 1024 * 1024;

const pageBytesOf = (bytes: number): number => Math.min(PAGE_BYTES_MAX, Math.max(PAGE_BYTES_MIN, bytes));

/** One partition of one fetch request. */
export interface PageReader {
  readonly target: Target;
  /** The value of `SharedPages.tick()` when the request arrived. */
  readonly arrivedAt: number;
  /** The log's extent at some moment since then, or null if it was not needed yet. */
  extent: LogExtent | null;
}

interface Parts {
  readonly records: Pick<RecordReader, 'extent'>;
  readonly topics: Pick<TopicDirectory, 'known'>;
  readonly time: GatewayTime;
}

/**
 * Lets the consumers of a partition share converted pages, and reads ahead of those that are behind.
 *
 * A page is kept under its topic's id and settings. Before a request gets a page that was read for another one, the leader is asked for the
 * log's extent, so that a deleted topic or deleted records are noticed. Callers check the consumer's rights.
 */
export class SharedPages {
  readonly cache: PageCache;
  private ticks = 0;
  private bytesComing = 0;
  private readonly loads = new Map<string, Promise<FetchedPage>>();
  private readonly checks = new Map<string, { readonly begunAt: number; readonly extent: Promise<LogExtent> }>();
  private readonly forms = new WeakMap<LogTopic, string>();

  constructor(
    private readonly source: Pick<PageSource, 'read'>,
    private readonly parts: Parts,
  ) {
    this.cache = new PageCache(parts.time);
  }

  /** Returns a number that is greater than all earlier ones. It orders the arrival of requests and the checks of extents. */
  tick(): number {
    return ++this.ticks;
  }

  /** Returns a page in which no batch begins below `from` and ends at or above it. It does not wait for records. */
  async pageAt(reader: PageReader, from: Offset, bytes: number): Promise<FetchedPage> {
    const { target } = reader;
    const limits = { maxBytes: pageBytesOf(bytes), maxWaitMs: 0 };
    const partition = this.nameOf(target);
    if (partition === null) return this.source.read(target, from, limits);
    const shared = this.cache.find(partition, from) ?? this.loads.get(`${from}/${partition}`);
    if (shared === undefined) return this.load(partition, target, from, limits);
    reader.extent ??= await this.extentSince(reader, partition);
    // The source decides what a reader below the log's start gets.
    return from < reader.extent.firstOffset ? this.source.read(target, from, limits) : shared;
  }

  /** Waits for the page at the end of a log, and keeps it for the consumers that wait there. */
  async poll(target: Target, from: Offset, maxWaitMs: number): Promise<FetchedPage> {
    const partition = this.nameOf(target);
    const page = await this.source.read(target, from, { maxBytes: partition === null ? 1 : PAGE_BYTES_MAX, maxWaitMs });
    if (partition !== null) this.keep(partition, target, page);
    return page;
  }

  /** Converts the next page while a consumer works on its answer, unless `bytes` from `from` on are ready or memory is short. */
  readAhead(target: Target, from: Offset, bytes: number): void {
    const partition = this.nameOf(target);
    const maxBytes = pageBytesOf(bytes);
    if (partition === null || !this.cache.hasRoomAhead(this.bytesComing + maxBytes)) return;
    let next = from;
    let ready = 0;
    for (let page = this.cache.find(partition, next); page !== undefined; page = this.cache.find(partition, next)) {
      for (const batch of page.batches) if (batch.firstOffset >= next) ready += batch.bytes.length;
      if (ready >= bytes || page.nextOffset > page.commitOffset) return;
      next = asOffset(page.nextOffset);
    }
    // The consumer's own read meets an error again.
    if (!this.loads.has(`${next}/${partition}`))
      this.load(partition, target, next, { maxBytes, maxWaitMs: 0 }).catch(() => undefined);
  }

  private load(partition: string, target: Target, from: Offset, limits: PageLimits): Promise<FetchedPage> {
    const name = `${from}/${partition}`;
    this.bytesComing += limits.maxBytes;
    const loading = this.source
      .read(target, from, limits)
      .then((page) => this.keep(partition, target, page))
      .finally(() => {
        this.bytesComing -= limits.maxBytes;
        this.loads.delete(name);
      });
    this.loads.set(name, loading);
    return loading;
  }

  /** Caches a page, unless the topic's settings have changed while it was read. */
  private keep(partition: string, target: Target, page: FetchedPage): FetchedPage {
    if (this.nameOf(target) === partition) this.cache.add(partition, page);
    return page;
  }

  /** Requests that wake together share one call, but never one that began before they arrived. */
  private extentSince({ target, arrivedAt }: PageReader, partition: string): Promise<LogExtent> {
    const running = this.checks.get(partition);
    if (running !== undefined && running.begunAt > arrivedAt) return running.extent;
    const extent = this.extentOf(target).finally(() => {
      if (this.checks.get(partition)?.extent === extent) this.checks.delete(partition);
    });
    this.checks.set(partition, { begunAt: this.tick(), extent });
    return extent;
  }

  /** Consumers get the trimmed part of a compacted log from its view. */
  private async extentOf(target: Target): Promise<LogExtent> {
    const extent = await this.parts.records.extent(SYSTEM_USER, target);
    const isCompacted = this.parts.topics.known(target.topic)?.compaction !== undefined;
    return isCompacted ? { ...extent, firstOffset: extent.deletedBefore ?? asOffset(1) } : extent;
  }

  /** Returns null if pages must not be shared: the topic is not the one that was asked for, or its log is external and may diverge. */
  private nameOf({ topic: name, partition, id }: Target): string | null {
    const topic = this.parts.topics.known(name);
    if (topic === null || topic.id !== id || topic.external !== undefined) return null;
    let form = this.forms.get(topic);
    if (form === undefined) this.forms.set(topic, (form = JSON.stringify(topic)));
    return `${partition}/${form}`;
  }
}
