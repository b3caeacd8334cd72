import { isDeepStrictEqual } from 'node:util';
import { isTidelineError, toTidelineError, type TidelineError } from '#kernel';
import { endsLiveQuery } from '#views';
import { ViewEntry } from '../values.js';
import type { ViewReader } from '../view-reader.js';
import type { FollowedRead } from './followed-reads.js';
import { tick, type AnswerTimes } from './moments.js';
import type { Pin } from './pins.js';
import { FoundRange, type Read, type Scope } from './read-index.js';
import { ownCopyOf } from './result-copy.js';

type Outcome = { readonly value: unknown } | { readonly error: TidelineError };

/** Whether a live query waits for this failure to pass. A halted view goes on when it has been mended. */
export const isPassing = (error: unknown): boolean =>
  isTidelineError(error) &&
  (error.code === 'view-halted' || error.code === 'pin-lost' || (error.retriable && !endsLiveQuery(error)));

/**
 * The answer to one read. All live queries of a client that make this read share it until a change concerns it. They all have the client's
 * rights, and each gets a copy of its own.
 */
export class Answer implements Read, AnswerTimes {
  readonly askedAt = tick();
  answeredAt = Infinity;
  isAtomic = true;
  held: AnswerTimes['held'] = null;
  /** Whether the watch has reported every change that would have given the read another answer before it was asked. */
  hasKnownPast = false;
  /** Whether the answer may differ by now. No further proof then extends `held`. */
  isOutdated = false;
  /** The runs that use the answer. */
  readonly users = new Set<{ changed(): void }>();
  /** Resolves when the read has been answered or has failed. */
  readonly settled: Promise<void>;
  private outcome: Outcome | null = null;

  constructor(
    readonly read: FollowedRead,
    readonly scope: Scope,
    private readonly reader: ViewReader,
    /** The pin at which the read is made. Such an answer lacks the changes since. */
    readonly pin: Pin | null = null,
  ) {
    let partitions = 0;
    this.settled = this.ask((count) => (partitions += count)).then((outcome) => {
      this.outcome = outcome;
      this.answeredAt = tick();
      this.isAtomic = partitions <= 1 || 'error' in outcome;
      if (this.passingFailure !== null) this.isOutdated = true;
      // A refused query has no page, and any of its matches may change the refusal.
      const page = 'value' in outcome ? read.pageOf?.(outcome.value) : undefined;
      if (scope instanceof FoundRange && scope.answered(...(page ?? [[], null]))) this.changed();
    });
  }

  get error(): TidelineError | null {
    return this.outcome !== null && 'error' in this.outcome ? this.outcome.error : null;
  }

  get passingFailure(): TidelineError | null {
    return isPassing(this.error) ? this.error : null;
  }

  /** Whether the answer is an entry. An entry that is there has not expired at any earlier time. */
  get isEntry(): boolean {
    return this.outcome !== null && 'value' in this.outcome && this.outcome.value instanceof ViewEntry;
  }

  /** Resolves with a copy of the answer, or rejects with the read's error. */
  async copy(): Promise<unknown> {
    await this.settled;
    if ('error' in this.outcome!) throw this.outcome.error;
    return ownCopyOf(this.outcome!.value);
  }

  readonly changed = (): void => {
    if (this.isOutdated) return;
    this.isOutdated = true;
    for (const user of this.users) user.changed();
  };

  /** Makes the read again, and outdates the answer if the new one differs. */
  async compareWithPresent(): Promise<void> {
    const contentOf = (outcome: Outcome): unknown =>
      'error' in outcome ? [outcome.error.code] : { content: this.read.contentOf(outcome.value) };
    const present = await this.ask(() => undefined);
    if (!isDeepStrictEqual(contentOf(present), contentOf(this.outcome!))) this.changed();
  }

  private ask(count: (partitions: number) => void): Promise<Outcome> {
    return this.read.ask(this.reader, count).then(
      (value) => ({ value }),
      (thrown: unknown) => ({ error: toTidelineError(thrown) }),
    );
  }
}
