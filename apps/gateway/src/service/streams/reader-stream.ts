import { TidelineError, afterRunningTime, toTidelineError, disclosedError, type Offset, type MayRead } from '#kernel';
import { Subscription, type Observable } from 'rxjs';
import type { User } from '../../access/user.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import type { RequestMemory } from '../memory/request-memory.js';
import type { OpenStreams, StreamKind } from './open-streams.js';
import { formatPosition, type StreamPosition } from './stream-position.js';

/** The consumer of a pushed stream, such as a socket with a buffer. */
export interface StreamReader<Item> {
  /** Accepts the item. Returns false to request a pause, like `Writable.write`. */
  take(item: Item): boolean;
  /** Calls `resume` once, when the reader can accept more items. */
  whenReady(resume: () => void): void;
}

export interface StreamParts {
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
  readonly streams: OpenStreams;
  readonly memory: RequestMemory;
}

/** A larger chunk is handed on only when the budget has room, since each reader makes a copy of its own. */
export const LARGE_CHUNK_BYTES = 2 * 1024 * 1024;

/** A piece of one partition's stream. Releasing it lets the next one come. */
interface Chunk {
  release(): void;
}

/**
 * A tail or a watch, for one reader and at its pace:
 *
 *     partitions ─► chunks, in the order in which they come ─► items ─► for await (const item of stream), or stream.giveTo(reader)
 *                   released when their items were taken: a reader that pauses pauses the log or the view
 *
 * It ends when all partitions have ended or one has failed, when the user may not read any more, when the gateway stops, or when the reader is slow or gone.
 */
export abstract class ReaderStream<Part extends Chunk, Item> implements AsyncIterable<Item> {
  /** The last offset delivered to the reader, by partition. */
  protected readonly reached = new Map<number, Offset>();
  private readonly chunks: { readonly partition: number; readonly chunk: Part }[] = [];
  private readonly subscription = new Subscription();
  private openPartitions = 0;
  /** The error that ends the stream after the queued chunks. Null means a normal end, and undefined that the stream is open. */
  private ending: TidelineError | null | undefined;
  private isStopped = false;
  private mayRead: MayRead = () => false;
  /** Makes a pending `until` check its condition again. */
  private wake = (): void => undefined;

  constructor(protected readonly parts: StreamParts) {}

  /** Yields the items of a chunk. It must update `reached` before each item and after the last. */
  protected abstract itemsOf(partition: number, chunk: Part): Iterable<Item>;

  protected abstract bytesOf(chunk: Part): number;

  /** The position from which the reader can resume. It also advances past records that a filter skipped. */
  get position(): StreamPosition {
    return this.reached;
  }

  get positionText(): string {
    return formatPosition(this.reached);
  }

  /** @throws TidelineError `forbidden` · `overloaded` · `shutting-down` */
  protected open(kind: StreamKind, user: User, allow: () => void): void {
    this.mayRead = user.mayRead;
    const end = (error: TidelineError): void => this.end(error);
    // The rights come first, since a refused stream is never ended, and would keep its place.
    allow();
    this.subscription.add(this.parts.streams.add(kind, end));
    this.subscription.add(user.whileAllowed(allow, end));
  }

  /** Ends the subscription together with the stream. */
  protected whileOpen(subscription: Subscription): void {
    this.subscription.add(subscription);
  }

  protected follow(partition: number, chunks: Observable<Part>): void {
    this.openPartitions++;
    this.subscription.add(
      chunks.subscribe({
        next: (chunk) => {
          if (this.isStopped) return chunk.release();
          this.chunks.push({ partition, chunk });
          this.wake();
        },
        error: (thrown: unknown) => {
          const error = toTidelineError(thrown);
          // A stream that the budget has dropped ends at once, so that its queued chunks are freed.
          if (error.code === 'overloaded') this.end(error);
          this.ending ??= error;
          this.wake();
        },
        complete: () => {
          if (--this.openPartitions === 0) this.ending ??= null;
          this.wake();
        },
      }),
    );
  }

  /** Ends the stream at once and drops the queued chunks. The reader receives `error` unless it is null. */
  end(error: TidelineError | null): void {
    if (this.isStopped) return;
    this.isStopped = true;
    this.ending = error;
    this.subscription.unsubscribe();
    for (const { chunk } of this.chunks.splice(0)) chunk.release();
    this.wake();
  }

  /** Resolves with true when the condition holds, or with false when the stream has ended. @throws (rejects) the stream's error */
  protected async until(condition: () => boolean): Promise<boolean> {
    while (!condition()) {
      if (this.ending !== undefined) {
        const { ending } = this;
        this.end(ending);
        if (ending === null) return false;
        throw disclosedError(ending, this.mayRead);
      }
      await new Promise<void>((resolve) => (this.wake = resolve));
    }
    return true;
  }

  [Symbol.asyncIterator](): Required<Pick<AsyncIterator<Item, void>, 'next' | 'return'>> {
    const items = this.items();
    return {
      next: () => items.next(),
      // A suspended generator would see `return` only after the next chunk, so the stream is ended first.
      return: () => {
        this.end(null);
        return items.return();
      },
    };
  }

  private async *items(): AsyncGenerator<Item, void, undefined> {
    try {
      while (await this.until(() => this.chunks.length > 0)) {
        const bytes = this.bytesOf(this.chunks[0].chunk);
        if (bytes > LARGE_CHUNK_BYTES) (await this.parts.memory.reserve(bytes)).release(bytes);
        if (this.isStopped) continue;
        const { partition, chunk } = this.chunks.shift()!;
        for (const item of this.itemsOf(partition, chunk)) {
          yield item;
          if (this.isStopped) break;
        }
        chunk.release();
        // Other work gets a turn of the event loop between chunks.
        await new Promise<void>((resolve) => this.parts.time.scheduler.defer(resolve));
      }
    } finally {
      this.end(null);
    }
  }

  /** Pushes all items to the reader until the stream ends. @throws (rejects) the stream's error · `too-slow` when the reader stalls */
  async giveTo(reader: StreamReader<Item>): Promise<void> {
    const { slowReaderMs } = this.parts.limits;
    for await (const item of this) {
      if (reader.take(item)) continue;
      const cancel = afterRunningTime(this.parts.time.scheduler, slowReaderMs, () => this.end(this.tooSlow()));
      let resume = (): void => undefined;
      const ready = new Promise<void>((resolve) => (resume = resolve));
      reader.whenReady(resume);
      this.subscription.add(resume);
      await ready;
      this.subscription.remove(resume);
      cancel();
    }
  }

  private tooSlow(): TidelineError {
    const position = this.positionText;
    const advice = position === '' ? 'begin again' : `resume from ${position}`;
    const message = `the reader took nothing for ${this.parts.limits.slowReaderMs} ms; ${advice}`;
    return new TidelineError('too-slow', message, { details: { position } });
  }
}
