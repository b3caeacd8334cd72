import { isDeepStrictEqual } from 'node:util';
import { retryDelayMs, type Clock, type Rng, type Scheduler, type TidelineError } from '#kernel';
import type { ItemBatch } from '#net';
import type { Subscriber } from 'rxjs';
import { callerContext } from '../caller-context.js';
import { runSpan } from '../tracing.js';
import { LiveRun, type RunOwner } from './live-run.js';
import type { LiveWarnings } from './live-warnings.js';
import { tick } from './moments.js';
import { Overtaking } from './overtaking.js';
import { comparableCopyOf } from './result-copy.js';
import type { RunLane, Runnable } from './run-lane.js';
import type { SharedWatch } from './shared-watches.js';

/** The longest pause before an overtaken run is repeated. */
const REPEAT_PAUSE_MS = 10;
const RETRY_MS = { minMs: 50, maxMs: 2_000 };
/** After this many seconds of overtaken runs the application is warned, and the query tries more rarely. */
const OVERTAKEN_SECONDS_MAX = 5;
const OVERTAKEN_PAUSE_MS = 2_000;
/** The application is warned of a function that has not returned after this many seconds, unless it waits for a read. */
const RUN_SECONDS_MAX = 10;

/** The reason for a run. Each has its own lane, so that a change waits neither for many new subscribers nor for the runs after a restart. */
export type Cause = 'subscribed' | 'changed' | 'restarted';

export interface LiveParts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  readonly warnings: LiveWarnings;
}

/**
 * `cause` is the reason for the next call of the function. From `running` on, it is null until something changes again.
 *
 *     idle ──► pausing ──► preparing ──► queued ──► running ──► ending ──► idle
 *                 ▲            │ overtaken                        │ overtaken, or a further cause
 *                 └────────────┴──────────────────────────────────┘
 */
type State =
  | { readonly name: 'idle'; readonly pauseEndMs: number }
  | { readonly name: 'pausing'; cause: Cause; readonly cancel: () => void }
  /** The run gets its pin, and fetches the reads of the last run. A `plain` run skips this. */
  | { readonly name: 'preparing'; cause: Cause; readonly run: LiveRun }
  | { readonly name: 'queued'; readonly cause: Cause; readonly run: LiveRun }
  | { readonly name: 'running'; cause: Cause | null; readonly run: LiveRun }
  /** The function has returned. The query proves the moment, and waits for the subscriber to take the result. */
  | { readonly name: 'ending'; cause: Cause | null }
  | { readonly name: 'closed' };

/** How the next run gets answers of one moment. */
type Plan =
  /** The function just reads. `failures` counts the runs in a row whose reads have failed. */
  | { readonly kind: 'plain'; readonly failures: number }
  /** The reads of the last run are fetched together and proven, and only then does the function run, which may thus be slow. */
  | { readonly kind: 'ahead' }
  /** The reads of the last run are fetched at a pin. The function runs at that pin too, so it may also make other reads than before. */
  | { readonly kind: 'pinned'; readonly overtaking: Overtaking };

const PLAIN: Plan = { kind: 'plain', failures: 0 };

/**
 * One subscription. The outcome of a run counts only if all its answers held at one moment. On quiet data the change streams prove that
 * (moments.ts), which holds nobody up and lets a run use the answers of the last one. Once writers overtake a run, the next ones read at pins.
 */
export class LiveQuery<Result> implements RunOwner, Runnable {
  readonly watches = new Set<SharedWatch>();
  readonly subscribedAt = tick();
  private readonly context = callerContext();
  private state: State = { name: 'idle', pauseEndMs: -Infinity };
  private plan = PLAIN;
  /** The last run that has ended. Its answers are kept until the next has, which can use those that still hold. */
  private lastRun: LiveRun | null = null;
  /** The last result, with its moment as a tick. No later result is of an earlier moment. */
  private shown: { readonly copy: unknown; readonly moment: number } | null = null;

  constructor(
    private readonly queries: { readonly parts: LiveParts; readonly lanes: Readonly<Record<Cause, RunLane>> },
    private readonly read: () => Result,
    private readonly options: { readonly pauseMs: number; readonly atOneMoment: boolean },
    private readonly subscriber: Subscriber<ItemBatch<Awaited<Result>>>,
  ) {
    this.want('subscribed');
  }

  changed(): void {
    this.want('changed');
  }

  restart(watch: SharedWatch): void {
    const { state, plan } = this;
    // The writers are not to blame for the time of an outage.
    if (plan.kind === 'pinned') plan.overtaking.sinceMs = Infinity;
    if (('run' in state ? state.run : this.lastRun)?.reads(watch)) this.want('restarted');
  }

  end(error: TidelineError | null): void {
    if (error === null) this.subscriber.complete();
    else this.subscriber.error(error);
  }

  close(): void {
    const { state } = this;
    this.state = { name: 'closed' };
    if (state.name === 'pausing') state.cancel();
    if (state.name === 'queued') this.queries.lanes[state.cause].waiting.delete(this);
    if ('run' in state) state.run.drop();
    this.lastRun?.drop();
    this.leaveUnreadWatches();
  }

  run(): Promise<void> {
    const { state } = this;
    if (state.name !== 'queued') return Promise.resolve();
    this.state = { name: 'running', cause: null, run: state.run };
    return this.context.runInAsyncScope(() => this.evaluate(state.run));
  }

  private get isClosed(): boolean {
    return this.state.name === 'closed';
  }

  private get cause(): Cause | null {
    return 'cause' in this.state ? this.state.cause : null;
  }

  private get notBefore(): number {
    return this.shown?.moment ?? this.subscribedAt;
  }

  private want(cause: Cause): void {
    const { state } = this;
    if (state.name === 'closed' || this.cause === cause || this.cause === 'changed') return;
    if (state.name === 'idle') return this.pauseUntil(state.pauseEndMs, cause);
    if (state.name !== 'queued') return void (state.cause = cause);
    this.queries.lanes[state.cause].waiting.delete(this);
    this.enterLane(state.run, cause);
  }

  /** Ends a run. The next one begins after the pause, if it has a cause. */
  private rest(pauseMs: number, cause: Cause | null): void {
    if (this.isClosed) return;
    const pauseEndMs = this.queries.parts.clock.monotonicMs() + pauseMs;
    const next = this.cause ?? cause;
    if (next === null) this.state = { name: 'idle', pauseEndMs };
    else this.pauseUntil(pauseEndMs, next);
  }

  private pauseUntil(endMs: number, cause: Cause): void {
    const { clock, scheduler } = this.queries.parts;
    const leftMs = endMs - clock.monotonicMs();
    if (leftMs <= 0) return this.begin(cause);
    this.state = { name: 'pausing', cause, cancel: scheduler.after(leftMs, () => this.begin(this.cause!)) };
  }

  private begin(cause: Cause): void {
    const run = new LiveRun(this);
    if (this.plan.kind === 'plain') return this.enterLane(run, cause);
    this.state = { name: 'preparing', cause, run };
    void this.prepare(run);
  }

  private enterLane(run: LiveRun, cause: Cause): void {
    this.state = { name: 'queued', cause, run };
    this.queries.lanes[cause].add(this);
  }

  /** Takes no place in a lane, so that all viewers of a busy page share one pin and its answers. */
  private async prepare(run: LiveRun): Promise<void> {
    const overtaking = this.plan.kind === 'pinned' ? this.plan.overtaking : null;
    if (overtaking !== null) run.pin = await overtaking.pin(this.notBefore);
    await run.fetchAhead(this.lastRun!);
    // A read that has failed may be one that the function no longer makes, but a lost pin fails all reads.
    const failure = run.passingFailure?.error;
    const mayRun = failure ? failure.code !== 'pin-lost' : (await run.moment(this.notBefore)) !== null;
    if (!mayRun || overtaking?.keepsHold !== true || this.isClosed) run.pin?.hold?.release();
    if (this.isClosed) return;
    if (mayRun) return this.enterLane(run, this.cause!);
    this.retire(run);
    this.tryAgain(run);
  }

  private async evaluate(run: LiveRun): Promise<void> {
    const { clock, rng, warnings } = this.queries.parts;
    const beganMs = clock.monotonicMs();
    if (this.lastRun?.stage === 'followed') this.lastRun.stage = 'returned';
    const span = runSpan(this.shown === null);
    const outcome = await this.call(run, span === null ? this.read : () => span.within(this.read));
    const runMs = clock.monotonicMs() - beganMs;
    this.retire(run);
    const failure = run.passingFailure;
    const moment = failure === null && this.options.atOneMoment ? await run.moment(this.notBefore) : this.notBefore;
    run.pin?.hold?.release();
    const thrown = moment !== null && outcome.status === 'rejected' ? { error: outcome.reason as unknown } : null;
    span?.end(failure !== null || moment === null, failure ?? thrown);
    if (this.isClosed) return;
    if (moment === null || failure?.error.code === 'pin-lost') return this.tryAgain(run, runMs);
    if (failure !== null) {
      if (failure.error.code === 'view-halted') warnings.halted(failure.view, failure.error);
      const failures = this.plan.kind === 'plain' ? this.plan.failures : 0;
      this.plan = { kind: 'plain', failures: failures + 1 };
      return this.rest(retryDelayMs(failures, { ...RETRY_MS, rng }), 'restarted');
    }
    if (outcome.status === 'rejected') return this.subscriber.error(outcome.reason);
    run.stage = 'followed';
    this.plan = this.planAfter(run, runMs);
    if (run.outdated.length > 0) this.want('changed');
    this.deliver(run, outcome.value, moment);
  }

  private async call(run: LiveRun, read: () => Result): Promise<PromiseSettledResult<Awaited<Result>>> {
    const { scheduler, warnings } = this.queries.parts;
    const look = (): void => {
      if (run.awaitsRead) cancel = scheduler.after(RUN_SECONDS_MAX * 1000, look);
      else if (!this.isClosed) warnings.unreturned(this.read, RUN_SECONDS_MAX);
    };
    let cancel = scheduler.after(RUN_SECONDS_MAX * 1000, look);
    run.whenDropped = () => cancel();
    const [outcome] = await Promise.allSettled([run.call(read)]);
    cancel();
    return outcome;
  }

  /** Makes the run the last one. */
  private retire(run: LiveRun): void {
    if (!this.isClosed) this.state = { name: 'ending', cause: this.cause };
    this.lastRun?.drop();
    this.lastRun = run;
    this.leaveUnreadWatches();
  }

  /** A page whose result is outdated on arrival is busy, so its next run does not try its luck first. */
  private planAfter(run: LiveRun, runMs: number): Plan {
    if (run.outdated.length === 0 || !this.options.atOneMoment) return PLAIN;
    if (run.pin !== null) return { kind: 'pinned', overtaking: new Overtaking().note(run, runMs) };
    return run.taken.size > 1 || this.plan.kind !== 'plain' ? { kind: 'ahead' } : PLAIN;
  }

  /** Plans the next attempt after a run whose answers no moment had. */
  private tryAgain(run: LiveRun, runMs?: number): void {
    const { clock, warnings } = this.queries.parts;
    const nowMs = clock.monotonicMs();
    const overtaking = (this.plan.kind === 'pinned' ? this.plan.overtaking : new Overtaking()).note(run, runMs);
    this.plan = { kind: 'pinned', overtaking };
    overtaking.sinceMs = Math.min(overtaking.sinceMs, nowMs);
    const isStarved = nowMs - overtaking.sinceMs >= OVERTAKEN_SECONDS_MAX * 1000;
    if (isStarved) warnings.overtaken(this.read, overtaking, OVERTAKEN_SECONDS_MAX);
    // `pauseMs` spaces the results, so it does not delay one that is due already.
    this.rest(isStarved ? OVERTAKEN_PAUSE_MS : Math.min(this.options.pauseMs, REPEAT_PAUSE_MS), 'changed');
  }

  private deliver(run: LiveRun, result: Awaited<Result>, moment: number): void {
    const { clock, warnings } = this.queries.parts;
    const pauseEndMs = clock.monotonicMs() + this.options.pauseMs;
    const rest = (): void => this.rest(pauseEndMs - clock.monotonicMs(), null);
    let copy: unknown;
    try {
      copy = comparableCopyOf(result);
    } catch (error) {
      return this.subscriber.error(error);
    }
    if (run.unawaitedView !== null) warnings.unawaitedRead(run.unawaitedView);
    else if (run.taken.size === 0) warnings.noRead();
    const isNew = this.shown === null || !isDeepStrictEqual(copy, this.shown.copy);
    this.shown = { copy, moment };
    if (isNew) this.subscriber.next({ parts: [[result]], release: rest });
    else rest();
  }

  private leaveUnreadWatches(): void {
    for (const watch of this.watches) {
      if (this.lastRun?.reads(watch)) continue;
      this.watches.delete(watch);
      watch.leave(this);
    }
  }
}
