import {
  FIRST_PROGRAM,
  THIS_PROGRAM,
  TidelineError,
  afterRunningTime,
  isTidelineError,
  toTidelineError,
} from '#kernel';
import {
  FrameDecoder,
  FrameType,
  HELLO_FRAME_BYTES_MAX,
  decodeError,
  decodeHello,
  encodeError,
  encodeHello,
  type FrameSink,
  type Hello,
} from '#wire';
import type { ByteLink, ByteLinkEvents } from './byte-link.js';
import type { ClientMemory } from './client-watch.js';
import type {
  ConnectionHandler,
  NetLimits,
  Payload,
  ResponseCallback,
  StreamConsumer,
  StreamSubscription,
} from './connection.js';
import { FrameBuffer } from './frame-buffer.js';
import type { ConnectionEnvironment, FrameSender } from './frame-sender.js';
import { IncomingCalls } from './incoming-calls.js';
import { OutgoingCalls } from './outgoing-calls.js';
import { SilenceWatch } from './silence-watch.js';

export interface FramedConnectionOptions {
  readonly id: number;
  readonly link: ByteLink;
  /** The dialling side says hello first and never stops reading. */
  readonly role: 'dialling' | 'accepting';
  readonly hello: Hello;
  readonly handler: ConnectionHandler | null;
  readonly limits: NetLimits;
  readonly environment: ConnectionEnvironment;
  /** Called after the hello exchange, before `handler.opened`. */
  readonly opened?: (connection: FramedConnection) => void;
  /** Called after the handler and the close listeners. */
  readonly closed?: (connection: FramedConnection, error: TidelineError | null) => void;
}

const EMPTY = Buffer.alloc(0);

const lost = (message: string, cause?: unknown): TidelineError =>
  new TidelineError('connection-lost', message, cause === undefined ? {} : { cause });

/**
 * The protocol of frame-v1.ts over any ByteLink: the same code over sockets and in memory.
 *
 *     greeting ──(hello of the other side)──► open ──(close, goaway, broken link, silence, bad frame)──► closed
 *
 * Outgoing frames gather in a FrameBuffer and leave together once a turn. Backpressure has three layers:
 *
 *     stream items   wait for credit of the consumer and for room in the send buffer (STREAM_BUFFERED_BYTES_MAX)
 *     answers        the accepting side stops reading while a quarter of bufferedBytesMax waits to be sent; only that side,
 *                    so that two sides can never wait for each other
 *     at the limit   requests answer `overloaded`, posts are dropped, large answers turn into errors; at twice the limit the
 *                    connection ends with `too-slow`
 */
export class FramedConnection implements FrameSender, FrameSink, ByteLinkEvents, ClientMemory {
  readonly id: number;
  readonly limits: NetLimits;
  readonly environment: ConnectionEnvironment;
  remote: Hello = { nodeId: 0, clusterId: '', service: '', software: '', addresses: {} };
  private state: 'greeting' | 'open' | 'closed' = 'greeting';
  private closeError: TidelineError | null = null;
  /** True once the handler and the close listeners have been notified. */
  private closeNotified = false;
  private readonly link: ByteLink;
  private readonly decoder: FrameDecoder;
  private readonly out = new FrameBuffer();
  private flushScheduled = false;
  private readonly outgoing: OutgoingCalls;
  private readonly incoming: IncomingCalls;
  private isRemoteDrained = false;
  private readingPaused = false;
  private readonly silence: SilenceWatch;
  private readonly cancelHelloTimeout: () => void;
  private readonly closeListeners: ((error: TidelineError | null) => void)[] = [];

  constructor(private readonly options: FramedConnectionOptions) {
    const { id, link, limits, environment, role, handler } = options;
    this.id = id;
    this.link = link;
    this.limits = limits;
    this.environment = environment;
    this.decoder = new FrameDecoder(this, Math.min(HELLO_FRAME_BYTES_MAX, limits.frameBytesMax));
    this.outgoing = new OutgoingCalls(this);
    this.incoming = new IncomingCalls(this, handler);
    this.silence = new SilenceWatch(this);
    this.cancelHelloTimeout = afterRunningTime(environment.scheduler, limits.helloTimeoutMs, () => {
      this.goAway(new TidelineError('timeout', 'no hello in time', { outcome: 'rejected' }));
    });
    if (role === 'dialling') this.sendHello();
  }

  private sendHello(): void {
    this.send(FrameType.Hello, 0, 0, 0, encodeHello({ program: THIS_PROGRAM, ...this.options.hello }));
  }

  get remoteAddress(): string {
    return this.link.remoteAddress;
  }

  get level(): number {
    const { program: own = THIS_PROGRAM } = this.options.hello;
    const { program = FIRST_PROGRAM } = this.remote;
    return Math.min(own.level, program.level);
  }

  get isOpen(): boolean {
    return this.state === 'open';
  }

  get bufferedBytes(): number {
    return this.out.bytes + this.link.pendingBytes;
  }

  get requestBytes(): number {
    return this.decoder.heldBytes + this.incoming.requestBytes;
  }

  answerBytes(): number {
    return this.bufferedBytes;
  }

  drop(error: TidelineError): void {
    this.terminate(error, 'goaway');
  }

  request(method: number, payload: Payload, options: { readonly timeoutMs: number }, done: ResponseCallback): void {
    this.outgoing.request(method, payload, options, done);
  }

  openStream(
    method: number,
    payload: Payload,
    options: { readonly creditBytes: number },
    consumer: StreamConsumer,
  ): StreamSubscription {
    return this.outgoing.openStream(method, payload, options, consumer);
  }

  post(method: number, payload: Payload): boolean {
    if (this.outgoing.rejectionOf(payload, false) !== null) return false;
    this.send(FrameType.Post, method, 0, 0, payload);
    return true;
  }

  /* ---- sending ---- */

  send(type: FrameType, method: number, id: number, argument: number, payload: Payload): void {
    if (this.state === 'closed') return;
    this.out.add(type, method, id, argument, payload);
    this.scheduleFlush();
  }

  scheduleFlush(): void {
    if (this.flushScheduled || this.state === 'closed') return;
    this.flushScheduled = true;
    this.environment.flushLater(this.endOfTurn);
  }

  private readonly endOfTurn = (): void => {
    this.flushScheduled = false;
    this.flush();
  };

  flush(): void {
    if (this.state === 'closed') return;
    this.outgoing.addCreditTo(this.out);
    if (this.out.bytes > 0) this.link.send(this.out.take());
    const { bufferedBytes } = this;
    if (bufferedBytes > this.limits.bufferedBytesMax * 2) {
      this.terminate(new TidelineError('too-slow', 'the other side does not read'), 'drop');
    } else if (
      this.options.role === 'accepting' &&
      !this.readingPaused &&
      bufferedBytes > this.limits.bufferedBytesMax / 4
    ) {
      this.readingPaused = true;
      this.link.pauseReading();
    }
  }

  onFlushed(waited: boolean): void {
    if (this.state === 'closed') return;
    // The other side is reading, so it is alive even if it sends nothing.
    if (waited) this.silence.noteActivity();
    if (this.readingPaused && this.bufferedBytes <= this.limits.bufferedBytesMax / 8) {
      this.readingPaused = false;
      this.link.resumeReading();
    }
    this.incoming.releaseItems();
  }

  /* ---- receiving ---- */

  data(chunk: Buffer): void {
    if (this.state === 'closed') return;
    this.silence.noteActivity();
    try {
      this.decoder.push(chunk);
    } catch (error) {
      // A handler or callback threw. That is a defect, and the rest of the chunk is lost.
      this.terminate(lost('a callback failed', error), 'drop');
      throw error;
    }
  }

  malformed(error: TidelineError): void {
    this.goAway(error);
  }

  violation(message: string): void {
    this.goAway(new TidelineError('malformed-frame', message));
  }

  frame(type: FrameType, method: number, id: number, argument: number, payload: Buffer): void {
    if (this.state === 'greeting') {
      if (type === FrameType.Hello) this.receiveHello(payload);
      else if (type === FrameType.Goaway) this.receiveGoaway(payload);
      else this.violation('the first frame is not a hello');
      return;
    }
    switch (type) {
      case FrameType.Request:
        return this.incoming.request(method, id, argument, payload);
      case FrameType.Response:
        return this.outgoing.complete(id, null, payload);
      case FrameType.Error:
        return this.receiveError(id, payload);
      case FrameType.Post:
        return this.receivePost(method, payload);
      case FrameType.StreamOpen:
        return this.incoming.openStream(method, id, argument, payload);
      case FrameType.StreamItem:
        return this.outgoing.receiveItem(id, payload);
      case FrameType.StreamEnd:
        return this.receiveStreamEnd(id, payload);
      case FrameType.Credit:
        return this.incoming.grant(id, argument);
      case FrameType.Cancel:
        return this.incoming.cancel(id);
      case FrameType.Ping:
        return this.send(FrameType.Pong, 0, 0, argument, EMPTY);
      case FrameType.Pong:
        return;
      case FrameType.Goaway:
        return this.receiveGoaway(payload);
      case FrameType.Hello:
        return this.violation('a second hello');
    }
  }

  private receiveHello(payload: Buffer): void {
    let hello: Hello;
    try {
      hello = decodeHello(payload);
    } catch (error) {
      return this.malformed(toTidelineError(error));
    }
    const { clusterId } = this.options.hello;
    if (clusterId !== '' && hello.clusterId !== '' && clusterId !== hello.clusterId) {
      const message = `this is cluster ${clusterId}, not ${hello.clusterId}`;
      return this.goAway(new TidelineError('cluster-mismatch', message));
    }
    this.remote = hello;
    if (this.options.role === 'accepting') this.sendHello();
    this.state = 'open';
    this.cancelHelloTimeout();
    this.decoder.setFrameBytesMax(this.limits.frameBytesMax);
    this.silence.start();
    this.options.opened?.(this);
    this.options.handler?.opened?.(this);
  }

  private receivePost(method: number, payload: Buffer): void {
    try {
      this.options.handler?.post(method, payload, this);
    } catch (error) {
      // The post has not taken effect. A post has no answer, so closing the connection is the only way to report that.
      if (!isTidelineError(error)) throw error;
      this.goAway(error);
    }
  }

  private receiveError(id: number, payload: Buffer): void {
    const error = this.decodedError(payload);
    if (error !== null) this.outgoing.complete(id, error, EMPTY);
  }

  private receiveStreamEnd(id: number, payload: Buffer): void {
    const error = payload.length === 0 ? null : this.decodedError(payload);
    if (this.isOpen) this.outgoing.endStream(id, error);
  }

  private receiveGoaway(payload: Buffer): void {
    const error = this.decodedError(payload);
    this.isRemoteDrained = error?.details['isDrained'] === true;
    if (error !== null) this.terminate(error, 'drop');
  }

  /** If the payload does not parse, it closes the connection and returns null. */
  private decodedError(payload: Buffer): TidelineError | null {
    try {
      return decodeError(payload);
    } catch (error) {
      this.malformed(toTidelineError(error));
      return null;
    }
  }

  /* ---- silence and the end ---- */

  ping(): void {
    this.send(FrameType.Ping, 0, 0, 0, EMPTY);
  }

  pingTimedOut(silentMs: number): void {
    const error = this.readingPaused
      ? new TidelineError('too-slow', 'the other side does not read')
      : lost(`nothing heard for ${Math.round(silentMs)} ms`);
    this.terminate(error, 'drop');
  }

  closed(cause: Error | null): void {
    const error = cause === null ? lost('closed by the other side') : lost(cause.message, cause);
    this.terminate(error, 'drop');
  }

  close(): void {
    this.terminate(null, 'goaway');
  }

  goAway(error: TidelineError): void {
    this.terminate(error, 'goaway');
  }

  /** See `Listener.drain`. */
  drain(): boolean {
    return this.incoming.drain();
  }

  /** Closes for a stop. If all requests are answered, the other side learns that those still on their way have no effect. */
  shutDown(): void {
    this.goAway(new TidelineError('shutting-down', 'the node is stopping', { details: { isDrained: this.drain() } }));
  }

  onClose(listener: (error: TidelineError | null) => void): void {
    if (this.closeNotified) this.environment.scheduler.defer(() => listener(this.closeError));
    else this.closeListeners.push(listener);
  }

  /** `goaway` sends what is queued, and the error if there is one, before it ends the link; `drop` ends it at once. */
  private terminate(error: TidelineError | null, how: 'goaway' | 'drop'): void {
    if (this.state === 'closed') return;
    const wasOpen = this.state === 'open';
    if (how === 'drop') {
      this.link.destroy();
    } else {
      if (error !== null) this.out.add(FrameType.Goaway, 0, 0, 0, encodeError(error));
      if (this.out.bytes > 0) this.link.send(this.out.take());
      this.link.end();
    }
    this.state = 'closed';
    this.closeError = error;
    this.decoder.stop();
    this.cancelHelloTimeout();
    this.silence.stop();
    this.outgoing.stopTimeouts();
    this.incoming.cancelAll();
    this.environment.scheduler.defer(() => this.notifyClosed(wasOpen));
  }

  private notifyClosed(wasOpen: boolean): void {
    const error = this.closeError;
    const outcome = this.isRemoteDrained ? 'rejected' : 'unknown';
    this.outgoing.failAll(
      error?.code === 'connection-lost'
        ? error
        : new TidelineError('connection-lost', error?.message ?? 'closed by this side', { cause: error, outcome }),
    );
    this.incoming.notifyCancelled();
    this.closeNotified = true;
    if (wasOpen) this.options.handler?.closed?.(this, error);
    for (const listener of this.closeListeners) listener(error);
    this.options.closed?.(this, error);
  }
}
