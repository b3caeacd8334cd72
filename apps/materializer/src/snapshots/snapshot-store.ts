import { basename, dirname, join } from 'node:path';
import { LEVEL_OF, THIS_PROGRAM, TidelineError, toTidelineError, logTimeNow, type Offset } from '#kernel';
import { snapshotVersionAt, type MapView } from '#maps';
import {
  NO_ARCHIVE,
  diskCall,
  notePathOf,
  offsetOfName,
  readExactly,
  snapshotPathOf,
  writeNote,
  type ArchiveState,
  type SnapshotSource,
} from '#snapshots';
import {
  LargeFileReader,
  createDistinctPath,
  isOtherCase,
  namesIfFolder,
  namesWithoutStrays,
  removeTree,
  unlessInUse,
  type DiskFile,
} from '#storage';
import type { HostedRecord } from './hosted-record.js';
import { writeSnapshotFile, type SnapshotWrite } from './snapshot-file.js';
import { SnapshotList, type SnapshotEntry, type SnapshotListOptions } from './snapshot-list.js';
import type { SnapshotBytes } from './snapshot-loader.js';

/** A snapshot that is being fetched is kept this long after each piece, however many newer ones there are. */
const KEPT_AFTER_READ_MS = 10 * 60_000;

export interface SnapshotStoreOptions extends SnapshotListOptions {
  /** It is told before all snapshots of a partition are removed. */
  readonly record?: Pick<HostedRecord, 'forget'>;
}

export interface WriteOptions extends Pick<SnapshotWrite, 'cancelled' | 'pace'> {
  /** The cluster's level, which decides the format. Default: this program's. */
  readonly level?: number;
  /** The state of the archive at the moment of the call. It must not reject. */
  readonly archive?: Promise<ArchiveState> | undefined;
}

/** Writes, serves and deletes the snapshots in the list. A snapshot is deleted only for a newer one that was read back, or with its view. */
export class SnapshotStore extends SnapshotList<SnapshotStoreOptions> {
  /** For each path, when a piece of the file was last read, or the file was written for a reader. */
  private readonly lastReadMs = new Map<string, number>();
  /** The paths of superseded files that were being read when their turn came. */
  private readonly spared = new Set<string>();

  /** @throws Node's error when the file is not there */
  open(entry: SnapshotEntry): SnapshotBytes {
    const file = LargeFileReader.openSync(this.options.fileSystem, entry.path);
    return {
      name: `snapshot ${entry.path}`,
      bytes: file.bytes,
      read: (position, length) => readExactly(file, position, length),
      close: () => file.closeSync(),
    };
  }

  /** Part of a file, for another host. @throws (rejects) TidelineError `not-found` */
  async piece(
    source: SnapshotSource,
    request: { readonly offset: Offset; readonly position: number; readonly length: number },
  ): Promise<{ fileBytes: number; bytes: Buffer }> {
    const path = snapshotPathOf(this.folder(source), request.offset);
    let file: DiskFile;
    try {
      file = this.options.fileSystem.openSync(path, { readOnly: true });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      throw new TidelineError('not-found', `no snapshot of ${nameOf(source)} at offset ${request.offset} here`);
    }
    this.keepForReader({ path });
    try {
      return { fileBytes: file.sizeSync(), bytes: await readPiece(file, request.position, request.length) };
    } finally {
      file.closeSync();
    }
  }

  /** Protects the file from deletion for KEPT_AFTER_READ_MS. */
  keepForReader({ path }: Pick<SnapshotEntry, 'path'>): void {
    this.lastReadMs.set(path, this.options.clock.monotonicMs());
  }

  private isBeingRead(path: string): boolean {
    return this.options.clock.monotonicMs() - (this.lastReadMs.get(path) ?? -Infinity) < KEPT_AFTER_READ_MS;
  }

  /** Writes the view as it is now, and removes superseded snapshots. Returns null if it was cancelled. */
  async write(source: SnapshotSource, view: MapView, options: WriteOptions): Promise<SnapshotEntry | null> {
    const { level = THIS_PROGRAM.level, archive = NO_ARCHIVE } = options;
    const { fileSystem, clock } = this.options;
    const folder = this.folder(source);
    if (this.newest(source) === null || !fileSystem.existsSync(folder)) createDistinctPath(fileSystem, folder);
    const frozen = view.freeze(snapshotVersionAt(level));
    const path = snapshotPathOf(folder, frozen.offset);
    const temporary = `${path}.tmp`;
    this.spared.delete(path);
    let isWritten = false;
    try {
      await this.unlink(temporary);
      isWritten = await writeSnapshotFile(temporary, frozen, { ...this.options, ...options });
    } finally {
      frozen.release();
      if (!isWritten) await this.unlink(temporary);
    }
    if (!isWritten) return null;
    let isReplaced = true;
    const undo = async (written: string, error: unknown): Promise<never> => {
      // Each attempt is at another offset, so a failure that lasts would otherwise fill the disk.
      if (written !== path || !isReplaced) await this.unlink(written);
      if (!isReplaced) await this.unlink(notePathOf(path));
      throw error;
    };
    try {
      isReplaced = fileSystem.existsSync(path);
      await writeNote(fileSystem, path, { ...(await archive), createdAt: logTimeNow(clock) });
      fileSystem.renameSync(temporary, path);
    } catch (error) {
      return undo(temporary, error);
    }
    this.forget(path);
    fileSystem.syncDirectorySync(folder);
    const entries = this.entriesOf(source);
    const entry = entries.find((each) => each.path === path)!;
    if (entry.failure !== null)
      throw new TidelineError('not-ready', `${path} cannot be read back: ${entry.failure.reason}`);
    const left = withoutSuperseded(entries, this.kept);
    const verified = left.filter((each) => each.verified);
    if (level >= LEVEL_OF.snapshotFolders) this.earlier?.forget(source, folder);
    // After a rollback, only the listed snapshots would be found. So an unlisted one must not let the log be trimmed, or replace another.
    else await this.earlier?.list(source, folder, verified).catch((error: unknown) => undo(path, error));
    this.remember(source, left);
    await this.discardAllBut(folder, left);
    return entry;
  }

  private async discardAllBut(folder: string, left: readonly SnapshotEntry[]): Promise<void> {
    const isLeft = (name: string, offset: Offset): boolean =>
      left.some((entry) => (name.endsWith('.json') ? entry.offset === offset : basename(entry.path) === name));
    for (const name of this.options.fileSystem.readdirSync(folder)) {
      const offset = offsetOfName(name);
      const path = join(folder, name);
      if (offset === null || isLeft(name, offset)) continue;
      if (this.isBeingRead(path)) this.spared.add(path);
      else await this.unlink(path);
    }
  }

  /**
   * Does what had to wait: it removes the superseded files that nobody reads any more, which an idle partition would keep with their deleted
   * values, and renames the wrong ones. Never rejects.
   */
  async tidy(): Promise<void> {
    for (const path of this.lastReadMs.keys()) if (!this.isBeingRead(path)) this.lastReadMs.delete(path);
    this.setAsideWrongOnes();
    for (const path of this.spared) {
      if (!this.isBeingRead(path))
        await this.unlink(path).catch((error: unknown) =>
          this.options.report(`${path}: ${toTidelineError(error).message}`),
        );
    }
  }

  /** Deletes the file if it exists. It is asynchronous, because deleting half a gigabyte takes 0.1 s. */
  private async unlink(path: string): Promise<void> {
    try {
      await diskCall((callback) => this.options.fileSystem.unlink(path, callback));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
    this.forget(path);
    this.spared.delete(path);
    this.lastReadMs.delete(path);
  }

  /** Removes all of this host's snapshots of a partition. Never rejects. */
  async discardAll(source: SnapshotSource): Promise<void> {
    const { fileSystem, report } = this.options;
    const folder = this.folder(source);
    try {
      this.options.record?.forget(source);
      this.earlier?.forget(source, folder);
      this.forgetFolder(folder);
      if (!fileSystem.existsSync(folder) || isOtherCase(fileSystem, folder)) return;
      for (const name of fileSystem.readdirSync(folder)) {
        if (offsetOfName(name) === null) removeTree(fileSystem, join(folder, name));
        else await this.unlink(join(folder, name));
      }
      this.forgetFolder(folder);
      if (fileSystem.existsSync(folder)) fileSystem.rmdirSync(folder);
      this.discardIfEmpty(dirname(folder));
    } catch (error) {
      report(`old snapshots of ${nameOf(source)} are not taken away: ${toTidelineError(error).message}`);
    }
  }

  /** Removes the folders of topics that have no snapshots, which earlier releases and a crash leave behind. Never throws. */
  discardEmptyFolders(): void {
    const { fileSystem, directory, report } = this.options;
    try {
      if (fileSystem.existsSync(directory))
        for (const topicId of namesWithoutStrays(fileSystem, directory)) this.discardIfEmpty(join(directory, topicId));
    } catch (error) {
      report(`empty folders in ${directory} are not taken away: ${toTidelineError(error).message}`);
    }
  }

  private discardIfEmpty(folder: string): void {
    const { fileSystem } = this.options;
    if (namesIfFolder(fileSystem, folder)?.length === 0) unlessInUse(() => fileSystem.rmdirSync(folder));
  }
}

/**
 * Returns the snapshots that stay, given all of a partition, newest first. An older one goes when `kept` verified ones are newer. A wrong or
 * damaged one goes as soon as one is. A snapshot that only could not be read is not known to be worse than an intact one.
 */
const withoutSuperseded = (entries: readonly SnapshotEntry[], kept: number): SnapshotEntry[] =>
  entries.filter(({ offset, path, isWrong, failure }) => {
    const newer = entries.filter((other) => other.verified && other.offset >= offset && other.path !== path);
    return newer.length < (isWrong || failure?.isLasting ? 1 : kept);
  });

const nameOf = ({ view, partition }: SnapshotSource): string => `view ${view}, partition ${partition}`;

const readPiece = (file: DiskFile, position: number, length: number): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    file.read(length, position, (error, bytes) => (error === null ? resolve(bytes) : reject(error)));
  });
