import { toTidelineError } from '#kernel';
import { Observable, map } from 'rxjs';

/** Items that arrived together. */
export interface ItemBatch<Item> {
  /** The items, in parts that are decoded lazily. */
  readonly parts: Iterable<readonly Item[]>;
  /** Call it once the items are consumed. The source then sends more. */
  release(): void;
}

/**
 * A stream that is both an Observable and an AsyncIterable. Observers get items as fast as they return. A `for await` loop applies
 * backpressure: more is requested only as it consumes items. Nothing is requested until the stream is subscribed to or iterated.
 */
export class ItemStream<Item> extends Observable<Item> implements AsyncIterable<Item> {
  constructor(
    private readonly batches: Observable<ItemBatch<Item>>,
    /** Ends a `for await` loop at once. `batches` must complete on this signal by itself. */
    private readonly signal?: AbortSignal,
  ) {
    super((subscriber) =>
      batches.subscribe({
        next: ({ parts, release }) => {
          try {
            for (const part of parts) for (const item of part) subscriber.next(item);
          } catch (thrown) {
            subscriber.error(toTidelineError(thrown));
          }
          release();
        },
        error: (error: unknown) => subscriber.error(error),
        complete: () => subscriber.complete(),
      }),
    );
  }

  /** Returns the same stream with each item mapped by `read`. */
  mapItems<Other>(read: (item: Item) => Other): ItemStream<Other> {
    return this.flatMapItems((item) => [read(item)]);
  }

  /** Returns the same stream with each item replaced by those that `read` returns. */
  flatMapItems<Other>(read: (item: Item) => Other[]): ItemStream<Other> {
    const batches = this.batches.pipe(map(({ parts, release }) => ({ parts: mapped(parts, read), release })));
    return new ItemStream(batches, this.signal);
  }

  [Symbol.asyncIterator](): AsyncGenerator<Item, void, undefined> {
    const left = new AbortController();
    const items = this.itemsUntil(this.signal ? AbortSignal.any([this.signal, left.signal]) : left.signal);
    const end = items.return.bind(items);
    // A generator handles `return` only between two items, and the next item may take long to arrive.
    items.return = (value) => {
      left.abort();
      return end(value);
    };
    return items;
  }

  private async *itemsUntil(signal: AbortSignal): AsyncGenerator<Item, void, undefined> {
    if (signal.aborted) return;
    const waiting: ItemBatch<Item>[] = [];
    const ended: { readonly error: unknown }[] = [];
    let wake = (): void => undefined;
    const end = (error: unknown): void => {
      ended.push({ error });
      wake();
    };
    const onAbort = (): void => wake();
    signal.addEventListener('abort', onAbort);
    const subscription = this.batches.subscribe({
      next: (batch) => {
        waiting.push(batch);
        wake();
      },
      error: end,
      complete: () => end(null),
    });
    try {
      while (!signal.aborted) {
        const batch = waiting.shift();
        if (batch !== undefined) {
          for (const part of batch.parts) {
            for (const item of part) {
              if (signal.aborted) return;
              yield item;
            }
          }
          batch.release();
        } else if (ended.length > 0) {
          if (ended[0].error === null) return;
          throw ended[0].error;
        } else {
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
        }
      }
    } finally {
      // Node keeps a combined signal for as long as it has a listener.
      signal.removeEventListener('abort', onAbort);
      subscription.unsubscribe();
    }
  }
}

/** Maps the items one by one, so that the items before a failing one are still delivered. */
function* mapped<Item, Other>(parts: Iterable<readonly Item[]>, read: (item: Item) => Other[]): Generator<Other[]> {
  for (const part of parts) for (const item of part) yield read(item);
}
