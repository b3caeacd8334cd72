import { TidelineError, isTidelineError, type GroupId } from '#kernel';
import { createPath, removeTree, unlessInUse, writeWholeSync } from '#storage';
import { writePieces, type BackupFolder } from '../format/backup-files.js';
import {
  MANIFEST_FILE,
  PARTIAL_FOLDER,
  filesOf,
  listRunFolders,
  runFolderOf,
  type BackupFile,
} from '../format/manifest-v1.js';
import { encodeManifest, type Manifest } from '../format/manifest-v2.js';

/** The folder of the run in progress. It is locked, and becomes a part of the backup by one rename. */
export class RunFolder {
  readonly name: string;
  /** The folder that holds this run's files, at their paths within the backup, until the run is committed. */
  readonly staged: BackupFolder;
  private readonly lock: { release(): void };
  private fileCount = 0;

  /** Removes what an interrupted run has left. @throws TidelineError `directory-locked` */
  constructor(private readonly backup: BackupFolder) {
    const { fs, root } = backup;
    const partial = `${root}/${PARTIAL_FOLDER}`;
    this.staged = { fs, root: partial };
    createPath(fs, partial);
    try {
      this.lock = fs.lockSync(partial);
    } catch (error) {
      if (!isTidelineError(error, 'directory-locked')) throw error;
      throw new TidelineError('directory-locked', `another tideline backup is writing to ${root}`, { cause: error });
    }
    for (const left of listRunFolders(fs, partial)) removeTree(fs, `${partial}/${left}`);
    this.name = runFolderOf(Number(listRunFolders(fs, root).at(-1) ?? 0) + 1);
    createPath(fs, `${partial}/${this.name}/data`);
  }

  /** The folder in which a file of this run or of an earlier one is now. */
  folderOf({ path }: BackupFile): BackupFolder {
    return path.startsWith(`${this.name}/`) ? this.staged : this.backup;
  }

  async write(
    group: GroupId,
    kind: 'log' | 'base' | 'snapshot' | 'archive',
    pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  ): Promise<BackupFile> {
    const { fs, root } = this.staged;
    const path = `${this.name}/data/${group}-${++this.fileCount}.${kind}`;
    return { path, ...(await writePieces(fs, `${root}/${path}`, pieces)) };
  }

  /** Removes the files that the manifest does not name, and adds the run to the backup. */
  commit(manifest: Manifest): void {
    const { fs, root: partial } = this.staged;
    const { name } = this;
    const named = new Set(manifest.logs.flatMap(filesOf).map(({ path }) => path));
    for (const file of fs.readdirSync(`${partial}/${name}/data`))
      if (!named.has(`${name}/data/${file}`)) removeTree(fs, `${partial}/${name}/data/${file}`);
    fs.syncDirectorySync(`${partial}/${name}/data`);
    writeWholeSync(fs, `${partial}/${name}/${MANIFEST_FILE}`, encodeManifest(manifest));
    fs.renameSync(`${partial}/${name}`, `${this.backup.root}/${name}`);
    fs.syncDirectorySync(this.backup.root);
  }

  close(): void {
    const { fs, root: partial } = this.staged;
    unlessInUse(() => removeTree(fs, `${partial}/${this.name}`));
    this.lock.release();
    unlessInUse(() => removeTree(fs, partial));
  }
}
