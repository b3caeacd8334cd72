import { TidelineError, toTidelineError } from '#kernel';
import { SnapshotReader, cutCollections, type MapViewOptions, type ViewState } from '#maps';

/** Bytes of one read. Other work runs between two reads. */
const READ_BYTES = 512 * 1024;
const READS_AT_ONCE = 2;
/** More reads are in flight to a remote host, to hide the round trips. */
const REMOTE_READS_AT_ONCE = 16;

/** Random access to a snapshot's bytes, in a local file or on another host. */
export interface SnapshotBytes {
  /** The name in logs and errors. */
  readonly name: string;
  readonly bytes: number;
  /** The snapshot is on another host. */
  readonly isRemote?: boolean;
  /** Reads exactly `length` bytes. */
  read(position: number, length: number): Promise<Buffer>;
  close(): void;
}

/** A caller that waits for the view. */
export interface LoadRequest {
  readonly cancelled: boolean;
  /** Reports the fraction of the snapshot read so far, 0 … 1. */
  read(part: number): void;
}

/** Returns the state of a snapshot. @throws (rejects) TidelineError `storage-damaged` | `unsupported-version` | `shutting-down` when cancelled */
export const loadSnapshot = async (
  from: SnapshotBytes,
  options: MapViewOptions,
  request?: LoadRequest,
): Promise<ViewState> => {
  const reader = new SnapshotReader(options);
  const waiting: Promise<Buffer | TidelineError>[] = [];
  let asked = 0;
  const readAhead = (): void => {
    if (asked >= from.bytes) return;
    const length = Math.min(READ_BYTES, from.bytes - asked);
    // The error becomes a value, because a rejection that is not awaited yet would be unhandled.
    waiting.push(from.read(asked, length).catch(toTidelineError));
    asked += length;
  };
  const readsAtOnce = from.isRemote === true ? REMOTE_READS_AT_ONCE : READS_AT_ONCE;
  for (let n = 0; n < readsAtOnce; n++) readAhead();
  for (let done = 0, next = waiting.shift(); next !== undefined; next = waiting.shift()) {
    const piece = await next;
    if (request?.cancelled === true) throw new TidelineError('shutting-down', 'the snapshot is not wanted any more');
    if (!Buffer.isBuffer(piece)) throw piece;
    readAhead();
    reader.push(piece);
    done += piece.length;
    request?.read(done / from.bytes);
  }
  const state = reader.finish();
  // Reads are the only pauses of a load.
  for (const steps = cutCollections(state, reader.hugeKeys); !steps.next().done;) await from.read(0, 1);
  return state;
};
