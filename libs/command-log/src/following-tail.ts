import { TidelineError, retryDelayMs, toTidelineError, type Offset, type Rng, type Scheduler } from '#kernel';
import { Observable, Subscription } from 'rxjs';
import type { LogReadOptions, TailChunk } from './command-log.js';
import type { LogNode } from './log-node.js';

/** The replicas of one log, for a tail that knows nothing of groups and topics. */
export interface TailSource {
  /** Returns the replicas to read from, best first. A retriable error is retried, and any other error ends the tail. */
  replicas(): readonly LogNode[];
  /** Called once, before the first read. A rejection ends the tail. */
  prepare(): Promise<void>;
  /** Calls the listener when the log closes. Returns a function that removes the listener. */
  onClose(listener: () => void): () => void;
  open(node: LogNode, from: Offset, creditBytes: number): Observable<TailChunk>;
  /** Called before a retry, as a hint to refresh the cluster's description. */
  broken(): void;
  readonly rng: Rng;
  readonly scheduler: Scheduler;
}

/** Returns the log's start if the error says that no record lies between `from` and it, else null. */
export const startAfterControl = ({ details }: TidelineError, from: Offset): Offset | null => {
  const { logStartOffset, trimmedRecordsEnd } = details;
  return typeof trimmedRecordsEnd === 'number' && from >= trimmedRecordsEnd ? (logStartOffset as Offset) : null;
};

/** Records that one replica has removed may still be on another one that is starting. The tail waits this long for it. */
const OTHER_REPLICAS_WAIT_MS = 5_000;

/**
 * A tail that fails over between replicas. It resumes at the next offset of the last delivered chunk, which is exact because all replicas
 * have the same batches. It fails only if no replica can continue: the topic is gone, or every replica that answers within OTHERS_MS_MAX
 * says `offset-out-of-range`.
 * ¶ A new replica is asked only while fewer than `creditBytes` are unreleased. So at most twice `creditBytes` plus one chunk are held,
 * however often the tail moves.
 */
export const followTail = (
  source: TailSource,
  from: Offset,
  creditBytes: number,
  { isForReader = false }: LogReadOptions = {},
): Observable<TailChunk> =>
  new Observable((subscriber) => {
    let position = from;
    let heldBytes = 0;
    let attempt = 0;
    let inner: Subscription | null = null;
    let cancelWait: (() => void) | null = null;
    let waitsForRelease = false;
    let ended = false;
    let forgetClose = (): void => undefined;
    let cancelRejection: (() => void) | null = null;
    /** Replicas that have answered `offset-out-of-range` since the last chunk. */
    const refusedBy = new Set<LogNode>();
    /** Replicas that have failed since the last chunk. They are tried last. */
    const avoided = new Set<LogNode>();

    const stop = (): void => {
      ended = true;
      cancelWait?.();
      cancelRejection?.();
      inner?.unsubscribe();
      forgetClose();
    };

    const retry = (): void => {
      if (ended) return;
      source.broken();
      cancelWait?.();
      cancelWait = source.scheduler.after(retryDelayMs(attempt++, source), () => {
        cancelWait = null;
        connect();
      });
    };

    const fail = (thrown: unknown): void => {
      if (ended) return;
      stop();
      subscriber.error(toTidelineError(thrown));
    };

    const connect = (): void => {
      if (ended) return;
      if (heldBytes >= creditBytes) {
        waitsForRelease = true;
        return;
      }
      let replicas: readonly LogNode[];
      try {
        replicas = source.replicas();
      } catch (thrown) {
        if (toTidelineError(thrown).retriable) retry();
        else fail(thrown);
        return;
      }
      if (replicas.length === 0) {
        retry();
        return;
      }
      let node = replicas.find((replica) => !avoided.has(replica));
      if (node === undefined) {
        avoided.clear();
        node = replicas[0];
      }
      read(node, replicas);
    };

    const read = (node: LogNode, replicas: readonly LogNode[]): void => {
      const onReplicaError = (thrown: unknown): void => {
        inner = null;
        const error = toTidelineError(thrown);
        const start = isForReader ? startAfterControl(error, position) : null;
        if (start !== null) {
          position = start;
          connect();
          return;
        }
        avoided.add(node);
        if (error.code === 'offset-out-of-range') {
          refusedBy.add(node);
          cancelRejection ??= source.scheduler.after(OTHER_REPLICAS_WAIT_MS, () => fail(error));
          if (error.details['isDeleted'] === true || replicas.every((replica) => refusedBy.has(replica))) fail(error);
          else connect();
        } else if (error.retriable || error.code === 'storage-damaged') {
          retry();
        } else {
          fail(error);
        }
      };
      // The source may emit while subscribe() runs, and its callbacks must then find `inner` set.
      const reading = new Subscription();
      inner = reading;
      reading.add(
        source.open(node, position, creditBytes).subscribe({
          next: (chunk) => {
            if (ended) return;
            position = chunk.nextOffset;
            attempt = 0;
            avoided.clear();
            refusedBy.clear();
            cancelRejection?.();
            cancelRejection = null;
            subscriber.next(hold(chunk));
          },
          error: onReplicaError,
          complete: () => {
            inner = null;
            avoided.add(node);
            retry();
          },
        }),
      );
    };

    const hold = (chunk: TailChunk): TailChunk => {
      const { batches, nextOffset, commitOffset } = chunk;
      const bytes = batches.length;
      heldBytes += bytes;
      let released = false;
      return {
        batches,
        nextOffset,
        commitOffset,
        release: () => {
          if (released) return;
          released = true;
          heldBytes -= bytes;
          chunk.release();
          if (waitsForRelease && heldBytes < creditBytes) {
            waitsForRelease = false;
            connect();
          }
        },
      };
    };

    forgetClose = source.onClose(() => fail(new TidelineError('shutting-down', 'the command log is closed')));
    if (ended) forgetClose();
    source.prepare().then(connect, fail);
    return stop;
  });
