import { NO_OFFSET, TidelineError, disclosedError, type Offset } from '#kernel';
import { checkPartition, partitionsOf, type ReadPoints } from '#view-reads';
import type { ViewQuery, WatchChunk, WatchEvent } from '#views';
import { Subscription, tap } from 'rxjs';
import type { User } from '../../access/user.js';
import { heldIn } from '../memory/held-chunks.js';
import { LARGE_CHUNK_BYTES, ReaderStream, type StreamParts } from './reader-stream.js';
import { formatPosition, type StreamPosition } from './stream-position.js';
import { type TopicDirectory } from '../topic-directory.js';

export interface WatchParts extends StreamParts {
  readonly views: ViewQuery;
  readonly topics: TopicDirectory;
  readonly points: ReadPoints;
}

export interface WatchRequest {
  readonly view: string;
  readonly partition: number | null;
  readonly prefix: Buffer;
  /** Whether the stream begins with the entries that a default read would find. The default is true. */
  readonly current?: boolean;
  /** The position up to which the reader has received all changes. Null marks a new reader; undefined one that wants no positions. */
  readonly after?: StreamPosition | null;
}

const valueBytesOf = ({ events }: WatchChunk): number =>
  events.reduce((sum, event) => sum + (event.type === 'put' ? event.entry.value.length : 0), 0);

/** A chunk has one large value at most. The watches of a view in this process share its memory. */
const largeBufferOf = ({ events }: WatchChunk): ArrayBufferLike | undefined => {
  for (const event of events)
    if (event.type === 'put' && event.entry.value.length > LARGE_CHUNK_BYTES) return event.entry.value.buffer;
  return undefined;
};

export type WatchChange = Exclude<WatchEvent, { type: 'live' }>;

export type WatchItem =
  | WatchChange
  /** Sent once, after the current entries of all partitions. `positions` has the offset that they reflect in each partition. */
  | { readonly type: 'live'; readonly positions: StreamPosition }
  /** Sent first if the changes since the reader's position are no longer known. */
  | { readonly type: 'restart'; readonly error: TidelineError };

/**
 * Streams the entries of a view, then their changes. The host drops a reader with too many queued changes, and the gateway drops one that
 * stalls. A reader without a position then starts over with the current entries.
 */
export class WatchStream extends ReaderStream<WatchChunk, WatchItem> {
  private readonly liveOffsets = new Map<number, Offset>();
  private partitions: readonly number[] = [];
  private isRestart = false;

  private constructor(
    protected override readonly parts: WatchParts,
    private readonly request: WatchRequest,
  ) {
    super(parts);
  }

  /** Resolves when the positions are known, if they are wanted. @throws (rejects) `forbidden` · `unknown-view` · `unknown-partition` · `not-ready` */
  static async start(parts: WatchParts, user: User, request: WatchRequest): Promise<WatchStream> {
    const stream = new WatchStream(parts, request);
    stream.open('watches', user, () => user.allowAll('read', request.view, request.prefix));
    try {
      await stream.subscribe();
    } catch (error) {
      stream.end(null);
      throw disclosedError(error, user.mayRead);
    }
    return stream;
  }

  private async subscribe(): Promise<void> {
    const { view, partition, prefix, current = true, after } = this.request;
    const { view: name, topic } = await this.parts.topics.current(view);
    for (const named of after?.keys() ?? []) checkPartition(topic, named);
    if (partition !== null) checkPartition(topic, partition);
    this.partitions = partition === null ? partitionsOf(topic) : [partition];
    const { points, streams } = this.parts;
    this.whileOpen(new Subscription(streams.addFollower(name, 'watches')));
    const deadlineMs = points.deadlineMs(undefined);
    const starts = current
      ? await Promise.all(this.partitions.map((each) => points.watchFrom(topic, each, { kind: 'default' }, deadlineMs)))
      : [];
    const opened = new Set<number>();
    for (const [i, each] of this.partitions.entries()) {
      const position = after && (after.get(each) ?? null);
      const chunks = this.parts.views.watch({
        view: name,
        partition: each,
        prefix,
        current,
        after: position,
        partitions: topic.partitions,
        from: starts[i],
      });
      this.follow(
        each,
        chunks.pipe(
          heldIn(this.parts.memory, valueBytesOf, largeBufferOf),
          tap((chunk) => {
            if (after === undefined || opened.has(each)) return;
            opened.add(each);
            this.reached.set(each, chunk.position ?? NO_OFFSET);
            this.isRestart ||= chunk.isRestart ?? false;
          }),
        ),
      );
    }
    if (after !== undefined) await this.until(() => opened.size === this.partitions.length);
  }

  protected override bytesOf(chunk: WatchChunk): number {
    return valueBytesOf(chunk);
  }

  protected override *itemsOf(partition: number, { events, position }: WatchChunk): Generator<WatchItem> {
    if (this.isRestart) {
      this.isRestart = false;
      yield { type: 'restart', error: this.restartError() };
    }
    for (const [i, event] of events.entries()) {
      // The position is that of the whole chunk.
      if (position !== undefined && i === events.length - 1) this.reached.set(partition, position);
      if (event.type !== 'live') yield event;
      else if (this.liveOffsets.set(event.partition, event.offset).size === this.partitions.length)
        yield { type: 'live', positions: this.liveOffsets };
    }
    if (position !== undefined) this.reached.set(partition, position);
  }

  private restartError(): TidelineError {
    const { after, current = true } = this.request;
    const next = current ? 'they follow' : 'read them, or watch with current=true';
    return new TidelineError(
      'offset-out-of-range',
      `what changed after ${formatPosition(after!)} is not known here: forget the entries you have; ${next}`,
      { details: { position: this.positionText } },
    );
  }
}
