import { TidelineError, formatByteSize } from '#kernel';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';

/** Less than this never waits, so that small requests are served whatever the large ones do. */
export const SMALL_BYTES_MAX = 64 * 1024;
/** The least that `share` grants. */
const SHARE_BYTES_MIN = 256 * 1024;
/** The time between two measurements while a request waits, and otherwise while any memory is in use. */
const MEASURE_MS = { waiting: 10, inUse: 250 };
/** A holder whose bytes have not gone down for this long has stalled. */
const STALLED_MS = 2_000;
/** Holders that have not stalled are dropped when they hold this multiple of the budget. */
const CEILING = 1.5;
/** Once a request has waited this long, the newest go first, so that a client is not stuck behind another's flood of requests. */
export const FAIR_WAIT_MS = 1_000;

/** A connection, call or stream that holds memory for as long as its client takes. */
export interface MemoryHolder {
  /** Bytes of requests that are still arriving or not answered yet. */
  readonly requestBytes?: number;
  /** Returns the bytes that wait for the client to read them. Buffers that holders share are counted once, by means of `seen`. */
  answerBytes(seen: Set<ArrayBufferLike>): number;
  /** Ends the connection, call or stream, and so frees its memory. */
  drop(error: TidelineError): void;
}

export interface Reservation {
  readonly bytes: number;
  /** Ends the reservation. `keptBytes` go on to a holder. Further calls do nothing. */
  release(keptBytes?: number): void;
  /** Replaces the reservation, without waiting, by one of the size that the work has turned out to have. */
  resized(bytes: number): Reservation;
}

interface Waiter {
  /** Takes the memory and resolves the waiter's promise, or returns false if there is no room. */
  readonly tryGrant: () => boolean;
  readonly refuse: (error: TidelineError) => void;
  readonly sinceMs: number;
}

interface Held {
  bytes: number;
  stalledMs: number;
}

export interface RequestMemoryParts {
  readonly limits: Pick<GatewayLimits, 'requestMemory' | 'readTimeoutMs'>;
  readonly time: GatewayTime;
  /** Logs that clients were dropped. */
  readonly warn?: ((line: string) => void) | undefined;
}

/**
 * The one budget of memory for requests in flight at all doors: `--request-memory`.
 *
 *     holders' requests   up to a quarter     arriving-requests.ts stops reading large ones beyond that
 *     reservations        up to a half        work whose size is known beforehand, such as unpacking
 *     holders' answers    the rest
 *
 * Holders do not report every change. Bytes are *noted* when they are made, and the holders are summed up only from time to time, so a
 * request costs one addition. A request without room waits, and is refused after the request timeout. Meanwhile the holders that have
 * stalled are dropped, the largest first, so a client that does not read delays the others by seconds at most.
 */
export class RequestMemory {
  readonly bytesMax: number;
  private readonly holders = new Map<MemoryHolder, Held>();
  private waiters: Waiter[] = [];
  private measuredBytes = 0;
  private notedBytes = 0;
  private reservedBytes = 0;
  private measuredAtMs = 0;
  private next: { readonly inMs: number; readonly cancel: () => void } | null = null;

  constructor(private readonly parts: RequestMemoryParts) {
    this.bytesMax = parts.limits.requestMemory;
  }

  /** The bytes in use, as far as they are known. */
  get bytes(): number {
    return this.measuredBytes + this.notedBytes + this.reservedBytes;
  }

  /** Counts the holder's bytes until the returned function is called. */
  track(holder: MemoryHolder): () => void {
    this.holders.set(holder, { bytes: 0, stalledMs: 0 });
    return () => this.holders.delete(holder);
  }

  /** Counts bytes that a holder has already, or will have at the end of this turn of the event loop. */
  note(bytes: number): void {
    this.notedBytes += bytes;
    // One turn can multiply a message by thousands of subscribers.
    if (this.notedBytes > CEILING * this.bytesMax) this.measure();
    else this.measureIn(this.notedBytes > this.bytesMax / 4 ? 0 : MEASURE_MS.inUse);
  }

  /** Notes the bytes of an answer if there is room for it. */
  admits(bytes: number): boolean {
    if (bytes > SMALL_BYTES_MAX && !this.hasRoomFor(bytes)) return false;
    this.note(bytes);
    return true;
  }

  /**
   * Resolves with the result of a read for which there is room. A result without room is let go, and read again when there is.
   * @throws (rejects) TidelineError `overloaded`
   */
  async answer<Result>(read: () => Promise<Result>, bytesOf: (result: Result) => number): Promise<Result> {
    let result: Result | null = await read();
    const bytes = bytesOf(result);
    if (this.admits(bytes)) return result;
    result = null;
    return this.during(await this.reserve(bytes), read, bytesOf);
  }

  /** Runs the work within the reservation, and notes the bytes of its result in its place. */
  async during<Result>(
    reservation: Reservation,
    work: () => Promise<Result>,
    bytesOf: (result: Result) => number,
  ): Promise<Result> {
    try {
      const result = await work();
      reservation.release(bytesOf(result));
      return result;
    } finally {
      reservation.release();
    }
  }

  /** @throws (rejects) TidelineError `overloaded` */
  reserve(bytes: number): Promise<Reservation> {
    return this.whenRoom(() => bytes);
  }

  /** Reserves up to `bytesMax` for a read that can make do with less. @throws (rejects) TidelineError `overloaded` */
  share(bytesMax: number): Promise<Reservation> {
    return this.whenRoom(() => Math.min(bytesMax, Math.max(SHARE_BYTES_MIN, (this.bytesMax - this.bytes) >> 2)));
  }

  /** Returns the error of a request or client for which the budget has no room. */
  error(what: string): TidelineError {
    const message = `${what}: requests in flight fill their memory of ${formatByteSize(this.bytesMax)} (--request-memory)`;
    return new TidelineError('overloaded', message, { details: { option: 'request-memory', limit: this.bytesMax } });
  }

  close(): void {
    this.next?.cancel();
    for (const { refuse } of this.waiters.splice(0))
      refuse(new TidelineError('shutting-down', 'the gateway is stopping'));
  }

  /** A request counts with a quarter of the budget at most, since one that is larger than the budget must get its turn, too. */
  private hasRoomFor(bytes: number): boolean {
    return this.bytes + Math.min(bytes, this.bytesMax / 4) <= this.bytesMax;
  }

  private whenRoom(wanted: () => number): Promise<Reservation> {
    return new Promise((grant, refuse) => {
      const tryGrant = (): boolean => {
        const bytes = wanted();
        const isWithinHalf = this.reservedBytes === 0 || this.reservedBytes + bytes <= this.bytesMax / 2;
        if (bytes > SMALL_BYTES_MAX && !(isWithinHalf && this.hasRoomFor(bytes))) return false;
        grant(this.reservation(bytes));
        return true;
      };
      if (tryGrant()) return;
      this.waiters.push({ tryGrant, refuse, sinceMs: this.parts.time.clock.monotonicMs() });
      this.measureIn(this.notedBytes > 0 ? 0 : MEASURE_MS.waiting);
    });
  }

  private reservation(bytes: number): Reservation {
    this.reservedBytes += bytes;
    let isReleased = false;
    const release = (keptBytes = 0): void => {
      if (isReleased) return;
      isReleased = true;
      this.reservedBytes -= bytes;
      if (keptBytes > 0) this.note(keptBytes);
      if (this.waiters.length > 0) this.measureIn(0);
    };
    const resized = (newBytes: number): Reservation => {
      release();
      return this.reservation(newBytes);
    };
    return { bytes, release, resized };
  }

  private measureIn(inMs: number): void {
    if (this.next !== null && this.next.inMs <= inMs) return;
    this.next?.cancel();
    const cancel = this.parts.time.scheduler.after(inMs, () => {
      this.next = null;
      this.measure();
    });
    this.next = { inMs, cancel };
  }

  private measure(): void {
    const nowMs = this.parts.time.clock.monotonicMs();
    // A pause of this process is no stall of its clients.
    const passedMs = Math.min(nowMs - this.measuredAtMs, MEASURE_MS.inUse);
    this.measuredAtMs = nowMs;
    const seen = new Set<ArrayBufferLike>();
    let [requests, answers] = [0, 0];
    for (const [holder, held] of this.holders) {
      const bytes = holder.answerBytes(seen);
      held.stalledMs = bytes > 0 && held.bytes > 0 && bytes >= held.bytes ? held.stalledMs + passedMs : 0;
      held.bytes = bytes;
      answers += bytes;
      requests += holder.requestBytes ?? 0;
    }
    this.measuredBytes = answers + Math.min(requests, this.bytesMax / 4);
    this.notedBytes = 0;
    if (this.measuredBytes > this.bytesMax / 2 && (this.waiters.length > 0 || this.bytes > this.bytesMax))
      this.dropLargest();
    if (this.waiters.length > 0) this.serveWaiters(nowMs);
    if (this.waiters.length > 0) this.measureIn(MEASURE_MS.waiting);
    else if (this.measuredBytes > 0) this.measureIn(MEASURE_MS.inUse);
  }

  private serveWaiters(nowMs: number): void {
    const stillWaits = ({ tryGrant, refuse, sinceMs }: Waiter): boolean => {
      if (tryGrant()) return false;
      if (nowMs - sinceMs < this.parts.limits.readTimeoutMs) return true;
      refuse(this.error('the request has waited too long'));
      return false;
    };
    this.waiters =
      nowMs - this.waiters[0].sinceMs < FAIR_WAIT_MS
        ? this.waiters.filter(stillWaits)
        : this.waiters.toReversed().filter(stillWaits).toReversed();
  }

  /** Drops stalled holders until half the budget is free, and others until the rest is below the ceiling. */
  private dropLargest(): void {
    const isOver = (): boolean => this.measuredBytes > CEILING * this.bytesMax;
    const candidates = [...this.holders].filter(([, { stalledMs }]) => stalledMs >= STALLED_MS || isOver());
    const error = this.error('the client does not read its answers');
    let dropped = 0;
    for (const [holder, { bytes, stalledMs }] of candidates.sort(([, a], [, b]) => b.bytes - a.bytes)) {
      if (this.measuredBytes <= this.bytesMax / 2) break;
      if (stalledMs < STALLED_MS && !isOver()) continue;
      this.holders.delete(holder);
      this.measuredBytes -= bytes;
      holder.drop(error);
      dropped++;
    }
    if (dropped > 0) this.parts.warn?.(this.error(`dropped ${dropped} of the clients that do not read`).message);
  }
}
