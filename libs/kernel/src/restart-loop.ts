import { pause, waitAtMost, type Clock, type Scheduler } from './clock.js';
import { TidelineError, toTidelineError } from './errors.js';
import { retryDelayMs } from './retry-delay.js';

/** A hurried pause still takes this long, so that readers cannot flood a system that refuses us. */
const HURRIED_PAUSE_MS = 100;
const CALL_RETRY = { minMs: 2, maxMs: 50 };

export interface LoopAttempt<Run> {
  /** True once the loop was restarted or closed. The attempt must then return without beginning a run. */
  readonly isOutdated: boolean;
  /** Gives the run to the loop, which offers it to callers until the attempt ends. */
  begin(run: Run): void;
}

/** After an attempt that has not failed, the loop pauses and tries again, or stays idle until a restart. */
export type AttemptEnd = { readonly pauseMs: number } | 'idle';

/** The error and the number of the last attempt that has failed, with how many have failed in a row, and since when. */
export interface LoopFailure {
  readonly error: TidelineError;
  readonly attempt: number;
  readonly count: number;
  readonly sinceMs: number;
}

export interface RestartRules<Run> {
  readonly retry: Parameters<typeof retryDelayMs>[1];
  /** Prepares one run, and settles when that run has ended. A rejection is a failure. */
  attempt(attempt: LoopAttempt<Run>): Promise<AttemptEnd>;
  stop(run: Run): void;
  /** Whether the error stays until somebody acts. Such an error is a problem at once. */
  isLasting(error: TidelineError): boolean;
  /** Whether other errors have gone on for long enough to be a problem. */
  isOverdue(failure: LoopFailure): boolean;
  /** Whether the run has got past the cause of the last failure. */
  hasRecovered?(run: Run, failure: LoopFailure): boolean;
  /** Work between a failure and its pause. It must not reject. */
  afterFailure?(): Promise<void>;
}

export interface RunCall<Run, Result> {
  /** It is called before each try, and throws if there is no point in waiting. */
  check(): void;
  use(run: Run): Promise<Result>;
  /** Returns the message for a caller whose time is up, given the error of its last try if there was one. */
  timeoutText(error: TidelineError | null): string;
}

/**
 *     idle ──restart──► starting ──begin──► running        An attempt may also end while it is starting.
 *       ▲                  ▲                   │           Every state leads to closed, which is final.
 *       │                  └───── pausing ◄────┤
 *       └──────────────────────────────────────┘
 */
type LoopState<Run> =
  | { readonly name: 'idle' | 'closed' }
  | { readonly name: 'starting'; readonly attempt: { isOutdated: boolean } }
  | { readonly name: 'running'; readonly attempt: { isOutdated: boolean }; readonly run: Run }
  | { readonly name: 'pausing'; readonly hurry: () => void; readonly cancel: () => void };

/** Keeps one long run going, such as a session with another system. It backs off after failures, and tells when they are a problem. */
export class RestartLoop<Run> {
  private state: LoopState<Run> = { name: 'idle' };
  private lastFailure: LoopFailure | null = null;
  private attempts = 0;

  constructor(
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
    private readonly rules: RestartRules<Run>,
  ) {}

  get run(): Run | null {
    return this.state.name === 'running' ? this.state.run : null;
  }

  get isClosed(): boolean {
    return this.state.name === 'closed';
  }

  /** The last failure, unless a run has recovered from it. */
  get failure(): LoopFailure | null {
    const { run, lastFailure } = this;
    return run && lastFailure && this.rules.hasRecovered?.(run, lastFailure) ? null : lastFailure;
  }

  /** The error that an operator should hear of, or null. */
  get problem(): TidelineError | null {
    const { failure, rules } = this;
    return failure && (rules.isLasting(failure.error) || rules.isOverdue(failure)) ? failure.error : null;
  }

  /** Ends the present attempt, and has a new one begin soon. The first call starts the loop. */
  restart(): void {
    if (this.state.name === 'idle') return void this.attempt();
    this.interrupt();
    this.hurry();
  }

  /** Shortens the present pause, if there is one. */
  hurry(): void {
    if (this.state.name === 'pausing') this.state.hurry();
  }

  forgetFailure(): void {
    this.lastFailure = null;
  }

  close(): void {
    this.interrupt();
    if (this.state.name === 'pausing') this.state.cancel();
    this.state = { name: 'closed' };
  }

  /**
   * Resolves with the result of the call on a run, and tries again, also on later runs, while the call fails.
   * @throws (rejects) TidelineError `not-ready` after the timeout · a lasting error of the call, or of an attempt that began after it
   */
  async within<Result>(timeoutMs: number, call: RunCall<Run, Result>): Promise<Result> {
    const { rules, attempts: attemptsBefore } = this;
    const { clock, scheduler } = this.time;
    const untilMs = clock.monotonicMs() + timeoutMs;
    for (let tries = 0; ; tries++) {
      call.check();
      let error: TidelineError | null = null;
      try {
        const used = this.run && call.use(this.run).then((result) => ({ result }));
        if (used && (await waitAtMost(scheduler, untilMs - clock.monotonicMs(), used))) return (await used).result;
      } catch (thrown) {
        error = toTidelineError(thrown);
        if (rules.isLasting(error)) throw error;
      }
      const { failure } = this;
      const isRefused = failure !== null && rules.isLasting(failure.error);
      // The cause of an earlier refusal may be gone, so only the refusal of a later attempt counts.
      if (isRefused && failure.attempt > attemptsBefore) throw failure.error;
      const leftMs = Math.ceil(untilMs - clock.monotonicMs());
      if (leftMs <= 0) throw new TidelineError('not-ready', call.timeoutText(error));
      if (isRefused) this.hurry();
      await pause(scheduler, Math.min(leftMs, retryDelayMs(tries, CALL_RETRY)));
    }
  }

  private interrupt(): void {
    const { state } = this;
    if ('attempt' in state) state.attempt.isOutdated = true;
    if (state.name === 'running') this.rules.stop(state.run);
  }

  private async attempt(): Promise<void> {
    const { rules } = this;
    const attempt = {
      isOutdated: false,
      begin: (run: Run): void => void (this.state = { name: 'running', attempt, run }),
    };
    this.state = { name: 'starting', attempt };
    this.attempts++;
    const end = await rules.attempt(attempt).catch(toTidelineError);
    if (this.isClosed) return;
    this.lastFailure = end === 'idle' ? null : this.failure;
    this.state = { name: 'starting', attempt };
    if (end instanceof TidelineError) {
      const { count = 0, sinceMs = this.time.clock.monotonicMs() } = this.lastFailure ?? {};
      this.lastFailure = { error: end, attempt: this.attempts, count: count + 1, sinceMs };
      await rules.afterFailure?.();
      if (!this.isClosed) this.attemptAfter(retryDelayMs(count, rules.retry));
    } else if (end !== 'idle') this.attemptAfter(end.pauseMs);
    else if (attempt.isOutdated) this.attemptAfter(0);
    else this.state = { name: 'idle' };
    if (attempt.isOutdated) this.hurry();
  }

  private attemptAfter(pauseMs: number): void {
    if (pauseMs <= 0) return void this.attempt();
    const { clock, scheduler } = this.time;
    const earliestMs = clock.monotonicMs() + HURRIED_PAUSE_MS;
    const cancel = scheduler.after(pauseMs, () => void this.attempt());
    const hurry = (): void => {
      if (pauseMs <= HURRIED_PAUSE_MS) return;
      cancel();
      this.attemptAfter(Math.ceil(earliestMs - clock.monotonicMs()));
    };
    this.state = { name: 'pausing', hurry, cancel };
  }
}
