import { NO_NODE, asOffset, type GroupId } from '#kernel';
import type { FileSystem } from '../disk/file-system.js';
import {
  JournalContents,
  listJournalFiles,
  type FoundChunk,
  type FoundFile,
  type JournalDamage,
} from '../journal/contents.js';
import { JOURNAL_FOLDER } from '../journal/format.js';
import { listCheckpointsSync } from '../log/checkpoint-file.js';
import { cutTornTail } from '../log/recovery.js';
import { StateFile, readStateSync, type StateRecord } from '../log/state-file.js';
import { framePosition, frameSegment, parseSegmentFileName, segmentFileName } from '../segment/format.js';
import { scanSegment } from '../segment/scan.js';
import { parseGroupDirectoryName } from './data-directory.js';
import { runIdsOf } from './directory-runs.js';

/** The folder of one log. */
interface LogFolder {
  readonly fs: FileSystem;
  readonly directory: string;
  readonly group: GroupId;
}

/** The journal files that were left in a data directory by a process that did not stop in order. */
export class JournalReplay {
  readonly files: readonly FoundFile[];
  private readonly byRun = new Map<number, JournalContents>();

  /** @throws TidelineError `unsupported-version` */
  constructor(fs: FileSystem, dataDirectory: string) {
    this.files = listJournalFiles(fs, dataDirectory);
    for (const run of new Set(this.files.map((file) => file.run))) {
      const files = this.files.filter((file) => file.run === run);
      this.byRun.set(run, new JournalContents(fs, files));
    }
  }

  get damage(): JournalDamage[] {
    return [...this.byRun.values()].flatMap(({ damage }) => damage);
  }

  /**
   * Copies a log's intact chunks into its segments, and then saves how long the log must be. The log's recovery treats a chunk that is still
   * missing like any damage of a segment. While chunks may be missing, the state goes on naming this journal, so that an operator can bring
   * a better copy of it.
   *
   * If an unreadable write may have had the log's last chunk, nobody knows how long the log must be. Its state then stays as it is, and so
   * recovery refuses the log as lost.
   */
  into(folder: LogFolder): void {
    const from = readStateSync(folder.fs, folder.directory, folder.group)?.journalFrom;
    const journal = from && this.byRun.get(from.run);
    if (!from || !journal) return;
    const chunks = (journal.chunks.get(folder.group) ?? []).filter(({ number }) => number >= from.number);
    const intact = chunks.filter(({ isIntact }) => isIntact);
    writeChunks(folder, intact);
    const last = chunks.at(-1);
    if ((last ?? from).number < journal.knownFrom) return;
    const lastOffset = last?.lastOffset ?? 0;
    changeState(folder, (state) => {
      // A watermark beyond the last chunk comes from writes to the segment itself, or shows that the journal has lost its end.
      state.mayLackChunks =
        intact.length < chunks.length || from.number < journal.knownFrom || state.durable > lastOffset;
      if (!state.mayLackChunks) state.journalFrom = null;
      state.durable = asOffset(Math.max(state.durable, lastOffset));
    });
  }
}

/**
 * Replays the journal into all logs of a locked data directory, deletes its files, and returns the damage that they had. If it is
 * interrupted, it can simply run again.
 * @throws TidelineError `unsupported-version`, and the errors of the file system
 */
export const replayJournal = (fs: FileSystem, dataDirectory: string): readonly JournalDamage[] => {
  const replay = new JournalReplay(fs, dataDirectory);
  if (replay.files.length === 0) return [];
  for (const folder of logFolders(fs, dataDirectory)) replay.into(folder);
  for (const { path } of replay.files) fs.unlinkSync(path);
  fs.syncDirectorySync(`${dataDirectory}/${JOURNAL_FOLDER}`);
  return replay.damage;
};

/**
 * Replays the journal for a salvage. A log that lacks frames of a missing or damaged journal is cut before the first of them, and is usable
 * again. That gives up acknowledged writes, so only a new cluster may continue such a log. Returns the folders of those logs.
 */
export const salvageJournal = (fs: FileSystem, dataDirectory: string): string[] => {
  replayJournal(fs, dataDirectory);
  return logFolders(fs, dataDirectory)
    .filter(cutBeforeLoss)
    .map(({ directory }) => directory);
};

/** Returns the earlier runs whose journals are gone. A log that still names one of them has not got all its records from it. */
export const runsWithoutJournal = (fs: FileSystem, dataDirectory: string): number[] => {
  const files = listJournalFiles(fs, dataDirectory);
  return runIdsOf(fs, dataDirectory)
    .slice(0, -1)
    .filter((run) => !files.some((file) => file.run === run));
};

/** Lets a dry run check the segments of a running node, whose journal changes too quickly to be read together with them. */
export const ignoreJournal = (folder: LogFolder): void =>
  changeState(folder, (state) => {
    if (state.journalFrom !== null) state.durable = state.baseOffset;
    state.journalFrom = null;
  });

const logFolders = (fs: FileSystem, dataDirectory: string): LogFolder[] =>
  fs.readdirSync(dataDirectory).flatMap((name) => {
    const copy = parseGroupDirectoryName(name, NO_NODE);
    return copy === null ? [] : { fs, directory: `${dataDirectory}/${name}`, group: copy.group };
  });

const changeState = ({ fs, directory, group }: LogFolder, change: (state: StateRecord) => void): void => {
  const file = StateFile.openSync(fs, directory, group);
  try {
    change(file.record);
    file.saveSync();
  } finally {
    file.closeSync();
  }
};

/** Writes chunks to their positions, durably. A segment that has them already gets the same bytes again. */
const writeChunks = ({ fs, directory }: LogFolder, chunks: readonly FoundChunk[]): void => {
  for (const base of new Set(chunks.map(({ frames }) => frameSegment(frames, 0)))) {
    const path = `${directory}/${segmentFileName(base)}`;
    // The segment may have been trimmed. If it was lost instead, recovery finds the gap.
    if (!fs.existsSync(path)) continue;
    const spans: { readonly position: number; end: number; readonly pieces: Buffer[] }[] = [];
    for (const { frames } of chunks) {
      if (frameSegment(frames, 0) !== base) continue;
      const position = framePosition(frames, 0);
      if (spans.at(-1)?.end !== position) spans.push({ position, end: position, pieces: [] });
      const span = spans.at(-1)!;
      span.pieces.push(frames);
      span.end += frames.length;
    }
    const file = fs.openSync(path, {});
    try {
      for (const { position, pieces } of spans) file.writeSync(Buffer.concat(pieces), position);
      file.syncSync();
    } finally {
      file.closeSync();
    }
  }
};

/** Cuts a log before its first missing frame, keeps the rest aside, and returns whether it did. Only the last segment can lack chunks. */
const cutBeforeLoss = (folder: LogFolder): boolean => {
  const { fs, directory, group } = folder;
  const known = readStateSync(fs, directory, group);
  if (known === null || (known.journalFrom === null && !known.mayLackChunks)) return false;
  const base = fs
    .readdirSync(directory)
    .map(parseSegmentFileName)
    .findLast((each) => each !== null);
  if (base === undefined) return false;
  const path = `${directory}/${segmentFileName(base)}`;
  const file = fs.openSync(path, {});
  try {
    const { gaps, lastOffset } = scanSegment(file, { group, base });
    const end = gaps.length > 0 ? asOffset(gaps[0].fromOffset - 1) : lastOffset;
    if (known.mayLackChunks && end >= known.durable) return false;
    // A checkpoint is saved only after the backlog, so a gap before a checkpoint is damage of the segment itself.
    if (listCheckpointsSync(fs, directory).some((offset) => offset > end)) return false;
    if (gaps.length > 0) cutTornTail(folder, file, path, gaps[0]);
    else file.syncSync();
    changeState(folder, (state) => {
      state.journalFrom = null;
      state.durable = end;
      state.commit = asOffset(Math.min(state.commit, end));
    });
    return true;
  } finally {
    file.closeSync();
  }
};
