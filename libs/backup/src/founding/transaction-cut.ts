import type { GroupId, TransactionMarker } from '#kernel';
import {
  ControlKind,
  MARK_WRITER,
  batchFirstOffset,
  batchHasBookmark,
  batchIsMarker,
  batchIsTransactional,
  batchLogTime,
  batchMarker,
  batchSourceTime,
  batchWriter,
  emptyBatchFor,
} from '#wire';
import { itemsOf, type BackupFolder } from '../format/backup-files.js';
import type { BackedUpLog, LogFile } from '../format/manifest-v1.js';

/** Returns the offset of the write to the groups topic that the batch commits, or 0 if it is no commit marker. */
export const decisionOf = (batch: Uint8Array): number => {
  const marker = batchIsMarker(batch) ? batchMarker(batch) : null;
  return marker?.step === 'commit' ? marker.decision : 0;
};

/**
 * Keeps transactions across partitions whole in a restore. Those that were decided up to one offset of the groups topic stay, and all later
 * ones are left open, so that they are aborted.
 *
 *     __groups   … | decision 7 | end       decision 9 is left out
 *     orders/0   … | records 7 | records 9 ‖ commit 9 | commit 7 | …      the log ends at ‖, and gets commit 7 again
 *
 * A marker is appended after its decision, and a decision after its records. So whatever follows a late marker has happened after the end of
 * the groups, and nothing that they have refers to it. That needs no agreement of clocks.
 */
export class TransactionCut {
  /** The highest decision among the commit markers of each file, up to the wanted time. */
  private readonly decisions = new Map<LogFile, number>();
  /** The offset of the first late marker of each log that has one. */
  private readonly ends = new Map<BackedUpLog, number>();
  /** The earliest log time of a late marker. */
  private lateTime = Infinity;
  private lastDecision = 0;
  /** The commit markers that are left out of each log, although their transactions stay. */
  readonly owed = new Map<GroupId, TransactionMarker[]>();
  /** The highest decision whose marker has a log time up to `settledTime`. */
  settledDecision = 0;

  /** Whatever has happened by `settledTime` is in the wanted part of its log. */
  constructor(
    private readonly folder: BackupFolder,
    private readonly settledTime: number,
  ) {}

  /** Notes a batch from before the wanted time. Returns whether the cut depends on it or may change it, so that it cannot be written yet. */
  note(file: LogFile, batch: Buffer): boolean {
    const decision = decisionOf(batch);
    if (decision === 0) return batchIsTransactional(batch) || batchSourceTime(batch) !== null;
    this.decisions.set(file, Math.max(decision, this.decisions.get(file) ?? 0));
    if (batchLogTime(batch) <= this.settledTime) this.settledDecision = Math.max(this.settledDecision, decision);
    return true;
  }

  hasCommits({ batches }: BackedUpLog): boolean {
    return batches.some((file) => this.decisions.has(file));
  }

  /** Finds where the noted logs end. Resolves with those whose snapshots or bases are beyond that already, which stay as they are. */
  async settle(logs: readonly BackedUpLog[], lastDecision: number): Promise<BackedUpLog[]> {
    this.lastDecision = lastDecision;
    const uncut: BackedUpLog[] = [];
    for (const log of logs) {
      const file = log.batches.find((each) => (this.decisions.get(each) ?? 0) > lastDecision);
      if (file === undefined) continue;
      for await (const batches of itemsOf(this.folder, file)) {
        const marker = batches.find((batch) => decisionOf(batch) > lastDecision);
        if (marker === undefined) continue;
        if (batchFirstOffset(marker) <= fixedEndOf(log)) uncut.push(log);
        else {
          this.ends.set(log, batchFirstOffset(marker));
          this.lateTime = Math.min(this.lateTime, batchLogTime(marker));
        }
        break;
      }
    }
    return uncut;
  }

  /** Whether the batch is at or after the log's first late marker. */
  isPastEnd(log: BackedUpLog, batch: Buffer): boolean {
    return batchFirstOffset(batch) >= (this.ends.get(log) ?? Infinity);
  }

  /** Notes a batch that is left out, after `settle`. */
  noteDropped({ group }: BackedUpLog, batch: Buffer): void {
    const decision = decisionOf(batch);
    if (decision === 0 || decision > this.lastDecision) return;
    if (!this.owed.has(group)) this.owed.set(group, []);
    this.owed.get(group)!.push(batchMarker(batch));
  }

  /**
   * Returns a function that gives what the log gets for each of its batches, in their order. What a stream has sent since the first late
   * marker may stem from that transaction. So it gives way to empty batches, and the stream sends again what its sources still have.
   */
  replacerFor(log: BackedUpLog): (batch: Buffer) => Buffer {
    const fixedEnd = fixedEndOf(log);
    const writers = new Set<number>();
    return (batch) => {
      if (batchLogTime(batch) < this.lateTime || batchFirstOffset(batch) <= fixedEnd) return batch;
      // A mark after such a batch would say that its records have arrived.
      if (batchSourceTime(batch) !== null) writers.add(batchWriter(batch)).add(MARK_WRITER);
      const isReplaced = batchHasBookmark(batch) && writers.has(batchWriter(batch));
      return isReplaced ? emptyBatchFor(ControlKind.TimeRecord, batch) : batch;
    };
  }
}

/** The offset up to which a log cannot be changed, because its base or a snapshot stands for it. */
const fixedEndOf = ({ base, snapshots }: BackedUpLog): number =>
  Math.max(base?.offset ?? 0, ...snapshots.map(({ offset }) => offset));
