/**
 * A backup, format 1. Each run of `tideline backup` adds one folder, and changes no other:
 *
 *     000001/data/GROUP-N.log        record batches of one log, as record-batch-v1.ts has them, without gaps
 *     000001/data/GROUP-N.base       the Raft snapshot that stands for a log's trimmed part (checkpoint-v1.ts of libs/replica)
 *     000001/data/GROUP-N.snapshot   a snapshot of a view as its host wrote it, followed by the table that the catalog keeps of it
 *     000001/data/GROUP-N.archive    archived entries (archive-file-v1.ts)
 *     000001/manifest.json           {"format": 1, "crc32": …, "manifest": ManifestV1}
 *     000002/…
 *     partial/                       the run in progress, which is renamed to its number when its manifest is durable
 *
 * A manifest describes the whole cluster at one log time. It names files of its own and of earlier runs, each with its size and CRC-32.
 * `crc32` covers the manifest as JSON without white space. Topics, settings and users are the log of group 0, and consumer groups are a
 * topic, so neither has a format here.
 */
import { crc32 } from 'node:zlib';
import {
  NO_OFFSET,
  THIS_PROGRAM,
  TidelineError,
  otherVersion,
  readU32,
  type GroupId,
  type LogTime,
  type Offset,
} from '#kernel';
import type { FileSystem } from '#storage';

export const FORMAT_1 = 1;
export const MANIFEST_FILE = 'manifest.json';
export const PARTIAL_FOLDER = 'partial';
const RUN_FOLDER = /^\d{6,}$/;
const FILE_PATH = /^\d{6,}\/data\/[\w.-]+$/;

export interface BackupFile {
  /** The path within the backup. */
  readonly path: string;
  readonly bytes: number;
  readonly crc32: number;
}

export interface LogFile extends BackupFile {
  readonly firstOffset: Offset;
  readonly lastOffset: Offset;
  /** The header checksum of the last batch, by which the next run sees that the log still has that batch. */
  readonly lastHeaderCrc: number;
}

/** Reads the checksum in a batch's header (record-batch-v1.ts). */
export const headerCrcOf = (batches: Uint8Array, at = 0): number => readU32(batches, at + 8);

export interface BaseFile extends BackupFile {
  /** The last offset that was trimmed, and its log time. */
  readonly offset: Offset;
  readonly logTime: LogTime;
}

export interface SnapshotFile extends BackupFile {
  readonly view: string;
  readonly offset: Offset;
  readonly logTime: LogTime;
  readonly digest: string;
  /** Milliseconds since the Unix epoch, by the host's clock. */
  readonly createdAt: number;
  readonly hasArchive: boolean;
  /** The size of the snapshot itself, which the catalog's table follows. */
  readonly snapshotBytes: number;
}

export interface ArchiveFile extends BackupFile {
  readonly view: string;
  /** The file ends with the entries that were removed at this log time. */
  readonly logTime: LogTime;
}

/** The files of one partition, or of the metadata. */
export interface BackedUpLog {
  readonly group: GroupId;
  /** Topic and partition, such as orders/0. */
  readonly name: string;
  /** Null if the log is whole. */
  readonly base: BaseFile | null;
  /** The first file may begin before the base's offset, and the last may end after the manifest's time. */
  readonly batches: readonly LogFile[];
  /** One snapshot of each view, if a partition of the topic is trimmed. */
  readonly snapshots: readonly SnapshotFile[];
  /** The entries that were removed before their views' snapshots. A view archives later ones again as it applies the log. */
  readonly archive: readonly ArchiveFile[];
  /**
   * The projections and streams as of the log's end. A run saves them only while log time is ahead, for a restore that sets it back. Every
   * other restore ignores them, and so does a program that does not know the field.
   */
  readonly atEnd?: ViewFiles | undefined;
}

export type ViewFiles = Pick<BackedUpLog, 'snapshots' | 'archive'>;

export interface ManifestV1 {
  /** The version of the program that wrote it. */
  readonly program: string;
  /** The level that a program needs to read the logs and snapshots. */
  readonly level: number;
  readonly clusterId: string;
  readonly hasJoinSecret: boolean;
  /** The log time up to which the logs belong to this backup. */
  readonly time: LogTime;
  readonly logs: readonly BackedUpLog[];
}

export const filesOf = ({ base, batches, snapshots, archive, atEnd }: BackedUpLog): BackupFile[] => [
  ...(base === null ? [] : [base]),
  ...batches,
  ...snapshots,
  ...archive,
  ...(atEnd === undefined ? [] : [...atEnd.snapshots, ...atEnd.archive]),
];

/** The offset up to which the files have the log. */
export const endOffsetOf = ({ base, batches }: BackedUpLog): Offset =>
  batches.at(-1)?.lastOffset ?? base?.offset ?? NO_OFFSET;

export const bytesOf = (files: readonly Pick<BackupFile, 'bytes'>[]): number =>
  files.reduce((sum, { bytes }) => sum + bytes, 0);

export const runFolderOf = (run: number): string => String(run).padStart(6, '0');

export const damagedBackup = (path: string, what: string): TidelineError =>
  new TidelineError('storage-damaged', `the backup is damaged: ${path} ${what}`, { details: { file: path } });

export const encodeManifestAs = (format: number, manifest: ManifestV1): Buffer =>
  Buffer.from(`${JSON.stringify({ format, crc32: crc32(JSON.stringify(manifest)), manifest })}\n`);

/** The names of the runs' folders, oldest first. */
export const listRunFolders = (fs: FileSystem, root: string): string[] =>
  fs
    .readdirSync(root)
    .filter((name) => RUN_FOLDER.test(name))
    .sort((a, b) => Number(a) - Number(b));

/** The folders of the finished runs, oldest first. A folder without a manifest is one that a copying tool has not completed. */
export const listRuns = (fs: FileSystem, root: string): string[] =>
  listRunFolders(fs, root).filter((name) => fs.existsSync(`${root}/${name}/${MANIFEST_FILE}`));

/** Reads what the formats up to `formatMax` have in common. @throws TidelineError `storage-damaged` | `unsupported-version` */
export const readManifestUpTo = (
  formatMax: number,
  { fs, root, run }: { readonly fs: FileSystem; readonly root: string; readonly run: string },
): ManifestV1 => {
  const path = `${root}/${run}/${MANIFEST_FILE}`;
  const { format, crc32: expected, manifest } = readJson(fs, path);
  if (typeof format !== 'number') throw damagedBackup(path, 'is no manifest');
  if (format < FORMAT_1 || format > formatMax) throw otherVersion(`the backup ${root}`, format, formatMax);
  if (manifest === undefined || crc32(JSON.stringify(manifest)) !== expected)
    throw damagedBackup(path, 'fails its checksum');
  if (manifest.level > THIS_PROGRAM.level)
    throw otherVersion(`the cluster of the backup ${root}`, manifest.level, THIS_PROGRAM.level);
  // These names become paths, which must stay within the backup and the data directory.
  const snapshots = manifest.logs.flatMap((log) => [...log.snapshots, ...(log.atEnd?.snapshots ?? [])]);
  const names = [manifest.clusterId, ...snapshots.map(({ view }) => view)];
  const isContained =
    manifest.logs.flatMap(filesOf).every((file) => FILE_PATH.test(file.path)) &&
    names.every((name) => !/[/\\]/.test(name));
  if (!isContained) throw damagedBackup(path, 'names a file outside the backup');
  return manifest;
};

const readJson = (fs: FileSystem, path: string): { format?: unknown; crc32?: unknown; manifest?: ManifestV1 } => {
  const file = fs.openSync(path, { readOnly: true });
  try {
    return (JSON.parse(file.readSync(file.sizeSync(), 0).toString()) as object | null) ?? {};
  } catch (error) {
    throw error instanceof SyntaxError ? damagedBackup(path, 'is not valid JSON') : error;
  } finally {
    file.closeSync();
  }
};
