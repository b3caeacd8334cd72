import type { ArchiveEntry, Catalog, ErasedKey, LegacyPlace, LegacyRow } from '#catalog';
import { LEVEL_OF, type LogTime, type NodeId, type PartitionId } from '#kernel';
import {
  NO_ARCHIVE,
  archiveNameOf,
  readSummary,
  snapshotFolderOf,
  snapshotPathOf,
  snapshotsDirectoryOf,
  writeNote,
} from '#snapshots';
import { createDistinctPath } from '#storage';
import { decodeArchived } from '../format/archive-file-v1.js';
import { itemsOf, piecesOf, writePieces, type BackupFolder } from '../format/backup-files.js';
import type { ArchiveFile, SnapshotFile } from '../format/manifest-v1.js';
import type { Site } from './found-cluster.js';

const ERASURES_AT_ONCE = 100;

/** A partition as the hosts of its views know it. */
export interface ViewPartition {
  readonly topicId: string;
  readonly partition: PartitionId;
  readonly files: { readonly name: string };
}

export type SnapshotFacts = Pick<SnapshotFile, 'view' | 'offset' | 'logTime' | 'createdAt' | 'hasArchive'>;

/** The node whose views a restore writes. `level` is the cluster's. */
export interface ViewHost {
  readonly site: Site & BackupFolder;
  readonly node: NodeId;
  readonly level: number;
}

export const placeOf = ({ site, node }: ViewHost, { topicId, partition }: ViewPartition, view: string): LegacyPlace => {
  const folder = snapshotFolderOf(snapshotsDirectoryOf(site.dataDir), { topicId, view, partition });
  return { view, partition, host: `node ${node}`, folder };
};

export const piecesOfSnapshot = (folder: BackupFolder, file: SnapshotFile): AsyncIterable<Buffer> =>
  piecesOf(folder, { ...file, bytes: file.snapshotBytes });

/** Writes the snapshots and the archives of a restored directory. */
export class ViewWriter {
  /** `notes` receives what the user must know. */
  constructor(
    private readonly host: ViewHost,
    private readonly catalog: Catalog,
    private readonly notes: string[],
  ) {}

  async writeSnapshot(
    partition: ViewPartition,
    { view, offset, logTime, createdAt, hasArchive }: SnapshotFacts,
    pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  ): Promise<void> {
    const { host, catalog } = this;
    const { fs } = host.site;
    const place = placeOf(host, partition, view);
    const path = snapshotPathOf(place.folder, offset);
    const note = { ...NO_ARCHIVE, createdAt, archivedUntil: hasArchive ? logTime : null };
    createDistinctPath(fs, place.folder);
    await writePieces(fs, path, pieces);
    await writeNote(fs, path, note);
    fs.syncDirectorySync(place.folder);
    const progress = { host: place.host, offset, archivedUntil: logTime };
    if (hasArchive)
      await catalog.archive.noteProgress(archiveNameOf({ ...partition, view }), partition.partition, progress);
    if (host.level >= LEVEL_OF.snapshotFolders) return;
    // A backup of an earlier release gives a directory that this earlier release can run.
    const row: LegacyRow = { ...readSummary(fs, { path, offset }), ...note, path, verified: true };
    await catalog.legacySnapshots.replace(place, [row]);
  }

  /** `timeOf` gives the entries' log times other values. */
  async copyArchive(partition: ViewPartition, file: ArchiveFile, timeOf?: (time: number) => LogTime): Promise<void> {
    for await (const items of itemsOf(this.host.site, file)) {
      const entries = items.map((item) => decodeArchived(Buffer.from(item)));
      await this.archive({ ...partition, view: file.view }, entries, timeOf);
    }
  }

  /** Makes the archives of all the topic's views forget these keys. */
  async erase({ topicId }: ViewPartition, keys: readonly ErasedKey[]): Promise<void> {
    for (let at = 0; at < keys.length; at += ERASURES_AT_ONCE)
      await this.catalog.archive.erase(archiveNameOf({ topicId, view: '' }), keys.slice(at, at + ERASURES_AT_ONCE));
  }

  async archive(
    { topicId, partition, files, view: name }: ViewPartition & { readonly view: string },
    entries: readonly Omit<ArchiveEntry, 'view' | 'partition'>[],
    timeOf = (time: number): LogTime => time as LogTime,
  ): Promise<void> {
    const view = archiveNameOf({ topicId, view: name });
    const placed = entries.map((entry) => ({
      ...entry,
      view,
      partition,
      logTime: timeOf(entry.logTime),
      expiresAt: timeOf(entry.expiresAt),
    }));
    await this.catalog.archive.write(placed, (refused) =>
      this.notes.push(`the database refuses ${refused.length} archived entries of ${files.name}: ${refused[0].reason}`),
    );
  }
}
