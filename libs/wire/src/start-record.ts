import { asOffset, keyDigest, type Offset } from '#kernel';
import { NO_BOOKMARK, batchBookmark, bookmarkSession, type Bookmark } from './bookmark.js';
import {
  ControlKind,
  batchControlKind,
  batchControlPayload,
  batchIsControl,
  batchLastOffset,
  batchLength,
  encodeControlBatch,
  setBatchSession,
} from './record-batch-v1.js';

/**
 * A *start record* says at which offset of a partition a version of a projection begins. It is a control batch, so no reader sees it. It
 * moves a bookmark (bookmark.ts), so of two hosts that append one, one succeeds, and the log still knows it when its batch is trimmed.
 *
 *     payload   the version's id, such as totals@2, in UTF-8
 *     writer    2^30 + 30 bits of the id's digest. Raft groups have lower numbers, and publishers higher ones
 *     time      `firstOffset`
 *     rank      from the highest bits: 24 more bits of the digest · 20 bits `partitions` · 2 bits stage · 1 bit `migrates`
 */
export interface StartRecord {
  /** The bookmark's sequence. A later record of a version takes the place of an earlier one. */
  readonly sequence: number;
  readonly stage: StartStage;
  /** The first offset that the version applies. 1 stands for the whole history, which for a child of a split includes its parent's. */
  readonly firstOffset: Offset;
  /** The topic's count of partitions at that offset. */
  readonly partitions: number;
  /** Whether the version begins with the states that its predecessor has before `firstOffset`. */
  readonly migrates: boolean;
}

/**
 * - `named`: the version begins at `firstOffset`.
 * - `here`: it begins directly after this record, which is at `firstOffset` or later. A bookmark does not keep its batch's offset.
 * - `built`: as `named`, and a host has made the version's first states.
 * - `final`: as `built`, and the log is trimmed beyond `firstOffset`. The version is no longer staged, and must not begin again.
 */
const STAGES = ['named', 'here', 'built', 'final'] as const;
export type StartStage = (typeof STAGES)[number];

const WRITER_MIN = 2 ** 30;
const KINDS = 2 * STAGES.length;
const COUNTS = 2 ** 20;

export const startWriterOf = (id: string): number => WRITER_MIN + (keyDigest(Buffer.from(id)).readUInt32LE(0) >>> 2);

const checkOf = (id: string): number => keyDigest(Buffer.from(id)).readUIntLE(4, 3);

export const batchIsStart = (batches: Uint8Array, at = 0): boolean =>
  batchIsControl(batches, at) && batchControlKind(batches, at) === ControlKind.Start;

export const encodeStartRecord = (id: string, record: StartRecord): Buffer => {
  const { sequence, stage, firstOffset, partitions, migrates } = record;
  const rank = (checkOf(id) * COUNTS + partitions) * KINDS + STAGES.indexOf(stage) * 2 + Number(migrates);
  const batch = encodeControlBatch(ControlKind.Start, Buffer.from(id), firstOffset);
  setBatchSession(batch, bookmarkSession(startWriterOf(id), { sequence, time: firstOffset, rank }));
  return batch;
};

/** Whether the bookmark of this id's writer was moved for another id, which has the same writer by chance. */
export const isStartOfOther = (id: string, { sequence, rank }: Bookmark): boolean =>
  sequence !== NO_BOOKMARK.sequence && Math.floor(rank / KINDS / COUNTS) !== checkOf(id);

/** Returns the last start record that the bookmark stands for, or null if there is none. */
export const startRecordOf = ({ sequence, time, rank }: Bookmark): StartRecord | null =>
  sequence === NO_BOOKMARK.sequence
    ? null
    : {
        sequence,
        stage: STAGES[(rank % KINDS) >> 1],
        firstOffset: asOffset(time),
        partitions: Math.floor(rank / KINDS) % COUNTS,
        migrates: rank % 2 === 1,
      };

/** Returns the batch as a start record of this version, with its exact first offset. Returns null for any other batch. */
export const startRecordAt = (batches: Buffer, at: number, id: string): StartRecord | null => {
  if (!batchIsStart(batches, at) || Buffer.from(batchControlPayload(batches, at)).toString() !== id) return null;
  const batch = batches.subarray(at, at + batchLength(batches, at));
  const record = startRecordOf(batchBookmark(batch))!;
  return record.stage === 'here'
    ? { ...record, stage: 'named', firstOffset: asOffset(batchLastOffset(batch) + 1) }
    : record;
};
