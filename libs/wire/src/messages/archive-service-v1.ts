import { bool, joined, list, logTime, message, offset, optional, text, type Decoded } from '../codec.js';
import { requestCall } from '../service-call.js';
import { entry } from './entry-v1.js';
import { viewPart } from './snapshot-service-v1.js';

/** The service by which a host of views copies the archive of another one, version 1; on the materializer's port beside view-service-v1.ts. */

const request = message({
  ...viewPart,
  /** A host that has applied less answers `not-ready`, as does one that has not archived yet what left before `until`. */
  applied: offset,
  /** Entries that left at this log time or later, and before `until`. */
  from: logTime,
  until: logTime,
  /** The cursor of the page before, from the same host. */
  cursor: optional(text),
});
export type ArchivedEntriesRequest = Decoded<typeof request>;

/** An entry on its way out of memory, by the archive. `evicted`: while it was alive; `expiresAt` is when. */
const entryToArchive = joined(entry, message({ evicted: bool }));
export type EntryToArchive = Decoded<typeof entryToArchive>;

const page = message({
  /** False while this archive itself is being copied from others. */
  isComplete: bool,
  /** The newest of this host. Who finds it in its own catalog has the same database, and nothing to copy. */
  snapshot: optional(message({ host: text, offset })),
  entries: list(entryToArchive),
  /** Null: there are no more. */
  cursor: optional(text),
});
export type ArchivedEntriesPage = Decoded<typeof page>;

export const archiveServiceV1 = { archivedEntries: requestCall(0x0351, request, page) } as const;
