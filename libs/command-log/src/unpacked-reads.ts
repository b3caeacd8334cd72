import { asOffset, type GroupId } from '#kernel';
import {
  batchIsPacked,
  batchLastOffset,
  batchLength,
  forEachBatch,
  unpackBatch,
  unpackedLength,
  type FetchResult,
} from '#wire';
import { Observable } from 'rxjs';
import type { LogPage, TailChunk } from './command-log.js';

/* Logs may store batches packed, and their readers get them plain. Limits of pages and credits of tails count the plain bytes. */

/** A tail unpacks about this much at a time. */
const PIECE_BYTES = 256 * 1024;
const REMEMBERED_MAX = 10_000;

const hasPacked = (batches: Buffer): boolean => {
  let found = false;
  forEachBatch(batches, (at) => {
    found ||= batchIsPacked(batches, at);
  });
  return found;
};

/** Unpacks the first batches that fit, at least one. `taken` is their length as they were stored. */
const unpackFirst = (
  stored: Buffer,
  bytesMax: number,
): Pick<FetchResult, 'batches' | 'nextOffset'> & { readonly taken: number } => {
  const plain: Buffer[] = [];
  let [taken, bytes] = [0, 0];
  do {
    bytes += unpackedLength(stored, taken);
    plain.push(unpackBatch(stored.subarray(taken, (taken += batchLength(stored, taken)))));
  } while (taken < stored.length && bytes + unpackedLength(stored, taken) <= bytesMax);
  const batches = plain.length === 1 ? plain[0] : Buffer.concat(plain);
  return { batches, nextOffset: asOffset(batchLastOffset(plain.at(-1)!) + 1), taken };
};

/** Unpacks pages. It remembers how much each log's last page grew, so that the next read takes no more from the disk than fits. */
export class PageUnpacker {
  private readonly storedShares = new Map<GroupId, number>();

  storedBytesFor(group: GroupId, maxBytes: number): number {
    return Math.ceil(maxBytes * (this.storedShares.get(group) ?? 1));
  }

  /** The page may get shorter. @throws TidelineError `storage-damaged` */
  unpack(group: GroupId, page: FetchResult, maxBytes: number): LogPage {
    if (!hasPacked(page.batches)) {
      this.storedShares.delete(group);
      return page;
    }
    const { taken, ...first } = unpackFirst(page.batches, maxBytes);
    if (this.storedShares.size >= REMEMBERED_MAX) this.storedShares.clear();
    this.storedShares.set(group, taken / first.batches.length);
    return { ...page, ...first, wasPacked: true };
  }
}

/** Unpacks a tail piece by piece, while fewer than `creditBytes` of the pieces are unreleased. */
export const unpackedTail = (chunks: Observable<TailChunk>, creditBytes: number): Observable<TailChunk> =>
  new Observable((subscriber) => {
    const waiting: TailChunk[] = [];
    /** Bytes of the first waiting chunk that are handed on. */
    let at = 0;
    let heldBytes = 0;
    let isHandingOn = false;
    const nextPiece = (): TailChunk => {
      const [chunk] = waiting;
      if (at === 0 && !hasPacked(chunk.batches)) return waiting.shift()!;
      const { batches, nextOffset, taken } = unpackFirst(chunk.batches.subarray(at), PIECE_BYTES);
      const isLast = (at += taken) === chunk.batches.length;
      if (isLast) {
        waiting.shift();
        at = 0;
      }
      let bytes = batches.length;
      heldBytes += bytes;
      const release = (): void => {
        if (bytes === 0) return;
        heldBytes -= bytes;
        bytes = 0;
        if (isLast) chunk.release();
        handOn();
      };
      return { batches, nextOffset, commitOffset: chunk.commitOffset, release };
    };
    const handOn = (): void => {
      if (isHandingOn) return;
      isHandingOn = true;
      try {
        while (waiting.length > 0 && heldBytes < creditBytes && !subscriber.closed) subscriber.next(nextPiece());
      } catch (error) {
        subscriber.error(error);
      }
      isHandingOn = false;
    };
    return chunks.subscribe({
      next: (chunk) => {
        waiting.push(chunk);
        handOn();
      },
      error: (error: unknown) => subscriber.error(error),
      complete: () => subscriber.complete(),
    });
  });
