import { TidelineError, isTidelineError, pause, retryDelayMs, toTidelineError, type Rng } from '#kernel';
import { isDeclaredTopic, isDerivedView, isView, nameOfView, type DeclaredTopic, type ViewType } from '#views';
import { PIN_MS } from '#wire';
import type { ViewOfRows } from '../typed-view.js';
import type { ViewReader } from '../view-reader.js';
import { currentRun, outsideRuns, withinRun, type Run } from './current-run.js';
import { followedReads, type FollowedRead, type ViewReads } from './followed-reads.js';
import type { LiveQueries } from './live-queries.js';
import { tick } from './moments.js';
import type { Pin } from './pins.js';
import type { SharedWatches } from './shared-watches.js';

export interface AtOneMomentOptions {
  /** The views that the function will read, as names or declarations. They save the run in which the client would find them. */
  readonly views?: readonly (string | DeclaredTopic | ViewOfRows<unknown> | ViewType)[];
  /** The time after which no further run begins. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number;
}

const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const FUNCTIONS_MAX = 1_000;
/** A function's earlier views are pinned for this long after it has last read them, and only the latest so many. */
const LEARNED = { ms: 60_000, viewsMax: 32 };
const RETRY_MS = { minMs: 2, maxMs: 200 };

/** Why the outcome of a run does not count. */
type Flaw =
  /** The function has read a view that its pin lacks. The next pin has it. */
  | { readonly kind: 'further-view' }
  /** The pin could not be made, or has ended. */
  | { readonly kind: 'no-pin'; readonly error: TidelineError }
  /** No pin can have all reads of the function. */
  | { readonly kind: 'unpinnable'; readonly why: string };

/** One call of the function of `atOneMoment`. Its first read asks for the pin, together with the other reads of that turn. */
class PinnedRun implements Run {
  readonly of = 'atOneMoment';
  isRunning = true;
  flaw: Flaw | null = null;
  /** The views that the function has read. */
  readonly views = new Set<string>();
  /** When the pin arrived, by the monotonic clock. */
  pinnedMs = Infinity;
  private pinning: Promise<{ pin: Pin; asked: ReadonlySet<string>; reader: ViewReader }> | null = null;

  constructor(
    private readonly client: SharedWatches,
    private readonly expected: readonly string[],
  ) {}

  /** Whether a read has got as far as the pin. */
  get hasAnswer(): boolean {
    return this.pinnedMs < Infinity;
  }

  readsOf(client: SharedWatches): ViewReads {
    if (client === this.client) return followedReads((read) => outsideRuns(() => this.answer(read)));
    this.spoil({ kind: 'unpinnable', why: 'the function reads with several clients' });
    return client.parts.reader;
  }

  private async answer<Value>(read: FollowedRead<Value>): Promise<Value> {
    const { view } = read;
    this.views.add(view);
    const { pin, asked, reader } = await (this.pinning ??= this.pin());
    if (pin.views.has(view))
      return read
        .ask(reader, () => undefined)
        .catch((error: unknown) => {
          if (isTidelineError(error, 'pin-lost')) this.spoil({ kind: 'no-pin', error });
          throw error;
        });
    const flaw: Flaw = asked.has(view)
      ? { kind: 'unpinnable', why: `view ${view} comes from another Kafka` }
      : { kind: 'further-view' };
    try {
      // The function goes on with the present data, so that one run finds all its views.
      const value = await read.ask(this.client.parts.reader, () => undefined);
      this.spoil(flaw);
      return value;
    } catch (error) {
      // These two refusals tell nothing of the data, and so fit every moment.
      if (!isTidelineError(error, 'forbidden') && !isTidelineError(error, 'unknown-view')) this.spoil(flaw);
      throw error;
    }
  }

  private async pin(): Promise<{ pin: Pin; asked: ReadonlySet<string>; reader: ViewReader }> {
    const { pins, reader } = this.client.parts;
    const { clock, scheduler } = reader.options;
    const notBefore = tick();
    await new Promise<void>((resolve) => scheduler.defer(resolve));
    const asked = new Set([...this.expected, ...this.views]);
    try {
      const pin = await pins.pin(asked, notBefore);
      this.pinnedMs = clock.monotonicMs();
      return { pin, asked, reader: reader.at(pin) };
    } catch (thrown) {
      const error = toTidelineError(thrown);
      this.spoil({ kind: 'no-pin', error });
      throw error;
    }
  }

  /** A read that ends after the function has returned is no part of its result. */
  private spoil(flaw: Flaw): void {
    if (this.isRunning && (this.flaw === null || this.flaw.kind === 'further-view')) this.flaw = flaw;
  }
}

/** The calls of `atOneMoment` of one client. */
export class OneMoment {
  /** By a function's text: the views that it has read, each with the time of the last read. The least recent come first. */
  private readonly learned = new Map<string, Map<string, number>>();

  constructor(
    private readonly client: SharedWatches,
    private readonly live: LiveQueries,
    private readonly rng: Rng,
  ) {}

  /** See `TidelineClient.atOneMoment`. */
  async run<Result>(read: () => Result, options: AtOneMomentOptions): Promise<Awaited<Result>> {
    const { pins, reader, warnings } = this.client.parts;
    const { views = [], timeoutMs = reader.options.timeoutMs } = options;
    if (typeof read !== 'function')
      throw badOption('atOneMoment takes a function, as atOneMoment(() => users.get(id)), and not its result');
    if (!(typeof timeoutMs === 'number' && timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX))
      throw badOption(`timeoutMs is ${timeoutMs}; 1 to 2^31 − 1 is allowed`);
    const own = new Set(Array.isArray(views) ? views.map(nameOf) : [nameOf(undefined)]);
    if (currentRun() !== undefined) return await read();
    const { clock, scheduler } = reader.options;
    const endMs = clock.monotonicMs() + timeoutMs;
    if (!pins.areOffered) return this.proven(read, timeoutMs, 'the cluster has nodes from before 0.7.0');
    const text = String(read);
    let guessed = this.learnedOf(text);
    for (let losses = 0; ;) {
      const run = new PinnedRun(this.client, [...own, ...guessed]);
      const [outcome] = await Promise.allSettled([(async () => withinRun(run, read))()]);
      run.isRunning = false;
      const { flaw } = run;
      const leftMs = endMs - clock.monotonicMs();
      for (const view of run.views) own.add(view);
      this.learn(text, run.views);
      if (flaw === null) {
        if (outcome.status === 'rejected') throw outcome.reason;
        if (!run.hasAnswer) warnings.noReadAtOneMoment(read);
        return await outcome.value;
      }
      if (flaw.kind === 'unpinnable') return this.proven(read, leftMs, flaw.why);
      if (flaw.kind === 'further-view') {
        if (leftMs <= 0)
          throw noMoment('the function has read a further view in each run: name its views in the option views');
        continue;
      }
      if (clock.monotonicMs() - run.pinnedMs > PIN_MS)
        throw noMoment(
          `a moment lasts ${PIN_MS / 1000} seconds, and the function has read after that. Make all reads before the slow work`,
        );
      // A view that only an earlier call has read may have halted since.
      const hasGuessed = guessed.some((view) => !own.has(view));
      if (flaw.error.code !== 'pin-lost') {
        if (!hasGuessed) throw flaw.error;
        this.learned.delete(text);
        guessed = [];
      } else if (leftMs <= 0) throw noMoment(flaw.error.message, flaw.error);
      else await pause(scheduler, retryDelayMs(losses++, { ...RETRY_MS, rng: this.rng }));
    }
  }

  /** Resolves with the first result of a live query, which proves its moment without a pin of all views. */
  private proven<Result>(read: () => Result, timeoutMs: number, why: string): Promise<Awaited<Result>> {
    const { scheduler } = this.client.parts.reader.options;
    const ending = new AbortController();
    const { promise, resolve, reject } = Promise.withResolvers<Awaited<Result>>();
    const cancel = scheduler.after(Math.max(0, timeoutMs), () =>
      reject(noMoment(`${why}, so it needs a moment without changes, and there was none in time`)),
    );
    this.live.stream(read, { signal: ending.signal }).subscribe({
      next: resolve,
      error: reject,
      complete: () => reject(new TidelineError('shutting-down', 'the client is closed')),
    });
    return promise.finally(() => {
      cancel();
      ending.abort();
    });
  }

  private learnedOf(text: string): string[] {
    const oldestMs = this.client.parts.reader.options.clock.monotonicMs() - LEARNED.ms;
    return [...(this.learned.get(text) ?? [])].flatMap(([view, readMs]) => (readMs >= oldestMs ? view : []));
  }

  private learn(text: string, views: ReadonlySet<string>): void {
    const nowMs = this.client.parts.reader.options.clock.monotonicMs();
    const earlier = [...(this.learned.get(text) ?? [])].filter(([view]) => !views.has(view));
    const kept = [...earlier.slice(-LEARNED.viewsMax), ...Array.from(views, (view) => [view, nowMs] as const)];
    this.learned.delete(text);
    this.learned.set(text, new Map(kept));
    if (this.learned.size > FUNCTIONS_MAX) this.learned.delete(this.learned.keys().next().value!);
  }
}

const badOption = (message: string): TidelineError => new TidelineError('bad-option', message);

const nameOf = (view: unknown): string => {
  if (typeof view === 'string') return view;
  if (isDeclaredTopic(view)) return view.name;
  if (isView(view)) return nameOfView(view);
  if (isDerivedView(view)) return view.step.options.name;
  throw badOption('views is a list of names, declared topics, projections and derived views');
};

const noMoment = (why: string, cause?: TidelineError): TidelineError =>
  new TidelineError('pin-lost', `atOneMoment could not read at one moment: ${why}`, { cause });
