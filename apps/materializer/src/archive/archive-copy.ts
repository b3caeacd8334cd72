import type { Archive, ArchiveEntry } from '#catalog';
import {
  TidelineError,
  asLogTime,
  asOffset,
  retryDelayMs,
  toTidelineError,
  pause,
  waitAtMost,
  type Clock,
  type LogTime,
  type Scheduler,
  type ConcurrencyLimit,
} from '#kernel';
import type { Position } from '#maps';
import { archiveNameOf, type ArchiveGap, type ArchiveState, type SnapshotSource } from '#snapshots';
import { archiveServiceV1, type ArchivedEntriesPage, type ArchivedEntriesRequest, type EntryToArchive } from '#wire';
import type { PeerHosts } from '../other-hosts/peer-hosts.js';
import { Subject } from 'rxjs';
import type { HostEvent } from '../host-events.js';
import { ArchiveRecord } from './archive-record.js';

/** Limits of a page. They are small, because the serving host answers nothing else while SQLite reads one, about 5 ms. */
export const COPIED_PAGE_ENTRIES_MAX = 200;
export const COPIED_PAGE_BYTES_MAX = 256 * 1024;
/** The timeout is long, because the serving host's catalog may be a remote database. */
const PAGE_TIMEOUT_MS = 10_000;
/** Longest pause after a page. A pause lasts as long as the page took, so the serving host keeps half of its time for other work. */
const PAUSE_MS_MAX = 1_000;
/** A view's start and its snapshots wait this long for the archive's database, and then go on without it. */
const DATABASE_WAIT_MS = 1_000;
/**
 * A host that has merged incomplete archives does not call its own complete for this long. One of the others may know of a loss, and would
 * take its own entries back as the proof that nothing is missing.
 */
const MERGE_DOUBTED_MS = 60_000;
const RETRY = { minMs: 100, maxMs: 5_000 };

export interface ArchiveCopyOptions {
  readonly source: SnapshotSource;
  readonly archive: Archive;
  /** The name of this host. */
  readonly host: string;
  /** Null if there are no other hosts. */
  readonly peers: PeerHosts | null;
  /** Addresses of the other hosts of the partition, as the cluster knows them now. */
  readonly hosts: () => readonly string[];
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Allows one page at a time over all partitions. */
  readonly pages: ConcurrencyLimit;
  readonly events: Subject<HostEvent>;
}

/**
 * Completes the archive of a view partition that starts from another host's snapshot, or whose database has lost entries. The missing
 * entries are copied from another host's archive, in removal order. Copying is idempotent: view, partition, offset and key identify an entry.
 */
export class ArchiveCopy {
  /** Entries removed before this log time are in the archive; null: all are. */
  private archivedUntil: LogTime | null = null;
  /** The view's start, until the database has said how far it is filled. */
  private unchecked: { readonly position: Position; readonly isIncomplete: boolean } | null = null;
  private hasChecked = false;
  /** The monotonic time at which a copy last ended without a complete source. */
  private mergedAtMs = -Infinity;
  private readonly record: ArchiveRecord;
  /** Emits when a copy has ended, whose entries the next record of the progress then protects. */
  readonly finished = new Subject<void>();
  /** Entries that came from other hosts, since this host started. */
  copied = 0;
  /** The error of the last attempt, which is retried; null while copying makes progress. */
  problem: string | null = null;
  /** The position of the snapshot. This host itself archives entries that are removed later. */
  private end: Position = { offset: asOffset(0), logTime: asLogTime(0) };
  private isRunning = false;
  private closed = false;

  constructor(private readonly options: ArchiveCopyOptions) {
    this.record = new ArchiveRecord(options);
  }

  get source(): SnapshotSource {
    return this.options.source;
  }

  get isComplete(): boolean {
    return this.archivedUntil === null && this.unchecked === null;
  }

  get gap(): ArchiveGap | null {
    return this.isComplete ? this.record.gap : null;
  }

  /** Whether another host may rely on this archive for all entries that were removed from this log time on. */
  vouchesFrom(from: LogTime): boolean {
    const isDoubted = this.options.clock.monotonicMs() - this.mergedAtMs < MERGE_DOUBTED_MS;
    return this.isComplete && !isDoubted && (this.gap?.until ?? -1) < from;
  }

  /** Takes over the state of the archive at the view's start, before that view is served. */
  async resume(state: ArchiveState, position: Position): Promise<void> {
    this.record.resume(state);
    const isIncomplete = state.archiveIncomplete || this.unchecked?.isIncomplete === true;
    if (this.closed || (!isIncomplete && (this.hasChecked || this.record.recorded === null))) return;
    const isLater = this.unchecked === null || position.offset >= this.unchecked.position.offset;
    this.unchecked = { position: isLater ? position : this.unchecked!.position, isIncomplete };
    await waitAtMost(this.options.scheduler, DATABASE_WAIT_MS, this.checkStart()).catch(() => undefined);
    this.runIfNeeded();
  }

  private async checkStart(): Promise<void> {
    const { unchecked } = this;
    if (unchecked === null) return;
    await this.check(unchecked.position, unchecked.isIncomplete);
    this.hasChecked = true;
    if (this.unchecked === unchecked) this.unchecked = null;
    this.problem = null;
  }

  /** Begins to copy if the database has lost entries, or if the archive is known to be incomplete. Rejects if the database fails. */
  async check({ offset, logTime }: Position, isIncomplete = false): Promise<void> {
    const { filledUntil, hasLost } = await this.record.compare(logTime);
    // The comparison is strict, because an entry may have been removed before the position and at the same log time.
    if (this.closed || !(hasLost || isIncomplete) || filledUntil > logTime) return;
    if (this.archivedUntil === null) this.report('what other archives have and this one lacks is copied');
    if (hasLost || this.archivedUntil === null) this.archivedUntil = filledUntil;
    // A new object makes a copy that is under way begin again.
    if (hasLost || offset > this.end.offset)
      this.end = offset > this.end.offset ? { offset, logTime } : { ...this.end };
    this.runIfNeeded();
  }

  /**
   * Records the progress in the database, and returns the state for the note of a snapshot at this position. The host itself has archived
   * its entries up to `ownUntil`. If the database does not answer, the note claims no more than the last one did. Never rejects.
   */
  async stateAt(position: Position, ownUntil: LogTime): Promise<ArchiveState> {
    const { record } = this;
    const recordNow = async (): Promise<void> => {
      await this.check(position);
      await record.record(position.offset, asLogTime(Math.min(ownUntil, this.archivedUntil ?? Infinity)));
    };
    if (this.unchecked === null)
      await waitAtMost(this.options.scheduler, DATABASE_WAIT_MS, recordNow()).catch(() => undefined);
    return {
      archivedUntil: record.recorded ?? asLogTime(0),
      archiveIncomplete: this.archivedUntil !== null || this.unchecked?.isIncomplete === true,
      archiveGap: record.gap,
    };
  }

  private runIfNeeded(): void {
    if (!this.isRunning && !this.isComplete) void this.run();
  }

  private async run(): Promise<void> {
    this.isRunning = true;
    for (let failures = 0; !this.isComplete && !this.closed;) {
      try {
        await (this.archivedUntil === null ? this.checkStart() : this.copyAll());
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
    for (const address of this.options.peers === null ? [] : this.options.hosts()) {
      try {
        if (await this.copyFrom(address, { end, onlyIfComplete: true })) return this.finish(end, { isComplete: true });
        incomplete.push(address);
      } catch (thrown) {
        if (this.closed) return;
        problems.push(`${address}: ${toTidelineError(thrown).message}`);
      }
    }
    if (problems.length > 0) throw new TidelineError('not-ready', problems.join('; '));
    for (const address of incomplete) await this.copyFrom(address, { end, onlyIfComplete: false });
    this.finish(end, { isComplete: false });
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
      const page: ArchivedEntriesPage | null = await this.copyPage(
        address,
        { ...request, cursor },
        { end, onlyIfComplete },
      );
      if (page === null) return false;
      ({ cursor } = page);
    } while (cursor !== null);
    return true;
  }

  private copyPage(
    address: string,
    request: ArchivedEntriesRequest,
    { end, onlyIfComplete }: { readonly end: Position; readonly onlyIfComplete: boolean },
  ): Promise<ArchivedEntriesPage | null> {
    const { pages, clock, peers } = this.options;
    return pages.take(async () => {
      const beganMs = clock.monotonicMs();
      const page = await peers!.ask(address, archiveServiceV1.archivedEntries, request, PAGE_TIMEOUT_MS);
      if (this.closed) throw new TidelineError('shutting-down', 'the view is closed');
      if (onlyIfComplete && !page.isComplete) return null;
      if (page.snapshot !== null && (await this.record.isSharedWith(page.snapshot))) return { ...page, cursor: null };
      await this.archive(page.entries);
      // Entries of later pages were removed at that time or later.
      if (onlyIfComplete && this.end === end) this.archivedUntil = page.entries.at(-1)?.expiresAt ?? this.archivedUntil;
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

  private finish(end: Position, { isComplete }: { readonly isComplete: boolean }): void {
    // A newer snapshot may have replaced this one meanwhile.
    if (this.end !== end) return;
    this.archivedUntil = null;
    this.problem = null;
    this.record.copied({ isComplete });
    if (!isComplete) this.mergedAtMs = this.options.clock.monotonicMs();
    const what = isComplete
      ? 'the archive is complete'
      : 'no host has a complete archive, and this one has now what there is';
    this.report(`${what}; ${this.copied} entries were copied`);
    this.finished.next();
  }

  private report(text: string): void {
    const { view, partition } = this.source;
    this.options.events.next({ type: 'archive-copying', view, partition, text });
  }

  close(): void {
    this.closed = true;
  }
}
