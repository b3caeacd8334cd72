import type { TurnBudget, MsLeft, Scheduler } from '#kernel';
import { Observable } from 'rxjs';

/** Emits once after the delay. It uses the given scheduler, which a simulation can drive. */
export const after = (scheduler: Scheduler, delayMs: number): Observable<void> =>
  new Observable((subscriber) =>
    scheduler.after(delayMs, () => {
      subscriber.next();
      subscriber.complete();
    }),
  );

/** Emits the remaining budget once, in a turn of the event loop that has time for background work. */
export const turnOf = (share: TurnBudget): Observable<MsLeft> =>
  new Observable((subscriber) =>
    share.run((left) => {
      subscriber.next(left);
      subscriber.complete();
    }),
  );
