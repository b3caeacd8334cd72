import { FIRST_PROGRAM, TidelineError, retryDelayMs, type Rng, type Scheduler } from '#kernel';
import type { Hello } from '#wire';
import type {
  Connection,
  ConnectionHandler,
  NetLimits,
  Payload,
  ResponseCallback,
  StreamConsumer,
  StreamSubscription,
  Transport,
} from './connection.js';

export interface ReconnectingPeerOptions {
  readonly transport: Transport;
  readonly address: string;
  readonly hello: Hello;
  readonly handler?: ConnectionHandler | null;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  readonly limits?: Partial<NetLimits>;
  readonly connectTimeoutMs?: number;
  readonly onOpen?: (connection: Connection) => void;
  /** Called when an open connection has ended. */
  readonly onClose?: (error: TidelineError | null) => void;
  /** Called when an attempt to connect has failed. Another attempt follows. */
  readonly onRefused?: (error: TidelineError) => void;
}

/** Pause between two attempts to connect. */
const RETRY_MS_MIN = 50;
const RETRY_MS_MAX = 2000;

/** Keeps one connection to an address, and redials when it is lost. Without a connection, calls fail at once instead of queueing. */
export class ReconnectingPeer {
  private current: Connection | null = null;
  private cancelWaiting: (() => void) | null = null;
  /** Attempts since the last connection that lasted. */
  private failures = 0;
  private closed = false;
  private target: string;

  constructor(private readonly options: ReconnectingPeerOptions) {
    this.target = options.address;
    this.dial();
  }

  get address(): string {
    return this.target;
  }

  /** The open connection, or null. */
  get connection(): Connection | null {
    return this.current?.isOpen === true ? this.current : null;
  }

  get level(): number {
    return this.connection?.level ?? FIRST_PROGRAM.level;
  }

  post(method: number, payload: Payload): boolean {
    return this.connection?.post(method, payload) ?? false;
  }

  /** Sends a request. Without a connection it ends with `connection-lost` and outcome rejected, because nothing was sent. */
  request(method: number, payload: Payload, options: { readonly timeoutMs: number }, done: ResponseCallback): void {
    const { connection } = this;
    if (connection !== null) connection.request(method, payload, options, done);
    else this.options.scheduler.defer(() => done(this.absent(), Buffer.alloc(0)));
  }

  openStream(
    method: number,
    payload: Payload,
    options: { readonly creditBytes: number },
    consumer: StreamConsumer,
  ): StreamSubscription {
    const { connection } = this;
    if (connection !== null) return connection.openStream(method, payload, options, consumer);
    let cancelled = false;
    this.options.scheduler.defer(() => {
      if (!cancelled) consumer.end(this.absent());
    });
    return {
      grant: () => undefined,
      cancel: () => {
        cancelled = true;
      },
    };
  }

  /** Closes the connection to the old address and dials the new one at once. */
  redirect(address: string): void {
    if (this.closed || address === this.target) return;
    this.target = address;
    this.failures = 0;
    this.cancelWaiting?.();
    const old = this.current;
    this.current = null;
    old?.close();
    this.dial();
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.cancelWaiting?.();
    this.cancelWaiting = null;
    this.current?.close();
  }

  private absent(): TidelineError {
    return new TidelineError('connection-lost', `no connection to ${this.target}`, { outcome: 'rejected' });
  }

  private dial(): void {
    const { transport, hello, handler, connectTimeoutMs, limits } = this.options;
    this.cancelWaiting = transport.dial(
      this.target,
      hello,
      handler ?? null,
      {
        ...(connectTimeoutMs === undefined ? {} : { timeoutMs: connectTimeoutMs }),
        ...(limits === undefined ? {} : { limits }),
      },
      (error, connection) => {
        this.cancelWaiting = null;
        if (connection !== null) return this.opened(connection);
        this.options.onRefused?.(error!);
        if (!this.closed) this.dialLater();
      },
    );
  }

  private opened(connection: Connection): void {
    this.current = connection;
    // The backoff is reset only once the connection has lasted, because the peer may be the wrong one or refuse after the hello.
    const cancelLasting = this.options.scheduler.after(RETRY_MS_MAX, () => {
      this.failures = 0;
    });
    connection.onClose((error) => {
      cancelLasting();
      const redirected = this.current !== connection;
      if (!redirected) this.current = null;
      this.options.onClose?.(error);
      if (!redirected && !this.closed && this.cancelWaiting === null) this.dialLater();
    });
    this.options.onOpen?.(connection);
  }

  private dialLater(): void {
    const { rng, scheduler } = this.options;
    const delayMs = retryDelayMs(this.failures++, { rng, minMs: RETRY_MS_MIN, maxMs: RETRY_MS_MAX });
    this.cancelWaiting = scheduler.after(delayMs, () => this.dial());
  }
}
