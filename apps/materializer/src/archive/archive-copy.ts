import type { Archive, ArchiveEntry } from '#catalog';
import {
  TidelineError,
  asLogTime,
  asOffset,
  retryDelayMs,
  toTidelineError,
  pause,
  type Clock,
  type LogTime,
  type Scheduler,
  type ConcurrencyLimit,
} from '#kernel';
import type { Position } from '#maps';
import { archiveServiceV1, type ArchivedEntriesPage, type ArchivedEntriesRequest, type EntryToArchive } from '#wire';
import type { PeerHosts } from '../other-hosts/peer-hosts.js';
import type { Subject } from 'rxjs';
import { archiveNameOf, type SnapshotSource, type SnapshotStore } from '../snapshots/snapshot-store.js';
import type { HostEvent } from '../host-events.js';

/** Limits of a page. They are small, because the serving host answers nothing else while SQLite reads one, about 5 ms. */
export const COPIED_PAGE_ENTRIES_MAX = 200;
export const COPIED_PAGE_BYTES_MAX = 256 * 1024;
/** The timeout is long, because the serving host's catalog may be a remote database. */
const PAGE_TIMEOUT_MS = 10_000;
/** Longest pause after a page. A pause lasts as long as the page took, so the serving host keeps half of its time for other work. */
const PAUSE_MS_MAX = 1_000;
const RETRY = { minMs: 100, maxMs: 5_000 };

export interface ArchiveCopyOptions {
  readonly source: SnapshotSource;
  readonly archive: Archive;
  readonly store: SnapshotStore;
  readonly peers: PeerHosts;
  /** Addresses of the other hosts of the partition, as the cluster knows them now. */
  readonly hosts: () => readonly string[];
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Allows one page at a time over all partitions. */
  readonly pages: ConcurrencyLimit;
  readonly events: Subject<HostEvent>;
}

/**
 * Completes the archive of a view partition that starts from another host's snapshot. Entries removed before the snapshot are copied from
 * another host's archive, in removal order. Copying is idempotent: view, partition, offset and key identify an entry.
 */
export class ArchiveCopy {
  /** Entries removed before this log time are in the archive; null: all are. */
  archivedUntil: LogTime | null = null;
  /** Entries that came from other hosts, since this host started. */
  copied = 0;
  /** The error of the last attempt, which is retried; null while copying makes progress. */
  problem: string | null = null;
  /** The position of the snapshot. This host itself archives entries that are removed later. */
  private end: Position = { offset: asOffset(0), logTime: asLogTime(0) };
  private isRunning = false;
  private closed = false;

  constructor(private readonly options: ArchiveCopyOptions) {}

  get source(): SnapshotSource {
    return this.options.source;
  }

  get isComplete(): boolean {
    return this.archivedUntil === null;
  }

  /** Starts copying, before the snapshot's view is served. Entries removed before `archivedUntil` are in this host's archive. */
  begin(archivedUntil: LogTime, snapshot: Position): void {
    // The comparison is strict, because an entry may have been removed before the snapshot and at the same log time.
    if (this.closed || archivedUntil > snapshot.logTime) return;
    this.archivedUntil ??= archivedUntil;
    if (snapshot.offset > this.end.offset) this.end = snapshot;
    if (!this.isRunning) void this.run();
  }

  private async run(): Promise<void> {
    this.isRunning = true;
    this.report('what other archives have and this one lacks is copied');
    for (let failures = 0; !this.isComplete && !this.closed;) {
      try {
        await this.copyAll();
        failures = 0;
      } catch (thrown) {
        this.problem = toTidelineError(thrown).message;
        await pause(this.options.scheduler, retryDelayMs(failures++, RETRY));
      }
    }
    this.isRunning = false;
  }

  /** Copies from the first host with a complete archive. If all hosts answer and none has one, it copies from all of them. */
  private async copyAll(): Promise<void> {
    const { end } = this;
    const incomplete: string[] = [];
    const problems: string[] = [];
    for (const address of this.options.hosts()) {
      try {
        if (await this.copyFrom(address, { end, onlyIfComplete: true }))
          return this.finish(end, 'the archive is complete');
        incomplete.push(address);
      } catch (thrown) {
        if (this.closed) return;
        problems.push(`${address}: ${toTidelineError(thrown).message}`);
      }
    }
    if (problems.length > 0) throw new TidelineError('not-ready', problems.join('; '));
    for (const address of incomplete) await this.copyFrom(address, { end, onlyIfComplete: false });
    this.finish(end, 'no host has a complete archive, and this one has now what there is');
  }

  /** With `onlyIfComplete`, it copies only from a complete archive, and returns false for an incomplete one. */
  private async copyFrom(
    address: string,
    { end, onlyIfComplete }: { readonly end: Position; readonly onlyIfComplete: boolean },
  ): Promise<boolean> {
    const request = {
      ...this.source,
      applied: end.offset,
      from: this.archivedUntil!,
      until: asLogTime(end.logTime + 1),
    };
    let cursor: string | null = null;
    do {
      const page: ArchivedEntriesPage | null = await this.copyPage(address, { ...request, cursor }, onlyIfComplete);
      if (page === null) return false;
      ({ cursor } = page);
    } while (cursor !== null);
    return true;
  }

  private copyPage(
    address: string,
    request: ArchivedEntriesRequest,
    onlyIfComplete: boolean,
  ): Promise<ArchivedEntriesPage | null> {
    const { pages, clock, peers, store } = this.options;
    return pages.take(async () => {
      const beganMs = clock.monotonicMs();
      const page = await peers.ask(address, archiveServiceV1.archivedEntries, request, PAGE_TIMEOUT_MS);
      if (this.closed) throw new TidelineError('shutting-down', 'the view is closed');
      if (onlyIfComplete && !page.isComplete) return null;
      // If the other host's snapshot is in this host's catalog, both share one database, and so one archive.
      if (page.snapshot !== null && (await store.isListed(this.source, page.snapshot)))
        return { ...page, cursor: null };
      await this.archive(page.entries);
      // Entries of later pages were removed at that time or later.
      if (onlyIfComplete) this.archivedUntil = page.entries.at(-1)?.expiresAt ?? this.archivedUntil;
      this.problem = null;
      await pause(this.options.scheduler, Math.min(PAUSE_MS_MAX, clock.monotonicMs() - beganMs));
      return page;
    });
  }

  private async archive(entries: readonly EntryToArchive[]): Promise<void> {
    if (entries.length === 0) return;
    const { archive, source, events } = this.options;
    const { view, partition } = source;
    const added = await archive.write(
      entries.map(({ contentType, expiresAt, ...entry }): ArchiveEntry => ({
        ...entry,
        view: archiveNameOf(source),
        partition,
        expiresAt: expiresAt!,
        ...(contentType !== null && { contentType }),
      })),
      (entries) => events.next({ type: 'archive-refused', view, partition, entries }),
    );
    this.copied += added;
    events.next({ type: 'archive-copied', view, partition, count: added });
  }

  private finish(end: Position, what: string): void {
    // A newer snapshot may have replaced this one meanwhile.
    if (this.end !== end) return;
    this.archivedUntil = null;
    this.problem = null;
    this.report(`${what}; ${this.copied} entries were copied`);
  }

  private report(text: string): void {
    const { view, partition } = this.source;
    this.options.events.next({ type: 'archive-copying', view, partition, text });
  }

  close(): void {
    this.closed = true;
  }
}
