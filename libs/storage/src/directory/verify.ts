import { NO_NODE, TidelineError, asOffset, isTidelineError, type GroupId, type NodeId, type Offset } from '#kernel';
import type { FileSystem } from '../disk/file-system.js';
import { isMissing, namesWithoutStrays } from '../disk/folders.js';
import { OverlayFileSystem } from '../disk/overlay-file-system.js';
import {
  CHECKPOINTS_KEPT,
  checkpointFileName,
  listCheckpointsSync,
  readCheckpointSync,
} from '../log/checkpoint-file.js';
import { adviceOnOlder, type LogEnd } from '../log/log-end.js';
import { NEW_NODE_OR_BACKUP, adviceOnLost, adviceWithoutPeers } from '../log/lost-log.js';
import type { RecoveryFinding } from '../log/partition-log.js';
import { recoverPartition, type Found } from '../log/recovery.js';
import { STATE_FILE, StateFile, freshState, inspectState, readStateSync, type StateRecord } from '../log/state-file.js';
import { OffsetIndex, indexPath } from '../segment/offset-index.js';
import type { Segment } from '../segment/segment.js';
import { META_FILE, UNFINISHED_FILE, parseGroupDirectoryName, readNodeMeta, type NodeMeta } from './data-directory.js';
import { JournalReplay, ignoreJournal, runsWithoutJournal } from './journal-replay.js';
import { LOG_ENDS_FILE, LogEnds } from './log-ends.js';

/** `damage`: data has changed, and the node must not be trusted with it. `warning`: the next start resolves the problem. */
export type ProblemSeverity = 'damage' | 'warning';

export interface DirectoryProblem {
  readonly severity: ProblemSeverity;
  readonly file: string;
  /** Byte in the file; null when the whole file is meant. */
  readonly position: number | null;
  readonly group: GroupId | null;
  /** First and last record offset concerned, as far as they are known. */
  readonly fromOffset: Offset | null;
  readonly toOffset: Offset | null;
  readonly what: string;
  readonly advice: string;
}

export interface GroupReport {
  readonly group: GroupId;
  readonly directory: string;
  readonly segments: number;
  readonly bytes: number;
  readonly batches: number;
  readonly baseOffset: Offset;
  readonly lastOffset: Offset;
  readonly term: number;
  readonly vote: NodeId;
  readonly commit: Offset;
  readonly durable: Offset;
  readonly checkpoints: readonly Offset[];
}

export interface DirectoryReport {
  readonly directory: string;
  /** A process uses the directory: what is being written may look torn. */
  readonly inUse: boolean;
  readonly nodeId: NodeId | null;
  readonly clusterId: string | null;
  readonly version: number | null;
  readonly groups: readonly GroupReport[];
  readonly problems: readonly DirectoryProblem[];
  /** No damage (there may be warnings). */
  readonly ok: boolean;
}

const FROM_PEERS = 'start the node: it fetches the range from its peers; if there are none,';
const BY_ITSELF = 'nothing; the next start takes care of it';
const OTHER_PROGRAM = 'use the program that wrote it';
/** The indexes built here are discarded, so they can be sparse. */
const INDEX_INTERVAL_BYTES = 1024 ** 2;

/** Completes a problem whose place is known only in part. */
export const directoryProblem = ({
  severity,
  file,
  ...rest
}: Pick<DirectoryProblem, 'severity' | 'file' | 'what' | 'advice'> & Partial<DirectoryProblem>): DirectoryProblem => ({
  severity,
  file,
  position: null,
  group: null,
  fromOffset: null,
  toOffset: null,
  ...rest,
});

/**
 * Returns the problem for a file that could not be checked, because the disk has failed or another release has written it. That never passes
 * as intact. @throws the error, if it is of neither kind
 */
export const unreadable = (place: string, error: unknown, group: GroupId | null = null): DirectoryProblem => {
  const { code, message, path: file = place } = error as NodeJS.ErrnoException;
  if (isTidelineError(error, 'unsupported-version'))
    return directoryProblem({ severity: 'damage', file, group, what: message, advice: OTHER_PROGRAM });
  if (!/^(E|SQLITE_)[A-Z]+$/.test(code ?? '')) throw error;
  const advice = "check the disk and this user's permissions, and verify again. The file itself may be intact";
  return directoryProblem({ severity: 'damage', file, group, what: `it cannot be read: ${message}`, advice });
};

/** Locks a data directory, or returns null if a process uses it. @throws TidelineError `bad-option` when there is no such directory */
export const lockUnlessInUse = (fs: FileSystem, directory: string): { release(): void } | null => {
  if (!fs.existsSync(directory)) throw new TidelineError('bad-option', `${directory} does not exist`);
  try {
    return fs.lockSync(directory);
  } catch (error) {
    if (isTidelineError(error, 'directory-locked')) return null;
    throw error;
  }
};

/** Runs `verifyLogs`, and holds the lock meanwhile. @throws TidelineError `bad-option` when there is no such directory */
export const verifyDataDirectory = (fs: FileSystem, directory: string): DirectoryReport => {
  const lock = lockUnlessInUse(fs, directory);
  try {
    return verifyLogs(fs, directory, lock === null);
  } finally {
    lock?.release();
  }
};

/**
 * Reads node.meta, the journal and each log that is in a data directory, and reports their problems. It changes nothing. Only the metadata
 * tells which logs and snapshots should be there, so libs/backup checks those.
 */
export const verifyLogs = (fs: FileSystem, directory: string, inUse: boolean): DirectoryReport => {
  const problems: DirectoryProblem[] = [];
  const reading = <T>(path: string, read: () => T, group: GroupId | null = null): T | null => {
    try {
      return read();
    } catch (error) {
      // A running node deletes files at any time.
      if (!(inUse && isMissing(error))) problems.push(unreadable(path, error, group));
      return null;
    }
  };
  const meta = reading(`${directory}/${META_FILE}`, () => verifyMeta(fs, directory, problems));
  const journal = inUse ? null : reading(directory, () => verifyJournal(fs, directory, problems));
  const pastRuns = (inUse && reading(directory, () => runsWithoutJournal(fs, directory))) || [];
  const ends = meta && reading(`${directory}/${LOG_ENDS_FILE}`, () => new LogEnds(fs, directory, meta));
  const groups: GroupReport[] = [];
  for (const name of reading(directory, () => fs.readdirSync(directory)) ?? []) {
    const file = `${directory}/${name}`;
    if (name === UNFINISHED_FILE) {
      const what = 'tideline restore or tideline salvage was interrupted, and no node starts on half of the data';
      problems.push(directoryProblem({ severity: 'damage', file, what, advice: 'run that command again' }));
    }
    const copy = parseGroupDirectoryName(name, meta?.membership?.nodeId ?? NO_NODE);
    if (copy === null) continue;
    const verifier = new GroupVerifier(fs, file, copy.group, problems);
    const group = reading(file, () => verifier.run(journal, pastRuns, ends?.endOf(copy) ?? null), copy.group);
    if (group !== null) groups.push(group);
  }
  return {
    directory,
    inUse,
    nodeId: meta?.membership?.nodeId ?? null,
    clusterId: meta?.membership?.clusterId ?? null,
    version: meta?.version ?? null,
    groups,
    problems,
    ok: !problems.some((problem) => problem.severity === 'damage'),
  };
};

const verifyMeta = (fs: FileSystem, directory: string, problems: DirectoryProblem[]): NodeMeta | null => {
  const file = `${directory}/${META_FILE}`;
  const bad = (what: string): null => {
    problems.push(directoryProblem({ severity: 'damage', file, what, advice: NEW_NODE_OR_BACKUP }));
    return null;
  };
  if (!fs.existsSync(file)) return bad('the file is missing: this is no data directory, or not a whole one');
  try {
    return readNodeMeta(fs, directory);
  } catch (error) {
    if (error instanceof TidelineError && error.code !== 'unsupported-version') return bad(error.message);
    throw error;
  }
};

/** Damage of the journal is only a warning, because the segments may have its records. A log that does lack some is reported as damaged. */
const verifyJournal = (fs: FileSystem, directory: string, problems: DirectoryProblem[]): JournalReplay => {
  const journal = new JournalReplay(fs, directory);
  const advice = 'check the disk; each log that lacks records because of this is listed as damaged';
  for (const { file, position, reason: what } of journal.damage)
    problems.push(directoryProblem({ severity: 'warning', file, position, what, advice }));
  return journal;
};

interface Details {
  readonly advice?: string;
  readonly position?: number;
  readonly from?: Offset | null;
  readonly to?: Offset;
}

/** Checks one log by running its recovery without changing the disk. */
class GroupVerifier {
  private state: StateRecord | null = null;
  private readonly overlay: FileSystem;

  constructor(
    private readonly fs: FileSystem,
    private readonly directory: string,
    private readonly group: GroupId,
    private readonly problems: DirectoryProblem[],
  ) {
    this.overlay = new OverlayFileSystem(fs);
  }

  /** Without a journal, only the segments are checked, unless the log still lacks the journal of one of `pastRuns`. */
  run(journal: JournalReplay | null, pastRuns: readonly number[], knownEnd: LogEnd | null): GroupReport {
    const { overlay: fs, group, directory } = this;
    this.verifyState();
    const from = this.state?.journalFrom;
    const lacksJournal = !!from && pastRuns.includes(from.run);
    if (journal !== null && from) {
      journal.into({ fs, directory, group });
      this.state = readStateSync(fs, directory, group);
    } else if (journal === null && this.state !== null && !lacksJournal) ignoreJournal({ fs, directory, group });
    // The segments of a running node lack what is only in its journal.
    const isComplete = this.state !== null && (journal !== null || !from);
    const segments = this.recover(isComplete ? knownEnd : null);
    this.verifyIndexes(segments);
    const checkpoints = this.verifyCheckpoints();
    this.verifyLeftovers();
    const { baseOffset, term, vote, commit, durable } = this.state ?? freshState();
    return {
      group,
      directory,
      segments: segments.length,
      bytes: segments.reduce((sum, { dataEnd }) => sum + dataEnd, 0),
      batches: segments.reduce((sum, { batches }) => sum + batches, 0),
      baseOffset,
      lastOffset: asOffset(Math.max(baseOffset, segments.at(-1)?.lastOffset ?? 0)),
      term,
      vote,
      commit,
      durable,
      checkpoints,
    };
  }

  private report(severity: ProblemSeverity, name: string, what: string, details: Details = {}): void {
    const { advice = BY_ITSELF, position = null, from: fromOffset = null, to: toOffset = null } = details;
    const { directory, group } = this;
    this.problems.push({ severity, file: `${directory}/${name}`, position, group, fromOffset, toOffset, what, advice });
  }

  private verifyState(): void {
    const { fs, directory, group } = this;
    const path = `${directory}/${STATE_FILE}`;
    if (!fs.existsSync(path)) {
      const isNew = namesWithoutStrays(fs, directory).length === 0;
      return isNew ? undefined : this.lostState('the hard state is missing: it is not known how this node voted');
    }
    const file = fs.openSync(path, { readOnly: true });
    const { state, unusable, badCopies, uneven } = inspectState(file.readSync(file.sizeSync(), 0), group);
    file.closeSync();
    this.state = state;
    if (unusable !== null) return this.lostState(unusable);
    const warn = (what: string, position?: number): void => this.report('warning', STATE_FILE, what, { position });
    for (const position of badCopies)
      warn('one of four copies of the hard state is damaged; its twin is good', position);
    if (uneven) warn('a save of the hard state was cut short; the copies differ and the newest counts');
    const cut = state?.truncateAfter ?? null;
    if (cut !== null) warn(`cutting the log after offset ${cut} was begun and not finished`);
  }

  /** Reports a lost hard state. The other checks then treat the log as never trimmed. */
  private lostState(what: string): void {
    this.report('damage', STATE_FILE, what, { position: 0, advice: adviceOnLost(this.group) });
    StateFile.createSync(this.overlay, this.directory, this.group).closeSync();
  }

  private recover(knownEnd: LogEnd | null): readonly Segment[] {
    const { overlay: fs, directory, group } = this;
    const found: Found = { segments: [], findings: [] };
    try {
      const place = { fs, directory, group, indexIntervalBytes: INDEX_INTERVAL_BYTES, validate: 'all' } as const;
      recoverPartition({ ...place, knownEnd }, found).stateFile.closeSync();
    } catch (error) {
      if (!(error instanceof TidelineError)) throw error;
      // Lost data is already among the findings.
      if (error.code !== 'storage-damaged') this.report('damage', '', error.message, { advice: OTHER_PROGRAM });
    }
    for (const finding of found.findings) this.reportFinding(finding);
    return found.segments;
  }

  private reportFinding(finding: RecoveryFinding): void {
    if (finding.kind === 'index-rebuilt') return;
    const name = finding.file.slice(this.directory.length + 1);
    if (finding.kind === 'metadata-rebuilt') return this.report('warning', name, finding.reason);
    if (finding.kind === 'older')
      return this.report('damage', name, finding.reason, { advice: adviceOnOlder(this.group) });
    const { position, fromOffset: from } = finding;
    if (finding.kind === 'torn-tail' && this.state === null) {
      const what = `the last write is incomplete (${finding.bytes} bytes). It may have been acknowledged: only the hard state would tell`;
      this.report('damage', name, what, { position, from, advice: adviceOnLost(this.group) });
    } else if (finding.kind === 'torn-tail') {
      const what = `a write that a crash cut short (${finding.bytes} bytes); it was never acknowledged`;
      this.report('warning', name, what, { position, from });
    } else if (finding.kind === 'corruption') {
      const to = asOffset(finding.toOffset - 1);
      this.report('damage', name, finding.reason, {
        position,
        from,
        to,
        advice: `${FROM_PEERS} ${adviceWithoutPeers(this.state)}`,
      });
    } else
      this.report('damage', name, finding.reason, { position, from, advice: adviceOnLost(this.group, this.state) });
  }

  private verifyIndexes(segments: readonly Segment[]): void {
    const advice = 'nothing; it is a cache and is made again';
    for (const segment of segments) {
      if (!segment.sealed || segment.batches === 0) continue;
      if (OffsetIndex.loadSync(this.fs, segment.path, segment, INDEX_INTERVAL_BYTES) !== null) continue;
      const name = indexPath(segment.path).slice(this.directory.length + 1);
      this.report('warning', name, 'the index is missing or bad', { advice });
    }
  }

  private verifyCheckpoints(): Offset[] {
    const { fs, directory, group } = this;
    const baseOffset = this.state?.baseOffset ?? 0;
    const damaged = new Map<Offset, string>();
    const all = listCheckpointsSync(fs, directory);
    const good = all.filter((offset) => {
      const checkpoint = readCheckpointSync(fs, directory, group, offset);
      if (typeof checkpoint !== 'string') return true;
      damaged.set(offset, checkpoint);
      return false;
    });
    // A trimmed log cannot be opened without a checkpoint that it continues.
    const hasOther = good.some((offset) => offset >= baseOffset);
    const ifTrimmed = hasOther ? 'start the node: it uses the other checkpoint' : adviceOnLost(group);
    const advice = baseOffset === 0 ? 'nothing; the log is read from its start instead' : ifTrimmed;
    for (const [offset, what] of damaged)
      this.report('damage', checkpointFileName(offset), what, { position: 0, from: offset, to: offset, advice });
    const oldest = all.at(-1);
    if (oldest !== undefined && all.length > CHECKPOINTS_KEPT + 1) {
      this.report('warning', checkpointFileName(oldest), 'more checkpoints than are kept');
    }
    return good;
  }

  /** Reports torn tails that were set aside, and files that recovery would remove. */
  private verifyLeftovers(): void {
    const tornAdvice = 'delete it when it is of no interest';
    for (const name of namesWithoutStrays(this.fs, this.directory)) {
      const isLeftover = !this.overlay.existsSync(`${this.directory}/${name}`);
      if (name.endsWith('.torn')) {
        const what = 'the end of a write that a crash cut short, kept for inspection';
        this.report('warning', name, what, { advice: tornAdvice });
      } else if (isLeftover && name.endsWith('.tmp')) this.report('warning', name, 'a file that was not finished');
      else if (isLeftover && name.endsWith('.log')) {
        this.report('warning', name, 'the segment is no longer part of the log; removing it was not finished');
      }
    }
  }
}
