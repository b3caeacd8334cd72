/**
 * The control batches by which streams keep their time. They continue the forms of stream-batches.ts, and need LEVEL_OF.streamTime.
 *
 *     3  time note   in a source   the stream's name · varint settings, if it changes them. The bookmark's time is a time that the producers
 *                                  have reached. Its rank is the number of the mode, plus 4 if the stream has begun with the rule of 0.4.0,
 *                                  plus 8 × the settings with which it has begun
 *     4  mark        in a target   varint least delay · varint greatest delay. The bookmark's time is `before`. It takes two offsets, so that
 *                                  a stream which halts within it has an offset of its own
 *     5  send times  in a target   u64 time and u64 rank of the bookmark of the writer's next batch · varint count · for each record of that
 *                                  batch, the difference from the send time before it, as a zigzag varint. The writer's position stays
 *
 * Settings need LEVEL_OF.healthyTime. They are one number: 1, plus 2 to 32 for the FLAGS, plus 64 × `delayMs`. From
 * LEVEL_OF.eventTimes on, 2^38 is added for `knowsFastClocks`.
 */
import { ByteReader, ByteWriter } from '#kernel';
import { NO_BOOKMARK, batchBookmark, type Bookmark } from './bookmark.js';
import { batchControlPayload, batchRecordCount } from './record-batch-v1.js';
import { StreamForm, encodeStreamBatch, streamFormAt, streamPayloadOf, streamWriterOf } from './stream-batches.js';

/**
 * - `history`: the producers have reached the greatest timestamp so far.
 * - `live`: they have reached the log time.
 * - `marks`: streams write the topic, and marks tell the time.
 */
const MODES = ['history', 'live', 'marks'] as const;
export type TimeMode = (typeof MODES)[number];
const AFTER_FIRST_RULE = 4;
const MARK_OFFSETS = 2;

/** The facts of the declarations on which a stream's time depends. They are in the log, so that hosts with other declarations agree. */
export interface TimeSettings {
  /** The `delayMs` of the source, or 0. It is 0 too if Kafka's intake applies it. */
  readonly delayMs: number;
  /** Whether all first topics before the stream declare `delayMs`. */
  readonly isExact: boolean;
  /** Whether a user's function in an earlier stream may have chosen the timestamps, so that they say nothing about lateness. */
  readonly isRestamped: boolean;
  /** Whether the source follows PostgreSQL. */
  readonly followsCommits: boolean;
  /** Whether the stream has a state, or leads to one. */
  readonly reachesState: boolean;
  /** Whether the source is declared with values, and not with events. */
  readonly hasValues: boolean;
  /** Set if only another key confirms a leap in time, and an event is late when the stream replaces its timestamp. 0.6.0 did neither. */
  readonly knowsFastClocks?: true;
}

const FLAGS = ['isExact', 'isRestamped', 'followsCommits', 'reachesState', 'hasValues'] as const;
const PER_DELAY_MS = 2 << FLAGS.length;
const KNOWS_FAST_CLOCKS = PER_DELAY_MS * 2 ** 32;
const PER_SETTINGS = 8;

/** Returns 0 for no settings. */
export const packedSettings = (settings: TimeSettings | undefined): number =>
  settings === undefined
    ? 0
    : FLAGS.reduce((sum, flag, i) => sum + (settings[flag] ? 2 << i : 0), 1 + PER_DELAY_MS * settings.delayMs) +
      (settings.knowsFastClocks ? KNOWS_FAST_CLOCKS : 0);

const settingsOf = (packed: number): TimeSettings | undefined => {
  if (packed === 0) return undefined;
  const [isExact, isRestamped, followsCommits, reachesState, hasValues] = FLAGS.map(
    (_, i) => (packed & (2 << i)) !== 0,
  );
  const delayMs = Math.floor((packed % KNOWS_FAST_CLOCKS) / PER_DELAY_MS);
  const settings = { delayMs, isExact, isRestamped, followsCommits, reachesState, hasValues };
  return packed < KNOWS_FAST_CLOCKS ? settings : { ...settings, knowsFastClocks: true };
};

export interface TimeNote {
  readonly mode: TimeMode;
  readonly time: number;
  /** Whether the stream goes by log time, as in 0.4.0, up to its first note in this partition. */
  readonly followsFirstRule: boolean;
  /** The settings for the log before the stream's first note. They are absent if the stream has begun before 0.6.0. */
  readonly firstSettings?: TimeSettings | undefined;
  /** The settings from this note on. They are absent if it changes none. */
  readonly settings?: TimeSettings | undefined;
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
  const beginning = (note.followsFirstRule ? AFTER_FIRST_RULE : 0) + PER_SETTINGS * packedSettings(note.firstSettings);
  const rank = MODES.indexOf(note.mode) + beginning;
  const payload = streamPayloadOf(StreamForm.TimeNote, stream);
  if (note.settings !== undefined) payload.varint(packedSettings(note.settings));
  return encodeStreamBatch(payload.finish(), timeWriterOf(stream), { sequence, time: note.time, rank });
};

/** Returns the note that the bookmark of `timeWriterOf` stands for, or null if there is none. */
export const timeNoteOf = ({ sequence, time, rank }: Bookmark): TimeNote | null =>
  sequence === NO_BOOKMARK.sequence
    ? null
    : {
        mode: MODES[rank % AFTER_FIRST_RULE],
        time,
        followsFirstRule: rank % PER_SETTINGS >= AFTER_FIRST_RULE,
        firstSettings: settingsOf(Math.floor(rank / PER_SETTINGS)),
      };

const readerOf = (batch: Buffer): ByteReader => new ByteReader(batchControlPayload(batch), 1);

/** Returns null unless the batch is a time note of this stream. */
export const timeNoteIn = (batch: Buffer, stream: string): TimeNote | null => {
  const reader = streamFormAt(batch) === StreamForm.TimeNote ? readerOf(batch) : null;
  if (reader?.string() !== stream) return null;
  return { ...timeNoteOf(batchBookmark(batch))!, settings: settingsOf(reader.remaining > 0 ? reader.varint() : 0) };
};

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
