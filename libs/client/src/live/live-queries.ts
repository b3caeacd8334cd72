import { isDeepStrictEqual } from 'node:util';
import { TidelineError, retryDelayMs, type Clock, type Rng, type Scheduler } from '#kernel';
import { ItemStream, type ItemBatch } from '#net';
import { Observable, type Subscriber } from 'rxjs';
import { callerContext, inSubscriberContext } from '../caller-context.js';
import { untilAborted } from '../resuming-stream.js';
import { LiveRun, refuseInLive, type RunOwner } from './live-run.js';
import { comparableCopyOf } from './result-copy.js';
import { RunLane, type Runnable } from './run-lane.js';
import type { SharedWatch } from './shared-watches.js';

export interface LiveOptions {
  /** The least time from the end of one run to the start of the next, 0 … 3,600,000 ms. Default 10. */
  readonly pauseMs?: number;
  /** Ends the stream at once, without an error. */
  readonly signal?: AbortSignal;
}

const PAUSE_MS = 10;
const PAUSE_MS_MAX = 3_600_000;
const RETRY_MS = { minMs: 50, maxMs: 2_000 };

/** The reason for a run. Each has its own lane, so that a change waits neither for many new subscribers nor for the runs after a restart. */
type Cause = 'subscribed' | 'changed' | 'restarted';

/** The live queries of one client. */
export class LiveQueries {
  readonly lanes: Readonly<Record<Cause, RunLane>>;
  private readonly open = new Set<Subscriber<never>>();
  private isClosed = false;

  constructor(readonly parts: { readonly clock: Clock; readonly scheduler: Scheduler; readonly rng: Rng }) {
    const lane = (): RunLane => new RunLane(parts.scheduler);
    this.lanes = { subscribed: lane(), changed: lane(), restarted: lane() };
  }

  /** @throws TidelineError `bad-option` */
  stream<Result>(read: () => Result, { pauseMs = PAUSE_MS, signal }: LiveOptions): ItemStream<Awaited<Result>> {
    if (typeof read !== 'function')
      throw new TidelineError('bad-option', 'live takes a function, as live(() => users.get(id)), and not its result');
    if (!(typeof pauseMs === 'number' && pauseMs >= 0 && pauseMs <= PAUSE_MS_MAX))
      throw new TidelineError('bad-option', `pauseMs is ${pauseMs}; 0 to ${PAUSE_MS_MAX} is allowed`);
    const batches = new Observable<ItemBatch<Awaited<Result>>>((subscriber) => {
      refuseInLive('subscribe to live');
      if (this.isClosed) return subscriber.complete();
      const query = new LiveQuery(this, read, pauseMs, subscriber);
      this.open.add(subscriber);
      return () => {
        this.open.delete(subscriber);
        query.close();
      };
    });
    return new ItemStream(batches.pipe(untilAborted(signal), inSubscriberContext()), signal);
  }

  close(): void {
    this.isClosed = true;
    for (const subscriber of this.open) subscriber.complete();
  }
}

/**
 * One subscription. A cause that comes while it is busy is kept for the next run.
 *
 *     idle ──a cause──► pausing ──► in a lane ──► busy: running, then waiting for the subscriber to take the result ──► idle
 */
class LiveQuery<Result> implements RunOwner, Runnable {
  readonly watches = new Set<SharedWatch>();
  private readonly context = callerContext();
  private state: 'idle' | 'pausing' | 'queued' | 'busy' = 'idle';
  private cause: Cause | null = null;
  private lastRun: LiveRun | null = null;
  private shown: unknown = Symbol();
  private pauseEndMs = -Infinity;
  private spoiledRuns = 0;
  private cancelPause = (): void => undefined;

  constructor(
    private readonly queries: LiveQueries,
    private readonly read: () => Result,
    private readonly pauseMs: number,
    private readonly subscriber: Subscriber<ItemBatch<Awaited<Result>>>,
  ) {
    this.want('subscribed');
  }

  readonly changed = (): void => this.want('changed');

  restart(watch: SharedWatch): void {
    if (this.lastRun?.reads.has(watch)) this.want('restarted');
  }

  end(error: TidelineError | null): void {
    if (error === null) this.subscriber.complete();
    else this.subscriber.error(error);
  }

  close(): void {
    this.cancelPause();
    this.leaveLane();
    this.lastRun?.drop();
    this.leaveUnreadWatches();
  }

  run(): Promise<void> {
    return this.context.runInAsyncScope(() => this.evaluate());
  }

  private async evaluate(): Promise<void> {
    const { clock, rng } = this.queries.parts;
    this.state = 'busy';
    this.cause = null;
    this.lastRun?.drop();
    const run = (this.lastRun = new LiveRun(this));
    const [outcome] = await Promise.allSettled([run.call(this.read)]);
    this.leaveUnreadWatches();
    const rest = (): void => {
      this.state = 'idle';
      this.advance();
    };
    if (run.isSpoiled) {
      this.pauseEndMs = clock.monotonicMs() + retryDelayMs(this.spoiledRuns++, { ...RETRY_MS, rng });
      this.cause ??= 'restarted';
      return rest();
    }
    if (outcome.status === 'rejected') return this.subscriber.error(outcome.reason);
    this.spoiledRuns = 0;
    this.pauseEndMs = clock.monotonicMs() + this.pauseMs;
    const copy = comparableCopyOf(outcome.value);
    if (isDeepStrictEqual(copy, this.shown)) return rest();
    this.shown = copy;
    this.subscriber.next({ parts: [[outcome.value]], release: rest });
  }

  private want(cause: Cause): void {
    if (this.cause === cause || this.cause === 'changed') return;
    this.leaveLane();
    this.cause = cause;
    this.advance();
  }

  private leaveLane(): void {
    if (this.state !== 'queued') return;
    this.queries.lanes[this.cause!].waiting.delete(this);
    this.state = 'idle';
  }

  private advance(): void {
    if (this.state !== 'idle' || this.cause === null || this.subscriber.closed) return;
    const { lanes, parts } = this.queries;
    const enter = (): void => {
      this.state = 'queued';
      lanes[this.cause!].add(this);
    };
    const leftMs = this.pauseEndMs - parts.clock.monotonicMs();
    if (leftMs <= 0) return enter();
    this.state = 'pausing';
    this.cancelPause = parts.scheduler.after(leftMs, enter);
  }

  private leaveUnreadWatches(): void {
    for (const watch of this.watches) {
      if (this.lastRun?.reads.has(watch)) continue;
      this.watches.delete(watch);
      watch.leave(this);
    }
  }
}
