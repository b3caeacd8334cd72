import { viewOfStream } from '#kernel';
import { batchChangesCount } from './split-batches.js';
import { batchFirstOffset, batchIsControl, batchLastOffset, batchLogTime } from './record-batch-v1.js';

/**
 * Whether a log's batch at the offset of a view's snapshot was written after that snapshot's state was reached. The state then stems from
 * other records, which the log has lost. `batches` is what the log gives for that offset.
 */
export const isWrittenAfter = (
  batches: Uint8Array,
  { view, offset, logTime }: { readonly view: string; readonly offset: number; readonly logTime: number },
): boolean => {
  // A stream may have a time of its own, and a view that has applied no batch has none.
  if (view.startsWith(viewOfStream('')) || logTime === 0) return false;
  if (batches.length === 0 || batchFirstOffset(batches) > offset) return false;
  // A restore, a salvage and the recovery of a region skip offsets and complete splits with later batches.
  const skips = batchIsControl(batches) && batchLastOffset(batches) > batchFirstOffset(batches);
  return !skips && !batchChangesCount(batches) && batchLogTime(batches) > logTime;
};
