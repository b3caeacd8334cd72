import type { Scheduler } from '#kernel';

export interface Turn {
  /** Resolves when all earlier turns at its entries have ended. */
  readonly begun: Promise<void>;
  /** Whether the turn is for this entry and has not ended. */
  has(name: string): boolean;
  end(): void;
}

/**
 * Lets the transactions of one client that compete for an entry run in the order of their arrival. Otherwise all would run again after each
 * commit, and some would never win. A turn joins the queues of all its entries at once, so turns cannot wait for each other in a cycle.
 * Only speed depends on turns: the server checks every commit.
 */
export class KeyTurns {
  /** The end of the last turn in each queue, by the entry's name. */
  private readonly last = new Map<string, Promise<void>>();

  constructor(private readonly scheduler: Scheduler) {}

  isTaken(name: string): boolean {
    return this.last.has(name);
  }

  /** The turn ends `limitMs` after its beginning at the latest, because its transaction may be slow, or wait for a later one. */
  take(given: Iterable<string>, limitMs: number): Turn {
    const names = new Set(given);
    const earlier = [...names].flatMap((name) => this.last.get(name) ?? []);
    let cancel = (): void => undefined;
    let resolve: () => void;
    const ended = new Promise<void>((settle) => (resolve = settle));
    for (const name of names) this.last.set(name, ended);
    let isEnded = false;
    const end = (): void => {
      isEnded = true;
      cancel();
      for (const name of names) if (this.last.get(name) === ended) this.last.delete(name);
      resolve();
    };
    const begun = Promise.all(earlier).then(() => {
      if (!isEnded) cancel = this.scheduler.after(limitMs, end);
    });
    return { begun, has: (name) => !isEnded && names.has(name), end };
  }
}
