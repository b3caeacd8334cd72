import { TidelineError, asLogTime, asOffset, type LogTime, type Offset } from '#kernel';
import { batchFirstOffset, batchLastOffset, forEachBatch, type OfferedSnapshot } from '#wire';
import { encodeArchived } from '../format/archive-file-v1.js';
import { endOffsetOf, headerCrcOf, type BackedUpLog, type LogFile, type SnapshotFile } from '../format/manifest-v1.js';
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

/** Brings the files of one log up to date. `files` is a valid description after every step, so that a failed step can be repeated. */
export class LogCopy {
  constructor(
    private readonly source: BackupSource,
    private readonly run: RunFolder,
    public files: BackedUpLog,
  ) {}

  /** The offset up to which the files have the log. */
  get endOffset(): Offset {
    return endOffsetOf(this.files);
  }

  /** Follows the log's start: files that end before it are left to earlier runs. */
  async followBase(): Promise<void> {
    const { group } = this.files;
    const { offset, logTime, snapshot } = await this.source.logBase({ group });
    const last = this.files.batches.at(-1);
    if (last !== undefined && last.lastOffset > offset && !(await this.isStillLogged(last)))
      this.files = { ...this.files, base: null, batches: [], snapshots: [], archive: [] };
    // Another replica may have trimmed more than this leader.
    if (offset <= (this.files.base?.offset ?? 0)) return;
    const base = { ...(await this.run.write(group, 'base', [snapshot])), offset, logTime };
    const { batches, snapshots } = this.files;
    this.files = {
      ...this.files,
      base,
      batches: batches.filter(({ lastOffset }) => lastOffset > offset),
      snapshots: snapshots.filter((kept) => kept.offset >= offset),
    };
  }

  /** A log loses committed batches when its region is given up. The copy then has a history that the cluster no longer has. */
  private async isStillLogged({ lastOffset: from, lastHeaderCrc }: LogFile): Promise<boolean> {
    const { batches } = await this.source.readLog({ group: this.files.group, from, maxBytes: 1 });
    return batches.length > 0 && headerCrcOf(batches) === lastHeaderCrc;
  }

  /** Drops the snapshots and archives of an earlier run, which a whole log does not need. */
  dropSnapshots(): void {
    this.files = { ...this.files, snapshots: [], archive: [] };
  }

  /** Returns the snapshots that the files lack, and drops the files of views that are gone. */
  async missingSnapshots(name: PartitionName): Promise<OfferedSnapshot[]> {
    const offered = await this.source.offerSnapshots({ ...name, from: this.files.base?.offset ?? asOffset(0) });
    const isOffered = (kept: { readonly view: string }): boolean => offered.some(({ view }) => view === kept.view);
    const snapshots = this.files.snapshots.filter(isOffered);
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

  /** Copies the batches up to the offset, and none beyond it. */
  async copyBatches(to: Offset, onCopied: (offsets: number) => void = () => undefined): Promise<void> {
    while (this.endOffset < to) {
      const range = { firstOffset: asOffset(this.endOffset + 1), lastOffset: this.endOffset, lastHeaderCrc: 0 };
      const file = await this.run.write(this.files.group, 'log', this.read(range, to, onCopied));
      this.files = { ...this.files, batches: [...this.files.batches, { ...file, ...range }] };
    }
  }

  /** Yields the batches of one file, and extends `range` by them. */
  private async *read(
    range: { lastOffset: Offset; lastHeaderCrc: number },
    to: Offset,
    onCopied: (offsets: number) => void,
  ): AsyncGenerator<Buffer> {
    const { group, name } = this.files;
    for (let fileBytes = 0, emptyReads = 0; range.lastOffset < to && fileBytes < FILE_BYTES;) {
      const from = asOffset(range.lastOffset + 1);
      const { batches } = await this.source.readLog({ group, from, maxBytes: READ_BYTES });
      emptyReads = batches.length === 0 ? emptyReads + 1 : 0;
      if (emptyReads > EMPTY_READS_MAX) throw new TidelineError('timeout', `${name} does not reach offset ${from}`);
      let end = 0;
      forEachBatch(batches, (at, length) => {
        if (range.lastOffset >= to) return;
        if (batchFirstOffset(batches, at) !== range.lastOffset + 1)
          throw new TidelineError('offset-out-of-range', `${name} has lost the batches before offset ${from}`);
        range.lastOffset = batchLastOffset(batches, at);
        range.lastHeaderCrc = headerCrcOf(batches, at);
        end = at + length;
      });
      fileBytes += end;
      onCopied(range.lastOffset + 1 - from);
      yield batches.subarray(0, end);
    }
  }
}
