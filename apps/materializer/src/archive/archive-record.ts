import { isDeepStrictEqual } from 'node:util';
import type { Archive, ArchiveProgress } from '#catalog';
import { asLogTime, logTimeNow, type Clock, type LogTime, type Offset } from '#kernel';
import { archiveNameOf, type ArchiveGap, type ArchiveState, type SnapshotSource } from '#snapshots';

/** The status reports a gap for this long. Nothing can fill it, so the report has to end by itself. */
const GAP_REPORTED_MS = 7 * 24 * 3_600_000;

export interface ArchiveRecordOptions {
  readonly source: SnapshotSource;
  readonly archive: Archive;
  readonly host: string;
  readonly clock: Clock;
}

/**
 * Finds out whether the database still has what this host has archived of a partition. With each snapshot, the host records in the database
 * up to which log time the archive is filled, and then puts that time into the snapshot's note. So if the database has an earlier time than
 * the note, it was replaced or restored, and it lacks the entries in between. A running host also records its progress between snapshots.
 *
 * The first progress after a loss wipes out the evidence for it. So a gap goes into the database in the same write, where a restarted host
 * and all that share the database find it.
 */
export class ArchiveRecord {
  /** The time that the database must have; null if it need not have any. */
  recorded: LogTime | null = null;
  /** A loss that another host's archive may still fill. */
  private suspected: ArchiveGap | null = null;
  private lastGap: ArchiveGap | null = null;
  /** The rows of the last comparison. */
  private rows: readonly ArchiveProgress[] = [];

  constructor(private readonly options: ArchiveRecordOptions) {}

  /** The loss that the status reports, or null. */
  get gap(): ArchiveGap | null {
    const gap = this.suspected ?? this.lastGap;
    return gap !== null && logTimeNow(this.options.clock) - gap.foundAt < GAP_REPORTED_MS ? gap : null;
  }

  /** Takes over the note of the snapshot that the view starts from. */
  resume({ archivedUntil, archiveIncomplete, archiveGap }: ArchiveState): void {
    this.recorded ??= archivedUntil;
    if (archiveIncomplete) this.suspected ??= archiveGap;
    else this.lastGap ??= archiveGap;
  }

  /** Returns how far the database is filled, and whether it has lost entries from before `logTime`, which is the view's. Rejects if the database fails. */
  async compare(logTime: LogTime): Promise<{ readonly filledUntil: LogTime; readonly hasLost: boolean }> {
    const { archive, source, clock } = this.options;
    // A time that is recorded during the query must not be expected of its answer.
    const expected = this.recorded ?? 0;
    const progress = await archive.progress(archiveNameOf(source), source.partition);
    const filledUntil = asLogTime(Math.max(0, ...progress.map(({ archivedUntil }) => archivedUntil)));
    this.rows = progress;
    for (const { gap } of progress) if (gap && gap.until > (this.lastGap?.until ?? -1)) this.lastGap = gap;
    const isOlder = filledUntil < expected;
    if (isOlder) this.recorded = filledUntil;
    // A view that is behind the database, or has applied nothing yet, will archive the lost entries again.
    const hasLost = isOlder && filledUntil <= logTime && logTime > 0;
    if (hasLost) {
      const from = asLogTime(Math.min(filledUntil, this.gap?.from ?? Infinity));
      this.suspected = { from, until: logTime, foundAt: logTimeNow(clock) };
    }
    return { filledUntil, hasLost };
  }

  /** Notes the end of the copying from other hosts. */
  copied({ isComplete }: { readonly isComplete: boolean }): void {
    if (!isComplete) this.lastGap = this.suspected ?? this.lastGap;
    this.suspected = null;
  }

  /** Records that all entries removed before `archivedUntil` are archived, as of this offset. Rejects if the database fails. */
  async record(offset: Offset, archivedUntil: LogTime): Promise<void> {
    const { archive, source, host } = this.options;
    const progress = { host, offset, archivedUntil, ...(this.lastGap !== null && { gap: this.lastGap }) };
    if (!this.rows.some((row) => isDeepStrictEqual(row, progress)))
      await archive.noteProgress(archiveNameOf(source), source.partition, progress);
    this.recorded = asLogTime(Math.max(this.recorded ?? 0, archivedUntil));
  }

  /** Whether another host has recorded this snapshot in this host's database. Then both have one archive. */
  async isSharedWith({ host, offset }: { readonly host: string; readonly offset: Offset }): Promise<boolean> {
    const { archive, source } = this.options;
    const progress = await archive.progress(archiveNameOf(source), source.partition);
    return progress.some((each) => each.host === host && each.offset >= offset);
  }
}
