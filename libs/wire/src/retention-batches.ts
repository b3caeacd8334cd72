import { ByteWriter, readU64, type TtlChange } from '#kernel';
import {
  ControlKind,
  batchControlKind,
  batchControlPayload,
  batchIsControl,
  encodeControlBatch,
} from './record-batch-v1.js';

/**
 * The control batches by which every host changes the entries of a compacted topic at the same offset. Appending one twice does no harm.
 *
 *     ChangeTtl       u64 atMs · u64 ttlMs · u64 formerMs (both 0 for none). A view ignores it unless `atMs` is later than that of the last
 *     DeleteEntries   u64 before · u64 from. The entries from the second offset on and below the first are deleted
 */
export interface TtlRecord extends Omit<TtlChange, 'firstMs'> {
  readonly ttlMs: number | null;
}

export const encodeTtlRecord = ({ atMs, ttlMs, formerMs }: TtlRecord): Buffer => {
  const payload = new ByteWriter(24).u64(atMs);
  for (const ms of [ttlMs, formerMs]) payload.u64(ms ?? 0);
  return encodeControlBatch(ControlKind.ChangeTtl, payload.finish(), atMs);
};

export const ttlRecordAt = (batches: Uint8Array, at: number): TtlRecord => {
  const payload = batchControlPayload(batches, at);
  return { atMs: readU64(payload, 0), ttlMs: readU64(payload, 8) || null, formerMs: readU64(payload, 16) || null };
};

export const encodeEntryDeletion = (before: number, from = 0): Buffer =>
  encodeControlBatch(ControlKind.DeleteEntries, new ByteWriter(16).u64(before).u64(from).finish(), 0);

/** Returns the lowest offset of a `DeleteEntries`. Entries below it are records of an ancestor. */
export const deletionStartAt = (batches: Uint8Array, at: number): number =>
  readU64(batchControlPayload(batches, at), 8);

/** Returns the offset of a `DeleteEntries` or a `DeleteBefore`. */
export const deletionOffsetAt = (batches: Uint8Array, at: number): number =>
  readU64(batchControlPayload(batches, at), 0);

export const batchChangesEntries = (batch: Uint8Array): boolean =>
  batchIsControl(batch) &&
  (batchControlKind(batch) === ControlKind.ChangeTtl || batchControlKind(batch) === ControlKind.DeleteEntries);
