import type { Offset } from '#kernel';
import {
  batchCreateTime,
  batchFirstOffset,
  batchGroup,
  batchIsControl,
  batchLastOffset,
  batchLength,
  batchLogTime,
  batchSequence,
  batchSessionHigh,
  batchSessionLow,
  batchTerm,
  decodeRecords,
  encodeBatch,
  stampBatch,
} from '#wire';

/**
 * Removes the records below `from` from the first batch of a run. Records may be deleted up to the middle of a batch, and native clients
 * that read from the beginning take every record that they are sent.
 */
export const batchesFrom = (batches: Buffer, from: Offset): Buffer => {
  if (batches.length === 0 || batchIsControl(batches)) return batches;
  if (batchFirstOffset(batches) >= from || batchLastOffset(batches) < from) return batches;
  const kept = decodeRecords(batches).filter(({ offset }) => offset >= from);
  const session = { low: batchSessionLow(batches), high: batchSessionHigh(batches), sequence: batchSequence(batches) };
  const first = encodeBatch(kept, { createTime: batchCreateTime(batches), session });
  stampBatch(first, {
    firstOffset: from,
    term: batchTerm(batches),
    logTime: batchLogTime(batches),
    group: batchGroup(batches),
  });
  return Buffer.concat([first, batches.subarray(batchLength(batches))]);
};
