import { bool, joined, list, logTime, message, offset, optional, text, type Decoded } from '../codec.js';
import { requestCall } from '../service-call.js';
import { entry } from './entry-v1.js';
import { viewPart } from './snapshot-service-v1.js';

/** The service by which a host of views copies another host's archive, version 1, on the materializer's port. */

const request = message({
  ...viewPart,
  /** A host answers `not-ready` if it has applied less, or has not yet archived all entries removed before `until`. */
  applied: offset,
  /** Selects entries that were removed at this log time or later, and before `until`. */
  from: logTime,
  until: logTime,
  /** The cursor of the previous page from the same host. */
  cursor: optional(text),
});
export type ArchivedEntriesRequest = Decoded<typeof request>;

/** An entry that was removed from memory for the archive. `expiresAt` is the time of its expiry or eviction. */
export const entryToArchive = joined(entry, message({ evicted: bool }));
export type EntryToArchive = Decoded<typeof entryToArchive>;

const page = message({
  /** False while this archive is itself being copied from other hosts. */
  isComplete: bool,
  /** This host's newest snapshot. A caller that finds it in its own catalog shares the database, and has nothing to copy. */
  snapshot: optional(message({ host: text, offset })),
  entries: list(entryToArchive),
  /** Null on the last page. */
  cursor: optional(text),
});
export type ArchivedEntriesPage = Decoded<typeof page>;

export const archiveServiceV1 = { archivedEntries: requestCall(0x0351, request, page) } as const;
