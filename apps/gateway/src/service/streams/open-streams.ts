import { TidelineError, nodeStopping } from '#kernel';

/** The tails and watches open on this gateway, of all protocols: counted, limited, and ended together when it stops. */
export class OpenStreams {
  private readonly ends = new Set<(error: TidelineError) => void>();
  private readonly waits = new Set<(error: TidelineError) => void>();
  isClosed = false;

  constructor(private readonly streamsMax: number) {}

  get count(): number {
    return this.ends.size;
  }

  /**
   * Registers a stream by the function that ends it. Returns a function that unregisters it.
   * @throws TidelineError `overloaded` · `shutting-down`
   */
  add(end: (error: TidelineError) => void): () => void {
    if (this.isClosed) throw nodeStopping();
    if (this.ends.size >= this.streamsMax) {
      throw new TidelineError(
        'overloaded',
        `${this.streamsMax} tails and watches are open already (--tail-subscribers-max)`,
        {
          details: { limit: this.streamsMax },
        },
      );
    }
    this.ends.add(end);
    return () => this.ends.delete(end);
  }

  /** Settles like a long poll, or rejects with `shutting-down` as soon as the gateway stops. */
  untilClosed<T>(poll: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.isClosed) reject(nodeStopping());
      this.waits.add(reject);
      poll.then(resolve, reject).finally(() => this.waits.delete(reject));
    });
  }

  close(): void {
    this.isClosed = true;
    for (const end of [...this.ends, ...this.waits]) end(nodeStopping());
    this.ends.clear();
  }
}
