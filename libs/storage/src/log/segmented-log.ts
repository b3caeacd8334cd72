import {
  AssertionFailure,
  BATCH_BYTES_MAX,
  TidelineError,
  asOffset,
  assert,
  systemScheduler,
  type GroupId,
  type LogTime,
  type Offset,
  type Scheduler,
  type Term,
  type TermStart,
} from '#kernel';
import { batchFirstOffset, batchGroup, batchLastOffset, batchLength } from '#wire';
import { listCheckpointsSync, pruneCheckpointsSync, readCheckpointSync, writeCheckpoint } from './checkpoint-file.js';
import { Damage } from './damage.js';
import type { DiskCallback, FileSystem } from '../disk/file-system.js';
import type { Journal } from '../journal/journal.js';
import { JournalMembership } from './journal-membership.js';
import type { EndWitness } from './log-end.js';
import { LogReader, type ReadCallback } from './log-reader.js';
import {
  PARTITION_LOG_DEFAULTS,
  type PartitionLogOptions,
  type Checkpoint,
  type NewCheckpoint,
  type DurableState,
  type PartitionLog,
  type PersistRequest,
  type RecoveryFinding,
} from './partition-log.js';
import { recoverPartition, type DamagedRange } from './recovery.js';
import { SEGMENT_BYTES_MAX } from '../segment/format.js';
import { SegmentList } from './segment-list.js';
import type { SegmentReadRequest } from '../segment/read.js';
import { rewriteDamaged } from './segment-repair.js';
import type { Segment } from '../segment/segment.js';
import { SegmentAppender } from './segment-appender.js';
import type { StateFile } from './state-file.js';

/** A segment may be longer than asked by one batch that fits nowhere, and by its footer. */
const SEGMENT_BYTES_LIMIT = SEGMENT_BYTES_MAX - 2 * BATCH_BYTES_MAX;
export interface OpenPartitionLog {
  readonly fs: FileSystem;
  /** The partition's own folder; created when missing (its parent must exist). */
  readonly directory: string;
  readonly group: GroupId;
  readonly scheduler?: Scheduler;
  readonly options?: Partial<PartitionLogOptions>;
  /** The node's journal. Without it, every append is a synced write of the segment. */
  readonly journal?: Journal | undefined;
  /** Without it, an older copy of the folder is taken for the log. */
  readonly witness?: EndWitness | undefined;
}

/**
 * Opens the log of a partition, and recovers it if the process or machine crashed.
 * @throws TidelineError `storage-damaged` (the hard state is lost, or the end of the log) | `unsupported-version`
 */
export const openPartitionLog = (request: OpenPartitionLog): PartitionLog => new SegmentedLog(request);

interface Persisting {
  readonly request: PersistRequest;
  readonly done: DiskCallback;
  /** Index of the next batch to write. */
  next: number;
}

/**
 * A partition's folder:
 *
 *     state                        hard state, two alternating slots                      state-file.ts
 *     %020d.log                    segments, named by their first offset                  segment/format.ts
 *     %020d.index, .timeindex      caches beside sealed segments                          offset-index.ts
 *     %020d.checkpoint             the last two checkpoints                               checkpoint-file.ts
 *     %020d.POSITION.torn          tails that recovery cut off, kept for inspection
 *     *.tmp                        not finished; removed when the log is opened
 *
 * Each step of an operation is durable before the next begins, so that recovery always finds a state between two steps:
 *
 *     append     one write of frames and batches into the last segment, or into the journal
 *     roll       backlog · footer · cut to size and sync · new segment aside, renamed, folder synced
 *     truncate   state with `truncateAfter` · later segments removed, the last one cut and synced · state without it
 *     install    checkpoint · state with the new base (and, without suffix, a `minIncarnation` that kills all segments) · files removed
 *     trim       state with the new base · files removed, oldest first
 *     repair     the damaged segment written anew aside · renamed over it, folder synced
 *
 * Before truncate, install, repair and close, the log leaves the journal (journal-membership.ts).
 */
export class SegmentedLog implements PartitionLog {
  readonly group: GroupId;
  readonly fs: FileSystem;
  readonly directory: string;
  readonly scheduler: Scheduler;
  readonly options: PartitionLogOptions;
  readonly stateFile: StateFile;
  readonly segments: SegmentList;
  readonly damage: Damage;
  private readonly reader: LogReader;
  readonly appender: SegmentAppender;
  readonly membership: JournalMembership | null;
  private readonly witness: EndWitness | undefined;
  private current: DurableState;
  private persisting: Persisting | null = null;
  /** True within a call of `persist`. */
  private starting = false;
  /** True while a segment is being repaired or sealed. Persists wait meanwhile. */
  private rewriting = false;
  /** Tasks that wait for the persist, repair or seal in flight. */
  private readonly idleWaiters: (() => void)[] = [];
  failure: Error | null = null;
  private closing = false;
  private cancelWatermark: (() => void) | null = null;

  constructor({ fs, directory, group, scheduler, options, journal, witness }: OpenPartitionLog) {
    this.fs = fs;
    this.directory = directory;
    this.group = group;
    this.scheduler = scheduler ?? systemScheduler;
    this.options = { ...PARTITION_LOG_DEFAULTS, ...options };
    assert(this.options.segmentBytes <= SEGMENT_BYTES_LIMIT, 'positions in a segment are 32-bit numbers');
    const place = { fs, directory, group, ...this.options };
    const { stateFile, findings, damaged, segments } = recoverPartition({ ...place, knownEnd: witness?.end });
    this.stateFile = stateFile;
    this.damage = new Damage(group, findings, damaged);
    this.segments = new SegmentList(place, this.damage, segments);
    const { term, vote, commit, baseOffset } = stateFile.record;
    this.current = { term, vote, commit };
    this.damage.startAt(asOffset(baseOffset + 1));
    // Every step that changes stored frames saves the state first, so the whole log need not save now that it has no more use for the journal.
    if (this.damaged.length === 0) Object.assign(stateFile.record, { journalFrom: null, mayLackChunks: false });
    this.reader = new LogReader(this);
    this.appender = new SegmentAppender(this);
    this.membership = journal ? new JournalMembership(this, journal) : null;
    this.witness = witness;
    this.noteEnd();
  }

  /** Tells the witness how far the log is durable. The term's leader may still replace uncommitted batches of earlier terms. */
  private noteEnd(): void {
    const { term, vote, commit } = this.stateFile.record;
    const offset = this.lastTerm === term ? this.lastOffset : asOffset(Math.min(commit, this.lastOffset));
    this.witness?.note({ term, vote, offset });
  }

  /* ---- state ---- */

  get state(): DurableState {
    return this.current;
  }

  get baseOffset(): Offset {
    return this.stateFile.record.baseOffset;
  }

  get baseTerm(): Term {
    return this.stateFile.record.baseTerm;
  }

  /** The offset up to which the log would survive a crash now. */
  get durableOffset(): Offset {
    return this.stateFile.record.durable;
  }

  /** Whether the log has had an append since it last saved its watermark, and so within `watermarkDelayMs`. */
  get wasJustWritten(): boolean {
    return this.cancelWatermark !== null;
  }

  get findings(): readonly RecoveryFinding[] {
    return this.damage.findings;
  }

  get damaged(): readonly DamagedRange[] {
    return this.damage.ranges;
  }

  private get last(): Segment | null {
    const { last } = this.segments;
    return last !== undefined && last.lastOffset > this.stateFile.record.baseOffset ? last : null;
  }

  get lastOffset(): Offset {
    return this.last?.lastOffset ?? this.stateFile.record.baseOffset;
  }

  get writtenOffset(): Offset {
    const { writingFrom } = this.appender;
    return writingFrom === null ? this.lastOffset : asOffset(writingFrom - 1);
  }

  get lastTerm(): Term {
    return this.last?.lastTerm ?? this.stateFile.record.baseTerm;
  }

  get lastLogTime(): LogTime {
    return this.last?.lastLogTime ?? this.stateFile.record.baseLogTime;
  }

  get termStarts(): readonly TermStart[] {
    return this.segments.termStartsAfter(this.baseOffset);
  }

  get segmentCount(): number {
    return this.segments.all.length;
  }

  get byteLength(): number {
    return this.segments.byteLength;
  }

  /* ---- persist ---- */

  persist(request: PersistRequest, done: DiskCallback): void {
    assert(this.persisting === null, 'one persist is in flight');
    assert(!this.closing, 'nothing is persisted after close');
    if (this.failure) {
      const { failure } = this;
      this.scheduler.defer(() => done(failure));
      return;
    }
    this.checkRequest(request);
    const { install } = request;
    this.whenIdle(() => {
      this.persisting = { request, done, next: 0 };
      this.starting = true;
      if (this.failure) this.finish();
      else if (install) this.leaveJournal((error) => this.next(error, () => this.install(install)));
      else this.guarded(() => this.persistState());
      this.starting = false;
    });
  }

  /** Runs the task when no persist, repair or seal is in flight. */
  private whenIdle(task: () => void): void {
    if (this.persisting || this.rewriting) this.idleWaiters.push(() => this.whenIdle(task));
    else task();
  }

  private leaveJournal(done: DiskCallback): void {
    if (this.membership) this.membership.settle(null, done);
    else done(null);
  }

  private endRewriting(): void {
    this.rewriting = false;
    for (const waiting of this.idleWaiters.splice(0)) waiting();
  }

  /** Asserts the caller's part of the contract before anything is changed. */
  private checkRequest({ install, state, truncateAfter, batches }: PersistRequest): void {
    assert(!state || state.term >= this.current.term, 'the term does not go back');
    let end: number = this.lastOffset;
    if (install && !(install.keepSuffix && install.offset <= end)) end = install.offset;
    if (truncateAfter !== undefined) {
      assert(truncateAfter >= (install?.offset ?? this.baseOffset), 'the log is not cut below its base');
      end = Math.min(end, truncateAfter);
    }
    for (const batch of batches) {
      assert(batch.length <= BATCH_BYTES_MAX, 'a batch has at most BATCH_BYTES_MAX bytes');
      assert(
        batchLength(batch) === batch.length && batchGroup(batch) === this.group,
        'batches are whole and of this group',
      );
      assert(batchFirstOffset(batch) === end + 1, 'batches continue the log');
      end = batchLastOffset(batch);
    }
  }

  /** Runs a step. A disk error fails the log; a failed assertion is rethrown to the caller. */
  private guarded(step: () => void): void {
    try {
      step();
    } catch (error) {
      if (error instanceof AssertionFailure) throw error;
      this.fail(error as Error);
    }
  }

  fail(error: Error): void {
    this.failure ??= error;
    this.cancelWatermark?.();
    this.cancelWatermark = null;
    if (this.persisting) this.finish();
  }

  /** Completes the persist in flight, but never before `persist` has returned. */
  private finish(): void {
    if (this.starting) {
      this.scheduler.defer(() => this.finish());
      return;
    }
    if (!this.persisting) return;
    const { done } = this.persisting;
    this.persisting = null;
    if (this.failure === null) this.noteEnd();
    for (const waiting of this.idleWaiters.splice(0)) waiting();
    done(this.failure);
  }

  private next(error: Error | null, step: () => void): void {
    if (error) this.fail(error);
    else if (this.failure) this.fail(this.failure);
    else this.guarded(step);
  }

  private install({ offset, term, logTime, keepSuffix, state }: NonNullable<PersistRequest['install']>): void {
    writeCheckpoint(this.fs, this.directory, this.group, { offset, term, bytes: state }, (error) =>
      this.next(error, () => {
        const { record } = this.stateFile;
        const keeps = keepSuffix && offset <= this.lastOffset;
        record.baseOffset = offset;
        record.baseTerm = term;
        record.baseLogTime = logTime;
        record.durable = asOffset(Math.max(keeps ? record.durable : 0, offset));
        if (!keeps) {
          record.minIncarnation = record.nextIncarnation;
          record.truncateAfter = null;
        }
        this.adoptState();
        this.stateFile.save((error) =>
          this.next(error, () => this.afterIdleWriter(() => this.dropReplaced(keeps, () => this.persistState()))),
        );
      }),
    );
  }

  private dropReplaced(keeps: boolean, then: () => void): void {
    const { segments, damage } = this;
    const { baseOffset } = this.stateFile.record;
    segments.epoch++;
    let gone: Segment[];
    if (keeps) {
      const isKept = (segment: Segment): boolean => segment === segments.last || segment.lastOffset > baseOffset;
      gone = segments.all.splice(0, segments.all.findIndex(isKept));
      damage.startAt(asOffset(baseOffset + 1));
    } else {
      this.appender.close();
      gone = segments.all.splice(0);
      damage.clear();
    }
    segments.removeFiles(gone);
    // Until the new base was durable, a start would have needed the older checkpoints.
    pruneCheckpointsSync(this.fs, this.directory, baseOffset);
    then();
  }

  /** Copies the request's state into the record. Returns whether it must be durable before the next step. */
  private adoptState(): boolean {
    const state = this.persisting!.request.state;
    if (!state) return false;
    const { record } = this.stateFile;
    const mustSave = state.term !== record.term || state.vote !== record.vote;
    this.current = state;
    record.term = state.term;
    record.vote = state.vote;
    this.noteCommit();
    return mustSave;
  }

  /** The saved commit offset is never above what is durable. */
  private noteCommit(): void {
    const { record } = this.stateFile;
    record.commit = asOffset(Math.max(record.commit, Math.min(this.current.commit, record.durable)));
  }

  private persistState(): void {
    const { truncateAfter, savesCommit = false } = this.persisting!.request;
    if (truncateAfter !== undefined && truncateAfter < this.lastOffset)
      return this.leaveJournal((error) => this.next(error, () => this.truncate(truncateAfter)));
    const mustSave = this.adoptState() || savesCommit;
    if (!mustSave) {
      if (this.persisting!.request.state) this.saveLater();
      return this.append();
    }
    this.stateFile.save((error) => this.next(error, () => this.append()));
  }

  /* ---- truncation ---- */

  private truncate(after: Offset): void {
    const { record } = this.stateFile;
    this.adoptState();
    record.truncateAfter = after;
    record.durable = asOffset(Math.min(record.durable, after));
    this.stateFile.save((error) =>
      this.next(error, () =>
        this.afterIdleWriter(() => {
          this.segments.epoch++;
          this.cutSegments(after, () => {
            record.truncateAfter = null;
            this.stateFile.save((error) => this.next(error, () => this.append()));
          });
        }),
      ),
    );
  }

  private cutSegments(after: Offset, then: () => void): void {
    const { segments, damage } = this;
    const keep = segments.all.filter((segment) => segment.base <= after).length;
    const gone = segments.all.splice(keep).toReversed();
    if (gone.length > 0) this.appender.close();
    segments.removeFiles(gone);
    damage.cutAfter(after);
    const { last } = segments;
    if (!last || last.lastOffset <= after) return then();
    const cut = segments.shorten(last, after);
    this.appender.cut(cut, (error) => this.next(error, then));
  }

  /* ---- appending ---- */

  private append(): void {
    const persisting = this.persisting!;
    const { batches } = persisting.request;
    if (persisting.next === batches.length) return this.finish();
    if (this.appender.hasRoomFor(batches[persisting.next])) {
      persisting.next = this.appender.write(batches, persisting.next, this.onWritten);
    } else this.appender.roll((error) => this.next(error, () => this.append()));
  }

  private readonly onWritten = (error: Error | null): void => {
    if (error || this.failure) return this.next(error, () => undefined);
    this.appender.writingFrom = null;
    const { record } = this.stateFile;
    record.durable = this.lastOffset;
    this.noteCommit();
    this.saveLater();
    this.append();
  };

  private afterIdleWriter(then: () => void): void {
    this.appender.whenIdle(() => this.next(null, then));
  }

  /** Saves the commit offset and the durable watermark within `watermarkDelayMs`. */
  private saveLater(): void {
    if (this.cancelWatermark || this.closing || this.failure) return;
    this.cancelWatermark = this.scheduler.after(this.options.watermarkDelayMs, () => {
      this.cancelWatermark = null;
      if (this.failure) return;
      this.stateFile.save((error) => {
        if (error) this.fail(error);
      });
    });
  }

  /* ---- reading ---- */

  read(request: SegmentReadRequest, done: ReadCallback): void {
    this.reader.read(request, done);
  }

  offsetAtTime(time: LogTime, done: (error: Error | null, offset: Offset) => void): void {
    this.reader.offsetAtTime(time, done);
  }

  scanHeadersSync(from: Offset, visit: (header: Buffer, controlPayload: Buffer | null) => void): void {
    this.reader.scanHeadersSync(from, visit);
  }

  /* ---- housekeeping ---- */

  get oldestSegmentEnd(): Offset | null {
    return this.segments.oldestEnd;
  }

  retainedFrom(limits: { readonly since: LogTime | null; readonly bytes: number | null }): Offset {
    return asOffset(Math.max(this.baseOffset + 1, this.segments.retainedFrom(limits)));
  }

  get lastSegmentSince(): LogTime | null {
    const { last } = this.segments;
    return last === undefined || last.batches === 0 ? null : last.firstLogTime;
  }

  closeSegment(): void {
    this.whenIdle(() => {
      if (this.failure || this.closing || this.lastSegmentSince === null) return;
      this.rewriting = true;
      this.appender.roll((error) => {
        if (error) this.fail(error);
        this.endRewriting();
      });
    });
  }

  trimBefore(offset: Offset): void {
    const { all } = this.segments;
    let count = 0;
    while (count < all.length - 1 && all[count].lastOffset < offset) count++;
    if (count === 0 || this.failure) return;
    const first = all[count];
    const { record } = this.stateFile;
    const gone = all.splice(0, count);
    if (first.base - 1 > record.baseOffset) {
      record.baseOffset = asOffset(first.base - 1);
      record.baseTerm = first.previousTerm;
      record.baseLogTime = first.previousLogTime;
    }
    this.damage.startAt(asOffset(record.baseOffset + 1));
    this.stateFile.save((error) => this.next(error, () => this.segments.removeFiles(gone)));
  }

  saveCheckpoint(checkpoint: NewCheckpoint, done: DiskCallback): void {
    if (this.failure) {
      const { failure } = this;
      return this.scheduler.defer(() => done(failure));
    }
    const written = (error: Error | null): void => {
      try {
        if (!error) pruneCheckpointsSync(this.fs, this.directory, checkpoint.offset);
      } catch (failure) {
        return done(failure as Error);
      }
      done(error);
    };
    // No checkpoint is ahead of the segments, so that a salvage can use them without the journal.
    this.appender.writeBacklog((error) =>
      error ? done(error) : writeCheckpoint(this.fs, this.directory, this.group, checkpoint, written),
    );
  }

  get checkpoints(): readonly Checkpoint[] {
    return listCheckpointsSync(this.fs, this.directory)
      .filter((offset) => offset <= this.lastOffset)
      .map((offset) => readCheckpointSync(this.fs, this.directory, this.group, offset))
      .filter((checkpoint) => typeof checkpoint !== 'string');
  }

  repair(batches: readonly Uint8Array[], done: DiskCallback): void {
    const run = (): void => {
      let error = this.failure;
      try {
        if (!error) this.repairSync(batches);
      } catch (failure) {
        error = failure as Error;
        if (!(error instanceof TidelineError)) this.fail(error);
      }
      this.endRewriting();
      done(error);
    };
    const begin = (): void => {
      this.rewriting = true;
      this.whenAtRest(run);
    };
    this.scheduler.defer(() => this.whenIdle(begin));
  }

  private repairSync(batches: readonly Uint8Array[]): void {
    const { segments, damage } = this;
    const range = batches.length > 0 && damage.ranges.find((each) => each.fromOffset === batchFirstOffset(batches[0]));
    if (!range) {
      throw new TidelineError('bad-request', `group ${this.group}: no damaged range begins at the first batch`);
    }
    const { record } = this.stateFile;
    // The frames of an earlier process's journal would not fit into the rewritten segment.
    if (record.journalFrom !== null) {
      record.journalFrom = null;
      this.stateFile.saveSync();
    }
    const rewritten = rewriteDamaged(this, range, batches);
    segments.epoch++;
    segments.all = rewritten.segments;
    damage.replace(range, rewritten.remaining);
    // A file can suffer further damage between its scan and its repair.
    for (const missing of rewritten.missing) damage.addMissing(missing);
  }

  close(done: () => void): void {
    assert(!this.closing, 'a log is closed once');
    this.closing = true;
    this.cancelWatermark?.();
    this.cancelWatermark = null;
    const closeAll = (): void => {
      this.appender.close();
      for (const segment of this.segments.all) segment.retire();
      this.stateFile.closeSync();
      done();
    };
    const save = (): void => {
      if (this.failure) this.stateFile.whenIdle(closeAll);
      else this.stateFile.save(() => this.stateFile.whenIdle(closeAll));
    };
    this.scheduler.defer(() => this.whenIdle(() => this.whenAtRest(save)));
  }

  /** Calls back when nothing reads or writes the segments, and they have every frame, unless the log has failed. */
  private whenAtRest(then: () => void): void {
    this.leaveJournal(() => this.appender.whenIdle(() => this.reader.whenIdle(then)));
  }
}
