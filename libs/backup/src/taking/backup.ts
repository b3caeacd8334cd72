import { TidelineError, VERSION, isTidelineError, type LogTime } from '#kernel';
import { namesWithoutStrays } from '#storage';
import { checkSize, type BackupFolder } from '../format/backup-files.js';
import { PARTIAL_FOLDER, bytesOf, filesOf, listRunFolders, listRuns } from '../format/manifest-v1.js';
import { isComplete, readManifest, type Manifest } from '../format/manifest-v2.js';
import { isAhead } from '../format/time-ahead.js';
import { ClusterCopy, type CopiedCluster, type CopyOptions } from './cluster-copy.js';
import { RunFolder } from './run-folder.js';

export interface BackupOptions extends BackupFolder, CopyOptions {}

export interface BackupResult {
  readonly run: string;
  readonly clusterId: string;
  /** The log time whose state the backup has. */
  readonly time: LogTime;
  /** How far that time is ahead of this machine's clock; 0 if it is not ahead. The run then has the states that a reset of log time needs. */
  readonly aheadMs: number;
  readonly partitions: number;
  /** Bytes that a restore reads, and those of them that this run has added. */
  readonly bytes: number;
  readonly newBytes: number;
  readonly externalTopics: readonly string[];
  /** The partitions that this run could not save. */
  readonly unsaved: CopiedCluster['unsaved'];
  /** The partitions that it has saved without damaged records. The run is complete if both lists are empty. */
  readonly losses: CopiedCluster['losses'];
  /** Why the cluster has not recorded a complete run as its last backup; otherwise null. */
  readonly recordingProblem: string | null;
}

/**
 * Adds the state of a running cluster to a backup. It goes on without partitions and offsets that cannot be read, but not without the metadata.
 * @throws (rejects) TidelineError `forbidden` · `bad-option` (the folder has something else) · `storage-damaged` · `directory-locked` …
 */
export const takeBackup = async (options: BackupOptions): Promise<BackupResult> => {
  const { clusterId, hasJoinSecret, externalTopics } = await options.source.describeSource();
  assertOnlyBackup(options);
  const run = new RunFolder(options);
  try {
    const copies = new ClusterCopy(options, run, clusterId, lastManifestOf(options, clusterId));
    const { time, level, logs, unsaved, losses } = await copies.complete();
    run.commit({ program: VERSION, level, clusterId, hasJoinSecret, time, logs });
    const recordingProblem = isComplete(logs) ? await record(options, time) : null;
    const files = logs.flatMap(filesOf);
    const newBytes = bytesOf(files.filter((file) => run.folderOf(file) === run.staged));
    const partitions = logs.length - 1;
    const wallMs = options.clock.wallMs();
    return {
      run: run.name,
      clusterId,
      time,
      aheadMs: isAhead(time, wallMs) ? time - wallMs : 0,
      partitions,
      bytes: bytesOf(files),
      newBytes,
      externalTopics,
      unsaved,
      losses,
      recordingProblem,
    };
  } finally {
    run.close();
  }
};

/** The backup is good even if the cluster does not record it. Resolves with the reason then. */
const record = ({ source }: BackupOptions, time: LogTime): Promise<string | null> =>
  source.recordBackup({ time }).then(
    () => null,
    (error: unknown) => {
      if (!isTidelineError(error)) throw error;
      return error.code === 'unsupported-version' ? 'that needs all nodes to run 0.4.0 or later' : error.message;
    },
  );

const assertOnlyBackup = ({ fs, root }: BackupFolder): void => {
  if (!fs.existsSync(root) || listRunFolders(fs, root).length > 0) return;
  const other = namesWithoutStrays(fs, root).find((name) => name !== PARTIAL_FOLDER);
  if (other !== undefined)
    throw new TidelineError('bad-option', `${root} has ${other} and no backup: name an empty or a new folder`);
};

/** Returns the manifest that this run builds on. Its files are checked by their sizes only, because reading them all may take hours. */
const lastManifestOf = (folder: BackupFolder, clusterId: string): Manifest | null => {
  const { fs, root } = folder;
  const last = listRuns(fs, root).at(-1);
  if (last === undefined) return null;
  const manifest = readManifest(fs, root, last);
  if (manifest.clusterId !== clusterId) {
    const message = `${root} is a backup of cluster ${manifest.clusterId}, and this is ${clusterId}: name another folder`;
    throw new TidelineError('bad-option', message);
  }
  for (const file of manifest.logs.flatMap(filesOf)) checkSize(folder, file);
  return manifest;
};
