import type { GroupId, LogTime, NodeId, Offset, Term, TermStart } from '#kernel';

/** Term, vote and a commit watermark: one durable record. */
export interface DurableState {
  readonly term: Term;
  readonly vote: NodeId;
  /** Lower bound of the commit offset; may be saved late, is never above what is durable. */
  readonly commit: Offset;
}

/** One unit that becomes durable as a whole or, after a crash, up to a batch boundary. Carried out in the order of the fields. */
export interface PersistRequest {
  /** Replaces the log up to `offset` (Raft snapshot install). Without keepSuffix everything after it goes too. */
  readonly install?: {
    readonly offset: Offset;
    readonly term: Term;
    readonly logTime: LogTime;
    readonly keepSuffix: boolean;
    readonly state: Uint8Array;
  };
  readonly state?: DurableState;
  /** If set, the state's commit offset is durable when the request is done, not at some later time. */
  readonly savesCommit?: boolean;
  /** Cut the log after this offset. */
  readonly truncateAfter?: Offset;
  /** Whole stamped batches, consecutive offsets. Kept by reference until done; not copied. */
  readonly batches: readonly Uint8Array[];
}

/** A state of the log's readers at an offset (sessions, log time, configuration), so that opening need not scan the whole log. */
export interface Checkpoint {
  /** Everything up to here is in the state. */
  readonly offset: Offset;
  readonly term: Term;
  readonly bytes: Buffer;
}

/** A checkpoint to be saved. Its bytes may come in pieces, which must not change until it is saved. */
export interface NewCheckpoint extends Omit<Checkpoint, 'bytes'> {
  readonly bytes: Uint8Array | readonly Uint8Array[];
}

/** A problem that recovery has found. */
export type RecoveryFinding =
  | {
      readonly kind: 'torn-tail';
      readonly file: string;
      readonly position: number;
      readonly fromOffset: Offset;
      readonly bytes: number;
      readonly savedAs: string;
    }
  | { readonly kind: 'index-rebuilt'; readonly file: string }
  /** A segment's header or footer was damaged and could be made again from what surrounds it. */
  | { readonly kind: 'metadata-rebuilt'; readonly file: string; readonly reason: string }
  | {
      readonly kind: 'corruption';
      readonly file: string;
      readonly position: number;
      readonly fromOffset: Offset;
      /** First good offset after the damage. */
      readonly toOffset: Offset;
      readonly reason: string;
    }
  /** The log is behind an end that it once had (log-end.ts), so it is not opened. */
  | { readonly kind: 'older'; readonly file: string; readonly reason: string }
  /** The log may have lost entries that it acknowledged, so it is not opened. */
  | {
      readonly kind: 'loss';
      readonly file: string;
      readonly position: number;
      /** Null if it is not known where the loss begins. */
      readonly fromOffset: Offset | null;
      readonly reason: string;
    };

/**
 * The log of one partition on this node: a folder. One `persist` in flight at a time.
 * Contract suite: partition-log.conformance.ts.
 */
export interface PartitionLog {
  readonly group: GroupId;
  readonly state: DurableState;
  /** Last offset and term no longer in the log; {0, 0} for a whole log. */
  readonly baseOffset: Offset;
  readonly baseTerm: Term;
  /** Last offset written (durable once its persist is done). */
  readonly lastOffset: Offset;
  readonly lastTerm: Term;
  /** Log time of the last batch; of the base when there is none. */
  readonly lastLogTime: LogTime;
  readonly termStarts: readonly TermStart[];
  readonly findings: readonly RecoveryFinding[];
  /** Damaged ranges that must be repaired before this node may vote or ack for them. */
  readonly damaged: readonly { readonly fromOffset: Offset; readonly toOffset: Offset }[];
  readonly segmentCount: number;
  readonly byteLength: number;
  /** Last offset of the oldest segment, which trimming removes next; null while it is the only segment. */
  readonly oldestSegmentEnd: Offset | null;
  /** Log time of the first batch in the newest segment; null while there is none. */
  readonly lastSegmentSince: LogTime | null;

  /** `done(null)`: durable. `done(error)`: the log is unusable from now on and refuses everything; the owner ends the process. */
  persist(request: PersistRequest, done: (error: Error | null) => void): void;
  /**
   * Whole batches from the one that contains `from`, at most `bytesMax` bytes but at least one batch; up to and including offset `to`.
   * Empty when `from` is above the end, or is still being written. Checksums are verified.
   * Errors: `offset-out-of-range` (below the start), `storage-damaged`.
   */
  read(
    request: { readonly from: Offset; readonly to: Offset; readonly bytesMax: number },
    done: (error: Error | null, batches: Buffer) => void,
  ): void;
  /** Offset of the first batch whose log time is ≥ time; lastOffset + 1 when there is none. */
  offsetAtTime(time: LogTime, done: (error: Error | null, offset: Offset) => void): void;
  /**
   * Headers (72 bytes each) of all batches from the one containing `from`, in order; synchronous, used while opening. For a control batch
   * `header` is the whole batch, so that `batchControlKind(header)` works, and `controlPayload` what follows its kind.
   * Damaged batches are passed over. The buffers are only valid during the call.
   */
  scanHeadersSync(from: Offset, visit: (header: Buffer, controlPayload: Buffer | null) => void): void;

  /**
   * The first offset that retention keeps: the start of the oldest segment that has both a batch since `since` and some of the newest
   * `bytes`. A null limit does not apply. Without limits, the log keeps its present start.
   */
  retainedFrom(limits: { readonly since: LogTime | null; readonly bytes: number | null }): Offset;
  /** Seals the newest segment soon, unless it is empty, so that it can be trimmed without further appends. */
  closeSegment(): void;
  /** Removes whole segments that end below `offset`. The base moves to the last batch removed. */
  trimBefore(offset: Offset): void;
  /** Saves a checkpoint and keeps the last two. After an error the log stays usable, and the save can be retried. */
  saveCheckpoint(checkpoint: NewCheckpoint, done: (error: Error | null) => void): void;
  /** The intact checkpoints at or below lastOffset, newest first. */
  readonly checkpoints: readonly Checkpoint[];
  /**
   * Replaces a damaged range, whole, by good batches from a peer; `done` when durable.
   * Errors: `bad-request` (no range begins there, or it is not covered), `malformed-batch`; the log stays usable.
   */
  repair(batches: readonly Uint8Array[], done: (error: Error | null) => void): void;
  /** Closes the log once the operations in flight are done. */
  close(done: () => void): void;
}

/** Settings of a partition log; the defaults suit production. */
export interface PartitionLogOptions {
  /** Largest size of a segment. Those of a log that is kept short are smaller: see segment-appender.ts. */
  readonly segmentBytes: number;
  /** Bytes of zeros preallocated ahead of the data: a segment's first step, and the largest step. 0 disables preallocation. */
  readonly preallocateFirstBytes: number;
  readonly preallocateBytes: number;
  /** Approximate bytes of frames between two index entries. */
  readonly indexIntervalBytes: number;
  /** After an append, commit offset and durable watermark are saved at the latest after this time. */
  readonly watermarkDelayMs: number;
  /** The segments that opening reads in full: the last one, or all. */
  readonly validate: 'tail' | 'all';
}

export const PARTITION_LOG_DEFAULTS: PartitionLogOptions = {
  segmentBytes: 64 * 1024 * 1024,
  preallocateFirstBytes: 128 * 1024,
  preallocateBytes: 4 * 1024 * 1024,
  indexIntervalBytes: 32 * 1024,
  watermarkDelayMs: 1000,
  validate: 'tail',
};
