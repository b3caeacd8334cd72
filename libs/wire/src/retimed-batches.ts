/**
 * Rewrites stored batches for a reset of log time (libs/kernel time-reset.ts). A batch has times in three places: its log time, the time of
 * its bookmark (bookmark.ts), and the send times that it announces (time-batches.ts). The timestamps of records are data, and stay.
 */
import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, writeU32, writeU64, type TimeReset } from '#kernel';
import { batchHasBookmark } from './bookmark.js';
import { unpackBatch } from './packed-batch.js';
import {
  BATCH_HEADER_BYTES,
  RecordAttribute,
  batchControlKind,
  batchCreateTime,
  batchIsControl,
  batchLogTime,
  headerCrcOf,
} from './record-batch-v1.js';
import { StreamForm, streamFormAt } from './stream-batches.js';
import { sendTimesIn } from './time-batches.js';

/** No writer's time is further ahead of log time than this. */
const AHEAD_MS_MAX = 3_600_000;

const zigzag = (n: number): number => (n >= 0 ? 2 * n : -2 * n - 1);
const unzigzag = (n: number): number => (n % 2 === 0 ? n / 2 : -(n + 1) / 2);

/** The reset, and the last offset of the log that it is applied to. */
export interface RetimedLog {
  readonly reset: TimeReset;
  readonly lastOffset: number;
}

/**
 * Returns the new `time` of a bookmark. It is a time of the writer's source, which may or may not be ahead. A bookmark that is too early would
 * make its writer repeat records, so a time that has passed stays.
 */
export const retimedBookmarkTime = (time: number, { reset, lastOffset }: RetimedLog): number => {
  // Some writers keep an offset or a hash there.
  const isTime = time > lastOffset + 1 && time <= reset.end + AHEAD_MS_MAX;
  return isTime ? reset.foreignTimeOf(time) : time;
};

/** Returns the payload of a batch of send times with its new times. */
export const retimedSendTimes = (payload: Buffer, { streamTimeOf, foreignTimeOf }: TimeReset): Buffer => {
  const reader = new ByteReader(payload);
  const out = new ByteWriter(payload.length).u8(reader.u8()).u64(foreignTimeOf(reader.u64())).u64(reader.u64());
  out.varint(reader.varint());
  for (let time = 0; reader.remaining > 0;) {
    const before = streamTimeOf(time);
    time += unzigzag(reader.varint());
    out.varint(zigzag(streamTimeOf(time) - before));
  }
  return out.finish();
};

const retimedCreateTime = (batch: Buffer, log: RetimedLog): number => {
  const time = batchCreateTime(batch);
  const form = streamFormAt(batch);
  if (form === StreamForm.Mark || form === StreamForm.TimeNote) return log.reset.streamTimeOf(time);
  return batchHasBookmark(batch) ? retimedBookmarkTime(time, log) : time;
};

/** Returns a copy of one whole batch with its new times. */
export const retimedBatch = (batch: Buffer, log: RetimedLog): Buffer => {
  const oldTime = batchCreateTime(batch);
  const createTime = retimedCreateTime(batch, log);
  const sendTimes = sendTimesIn(batch);
  let copy: Buffer;
  if (sendTimes !== null)
    copy = withPayload(
      batch,
      Buffer.concat([Buffer.of(batchControlKind(batch)), retimedSendTimes(sendTimes, log.reset)]),
    );
  else if (createTime === oldTime || batchIsControl(batch)) copy = Buffer.from(batch);
  else copy = withLongerDeltas(unpackBatch(batch), oldTime - createTime);
  writeU64(copy, 32, log.reset.logTimeOf(batchLogTime(batch)));
  writeU64(copy, 64, createTime);
  writeU32(copy, 8, headerCrcOf(copy, 0));
  return copy;
};

/** A bookmark's time is also the batch's create time, from which the records' timestamps count. So they must count further. */
const withLongerDeltas = (batch: Buffer, addedMs: number): Buffer => {
  const records = new ByteReader(batch, BATCH_HEADER_BYTES);
  const out = new ByteWriter(batch.length);
  const head = new ByteWriter(16);
  while (records.remaining > 0) {
    const record = new ByteReader(records.lengthPrefixed());
    const attributes = record.u8();
    head.position = 0;
    head.u8(attributes);
    if (attributes & RecordAttribute.Timestamp) head.varint(zigzag(unzigzag(record.varint()) + addedMs));
    out
      .varint(head.position + record.remaining)
      .bytes(head.finish())
      .bytes(record.rest());
  }
  return withPayload(batch, out.finish());
};

/** The caller computes the header's checksum. */
const withPayload = (batch: Buffer, payload: Buffer): Buffer => {
  const copy = Buffer.concat([batch.subarray(0, BATCH_HEADER_BYTES), payload]);
  writeU32(copy, 0, copy.length);
  writeU32(copy, 12, crc32(payload));
  return copy;
};
