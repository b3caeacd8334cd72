import { asOffset, type Offset } from '#kernel';
import { BatchParts } from './batch-parts.js';
import { asEvent, hasOps } from './conditional-records.js';
import type { Effect } from './messages/view-service-v1.js';
import { decodeOp } from './op-v1.js';
import {
  batchFirstOffset,
  batchIsControl,
  batchLastOffset,
  forEachBatch,
  type LogRecord,
  type RecordHeader,
  type RecordInput,
} from './record-batch-v1.js';
import { decodeRecords } from './record-cursor.js';

/* The log holds commands, and a reader that builds a table needs their results. This file replaces commands by plain records. */

/** The header that names the command whose result a record has. */
export const OP_HEADER = 'tideline-op';
/** The header that names the type of a collection. Its record has an empty value. */
export const DATA_TYPE_HEADER = 'tideline-data-type';
const CONTENT_TYPE_HEADER = 'content-type';

/** Returns the headers of a record, with those that describe the entry which it made. `op` is null for a plain record. */
export const headersWithEffect = (
  headers: readonly RecordHeader[],
  { contentType, dataType }: Omit<Effect, 'value'>,
  op: string | null,
): readonly RecordHeader[] => {
  const header = (name: string, value: string | null): RecordHeader[] =>
    value === null ? [] : [{ name, value: Buffer.from(value) }];
  const kept = op === null ? headers : headers.filter(({ name }) => name !== CONTENT_TYPE_HEADER);
  return [
    ...(kept.some(({ name }) => name === CONTENT_TYPE_HEADER) ? [] : header(CONTENT_TYPE_HEADER, contentType)),
    ...kept,
    ...header(OP_HEADER, op),
    ...header(DATA_TYPE_HEADER, dataType),
  ];
};

/** Returns the name of an op, which is empty if the op does not parse. */
export const opNameOf = (op: Uint8Array): string => {
  try {
    return decodeOp(op).name;
  } catch {
    return '';
  }
};

/** A record with a key whose effect only the view knows. */
export interface Command {
  readonly offset: Offset;
  readonly key: Buffer;
}

const isCommand = (record: LogRecord): record is LogRecord & Command =>
  record.key !== null && asEvent(record).op !== undefined;

/** Returns the first commands from an offset on, in batches whose rejected writes are left out already. */
export const commandsOf = (batches: Buffer, from: Offset, max: number): Command[] => {
  const commands: Command[] = [];
  forEachBatch(batches, (at) => {
    if (commands.length >= max || batchIsControl(batches, at) || !hasOps(batches, at)) return;
    for (const record of decodeRecords(batches, at))
      if (record.offset >= from && isCommand(record)) commands.push({ offset: record.offset, key: record.key });
  });
  return commands.slice(0, max);
};

/**
 * Returns batches that take the same offsets, up to `below`. A command has become a plain record with its effect, or is left out if the map
 * has no effect for its offset.
 */
export const batchesWithEffects = (
  batches: Buffer,
  effects: ReadonlyMap<number, Effect | null>,
  below: Offset,
): Buffer => {
  const made: Buffer[] = [];
  forEachBatch(batches, (at, length) => {
    const batch = batches.subarray(at, at + length);
    if (batchFirstOffset(batch) >= below) return;
    if (batchIsControl(batch) || !hasOps(batch, 0)) return void made.push(batch);
    const parts = BatchParts.replacing(batch, made);
    for (const record of decodeRecords(batch)) {
      const shown = record.offset < below && shownRecord(record, effects.get(record.offset) ?? null);
      if (shown) parts.add(record.offset, shown);
    }
    parts.skipTo(asOffset(Math.min(below, batchLastOffset(batch) + 1)));
  });
  return Buffer.concat(made);
};

const shownRecord = (record: LogRecord, effect: Effect | null): RecordInput | null => {
  if (!isCommand(record)) return asEvent(record);
  if (effect === null) return null;
  const headers = headersWithEffect(record.headers, effect, opNameOf(record.op!));
  return { ...record, op: undefined, value: effect.value, headers };
};
