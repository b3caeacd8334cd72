/**
 * The folder is the list of snapshots:
 *
 *     DATA_DIR/snapshots/TOPIC_ID/VIEW-PARTITION/OFFSET.snap          a snapshot, complete and synced before it got this name
 *                                                OFFSET.json          its note (snapshot-note.ts)
 *                                                OFFSET.snap.wrong    a snapshot of a view that was found to be wrong; no view starts from it
 *                                                *.tmp                a file that is being written
 *
 * OFFSET has 20 digits. One file has all slots of a partition, because syncing 256 files takes 3 to 300 times as long.
 */
import { join } from 'node:path';
import { asOffset, asPartitionId, type Offset, type PartitionId } from '#kernel';
import { isStrayName, namesIfFolder, type FileSystem } from '#storage';

/** The partition of a view whose state a snapshot holds. */
export interface SnapshotSource {
  readonly topicId: string;
  readonly view: string;
  readonly partition: PartitionId;
}

export interface SnapshotFile {
  readonly offset: Offset;
  readonly path: string;
  readonly isWrong: boolean;
}

export const WRONG_SUFFIX = '.wrong';

/** Returns the view's name in the archive. It has the topic's id, so a recreated topic gets a new archive. */
export const archiveNameOf = ({ topicId, view }: Pick<SnapshotSource, 'topicId' | 'view'>): string =>
  `${topicId}/${view}`;

export const snapshotsDirectoryOf = (dataDir: string): string => join(dataDir, 'snapshots');

export const snapshotFolderOf = (directory: string, { topicId, view, partition }: SnapshotSource): string =>
  join(directory, topicId, `${view}-${partition}`);

export const snapshotPathOf = (folder: string, offset: number): string =>
  join(folder, `${String(offset).padStart(20, '0')}.snap`);

/** Returns the offset of the snapshot that a file of this name belongs to, or null if no node has written that file. */
export const offsetOfName = (name: string): Offset | null => {
  const [, digits] = /^(\d{20})\.(?:snap|json)(?:\.tmp|\.wrong)?$/.exec(name) ?? [];
  return digits !== undefined && Number.isSafeInteger(Number(digits)) ? asOffset(Number(digits)) : null;
};

/** Returns the snapshots in a partition's folder, newest first. @throws Node's error, unless the folder is only missing */
export const snapshotFilesIn = (fs: FileSystem, folder: string): SnapshotFile[] =>
  (namesIfFolder(fs, folder) ?? [])
    .flatMap((name) => {
      const offset = offsetOfName(name);
      const isWrong = name.endsWith(`.snap${WRONG_SUFFIX}`);
      return offset !== null && (isWrong || name.endsWith('.snap'))
        ? [{ offset, path: join(folder, name), isWrong }]
        : [];
    })
    .toReversed();

/** Returns the partitions that have a folder, of all topics or of one. @throws Node's error, unless a folder is only missing */
export const snapshotSourcesIn = (fs: FileSystem, directory: string, ofTopicId?: string): SnapshotSource[] => {
  // The id may come from a request, so it is compared with the names, and never used as a path.
  const topicIds = (namesIfFolder(fs, directory) ?? []).filter((id) => !isStrayName(id) && id === (ofTopicId ?? id));
  return topicIds.flatMap((topicId) =>
    (namesIfFolder(fs, join(directory, topicId)) ?? []).flatMap((name) => {
      // A view's name may begin with a dot, as the files of macOS do.
      if (isStrayName(name) && namesIfFolder(fs, join(directory, topicId, name)) === null) return [];
      const [, view, partition] = /^(.+)-(\d+)$/.exec(name) ?? [];
      return view === undefined ? [] : [{ topicId, view, partition: asPartitionId(Number(partition)) }];
    }),
  );
};
