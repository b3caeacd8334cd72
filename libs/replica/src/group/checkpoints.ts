import { asLogTime, asOffset, type Offset, type TidelineError } from '#kernel';
import type { SnapshotInfo } from '#raft';
import { encodeCheckpoint } from '../log-state/checkpoint-v1.js';
import { storageError } from './group-errors.js';
import type { Group } from './group.js';
import { advanceBase, baseOf, stateOfSnapshot, type LogBase } from '../log-state/log-base.js';
import type { LogState } from '../log-state/log-state.js';
import type { RepairSnapshot } from '../peers/raft-messages-v1.js';

/** A base that the next checkpoint is to carry. */
interface NextBase {
  readonly base: LogBase;
  readonly ended: (saved: boolean) => void;
}

const ignore = (): void => {};

/** Ticks between a checkpoint that could not be saved and the next attempt: 5 s. */
export const RETRY_TICKS = 100;

/**
 * Checkpoints of one group, and the base that its log can be trimmed to.
 *
 *        base                    checkpoint            end
 *     ────┼──────────────────────────┼──────────────────┼──
 *         │ what a follower gets     │ where opening    │
 *         │ that is behind           │ begins to scan   │
 *
 * A checkpoint also carries the state at the base. To trim a segment, the base is advanced to the segment's end (by folding its batches)
 * and made durable with a checkpoint. Then the log removes the segment, and the next one follows.
 */
export class Checkpoints {
  private nextBase: NextBase | null = null;
  private saving = false;
  private ticksToRetry = 0;
  /** Why the last checkpoint could not be saved; null when it was. */
  saveError: Error | null = null;
  private moving = false;
  /** Bytes appended to the log since the last checkpoint. */
  private bytesSince = 0;
  /** Size of the last checkpoint taken. */
  private bytesLast = 0;

  constructor(
    private readonly group: Group,
    private current: LogBase,
  ) {}

  get base(): LogBase {
    return this.current;
  }

  /** The offset after the last record that was trimmed. From there to the log's start were only control batches, which no reader misses. */
  get trimmedRecordsEnd(): Offset {
    const { logStartOffset } = this.group;
    const { offset, recordsEnd } = this.current;
    return offset + 1 < logStartOffset ? logStartOffset : asOffset(Math.min(recordsEnd, logStartOffset));
  }

  /** Saves a first checkpoint, so that the first voters, which come from an option of the process, become part of the group's data. */
  rememberFirstVoters(): void {
    const { log } = this.group;
    if (log.checkpoints.length === 0 && log.lastOffset === 0) this.saveWith({ base: this.current, ended: ignore });
  }

  /** The state that a follower gets in place of a part of the log that has been trimmed. */
  snapshot(): SnapshotInfo {
    const { offset, term, configuration, bytes } = this.current;
    return { offset, term, configuration, state: Buffer.concat(encodeCheckpoint([bytes], null)) };
  }

  appended(bytes: number): void {
    this.bytesSince += bytes;
  }

  /** Moves the base to the state of a snapshot that has replaced the log up to there. */
  replaced(state: LogState): void {
    this.current = baseOf(state);
    this.bytesSince = 0;
    this.drop();
  }

  tick(): void {
    if (this.ticksToRetry > 0 && --this.ticksToRetry === 0) this.group.wake();
  }

  saveWhenDue(): void {
    const { group, nextBase } = this;
    // With a million idempotency keys a checkpoint is larger than `checkpointBytes`, so its size stretches the interval.
    const due = Math.max(group.host.limits.checkpointBytes, this.bytesLast);
    if (this.saving || this.ticksToRetry > 0 || (nextBase === null && this.bytesSince < due)) return;
    const { state } = group;
    // While a snapshot is being installed, the state is either the snapshot's, which is not durable yet, or older than the base.
    if (state.lastOffset > group.readableOffset || state.lastOffset < this.current.offset) return;
    const bytes = encodeCheckpoint(state.encode(group.host.level), (nextBase?.base ?? this.current).bytes);
    this.nextBase = null;
    this.bytesSince = 0;
    this.bytesLast = bytes.reduce((sum, { length }) => sum + length, 0);
    this.saving = true;
    group.log.saveCheckpoint({ offset: state.lastOffset, term: state.lastTerm, bytes }, (error) => {
      this.saving = false;
      if (group.failure !== null) return;
      this.saveError = error;
      if (error === null) group.counters.checkpoints++;
      else {
        this.bytesSince = Infinity;
        this.ticksToRetry = RETRY_TICKS;
      }
      nextBase?.ended(error === null);
      group.wake();
    });
  }

  /** The first offset that retention keeps: records younger than `ageMs` and within the newest `bytes`. A null limit does not apply. */
  retainedFrom({ ageMs, bytes }: { readonly ageMs: number | null; readonly bytes: number | null }): Offset {
    const { log, currentLogTime: now } = this.group;
    return log.retainedFrom({ since: ageMs === null ? null : asLogTime(Math.max(0, now - ageMs)), bytes });
  }

  /**
   * The offset below which the log has only deleted records and control batches, or 0 once no deleted record is left in it. A segment that
   * holds the deletion itself can thus be trimmed if no record follows.
   */
  get deletableBefore(): Offset {
    const { deletedBefore, recordsEnd, lastOffset } = this.group.state;
    if (deletedBefore <= this.trimmedRecordsEnd) return asOffset(0);
    return deletedBefore >= recordsEnd ? asOffset(lastOffset + 1) : deletedBefore;
  }

  /** Seals the newest segment if its first batch is at least `ageMs` old, so that it can be trimmed. Returns whether it is that old. */
  closeSegmentAfter(ageMs: number): boolean {
    const { log, failure, currentLogTime } = this.group;
    const since = log.lastSegmentSince;
    if (failure !== null || since === null || currentLogTime - since < ageMs) return false;
    log.closeSegment();
    return true;
  }

  /**
   * Removes batches below `offset` and the stable offset, by whole segments. The state that followers need in their place is made durable first. Calls
   * back when the log has been trimmed, or at once if there is nothing to trim or a trim is in progress.
   */
  trimBefore(offset: Offset, done: (error: TidelineError | null) => void): void {
    const { group } = this;
    const to = group.log.oldestSegmentEnd;
    const base = this.current;
    if (group.failure !== null || this.moving || to === null || to >= offset || to > group.reads.stableOffset) {
      done(group.failure);
      return;
    }
    const removeSegments = (): void => {
      group.log.trimBefore(asOffset(this.current.offset + 1));
      this.reportTrimmed();
      // A log whose disk has just failed trims nothing.
      if (group.log.oldestSegmentEnd === to) done(group.failure);
      else this.trimBefore(offset, done);
    };
    // The base is far enough already: an earlier process saved it and ended before the segment was removed.
    if (to <= base.offset) {
      removeSegments();
      return;
    }
    this.moving = true;
    const { limits, level } = group.host;
    // Only the present state knows all outages since the base.
    const keysExpiredUpTo = group.state.sessions.keysExpiredUpTo(group.state.logTime);
    advanceBase(group.log, base, { to, keysExpiredUpTo, limits, level }, (error, advanced) => {
      // The group has stopped, the log is unreadable, a snapshot has replaced the base, or idempotency keys hold the base back.
      if (error !== null || group.failure !== null || this.current !== base || advanced.offset === base.offset) {
        this.moving = false;
        done(group.failure ?? (error === null ? null : storageError(error)));
        return;
      }
      const ended = (saved: boolean): void => {
        this.moving = false;
        // A snapshot may have taken the place of the log while the checkpoint was saved: its base is further on.
        if (!saved || this.current !== base) {
          done(group.failure);
          return;
        }
        this.current = advanced;
        if (advanced.offset >= to) removeSegments();
        else done(null);
      };
      this.saveWith({ base: advanced, ended });
    });
  }

  /** Trims the log to a peer's snapshot, once its offset is committed here. The peer has trimmed the records that are damaged here. */
  adopt(snapshot: RepairSnapshot): void {
    const { group } = this;
    const { offset, term, state } = snapshot;
    if (offset > group.readableOffset || offset <= this.current.offset || this.moving) return;
    const base = baseOf(stateOfSnapshot(snapshot, group.host.limits.sessions)!);
    this.moving = true;
    this.drop();
    group.queue.replacePrefix({ offset, term, logTime: base.logTime, keepSuffix: true, state }, () => {
      this.moving = false;
      if (base.offset > this.current.offset) this.current = base;
      this.reportTrimmed();
    });
  }

  private reportTrimmed(): void {
    const { core, log, state, logStartOffset } = this.group;
    state.transactions.aborted.dropBefore(logStartOffset);
    core.step({ type: 'trimmed', baseOffset: log.baseOffset, baseTerm: log.baseTerm });
    this.group.wake();
  }

  /** Ends the wait for a checkpoint that will not be saved. */
  drop(): void {
    const dropped = this.nextBase;
    this.nextBase = null;
    dropped?.ended(false);
  }

  private saveWith(nextBase: NextBase): void {
    this.drop();
    this.nextBase = nextBase;
    this.group.wake();
  }
}
