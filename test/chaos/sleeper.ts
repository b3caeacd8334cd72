/** Pauses that end at once when the run is being stopped. */
export class Sleeper {
  private readonly wakers = new Set<() => void>();
  stopped = false;

  readonly sleep = (ms: number): Promise<void> =>
    new Promise((resolve) => {
      if (this.stopped) {
        resolve();
        return;
      }
      const wake = (): void => {
        clearTimeout(timer);
        this.wakers.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, ms);
      this.wakers.add(wake);
    });

  stop(): void {
    this.stopped = true;
    for (const wake of this.wakers) wake();
  }

  /** Stops at the first SIGINT or SIGTERM, and ends the process at the second. */
  stopOnSignals(say: (text: string) => void): void {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      process.on(signal, () => {
        if (this.stopped) process.exit(130);
        say(`${signal}: stopping; once more to stop at once`);
        this.stop();
      });
    }
  }
}
