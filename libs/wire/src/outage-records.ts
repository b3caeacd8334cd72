/**
 * A leader notes in its log that the partition could not take writes, so that streams do not count that time against producers. The note is
 * the payload of its term's noop, or of a time record. It needs LEVEL_OF.healthyTime.
 *
 *     varint retryMs · varint lastedMs
 */
import { ByteReader, ByteWriter } from '#kernel';
import { ControlKind, batchControlKind, batchControlPayload, batchIsControl } from './record-batch-v1.js';

export interface OutageRecord {
  /** The time that producers need from here on to repeat the appends which the outage has held up. */
  readonly retryMs: number;
  /** How long ago the outage began. With 0 it may have begun right after the batch before. */
  readonly lastedMs: number;
}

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

export const encodeOutage = ({ retryMs, lastedMs }: OutageRecord): Uint8Array =>
  new ByteWriter(16).varint(retryMs).varint(lastedMs).finish();

/** Returns the outage that ends with this batch, or null. The keys of a split's child have had no partition until its birth. */
export const outageIn = (batch: Buffer): OutageRecord | null => {
  const kind = batchIsControl(batch) ? batchControlKind(batch) : null;
  if (kind === ControlKind.Birth) return { retryMs: RETRY_MS_AFTER.stall, lastedMs: 0 };
  if (kind !== ControlKind.Noop && kind !== ControlKind.TimeRecord) return null;
  const payload = batchControlPayload(batch);
  if (payload.length === 0) return kind === ControlKind.Noop ? { retryMs: RETRY_MS_AFTER.restart, lastedMs: 0 } : null;
  const reader = new ByteReader(payload);
  return { retryMs: reader.varint(), lastedMs: reader.varint() };
};
