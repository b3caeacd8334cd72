import type { Archive, ArchiveEntry, RefusedEntry } from '#catalog';
import {
  isHiddenKey,
  retryDelayMs,
  toTidelineError,
  asLogTime,
  type MsLeft,
  type Scheduler,
  type TidelineError,
  type TurnBudget,
} from '#kernel';
import type { MapView } from '#maps';
import { archiveNameOf, type SnapshotSource } from '#snapshots';
import type { EntryToArchive } from '#views';
import { Subject } from 'rxjs';
import type { HostEvent } from '../host-events.js';

/** Entries of one write to the archive, and their bytes. */
export const ARCHIVE_BATCH_ENTRIES_MAX = 1000;
const ARCHIVE_BATCH_BYTES_MAX = 4 * 1024 * 1024;
/** When this many bytes wait for the archive or for `expiredTo`, the view stops applying until some have left. */
export const ARCHIVE_QUEUE_BYTES_MAX = 64 * 1024 * 1024;
const ERASURES_AT_ONCE_MAX = 100;
const RETRY = { minMs: 100, maxMs: 30_000 };

export interface ArchiveWriterOptions {
  readonly archive: Archive;
  readonly source: SnapshotSource;
  readonly view: MapView;
  readonly scheduler: Scheduler;
  /** The budget for background work in each turn of the event loop. */
  readonly share: TurnBudget;
  readonly events: Subject<HostEvent>;
}

/**
 * Moves the expired entries of one view partition into the archive, a batch at a time. They leave memory only once they are archived. A
 * failed batch is retried with backoff; the archive ignores entries that it already has from any host.
 */
export class ArchiveWriter {
  /** Why the last write failed; null when it did not. */
  lastError: TidelineError | null = null;
  /** Emits when an archived batch has left memory. */
  readonly written = new Subject<void>();
  /** True from when a batch is given to the archive until it is out of memory. */
  private isWriting = false;
  /** The batch that the archive has and that is still in memory; null: none. */
  private archived: readonly EntryToArchive[] | null = null;
  private isScheduled = false;
  private failures = 0;
  private cancelRetry: (() => void) | null = null;
  private closed = false;

  constructor(private readonly options: ArchiveWriterOptions) {}

  /** Writes what is due, in turns of the event loop in which there is time for it. */
  work(): void {
    if (this.isScheduled || this.closed) return;
    this.isScheduled = true;
    this.options.share.run((left) => {
      this.isScheduled = false;
      if (!this.closed) this.step(left);
    });
  }

  private step(left: MsLeft): void {
    const { source, view, events } = this.options;
    if (this.archived !== null) {
      const count = view.archived(this.archived);
      this.archived = null;
      this.isWriting = false;
      if (count > 0) events.next({ type: 'expired', view: source.view, partition: source.partition, count });
      this.written.next();
      this.work();
    } else if (!this.isWriting && this.cancelRetry === null && !this.eraseNext()) this.writeNext(left);
  }

  /** An erasure waits for its key's queued entries, which would otherwise come back. Returns false if none is ready. */
  private eraseNext(): boolean {
    const { archive, source, view } = this.options;
    const ready = [...view.erasures]
      .filter(({ key }) => view.awaitingArchive(key, asLogTime(0)) === null)
      .slice(0, ERASURES_AT_ONCE_MAX);
    if (ready.length === 0) return false;
    this.isWriting = true;
    // The topic's other archives are those of its other views, and of their earlier versions.
    archive.erase(archiveNameOf({ ...source, view: '' }), ready).then(
      () => {
        for (const erasure of ready) view.erasures.delete(erasure);
        this.succeeded([]);
      },
      (error: unknown) => this.failed(toTidelineError(error)),
    );
    return true;
  }

  private writeNext(left: MsLeft): void {
    const { archive, source, view, events } = this.options;
    // Passing entries to the archive takes about as long as collecting them.
    const enough = left() / 2;
    const batch = view.toArchive({
      max: ARCHIVE_BATCH_ENTRIES_MAX,
      bytesMax: ARCHIVE_BATCH_BYTES_MAX,
      isOverdue: () => left() <= enough,
    });
    if (batch.length === 0) {
      // The heap items examined were stale: their entries were overwritten before they expired, or are archived.
      if ((view.nextExpiry() ?? Infinity) <= view.removals.removableUntil) this.work();
      return;
    }
    this.isWriting = true;
    const refused = (entries: readonly RefusedEntry[]): void =>
      events.next({ type: 'archive-refused', view: source.view, partition: source.partition, entries });
    const visible = batch.filter(({ key }) => !isHiddenKey(key));
    archive.write(visible.map(this.archiveEntry), refused).then(
      () => this.succeeded(batch),
      (error: unknown) => this.failed(toTidelineError(error)),
    );
  }

  private succeeded(batch: readonly EntryToArchive[]): void {
    this.lastError = null;
    this.failures = 0;
    this.archived = batch;
    this.work();
  }

  private failed(error: TidelineError): void {
    this.isWriting = false;
    if (this.closed) return;
    const { source, scheduler, events } = this.options;
    this.lastError = error;
    events.next({ type: 'archive-failed', view: source.view, partition: source.partition, error });
    this.cancelRetry = scheduler.after(retryDelayMs(this.failures++, RETRY), () => {
      this.cancelRetry = null;
      this.work();
    });
  }

  private readonly archiveEntry = ({ contentType, expiresAt, ...entry }: EntryToArchive): ArchiveEntry => ({
    ...entry,
    view: archiveNameOf(this.options.source),
    partition: this.options.source.partition,
    expiresAt: expiresAt!,
    ...(contentType !== null && { contentType }),
  });

  close(): void {
    this.closed = true;
    this.cancelRetry?.();
  }
}
