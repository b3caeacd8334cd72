import { isTidelineError } from '#kernel';
import type { FileSystem } from '#storage';
import { checkFile, type BackupFolder } from './format/backup-files.js';
import { NO_PROGRESS, withByteProgress, type StartProgress } from './format/long-work.js';
import type { PartitionLoss } from './format/lost-offsets.js';
import {
  MANIFEST_FILE,
  PARTIAL_FOLDER,
  bytesOf,
  filesOf,
  listRunFolders,
  listRuns,
  type BackupFile,
} from './format/manifest-v1.js';
import { readManifest, unsavedIn, type UnsavedPartition } from './format/manifest-v2.js';
import { reachOf } from './founding/restore-plan.js';

export interface BackupReport {
  readonly directory: string;
  readonly clusterId: string | null;
  /** The runs, oldest first. Each restores every log that it has saved to any time from `from` to `time`, in ms since 1970. */
  readonly runs: readonly {
    readonly run: string;
    readonly from: number;
    readonly time: number;
    readonly ok: boolean;
    /** The partitions that the run could not save. */
    readonly unsaved: readonly UnsavedPartition[];
    /** The partitions that it has saved without the records at some offsets. */
    readonly losses: readonly Pick<PartitionLoss, 'name' | 'lost'>[];
  }[];
  readonly files: number;
  readonly bytes: number;
  readonly problems: readonly string[];
  readonly ok: boolean;
}

/** Whether the folder is a backup, and not a data directory. */
export const isBackup = (fs: FileSystem, root: string): boolean =>
  fs.existsSync(root) && (listRunFolders(fs, root).length > 0 || fs.existsSync(`${root}/${PARTIAL_FOLDER}`));

/** Reads every file of every run, and changes nothing. @throws (rejects) TidelineError `unsupported-version` */
export const verifyBackup = async (
  folder: BackupFolder,
  progress: StartProgress = NO_PROGRESS,
): Promise<BackupReport> => {
  const { fs, root } = folder;
  const finished = listRuns(fs, root);
  const problems = listRunFolders(fs, root)
    .filter((run) => !finished.includes(run))
    .map((run) => `${root}/${run}/${MANIFEST_FILE} is missing: that run was not copied to its end`);
  if (finished.length === 0) problems.push(`${root} has no finished backup`);
  const note = (error: unknown): void => {
    if (!isTidelineError(error, 'storage-damaged')) throw error;
    problems.push(error.message);
  };
  const files = new Map<string, BackupFile>();
  const damaged = new Set<string>();
  const readable = finished.filter((run) => {
    try {
      for (const file of readManifest(fs, root, run).logs.flatMap(filesOf)) files.set(file.path, file);
      return true;
    } catch (error) {
      note(error);
      return false;
    }
  });
  const bytes = bytesOf([...files.values()]);
  await withByteProgress({ progress, label: 'checking', bytes }, async (add) => {
    for (const file of files.values()) {
      await checkFile(folder, file, add).catch((error: unknown) => {
        note(error);
        damaged.add(file.path);
      });
    }
  });
  let clusterId: string | null = null;
  // The manifests are read again, because all of them together may be large.
  const runs = readable.map((run) => {
    const manifest = readManifest(fs, root, run);
    const { time, logs } = manifest;
    ({ clusterId } = manifest);
    const ok = logs.flatMap(filesOf).every(({ path }) => !damaged.has(path));
    const losses = logs.flatMap(({ name, lost }) => (lost === undefined ? [] : [{ name, lost }]));
    return {
      run,
      from: Math.max(...logs.map((log) => reachOf(log, time))),
      time,
      ok,
      unsaved: unsavedIn(logs),
      losses,
    };
  });
  return { directory: root, clusterId, runs, files: files.size, bytes, problems, ok: problems.length === 0 };
};
