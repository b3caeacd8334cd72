import type { Scheduler } from '#kernel';
import { Subject, firstValueFrom, map, merge, take, type Subscription } from 'rxjs';
import { after } from './scheduled.js';

/** The pauses between a partition's attempts to send its records. A reader may end them, to learn whether the last failure still holds. */
export class RetryPauses {
  private readonly failures = new Subject<void>();
  private readonly requests = new Subject<true>();

  constructor(private readonly scheduler: Scheduler) {}

  /** Resolves when the next attempt is due, with true if a reader has asked for it. */
  afterFailure(delayMs: number): Promise<boolean> {
    const due = firstValueFrom(merge(after(this.scheduler, delayMs).pipe(map(() => false)), this.requests));
    this.failures.next();
    return due;
  }

  /** Has the next attempts begin at once, and calls back at the first failure. */
  retryNow(onFailure: () => void): Subscription {
    const subscription = this.failures.pipe(take(1)).subscribe(onFailure);
    this.requests.next(true);
    return subscription;
  }
}
