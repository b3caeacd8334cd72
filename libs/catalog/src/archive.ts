import { TidelineError, type LogTime, type Offset, type PartitionId } from '#kernel';

export { decodeCursor, encodeCursor, keyDigest, type ArchivePosition } from '#kernel';

/** An expired or evicted entry. It is archived before it leaves the view's memory. */
export interface ArchiveEntry {
  readonly view: string;
  readonly partition: PartitionId;
  readonly key: Uint8Array;
  /** The offset of the record that gave the entry its last value. */
  readonly offset: Offset;
  readonly value: Uint8Array;
  readonly contentType?: string;
  readonly logTime: LogTime;
  readonly expiresAt: LogTime;
  /** True if the entry was evicted while alive. `expiresAt` is then the time of the eviction. */
  readonly evicted: boolean;
}

export interface ArchivedEntry extends ArchiveEntry {
  /** Milliseconds since the Unix epoch, by the clock of the first host that wrote the entry. */
  readonly archivedAt: number;
}

export interface ArchiveQuery {
  readonly view: string;
  /** Default: all partitions. */
  readonly partition?: PartitionId;
  readonly key?: Uint8Array;
  /** Expired at this time or later. */
  readonly from?: LogTime;
  /** Expired before this time. */
  readonly to?: LogTime;
  /** Reverses the order. */
  readonly newestFirst?: boolean;
  /** 1 … ARCHIVE_QUERY_ENTRIES_MAX. */
  readonly limit: number;
  /** The most bytes of keys and values in a page, by default ARCHIVE_QUERY_BYTES_MAX. A page has at least one entry. */
  readonly bytesMax?: number;
  /** The cursor of an earlier page of the same query. */
  readonly cursor?: string;
}

export interface ArchivePage {
  /** The entries in the order in which they expired; then by partition, offset and key. */
  readonly entries: ArchivedEntry[];
  /** Where the next page begins; absent on the last. */
  readonly cursor?: string;
}

/** An entry that the database refuses because of its content. */
export interface RefusedEntry {
  readonly key: Uint8Array;
  readonly offset: Offset;
  /** The message of the database. */
  readonly reason: string;
}

export interface ErasedKey {
  readonly key: Uint8Array;
  readonly offset: Offset;
}

/** How far one host has filled the archive of a partition. */
export interface ArchiveProgress {
  readonly host: string;
  /** The offset of the host's view at that time. */
  readonly offset: Offset;
  /** All entries that were removed before this log time are in the archive, except for those of a gap. */
  readonly archivedUntil: LogTime;
  /** The last loss that the host could not mend: its range of log times, and the wall time at which it was found. */
  readonly gap?: { readonly from: LogTime; readonly until: LogTime; readonly foundAt: number };
}

/** The store that receives expired entries. */
export interface Archive {
  /**
   * Writes the entries durably, and returns how many were new. It is idempotent by view, partition, offset and key, because all hosts of a
   * partition write its expired entries, and a failed write is retried. A failed batch may be written in part. An entry refused for its
   * content is skipped and passed to `refused`, since retrying it would block all others for ever.
   */
  write(entries: readonly ArchiveEntry[], refused?: (entries: readonly RefusedEntry[]) => void): Promise<number>;
  query(query: ArchiveQuery): Promise<ArchivePage>;
  /** The entry of the key that was written last (highest offset). */
  latest(view: string, key: Uint8Array): Promise<ArchivedEntry | undefined>;
  /** Removes all entries of a view, and its progress. An interrupted removal can be repeated. */
  remove(view: string): Promise<void>;
  /**
   * Removes each key's entries below its offset, in all views whose names begin with the prefix. On return, no file of SQLite has their
   * bytes. It can be repeated.
   */
  erase(viewPrefix: string, keys: readonly ErasedKey[]): Promise<void>;
  /** Returns the progress of each host that has noted any. */
  progress(view: string, partition: PartitionId): Promise<ArchiveProgress[]>;
  /** Replaces the host's progress durably, unless that has a later time. */
  noteProgress(view: string, partition: PartitionId, progress: ArchiveProgress): Promise<void>;
}

export const ARCHIVE_QUERY_ENTRIES_MAX = 1000;
/** A page ends early when its keys and values reach this size. */
export const ARCHIVE_QUERY_BYTES_MAX = 16 * 1024 * 1024;

/** Throws `bad-request` for a limit outside 1 … ARCHIVE_QUERY_ENTRIES_MAX. */
export function checkLimit(limit: number): void {
  if (!Number.isInteger(limit) || limit < 1 || limit > ARCHIVE_QUERY_ENTRIES_MAX) {
    throw new TidelineError('bad-request', `limit must be a whole number from 1 to ${ARCHIVE_QUERY_ENTRIES_MAX}`, {
      details: { limit: ARCHIVE_QUERY_ENTRIES_MAX },
    });
  }
}

/** How many entries of these sizes make a page. */
export function pageLength(sizes: readonly number[], bytesMax = ARCHIVE_QUERY_BYTES_MAX): number {
  let bytes = 0;
  for (const [index, size] of sizes.entries()) {
    bytes += size;
    if (bytes > bytesMax) return Math.max(1, index);
  }
  return sizes.length;
}
