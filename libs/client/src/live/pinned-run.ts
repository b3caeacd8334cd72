import { TidelineError, isTidelineError, toTidelineError } from '#kernel';
import { PIN_MS } from '#wire';
import type { ViewReader } from '../view-reader.js';
import { outsideRuns, type Run } from './current-run.js';
import { followedReads, type FollowedRead, type ViewReads } from './followed-reads.js';
import { tick } from './moments.js';
import type { Pin } from './pins.js';
import type { SharedWatches } from './shared-watches.js';

/** A view that is only guessed may be out of order, and the function may not need it. So such a pin is not awaited for long. */
const GUESSED_PIN_MS = 2_000;

/** Why the outcome of a run does not count. */
export type Flaw =
  /** The function has read a view that its pin lacks. The next pin has it. */
  | { readonly kind: 'further-view' }
  /** A pin with guessed views could not be made. The next pin has only the views that this run has read. */
  | { readonly kind: 'wrong-guess' }
  /** The pin could not be made or has ended, and the next one may do. */
  | { readonly kind: 'lost'; readonly error: TidelineError }
  /** A further run would not help, because a view does not answer or the function is too slow. */
  | { readonly kind: 'failed'; readonly error: TidelineError }
  /** No pin can have all reads of the function. */
  | { readonly kind: 'unpinnable'; readonly why: string };

interface Pinned {
  readonly pin: Pin;
  readonly asked: ReadonlySet<string>;
  readonly reader: ViewReader;
  /** When the pin arrived, by the monotonic clock. */
  readonly arrivedMs: number;
}

/** One call of the function of `atOneMoment`. Its first read asks for the pin, together with the other reads of that turn. */
export class PinnedRun implements Run {
  readonly of = 'atOneMoment';
  isRunning = true;
  flaw: Flaw | null = null;
  /** The views that the function has read. */
  readonly views = new Set<string>();
  /** Whether a read has got as far as the pin. */
  hasAnswer = false;
  private pinning: Promise<Pinned | null> | null = null;
  /** The time for which the slowest read has kept the function waiting. */
  private slowestReadMs = 0;

  constructor(
    private readonly client: SharedWatches,
    /** The views that this call is known to read, and those that only other calls of the function have read. */
    private readonly expected: { readonly known: ReadonlySet<string>; readonly guessed: readonly string[] },
  ) {}

  readsOf(client: SharedWatches): ViewReads {
    if (client === this.client) return followedReads((read) => outsideRuns(() => this.answer(read)));
    this.spoil({ kind: 'unpinnable', why: 'the function reads with several clients' });
    return client.parts.reader;
  }

  private async answer<Value>(read: FollowedRead<Value>): Promise<Value> {
    this.views.add(read.view);
    const pinned = await (this.pinning ??= this.pin());
    this.hasAnswer = true;
    return pinned?.pin.views.has(read.view) ? this.atPin(read, pinned) : this.atPresent(read, pinned);
  }

  private async atPin<Value>(read: FollowedRead<Value>, { reader, arrivedMs }: Pinned): Promise<Value> {
    const { clock } = reader.options;
    const askedMs = clock.monotonicMs();
    // A read that a frozen node has held up is not the function's fault.
    const isTooLate = askedMs - arrivedMs - this.slowestReadMs > PIN_MS;
    try {
      return await read.ask(reader, () => undefined);
    } catch (error) {
      if (isTidelineError(error, 'pin-lost'))
        this.spoil(isTooLate ? { kind: 'failed', error: tooLate() } : { kind: 'lost', error });
      throw error;
    } finally {
      this.slowestReadMs = Math.max(this.slowestReadMs, clock.monotonicMs() - askedMs);
    }
  }

  /** The function goes on with the present data, so that one run finds all its views. */
  private async atPresent<Value>(read: FollowedRead<Value>, pinned: Pinned | null): Promise<Value> {
    const flaw: Flaw = pinned?.asked.has(read.view)
      ? { kind: 'unpinnable', why: `view ${read.view} comes from another Kafka` }
      : { kind: 'further-view' };
    try {
      const value = await read.ask(this.client.parts.reader, () => undefined);
      this.spoil(flaw);
      return value;
    } catch (thrown) {
      const error = toTidelineError(thrown);
      // These two refusals tell nothing of the data, and so fit every moment.
      if (error.code !== 'forbidden' && error.code !== 'unknown-view')
        this.spoil(error.retriable ? { kind: 'failed', error } : flaw);
      throw thrown;
    }
  }

  /** Resolves with null after a wrong guess. The run then finds all its views, so that the call needs only one more pause of busy topics. */
  private async pin(): Promise<Pinned | null> {
    const { pins, reader, router } = this.client.parts;
    const { clock, scheduler } = reader.options;
    const notBefore = tick();
    await new Promise<void>((resolve) => scheduler.defer(resolve));
    const known = new Set([...this.expected.known, ...this.views]);
    const asked = new Set([...known, ...this.expected.guessed]);
    const isGuess = asked.size > known.size;
    try {
      const pinning = pins.pin(asked, notBefore);
      const pin = await (isGuess ? router.within(GUESSED_PIN_MS, pinning, 'rejected') : pinning);
      return { pin, asked, reader: reader.at(pin), arrivedMs: clock.monotonicMs() };
    } catch (thrown) {
      const error = toTidelineError(thrown);
      if (isGuess && error.code !== 'pin-lost') {
        this.spoil({ kind: 'wrong-guess' });
        return null;
      }
      this.spoil({ kind: error.code === 'pin-lost' ? 'lost' : 'failed', error });
      throw error;
    }
  }

  /** A read that ends after the function has returned is no part of its result. */
  private spoil(flaw: Flaw): void {
    const { kind = 'further-view' } = this.flaw ?? {};
    const saysMore = kind === 'further-view' || (kind === 'wrong-guess' && flaw.kind === 'failed');
    if (this.isRunning && saysMore) this.flaw = flaw;
  }
}

const tooLate = (): TidelineError =>
  new TidelineError(
    'pin-lost',
    `a moment lasts ${PIN_MS / 1000} seconds, and the function of atOneMoment has read after that: make all reads before the slow work`,
  );
