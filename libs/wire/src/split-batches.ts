import { ByteWriter, partitionOf, readU32, recentSplits, type Layout } from '#kernel';
import { conditionOpAt } from './conditional-records.js';
import { GUARD, decodeGuard, decodeOp } from './op-v1.js';
import {
  ControlKind,
  batchControlKind,
  batchControlPayload,
  batchCreateTime,
  batchIsControl,
  batchLength,
  batchPayloadCrc,
  batchRecordCount,
  batchSequence,
  batchSessionHigh,
  batchSessionLow,
  encodeControlBatch,
  forEachBatch,
  setBatchSession,
  type RecordInput,
} from './record-batch-v1.js';
import { RecordCursor } from './record-cursor.js';

/**
 * The control batches of a split (libs/kernel lineage.ts), since level 5. Their payloads:
 *
 *     Fence      u32 old count · u32 new count    in a parent. Later records are placed by the new count
 *     Birth      u32 old count · u32 new count    in a child. It ends after the parent's fence, and is stamped no earlier
 *                · u8 1, since level 9            the time since the fence is lost for the child's receipts (outage-records.ts)
 *     Forwarded  u32 payloadCrc of a batch        in place of a producer's batch whose records went to the partitions of their keys. It has
 *                                                 that batch's session and number of offsets, so the producer's sequence advances
 */
export interface SplitCounts {
  readonly from: number;
  readonly to: number;
}

const isKind = (batches: Uint8Array, at: number, kind: ControlKind): boolean =>
  batchIsControl(batches, at) && batchControlKind(batches, at) === kind;

export const batchIsFence = (batches: Uint8Array, at = 0): boolean => isKind(batches, at, ControlKind.Fence);

export const batchIsForwarded = (batch: Uint8Array): boolean => isKind(batch, 0, ControlKind.Forwarded);

/** Whether the batch is a fence or a birth. */
export const batchChangesCount = (batch: Uint8Array): boolean =>
  batchIsFence(batch) || isKind(batch, 0, ControlKind.Birth);

export const encodeCounts = ({ from, to }: SplitCounts): Buffer => new ByteWriter(8).u32(from).u32(to).finish();

export const encodeBirth = (counts: SplitCounts, { losesTime }: { readonly losesTime: boolean }): Buffer =>
  Buffer.concat([encodeCounts(counts), Buffer.from(losesTime ? [1] : [])]);

export const birthLosesTime = (batch: Uint8Array): boolean =>
  isKind(batch, 0, ControlKind.Birth) && batchControlPayload(batch)[8] === 1;

/** Returns the counts of a fence or a birth. */
export const batchCounts = (batches: Uint8Array, at = 0): SplitCounts => {
  const payload = batchControlPayload(batches, at);
  return { from: readU32(payload, 0), to: readU32(payload, 4) };
};

/** Returns the new count of the last fence in a run of batches, or 0 if it has none. */
export const fencedCountIn = (batches: Uint8Array): number => {
  let count = 0;
  forEachBatch(batches, (at) => {
    if (batchIsFence(batches, at)) count = batchCounts(batches, at).to;
  });
  return count;
};

export const encodeForwarded = (batch: Uint8Array): Buffer => {
  const payload = new ByteWriter(4).u32(batchPayloadCrc(batch)).finish();
  const marker = encodeControlBatch(ControlKind.Forwarded, payload, batchCreateTime(batch), batchRecordCount(batch));
  setBatchSession(marker, {
    low: batchSessionLow(batch),
    high: batchSessionHigh(batch),
    sequence: batchSequence(batch),
  });
  return marker;
};

/** Returns the checksum by which a retry of the batch is recognised. */
export const batchIdentity = (batch: Uint8Array): number =>
  batchIsForwarded(batch) ? readU32(batchControlPayload(batch), 0) : batchPayloadCrc(batch);

/** Returns the keys that a record writes or that its conditions read. */
export const keysOfRecord = ({ key, op }: Pick<RecordInput, 'key' | 'op'>): Uint8Array[] => {
  const keys = key ? [key] : [];
  if (op === undefined || conditionOpAt(op, 0, op.length) !== GUARD) return keys;
  try {
    return [...keys, ...decodeGuard(decodeOp(op).args).conditions.map((condition) => condition.key)];
  } catch {
    // An unreadable guard has no effect in any partition.
    return keys;
  }
};

/**
 * Whether a writer has put keys into this partition of a split topic that belong in another one. Where writers choose partitions, that is
 * so only for a while, and if all keys follow an earlier count. @throws TidelineError `malformed-batch`
 */
export const hasMisplacedKeys = (batches: Uint8Array, topic: Layout, partition: number, nowMs: number): boolean => {
  const hasKeyOutside = (count: number): boolean => {
    const cursor = new RecordCursor();
    for (let at = 0; at < batches.length; at += batchLength(batches, at)) {
      for (cursor.reset(batches, at); cursor.next();) {
        const { bytes, keyStart, keyEnd, opStart, opEnd } = cursor;
        if (keyStart >= 0 && partitionOf(bytes, count, keyStart, keyEnd) !== partition) return true;
        if (opStart < 0 || conditionOpAt(bytes, opStart, opEnd) !== GUARD) continue;
        if (keysOfRecord(cursor.toInput()).some((key) => partitionOf(key, count) !== partition)) return true;
      }
    }
    return false;
  };
  const keys = topic.splits?.at(-1)?.keys;
  if (keys === 'hashed') return hasKeyOutside(topic.partitions);
  if (keys !== 'free') return false;
  return recentSplits(topic, nowMs).some(({ from }) => !hasKeyOutside(from)) && hasKeyOutside(topic.partitions);
};
