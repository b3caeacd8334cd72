import type { TidelineError } from '#kernel';
import type { Hello } from '#wire';

export type { Hello } from '#wire';

/**
 * A framed, multiplexed connection: many requests, streams and one-way posts at once over one socket (or over memory).
 * Payloads are bytes; libs/wire defines their meaning. Frame format: libs/wire/src/frame-v1.ts.
 */

/** Bytes, or several pieces that are written one after the other without being joined first. */
export type Payload = Uint8Array | readonly Uint8Array[];

export type ResponseCallback = (error: TidelineError | null, payload: Buffer) => void;

/** Answers one request. Call exactly one of the two methods, once. That is safe even after the connection has closed. */
export interface Responder {
  ok(payload: Payload): void;
  fail(error: TidelineError): void;
  /** True once the caller has cancelled or disconnected. The request's work may then be dropped. */
  readonly cancelled: boolean;
  /** The caller's timeout, counted from when it sent the request. */
  readonly timeoutMs?: number;
  /** The level of the connection. */
  readonly level: number;
}

/** The consumer's end of a stream. */
export interface StreamConsumer {
  item(payload: Buffer): void;
  /** Called exactly once: with null if the producer ended the stream, else with the error that broke it. */
  end(error: TidelineError | null): void;
}

export interface StreamSubscription {
  /** Lets the producer send this many more bytes of items. The first grant is made when the stream is opened. */
  grant(bytes: number): void;
  /** Stops the stream and notifies the producer. The consumer is not called afterwards. */
  cancel(): void;
}

/** The producer's end of a stream. */
export interface StreamProducer {
  /** The level of the connection. */
  readonly level: number;
  /** Bytes of items that the consumer still accepts. It may go below 0 by one item, because an item is sent whole. */
  readonly credit: number;
  /** Sends one item. `credit` must be above 0. */
  item(payload: Payload): void;
  end(error: TidelineError | null): void;
  /** Called whenever credit becomes positive. */
  onCredit(listener: () => void): void;
  /** The listener is called once, when the consumer cancels or its connection closes. */
  onCancel(listener: () => void): void;
}

/** Serves the other side of a connection. All callbacks run on the event loop, never nested inside a call into the connection. */
export interface ConnectionHandler {
  request(method: number, payload: Buffer, responder: Responder, connection: Connection): void;
  stream(method: number, payload: Buffer, producer: StreamProducer, connection: Connection): void;
  post(method: number, payload: Buffer, connection: Connection): void;
  /** Called after the hello exchange. */
  opened?(connection: Connection): void;
  closed?(connection: Connection, error: TidelineError | null): void;
}

export interface Connection {
  readonly id: number;
  readonly remoteAddress: string;
  /** The other side's hello. */
  readonly remote: Hello;
  /** The level of the messages on the connection (libs/wire codec.ts): the lower of the two programs' levels. */
  readonly level: number;
  readonly isOpen: boolean;
  /** Bytes accepted for sending and not yet handed to the kernel. */
  readonly bufferedBytes: number;
  /**
   * Fails with `timeout` (outcome unknown), `connection-lost` (outcome unknown), `overloaded` (rejected: too many in flight or too much
   * buffered; nothing was sent) or the error the other side answered.
   */
  request(method: number, payload: Payload, options: { readonly timeoutMs: number }, done: ResponseCallback): void;
  openStream(
    method: number,
    payload: Payload,
    options: { readonly creditBytes: number },
    consumer: StreamConsumer,
  ): StreamSubscription;
  /** Sends a message that has no answer. Returns false if it was dropped, because too much is buffered or the connection is closed. */
  post(method: number, payload: Payload): boolean;
  /** Sends all that is queued now instead of at the end of the turn. */
  flush(): void;
  close(): void;
  /** Sends the error to the other side, then closes. */
  goAway(error: TidelineError): void;
  /** The listener is called once, even if the connection is closed already. */
  onClose(listener: (error: TidelineError | null) => void): void;
}

export interface Listener {
  /** The bound address. With port 0 the system has chosen the port. */
  readonly address: string;
  readonly port: number;
  readonly connections: number;
  /** Refuses further connections and requests with `shutting-down`. Returns whether all earlier requests are answered. */
  drain(): boolean;
  /** Stops accepting, ends all connections. */
  close(): Promise<void>;
}

export interface NetLimits {
  readonly frameBytesMax: number;
  readonly inflightRequestsMax: number;
  readonly streamsMax: number;
  readonly bufferedBytesMax: number;
  readonly connectionsMax: number;
  /** A connection that has not said hello by then is closed. */
  readonly helloTimeoutMs: number;
  /** Silence after which a ping is sent. The same time again, in which this process was running, closes the connection. */
  readonly idlePingMs: number;
}

/** Port: TCP in production (`tcpTransport`), an in-memory twin for tests and simulation (`MemoryNetwork`). */
export interface Transport {
  /** @throws (rejects) TidelineError `address-in-use` … */
  listen(
    address: { readonly host: string; readonly port: number },
    hello: Hello,
    handler: ConnectionHandler,
    limits?: Partial<NetLimits>,
  ): Promise<Listener>;
  /** Resolves after the hello exchange. Rejects with `connection-lost` (outcome rejected) or `cluster-mismatch`. */
  connect(
    address: string,
    hello: Hello,
    handler: ConnectionHandler | null,
    options?: { readonly timeoutMs?: number; readonly limits?: Partial<NetLimits> },
  ): Promise<Connection>;
  /**
   * Like `connect`, but with a callback, for code that waits only through ports. `done` is never called from within `dial`. Returns a
   * function that cancels the attempt, after which `done` is not called.
   */
  dial(
    address: string,
    hello: Hello,
    handler: ConnectionHandler | null,
    options: { readonly timeoutMs?: number; readonly limits?: Partial<NetLimits> },
    done: (error: TidelineError | null, connection: Connection | null) => void,
  ): () => void;
}
