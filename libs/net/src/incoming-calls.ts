import { AssertionFailure, TidelineError, assert, toTidelineError, nodeStopping } from '#kernel';
import { FrameType, encodeError } from '#wire';
import type { ConnectionHandler, Payload, Responder, StreamProducer } from './connection.js';
import { payloadLength } from './frame-buffer.js';
import type { FrameSender } from './frame-sender.js';
import { SMALL_ANSWER_BYTES_MAX, STREAM_BUFFERED_BYTES_MAX } from './net-limits.js';
import { isPayloadTooLarge } from './outgoing-calls.js';

const EMPTY = Buffer.alloc(0);

class IncomingRequest implements Responder {
  cancelled = false;
  private answered = false;

  constructor(
    private readonly calls: IncomingCalls,
    private readonly id: number,
    readonly timeoutMs: number,
    private readonly bytes: number,
  ) {
    calls.requestBytes += bytes;
  }

  get level(): number {
    return this.calls.level;
  }

  ok(payload: Payload): void {
    if (this.answerOnce()) this.calls.answer(this.id, payload);
  }

  fail(error: TidelineError): void {
    if (this.answerOnce()) this.calls.answerError(this.id, error);
  }

  private answerOnce(): boolean {
    assert(!this.answered, 'a request is answered once');
    this.answered = true;
    this.calls.requestBytes -= this.bytes;
    return !this.cancelled;
  }
}

class ProducedStream implements StreamProducer {
  private ended = false;
  private cancelled = false;
  private creditListener: (() => void) | null = null;
  private cancelListener: (() => void) | null = null;

  constructor(
    private readonly calls: IncomingCalls,
    private readonly id: number,
    /** Bytes that the consumer still accepts. One item may take it below 0. */
    private granted: number,
  ) {}

  get level(): number {
    return this.calls.level;
  }

  get credit(): number {
    if (this.granted <= 0 || this.ended || this.cancelled) return Math.min(this.granted, 0);
    return this.calls.holdsItemsBack() ? 0 : this.granted;
  }

  item(payload: Payload): void {
    if (this.ended || this.cancelled) return;
    assert(this.granted > 0, 'a stream item is sent only with credit');
    const length = payloadLength(payload);
    this.granted -= length;
    if (!this.calls.sendItem(this.id, payload, length)) {
      this.end(new TidelineError('internal', `a stream item of ${length} bytes does not fit in a frame`));
    }
  }

  end(error: TidelineError | null): void {
    if (this.ended || this.cancelled) return;
    this.ended = true;
    this.calls.endStream(this.id, error);
  }

  onCredit(listener: () => void): void {
    this.creditListener = listener;
  }

  onCancel(listener: () => void): void {
    this.cancelListener = listener;
    if (this.cancelled) this.calls.defer(listener);
  }

  grant(bytes: number): void {
    const before = this.granted;
    this.granted = before + bytes;
    if (before <= 0) this.wake();
  }

  wake(): void {
    if (this.credit > 0) this.creditListener?.();
  }

  markCancelled(): void {
    this.cancelled = true;
  }

  notifyCancelled(): void {
    this.cancelListener?.();
  }
}

/** The requests and streams that the other side of a connection has opened, and the sending of their answers. */
export class IncomingCalls {
  /** Bytes of the requests that are not answered yet. */
  requestBytes = 0;
  private isDraining = false;
  private readonly requests = new Map<number, IncomingRequest>();
  private readonly streams = new Map<number, ProducedStream>();
  private readonly streamBufferedBytesMax: number;
  /** True if a producer was denied credit because the send buffer is full. */
  private itemsHeldBack = false;
  /** Producers that got no turn when the send buffer last had room. */
  private waitingStreams: ProducedStream[] = [];

  constructor(
    private readonly connection: FrameSender,
    private readonly handler: ConnectionHandler | null,
  ) {
    this.streamBufferedBytesMax = Math.min(STREAM_BUFFERED_BYTES_MAX, connection.limits.bufferedBytesMax / 2);
  }

  get level(): number {
    return this.connection.level;
  }

  drain(): boolean {
    this.isDraining = true;
    return this.requests.size === 0;
  }

  defer(task: () => void): void {
    this.connection.environment.scheduler.defer(task);
  }

  /* ---- from the other side ---- */

  request(method: number, id: number, timeoutMs: number, payload: Buffer): void {
    if (this.isUsed(id)) return this.connection.violation(`id ${id} is in use`);
    const request = new IncomingRequest(this, id, timeoutMs, payload.length);
    this.requests.set(id, request);
    if (this.handler === null) {
      request.fail(new TidelineError('bad-request', 'this side answers no requests'));
    } else if (this.isDraining) {
      request.fail(nodeStopping());
    } else if (this.requests.size > this.connection.limits.inflightRequestsMax) {
      request.fail(
        new TidelineError(
          'overloaded',
          `a connection has at most ${this.connection.limits.inflightRequestsMax} requests in flight`,
        ),
      );
    } else {
      try {
        this.handler.request(method, payload, request, this.connection);
      } catch (error) {
        if (error instanceof AssertionFailure || !this.requests.has(id)) throw error;
        request.fail(toTidelineError(error));
      }
    }
  }

  openStream(method: number, id: number, credit: number, payload: Buffer): void {
    if (this.isUsed(id)) return this.connection.violation(`id ${id} is in use`);
    const stream = new ProducedStream(this, id, credit);
    this.streams.set(id, stream);
    if (this.handler === null) {
      stream.end(new TidelineError('bad-request', 'this side has no streams'));
    } else if (this.streams.size > this.connection.limits.streamsMax) {
      const limit = this.connection.limits.streamsMax;
      stream.end(new TidelineError('overloaded', `a connection has at most ${limit} streams`, { details: { limit } }));
    } else {
      try {
        this.handler.stream(method, payload, stream, this.connection);
      } catch (error) {
        if (error instanceof AssertionFailure) throw error;
        stream.end(toTidelineError(error));
      }
    }
  }

  private isUsed(id: number): boolean {
    return this.requests.has(id) || this.streams.has(id);
  }

  grant(id: number, bytes: number): void {
    this.streams.get(id)?.grant(bytes);
  }

  cancel(id: number): void {
    const request = this.requests.get(id);
    if (request !== undefined) {
      request.cancelled = true;
      this.requests.delete(id);
      return;
    }
    const stream = this.streams.get(id);
    if (stream === undefined) return;
    this.streams.delete(id);
    stream.markCancelled();
    stream.notifyCancelled();
  }

  /* ---- to the other side ---- */

  answer(id: number, payload: Payload): void {
    const { limits, bufferedBytes } = this.connection;
    const length = payloadLength(payload);
    if (isPayloadTooLarge(length, limits)) {
      const message = `the answer of ${length} bytes does not fit in a frame`;
      this.answerError(id, new TidelineError('request-too-large', message, { outcome: 'unknown' }));
    } else if (length > SMALL_ANSWER_BYTES_MAX && bufferedBytes > limits.bufferedBytesMax) {
      const message = `more than ${limits.bufferedBytesMax} bytes of answers are not read yet`;
      this.answerError(id, new TidelineError('overloaded', message, { outcome: 'unknown' }));
    } else if (this.requests.delete(id)) {
      this.connection.send(FrameType.Response, 0, id, 0, payload);
    }
  }

  answerError(id: number, error: TidelineError): void {
    if (this.requests.delete(id)) this.connection.send(FrameType.Error, 0, id, 0, encodeError(error));
  }

  /** Returns false when the item does not fit in a frame. */
  sendItem(id: number, payload: Payload, length: number): boolean {
    if (isPayloadTooLarge(length, this.connection.limits)) return false;
    this.connection.send(FrameType.StreamItem, 0, id, 0, payload);
    return true;
  }

  endStream(id: number, error: TidelineError | null): void {
    if (!this.streams.delete(id)) return;
    this.connection.send(FrameType.StreamEnd, 0, id, 0, error === null ? EMPTY : encodeError(error));
  }

  holdsItemsBack(): boolean {
    if (this.connection.bufferedBytes < this.streamBufferedBytesMax) return false;
    this.itemsHeldBack = true;
    return true;
  }

  /** Wakes the producers once half of the streams' share of the send buffer is free. Producers that were skipped last time go first. */
  releaseItems(): void {
    if (!this.itemsHeldBack || this.connection.bufferedBytes > this.streamBufferedBytesMax / 2) return;
    this.itemsHeldBack = false;
    const queue = [...new Set([...this.waitingStreams, ...this.streams.values()])];
    this.waitingStreams = [];
    for (let i = 0; i < queue.length; i++) {
      if (this.holdsItemsBack()) {
        this.waitingStreams = queue.slice(i);
        return;
      }
      queue[i].wake();
    }
  }

  /* ---- the end of the connection ---- */

  cancelAll(): void {
    for (const request of this.requests.values()) request.cancelled = true;
    for (const stream of this.streams.values()) stream.markCancelled();
    this.requests.clear();
    this.waitingStreams = [];
  }

  notifyCancelled(): void {
    for (const stream of this.streams.values()) stream.notifyCancelled();
    this.streams.clear();
  }
}
