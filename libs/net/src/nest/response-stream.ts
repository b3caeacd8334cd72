import { ERROR_CODES, TidelineError } from '#kernel';

/** Takes the packets of a response, which are the text of JSON messages. */
export interface ResponseSink {
  /** True while the caller has room for more packets. */
  readonly writable: boolean;
  /** Encodes a value, and may throw if it cannot be serialized. If `last` is true, the packet also ends the response. */
  encode(value: unknown, last: boolean): string;
  send(packet: string): void;
  /** The packet that ends a response without an item. */
  encodeEnd(error: TidelineError | null): string;
}

const isAsyncIterable = (value: unknown): value is AsyncIterable<unknown> =>
  typeof value === 'object' && value !== null && Symbol.asyncIterator in value;

/** Hides the message of a defect from clients; the log has it. */
const shown = (error: unknown, message: string): TidelineError =>
  error instanceof TidelineError ? error : new TidelineError('internal', message, { cause: error });

/**
 * Sends a handler's result: a value in one packet, or the items of an AsyncIterable one by one. While the caller has no room, nothing is
 * sent and no item is pulled. However a stream ends (done, failed, cancelled, disconnected), its iterator's `return` is called.
 */
export class ResponseStream {
  private isDone = false;
  /** The packet that waits until the caller has room. */
  private waiting: { readonly packet: string; readonly last: boolean } | null = null;
  private iterator: AsyncIterator<unknown> | null = null;
  private isPulling = false;

  constructor(
    private readonly sink: ResponseSink,
    /** Called once, after the last packet or on cancel. */
    private readonly finished: () => void,
  ) {}

  /** Length of the packet that waits for room. */
  get waitingLength(): number {
    return this.waiting?.packet.length ?? 0;
  }

  run(result: unknown): void {
    if (isAsyncIterable(result)) {
      this.iterator = result[Symbol.asyncIterator]();
      // The caller may have left while the handler was opening the stream.
      if (this.isDone) this.releaseIterator();
      else this.pull();
    } else if (!this.isDone) this.deliver(result, true);
  }

  fail(error: unknown): void {
    this.end(shown(error, ERROR_CODES.internal.summary));
  }

  /** Called when the caller has room again. */
  writable(): void {
    this.flush();
    this.pull();
  }

  /** Ends the response and releases its iterator. Nothing is sent after this. */
  cancel(): void {
    if (this.isDone) return;
    this.isDone = true;
    this.waiting = null;
    this.releaseIterator();
    this.finished();
  }

  private releaseIterator(): void {
    // A generator that is awaiting something handles `return` afterwards. Its errors no longer matter.
    void this.iterator?.return?.()?.then(undefined, () => undefined);
  }

  private deliver(value: unknown, last: boolean): void {
    try {
      this.waiting = { packet: this.sink.encode(value, last), last };
    } catch (error) {
      return this.end(shown(error, 'the response cannot be written'));
    }
    this.flush();
  }

  private flush(): void {
    const { waiting } = this;
    if (waiting === null || !this.sink.writable) return;
    this.waiting = null;
    this.sink.send(waiting.packet);
    if (waiting.last) this.cancel();
  }

  private end(error: TidelineError | null): void {
    if (this.isDone) return;
    this.sink.send(this.sink.encodeEnd(error));
    this.cancel();
  }

  private pull(): void {
    if (this.iterator === null || this.isPulling || this.isDone || this.waiting !== null || !this.sink.writable) return;
    this.isPulling = true;
    this.iterator.next().then(
      (result) => {
        this.isPulling = false;
        if (this.isDone) return;
        if (result.done === true) return this.end(null);
        this.deliver(result.value, false);
        this.pull();
      },
      (error: unknown) => this.fail(error),
    );
  }
}
