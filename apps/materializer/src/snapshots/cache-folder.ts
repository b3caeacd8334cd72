import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { isDiskNearlyFull } from '#cluster';
import { TidelineError, toTidelineError, type Offset } from '#kernel';
import { CACHE_BLOCK_BYTES, FrameReader, blocksOfFrames, type Loading } from '#maps';
import { diskCall, type SnapshotSource } from '#snapshots';
import { LargeFileReader, LargeFileWriter, createPath, namesIfFolder, type FileSystem } from '#storage';
import type { SnapshotPace } from './snapshot-pace.js';
import type { SnapshotStore } from './snapshot-store.js';

const OWN_FILE = /\.(view|indexes)(\.tmp)?$/;
const HEAD_READ_BYTES = 4096;

/** The position in a source partition whose entries a stored state reflects. */
export interface SourcePosition extends SnapshotSource {
  readonly offset: Offset;
  readonly logTime: number;
  readonly digest: string;
  /** The state lacks the entries that have expired by this log time. */
  readonly time: number;
}

/** The first frame of a file, as JSON. */
export interface CacheHead {
  /** A hash of each thing that decides the state beside its sources' entries, under a phrase that completes "… has changed". */
  readonly key: Readonly<Record<string, string>>;
  /** A hash of each variable of the environment that the code had read, by its name. */
  readonly variables?: Readonly<Record<string, string>>;
  readonly positions: readonly SourcePosition[];
  /** The entries of those partitions, and the memory of the state. */
  readonly rows: number;
  readonly bytes: number;
  /** A hash of all of the application's code. */
  readonly release: string;
}

/** The caller of a read or a write. */
export interface CacheRequest {
  /** Called between two blocks. It returns false to give up. */
  goesOn(): boolean;
  readonly pace?: SnapshotPace | undefined;
  /** Whether a written file must outlast a power failure. */
  readonly isDurable?: boolean;
}

export interface CacheFolderOptions {
  readonly fileSystem: FileSystem;
  /** It is made when the first file is written. */
  readonly directory: string;
  readonly store: Pick<SnapshotStore, 'knownOffsets'>;
  readonly report: (message: string) => void;
}

/** A view's name may be long, or differ from another only by its case. The hash keeps their files apart on every disk. */
const stemOf = (shown: string, id: string): string =>
  `${shown.replaceAll(/[^\w@-]/g, '_').slice(0, 64)}.${createHash('sha256').update(id).digest('hex').slice(0, 12)}`;

export const fileOfView = (id: string): string => `${stemOf(id, id)}.view`;

export const fileOfIndexes = ({ topicId, view, partition }: SnapshotSource, offset: number): string =>
  `${stemOf(`${view}-${partition}`, `${topicId}/${view}`)}.${offset}.indexes`;

/**
 * The files in `DATA_DIR/cache`, in the format of cache-frames.ts in libs/maps. They are not backed up or sent to other hosts,
 * and anything may happen to them, since a file that does not read back is only a reason to build.
 *
 * A file exists only while this host has the snapshots that lead to it: that of its offset for indexes, and one at or before its offset in
 * each source for a view. It is useless without them. And since retention replaces the snapshots that have an erased value, this rule also
 * removes every file that has the value.
 *
 * A failed read deletes a file only if its bytes are wrong. After any other error, such as EIO or a lack of memory, the file stays until
 * a newer one replaces it, so that the next start can try again.
 */
export class CacheFolder {
  private readonly heads = new Map<string, CacheHead>();
  /** Why a file that the start has found is gone. */
  private readonly losses = new Map<string, string>();
  /** The files whose heads are not known, with the error of the last attempt. Each sweep tries them again. */
  private readonly unknown = new Map<string, string>();
  /** The files that have failed to load although they may be intact. They count as missing, so that they are written again. */
  private readonly passedOver = new Set<string>();
  /** The temporary files of the writes that are running. */
  private readonly writing = new Set<string>();
  /** The files that are to be deleted. A failed deletion is tried again at the next sweep. */
  private readonly unwanted = new Set<string>();
  /** Why each of those could not be deleted at the last attempt. */
  private readonly undeletable = new Map<string, string>();
  private deleting: Promise<void> = Promise.resolve();

  constructor(private readonly options: CacheFolderOptions) {
    this.sweep();
  }

  get names(): string[] {
    return [...this.heads.keys(), ...this.unknown.keys()];
  }

  /** Describes a file that should be gone, or may have to be, for the cluster's status; null if there is none. */
  get problem(): string | null {
    const [line] = [...this.undeletable.values(), ...this.unknown.values()];
    return line === undefined
      ? null
      : `${line}. The file may hold erased values, so delete it, or let the node read and write that folder`;
  }

  headOf(name: string): CacheHead | null {
    return this.passedOver.has(name) ? null : (this.heads.get(name) ?? null);
  }

  /** Returns the end of "it is built, because …" for a file that is not there. */
  whyMissing(name: string): string {
    return this.losses.get(name) ?? 'the cache has no file for it';
  }

  private readHead(name: string): void {
    this.unknown.delete(name);
    if (name.endsWith('.tmp')) return void this.unwanted.add(name);
    try {
      const file = this.options.fileSystem.openSync(this.pathOf(name), { readOnly: true });
      try {
        const reader = new FrameReader();
        for (let at = 0; !this.heads.has(name); at += HEAD_READ_BYTES) {
          const bytes = file.readSync(HEAD_READ_BYTES, at);
          if (bytes.length === 0) throw endsEarly();
          reader.add(bytes);
          const frame = reader.next();
          if (frame !== null) this.heads.set(name, JSON.parse(frame.toString()) as CacheHead);
        }
      } finally {
        file.closeSync();
      }
    } catch (error) {
      this.losses.set(name, unreadable(error));
      if (isDamage(error)) this.unwanted.add(name);
      else this.unknown.set(name, `${this.pathOf(name)} cannot be read: ${toTidelineError(error).message}`);
    }
  }

  /** Keeps a file that has failed to load for a reason that may pass. */
  passOver(name: string, why: string): void {
    if (!this.heads.has(name)) return;
    this.passedOver.add(name);
    this.losses.set(name, why);
  }

  /** Gives the frames after the head to `loading`. Returns null, or the end of "it is built, because …". Never rejects. */
  async read(name: string, loading: Loading, request: CacheRequest): Promise<string | null> {
    let file: LargeFileReader | null = null;
    try {
      file = LargeFileReader.openSync(this.options.fileSystem, this.pathOf(name));
      const reader = new FrameReader();
      let step: IteratorResult<void> | null = null;
      for (let at = 0; !reader.isEnded; at += CACHE_BLOCK_BYTES) {
        if (at >= file.bytes) throw endsEarly();
        await diskCall((callback) => file!.read(at, CACHE_BLOCK_BYTES, (block) => reader.add(block), callback));
        if (!request.goesOn()) return 'its file was not read to the end';
        for (let frame = reader.next(); frame !== null; frame = reader.next()) {
          // Somebody may have put another file in its place since the start.
          if (step === null ? frame.toString() !== JSON.stringify(this.heads.get(name)) : step.done)
            throw new TidelineError('storage-damaged', 'it has other contents than expected');
          step = loading.next(frame);
        }
      }
      if (step?.done !== true) throw endsEarly();
      return null;
    } catch (error) {
      if (isDamage(error)) this.remove(name);
      else this.passOver(name, unreadable(error));
      return unreadable(error);
    } finally {
      file?.closeSync();
    }
  }

  /** Writes a file in the place of an earlier one. Returns its size, or null if it was given up. Rejects if the disk or `frames` fails. */
  async write(name: string, head: CacheHead, frames: Iterable<Buffer>, request: CacheRequest): Promise<number | null> {
    const { fileSystem, directory } = this.options;
    const temporary = `${name}.tmp`;
    const goesOn = (): boolean => request.goesOn() && this.hasSnapshotsFor(name, head);
    await this.deleting;
    createPath(fileSystem, directory);
    if (this.isDiskShort(head.bytes)) throw new TidelineError('not-ready', 'the disk is nearly full');
    let isRenamed = false;
    this.writing.add(temporary);
    try {
      const file = LargeFileWriter.createSync(fileSystem, this.pathOf(temporary));
      try {
        if (!goesOn()) return null;
        for (const block of blocksOfFrames([Buffer.from(JSON.stringify(head))], frames)) {
          await diskCall((callback) => file.append(block, callback));
          await request.pace?.rest();
          if (!goesOn()) return null;
        }
        if (request.isDurable) await diskCall((callback) => file.sync(callback));
      } finally {
        file.closeSync();
      }
      if (!goesOn()) return null;
      // A rename over a large file would free its blocks in this turn of the event loop.
      this.remove(name);
      await this.deleting;
      if (!goesOn()) return null;
      fileSystem.renameSync(this.pathOf(temporary), this.pathOf(name));
      isRenamed = true;
      this.heads.set(name, head);
      this.unwanted.delete(name);
      this.undeletable.delete(name);
      if (request.isDurable) fileSystem.syncDirectorySync(directory);
      return file.bytes;
    } finally {
      this.writing.delete(temporary);
      if (!isRenamed) this.delete(temporary);
    }
  }

  /** The log needs the room more than the cache does. */
  private isDiskShort(bytes: number): boolean {
    const { free, size } = this.options.fileSystem.roomSync(this.options.directory);
    return isDiskNearlyFull({ free: free - bytes, size });
  }

  /** Returns the offset of the partition's newest snapshot, which need not be the one that it has started from; 0 if there is none. */
  newestSnapshotOf(source: SnapshotSource): number {
    return this.options.store.knownOffsets(source)?.at(0) ?? 0;
  }

  /** A partition whose snapshots have not been listed yet counts as having them. */
  hasSnapshotsFor(name: string, { positions }: Pick<CacheHead, 'positions'>): boolean {
    const isExact = name.endsWith('.indexes');
    return positions.every((position) => {
      const offsets = position.offset === 0 ? null : this.options.store.knownOffsets(position);
      return offsets?.some((offset) => (isExact ? offset === position.offset : offset <= position.offset)) ?? true;
    });
  }

  /** Removes the files that have lost their snapshots, and all files if the disk is nearly full. Never throws. */
  sweep(): void {
    try {
      const present = new Set(namesIfFolder(this.options.fileSystem, this.options.directory));
      // Somebody may have deleted files, which is allowed at any time. They are then written again.
      for (const name of this.names) if (!present.has(name)) this.forget(name);
      for (const name of present) {
        const isKnown = this.heads.has(name) || this.unwanted.has(name) || this.writing.has(name);
        if (OWN_FILE.test(name) && !isKnown) this.readHead(name);
      }
      const isShort = this.heads.size > 0 && this.isDiskShort(0);
      for (const [name, head] of this.heads)
        if (isShort) this.remove(name, 'the disk is nearly full, so the cache was emptied');
        else if (!this.hasSnapshotsFor(name, head)) this.remove(name, 'the snapshots that lead to its file are gone');
    } catch (error) {
      this.options.report(`the cache cannot be checked: ${toTidelineError(error).message}`);
    }
    for (const name of this.unwanted) this.delete(name);
  }

  remove(name: string, why?: string): void {
    if (!this.forget(name)) return;
    if (why !== undefined && name.endsWith('.view')) this.losses.set(name, why);
    this.delete(name);
  }

  /** Returns whether the file was known to be there. */
  private forget(name: string): boolean {
    this.passedOver.delete(name);
    if (!name.endsWith('.view')) this.losses.delete(name);
    return this.heads.delete(name) || this.unknown.delete(name);
  }

  private delete(name: string): void {
    const { fileSystem, report } = this.options;
    this.unwanted.add(name);
    this.deleting = this.deleting.then(async () => {
      if (!this.unwanted.has(name)) return;
      try {
        await diskCall((callback) => fileSystem.unlink(this.pathOf(name), callback));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') {
          const line = `${this.pathOf(name)} cannot be deleted: ${toTidelineError(error).message}`;
          if (!this.undeletable.has(name)) report(line);
          return void this.undeletable.set(name, line);
        }
      }
      this.unwanted.delete(name);
      this.undeletable.delete(name);
    });
  }

  /** Resolves when the files that were removed so far are gone. */
  settled(): Promise<void> {
    return this.deleting;
  }

  private pathOf(name: string): string {
    return join(this.options.directory, name);
  }
}

const endsEarly = (): TidelineError => new TidelineError('storage-damaged', 'it ends too early');

const isDamage = (error: unknown): boolean => error instanceof TidelineError && error.code === 'storage-damaged';

const unreadable = (error: unknown): string => `its file cannot be read: ${toTidelineError(error).message}`;
