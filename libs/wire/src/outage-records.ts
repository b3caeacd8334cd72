/**
 * A leader notes in its log that the partition could not take writes, so that streams do not count that time against producers. The note is
 * the payload of its term's noop, or of a time record. It needs LEVEL_OF.healthyTime.
 *
 *     varint retryMs · varint lastedMs · since LEVEL_OF.lostTime, optionally: varint lostMs
 *
 * With `lostMs` the note also declares log time as *lost*. Such time ages no idempotency key, producer, answer or receipt.
 */
import { ByteReader, ByteWriter } from '#kernel';
import { ControlKind, batchControlKind, batchControlPayload, batchIsControl, batchLogTime } from './record-batch-v1.js';
import { birthLosesTime } from './split-batches.js';

export interface OutageRecord {
  /** The time that producers need from here on to repeat the appends which the outage has held up. */
  readonly retryMs: number;
  /** How long ago the outage began. With 0 it may have begun right after the batch before. */
  readonly lastedMs: number;
  /** The log time that is lost, or ALL_SINCE_LAST_BATCH. */
  readonly lostMs?: number | undefined;
}

/** The `lostMs` of a leader that does not know when the outage began. */
export const ALL_SINCE_LAST_BATCH = 0;

/** Producers notice each kind of outage in another way, so their next attempt comes after another time. */
export const RETRY_MS_AFTER = {
  /** The old leader has refused the append, and clients pause for at most 100 ms between two attempts. */
  handover: 200,
  /** The leader has stood still or could not commit. The appends wait in its connections, which stayed open. */
  stall: 1_000,
  /** The leader's connections were closed. A client avoids that node for up to two seconds, and then connects again. */
  restart: 3_000,
  /** The leader has fallen silent. A client waits four seconds for it, and the next gateway may try it for three more. */
  silence: 8_000,
} as const;

export const encodeOutage = ({ retryMs, lastedMs, lostMs }: OutageRecord): Uint8Array => {
  const writer = new ByteWriter(24).varint(retryMs).varint(lastedMs);
  return (lostMs === undefined ? writer : writer.varint(lostMs)).finish();
};

/** Returns the outage that ends with this batch, or null. The keys of a split's child have had no partition until its birth. */
export const outageIn = (batch: Uint8Array): OutageRecord | null => {
  const kind = batchIsControl(batch) ? batchControlKind(batch) : null;
  if (kind === ControlKind.Birth) return { retryMs: RETRY_MS_AFTER.stall, lastedMs: 0 };
  if (kind !== ControlKind.Noop && kind !== ControlKind.TimeRecord) return null;
  const payload = batchControlPayload(batch);
  if (payload.length === 0) return kind === ControlKind.Noop ? { retryMs: RETRY_MS_AFTER.restart, lastedMs: 0 } : null;
  const reader = new ByteReader(payload);
  const outage = { retryMs: reader.varint(), lastedMs: reader.varint() };
  return reader.remaining === 0 ? outage : { ...outage, lostMs: reader.varint() };
};

/** Returns the log time that a batch declares as lost, in ms. `lastLogTime` is that of the batch before, or 0 if there is none. */
export const lostMsIn = (batch: Uint8Array, lastLogTime: number): number => {
  if (!batchIsControl(batch) || lastLogTime === 0) return 0;
  const lostMs = birthLosesTime(batch) ? ALL_SINCE_LAST_BATCH : outageIn(batch)?.lostMs;
  return lostMs === ALL_SINCE_LAST_BATCH ? Math.max(0, batchLogTime(batch) - lastLogTime) : (lostMs ?? 0);
};
