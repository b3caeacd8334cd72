import { isDeepStrictEqual } from 'node:util';
import { retryDelayMs, type Clock, type Rng, type Scheduler, type TidelineError } from '#kernel';
import type { ItemBatch } from '#net';
import type { Subscriber } from 'rxjs';
import { callerContext } from '../caller-context.js';
import { runSpan } from '../tracing.js';
import type { IntakeHold } from './intake-hold.js';
import { LiveRun, type RunOwner } from './live-run.js';
import type { LiveWarnings } from './live-warnings.js';
import { tick } from './moments.js';
import { comparableCopyOf } from './result-copy.js';
import type { RunLane, Runnable } from './run-lane.js';
import type { SharedWatch, SharedWatches } from './shared-watches.js';

/** The longest pause before an overtaken run is repeated. */
const REPEAT_PAUSE_MS = 10;
const RETRY_MS = { minMs: 50, maxMs: 2_000 };
/** A query that writers keep overtaking asks for a hold on their writes once its result has been behind for this long. */
const HOLD_AFTER_MS = 200;
/** A slower function would outlast a hold, and make the writers wait in vain. */
const HELD_RUN_MS_MAX = 300;
/** After this many seconds of overtaken runs the application is warned, and the query tries more rarely, since holds have not helped. */
const OVERTAKEN_SECONDS_MAX = 5;
const OVERTAKEN_PAUSE_MS = 2_000;

/** The reason for a run. Each has its own lane, so that a change waits neither for many new subscribers nor for the runs after a restart. */
export type Cause = 'subscribed' | 'changed' | 'restarted';

export interface LiveParts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  readonly warnings: LiveWarnings;
}

/** A query keeps this record while writers overtake its runs, and chooses its next step by it. */
interface Overtaking {
  sinceMs: number;
  /** The watches that have reported the changes. */
  readonly watches: Set<SharedWatch>;
  /** Whether fetching ahead is not enough. */
  needsHold: boolean;
  /** Whether the function's own reads have been overtaken, and it is quick enough to run within a hold. */
  runsInHold: boolean;
}

/**
 * One subscription. A cause that comes while it is busy is kept for the next run.
 *
 *     idle ──a cause──► pausing ──► in a lane ──► busy: running, proving the moment, waiting for the subscriber to take the result ──► idle
 *                          └─► busy: fetching ahead ─┘
 *
 * The outcome of a run counts only if all its answers held at one moment. While writers keep overtaking the runs, the query takes further
 * steps, one after another:
 *
 *     1. It fetches the reads of the last run together, proves their moment, and only then runs the function, which may thus be slow.
 *     2. It does that while the cluster holds the writes to the views that have changed, or pauses PostgreSQL's intake for them.
 *     3. It keeps the hold while the function runs, because the function makes other reads each time, and those change too.
 */
export class LiveQuery<Result> implements RunOwner, Runnable {
  readonly watches = new Set<SharedWatch>();
  readonly subscribedAt = tick();
  readonly intakeHolds = new Map<SharedWatches, IntakeHold>();
  private readonly context = callerContext();
  private state: 'idle' | 'pausing' | 'queued' | 'busy' = 'idle';
  private cause: Cause | null = null;
  /** The last run whose function has returned. Its answers are kept until the next has, which can use those that still hold. */
  private lastRun: LiveRun | null = null;
  private nextRun: LiveRun | null = null;
  private shown: unknown = Symbol();
  private hasResult = false;
  /** The moment of the last result, as a tick. No later result is of an earlier moment. */
  private moment = this.subscribedAt;
  /** The start of the first run that the subscriber's result may be behind; Infinity while that result is current. */
  private behindSinceMs = Infinity;
  /** Whether the data have changed during the last run, or writers have overtaken the one before it. */
  private fetchesAhead = false;
  private overtaking: Overtaking | null = null;
  private releaseHolds: (() => void)[] = [];
  private pauseEndMs = -Infinity;
  private spoiledRuns = 0;
  private cancelPause = (): void => undefined;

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
    // The writers are not to blame for the time of an outage.
    if (this.overtaking !== null) this.overtaking.sinceMs = this.queries.parts.clock.monotonicMs();
    if ((this.nextRun ?? this.lastRun)?.reads(watch)) this.want('restarted');
  }

  end(error: TidelineError | null): void {
    if (error === null) this.subscriber.complete();
    else this.subscriber.error(error);
  }

  close(): void {
    this.cancelPause();
    this.leaveLane();
    this.endHolds();
    this.lastRun?.drop();
    this.nextRun?.drop();
    this.leaveUnreadWatches();
  }

  run(): Promise<void> {
    return this.context.runInAsyncScope(() => this.evaluate());
  }

  private async evaluate(): Promise<void> {
    const { clock, rng, warnings } = this.queries.parts;
    const beganMs = clock.monotonicMs();
    this.state = 'busy';
    this.cause = null;
    this.behindSinceMs = Math.min(this.behindSinceMs, beganMs);
    const isFetchedAhead = this.nextRun !== null;
    const run = (this.nextRun ??= new LiveRun(this));
    if (this.lastRun?.stage === 'followed') this.lastRun.stage = 'returned';
    const span = runSpan(!this.hasResult);
    const [outcome] = await Promise.allSettled([run.call(span === null ? this.read : () => span.within(this.read))]);
    const runMs = clock.monotonicMs() - beganMs;
    this.lastRun?.drop();
    [this.lastRun, this.nextRun] = [run, null];
    this.leaveUnreadWatches();
    const failure = run.passingFailure;
    const moment = failure === null && this.options.atOneMoment ? await run.moment(this.moment) : this.moment;
    this.endHolds();
    const thrown = moment !== null && outcome.status === 'rejected' ? { error: outcome.reason as unknown } : null;
    span?.end(failure !== null || moment === null, failure ?? thrown);
    if (this.subscriber.closed) return;
    if (failure !== null) {
      if (failure.error.code === 'view-halted') warnings.halted(failure.view, failure.error);
      [this.fetchesAhead, this.overtaking] = [false, null];
      return this.rest(retryDelayMs(this.spoiledRuns++, { ...RETRY_MS, rng }), 'restarted');
    }
    if (moment === null) {
      const overtaking = this.beOvertaken();
      overtaking.runsInHold = isFetchedAhead && runMs < HELD_RUN_MS_MAX;
      if (isFetchedAhead) for (const { watch } of run.unforeseen) overtaking.watches.add(watch);
      return this.tryAgain(run, overtaking);
    }
    if (outcome.status === 'rejected') return this.subscriber.error(outcome.reason);
    const isOutdated = run.outdated.length > 0;
    run.stage = 'followed';
    this.fetchesAhead = this.overtaking !== null || (isOutdated && run.taken.size > 1 && this.options.atOneMoment);
    // Holding the intake takes many round trips, so a page that has needed it does not climb the same steps again for its next result.
    const hasHeldIntake = [...run.taken].some(({ answer }) => answer.hold !== null);
    this.overtaking = hasHeldIntake ? { ...this.overtaking!, sinceMs: Infinity } : null;
    [this.moment, this.spoiledRuns] = [moment, 0];
    this.behindSinceMs = isOutdated ? beganMs : Infinity;
    if (isOutdated) this.cause = 'changed';
    this.deliver(run, outcome.value);
  }

  private deliver(run: LiveRun, result: Awaited<Result>): void {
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
    if (isDeepStrictEqual(copy, this.shown)) return rest();
    [this.shown, this.hasResult] = [copy, true];
    this.subscriber.next({ parts: [[result]], release: rest });
  }

  private beOvertaken(): Overtaking {
    return (this.overtaking ??= {
      sinceMs: this.queries.parts.clock.monotonicMs(),
      watches: new Set(),
      needsHold: false,
      runsInHold: false,
    });
  }

  /** Plans the next attempt after a run whose answers no moment had. */
  private tryAgain(run: LiveRun, overtaking: Overtaking): void {
    const { clock, warnings } = this.queries.parts;
    const nowMs = clock.monotonicMs();
    for (const { watch } of run.outdated) overtaking.watches.add(watch);
    overtaking.sinceMs = Math.min(overtaking.sinceMs, nowMs);
    // Each default read of a followed topic lets newer transactions in, so fetching ahead without a hold would only lose time.
    const isFollowed = ({ view, watches }: SharedWatch): boolean => watches.holds.isFollowed(view);
    overtaking.needsHold = this.fetchesAhead || [...overtaking.watches].some(isFollowed);
    this.fetchesAhead = true;
    const isStarved = nowMs - overtaking.sinceMs >= OVERTAKEN_SECONDS_MAX * 1000;
    if (isStarved) warnings.overtaken(viewsOf(overtaking.watches), OVERTAKEN_SECONDS_MAX);
    // `pauseMs` spaces the results, so it does not delay one that is due already.
    this.rest(isStarved ? OVERTAKEN_PAUSE_MS : Math.min(this.options.pauseMs, REPEAT_PAUSE_MS), 'changed');
  }

  /** Takes no place in a lane, so that all viewers of a busy page share one hold and its answers. */
  private async fetchAhead(): Promise<void> {
    const { overtaking } = this;
    this.state = 'busy';
    const run = (this.nextRun = new LiveRun(this));
    const nowMs = this.queries.parts.clock.monotonicMs();
    this.behindSinceMs = Math.min(this.behindSinceMs, nowMs);
    if (overtaking?.needsHold && nowMs - this.behindSinceMs >= HOLD_AFTER_MS)
      await this.holdWrites([...overtaking.watches]);
    await run.fetchAhead(this.lastRun!);
    // A read that has failed may be one that the function no longer makes.
    const moment = run.passingFailure === null ? await run.moment(this.moment) : null;
    if (moment === null || !overtaking?.runsInHold || this.subscriber.closed) this.endHolds();
    if (this.subscriber.closed) return;
    if (moment !== null || run.passingFailure !== null) return this.enterLane();
    this.lastRun!.drop();
    [this.lastRun, this.nextRun] = [run, null];
    this.tryAgain(run, this.beOvertaken());
  }

  private async holdWrites(watches: readonly SharedWatch[]): Promise<void> {
    const clients = new Set(watches.map((watch) => watch.watches));
    this.releaseHolds = await Promise.all(
      Array.from(clients, (client) => client.holds.hold(viewsOf(watches.filter((watch) => watch.watches === client)))),
    );
    // Changes from before the hold that are still on their way would outdate the new answers.
    await Promise.all(watches.map(async ({ stream }) => stream?.proofs.prove([])));
    // The intake comes last, so that the state at which it pauses is one of the time in which the other writes are held.
    for (const client of this.subscriber.closed ? [] : clients) {
      const ofClient = (some: Iterable<SharedWatch>): string[] =>
        viewsOf([...some].filter((watch) => watch.watches === client));
      const hold = client.holds.holdIntake(ofClient(this.watches), ofClient(watches), this.moment);
      if (hold !== null) this.intakeHolds.set(client, hold);
    }
    await Promise.all(Array.from(this.intakeHolds.values(), ({ settled }) => settled));
  }

  private endHolds(): void {
    for (const release of this.releaseHolds.splice(0)) release();
    for (const hold of this.intakeHolds.values()) hold.release();
    this.intakeHolds.clear();
  }

  private rest(pauseMs: number, cause: Cause | null): void {
    this.pauseEndMs = this.queries.parts.clock.monotonicMs() + pauseMs;
    this.cause ??= cause;
    this.state = 'idle';
    this.advance();
  }

  private want(cause: Cause): void {
    if (this.cause === cause || this.cause === 'changed') return;
    const isQueued = this.state === 'queued';
    this.leaveLane();
    this.cause = cause;
    if (isQueued) this.enterLane();
    else this.advance();
  }

  private enterLane(): void {
    this.state = 'queued';
    this.queries.lanes[this.cause!].add(this);
  }

  private leaveLane(): void {
    if (this.state === 'queued') this.queries.lanes[this.cause!].waiting.delete(this);
  }

  private advance(): void {
    if (this.state !== 'idle' || this.cause === null || this.subscriber.closed) return;
    const { clock, scheduler } = this.queries.parts;
    const begin = (): void => (this.fetchesAhead ? void this.fetchAhead() : this.enterLane());
    const leftMs = this.pauseEndMs - clock.monotonicMs();
    if (leftMs <= 0) return begin();
    this.state = 'pausing';
    this.cancelPause = scheduler.after(leftMs, begin);
  }

  private leaveUnreadWatches(): void {
    for (const watch of this.watches) {
      if (this.lastRun?.reads(watch)) continue;
      this.watches.delete(watch);
      watch.leave(this);
    }
  }
}

const viewsOf = (watches: Iterable<SharedWatch>): string[] => [...new Set(Array.from(watches, ({ view }) => view))];
