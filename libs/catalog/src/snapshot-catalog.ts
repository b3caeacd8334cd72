import type { LogTime, Offset, PartitionId, Term } from '#kernel';

/** The slot of a snapshot that holds all slots of its partition in one file. */
export const ALL_SLOTS = -1;

/** The partition of a view whose state a snapshot holds. */
export interface SnapshotSlot {
  readonly view: string;
  readonly partition: PartitionId;
  /** 0 … 255, or ALL_SLOTS. */
  readonly slot: number;
}

/** A snapshot is identified by its slot, host and offset: a host takes at most one of a slot at an offset. */
export interface SnapshotId extends SnapshotSlot {
  /** The materializer whose disk the file is on. */
  readonly host: string;
  readonly offset: Offset;
}

export interface SnapshotEntry extends SnapshotId {
  readonly term: Term;
  readonly logTime: LogTime;
  /** Digest of the state, as text; equal on all hosts at equal offsets. */
  readonly digest: string;
  readonly bytes: number;
  /** Where the file is on its host. */
  readonly path: string;
  /** Milliseconds since the Unix epoch, by the host's clock. */
  readonly createdAt: number;
  /** Whether the file was read back whole after it was written, and has not been found damaged since. */
  readonly verified: boolean;
  /** The file's own table of where each slot is and what it holds, for a snapshot of ALL_SLOTS; else empty. */
  readonly slotTable: Buffer;
  /** Entries removed before this log time were in the host's archive when the snapshot was taken. Null: the view has no archive. */
  readonly archivedUntil: LogTime | null;
  /** True if some entries removed after `archivedUntil` were only in other hosts' archives. */
  readonly archiveIncomplete: boolean;
}

export interface SnapshotFilter {
  readonly view?: string;
  readonly partition?: PartitionId;
  readonly slot?: number;
  readonly host?: string;
}

/**
 * The list of snapshots and their locations. An entry is added after its file is durable and removed before the file is deleted, so that a
 * starting host never looks for a missing file.
 */
export interface SnapshotCatalog {
  /** An entry of the same id is replaced. */
  add(entry: SnapshotEntry): Promise<void>;
  /** The verified snapshot of the highest offset; on `host` only, if given. Undefined if there is none. */
  newest(slot: SnapshotSlot & { readonly host?: string }): Promise<SnapshotEntry | undefined>;
  /** Ordered by view, partition, slot, offset (newest first), host. At most SNAPSHOTS_LISTED_MAX. */
  list(filter?: SnapshotFilter): Promise<SnapshotEntry[]>;
  /** Sets `verified`. Returns whether the entry exists. */
  mark(id: SnapshotId, verified: boolean): Promise<boolean>;
  /** Returns whether there was such an entry. */
  remove(id: SnapshotId): Promise<boolean>;
  /**
   * Takes all but the `count` newest verified snapshots of a slot on a host out of the catalog, and returns them so
   * that their files can be deleted. Unverified ones older than the newest verified go too; younger ones stay.
   */
  keepNewest(slot: SnapshotSlot & { readonly host: string }, count: number): Promise<SnapshotEntry[]>;
}

export const SNAPSHOTS_LISTED_MAX = 10_000;

/** Returns the snapshots that `keepNewest` removes from those of a slot on one host, newest first. */
export function superseded(newestFirst: readonly SnapshotEntry[], count: number): SnapshotEntry[] {
  let verified = 0;
  const gone: SnapshotEntry[] = [];
  for (const entry of newestFirst) {
    if (entry.verified && verified < count) verified++;
    else if (entry.verified || verified > 0) gone.push(entry);
  }
  return gone;
}
