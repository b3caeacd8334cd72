import type { TidelineError } from '#kernel';
import type { Overtaking } from './overtaking.js';

const NAME_CHARS_MAX = 80;

/** Returns the function's name, or else the beginning of its text. */
const nameOf = (read: () => unknown): string => {
  const text = read.name || String(read).replace(/\s+/g, ' ');
  return `"${text.length > NAME_CHARS_MAX ? `${text.slice(0, NAME_CHARS_MAX)}…` : text}"`;
};

/** Tells the application why a live query is silent or may be wrong. A thousand viewers of one page cause each warning only once. */
export class LiveWarnings {
  private readonly told = new Set<string>();

  halted(view: string, { message }: TidelineError): void {
    this.warn(`live queries of view ${view} wait until it has been mended`, message);
  }

  overtaken(
    read: () => unknown,
    { busyViews, advice }: Pick<Overtaking, 'busyViews' | 'advice'>,
    seconds: number,
  ): void {
    this.warn(
      `the live query ${nameOf(read)} has had no result for ${seconds} seconds, because ${busyViews.toSorted().join(' and ')} kept changing while it read`,
      `${advice}. It keeps trying. If a result may mix moments, give live { atOneMoment: false }`,
    );
  }

  unreturned(read: () => unknown, seconds: number): void {
    this.warn(
      `the function of the live query ${nameOf(read)} has not returned after ${seconds} seconds`,
      'its page gets no result until it does. Give each call of another service a timeout',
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

  noReadAtOneMoment(read: () => unknown): void {
    this.warn(
      `the function ${nameOf(read)} of atOneMoment has returned without an answered read of the client`,
      'its result may mix moments. Await each read, and read with the client directly, not through a cache or a loader',
    );
  }

  private warn(what: string, advice: string): void {
    if (this.told.has(what)) return;
    this.told.add(what);
    process.emitWarning(`${what}: ${advice}`, 'TidelineWarning');
  }
}
