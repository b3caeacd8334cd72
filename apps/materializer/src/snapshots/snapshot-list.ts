import { dirname } from 'node:path';
import type { Catalog } from '#catalog';
import {
  TidelineError,
  asLogTime,
  toTidelineError,
  logTimeNow,
  type Clock,
  type Offset,
  type Scheduler,
} from '#kernel';
import type { SnapshotSummary } from '#maps';
import {
  WRONG_SUFFIX,
  checkSnapshot,
  isDamage,
  notePathOf,
  readNote,
  readSummary,
  snapshotFilesIn,
  snapshotFolderOf,
  snapshotPathOf,
  snapshotSourcesIn,
  writeNote,
  type SnapshotFile,
  type SnapshotNote,
  type SnapshotSource,
} from '#snapshots';
import type { FileSystem } from '#storage';
import type { SnapshotInfo } from '#views';
import { EarlierReleases } from './earlier-releases.js';

/** The summary of a snapshot whose ends cannot be read. */
const NO_SUMMARY = { logTime: asLogTime(0), digest: '', bytes: 0, slots: 0, entries: 0, slotTable: Buffer.alloc(0) };

/** The last read of a snapshot has failed. Only the memory has this, so the next start reads the file again. */
export interface ReadFailure {
  readonly reason: string;
  /** True if the bytes that were read are at fault, and false if the error may pass. */
  readonly isLasting: boolean;
  /** The monotonic time of the read. */
  readonly atMs: number;
}

export interface SnapshotEntry extends SnapshotSource, SnapshotFile, SnapshotSummary, SnapshotNote {
  readonly host: string;
  readonly failure: ReadFailure | null;
  /** Null if the note was read. Otherwise it is the error, if any, for which one of the folder's notes cannot be read now. */
  readonly noteError: TidelineError | null;
  /** True if the snapshot is not wrong and has no failure. Only such a snapshot lets the log be trimmed, or replaces an older one. */
  readonly verified: boolean;
}

type KnownSnapshot = SnapshotSource & Pick<SnapshotEntry, 'offset' | 'createdAt'>;

const knownOf = ({ topicId, view, partition, offset, createdAt }: SnapshotEntry): KnownSnapshot => ({
  topicId,
  view,
  partition,
  offset,
  createdAt,
});

export interface SnapshotListOptions {
  readonly fileSystem: FileSystem;
  /** It is used only for an upgrade from a release up to 0.6.0, and while a node could go back to one. */
  readonly catalog?: Pick<Catalog, 'legacySnapshots' | 'archive'>;
  /** Folder of the snapshots; made when the first is written. */
  readonly directory: string;
  /** Names this host to the others; the same after a restart. */
  readonly host: string;
  /** Snapshots of a partition that are kept. */
  readonly kept: number;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Reports a problem with a snapshot. The host continues without that snapshot. */
  readonly report: (message: string) => void;
}

/**
 * Knows which snapshots this host has, from the folders that libs/snapshots describes, and which of them it can rely on. Once a log is trimmed
 * or compacted, they are the only copy of its entries. So a failed read changes nothing on the disk.
 */
export class SnapshotList<Options extends SnapshotListOptions = SnapshotListOptions> {
  /** The verified snapshots of the last listing, newest first, by folder. */
  private readonly known = new Map<string, readonly KnownSnapshot[]>();
  private readonly failures = new Map<string, ReadFailure>();
  /** The paths of wrong snapshots that still have their old names, because the disk has refused to rename them. */
  private readonly wrong = new Set<string>();
  /** The paths are kept because every beat looks up every partition. */
  private readonly folders = new WeakMap<SnapshotSource, string>();
  protected readonly earlier: EarlierReleases | null;

  constructor(protected readonly options: Options) {
    const { catalog } = options;
    this.earlier = catalog === undefined ? null : new EarlierReleases({ ...options, catalog });
  }

  get host(): string {
    return this.options.host;
  }

  get kept(): number {
    return this.options.kept;
  }

  /** Returns the offsets of the verified snapshots, newest first. It is empty until the folder has been listed. */
  offsets(source: SnapshotSource): readonly Offset[] {
    return this.known.get(this.folder(source))?.map(({ offset }) => offset) ?? [];
  }

  /** Like `offsets`, but returns null for a partition whose folder has not been listed, or cannot be looked up. */
  knownOffsets(source: SnapshotSource): readonly Offset[] | null {
    const folder = this.folder(source);
    try {
      return this.known.has(folder) || !this.options.fileSystem.existsSync(folder) ? this.offsets(source) : null;
    } catch {
      return null;
    }
  }

  /** Returns the partitions of a topic that have `offsets`. Unlike `sources`, it does not read the disk. */
  knownSources(topicId: string): SnapshotSource[] {
    return [...this.known.values()].flatMap((snapshots) => (snapshots.at(0)?.topicId === topicId ? snapshots[0] : []));
  }

  /** Returns the newest of those snapshots, or null if there is none. */
  newest(source: SnapshotSource): KnownSnapshot | null {
    return this.known.get(this.folder(source))?.[0] ?? null;
  }

  /** Whether the snapshot at this offset has been found damaged or has been removed, and no later one replaces it. @throws Node's error */
  lacks(source: SnapshotSource, offset: Offset): boolean {
    const newest = this.newest(source)?.offset ?? 0;
    return (
      offset > 0 &&
      (newest < offset || !this.options.fileSystem.existsSync(snapshotPathOf(this.folder(source), newest)))
    );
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

  /** Returns all snapshots, newest first. Rejects if the folder cannot be read, since that is no proof that there are none. */
  async list(source: SnapshotSource): Promise<SnapshotEntry[]> {
    await this.inheritNotes(source);
    const entries = this.entriesOf(source);
    this.remember(source, entries);
    return entries;
  }

  protected entriesOf(source: SnapshotSource): SnapshotEntry[] {
    const { fileSystem, host, clock } = this.options;
    const { topicId, view, partition } = source;
    const files = snapshotFilesIn(fileSystem, this.folder(source));
    const notes = files.map((file) => this.noteOf(file));
    const recorded = notes.flatMap(({ note }) => note?.archivedUntil ?? []);
    const [archiveGap = null] = notes.flatMap(({ note }) => note?.archiveGap ?? []);
    const [noteError = null] = notes.flatMap(({ error }) => error ?? []);
    return files.map((file, index) => {
      let failure = this.failures.get(file.path) ?? null;
      let summary: Omit<SnapshotSummary, 'offset'> = NO_SUMMARY;
      try {
        summary = readSummary(fileSystem, file);
      } catch (error) {
        failure ??= this.failureOf(error);
      }
      // Without a note, the host asks the others whether its archive lacks entries. Any note tells what the database must have.
      const note = notes[index].note ?? {
        archiveGap,
        archivedUntil: recorded.length === 0 ? null : asLogTime(Math.max(...recorded)),
        archiveIncomplete: true,
        createdAt: Math.min(summary.logTime, logTimeNow(clock)),
      };
      const isWrong = file.isWrong || this.wrong.has(file.path);
      return {
        topicId,
        view,
        partition,
        host,
        ...summary,
        ...note,
        ...file,
        isWrong,
        failure,
        noteError: notes[index].note === null ? noteError : null,
        verified: !isWrong && failure === null,
      };
    });
  }

  private noteOf({ path }: SnapshotFile): { readonly note: SnapshotNote | null; readonly error: TidelineError | null } {
    try {
      return { note: readNote(this.options.fileSystem, path), error: null };
    } catch (error) {
      const message = `${notePathOf(path)}: ${toTidelineError(error).message}`;
      return { note: null, error: new TidelineError('not-ready', message, { cause: error }) };
    }
  }

  protected remember(source: SnapshotSource, entries: readonly SnapshotEntry[]): void {
    const folder = this.folder(source);
    const good = entries.filter(({ verified }) => verified).map(knownOf);
    if (entries.length > 0 || this.options.fileSystem.existsSync(folder)) this.known.set(folder, good);
    else this.known.delete(folder);
  }

  /** Gives the snapshots of an earlier release their notes, from its rows in the catalog. */
  private async inheritNotes(source: SnapshotSource): Promise<void> {
    const { fileSystem, report } = this.options;
    const folder = this.folder(source);
    if (this.earlier === null || this.known.has(folder)) return;
    const files = snapshotFilesIn(fileSystem, folder).filter((file) => {
      const { note, error } = this.noteOf(file);
      return !file.isWrong && note === null && error === null;
    });
    if (files.length === 0) return;
    const notes = await this.earlier.notesOf(source, folder);
    // One failed read made those releases reject all snapshots. So if they have left none, the checksums decide.
    const hasGood = notes.some(({ wasRejected }) => !wasRejected);
    for (const { offset, path } of files) {
      const note = notes.find((each) => each.offset === offset);
      if (note === undefined) continue;
      if (note.wasRejected && hasGood) this.setAside(path);
      else
        await writeNote(fileSystem, path, note).catch((error: unknown) =>
          report(`${path}: ${toTidelineError(error).message}`),
        );
    }
  }

  /** Checks all checksums of a snapshot, and notes the outcome. `rest` spaces the reads. Never rejects. */
  async check(entry: SnapshotEntry, rest: () => Promise<void>): Promise<void> {
    // A newer snapshot may replace this one during the check, and its deletion is no failure.
    const isKept = (): boolean => entry.failure !== null || this.offsets(entry).includes(entry.offset);
    try {
      await checkSnapshot(this.options.fileSystem, entry, rest);
      if (isKept()) this.noteRead(entry);
    } catch (error) {
      if (isKept()) this.noteFailure(entry, error);
    }
  }

  /** Notes that a whole snapshot has been read. */
  noteRead(entry: SnapshotEntry): void {
    this.failures.delete(entry.path);
    const folder = dirname(entry.path);
    const others = (this.known.get(folder) ?? []).filter((each) => each.offset !== entry.offset);
    if (!entry.verified)
      this.known.set(
        folder,
        [...others, knownOf(entry)].toSorted((a, b) => b.offset - a.offset),
      );
  }

  /** Reports that a snapshot could not be read. It does not count until a later read succeeds. */
  noteFailure({ path, offset }: SnapshotEntry, error: unknown): void {
    const failure = this.failureOf(error);
    if (this.failures.get(path)?.reason !== failure.reason)
      this.options.report(`${path}: it is skipped: ${failure.reason}`);
    this.failures.set(path, failure);
    const folder = dirname(path);
    this.known.set(
      folder,
      (this.known.get(folder) ?? []).filter((each) => each.offset !== offset),
    );
  }

  /** Returns why the last read of a snapshot has failed, or null if it has not. */
  failureAt({ path }: SnapshotEntry): ReadFailure | null {
    return this.failures.get(path) ?? null;
  }

  private failureOf(error: unknown): ReadFailure {
    return {
      reason: toTidelineError(error).message,
      isLasting: isDamage(error),
      atMs: this.options.clock.monotonicMs(),
    };
  }

  /** Marks the snapshots after this offset as wrong, for good. Their checksums are right, so only a name can tell a later start. */
  async rejectAfter(source: SnapshotSource, offset: Offset, reason: string): Promise<void> {
    const folder = this.folder(source);
    const known = this.offsets(source).map((each) => ({ offset: each, path: snapshotPathOf(folder, each) }));
    // These are marked before the listing, which may fail.
    for (const each of known) if (each.offset > offset) this.wrong.add(each.path);
    for (const file of snapshotFilesIn(this.options.fileSystem, folder)) {
      if (file.isWrong || file.offset <= offset) continue;
      this.options.report(`${file.path}: ${reason}`);
      this.setAside(file.path);
    }
    await this.list(source);
  }

  private setAside(path: string): void {
    const { fileSystem, report } = this.options;
    this.wrong.add(path);
    try {
      if (fileSystem.existsSync(path)) fileSystem.renameSync(path, `${path}${WRONG_SUFFIX}`);
      fileSystem.syncDirectorySync(dirname(path));
      this.forget(path);
    } catch (error) {
      report(`${path} cannot be marked as wrong yet: ${toTidelineError(error).message}`);
    }
  }

  /** Tries again to rename the wrong snapshots that still have their old names. */
  protected setAsideWrongOnes(): void {
    for (const path of this.wrong) this.setAside(path);
  }

  /** Forgets what is known of a file, because it was deleted or replaced. */
  protected forget(path: string): void {
    this.failures.delete(path);
    this.wrong.delete(path);
  }

  protected forgetFolder(folder: string): void {
    this.known.delete(folder);
  }

  /** The partitions that have a folder of snapshots on this host's disk, of all topics or of one. */
  sources(ofTopicId?: string): SnapshotSource[] {
    return snapshotSourcesIn(this.options.fileSystem, this.options.directory, ofTopicId);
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

  protected folder(source: SnapshotSource): string {
    let folder = this.folders.get(source);
    if (folder === undefined) {
      folder = snapshotFolderOf(this.options.directory, source);
      this.folders.set(source, folder);
    }
    return folder;
  }
}

export const infoOf = (entry: SnapshotEntry): SnapshotInfo => {
  const { host, view, partition, offset, logTime, digest, bytes, slots, entries, createdAt, verified } = entry;
  return { host, view, partition, offset, logTime, digest, bytes, slots, entries, createdAt, verified };
};
