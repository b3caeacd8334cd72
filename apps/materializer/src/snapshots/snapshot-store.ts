import { dirname, join, win32 } from 'node:path';
import { ALL_SLOTS, type SnapshotCatalog, type SnapshotEntry, type SnapshotSlot } from '#catalog';
import {
  NO_TERM,
  TidelineError,
  asLogTime,
  asPartitionId,
  toTidelineError,
  type Clock,
  type LogTime,
  type Offset,
  type PartitionId,
  type Scheduler,
} from '#kernel';
import { decodeSnapshotTable, type MapView, type SnapshotWriter } from '#maps';
import {
  LargeFileReader,
  LargeFileWriter,
  createDistinctPath,
  isOtherCase,
  isStrayName,
  namesIfFolder,
  namesWithoutStrays,
  removeTree,
  type DiskCallback,
  type DiskFile,
  type FileSystem,
} from '#storage';
import type { SnapshotInfo } from '#views';
import { continuedCrc } from '#wire';
import type { SnapshotPace } from './snapshot-pace.js';
import type { SnapshotBytes } from './snapshot-loader.js';

/** Bytes read back at a time. Other work runs between two reads. */
const READ_BYTES = 1024 * 1024;
/** A snapshot that is being fetched is kept this long after each piece, however many newer ones there are. */
const KEPT_AFTER_READ_MS = 10 * 60_000;
const OWN_FILE = /^\d+\.snap(\.tmp)?$/;

/** The partition of a view whose state a snapshot holds. */
export interface SnapshotSource {
  readonly topicId: string;
  readonly view: string;
  readonly partition: PartitionId;
}

/** Returns the view's name in the archive. It has the topic's id, so a recreated topic gets a new archive. */
export const archiveNameOf = ({ topicId, view }: Pick<SnapshotSource, 'topicId' | 'view'>): string =>
  `${topicId}/${view}`;

type KnownSnapshot = Pick<SnapshotEntry, 'offset' | 'createdAt'>;

export interface SnapshotStoreOptions {
  readonly fileSystem: FileSystem;
  readonly catalog: SnapshotCatalog;
  /** Folder of the snapshots; made when the first is written. */
  readonly directory: string;
  /** Names this host in the catalog; the same after a restart. */
  readonly host: string;
  /** Snapshots of a partition that are kept. */
  readonly kept: number;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Reports a problem with a snapshot. The host continues without that snapshot. */
  readonly report: (message: string) => void;
}

/**
 * Stores snapshots of view partitions as files, `DIRECTORY/TOPIC/VIEW-PARTITION/OFFSET.snap`, and lists them in the catalog with their slot
 * tables. One file has all slots of a partition, because syncing 256 files takes 3 to 300 times as long. A snapshot only saves time, so a
 * faulty one is reported and the log is read from further back.
 */
export class SnapshotStore {
  /** For each path, when a piece of the file was last read, or the file was written for a reader. */
  private readonly lastReadMs = new Map<string, number>();
  /** The paths of superseded files that were being read when their turn came. */
  private readonly spared = new Set<string>();
  /** The good snapshots that the catalog named last, newest first, by folder. */
  private readonly known = new Map<string, readonly KnownSnapshot[]>();
  /** The paths are kept because every beat looks up every partition. */
  private readonly folders = new WeakMap<SnapshotSource, string>();

  constructor(private readonly options: SnapshotStoreOptions) {}

  get host(): string {
    return this.options.host;
  }

  get kept(): number {
    return this.options.kept;
  }

  /** Returns the cached offsets of the good snapshots, newest first. It is empty until the catalog has been read. */
  offsets(source: SnapshotSource): readonly Offset[] {
    return this.known.get(this.folder(source))?.map(({ offset }) => offset) ?? [];
  }

  /** Like `offsets`, but returns null while the catalog has not been read for a partition that has a folder. */
  knownOffsets(source: SnapshotSource): readonly Offset[] | null {
    const folder = this.folder(source);
    return this.known.has(folder) || !this.options.fileSystem.existsSync(folder) ? this.offsets(source) : null;
  }

  /** Returns the newest of those snapshots, or null if there is none. */
  newest(source: SnapshotSource): KnownSnapshot | null {
    return this.known.get(this.folder(source))?.[0] ?? null;
  }

  /**
   * Returns the offsets to report to the cluster's leader, which trims the log of a view with one host to the older of two snapshots. A
   * store that keeps only one snapshot reports it twice, since there will never be an older one.
   */
  reportedOffsets(source: SnapshotSource): readonly Offset[] {
    const offsets = this.offsets(source);
    return this.options.kept === 1 ? [...offsets, ...offsets] : offsets;
  }

  /** Whether all kept snapshots (at least two, if two are kept) include the records up to this offset, and so none of the older data. */
  allSnapshotsInclude(source: SnapshotSource, before: Offset): boolean {
    const offsets = this.offsets(source);
    return before === 0 || (offsets.length >= Math.min(2, this.options.kept) && offsets.at(-1)! >= before);
  }

  private cacheOffsets(folder: string, entries: readonly SnapshotEntry[]): void {
    const good = entries.filter((entry) => entry.verified && isOfFolder(entry, folder));
    this.known.set(
      folder,
      good.map(({ offset, createdAt }) => ({ offset, createdAt })),
    );
  }

  /** Returns the snapshots, newest first. Those of a deleted topic with the same name are removed from the catalog. Never rejects. */
  async list(source: SnapshotSource): Promise<SnapshotEntry[]> {
    const { catalog, fileSystem, report } = this.options;
    const folder = this.folder(source);
    let entries: SnapshotEntry[];
    try {
      // The folder is checked first, because hundreds of new partitions may call at once, and a query takes a millisecond.
      if (!fileSystem.existsSync(folder)) return [];
      entries = await catalog.list(this.slot(source));
    } catch (error) {
      report(`the snapshots of ${nameOf(source)} are not known: ${toTidelineError(error).message}`);
      return [];
    }
    for (const entry of entries) {
      // The snapshot belongs to a deleted topic with the same name, or to another cluster.
      if (!isOfFolder(entry, folder)) await catalog.remove(entry).catch(() => false);
    }
    this.cacheOffsets(folder, entries);
    return entries
      .filter((entry) => isOfFolder(entry, folder))
      .map((entry) => ({ ...entry, path: join(folder, win32.basename(entry.path)) }));
  }

  /** Returns the log time before which all removed entries are in this host's archive, or null if unknown. Rejects if the catalog fails. */
  async archivedUntil(source: SnapshotSource): Promise<LogTime | null> {
    const folder = this.folder(source);
    // Unverified snapshots count too, because the time was true when they were written.
    const times = (await this.options.catalog.list(this.slot(source)))
      .filter((entry) => isOfFolder(entry, folder))
      .flatMap(({ archivedUntil }) => (archivedUntil === null ? [] : [archivedUntil]));
    return times.length === 0 ? null : asLogTime(Math.max(...times));
  }

  /** Whether another host's newest snapshot is in this host's catalog: then both have one database, and one archive. */
  async isListed(source: SnapshotSource, { host, offset }: Pick<SnapshotEntry, 'host' | 'offset'>): Promise<boolean> {
    return (await this.options.catalog.newest({ ...this.slot(source), host }))?.offset === offset;
  }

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
    const path = join(this.folder(source), fileName(request.offset));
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
    const lastMs = this.lastReadMs.get(path);
    if (lastMs === undefined) return false;
    if (this.options.clock.monotonicMs() - lastMs < KEPT_AFTER_READ_MS) return true;
    this.lastReadMs.delete(path);
    return false;
  }

  /** Reports a snapshot as unusable, and marks it so in the catalog. */
  async reject(entry: SnapshotEntry, reason: string): Promise<void> {
    this.options.report(`${entry.path}: ${reason}`);
    const folder = dirname(entry.path);
    const good = this.known.get(folder) ?? [];
    this.known.set(
      folder,
      good.filter(({ offset }) => offset !== entry.offset),
    );
    await this.options.catalog.mark(entry, false).catch(() => false);
  }

  /** Rejects all snapshots after this offset. */
  async rejectAfter(source: SnapshotSource, offset: Offset, reason: string): Promise<void> {
    for (const entry of await this.list(source)) if (entry.offset > offset) await this.reject(entry, reason);
  }

  /**
   * Writes the view as it is now, and removes superseded snapshots. `cancelled` is checked between steps, and `pace` spaces them. The
   * archive fields must describe the moment of the call. Returns null if it was cancelled.
   */
  async write(
    source: SnapshotSource,
    view: MapView,
    {
      cancelled,
      pace,
      version,
      archivedUntil = null,
      archiveIncomplete = false,
    }: {
      readonly cancelled: () => boolean;
      readonly pace?: SnapshotPace;
      /** The version of the format. Default: the newest. */
      readonly version?: 2 | 3;
    } & Partial<Pick<SnapshotEntry, 'archivedUntil' | 'archiveIncomplete'>>,
  ): Promise<SnapshotEntry | null> {
    const { fileSystem, catalog, clock } = this.options;
    const folder = this.folder(source);
    if (this.newest(source) === null || !fileSystem.existsSync(folder)) createDistinctPath(fileSystem, folder);
    const { digest } = view;
    const frozen = view.freeze(version);
    const { offset, logTime } = frozen;
    const path = join(folder, fileName(offset));
    const temporary = `${path}.tmp`;
    this.spared.delete(path);
    let bytes: number | null;
    try {
      await this.unlink(temporary);
      bytes = await this.writeFile(temporary, frozen, cancelled, pace);
    } finally {
      frozen.release();
    }
    if (bytes === null) return null;
    fileSystem.renameSync(temporary, path);
    fileSystem.syncDirectorySync(folder);
    const entry: SnapshotEntry = {
      ...this.slot(source),
      offset,
      // Only committed batches are applied, so the offset alone says where it was.
      term: NO_TERM,
      logTime,
      digest,
      bytes,
      path,
      createdAt: clock.wallMs(),
      verified: true,
      slotTable: frozen.table,
      archivedUntil,
      archiveIncomplete,
    };
    await catalog.add(entry);
    await this.discardOld(source, folder);
    return entry;
  }

  /** Writes, syncs and verifies the file, and returns its size, or null if cancelled. A cancelled or failed write leaves no file. */
  private async writeFile(
    path: string,
    frozen: SnapshotWriter,
    cancelled: () => boolean,
    pace?: SnapshotPace,
  ): Promise<number | null> {
    const file = LargeFileWriter.createSync(this.options.fileSystem, path);
    let done = false;
    let checksum = 0;
    try {
      // Opening the file, making the first block and writing it are each slow, so other work runs in between.
      await this.turn();
      for (const block of frozen) {
        if (cancelled()) return null;
        if (file.bytes === 0) await this.turn();
        checksum = continuedCrc(block, checksum);
        await diskCall((callback) => file.append(block, callback));
        await pace?.rest();
      }
      await diskCall((callback) => file.sync(callback));
      const readBack = await this.checksumOf(path, cancelled, pace);
      if (readBack === null) return null;
      if (readBack !== checksum) throw new TidelineError('storage-damaged', `${path} reads back otherwise`);
      done = true;
      return file.bytes;
    } finally {
      file.closeSync();
      if (!done) await this.unlink(path);
    }
  }

  private turn(): Promise<void> {
    return new Promise((resolve) => {
      this.options.scheduler.defer(resolve);
    });
  }

  /** Returns the CRC-32 of the file on disk, or null if cancelled. */
  private async checksumOf(path: string, cancelled: () => boolean, pace?: SnapshotPace): Promise<number | null> {
    const file = LargeFileReader.openSync(this.options.fileSystem, path);
    let checksum = 0;
    const add = (bytes: Buffer): void => {
      checksum = continuedCrc(bytes, checksum);
    };
    try {
      for (let at = 0; at < file.bytes; at += READ_BYTES) {
        if (cancelled()) return null;
        await diskCall((callback) => file.read(at, READ_BYTES, add, callback));
        await pace?.rest();
      }
    } finally {
      file.closeSync();
    }
    return checksum;
  }

  /** Removes superseded catalog entries, and only then all files without an entry, so that no entry lacks its file. */
  private async discardOld(source: SnapshotSource, folder: string): Promise<void> {
    const { fileSystem, catalog, kept } = this.options;
    const slot = this.slot(source);
    await catalog.keepNewest(slot, kept);
    const entries = await catalog.list(slot);
    this.cacheOffsets(folder, entries);
    const names = new Set(entries.map(({ offset }) => fileName(offset)));
    for (const name of fileSystem.readdirSync(folder)) {
      const path = join(folder, name);
      if (!OWN_FILE.test(name) || names.has(name)) continue;
      if (this.isBeingRead(path)) this.spared.add(path);
      else await this.unlink(path);
    }
  }

  /** Removes the superseded files that nobody reads any more. An idle partition would keep them, and their deleted values. Never rejects. */
  async discardSpared(): Promise<void> {
    for (const path of this.spared) {
      if (this.isBeingRead(path)) continue;
      this.spared.delete(path);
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
  }

  /** The partitions that have a folder of snapshots on this host's disk, of all topics or of one. */
  sources(ofTopicId?: string): SnapshotSource[] {
    const { fileSystem, directory } = this.options;
    if (!fileSystem.existsSync(directory)) return [];
    const topicIds = namesWithoutStrays(fileSystem, directory).filter((id) => id === (ofTopicId ?? id));
    return topicIds.flatMap((topicId) =>
      (namesIfFolder(fileSystem, join(directory, topicId)) ?? []).flatMap((name) => {
        // A view's name may begin with a dot, as the files of macOS do.
        if (isStrayName(name) && namesIfFolder(fileSystem, join(directory, topicId, name)) === null) return [];
        const [, view, partition] = /^(.+)-(\d+)$/.exec(name) ?? [];
        return view === undefined ? [] : [{ topicId, view, partition: asPartitionId(Number(partition)) }];
      }),
    );
  }

  /** Like `sources`, for a clean-up that nobody waits for. A disk's error is reported, and gives none. */
  readableSources(): SnapshotSource[] {
    try {
      return this.sources();
    } catch (error) {
      this.options.report(`old snapshots cannot be listed: ${toTidelineError(error).message}`);
      return [];
    }
  }

  /** Returns the partition that a request names, if it has a folder here. */
  find({
    topicId,
    view,
    partition,
  }: Omit<SnapshotSource, 'partition'> & { readonly partition: number }): SnapshotSource | undefined {
    return this.sources(topicId).find((each) => each.view === view && each.partition === partition);
  }

  /** Removes all of this host's snapshots of a partition. Never rejects. */
  async discardAll(source: SnapshotSource): Promise<void> {
    const { fileSystem, catalog, report } = this.options;
    const folder = this.folder(source);
    try {
      for (const entry of await this.list(source)) await catalog.remove(entry);
      this.known.delete(folder);
      if (!fileSystem.existsSync(folder) || isOtherCase(fileSystem, folder)) return;
      for (const name of fileSystem.readdirSync(folder)) {
        if (OWN_FILE.test(name)) await this.unlink(join(folder, name));
        else removeTree(fileSystem, join(folder, name));
      }
      if (fileSystem.existsSync(folder)) fileSystem.rmdirSync(folder);
    } catch (error) {
      report(`old snapshots of ${nameOf(source)} are not taken away: ${toTidelineError(error).message}`);
    }
  }

  private slot({ view, partition }: SnapshotSource): SnapshotSlot & { readonly host: string } {
    return { view, partition, slot: ALL_SLOTS, host: this.options.host };
  }

  private folder(source: SnapshotSource): string {
    let folder = this.folders.get(source);
    if (folder === undefined) {
      folder = join(this.options.directory, source.topicId, `${source.view}-${source.partition}`);
      this.folders.set(source, folder);
    }
    return folder;
  }
}

export const infoOf = (entry: SnapshotEntry): SnapshotInfo => {
  const { host, view, partition, offset, logTime, digest, bytes, createdAt, verified } = entry;
  // Snapshots of an older format have no table.
  const totals = entry.slotTable.length === 0 ? { slots: 0, entries: 0 } : decodeSnapshotTable(entry.slotTable);
  return { host, view, partition, offset, logTime, digest, bytes, ...totals, createdAt, verified };
};

/**
 * Whether a snapshot belongs to the partition with this folder. The catalog has whole paths, and the data directory may have moved since,
 * even from another system. So only the topic and partition folders are compared, which are unique to the cluster.
 */
const isOfFolder = ({ path }: Pick<SnapshotEntry, 'path'>, folder: string): boolean =>
  lastTwoNames(win32.dirname(path)) === lastTwoNames(folder);

const lastTwoNames = (path: string): string => path.split(/[/\\]/).slice(-2).join('/');

const nameOf = ({ view, partition }: SnapshotSource): string => `view ${view}, partition ${partition}`;

const fileName = (offset: number): string => `${String(offset).padStart(20, '0')}.snap`;

export const diskCall = (start: (callback: DiskCallback) => void): Promise<void> =>
  new Promise((resolve, reject) => {
    start((error) => (error === null ? resolve() : reject(error)));
  });

const readPiece = (file: DiskFile, position: number, length: number): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    file.read(length, position, (error, bytes) => (error === null ? resolve(bytes) : reject(error)));
  });

const readExactly = async (file: LargeFileReader, position: number, length: number): Promise<Buffer> => {
  let bytes = Buffer.alloc(0);
  const copy = (lent: Buffer): void => {
    bytes = Buffer.from(lent);
  };
  await diskCall((callback) => file.read(position, length, copy, callback));
  if (bytes.length !== length)
    throw new TidelineError('storage-damaged', `the snapshot ends before byte ${position + length}`);
  return bytes;
};
