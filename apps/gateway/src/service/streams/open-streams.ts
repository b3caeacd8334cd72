import type { Followers } from '#api';
import { TidelineError, nodeStopping, roughByteSize } from '#kernel';
import { LiveHeap, type Machine } from '#platform';

/** A stream takes up to 20 KiB of heap. This many are allowed even on a full heap, which they cannot have filled. */
export const STREAMS_ON_FULL_HEAP = 256;

export type HeapMachine = Pick<Machine, 'clock' | 'heap' | 'memory'>;

export type StreamKind = 'tails' | 'watches';

/**
 * The tails and watches open on this gateway, of all protocols: counted, limited, and ended together when it stops. Each kind has the
 * limit to itself, since an application opens a watch for each browser, and its consumers need tails.
 */
export class OpenStreams {
  private readonly ends: Record<StreamKind, Set<(error: TidelineError) => void>> = {
    tails: new Set(),
    watches: new Set(),
  };
  private readonly waits = new Set<(error: TidelineError) => void>();
  /** The number of open watches of each view that has any. */
  private readonly followers = new Map<string, Followers>();
  private heap: LiveHeap | null = null;
  isClosed = false;

  constructor(
    private readonly streamsMax: number,
    private readonly machine?: HeapMachine,
  ) {}

  get count(): number {
    return this.ends.tails.size + this.ends.watches.size;
  }

  /**
   * Registers a stream by the function that ends it. Returns a function that unregisters it.
   * @throws TidelineError `overloaded` · `shutting-down`
   */
  add(kind: StreamKind, end: (error: TidelineError) => void): () => void {
    if (this.isClosed) throw nodeStopping();
    const ends = this.ends[kind];
    if (ends.size >= this.streamsMax) {
      throw new TidelineError(
        'overloaded',
        `${this.streamsMax} ${kind} are open on this node already (--tail-subscribers-max)`,
        {
          details: { option: 'tail-subscribers-max', limit: this.streamsMax },
        },
      );
    }
    if (this.count >= STREAMS_ON_FULL_HEAP) this.assertHeapHasRoom();
    ends.add(end);
    return () => ends.delete(end);
  }

  followersOf(view: string): Followers {
    return this.followers.get(view) ?? { live: 0, watches: 0 };
  }

  /** Counts a watch among the followers of its view, until the returned function is called. */
  addFollower(view: string, kind: keyof Followers): () => void {
    const change = (by: number): void => {
      const before = this.followersOf(view);
      const after = { ...before, [kind]: before[kind] + by };
      if (after.live + after.watches === 0) this.followers.delete(view);
      else this.followers.set(view, after);
    };
    change(1);
    return () => change(-1);
  }

  private assertHeapHasRoom(): void {
    if (this.machine?.heap === undefined) return;
    const { clock, memory } = this.machine;
    const heap = (this.heap ??= new LiveHeap(this.machine.heap, { clock, heapBytes: memory.heapBytesMax() }));
    if (heap.isFull) heap.lookForRoom();
    else heap.watch();
    if (!heap.isFull) return;
    const used = `Node's heap has ${roughByteSize(heap.bytes)} in use, with ${this.count} tails and watches`;
    throw new TidelineError('overloaded', `${used}: raise --max-old-space-size in NODE_OPTIONS, or add a gateway`, {
      details: { option: 'max-old-space-size', limit: memory.heapBytesMax() },
    });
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
    this.heap?.close();
    for (const end of [...this.ends.tails, ...this.ends.watches, ...this.waits]) end(nodeStopping());
    this.ends.tails.clear();
    this.ends.watches.clear();
  }
}
