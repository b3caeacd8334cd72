import { isTidelineError } from '#kernel';

interface WaitingWrite {
  start(): void;
  fail(error: unknown): void;
}

/** Queues writes until the client knows their topic or partition. The writes of one name share a look-up, so they keep their order. */
export class WriteLookUps {
  private readonly waiting = new Map<string, WaitingWrite[]>();

  /** Whether writes wait for this name. A further write must then queue behind them, even if the name is known by now. */
  has(name: string): boolean {
    return this.waiting.has(name);
  }

  after<T>(name: string, lookUp: () => Promise<unknown>, write: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const writes = this.waiting.get(name) ?? [];
      this.waiting.set(name, writes);
      if (writes.push({ start: () => resolve(write()), fail: reject }) === 1) void this.run(name, writes, lookUp);
    });
  }

  private async run(name: string, writes: WaitingWrite[], lookUp: () => Promise<unknown>): Promise<void> {
    while (writes.length > 0) {
      const earlier = writes.length;
      try {
        await lookUp();
        break;
      } catch (error) {
        // The topic or partition may have been created during the look-up. Writes that arrived meanwhile get a new look-up.
        const isMissing = isTidelineError(error, 'unknown-topic') || isTidelineError(error, 'unknown-partition');
        for (const write of writes.splice(0, isMissing ? earlier : Infinity)) write.fail(error);
      }
    }
    this.waiting.delete(name);
    for (const write of writes) write.start();
  }
}
