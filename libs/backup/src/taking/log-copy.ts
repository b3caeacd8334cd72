import {
  TidelineError,
  asLogTime,
  isTidelineError,
  asOffset,
  ownerOfPartials,
  type LogTime,
  type Offset,
} from '#kernel';
import { batchFirstOffset, batchIsControl, batchLastOffset, forEachBatch, type OfferedSnapshot } from '#wire';
import { encodeArchived } from '../format/archive-file-v1.js';
import type { LogMender, MendedPartition } from '../format/log-mender.js';
import { ownStartOf } from '../format/lost-offsets.js';
import { endOffsetOf, headerCrcOf, type LogFile, type SnapshotFile } from '../format/manifest-v1.js';
import { emptyLog, withLosses, type SavedLog } from '../format/manifest-v2.js';
import { isAhead } from '../format/time-ahead.js';
import { baseAtOwnStart, damagedEndOf, menderAfter } from './damaged-log.js';
import type { RunFolder } from './run-folder.js';
import type { BackupSource } from './source.js';

const READ_BYTES = 2 * 1024 * 1024;
/** A file of batches ends at this size, so that a tool which fails to upload one repeats little. */
const FILE_BYTES = 256 * 1024 * 1024;
/** The most reads in a row that may return nothing because the replica lags. Each waits up to a second. */
const EMPTY_READS_MAX = 150;

/** A partition as the hosts of its views name it. */
export interface PartitionName {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
}

/** `skipped` counts the further offsets that have no records, such as the billion that a restore leaves out. */
type OnCopied = (offsets: number, skipped: number) => void;

interface BatchOptions {
  readonly place?: MendedPartition;
  readonly onCopied?: OnCopied;
}

/** The progress of one file of batches. */
interface Reading {
  lastOffset: Offset;
  lastHeaderCrc: number;
  /** The last offset of the damaged range that follows `lastOffset`; null if none does. */
  damagedEnd: Offset | null;
  /** Whether a damaged range ends the file. Otherwise it is an error. */
  readonly mends: boolean;
  /** Null while the log has lost nothing. */
  readonly mender: LogMender | null;
}

/** Brings the files of one log up to date. `files` is a valid description after every step, so that a failed step can be repeated. */
export class LogCopy {
  /** Whether this run has tried to read the range that an earlier run found damaged. */
  private hasRetriedDamage = false;
  /** The least offset of snapshots that have the effects of all lost records; 0 unless a host has offered such snapshots. */
  private coveredFrom = 0;

  constructor(
    private readonly source: BackupSource,
    private readonly run: RunFolder,
    public files: SavedLog,
  ) {}

  /** The offset up to which the files have the log. */
  get endOffset(): Offset {
    return endOffsetOf(this.files);
  }

  /** Follows the log's start: files that end before it are left to earlier runs. */
  async followBase(): Promise<void> {
    const { group } = this.files;
    const { offset, logTime, snapshot } = await this.source.logBase({ group });
    await this.retryDamage(offset);
    const last = this.files.batches.at(-1);
    if (last !== undefined && last.lastOffset > offset && !(await this.isStillLogged(last)))
      this.files = withLosses({ ...this.files, base: null, batches: [], snapshots: [], archive: [] }, {});
    // Another replica may have trimmed more than this leader.
    if (offset <= (this.files.base?.offset ?? 0)) return;
    const base = { ...(await this.run.write(group, 'base', [snapshot])), offset, logTime };
    const { batches, snapshots } = this.files;
    const trimmed = {
      ...this.files,
      base,
      batches: batches.filter(({ lastOffset }) => lastOffset > offset),
      snapshots: snapshots.filter((kept) => kept.offset >= offset),
    };
    this.files = withLosses(trimmed, this.files);
  }

  /** A damaged range may have been repaired since an earlier run. The log is then copied again from there on. */
  private async retryDamage(baseOffset: Offset): Promise<void> {
    const { base, batches, damaged = [] } = this.files;
    const range = damaged.find(({ to }) => to > baseOffset);
    // A base within the range would not fit the control batches that fill it.
    if (range === undefined || (range.from > baseOffset && (await this.staysDamaged(range.from)))) return;
    const kept = batches.filter(({ lastOffset }) => lastOffset < range.from);
    // The base of a whole log may be that of `trimForSnapshots`. If it is the cluster's, the caller takes it again.
    const isWhole = kept.length === 0 || kept[0].firstOffset === 1;
    this.files = withLosses({ ...this.files, base: isWhole ? null : base, batches: kept }, {});
  }

  private async staysDamaged(from: Offset): Promise<boolean> {
    if (this.hasRetriedDamage) return true;
    const batches = await this.batchAt(from);
    this.hasRetriedDamage = true;
    return batches === null;
  }

  /** Resolves with null if the batch is damaged. */
  private batchAt(from: Offset): Promise<Buffer | null> {
    return this.source.readLog({ group: this.files.group, from, maxBytes: 1 }).then(
      ({ batches }) => batches,
      (error: unknown) => {
        if (!isTidelineError(error, 'storage-damaged')) throw error;
        return null;
      },
    );
  }

  /** A log loses committed batches when its region is given up. The copy then has a history that the cluster no longer has. */
  private async isStillLogged({ lastOffset: from, lastHeaderCrc }: LogFile): Promise<boolean> {
    // Damage is no sign of another history, and the files may be all that is left of that batch.
    if (this.files.lost?.some((range) => range.from <= from && from <= range.to)) return true;
    const batches = await this.batchAt(from);
    return batches === null || (batches.length > 0 && headerCrcOf(batches) === lastHeaderCrc);
  }

  /** Drops the snapshots and archives of an earlier run, which a whole log does not need. */
  dropSnapshots(): void {
    this.files = { ...this.files, snapshots: [], archive: [] };
  }

  /** Whether the partition's views are to be saved as snapshots, because those have the effects of the lost records. */
  get isCovered(): boolean {
    return this.coveredFrom > 0;
  }

  /** Asks whether a host has the partition's views as of after the lost records. */
  async seekCover(name: PartitionName): Promise<void> {
    const from = this.files.lost?.at(-1)?.to;
    if (from !== undefined && (await this.source.offerSnapshots({ ...name, from })).length > 0) this.coveredFrom = from;
  }

  /** Makes a whole log count as trimmed if a snapshot has the effects of its lost records. `trimmedBaseOf` says why. */
  async trimForSnapshots(place: MendedPartition): Promise<void> {
    const { group, base, lost, snapshots } = this.files;
    const hasStart = (base?.offset ?? 0) < ownStartOf(place.topic, place.partition);
    if (lost === undefined || !hasStart || snapshots.every(({ offset }) => offset < lost[0].from)) return;
    const trimmed = await baseAtOwnStart(this.run, this.files, place);
    if (trimmed === null) return;
    const { snapshot, ...end } = trimmed;
    this.files = { ...this.files, base: { ...(await this.run.write(group, 'base', [snapshot])), ...end } };
  }

  /** Returns the snapshots that the files lack, and drops the files of views that are gone. */
  async missingSnapshots(name: PartitionName): Promise<OfferedSnapshot[]> {
    const from = asOffset(Math.max(this.files.base?.offset ?? 0, this.coveredFrom));
    const offered = await this.source.offerSnapshots({ ...name, from });
    const isOffered = (kept: { readonly view: string }): boolean => offered.some(({ view }) => view === kept.view);
    const snapshots = this.files.snapshots.filter((kept) => isOffered(kept) && kept.offset >= this.coveredFrom);
    this.files = { ...this.files, snapshots, archive: this.files.archive.filter(isOffered) };
    return offered.filter(({ view }) => snapshots.every((kept) => kept.view !== view));
  }

  async copySnapshot(name: PartitionName, offered: OfferedSnapshot, onCopied: (bytes: number) => void): Promise<void> {
    const { host, view, offset, logTime, digest, createdAt, hasArchive, bytes: snapshotBytes, slotTable } = offered;
    const { source } = this;
    async function* pieces(): AsyncGenerator<Buffer> {
      for (let position = 0; position < snapshotBytes;) {
        const { piece } = await source.readSnapshot({ ...name, host, view, offset, position });
        if (piece.length === 0) throw new TidelineError('not-found', `the snapshot of ${view} on ${host} is cut short`);
        position += piece.length;
        onCopied(piece.length);
        yield piece;
      }
      yield slotTable;
    }
    const file = await this.run.write(this.files.group, 'snapshot', pieces());
    const snapshot = { ...file, view, offset, logTime, digest, createdAt, hasArchive, snapshotBytes };
    this.files = { ...this.files, snapshots: [...this.files.snapshots, snapshot] };
  }

  /** Copies the entries that were removed up to a view's snapshot. */
  async copyArchive(name: PartitionName, { view, offset: applied, logTime }: SnapshotFile): Promise<void> {
    const last = this.files.archive.findLast((file) => file.view === view);
    if (last !== undefined && last.logTime >= logTime) return;
    // The last millisecond is copied again, since more entries may have been removed in it. Restoring an entry twice has no effect.
    const from: LogTime = last?.logTime ?? asLogTime(0);
    const request = { ...name, view, applied, from, until: asLogTime(logTime + 1) };
    const { source } = this;
    async function* pages(): AsyncGenerator<Buffer> {
      let cursor: string | null = null;
      do {
        const page: Awaited<ReturnType<BackupSource['readArchive']>> = await source.readArchive({ ...request, cursor });
        yield encodeArchived(page.entries);
        ({ cursor } = page);
      } while (cursor !== null);
    }
    const file = await this.run.write(this.files.group, 'archive', pages());
    this.files = { ...this.files, archive: [...this.files.archive, { ...file, view, logTime }] };
  }

  /** Saves the projections and streams of the partition as of its log's present end, beside any older snapshots. */
  async copyViewsAtEnd(name: PartitionName): Promise<void> {
    const { source, run, files } = this;
    const { offset: from } = await source.logEnd({ group: files.group });
    const atEnd = new LogCopy(source, run, emptyLog(files.group, files.name));
    // A restore computes a topic's own view and partial aggregates by itself.
    for (const offered of await source.offerSnapshots({ ...name, from }))
      if (offered.view !== name.topic && ownerOfPartials(offered.view) === null)
        await atEnd.copySnapshot(name, offered, () => undefined);
    for (const file of atEnd.files.snapshots) if (file.hasArchive) await atEnd.copyArchive(name, file);
    const { snapshots, archive } = atEnd.files;
    this.files = { ...this.files, atEnd: { snapshots, archive } };
  }

  dropViewsAtEnd(): void {
    const { atEnd: _atEnd, ...files } = this.files;
    this.files = files;
  }

  /** Whether a view whose time was not ahead in `copyViewsAtEnd` is ahead at the end of the copied batches. */
  async hasLeaptSinceViews(name: PartitionName, wallMs: number): Promise<boolean> {
    const right = this.files.atEnd?.snapshots.filter(({ logTime }) => !isAhead(logTime, wallMs)) ?? [];
    if (right.length === 0) return false;
    const offered = await this.source.offerSnapshots({ ...name, from: this.endOffset });
    return offered.some(({ view, logTime }) => isAhead(logTime, wallMs) && right.some((old) => old.view === view));
  }

  /**
   * Copies the batches up to the offset, and none beyond it. With `place`, it goes on behind damaged ranges. Resolves with whether it has met
   * one.
   */
  async copyBatches(to: Offset, { place, onCopied = () => undefined }: BatchOptions = {}): Promise<boolean> {
    let mender: LogMender | null = null;
    let damagedEnd: Offset | null = null;
    let hasMetDamage = false;
    while (this.endOffset < to) {
      if (place !== undefined && (damagedEnd !== null || this.files.lost !== undefined))
        mender ??= await menderAfter(this.run, this.files, place);
      const firstOffset = asOffset(this.endOffset + 1);
      const damaged = [...(this.files.damaged ?? [])];
      if (damagedEnd !== null) damaged.push({ from: firstOffset, to: damagedEnd });
      const reading: Reading = { lastOffset: this.endOffset, lastHeaderCrc: 0, damagedEnd, mender, mends: !!place };
      const file = await this.run.write(this.files.group, 'log', this.read(reading, to, onCopied));
      const { lastOffset, lastHeaderCrc } = reading;
      const added = lastOffset < firstOffset ? [] : [{ ...file, firstOffset, lastOffset, lastHeaderCrc }];
      const lost = [...(this.files.lost ?? []), ...(mender?.lost ?? [])];
      this.files = withLosses({ ...this.files, batches: [...this.files.batches, ...added] }, { lost, damaged });
      ({ damagedEnd } = reading);
      hasMetDamage ||= damagedEnd !== null;
    }
    return hasMetDamage;
  }

  /** Yields the batches of one file. It ends before a damaged range, so that a later run can replace the files from there on. */
  private async *read(reading: Reading, to: Offset, onCopied: OnCopied): AsyncGenerator<Buffer> {
    const { group, name } = this.files;
    const { mender } = reading;
    const noted = (batches: Buffer): Buffer => {
      const before = reading.lastOffset;
      let skipped = 0;
      forEachBatch(batches, (at) => {
        if (batchIsControl(batches, at)) skipped += batchLastOffset(batches, at) - batchFirstOffset(batches, at);
        reading.lastOffset = batchLastOffset(batches, at);
        reading.lastHeaderCrc = headerCrcOf(batches, at);
      });
      onCopied(reading.lastOffset - before - skipped, skipped);
      return batches;
    };
    /** The last offset that was read, or passed over as damaged. */
    let readOffset = reading.damagedEnd ?? reading.lastOffset;
    reading.damagedEnd = null;
    for (let fileBytes = 0, emptyReads = 0; readOffset < to && fileBytes < FILE_BYTES;) {
      const from = asOffset(readOffset + 1);
      const answer = await this.source.readLog({ group, from, maxBytes: READ_BYTES }).catch((error: unknown) => {
        const end = reading.mends ? damagedEndOf(error) : null;
        if (end === null || end < from) throw error;
        reading.damagedEnd = asOffset(Math.min(end, to));
        return null;
      });
      if (answer === null) break;
      const { batches } = answer;
      emptyReads = batches.length === 0 ? emptyReads + 1 : 0;
      if (emptyReads > EMPTY_READS_MAX) throw new TidelineError('timeout', `${name} does not reach offset ${from}`);
      const mended: Buffer[] = [];
      let end = 0;
      forEachBatch(batches, (at, length) => {
        if (readOffset >= to) return;
        if (batchFirstOffset(batches, at) !== readOffset + 1)
          throw new TidelineError('offset-out-of-range', `${name} has lost the batches before offset ${from}`);
        readOffset = batchLastOffset(batches, at);
        end = at + length;
        if (mender !== null) mended.push(...mender.take(batches.subarray(at, end)));
      });
      fileBytes += end;
      yield noted(mender === null ? batches.subarray(0, end) : Buffer.concat(mended));
    }
    if (mender !== null) yield noted(Buffer.concat(mender.fillUpTo(readOffset)));
  }
}
