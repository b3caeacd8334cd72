/**
 * The marks by which the intake of PostgreSQL tells derived views which positions of the bound partitions are one state of the database.
 *
 *     orders/0   … | batch, unsealed |                 | seal: needs lines/0 at 7 | batch |
 *     lines/0    … | batch, unsealed | batch, unsealed | seal: needs orders/0 at 3 |
 *
 * A partition is *unsealed* while the rank of the intake's bookmark (bookmark.ts) has `UNSEALED_RANK` added. It then has a part of a
 * transaction or of a table's copy, or lacks changes. A *seal* is a control batch of streams (stream-batches.ts) that takes this flag away.
 * The payloads of the two forms are:
 *
 *     6  seal         needs (needs.ts): the ends of the bound partitions that have changed since this partition's last seal
 *     7  first copy   nothing more. The table has never been copied, so no earlier position was a state of the database either
 *
 * From level 9 on, the rank also has `LACKING_RANK` added while the topic lacks rows that the intake has left out. Views take that flag from
 * each seal, so one with `onError: 'halt'` halts at exactly the state that lacks a row, on every host.
 */
import { ByteReader, ByteWriter, type Needs } from '#kernel';
import { batchBookmark, batchHasBookmark, batchWriter, type Bookmark } from './bookmark.js';
import { readNeeds, writeNeeds } from './needs.js';
import { batchControlPayload } from './record-batch-v1.js';
import { StreamForm, encodeStreamBatch, streamFormAt } from './stream-batches.js';

/** A bound topic has no other writer with a low number, and no partition has this group. */
export const POSTGRES_WRITER = 0;
/** The intake's own ranks are twice a position in PostgreSQL's log, which reaches 2^50 only after a petabyte. */
export const LACKING_RANK = 2 ** 51;
export const UNSEALED_RANK = 2 ** 52;

export const isLackingRank = (rank: number): boolean => rank % UNSEALED_RANK >= LACKING_RANK;

export const encodeSeal = (needs: Needs, to: Bookmark): Buffer =>
  encodeStreamBatch(writeNeeds(new ByteWriter(64).u8(StreamForm.Seal), needs).finish(), POSTGRES_WRITER, to);

export const encodeFirstCopy = (to: Bookmark): Buffer =>
  encodeStreamBatch(Uint8Array.of(StreamForm.FirstCopy), POSTGRES_WRITER, to);

export const batchIsFirstCopy = (batch: Uint8Array): boolean => streamFormAt(batch) === StreamForm.FirstCopy;

/** Returns null if the batch is no seal. */
export const needsOfSeal = (batch: Uint8Array): Needs | null =>
  streamFormAt(batch) === StreamForm.Seal ? readNeeds(new ByteReader(batchControlPayload(batch).subarray(1))) : null;

/** Returns the rank, without the flags, of a batch that leaves its partition unsealed, and null for any other batch. */
export const unsealedRankOf = (batch: Uint8Array): number | null => {
  if (!batchHasBookmark(batch) || batchWriter(batch) !== POSTGRES_WRITER) return null;
  const { rank } = batchBookmark(batch);
  return rank < UNSEALED_RANK ? null : rank % LACKING_RANK;
};
