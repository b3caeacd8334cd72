import { TidelineError, asOffset, isHiddenKey, type Offset } from '#kernel';
import { BatchParts } from './batch-parts.js';
import { conditionOpAt, isConditional, withoutCondition } from './conditional-records.js';
import type { OffsetSet } from './offset-set.js';
import { GUARD, RULE_CHANGE, decodeGuard, decodeOp } from './op-v1.js';
import {
  OUTCOME_HEADER,
  batchFirstOffset,
  batchIsContinued,
  batchLastOffset,
  forEachBatch,
  type RecordInput,
  type RecordOutcome,
} from './record-batch-v1.js';
import { RecordCursor } from './record-cursor.js';

/** A map view's decisions about the writes in a range of offsets. */
export interface Outcomes {
  readonly rejected: Pick<OffsetSet, 'has'>;
  /** The outcomes up to this offset are not known; 0: all are. */
  readonly unknownThrough: number;
}

/**
 * - `accepted`: without guards, rejected records and the records of hidden keys, which always follow a guard.
 * - `events`: the same, and conditional puts and deletes become plain ones.
 * - `history`: as `accepted`, but with every conditional put and delete, marked as in `raw`.
 * - `raw`: every record, with its outcome in the header OUTCOME_HEADER if it was written under a condition.
 */
export type RecordForm = 'accepted' | 'events' | 'history' | 'raw';

/**
 * Returns the batches that a reader gets in place of a run of whole batches. They take the same offsets: a control batch, which readers of
 * every release skip, stands for records that are left out. `follows` is true if the batch before the run is continued.
 */
export const batchesWithOutcomes = (
  batches: Buffer,
  outcomes: Outcomes,
  { form, follows, after = 0 }: { readonly form: RecordForm; readonly follows: boolean; readonly after?: number },
): Buffer[] => {
  const made: Buffer[] = [];
  let wasContinued = follows;
  forEachBatch(batches, (at, length) => {
    const batch = batches.subarray(at, at + length);
    const isLong = wasContinued || batchIsContinued(batch);
    if (batchFirstOffset(batch) <= after || !isConditional(batch, 0, wasContinued)) made.push(batch);
    else rewrite(batch, { outcomes, form, isLong }, made);
    wasContinued = batchIsContinued(batch);
  });
  return made;
};

interface Rewriting {
  readonly outcomes: Outcomes;
  readonly form: RecordForm;
  /** The batch is part of a transaction of several batches, whose guard may be in an earlier one. */
  readonly isLong: boolean;
}

const rewrite = (batch: Buffer, { outcomes, form, isLong }: Rewriting, made: Buffer[]): void => {
  const parts = BatchParts.replacing(batch, made);
  const cursor = new RecordCursor();
  let guardedThrough = isLong ? Infinity : 0;
  try {
    for (cursor.reset(batch); cursor.next();) {
      const { offset } = cursor;
      const op = conditionOpAt(batch, cursor.opStart, cursor.opEnd);
      if (op === GUARD) guardedThrough = Math.max(guardedThrough, offset + guardedBy(cursor.op!));
      if (form !== 'raw' && cursor.keyStart >= 0 && isHiddenKey(batch, cursor.keyStart, cursor.keyEnd)) continue;
      const isWrite = op !== GUARD && op !== RULE_CHANGE;
      const outcome = isWrite && (op !== null || offset <= guardedThrough) ? outcomeAt(offset, outcomes) : null;
      const isShown = form === 'raw' || (form === 'history' && isWrite && op !== null);
      if (!isShown && (!isWrite || outcome === 'rejected')) continue;
      const record = form === 'events' ? withoutCondition(cursor.toInput()) : cursor.toInput();
      const isMarked = outcome === 'unknown' || (outcome !== null && isShown);
      parts.add(offset, isMarked ? marked(record, outcome) : record);
    }
  } catch (error) {
    // Records after one that does not parse have no effect in any view, so they are left out.
    if (!(error instanceof TidelineError)) throw error;
  }
  parts.skipTo(asOffset(batchLastOffset(batch) + 1));
};

const outcomeAt = (offset: Offset, { rejected, unknownThrough }: Outcomes): RecordOutcome =>
  offset <= unknownThrough ? 'unknown' : rejected.has(offset) ? 'rejected' : 'applied';

const marked = (record: RecordInput, outcome: RecordOutcome): RecordInput => ({
  ...record,
  headers: [...(record.headers ?? []), { name: OUTCOME_HEADER, value: Buffer.from(outcome) }],
});

/** An unreadable guard cancels all that follows it, as in the view. */
const guardedBy = (op: Buffer): number => {
  try {
    return decodeGuard(decodeOp(op).args).records;
  } catch {
    return Infinity;
  }
};
