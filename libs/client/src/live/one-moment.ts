import { TidelineError, pause, retryDelayMs, type Rng } from '#kernel';
import { isDeclaredTopic, isDerivedView, isView, nameOfView, type DeclaredTopic, type ViewType } from '#views';
import type { ViewOfRows } from '../typed-view.js';
import { currentRun, withinRun } from './current-run.js';
import type { LiveQueries } from './live-queries.js';
import { PinnedRun } from './pinned-run.js';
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
const FURTHER_VIEWS = 'the function has read a further view in each run. Name its views in the option views';
const RETRY_MS = { minMs: 2, maxMs: 200 };

/** The calls of `atOneMoment` of one client. */
export class OneMoment {
  /** This maps a function's text to the views that it has read, each with the time of the last read. The least recent come first. */
  private readonly learned = new Map<string, Map<string, number>>();

  constructor(
    private readonly client: SharedWatches,
    private readonly live: LiveQueries,
    private readonly transactions: { readonly isWithinFunction: boolean },
    private readonly rng: Rng,
  ) {}

  /** See `TidelineClient.atOneMoment`. */
  async run<Result>(read: () => Result, options: AtOneMomentOptions): Promise<Awaited<Result>> {
    const { pins, reader, warnings } = this.client.parts;
    if (typeof read !== 'function')
      throw badOption('atOneMoment takes a function, as atOneMoment(() => users.get(id)), and not its result');
    const { views, timeoutMs = reader.options.timeoutMs } = checked(options);
    if (currentRun() !== undefined) return await read();
    if (this.transactions.isWithinFunction)
      throw new TidelineError(
        'bad-request',
        'atOneMoment cannot be part of a transaction, whose commit would not check its reads: read with tx, or call it before the transaction',
      );
    if (!pins.areOffered) return this.proven(read, timeoutMs, 'the cluster has nodes from before 0.7.0');
    const { clock, scheduler } = reader.options;
    const endMs = clock.monotonicMs() + timeoutMs;
    const text = String(read);
    const known = new Set(views);
    /** The reasons for which runs have lost their moments. The last one alone would hide what has used up the time. */
    const reasons: string[] = [];
    for (;;) {
      const run = new PinnedRun(this.client, { known, guessed: this.learnedOf(text) });
      const [outcome] = await Promise.allSettled([(async () => withinRun(run, read))()]);
      run.isRunning = false;
      const { flaw } = run;
      if (flaw === null) {
        this.learn(text, run.views);
        if (outcome.status === 'rejected') throw outcome.reason;
        if (!run.hasAnswer) warnings.noReadAtOneMoment(read);
        return await outcome.value;
      }
      const leftMs = endMs - clock.monotonicMs();
      for (const view of run.views) known.add(view);
      if (flaw.kind === 'failed') throw flaw.error;
      if (flaw.kind === 'unpinnable') return this.proven(read, leftMs, flaw.why);
      if (flaw.kind === 'lost') reasons.unshift(flaw.error.message);
      if (flaw.kind === 'wrong-guess') this.learned.delete(text);
      else if (leftMs <= 0)
        throw noMoment(reasons.length === 0 ? FURTHER_VIEWS : [...new Set(reasons)].join('; before that: '));
      if (flaw.kind === 'lost')
        await pause(scheduler, retryDelayMs(reasons.length - 1, { ...RETRY_MS, rng: this.rng }));
    }
  }

  /** Resolves with the first result of a live query, which proves its moment without a pin of all views. */
  private proven<Result>(read: () => Result, timeoutMs: number, why: string): Promise<Awaited<Result>> {
    const { scheduler } = this.client.parts.reader.options;
    const ending = new AbortController();
    const { promise, resolve, reject } = Promise.withResolvers<Awaited<Result>>();
    const cancel = scheduler.after(Math.max(0, timeoutMs), () =>
      reject(noMoment(`${why}, so it needs a moment without changes, and there was none`)),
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

/** @throws TidelineError `bad-option` */
const checked = (options: AtOneMomentOptions | null): { views: string[]; timeoutMs: number | undefined } => {
  const { views = [], timeoutMs, ...others } = options ?? {};
  const [other] = Object.keys(others);
  if (other !== undefined) throw badOption(`atOneMoment has no option ${other}; there are views and timeoutMs`);
  if (timeoutMs !== undefined && !(typeof timeoutMs === 'number' && timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX))
    throw badOption(`timeoutMs is ${timeoutMs}; 1 to 2^31 − 1 is allowed`);
  return { views: Array.isArray(views) ? views.map(nameOf) : [nameOf(undefined)], timeoutMs };
};

const noMoment = (why: string): TidelineError =>
  new TidelineError('timeout', `atOneMoment has found no moment in time: ${why}`, { outcome: 'rejected' });
