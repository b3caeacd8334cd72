import { LEVEL_OF } from '#kernel';
import { bool, bytes, joined, list, message, optional, optionalField, text, varint, type Decoded } from '../codec.js';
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

/**
 * The end of a *flush*: every change that a linearizable read would have seen when the flush was asked for has now been sent. A read does
 * not see an expired row, whose removal is reported only later. `hasExpiredRows` says that the view has such rows.
 */
const flushed = message({ hasExpiredRows: bool });
export type Flushed = Decoded<typeof flushed>;

/** The name by which the reader flushes its stream. */
export const streamId = optionalField(LEVEL_OF.liveMoments, 'streamId', text);

/** Asks for a flush. The numbers of a stream's flushes rise from 1, so that a repeated request ends no later flush. */
export const flushRequest = message({ streamId: text, number: varint });
export type FlushRequest = Decoded<typeof flushRequest>;

/** A stream's first item comes at once, and may be empty. It has `flushed` if the stream can be flushed. No later change is missed. */
export const rowChanges = joined(
  message({ changes: list(rowChange) }),
  optionalField(LEVEL_OF.liveMoments, 'flushed', flushed),
);
export type RowChangesItem = Decoded<typeof rowChanges>;

/** Hosts before 0.5.0 do not have this service. */
export const changeServiceV1 = {
  changes: streamCall(
    0x0312,
    joined(message({ view: text, partition: varint, partitions: varint, fields: list(text) }), streamId),
    rowChanges,
  ),
} as const;

/** Estimates the memory of a change. */
export const bytesOfChange = ({ key, before, after }: RowChange): number =>
  key.length + (before?.length ?? 0) + (after?.length ?? 0);
