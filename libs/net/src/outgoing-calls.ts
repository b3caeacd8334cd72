import { TidelineError } from '#kernel';
import { FRAME_HEADER_BYTES, FrameType } from '#wire';
import type { NetLimits, Payload, ResponseCallback, StreamConsumer, StreamSubscription } from './connection.js';
import { Deadline } from './deadline-wheel.js';
import { payloadLength, type FrameBuffer } from './frame-buffer.js';
import type { FrameSender } from './frame-sender.js';

const EMPTY = Buffer.alloc(0);
const U32_MAX = 0xffff_ffff;

export const isPayloadTooLarge = (length: number, limits: NetLimits): boolean =>
  length + FRAME_HEADER_BYTES > limits.frameBytesMax;

class OutgoingRequest extends Deadline {
  constructor(
    private readonly calls: OutgoingCalls,
    private readonly id: number,
    readonly done: ResponseCallback,
  ) {
    super();
  }

  expire(): void {
    this.calls.requestExpired(this.id);
  }
}

class ConsumedStream implements StreamSubscription {
  /** Bytes that the producer may still send. One item may take it below 0. */
  credit: number;
  /** Bytes that were granted and are not yet in a credit frame. */
  unsentCredit = 0;
  ended = false;

  constructor(
    private readonly calls: OutgoingCalls,
    readonly id: number,
    credit: number,
    readonly consumer: StreamConsumer,
  ) {
    this.credit = credit;
  }

  grant(bytes: number): void {
    if (this.ended || bytes <= 0) return;
    if (this.unsentCredit === 0) this.calls.sendCreditLater(this);
    this.unsentCredit += bytes;
  }

  cancel(): void {
    if (this.ended) return;
    this.ended = true;
    this.calls.cancelStream(this.id);
  }
}

/** The requests and streams that this side of a connection has opened, by id. */
export class OutgoingCalls {
  private lastId = 0;
  private readonly requests = new Map<number, OutgoingRequest>();
  private readonly streams = new Map<number, ConsumedStream>();
  private streamsWithUnsentCredit: ConsumedStream[] = [];

  constructor(private readonly connection: FrameSender) {}

  request(method: number, payload: Payload, options: { readonly timeoutMs: number }, done: ResponseCallback): void {
    const { limits, environment } = this.connection;
    const rejection = this.rejectionOf(payload, this.requests.size >= limits.inflightRequestsMax);
    if (rejection !== null) {
      environment.scheduler.defer(() => done(rejection, EMPTY));
      return;
    }
    const id = this.nextId();
    const request = new OutgoingRequest(this, id, done);
    this.requests.set(id, request);
    environment.wheel.add(request, options.timeoutMs);
    this.connection.send(FrameType.Request, method, id, Math.min(options.timeoutMs, U32_MAX), payload);
  }

  openStream(
    method: number,
    payload: Payload,
    options: { readonly creditBytes: number },
    consumer: StreamConsumer,
  ): StreamSubscription {
    const { limits, environment } = this.connection;
    const limit = limits.streamsMax;
    const rejection =
      this.streams.size >= limit
        ? new TidelineError('overloaded', `a connection has at most ${limit} streams`, { details: { limit } })
        : this.rejectionOf(payload, false);
    const id = rejection === null ? this.nextId() : 0;
    const credit = Math.max(0, Math.min(options.creditBytes, U32_MAX));
    const stream = new ConsumedStream(this, id, credit, consumer);
    if (rejection !== null) {
      environment.scheduler.defer(() => {
        if (stream.ended) return;
        stream.ended = true;
        consumer.end(rejection);
      });
      return stream;
    }
    this.streams.set(id, stream);
    this.connection.send(FrameType.StreamOpen, method, id, credit, payload);
    return stream;
  }

  /** Returns the reason why a payload cannot be sent now, or null. A rejected payload has certainly not been sent. */
  rejectionOf(payload: Payload, isFull: boolean): TidelineError | null {
    const { isOpen, bufferedBytes, limits } = this.connection;
    if (!isOpen) return new TidelineError('connection-lost', 'the connection is closed', { outcome: 'rejected' });
    if (isFull)
      return new TidelineError('overloaded', `a connection has at most ${limits.inflightRequestsMax} requests`);
    if (bufferedBytes > limits.bufferedBytesMax) {
      return new TidelineError('overloaded', `${bufferedBytes} bytes wait to be sent on the connection`);
    }
    const length = payloadLength(payload);
    if (!isPayloadTooLarge(length, limits)) return null;
    const limit = limits.frameBytesMax;
    const message = `${length} bytes do not fit in a frame, the limit is ${limit} with its header: send less in one request`;
    return new TidelineError('request-too-large', message, { details: { limit } });
  }

  private nextId(): number {
    do this.lastId = this.lastId === U32_MAX ? 1 : this.lastId + 1;
    while (this.requests.has(this.lastId) || this.streams.has(this.lastId));
    return this.lastId;
  }

  requestExpired(id: number): void {
    const request = this.requests.get(id);
    if (request === undefined) return;
    this.requests.delete(id);
    this.connection.send(FrameType.Cancel, 0, id, 0, EMPTY);
    request.done(new TidelineError('timeout', 'no answer in time'), EMPTY);
  }

  /** Gives the answer to the caller. An answer that comes after the time-out is dropped. */
  complete(id: number, error: TidelineError | null, payload: Buffer): void {
    const request = this.requests.get(id);
    if (request === undefined) return;
    this.requests.delete(id);
    this.connection.environment.wheel.remove(request);
    request.done(error, payload);
  }

  receiveItem(id: number, payload: Buffer): void {
    const stream = this.streams.get(id);
    if (stream === undefined) return; // cancelled while the item was on its way
    if (stream.credit <= 0) return this.connection.violation('a stream item without credit');
    stream.credit -= payload.length;
    stream.consumer.item(payload);
  }

  endStream(id: number, error: TidelineError | null): void {
    const stream = this.streams.get(id);
    if (stream === undefined) return;
    this.streams.delete(id);
    stream.ended = true;
    stream.consumer.end(error);
  }

  cancelStream(id: number): void {
    if (this.streams.delete(id)) this.connection.send(FrameType.Cancel, 0, id, 0, EMPTY);
  }

  sendCreditLater(stream: ConsumedStream): void {
    this.streamsWithUnsentCredit.push(stream);
    this.connection.scheduleFlush();
  }

  /** Adds all credit that was granted in a turn, as one frame for each stream. */
  addCreditTo(out: FrameBuffer): void {
    if (this.streamsWithUnsentCredit.length === 0) return;
    const streams = this.streamsWithUnsentCredit;
    this.streamsWithUnsentCredit = [];
    for (const stream of streams) {
      const bytes = Math.min(stream.unsentCredit, U32_MAX);
      stream.unsentCredit = 0;
      if (stream.ended) continue;
      stream.credit += bytes;
      out.add(FrameType.Credit, 0, stream.id, bytes, EMPTY);
    }
  }

  stopTimeouts(): void {
    for (const request of this.requests.values()) this.connection.environment.wheel.remove(request);
  }

  /** Fails all requests and streams because the connection has ended. */
  failAll(reason: TidelineError): void {
    for (const request of this.requests.values()) request.done(reason, EMPTY);
    this.requests.clear();
    for (const stream of this.streams.values()) {
      if (stream.ended) continue;
      stream.ended = true;
      stream.consumer.end(reason);
    }
    this.streams.clear();
  }
}
