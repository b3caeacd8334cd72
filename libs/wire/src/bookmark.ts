/**
 * A *bookmark* records, in a partition's log, how far one of the cluster's own writers has got. The writer may run on several nodes at
 * once. Each of its batches moves the bookmark, and the log accepts only the batch that directly follows the current bookmark. So of two
 * nodes that continue from one bookmark, one succeeds. Unlike a session, a bookmark does not expire.
 *
 * The bookmark is in the batch's header, where it looks like an idempotency key but for its sequence:
 *
 *     session      2^51 + the writer's number          sequence     2, 3, 4 …, and 2 again after 2^32 − 1
 *     sessionHigh  2^16 + rank                         createTime   time
 */
import { TidelineError } from '#kernel';
import {
  ControlKind,
  batchControlKind,
  batchCreateTime,
  batchIsControl,
  batchSequence,
  batchSessionHigh,
  batchSessionLow,
  encodeBatch,
  type BatchSession,
  type RecordInput,
} from './record-batch-v1.js';
import { IDEMPOTENCY_HIGH_MIN, isIdempotencyKey } from './session.js';

export interface Bookmark {
  /** Number of the writer's last batch. */
  readonly sequence: number;
  /** The writer's position after that batch. The log only stores it. */
  readonly time: number;
  readonly rank: number;
}

/** The bookmark of a writer that has written nothing. */
export const NO_BOOKMARK: Bookmark = { sequence: 1, time: 0, rank: 0 };

const WRITER_LOW_MIN = 2 ** 51;
const SEQUENCE_MAX = 2 ** 32 - 1;

export const sequenceAfter = ({ sequence }: Bookmark): number =>
  (sequence === SEQUENCE_MAX ? NO_BOOKMARK.sequence : sequence) + 1;

export const batchHasBookmark = (header: Uint8Array): boolean =>
  batchSequence(header) > NO_BOOKMARK.sequence && isIdempotencyKey(batchSessionHigh(header));

/** Whether the batch is of a kind of control batch that the cluster's own writers append, with a bookmark. */
export const batchIsOwnControl = (header: Uint8Array): boolean =>
  batchIsControl(header) &&
  (batchControlKind(header) === ControlKind.Start || batchControlKind(header) === ControlKind.Stream);

export const batchWriter = (header: Uint8Array): number => batchSessionLow(header) - WRITER_LOW_MIN;

export const batchBookmark = (header: Uint8Array): Bookmark => ({
  sequence: batchSequence(header),
  time: batchCreateTime(header),
  rank: batchSessionHigh(header) - IDEMPOTENCY_HIGH_MIN,
});

/** Encodes a batch that moves the writer's bookmark to `to`. `writer` is below 2^51. */
export const encodeBookmarkedBatch = (records: readonly RecordInput[], writer: number, to: Bookmark): Buffer =>
  encodeBatch(records, { createTime: to.time, session: bookmarkSession(writer, to) });

export const bookmarkSession = (writer: number, { rank, sequence }: Bookmark): BatchSession => ({
  low: WRITER_LOW_MIN + writer,
  high: IDEMPOTENCY_HIGH_MIN + rank,
  sequence,
});

/** Returns the refusal of a batch that does not directly follow the bookmark, or null. A repeated batch is refused too. */
export const bookmarkRefusal = (batch: Uint8Array, current: Bookmark): TidelineError | null =>
  batchSequence(batch) === sequenceAfter(current)
    ? null
    : new TidelineError('condition-failed', `the bookmark of writer ${batchWriter(batch)} has moved`);
