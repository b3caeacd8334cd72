import type { Offset } from '#kernel';
import type { OffsetRange } from './offset-set.js';
import { DEL_IF, GUARD, PUT_IF, RULE_CHANGE, encodeOp } from './op-v1.js';
import {
  BATCH_HEADER_BYTES,
  RecordAttribute,
  batchFirstOffset,
  batchIsContinued,
  batchIsControl,
  batchLastOffset,
  batchLength,
  forEachBatch,
  type LogRecord,
} from './record-batch-v1.js';
import { RecordCursor } from './record-cursor.js';

/*
 * The log holds what was asked, and only a topic's map view knows whether a condition held. This file finds the records that depend on a
 * condition, without decoding the others.
 */
const CONDITION_OPS = [PUT_IF, DEL_IF, GUARD, RULE_CHANGE] as const;
export type ConditionOp = (typeof CONDITION_OPS)[number];

/** The bytes that each of these ops begins with: its version and its name. */
const HEADS = CONDITION_OPS.map((name) => encodeOp(name, []).subarray(0, -1));

/** Returns the name of the op in `bytes` from `start` to `end`, if it concerns conditions. */
export const conditionOpAt = (bytes: Uint8Array, start: number, end: number): ConditionOp | null => {
  for (let i = 0; i < HEADS.length; i++) {
    const head = HEADS[i];
    if (head.length > end - start) continue;
    let same = 0;
    while (same < head.length && bytes[start + same] === head[same]) same++;
    if (same === head.length) return CONDITION_OPS[i];
  }
  return null;
};

/** Whether any record of the batch has an op. It reads only the length and the attributes of each record. */
export const hasOps = (batches: Buffer, at: number): boolean => {
  const end = at + batchLength(batches, at);
  for (let next = at + BATCH_HEADER_BYTES; next < end;) {
    let length = 0;
    for (let scale = 1; next < end; scale *= 128) {
      const byte = batches[next++];
      length += (byte & 0x7f) * scale;
      if (byte < 0x80) break;
    }
    if ((batches[next] & RecordAttribute.Op) !== 0) return true;
    next += length;
  }
  return false;
};

const cursor = new RecordCursor();
const NO_BYTES = Buffer.alloc(0);

const hasConditions = (batches: Buffer, at: number): boolean => {
  if (!hasOps(batches, at)) return false;
  try {
    cursor.reset(batches, at);
    while (cursor.next()) if (conditionOpAt(batches, cursor.opStart, cursor.opEnd) !== null) return true;
  } catch {
    // Records after one that does not parse have no effect, and the batch's reader meets the same error.
  } finally {
    cursor.bytes = NO_BYTES;
  }
  return false;
};

/** Whether the outcome of some record of the batch is not in the log. `follows` is true if the batch before it is continued. */
export const isConditional = (batches: Buffer, at: number, follows: boolean): boolean =>
  !batchIsControl(batches, at) && (follows || batchIsContinued(batches, at) || hasConditions(batches, at));

export interface ConditionalBatches {
  /** The offsets from the first conditional batch to the last, or null if there is none. */
  readonly range: OffsetRange | null;
  /** Whether the next batch of the log continues a transaction. */
  readonly isContinued: boolean;
}

/** Examines a run of whole batches. `follows` is true if the batch before them is continued. */
export const conditionalBatches = (batches: Buffer, follows: boolean): ConditionalBatches => {
  let from: Offset | null = null;
  let range: OffsetRange | null = null;
  let isContinued = follows;
  forEachBatch(batches, (at) => {
    if (isConditional(batches, at, isContinued))
      range = { from: (from ??= batchFirstOffset(batches, at)), to: batchLastOffset(batches, at) };
    isContinued = batchIsContinued(batches, at);
  });
  return { range, isContinued };
};

/** Returns a conditional put or delete as the plain record with the same effect, and any other record as it is. */
export const withoutCondition = <Record extends Partial<Pick<LogRecord, 'op' | 'value'>>>(record: Record): Record => {
  const { op } = record;
  const name = op && conditionOpAt(op, 0, op.length);
  if (name === PUT_IF) return { ...record, op: undefined };
  return name === DEL_IF ? { ...record, op: undefined, value: null } : record;
};

/** Returns a record that a reader was given as an ordinary event, unless the outcome of its condition is unknown. */
export const asEvent = <Record extends LogRecord>(record: Record): Record =>
  record.outcome === 'unknown' ? record : withoutCondition(record);
