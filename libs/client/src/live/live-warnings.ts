import type { TidelineError } from '#kernel';

/** Tells the application why a live query is silent or may be wrong. A thousand viewers of one page cause each warning only once. */
export class LiveWarnings {
  private readonly told = new Set<string>();

  halted(view: string, { message }: TidelineError): void {
    this.warn(`live queries of view ${view} wait until it has been mended`, message);
  }

  overtaken(views: readonly string[], seconds: number): void {
    this.warn(
      `a live query has had no result for ${seconds} seconds, because ${views.toSorted().join(' and ')} kept changing while it read`,
      'it keeps trying. Make its reads sooner and in parallel, or read one derived view that joins them. If a result may mix moments, give live { atOneMoment: false }',
    );
  }

  unawaitedRead(view: string): void {
    this.warn(
      `a function of live has returned before its read of ${view} was answered`,
      'the result lacks that read. Await each read, and use for … of or Promise.all in place of forEach',
    );
  }

  noRead(): void {
    this.warn(
      'a function of live has made no read, so it will never run again',
      "a cache, or a loader that batches the reads of several callers, hides them from live. Read with the client directly: it combines the functions' reads itself",
    );
  }

  private warn(what: string, advice: string): void {
    if (this.told.has(what)) return;
    this.told.add(what);
    process.emitWarning(`${what}: ${advice}`, 'TidelineWarning');
  }
}
