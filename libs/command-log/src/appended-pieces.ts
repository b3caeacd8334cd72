import { BATCH_BYTES_MAX, TRANSACTION_BYTES_MAX, TidelineError, type Clock } from '#kernel';

/** The most bytes that all appends together may hold. */
const BYTES_MAX = 2 * (TRANSACTION_BYTES_MAX + BATCH_BYTES_MAX);
/** Pieces are dropped after this much idle time: their sender is gone or has started over. */
const IDLE_MS_MAX = 10_000;

interface Pieces {
  readonly list: Buffer[];
  bytes: number;
  lastAtMs: number;
}

/** Keeps the pieces of long appends until the last piece has arrived. */
export class AppendedPieces {
  private readonly appends = new Map<number, Pieces>();
  private bytes = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {}

  /** @throws TidelineError `overloaded` */
  add(id: number, piece: Buffer): void {
    const nowMs = this.clock.monotonicMs();
    for (const [other, { lastAtMs }] of this.appends) if (lastAtMs + IDLE_MS_MAX < nowMs) this.remove(other);
    if (this.bytes + piece.length > BYTES_MAX) {
      this.remove(id);
      throw new TidelineError('overloaded', `the long transactions on their way to this node fill ${BYTES_MAX} bytes`);
    }
    let pieces = this.appends.get(id);
    if (pieces === undefined) this.appends.set(id, (pieces = { list: [], bytes: 0, lastAtMs: nowMs }));
    pieces.list.push(Buffer.from(piece));
    pieces.bytes += piece.length;
    pieces.lastAtMs = nowMs;
    this.bytes += piece.length;
  }

  /** Removes and concatenates the pieces of an append. @throws TidelineError `overloaded` if they have been dropped */
  take(id: number): Buffer {
    const pieces = this.remove(id);
    if (pieces === null) throw new TidelineError('overloaded', 'the pieces came too slowly to be kept');
    return Buffer.concat(pieces.list);
  }

  private remove(id: number): Pieces | null {
    const pieces = this.appends.get(id);
    if (pieces === undefined) return null;
    this.appends.delete(id);
    this.bytes -= pieces.bytes;
    return pieces;
  }
}
