import type { Catalog, LegacyPlace, LegacyRow } from '#catalog';
import { asOffset, waitAtMost, type Clock, type Scheduler } from '#kernel';
import { archiveNameOf, type SnapshotNote, type SnapshotSource } from '#snapshots';

/** A view's start waits this long for the catalog's rows. */
const ANSWER_MS_MAX = 5_000;
/** After a failure, the other views start without asking for this long. */
const ASK_AGAIN_MS = 60_000;

export interface EarlierReleasesOptions {
  readonly catalog: Pick<Catalog, 'legacySnapshots' | 'archive'>;
  readonly host: string;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** The facts that an earlier release has noted of a snapshot. */
export interface InheritedNote extends SnapshotNote {
  readonly offset: number;
  /** That release has stopped using the snapshot, because its view was wrong or only because one read has failed. */
  readonly wasRejected: boolean;
}

/** Releases up to 0.6.0 list their snapshots in the catalog. This class reads that list at an upgrade, and keeps it for a rollback. */
export class EarlierReleases {
  private failedAtMs = -Infinity;
  /** The folders that are known to have rows. */
  private readonly listed = new Set<string>();

  constructor(private readonly options: EarlierReleasesOptions) {}

  /** Returns the notes that the rows of a folder amount to, or none if the catalog does not answer. Never rejects. */
  async notesOf(source: SnapshotSource, folder: string): Promise<InheritedNote[]> {
    const { clock, scheduler } = this.options;
    if (clock.monotonicMs() - this.failedAtMs < ASK_AGAIN_MS) return [];
    const notes = await waitAtMost(scheduler, ANSWER_MS_MAX, this.read(source, folder)).catch(() => undefined);
    if (notes === undefined) this.failedAtMs = clock.monotonicMs();
    return notes ?? [];
  }

  private async read(source: SnapshotSource, folder: string): Promise<InheritedNote[]> {
    const { catalog, host } = this.options;
    const rows = await catalog.legacySnapshots.list(this.placeOf(source, folder));
    if (rows.length > 0) this.listed.add(folder);
    // A note may only claim what the archive has recorded, or the node would take the archive for an older copy.
    const [furthest] = rows
      .filter((row) => row.archivedUntil !== null)
      .toSorted((a, b) => b.archivedUntil! - a.archivedUntil!);
    if (furthest !== undefined) {
      const progress = { host, offset: asOffset(furthest.offset), archivedUntil: furthest.archivedUntil! };
      await catalog.archive.noteProgress(archiveNameOf(source), source.partition, progress);
    }
    return rows.map((row) => ({ ...row, archiveGap: null, wasRejected: !row.verified }));
  }

  /** Lists these snapshots, and no others. Rejects if the catalog fails. */
  async list(source: SnapshotSource, folder: string, rows: readonly LegacyRow[]): Promise<void> {
    this.listed.add(folder);
    await this.options.catalog.legacySnapshots.replace(this.placeOf(source, folder), rows);
  }

  /** Removes the rows of a folder in the background. Nothing reads a row that stays behind. */
  forget(source: SnapshotSource, folder: string): void {
    if (this.listed.delete(folder))
      this.options.catalog.legacySnapshots.replace(this.placeOf(source, folder), []).catch(() => undefined);
  }

  private placeOf({ view, partition }: SnapshotSource, folder: string): LegacyPlace {
    return { view, partition, host: this.options.host, folder };
  }
}
