import type { GatewayTime } from '../service/gateway-options.js';
import type { FetchedPage } from './page-source.js';

/** The memory of all cached pages. Half of it may hold pages that were read ahead. */
export const CACHE_BYTES_MAX = 32 * 1024 * 1024;
/** The memory of the pages that a consumer has read. If they stayed longer, only a full garbage collection would free them. */
const READ_BYTES_MAX = 6 * 1024 * 1024;
/** A page is dropped at this age, so that an idle node holds none. */
export const PAGE_AGE_MS_MAX = 5_000;
/** The most pages of one partition, which are searched one by one. */
const PARTITION_PAGES_MAX = 64;
/** The memory that a page takes besides its buffers. */
const PAGE_OVERHEAD_BYTES = 512;
const SWEEP_MS = 1_000;

interface CachedPage {
  readonly partition: string;
  /**
   * Null once the page is removed. V8's sets keep their former tables, with their items, until a full garbage collection. Pages that stayed
   * reachable in that way would cause several such collections a second.
   */
  page: FetchedPage | null;
  readonly bytes: number;
  readonly expiresAtMs: number;
}

const memoryOf = ({ batches }: FetchedPage): number => {
  let bytes = PAGE_OVERHEAD_BYTES;
  for (const buffer of new Set(batches.map((batch) => batch.bytes.buffer))) bytes += buffer.byteLength;
  return bytes;
};

/** Whether a reader can begin at this offset without getting a record below it. */
const beginsAt = ({ from, nextOffset, batches }: FetchedPage, offset: number): boolean =>
  offset >= from &&
  offset < nextOffset &&
  !batches.some(({ firstOffset, lastOffset }) => firstOffset < offset && offset <= lastOffset);

/** Keeps converted pages in bounded memory. A page that a consumer has read to its end is evicted before those that none has. */
export class PageCache {
  bytes = 0;
  private unreadBytes = 0;
  private readonly partitions = new Map<string, CachedPage[]>();
  /** The pages that no consumer has read to their end, and those that one has. Both sets have their oldest page first. */
  private readonly unread = new Set<CachedPage>();
  private readonly read = new Set<CachedPage>();
  private readonly entries = new WeakMap<FetchedPage, CachedPage>();
  private cancelSweep: (() => void) | null = null;
  private isClosed = false;

  constructor(private readonly time: GatewayTime) {}

  /** Whether pages of this size can be read ahead without evicting others that were. */
  hasRoomAhead(bytes: number): boolean {
    return this.unreadBytes + bytes <= CACHE_BYTES_MAX / 2;
  }

  find(partition: string, offset: number): FetchedPage | undefined {
    const cached = this.partitions.get(partition)?.findLast(({ page }) => beginsAt(page!, offset));
    return cached !== undefined && cached.expiresAtMs > this.time.clock.monotonicMs() ? cached.page! : undefined;
  }

  add(partition: string, page: FetchedPage): void {
    const bytes = memoryOf(page);
    if (this.isClosed || page.nextOffset <= page.from || bytes > CACHE_BYTES_MAX / 2) return;
    while (this.bytes + bytes > CACHE_BYTES_MAX)
      this.remove((this.read.size > 0 ? this.read : this.unread).values().next().value!);
    const pages = this.partitions.get(partition) ?? [];
    if (pages.length >= PARTITION_PAGES_MAX) this.remove(pages[0]);
    const cached = { partition, page, bytes, expiresAtMs: this.time.clock.monotonicMs() + PAGE_AGE_MS_MAX };
    pages.push(cached);
    this.partitions.set(partition, pages);
    this.unread.add(cached);
    this.entries.set(page, cached);
    this.bytes += bytes;
    this.unreadBytes += bytes;
    this.cancelSweep ??= this.time.scheduler.after(SWEEP_MS, () => this.sweep());
  }

  /** Notes that a consumer has taken the last batch of a page. */
  markRead(page: FetchedPage): void {
    const cached = this.entries.get(page);
    if (cached === undefined || !this.unread.delete(cached)) return;
    this.unreadBytes -= cached.bytes;
    this.read.add(cached);
    while (this.bytes - this.unreadBytes > READ_BYTES_MAX && this.read.size > 1)
      this.remove(this.read.values().next().value!);
  }

  close(): void {
    this.isClosed = true;
    this.cancelSweep?.();
  }

  private remove(cached: CachedPage): void {
    const pages = this.partitions.get(cached.partition)!;
    pages.splice(pages.indexOf(cached), 1);
    if (pages.length === 0) this.partitions.delete(cached.partition);
    if (this.unread.delete(cached)) this.unreadBytes -= cached.bytes;
    else this.read.delete(cached);
    cached.page = null;
    this.bytes -= cached.bytes;
  }

  private sweep(): void {
    const { clock, scheduler } = this.time;
    const nowMs = clock.monotonicMs();
    for (const pages of [this.read, this.unread])
      for (const cached of pages.values()) if (cached.expiresAtMs <= nowMs) this.remove(cached);
    this.cancelSweep = this.bytes === 0 ? null : scheduler.after(SWEEP_MS, () => this.sweep());
  }
}
