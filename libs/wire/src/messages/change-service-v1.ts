import { bytes, list, message, optional, text, varint, type Decoded } from '../codec.js';
import { streamCall } from '../service-call.js';

/** The changes of a view's rows, for live queries, version 1. */

/**
 * A row before and after a change: null if there is none, and otherwise a JSON object of only the fields that the reader has named. The
 * text is empty if the fields are unknown.
 */
const rowChange = message({ key: bytes, before: optional(text), after: optional(text) });
export type RowChange = Decoded<typeof rowChange>;

/** The most fields that one stream names. */
export const CHANGE_FIELDS_MAX = 64;

/** A stream's first item comes at once, and may be empty. No later change is missed. */
export const rowChanges = list(rowChange);

/** Hosts before 0.5.0 do not have this service. */
export const changeServiceV1 = {
  changes: streamCall(
    0x0312,
    message({ view: text, partition: varint, partitions: varint, fields: list(text) }),
    rowChanges,
  ),
} as const;

/** Estimates the memory of a change. */
export const bytesOfChange = ({ key, before, after }: RowChange): number =>
  key.length + (before?.length ?? 0) + (after?.length ?? 0);
