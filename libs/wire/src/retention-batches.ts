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
 *     DeleteEntries   u64 offset. The entries below it are deleted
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

export const encodeEntryDeletion = (before: number): Buffer =>
  encodeControlBatch(ControlKind.DeleteEntries, new ByteWriter(8).u64(before).finish(), 0);

/** Returns the offset of a `DeleteEntries` or a `DeleteBefore`. */
export const deletionOffsetAt = (batches: Uint8Array, at: number): number =>
  readU64(batchControlPayload(batches, at), 0);

export const batchChangesEntries = (batch: Uint8Array): boolean =>
  batchIsControl(batch) &&
  (batchControlKind(batch) === ControlKind.ChangeTtl || batchControlKind(batch) === ControlKind.DeleteEntries);
