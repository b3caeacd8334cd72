/**
 * The control batches by which streams keep their time. They continue the forms of stream-batches.ts, and need LEVEL_OF.streamTime.
 *
 *     3  time note   in a source   the stream's name. The bookmark's time is the stream time that is reached at least, and its rank is
 *                                  4 if the stream has begun with the rule of 0.4.0, plus the number of its mode
 *     4  mark        in a target   varint least delay · varint greatest delay. The bookmark's time is `before`. It takes two offsets, so that
 *                                  a stream which halts within it has an offset of its own
 *     5  send times  in a target   u64 time and u64 rank of the bookmark of the writer's next batch · varint count · for each record of that
 *                                  batch, the difference from the send time before it, as a zigzag varint. The writer's position stays
 */
import { ByteReader, ByteWriter } from '#kernel';
import { NO_BOOKMARK, batchBookmark, type Bookmark } from './bookmark.js';
import { batchControlPayload, batchRecordCount } from './record-batch-v1.js';
import { StreamForm, encodeStreamBatch, streamFormAt, streamPayloadOf, streamWriterOf } from './stream-batches.js';

/**
 * - `history`: the time is the greatest timestamp so far.
 * - `live`: the time is the log time.
 * - `marks`: streams write the topic, and marks tell the time.
 */
const MODES = ['history', 'live', 'marks'] as const;
export type TimeMode = (typeof MODES)[number];
const AFTER_FIRST_RULE = 4;
const MARK_OFFSETS = 2;

export interface TimeNote {
  readonly mode: TimeMode;
  readonly time: number;
  /** Whether the stream goes by log time, as in 0.4.0, up to its first note in this partition. */
  readonly followsFirstRule: boolean;
}

/** The least and the greatest time that earlier streams let pass between a record's timestamp and its sending. */
export interface Delays {
  readonly minMs: number;
  readonly maxMs: number;
}

export interface Mark {
  /** All records that streams have sent before this time have arrived. A later mark may say less than an earlier one. */
  readonly before: number;
  readonly delays: Delays;
}

type Place = Omit<Bookmark, 'sequence'>;

/** A stream's name begins with `stream.`, so no stream has this writer. */
export const MARK_WRITER = streamWriterOf('marks');

export const timeWriterOf = (stream: string): number => streamWriterOf(stream, 'time');

export const encodeTimeNote = (stream: string, note: TimeNote, sequence: number): Buffer => {
  const rank = MODES.indexOf(note.mode) + (note.followsFirstRule ? AFTER_FIRST_RULE : 0);
  const payload = streamPayloadOf(StreamForm.TimeNote, stream).finish();
  return encodeStreamBatch(payload, timeWriterOf(stream), { sequence, time: note.time, rank });
};

/** Returns the note that the bookmark of `timeWriterOf` stands for, or null if there is none. */
export const timeNoteOf = ({ sequence, time, rank }: Bookmark): TimeNote | null =>
  sequence === NO_BOOKMARK.sequence
    ? null
    : { mode: MODES[rank % AFTER_FIRST_RULE], time, followsFirstRule: rank >= AFTER_FIRST_RULE };

const readerOf = (batch: Buffer): ByteReader => new ByteReader(batchControlPayload(batch), 1);

/** Returns null unless the batch is a time note of this stream. */
export const timeNoteIn = (batch: Buffer, stream: string): TimeNote | null =>
  streamFormAt(batch) === StreamForm.TimeNote && readerOf(batch).string() === stream
    ? timeNoteOf(batchBookmark(batch))
    : null;

export const encodeMark = ({ before, delays }: Mark, sequence: number): Buffer => {
  const payload = new ByteWriter(32).u8(StreamForm.Mark).varint(delays.minMs).varint(delays.maxMs).finish();
  return encodeStreamBatch(payload, MARK_WRITER, { sequence, time: before, rank: 0 }, MARK_OFFSETS);
};

/** Returns null unless the batch is a mark. */
export const markIn = (batch: Buffer): Mark | null => {
  if (streamFormAt(batch) !== StreamForm.Mark) return null;
  const reader = readerOf(batch);
  return { before: batchBookmark(batch).time, delays: { minMs: reader.varint(), maxMs: reader.varint() } };
};

/** Encodes the send times of the batch that is to move the writer's bookmark from `from` to `to`. */
export const encodeSendTimes = (
  times: readonly number[],
  writer: number,
  { from, to }: { readonly from: Bookmark; readonly to: Place },
): Buffer => {
  const payload = new ByteWriter(32 + 2 * times.length);
  payload.u8(StreamForm.SendTimes).u64(to.time).u64(to.rank).varint(times.length);
  let last = 0;
  for (const time of times) {
    payload.varint(time >= last ? 2 * (time - last) : 2 * (last - time) - 1);
    last = time;
  }
  return encodeStreamBatch(payload.finish(), writer, from);
};

/** Returns a copy of the payload if the batch has send times, and otherwise null. */
export const sendTimesIn = (batch: Buffer): Buffer | null =>
  streamFormAt(batch) === StreamForm.SendTimes ? Buffer.from(batchControlPayload(batch)) : null;

/** Returns the send time of each record of the batch, or null if the payload was meant for another batch. */
export const decodeSendTimes = (payload: Buffer, batch: Buffer): number[] | null => {
  const reader = new ByteReader(payload, 1);
  const [{ time, rank }, length] = [batchBookmark(batch), batchRecordCount(batch)];
  if (reader.u64() !== time || reader.u64() !== rank || reader.varint() !== length) return null;
  const times: number[] = [];
  for (let last = 0; times.length < length; times.push(last)) {
    const step = reader.varint();
    last += step % 2 === 0 ? step / 2 : -(step + 1) / 2;
  }
  return times;
};
