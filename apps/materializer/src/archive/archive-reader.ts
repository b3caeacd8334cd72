import type { Archive, ArchivedEntry as StoredInArchive } from '#catalog';
import { TidelineError, asPartitionId } from '#kernel';
import { withoutHugeValue } from '#maps';
import { archiveNameOf, type SnapshotSource } from '#snapshots';
import type { ArchivedEntry, ArchivePage, ArchiveRequest } from '#views';

type ArchivedView = Pick<SnapshotSource, 'topicId' | 'view'>;

/** Reads the archive for views. It finds nothing if there is no archive, and throws `not-ready` while the archive is being copied. */
export class ArchiveReader {
  constructor(private readonly archive: Archive | undefined) {}

  async page(view: ArchivedView, request: ArchiveRequest, isComplete: boolean): Promise<ArchivePage> {
    if (this.archive === undefined) return { entries: [], cursor: null };
    if (!isComplete) throw incomplete(view.view);
    const { partition = null, key, from, to, newestFirst = false, limit, cursor } = request;
    const page = await this.archive.query({
      view: archiveNameOf(view),
      newestFirst,
      limit,
      ...(partition !== null && { partition: asPartitionId(partition) }),
      ...(key !== null && { key }),
      ...(from !== null && { from }),
      ...(to !== null && { to }),
      ...(cursor !== null && { cursor }),
    });
    return { entries: page.entries.map(archivedOf), cursor: page.cursor ?? null };
  }

  /** Returns the key's last archived entry. `isComplete` is true if the archive has all of the view's removed entries. */
  async latest(view: ArchivedView, key: Buffer, isComplete: boolean): Promise<ArchivedEntry | null> {
    if (!isComplete) throw incomplete(view.view);
    const entry = await this.archive?.latest(archiveNameOf(view), key);
    return entry === undefined ? null : archivedOf(entry);
  }
}

const incomplete = (view: string): TidelineError =>
  new TidelineError(
    'not-ready',
    `the archive of view ${view} on this host waits for its database, or lacks entries that are being copied from others`,
  );

const archivedOf = ({ view: _archive, key, value, contentType, ...entry }: StoredInArchive): ArchivedEntry =>
  withoutHugeValue({
    ...entry,
    key: Buffer.from(key),
    value: Buffer.from(value),
    contentType: contentType ?? null,
  });
