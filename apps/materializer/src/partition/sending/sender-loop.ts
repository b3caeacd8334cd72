import { retryDelayMs, toTidelineError, type Scheduler, type TidelineError } from '#kernel';
import { Subject, take, type Subscription } from 'rxjs';

const RETRY = { minMs: 100, maxMs: 2_000 };

/** The owner of what is sent. */
export interface Sender {
  /** False if an attempt would have nothing to do. */
  readonly isPending: boolean;
  /** Whether the next attempt follows a successful one without a `wake`. */
  readonly isBehind: boolean;
  /** Sends some of what is pending. An attempt that rejects is repeated after a growing pause. */
  attempt(): Promise<void>;
  /** `isForReader` is true if `retryNow` has begun the attempt. That reader gets the error itself, and many readers would fill the log. */
  failed?(error: TidelineError, isForReader: boolean): void;
  /** Called when the attempts end until the next `wake`. */
  rested?(): void;
}

export interface SenderLoopOptions {
  readonly scheduler: Scheduler;
  /** The loop ends with this subscription. */
  readonly subscription: Subscription;
  /** The time from a `wake` to its attempt, in which more gathers. */
  readonly gatherMs?: number;
  readonly retry?: typeof RETRY;
}

/** Runs the attempts of one sender, one at a time. It owns the sender's timers and its last error. */
export class SenderLoop {
  /** Why the last attempt failed; null if it succeeded, or nothing is pending any more. */
  problem: TidelineError | null = null;
  private isRunning = false;
  /** Whether an attempt was asked for since the last one began. */
  private isDue = false;
  private cancelGather: (() => void) | null = null;
  /** The functions that end the present calls of `wait`, and the pause after a failure. */
  private readonly waits = new Set<() => void>();
  private readonly pauses = new Set<() => void>();
  private readonly failures = new Subject<void>();

  constructor(
    private readonly sender: Sender,
    private readonly options: SenderLoopOptions,
  ) {
    options.subscription.add(() => {
      this.cancelGather?.();
      for (const end of [...this.waits, ...this.pauses]) end();
    });
  }

  get isStopped(): boolean {
    return this.options.subscription.closed;
  }

  /** Has an attempt begin after the time for gathering. */
  wake(): void {
    if (this.cancelGather !== null || this.isStopped) return;
    this.cancelGather = this.options.scheduler.after(this.options.gatherMs ?? 0, () => {
      this.cancelGather = null;
      void this.run();
    });
  }

  /** Has an attempt begin without gathering, and ends each `wait`. The pause after a failure goes on. */
  hurry(): void {
    for (const end of this.waits) end();
    void this.run();
  }

  /** Ends the pause after a failure, for a reader that must know whether the failure still holds. Calls back at the next failure. */
  retryNow(onFailure?: () => void): Subscription | undefined {
    const subscription = onFailure && this.failures.pipe(take(1)).subscribe(onFailure);
    for (const end of this.pauses) end();
    return subscription;
  }

  /** Lets an attempt wait for another host. Resolves after this time, at `hurry`, or when the loop ends. */
  async wait(ms: number): Promise<void> {
    await this.pause(ms, this.waits);
  }

  private get isPending(): boolean {
    return !this.isStopped && this.sender.isPending;
  }

  private async run(): Promise<void> {
    const { sender } = this;
    this.isDue = true;
    if (this.isRunning) return;
    this.isRunning = true;
    let [failures, isForReader] = [0, false];
    while (this.isPending && (this.isDue || failures > 0 || sender.isBehind)) {
      this.isDue = false;
      try {
        await sender.attempt();
        this.problem = null;
        [failures, isForReader] = [0, false];
      } catch (thrown) {
        if (!this.isPending) break;
        this.problem = toTidelineError(thrown);
        const paused = this.pause(retryDelayMs(failures++, this.options.retry ?? RETRY), this.pauses);
        sender.failed?.(this.problem, isForReader);
        this.failures.next();
        isForReader = await paused;
      }
    }
    this.problem = null;
    this.isRunning = false;
    sender.rested?.();
  }

  /** Resolves with true if the pause was ended before its time. */
  private pause(ms: number, ends: Set<() => void>): Promise<boolean> {
    if (this.isStopped) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (isEarly = true): void => {
        cancel();
        ends.delete(end);
        resolve(isEarly);
      };
      const cancel = this.options.scheduler.after(ms, () => end(false));
      ends.add(end);
    });
  }
}
