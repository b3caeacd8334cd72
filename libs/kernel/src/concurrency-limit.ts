/** Limits how many tasks run at a time. Further tasks wait in FIFO order. */
export class ConcurrencyLimit {
  readonly #waiting: (() => void)[] = [];
  #free: number;

  constructor(atOnce: number) {
    this.#free = atOnce;
  }

  async take<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      // The slot passes directly to the next waiter, so that a new caller cannot overtake it.
      if (next) next();
      else this.#free++;
    }
  }
}

/** A task that waits holds promises, and often a look-up or an error. A request may have a hundred thousand items. */
const MAPPED_AT_ONCE = 1024;

/** Like `Promise.all(items.map(work))`, but makes each promise only when its turn has come. After a failure it begins no further item. */
export const mapInTurns = async <Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
  atOnce = MAPPED_AT_ONCE,
): Promise<Result[]> => {
  const results: Result[] = [];
  let next = 0;
  const takeItems = async (): Promise<void> => {
    try {
      for (let at = next++; at < items.length; at = next++) results[at] = await work(items[at]);
    } finally {
      next = items.length;
    }
  };
  await Promise.all(Array.from({ length: Math.min(atOnce, items.length) }, takeItems));
  return results;
};
