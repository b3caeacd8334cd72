import type { TidelineError } from '#kernel';
import {
  FAIR_WAIT_MS,
  SMALL_BYTES_MAX,
  type MemoryHolder,
  type RequestMemory,
  type RequestMemoryParts,
} from './request-memory.js';

/** Senders that may go on when the requests' share is used up. Without them, half-received requests would wait for each other. */
const FINISHING_MAX = 2;
const CHECK_EVERY_MS = 10;
/** A sender that may go on is dropped if nothing arrives from it for this long. */
const STALLED_MS = 1_000;

/** The part of a socket, or of a request's stream, that is needed to slow its sender. */
export interface Arrival {
  on(event: 'data', listener: (chunk: { readonly length: number }) => void): unknown;
  once(event: 'close', listener: () => void): unknown;
  isPaused(): boolean;
  pause(): unknown;
  resume(): unknown;
}

export interface Sender extends MemoryHolder {
  readonly requestBytes: number;
}

interface Turn {
  /** The sender's bytes at the last check. */
  bytes: number;
  stalledMs: number;
}

/**
 * Keeps the requests that clients are sending within a quarter of the budget. Beyond it, a sender that has a large request is not read
 * any further until it is its turn, so TCP makes it wait. Small requests pass.
 */
export class ArrivingRequests {
  private readonly senders = new Set<Sender>();
  /** The senders that wait, oldest first. */
  private readonly paused = new Map<Sender, { readonly arrival: Arrival; readonly sinceMs: number }>();
  private readonly finishing = new Map<Sender, Turn>();
  private readonly bytesMax: number;
  private measuredBytes = 0;
  private arrivedBytes = 0;
  private cancelCheck: (() => void) | null = null;

  constructor(
    private readonly memory: RequestMemory,
    private readonly parts: RequestMemoryParts,
  ) {
    this.bytesMax = memory.bytesMax / 4;
  }

  /** Counts the sender's memory until `end` closes. The door must listen for the data before this call. */
  follow(arrival: Arrival, sender: Sender, end: Pick<Arrival, 'once'> = arrival): void {
    const untrack = this.memory.track(sender);
    this.senders.add(sender);
    arrival.on('data', ({ length }) => {
      this.arrivedBytes += length;
      if (this.measuredBytes + this.arrivedBytes > this.bytesMax) this.slow(arrival, sender);
    });
    end.once('close', () => {
      untrack();
      this.forget(sender);
    });
  }

  /** Whether the sender waits for its turn, so that its door must not resume it. */
  holdsBack(sender: Sender): boolean {
    return this.paused.has(sender);
  }

  close(): void {
    this.cancelCheck?.();
  }

  private forget(sender: Sender): void {
    this.senders.delete(sender);
    this.paused.delete(sender);
    this.finishing.delete(sender);
  }

  private slow(arrival: Arrival, sender: Sender): void {
    if (this.arrivedBytes > this.bytesMax / 16) this.measure();
    if (this.measuredBytes <= this.bytesMax || sender.requestBytes <= SMALL_BYTES_MAX) return;
    // A door that has paused its socket resumes it, too.
    if (this.finishing.has(sender) || arrival.isPaused()) return;
    arrival.pause();
    if (!this.paused.has(sender)) this.paused.set(sender, { arrival, sinceMs: this.parts.time.clock.monotonicMs() });
    this.checkSoon();
  }

  private measure(): void {
    this.measuredBytes = this.arrivedBytes = 0;
    for (const { requestBytes } of this.senders) this.measuredBytes += requestBytes;
    this.memory.note(0);
  }

  private checkSoon(): void {
    this.cancelCheck ??= this.parts.time.scheduler.after(CHECK_EVERY_MS, () => {
      this.cancelCheck = null;
      this.check();
    });
  }

  private check(): void {
    for (const [sender, turn] of this.finishing) {
      const { requestBytes } = sender;
      turn.stalledMs = requestBytes === turn.bytes ? turn.stalledMs + CHECK_EVERY_MS : 0;
      if (requestBytes < turn.bytes || requestBytes <= SMALL_BYTES_MAX) this.finishing.delete(sender);
      else if (turn.stalledMs >= STALLED_MS) this.drop(sender, this.memory.error('the request does not finish'));
      turn.bytes = requestBytes;
    }
    this.measure();
    const nowMs = this.parts.time.clock.monotonicMs();
    const waiting = [...this.paused];
    if (waiting.length > 0 && nowMs - waiting[0][1].sinceMs >= FAIR_WAIT_MS) waiting.reverse();
    for (const [sender, { arrival, sinceMs }] of waiting) {
      const hasRoom = this.measuredBytes <= this.bytesMax || sender.requestBytes <= SMALL_BYTES_MAX;
      if (hasRoom || this.finishing.size < FINISHING_MAX) {
        if (!hasRoom) this.finishing.set(sender, { bytes: sender.requestBytes, stalledMs: 0 });
        this.paused.delete(sender);
        arrival.resume();
      } else if (nowMs - sinceMs >= this.parts.limits.readTimeoutMs)
        this.drop(sender, this.memory.error('the request has waited too long'));
    }
    if (this.paused.size > 0) this.checkSoon();
    else this.finishing.clear();
  }

  private drop(sender: Sender, error: TidelineError): void {
    this.forget(sender);
    sender.drop(error);
    this.parts.warn?.(`dropped a client, because ${error.message}`);
  }
}
